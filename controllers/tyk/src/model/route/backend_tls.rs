//! BackendTLSPolicies: which one applies to a port of a Service, whether Tyk can enforce it, and its verdict.

use reconcile_kit::Condition;

use crate::{
    model::{
        common::messages,
        engine::{facts::Fault, view::View},
        gateway::listener::report_fault,
    },
    objects::{BackendTlsPolicy, Key, Kind, gateway_tls::CertificateRef},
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
pub(in crate::model) fn find_policy<'a>(
    view: &View<'a>,
    service: &Key,
    port: &str,
) -> Option<&'a BackendTlsPolicy> {
    find_first(view, service, Some(port)).or_else(|| find_first(view, service, None))
}

/// Returns the first policy that this installation has not accepted as it is now.
pub(in crate::model) fn find_unenforced<'a>(
    view: &View<'_>,
    policies: &[&'a BackendTlsPolicy],
) -> Option<&'a Key> {
    let controller = &view.settings.controller_name;
    let found = policies
        .iter()
        .find(|policy| !policy.acceptors.contains(controller))?;
    Some(&found.meta.key)
}

/// Explains why Tyk cannot enforce a policy.
pub(in crate::model) fn check_policy(view: &View<'_>, policy: &BackendTlsPolicy) -> Result<(), String> {
    if !policy.problems.is_empty() {
        return Err(messages::list(policy.problems.iter().map(ToString::to_string)));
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
            let name = messages::cut(name.clone(), 63);
            Some((
                "TargetNotFound",
                format!("Service {service} has no TCP port named {name:?}; correct sectionName"),
            ))
        }
        _ => None,
    }
}

fn judge_authority(view: &View<'_>, namespace: &str, reference: &CertificateRef) -> Option<Fault> {
    if !reference.group.is_empty() || reference.kind != "ConfigMap" {
        let kind = messages::cut(reference.kind.clone(), 63);
        return Some((
            "InvalidKind",
            format!("kind {kind} is no ConfigMap of the core group"),
        ));
    }
    let key = Key::new(namespace, &reference.name);
    let why = match view.config_map(&key).map(|found| &found.authorities) {
        Some(Some(Ok(_))) => return None,
        Some(Some(Err(why))) => format!("has a ca.crt that {why}"),
        Some(None) => "has no key ca.crt".to_owned(),
        None => view.absence(Kind::ConfigMap, &key).to_owned(),
    };
    Some(("InvalidCACertificateRef", format!("ConfigMap {key} {why}")))
}

/// Lists the invalid references to CAs. Tyk can use none of the valid ones either.
fn list_invalid_authorities(view: &View<'_>, policy: &BackendTlsPolicy) -> Vec<Fault> {
    let judge = |(index, reference)| {
        let (reason, why) = judge_authority(view, &policy.meta.key.namespace, reference)?;
        Some((
            reason,
            format!("spec.validation.caCertificateRefs[{index}]: {why}"),
        ))
    };
    policy.authorities.iter().enumerate().filter_map(judge).collect()
}

/// Computes the verdict of a policy for the Gateways whose routes use its Services.
pub(in crate::model) fn evaluate(
    view: &View<'_>,
    policy: &BackendTlsPolicy,
    mut gateways: Vec<Key>,
) -> PolicyVerdict {
    let unlisted = gateways.split_off(gateways.len().min(MAX_ANCESTORS));
    let mut targets = policy.targets.iter();
    let of_target = targets.find_map(|target| judge_target(view, &policy.meta.key, target));
    let invalid = list_invalid_authorities(view, policy);
    let has_no_authority = !invalid.is_empty() && invalid.len() == policy.authorities.len();
    let fault = match check_policy(view, policy) {
        Err(why) if has_no_authority => Some(("NoValidCACertificate", why)),
        Err(why) => Some(("Invalid", why)),
        Ok(()) => of_target.map(|(reason, why)| (reason, format!("spec.targetRefs: {why}"))),
    };
    let mut accepted = report_fault(
        "Accepted",
        fault,
        "verified with the gateways' system CAs".to_owned(),
    );
    if !unlisted.is_empty() {
        accepted.message += &format!(
            "; status.ancestors takes {MAX_ANCESTORS} entries, and the same holds for these Gateways: {}",
            messages::list(unlisted.iter().map(ToString::to_string))
        );
    }
    let resolved = match invalid.first() {
        None => Condition::new("ResolvedRefs", true, "ResolvedRefs", ""),
        Some((reason, _)) => {
            let message = messages::list(invalid.iter().map(|(_, why)| why.clone()));
            Condition::new("ResolvedRefs", false, reason, message)
        }
    };
    PolicyVerdict {
        gateways,
        conditions: vec![accepted, resolved],
    }
}
