//! Adapts the document of an API to its role among the APIs of a route with extensions.
//!
//! This runs after the check for substitution tokens, and only what it calls writes Tyk's own variables. Every text of a user
//! that goes in here was checked when its route was decoded.

use serde_json::{Value, json};

use super::{
    api::{EXTENSION, REQUEST_HEADERS, Refusal, object},
    base,
    client_address::{FORWARDED_PROTO, NO_HEADER},
    cors,
    edit::{
        JsonMap, build_own_proxy, build_versioning, choose_by_header, find_global, find_operation,
        refuse_other_methods, remove_header, set_header,
    },
    entrance::set_entrance,
    grpc, limits,
    middleware::not_found,
    mirror, needs, redirect, selector, session, upstream, ways,
};
use crate::{
    objects::route::Method,
    verdict::{
        ApiPlan,
        gate::{Diversion, Gate},
        ranked::{Entrance, Forwarder, Leaf, Preflights, RankedApi, Role},
    },
};

/// The version of a forwarder that is its leaf.
const LEAF: &str = "rw-leaf";
const FORWARDED_CERTIFICATE: &str = "X-Forwarded-Client-Cert";

/// Adapts a document that holds what the plan means without extensions.
pub(super) fn apply_role(
    root: &mut JsonMap,
    plan: &ApiPlan,
    ranked: &RankedApi,
    id: &str,
) -> Result<(), Refusal> {
    if needs::has_scopes(root) {
        selector::add_servers(root, plan)?;
    }
    let extension = object(root, EXTENSION)?;
    set_entrance(object(extension, "server")?, plan, ranked, id);
    match ranked.entrance {
        Entrance::Internal => {
            object(object(extension, "info")?, "state")?.insert("internal".to_owned(), true.into());
        }
        Entrance::Hop(..) => keep_client_address(extension)?,
        Entrance::Public(_) => {}
    }
    match &ranked.role {
        Role::Leaf(leaf) => {
            let is_public = matches!(ranked.entrance, Entrance::Public(_));
            divert_preflights(extension, leaf.preflight.as_ref().filter(|_| is_public))?;
            apply_leaf(root, plan, leaf, &ranked.entrance)
        }
        Role::Forwarder(forwarder) => {
            set_versioning(extension, build_forwarding(forwarder))?;
            answer_not_found(extension, plan)
        }
        Role::QueryCarrier(target, preflights) => {
            divert_preflights(extension, preflights.as_ref())?;
            for method in Method::ALL {
                find_operation(extension, method)?.insert("urlRewrite".to_owned(), redirect::carry_query());
            }
            set_upstream(extension, target)
        }
        Role::Gate(gate) => apply_gate(extension, plan, gate, &ranked.entrance),
        Role::Limiter(limiter) => set_upstream(extension, &limiter.leaf),
        Role::Selector(selector) => {
            selector::apply_selector(extension, plan, selector)?;
            set_upstream(extension, &selector.dispatcher)
        }
        Role::Dispatcher(selector) => {
            set_versioning(extension, selector::build_versions(plan, selector))?;
            answer_not_found(extension, plan)
        }
        Role::Preflight(filter, leaf) => {
            cors::apply_preflight(extension, filter, leaf.is_some())?;
            leaf.as_ref().map_or(Ok(()), |leaf| set_upstream(extension, leaf))
        }
        Role::Guard | Role::ClientGuard(_) => answer_not_found(extension, plan),
        Role::ServerName(_) => end_requests(extension),
        Role::Redirector => {
            end_requests(extension)?;
            redirect::apply_redirector(root, plan)
        }
    }
}

fn apply_gate(
    extension: &mut JsonMap,
    plan: &ApiPlan,
    gate: &Gate,
    entrance: &Entrance,
) -> Result<(), Refusal> {
    match gate
        .diversion
        .as_ref()
        .filter(|_| *entrance != Entrance::Internal)
    {
        None => {}
        Some(Diversion::Preflights(preflights)) => divert_preflights(extension, Some(preflights))?,
        Some(Diversion::H2c(side)) => {
            let versions = [("h2c".to_owned(), side.as_str())];
            set_versioning(
                extension,
                build_versioning(choose_by_header("Upgrade", "self"), versions),
            )?;
        }
    }
    if gate.drops_upgrade {
        for name in ["Upgrade", "HTTP2-Settings"] {
            remove_header(find_global(extension, REQUEST_HEADERS)?, name);
        }
    }
    if let Some(counted) = gate.limits.as_ref().filter(|limits| limits.rate.is_some()) {
        limits::add_ticket(extension, plan, counted)?;
    }
    set_upstream(extension, &gate.next)
}

fn set_upstream(extension: &mut JsonMap, id: &str) -> Result<(), Refusal> {
    object(extension, "upstream")?.insert("url".to_owned(), format!("tyk://{id}").into());
    Ok(())
}

/// Keeps an API without a backend from calling any host.
fn end_requests(extension: &mut JsonMap) -> Result<(), Refusal> {
    object(extension, "upstream")?.insert("proxy".to_owned(), upstream::build_dead_proxy());
    Ok(())
}

fn set_versioning(extension: &mut JsonMap, versioning: Value) -> Result<(), Refusal> {
    object(extension, "info")?.insert("versioning".to_owned(), versioning);
    Ok(())
}

