//! Counts what a cleanup would change, for `--dry-run` and for the question before a cleanup. Pure.

use std::collections::{BTreeMap, BTreeSet};

use routewright_tyk::{
    access::record::name_marker, annotation::RecordedIds, controllers::gatewayclass, installation::markers,
    objects::Key,
};
use serde_json::Value;

use crate::cli::{
    diagnosis::{conditions::is_unreported, extensions::list_if_relevant, operator::find_installations},
    output::count_noun,
    snapshot::{Fields, Gap, ObjectKind, Snapshot, kinds},
};

fn list_if_served<'a>(snapshot: &'a Snapshot, kind: ObjectKind, namespace: &str) -> Result<&'a [Value], Gap> {
    match list_if_relevant(snapshot, kind, namespace) {
        Err(Gap::NotServed) => Ok(&[]),
        other => other,
    }
}

fn count_held<'a>(objects: impl IntoIterator<Item = &'a Value>, finalizer: &str) -> usize {
    let is_held = |object: &&Value| {
        object
            .items("metadata.finalizers")
            .iter()
            .any(|known| known == finalizer)
    };
    objects.into_iter().filter(is_held).count()
}

/// Describes `--garage` for one kind in these namespaces, or in all if the list is empty.
pub(super) fn preview_garage(
    snapshot: &Snapshot,
    kind: ObjectKind,
    finalizer: &str,
    namespaces: &[String],
) -> Result<Vec<String>, Gap> {
    let all = [String::new()];
    let (scopes, place) = match namespaces {
        [] => (&all[..], "all namespaces".to_owned()),
        named => (named, named.join(", ")),
    };
    let mut held = 0;
    for namespace in scopes {
        held += count_held(list_if_served(snapshot, kind, namespace)?, finalizer);
    }
    let line = format!(
        "remove the finalizer from {} in {place}; nothing changes in Garage",
        count_noun(held, kind.name)
    );
    Ok(Vec::from_iter((held > 0).then_some(line)))
}

/// Describes `--tyk` for SecurityPolicies and TykSessions.
pub(super) fn preview_access(
    snapshot: &Snapshot,
    controller: &str,
    keeps_apis: bool,
) -> Result<Vec<String>, Gap> {
    let marker = name_marker(controller);
    let [policies, sessions] =
        [kinds::SECURITY_POLICY, kinds::SESSION].map(|kind| list_if_served(snapshot, kind, ""));
    let policies = count_held(policies?, &marker);
    let sessions = count_held(sessions?, &marker);
    let effect = match keeps_apis {
        true => "their policies and keys stay in Tyk",
        false => "DELETE their policies and keys from Tyk",
    };
    let line = format!(
        "remove the finalizer from SecurityPolicies ({policies}) and TykSessions ({sessions}); {effect}"
    );
    Ok(Vec::from_iter((policies + sessions > 0).then_some(line)))
}

/// Describes `--tyk` for the other kinds.
pub(super) fn preview_tyk(
    snapshot: &Snapshot,
    controller: &str,
    keeps_apis: bool,
) -> Result<Vec<String>, Gap> {
    let [routes, grpc_routes, classes] = [kinds::ROUTE, kinds::GRPC_ROUTE, kinds::GATEWAY_CLASS]
        .map(|kind| list_if_served(snapshot, kind, ""));
    let (routes, grpc_routes, classes) = (routes?, grpc_routes?, classes?);
    let noun = if grpc_routes.is_empty() {
        "HTTPRoute"
    } else {
        "route"
    };
    let routes = || routes.iter().chain(grpc_routes);
    let classes: Vec<&Value> = classes
        .iter()
        .filter(|class| class.text("spec.controllerName") == controller)
        .collect();
    let held_routes = count_held(routes(), &markers::finalizer(controller));
    let held_classes = count_held(classes.iter().copied(), gatewayclass::FINALIZER);
    let finalizers = (held_routes + held_classes > 0).then(|| {
        format!(
            "remove the finalizer from {} in all namespaces, and from {}",
            count_noun(held_routes, noun),
            count_noun(held_classes, "GatewayClass"),
        )
    });
    if keeps_apis {
        return Ok(Vec::from_iter(
            finalizers.map(|line| format!("{line}; the APIs stay in Tyk")),
        ));
    }
    let annotation = markers::annotation(controller);
    let mut apis: BTreeMap<Key, (BTreeSet<String>, BTreeSet<String>)> = BTreeMap::new();
    for route in routes() {
        for (place, ids) in RecordedIds::parse(route.annotation(&annotation)).places() {
            let (known, owners) = apis.entry(place.context.clone()).or_default();
            known.extend(ids.iter().cloned());
            owners.insert(route.title());
        }
    }
    let describe = |(context, (ids, owners)): (&Key, &(BTreeSet<String>, BTreeSet<String>))| {
        let (ids, owners) = (count_noun(ids.len(), "API"), count_noun(owners.len(), noun));
        format!("DELETE {ids} from the Tyk of OperatorContext {context}, which stops the traffic of {owners}")
    };
    let mut lines: Vec<String> = apis.iter().map(describe).collect();
    let has_entry = |route: &&Value| {
        route
            .items("status.parents")
            .iter()
            .any(|entry| entry.text("controllerName") == controller)
    };
    let is_reported = |object: &&Value| !is_unreported(object.items("status.conditions"));
    let is_own = |gateway: &&Value| {
        classes
            .iter()
            .any(|class| class.text("metadata.name") == gateway.text("spec.gatewayClassName"))
    };
    let gateways = list_if_served(snapshot, kinds::GATEWAY, "")?
        .iter()
        .filter(is_own);
    lines.extend(finalizers);
    let routes = routes().filter(has_entry).count();
    let gateways = gateways.filter(is_reported).count();
    let classes = classes.iter().copied().filter(is_reported).count();
    if routes + gateways + classes > 0 {
        lines.push(format!(
            "clear the status of {}, {} and {}, and of their ListenerSets, definitions and OperatorContexts",
            count_noun(routes, noun),
            count_noun(gateways, "Gateway"),
            count_noun(classes, "GatewayClass"),
        ));
    }
    Ok(lines)
}

/// Names the Deployments that run with one of these variables enabled, and so would undo the cleanup.
pub(super) fn find_running_operators(snapshot: &Snapshot, variables: &[&str]) -> Vec<String> {
    let mut found = find_installations(snapshot).unwrap_or_default();
    found.retain(|one| {
        *one.deployment.at("spec.replicas") != 0 && variables.iter().any(|variable| one.is_enabled(variable))
    });
    found.iter().map(|one| one.deployment.title()).collect()
}
