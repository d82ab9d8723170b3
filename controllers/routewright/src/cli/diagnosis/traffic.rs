//! The links of a backend: the Pods behind its Service, and its TLS policies. Reads no condition.

use routewright_tyk::objects::Key;
use serde_json::Value;

use super::{
    chain::Chain, extensions::list_if_relevant, link::Link, operator::format_selector,
    remedies::build_kubectl,
};
use crate::cli::{
    output::count_noun,
    snapshot::{Fields, Gap, Snapshot, kinds},
};

const MAX_SLICES: u32 = 20;
/// The message of a finding that an answer can refute.
pub(super) const NO_SELECTOR: &str = "the Service has no selector and no ready endpoint";

/// Counts the ready endpoints of an EndpointSlice.
pub fn count_ready(slice: &Value) -> usize {
    let endpoints = slice.items("endpoints").iter();
    endpoints
        .filter(|endpoint| *endpoint.at("conditions.ready") != false)
        .count()
}

pub(super) fn list_slices<'a>(snapshot: &'a Snapshot, service: &Key) -> Result<&'a [Value], Gap> {
    let labels = format!("kubernetes.io/service-name={}", service.name);
    snapshot.select(
        kinds::ENDPOINT_SLICE,
        &service.namespace,
        (&labels, ""),
        Some(MAX_SLICES),
    )
}

/// Adds whether a backend has ready endpoints. `if_missing` is the remedy for a missing Service; `None` if a condition
/// reports that.
pub(super) fn add_backend(chain: &mut Chain<'_>, key: &Key, if_missing: Option<&str>) {
    let subject = format!("Service {key}");
    let service = match (chain.snapshot.get(kinds::SERVICE, key), if_missing) {
        (Ok(service), _) => service,
        (Err(Gap::NotFound), None) => return,
        (Err(Gap::NotFound), Some(remedy)) => {
            return chain
                .push(Link::broken(subject, "NotFound", "the backend does not exist").with_remedy(remedy));
        }
        (Err(gap), _) => return chain.push(Link::unknown(subject, gap)),
    };
    if service.text("spec.type") == "ExternalName" {
        return;
    }
    let slices = match list_slices(chain.snapshot, key) {
        Ok(slices) => slices,
        Err(gap) => return chain.push(Link::unknown(format!("Endpoints of {subject}"), gap)),
    };
    let ready: usize = slices.iter().map(count_ready).sum();
    if ready > 0 {
        return chain.push(Link::ok(subject, count_noun(ready, "ready endpoint")));
    }
    let selector = format_selector(service.at("spec.selector"));
    let link = match (
        selector.is_empty(),
        slices.iter().all(|slice| slice.items("endpoints").is_empty()),
    ) {
        (true, _) => Link::broken(subject, "NoEndpoints", NO_SELECTOR)
            .with_remedy("Give the Service a selector, or an EndpointSlice.")
            .with_command(build_kubectl("edit", service)),
        (false, true) => Link::broken(
            subject,
            "NoEndpoints",
            format!("no running Pod has the labels {selector}"),
        )
        .with_remedy("Start the application, or correct the selector of the Service.")
        .with_command(format!("kubectl -n {} get pods --show-labels", key.namespace)),
        (false, false) => Link::broken(
            subject,
            "NoEndpoints",
            format!("no Pod with the labels {selector} is ready"),
        )
        .with_remedy("Find out why the Pods are not ready.")
        .with_command(format!(
            "kubectl -n {} describe pods -l {selector}",
            key.namespace
        )),
    };
    chain.push(link);
}

/// Adds the BackendTLSPolicies of backends, and points the remedy of a 5xx at the first. Only the gateway sees whether a
/// backend's certificate meets its policy.
pub(super) fn add_tls_policies<'k>(chain: &mut Chain<'_>, backends: impl Iterator<Item = &'k Key>) {
    let mut first = None;
    for key in backends {
        let policies = match list_if_relevant(chain.snapshot, kinds::TLS_POLICY, &key.namespace) {
            Ok(policies) => policies,
            Err(Gap::NotServed) => continue,
            Err(gap) => {
                chain.push(Link::unknown(format!("BackendTLSPolicies of Service {key}"), gap));
                continue;
            }
        };
        let is_target = |target: &Value| target.text("kind") == "Service" && target.text("name") == key.name;
        for policy in policies
            .iter()
            .filter(|one| one.items("spec.targetRefs").iter().any(is_target))
        {
            let hostname = policy.text("spec.validation.hostname");
            let why = format!("whether Service {key} has a certificate for {hostname} from the policy's CA");
            chain.push(Link::unknown(policy.title(), why));
            first.get_or_insert(policy);
        }
    }
    let Some(policy) = first else {
        return;
    };
    for link in chain.links.iter_mut().filter(|link| link.reason == "ServerError") {
        let remedy = format!(
            "Compare the backend's certificate with the hostname and the CA of {}. If they fit, read the logs of the gateway and of the backend.",
            policy.title()
        );
        *link = link
            .clone()
            .with_remedy(remedy)
            .with_command(build_kubectl("describe", policy));
    }
}
