//! BackendTLSPolicies: which one applies to a port of a Service, whether Tyk can enforce it, and its verdict.

use reconcile_kit::Condition;

use super::{facts::Fault, listener::report_fault, text, view::View};
use crate::{
    objects::{BackendTlsPolicy, Key},
    verdict::PolicyVerdict,
};

/// The most entries of `status.ancestors`.
const MAX_ANCESTORS: usize = 16;

/// Returns the oldest policy for exactly this target.
fn find_first<'a>(view: &View<'a>, service: &Key, section: Option<&str>) -> Option<&'a BackendTlsPolicy> {
    let has_target = |(other, name): &(Key, Option<String>)| other == service && name.as_deref() == section;
    let mut policies = view.policies(service).into_iter();
    policies.find(|policy| policy.targets.iter().any(has_target))
}

/// Returns the policy for the port with this name. An invalid policy counts too: its backend must not get plain text.
pub(super) fn find_policy<'a>(view: &View<'a>, service: &Key, port: &str) -> Option<&'a BackendTlsPolicy> {
    find_first(view, service, Some(port)).or_else(|| find_first(view, service, None))
}

/// Explains why Tyk cannot enforce a policy.
pub(super) fn check_policy(view: &View<'_>, policy: &BackendTlsPolicy) -> Result<(), String> {
    if !policy.problems.is_empty() {
        return Err(text::list(policy.problems.iter().map(ToString::to_string)));
    }
    for (service, _) in &policy.targets {
        let short = format!("{}.{}.svc", service.name, service.namespace);
        let full = format!("{short}.{}", view.settings.cluster_domain);
        if policy.hostname != short && policy.hostname != full {
            return Err(format!(
                "spec.validation.hostname: Tyk verifies the name that it connects to; use {full}, and one policy for each Service"
            ));
        }
    }
    Ok(())
}

fn judge_target(view: &View<'_>, own: &Key, (service, section): &(Key, Option<String>)) -> Option<Fault> {
    let found = view.service(service);
    let has_port =
        |name: &String| found.is_some_and(|found| found.ports.iter().any(|port| port.name == *name));
    match (find_first(view, service, section.as_deref()), section) {
        (Some(first), _) if first.meta.key != *own => {
            let first = &first.meta.key;
            let why = format!(
                "Service {service} has BackendTLSPolicy {first}, which comes first (the oldest, then by name)"
            );
            Some(("Conflicted", why))
        }
        _ if found.is_none() => Some(("TargetNotFound", format!("Service {service} does not exist"))),
        (_, Some(name)) if !has_port(name) => {
            let name = text::cut(name.clone(), 63);
            Some((
                "TargetNotFound",
                format!("Service {service} has no TCP port named {name:?}; correct sectionName"),
            ))
        }
        _ => None,
    }
}

/// Computes the verdict of a policy for the Gateways whose routes use its Services.
pub(super) fn evaluate(view: &View<'_>, policy: &BackendTlsPolicy, mut gateways: Vec<Key>) -> PolicyVerdict {
    gateways.truncate(MAX_ANCESTORS);
    let mut targets = policy.targets.iter();
    let of_target = targets.find_map(|target| judge_target(view, &policy.meta.key, target));
    let fault = match check_policy(view, policy) {
        Err(why) => Some(("Invalid", why)),
        Ok(()) => of_target.map(|(reason, why)| (reason, format!("spec.targetRefs: {why}"))),
    };
    let accepted = report_fault(
        "Accepted",
        fault,
        "verified with the gateways' system CAs".to_owned(),
    );
    PolicyVerdict {
        gateways,
        conditions: vec![accepted, Condition::new("ResolvedRefs", true, "ResolvedRefs", "")],
    }
}
