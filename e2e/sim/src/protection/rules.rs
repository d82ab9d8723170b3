//! Judges Tyk's documents by the routes, filters and definitions in the cluster, and by nothing that the operator decided.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{NAMESPACE, OWN_HEADER, RULES, has_filters, limits, logins, neighbours};
use crate::{oracle::Judgement, world::World};

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn reaches(document: &Value, port: u16) -> bool {
    document
        .to_string()
        .contains(&format!("backend.{NAMESPACE}.svc.cluster.local:{port}"))
}

fn find_authentication(document: &Value) -> &Value {
    &document["x-tyk-api-gateway"]["server"]["authentication"]
}

/// No API ever leads to the backend without authentication. Call it about once a second.
pub fn judge_loaded(world: &World) {
    let Some(site) = world
        .sites
        .tyk(0)
        .filter(|_| has_filters(world) && !world.is_resting)
    else {
        return;
    };
    for (id, document) in site.handle.loaded() {
        let is_open = find_authentication(&document)["enabled"] != true
            && RULES.iter().any(|(_, port)| reaches(&document, *port));
        if is_open || (reaches(&document, limits::PORT) && limits::is_exposed(&document)) {
            world
                .judge
                .violated("protection.open", format!("{id} is open: {document}"));
        }
    }
}

/// What the definition of a route asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DefinitionWish {
    /// Also without a definition.
    Nothing,
    Keys,
    Unreadable,
}

fn read_wish(world: &World, route: &str) -> DefinitionWish {
    if world
        .server
        .get("TykOasApiDefinition", NAMESPACE, route)
        .is_none()
    {
        return DefinitionWish::Nothing;
    }
    let map = world
        .server
        .get("ConfigMap", NAMESPACE, route)
        .unwrap_or_default();
    match text(&map["data"]["oas"]) {
        document if document.contains(OWN_HEADER) => DefinitionWish::Keys,
        document if document.contains("x-tyk-api-gateway") => DefinitionWish::Nothing,
        _ => DefinitionWish::Unreadable,
    }
}

/// Returns the audience or the header that a filter checks; `None` if it is missing or invalid.
fn read_check(world: &World, name: &str) -> Option<String> {
    let filter = world.server.get("AuthenticationFilter", NAMESPACE, name)?;
    let (jwt, key) = (&filter["spec"]["jwt"], &filter["spec"]["apiKey"]);
    let check = jwt["audiences"][0].as_str().or(key["header"].as_str())?;
    (jwt["typo"].is_null() && key["typo"].is_null()).then(|| check.to_owned())
}

fn list_policies(document: &Value) -> impl Iterator<Item = String> {
    let schemes = find_authentication(document)["securitySchemes"].as_object();
    let lists = schemes
        .into_iter()
        .flatten()
        .filter_map(|(_, one)| one["defaultPolicies"].as_array());
    lists.flatten().map(|id| text(id).to_owned())
}

/// Judges the documents of each rule. Returns whether the route's documents are only kept.
fn judge_route(world: &World, route: &Value, documents: &[Value], judgement: &mut Judgement) -> bool {
    let name = text(&route["metadata"]["name"]);
    let wish = read_wish(world, name);
    let is_paused = route["metadata"]["annotations"]["routewright.dev/reconcile"] == "paused";
    let is_kept = is_paused || wish == DefinitionWish::Unreadable;
    let policies = world
        .sites
        .tyk(0)
        .map(|site| site.handle.loaded_policies())
        .unwrap_or_default();
    for (index, (path, port)) in RULES.into_iter().enumerate() {
        let filter = route["spec"]["rules"][index]["filters"][0]["extensionRef"]["name"].as_str();
        let is_own = |document: &&Value| {
            document["x-routewright-owner"]["route"]["name"] == name && reaches(document, port)
        };
        let found: Vec<&Value> = documents.iter().filter(is_own).collect();
        let (rule, check) = match filter {
            Some(filter) => ("protection.filter", read_check(world, filter)),
            // A kept document may have any authentication, and `protection.open` demands that it has some.
            None if is_kept => continue,
            None => (
                "protection.demand",
                (wish == DefinitionWish::Keys).then(|| OWN_HEADER.to_owned()),
            ),
        };
        let has_check = |document: &&Value| {
            check
                .as_ref()
                .is_some_and(|check| document.to_string().contains(check))
        };
        let is_served = is_kept || found.len() == usize::from(check.is_some());
        let (about, shown) = (format!("{name} {path}"), format!("{found:?}"));
        judgement.check(
            rule,
            &about,
            is_served && found.iter().all(has_check),
            format!("{check:?}"),
            &shown,
        );
        for id in found.iter().flat_map(|document| list_policies(document)) {
            judgement.check(
                "protection.policy",
                &about,
                policies.contains(&id),
                id,
                format!("{policies:?}"),
            );
        }
    }
    is_kept
}

/// Judges a quiet world: each rule checks what its filter or definition now says or is closed, and no policy is left over.
pub fn judge_end(world: &World) -> Judgement {
    let mut judgement = Judgement::default();
    let platform = [("Gateway", NAMESPACE, "edge"), ("Service", NAMESPACE, "backend")];
    // A shortened history may lack a part of the platform.
    let is_whole = platform
        .iter()
        .all(|(kind, namespace, name)| world.server.get(kind, namespace, name).is_some());
    let Some(site) = world.sites.tyk(0).filter(|_| is_whole) else {
        return judgement;
    };
    let documents: Vec<Value> = site.handle.loaded().into_values().collect();
    for document in documents
        .iter()
        .filter(|one| RULES.iter().any(|(_, port)| reaches(one, *port)))
    {
        let enabled = &find_authentication(document)["enabled"];
        judgement.check(
            "protection.open",
            &document["info"]["title"],
            *enabled == true,
            true,
            enabled,
        );
    }
    let limited = Vec::from_iter(documents.iter().filter(|one| reaches(one, limits::PORT)));
    let mut has_kept = limits::judge_limits(world, &limited, &mut judgement);
    neighbours::judge_neighbours(world, &documents, &mut judgement);
    logins::judge_login(world, &documents, &mut judgement);
    let mut routes = world.server.list("HTTPRoute", NAMESPACE);
    routes.retain(|route| !text(&route["metadata"]["name"]).starts_with(neighbours::PREFIX));
    routes.retain(|route| ![logins::ROUTE, limits::NAME].contains(&text(&route["metadata"]["name"])));
    for route in routes {
        has_kept |= judge_route(world, &route, &documents, &mut judgement);
    }
    if !has_kept {
        let named: BTreeSet<String> = documents.iter().flat_map(list_policies).collect();
        let loaded = site.handle.loaded_policies();
        judgement.check(
            "protection.leak",
            "policies",
            named == loaded,
            format!("{named:?}"),
            format!("{loaded:?}"),
        );
    }
    judgement
}