fn divert_preflights(extension: &mut JsonMap, preflights: Option<&Preflights>) -> Result<(), Refusal> {
    let Some((settings, versions)) = preflights.map(|preflights| cors::divert(preflights, "self")) else {
        return Ok(());
    };
    set_versioning(extension, build_versioning(settings, versions))
}

/// Whether a document that Tyk shows only passes requests to a leaf.
pub(crate) fn is_forwarder(shown: &Value) -> bool {
    let default = shown
        .get(EXTENSION)
        .and_then(|own| own.pointer("/info/versioning/default"));
    default.is_some_and(|version| version == LEAF)
}

/// Makes the leaf the default version. An upstream `tyk://` would hide the request's URL from the check of scopes, and fail on
/// a `%25` in the path.
fn build_forwarding(forwarder: &Forwarder) -> Value {
    let (mut settings, mut versions) = match (&forwarder.preflight, &forwarder.versioning) {
        (Some(preflights), _) => cors::divert(preflights, LEAF),
        (None, Some(theirs)) => (serde_json::from_str(theirs).unwrap_or_default(), Vec::new()),
        (None, None) => (json!({"location": "header", "key": NO_HEADER}), Vec::new()),
    };
    if let Some(settings) = settings.as_object_mut() {
        settings.insert("name".to_owned(), "rw-self".into());
        settings.insert("default".to_owned(), LEAF.into());
        settings.insert("fallbackToDefault".to_owned(), true.into());
    }
    versions.push((LEAF.to_owned(), &forwarder.leaf));
    build_versioning(settings, versions)
}

/// Answers the plan's methods with 404. The plan's allow list does the same for all other methods.
fn answer_not_found(extension: &mut JsonMap, plan: &ApiPlan) -> Result<(), Refusal> {
    for method in plan.operations.keys() {
        find_operation(extension, *method)?.extend(not_found().settings());
    }
    Ok(())
}

/// Keeps a hop from appending the gateway's own address to `X-Forwarded-For`. Tyk leaves the header alone if a disabled
/// middleware would remove it, so the hop's own changes move to the operations.
fn keep_client_address(extension: &mut JsonMap) -> Result<(), Refusal> {
    let disabled = JsonMap::from_iter([
        ("enabled".to_owned(), false.into()),
        ("remove".to_owned(), json!(["X-Forwarded-For"])),
    ]);
    let own = std::mem::replace(find_global(extension, REQUEST_HEADERS)?, disabled);
    if own.is_empty() {
        return Ok(());
    }
    for method in Method::ALL {
        find_operation(extension, method)?.insert(REQUEST_HEADERS.to_owned(), own.clone().into());
    }
    refuse_other_methods(extension)
}

fn apply_leaf(root: &mut JsonMap, plan: &ApiPlan, leaf: &Leaf, entrance: &Entrance) -> Result<(), Refusal> {
    if let Some(location) = &leaf.location {
        redirect::apply_location(root, plan, location)?;
    }
    if let Some(step) = &leaf.mirroring {
        mirror::apply_step(root, step)?;
    }
    let (add, remove) = base::global(root, REQUEST_HEADERS);
    let extension = object(root, EXTENSION)?;
    // Tyk drops an upgrade if `Connection` is a list, as Firefox sends it.
    let connection = leaf.has_websockets.then_some("Upgrade");
    // Only a proxy in front knows the scheme that the client used.
    let protocol = leaf
        .protocol
        .filter(|_| plan.address_source.count_proxies().is_none());
    for (name, value) in [(FORWARDED_PROTO, protocol), ("Connection", connection)] {
        let mut edited = add.iter().chain(&remove).filter_map(base::header);
        if let Some(value) = value.filter(|_| !edited.any(|other| other.eq_ignore_ascii_case(name))) {
            set_header(find_global(extension, REQUEST_HEADERS)?, name, value);
        }
    }
    if leaf.has_verified_clients {
        remove_header(find_global(extension, REQUEST_HEADERS)?, FORWARDED_CERTIFICATE);
    }
    if let Some(type_) = leaf.grpc {
        grpc::apply_calls(extension, plan, type_, matches!(entrance, Entrance::Hop(..)))?;
    }
    if let (Some(sessions), Entrance::Hop(_, path)) = (&leaf.sessions, entrance) {
        session::apply_sessions(extension, sessions, leaf.transport, path)?;
    }
    let upstream = object(extension, "upstream")?;
    upstream::apply_tls(upstream, plan, leaf.transport);
    if let Some(timeout) = leaf.timeout {
        let limit = json!({"enabled": true, "duration": format_duration(timeout)});
        upstream.insert("enforceTimeout".to_owned(), limit);
    }
    if let Some(port) = leaf.hop_port {
        upstream.insert("proxy".to_owned(), build_own_proxy(port));
        upstream.insert("preserveHostHeader".to_owned(), json!({"enabled": false}));
    }
    if let Some(filter) = &leaf.cors {
        cors::apply_to_leaf(extension, plan, filter)?;
    }
    ways::apply_ways(extension, plan, leaf)
}

/// Formats milliseconds. Tyk's schema has no hours.
fn format_duration(milliseconds: u32) -> String {
    let seconds = milliseconds / 1_000;
    let parts = [
        (seconds / 60, "m"),
        (seconds % 60, "s"),
        (milliseconds % 1_000, "ms"),
    ];
    let parts = parts.into_iter().filter(|(number, _)| *number > 0);
    parts.map(|(number, unit)| format!("{number}{unit}")).collect()
}
