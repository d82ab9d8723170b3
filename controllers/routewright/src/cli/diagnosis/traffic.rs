//! The last links of a chain: the Pods behind a Service, and the answer to a request. Reads no condition.

use routewright_tyk::objects::Key;
use serde_json::Value;

use super::{chain::Chain, link::Link, operator::format_selector, remedies::build_kubectl};
use crate::cli::{
    output::count_noun,
    snapshot::{Fields, Gap, Query, is_object_name, kinds},
};

const MAX_SLICES: u32 = 20;
/// Some gateways reach such a Service by its cluster IP, so an answer can refute this finding.
const NO_SELECTOR: &str = "the Service has no selector and no ready endpoint";

/// Counts the ready endpoints of an EndpointSlice.
pub fn count_ready(slice: &Value) -> usize {
    let endpoints = slice.items("endpoints").iter();
    endpoints
        .filter(|endpoint| *endpoint.at("conditions.ready") != false)
        .count()
}

/// Adds whether a backend has ready endpoints. `if_missing` is the remedy for a missing Service; `None` if a condition
/// reports that.
pub(super) fn add_backend(chain: &mut Chain<'_>, key: &Key, if_missing: Option<&str>) {
    let subject = format!("Service {key}");
    let labels = format!("kubernetes.io/service-name={}", key.name);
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
    let slices = match chain.snapshot.select(
        kinds::ENDPOINT_SLICE,
        &key.namespace,
        (&labels, ""),
        Some(MAX_SLICES),
    ) {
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

/// Requests a URL at an address, and adds the answer. `if_not_found` is the remedy for a 404.
pub(super) fn add_probe(chain: &mut Chain<'_>, url: &str, address: &str, if_not_found: &str) {
    if !chain.may_probe_despite(|link| link.message == NO_SELECTOR) {
        return;
    }
    let subject = format!("GET {url} at {address}");
    let curl = (!url.contains('\'') && is_object_name(address))
        .then(|| format!("curl -i --connect-to ::{address}: '{url}'"));
    let reply = chain.snapshot.ask(Query::Website {
        url: url.to_owned(),
        address: address.to_owned(),
    });
    let reply = reply.map(|status| status.as_u64().unwrap_or_default());
    for link in chain.links.iter_mut().filter(|link| link.message == NO_SELECTOR) {
        let outcome = match reply {
            Ok(200..300) => "but the request is answered",
            Ok(404) => "so the 404 may come from the gateway",
            _ => return,
        };
        *link = Link::warning(&link.subject, &link.reason, format!("{NO_SELECTOR}, {outcome}"));
    }
    let link = match reply {
        Ok(404) => {
            return chain
                .push(Link::warning(subject, "PageNotFound", "the answer is 404").with_remedy(if_not_found));
        }
        Ok(status @ 500..) => Link::broken(subject, "ServerError", format!("the answer is {status}"))
            .with_remedy(
                "Check the targetPort of the Service, and read the logs of the backend and of the gateway.",
            ),
        Ok(status @ (401 | 403)) => Link::ok(subject, format!("{status}, for a request without credentials")),
        Ok(status) => Link::ok(subject, status),
        Err(Gap::Refused { reason, message }) => Link::warning(subject, reason, message)
            .with_remedy("Use a certificate for this hostname that clients trust."),
        Err(gap) => Link::unknown(subject, format!("this machine cannot connect: {gap}"))
            .with_remedy("Send the request from a machine that reaches the address."),
    };
    chain.push(link.with_command(curl));
}
