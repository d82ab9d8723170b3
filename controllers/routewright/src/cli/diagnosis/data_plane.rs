//! Finds the Service in front of a Gateway's Tyk, and judges its endpoints. Reads no condition.

use std::collections::BTreeSet;

use routewright_tyk::{data_plane::managed::name_objects, objects::Key};
use serde_json::Value;

use super::{
    chain::{Chain, TYK_NOT_READY, TYK_POD_WAITING},
    entrance::read_address,
    link::Link,
    operator::format_selector,
    traffic::{count_ready, list_slices},
};
use crate::cli::{
    output::count_noun,
    snapshot::{Fields, Gap, Snapshot, kinds},
};

/// Bounds the requests for a context with many data planes.
const MAX_SERVICES: usize = 16;

/// Adds whether Tyk has ready Pods. `context` is that of the GatewayClass; `None` if the user may not see the class.
pub(super) fn add_data_plane(chain: &mut Chain<'_>, gateway: &Value, context: Option<&Key>) {
    let snapshot = chain.snapshot;
    if !snapshot.is_complete() {
        return;
    }
    let context = context.and_then(|key| snapshot.get(kinds::CONTEXT, key).ok());
    let generated = name_objects(&gateway.key());
    let found = match context {
        Some(context) => {
            let mut keys = list_services(snapshot, gateway, context);
            keys.extend((!context.at("spec.managed").is_null()).then(|| generated.clone()));
            choose_service(snapshot, gateway, &keys)
        }
        // A tenant may not read the class, but may read a managed data plane in the Gateway's namespace.
        None => {
            let service = snapshot.get(kinds::SERVICE, &generated).ok();
            service
                .filter(|one| has_address(one, gateway))
                .ok_or(Gap::NotFound)
        }
    };
    let subject = format!("Tyk of {}", gateway.title());
    match found {
        Ok(service) => {
            let has_marker = service.key() == generated
                || context.is_some_and(|one| *one.at("spec.gateway.readinessMarker") == true);
            chain.push(judge_endpoints(snapshot, &subject, service, has_marker));
        }
        // The Gateway reports a missing Service, and a hidden class has a link of its own.
        Err(Gap::NotFound) if context.is_none() || read_address(gateway).is_empty() => {}
        Err(Gap::NotFound) => chain.push(Link::unknown(
            subject,
            "no Service of the OperatorContext has the Gateway's address",
        )),
        Err(gap) => chain.push(Link::unknown(subject, gap)),
    }
}

/// Lists the Services that the operator chooses from.
fn list_services(snapshot: &Snapshot, gateway: &Value, context: &Value) -> BTreeSet<Key> {
    let namespace = context.text("metadata.namespace");
    let entries = context.items("spec.dataPlanes");
    let own = gateway.at("spec.infrastructure.parametersRef");
    let others = entries
        .iter()
        .map(|entry| Key::new(namespace, entry.text("contextName")));
    let others = others.chain([own.target(gateway.text("metadata.namespace"))]);
    let others = others.filter(|key| !key.name.is_empty()).take(MAX_SERVICES);
    let contexts = others.filter_map(|key| snapshot.get(kinds::CONTEXT, &key).ok());
    let of_contexts = contexts.chain([context]).map(|one| {
        one.at("spec.dataPlane.serviceRef")
            .target(one.text("metadata.namespace"))
    });
    let of_entries = entries
        .iter()
        .map(|entry| entry.at("serviceRef").target(namespace));
    let all = of_contexts.chain(of_entries);
    all.filter(|key| !key.name.is_empty())
        .take(MAX_SERVICES)
        .collect()
}

/// Returns the only Service, or the one with the Gateway's address. That spares a second copy of the operator's choice.
fn choose_service<'a>(
    snapshot: &'a Snapshot,
    gateway: &Value,
    keys: &BTreeSet<Key>,
) -> Result<&'a Value, Gap> {
    let replies: Vec<_> = keys.iter().map(|key| snapshot.get(kinds::SERVICE, key)).collect();
    if let [only] = replies.as_slice() {
        return only.clone();
    }
    let chosen = replies
        .iter()
        .flatten()
        .find(|service| has_address(service, gateway));
    let mut gaps = replies.iter().filter_map(|reply| reply.clone().err());
    chosen
        .copied()
        .ok_or_else(|| gaps.find(|gap| *gap != Gap::NotFound).unwrap_or(Gap::NotFound))
}

fn has_address(service: &Value, gateway: &Value) -> bool {
    let address = read_address(gateway);
    let balancers = service.items("status.loadBalancer.ingress").iter();
    let mut all = balancers
        .flat_map(|entry| [entry.at("ip"), entry.at("hostname")])
        .chain(service.items("spec.externalIPs"))
        .chain([service.at("spec.clusterIP"), service.at("spec.externalName")]);
    !address.is_empty() && all.any(|one| one == address)
}

/// `has_marker`: a Pod becomes ready only through the operator.
fn judge_endpoints(snapshot: &Snapshot, subject: &str, service: &Value, has_marker: bool) -> Link {
    let title = service.title();
    let slices = match list_slices(snapshot, &service.key()) {
        Ok(slices) => slices,
        Err(gap) => return Link::unknown(subject, gap),
    };
    let ready: usize = slices.iter().map(count_ready).sum();
    let selector = format_selector(service.at("spec.selector"));
    let namespace = service.text("metadata.namespace");
    let command =
        (!selector.is_empty()).then(|| format!("kubectl -n {namespace} describe pods -l {selector}"));
    if ready > 0 {
        let message = format!("{title} has {}", count_noun(ready, "ready endpoint"));
        let endpoints = slices.iter().flat_map(|slice| slice.items("endpoints"));
        let waiting = endpoints
            .filter(|one| *one.at("conditions.ready") == false && *one.at("conditions.terminating") != true)
            .count();
        if waiting == 0 || !has_marker {
            return Link::ok(subject, message);
        }
        return Link::warning(subject, TYK_POD_WAITING, format!("{message}, and {waiting} not ready yet"))
            .with_remedy("Wait until the operator has given the new Pods their routes. If they stay unready, read their events.")
            .with_command(command);
    }
    // Such a Service can exist only to publish the address of a Tyk outside the cluster.
    if selector.is_empty() && slices.is_empty() {
        return Link::unknown(subject, format!("{title} has no selector and no EndpointSlice"));
    }
    Link::broken(subject, TYK_NOT_READY, format!("{title} has no ready endpoint"))
        .with_remedy("Start Tyk, or find out why its Pods are not ready. With the readiness marker, a new Pod waits for the operator.")
        .with_command(command)
        .into_symptom()
}
