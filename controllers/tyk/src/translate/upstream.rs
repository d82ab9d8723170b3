//! Where requests go: upstream URL, targets with weights, and the path in front of what strip leaves.

use serde_json::{Map, Value, json};

use super::{
    api::certificate_id,
    edit::{JsonMap, build_own_proxy},
    needs, rewrite,
};
use crate::verdict::{
    ApiPlan, Target,
    ranked::{Leaf, PathShare, Transport},
};

/// Upstream URL for an unresolved backend. The name does not exist, so Tyk answers 500.
pub const UNRESOLVED: &str = "http://unresolved.backend.invalid";

/// The most entries in a list of targets that take turns.
const MAX_TURNS: usize = 200;

/// The part of `upstream` that the route sets.
///
/// Several targets are sorted, the resolved ones first: their order means nothing, and equal meaning is equal bytes.
/// `url` is filled with the first one also when load balancing makes Tyk ignore it.
pub(super) fn upstream(plan: &ApiPlan) -> Map<String, Value> {
    let leaf = find_leaf(plan);
    let (keeps_path, transport, interleaves) = leaf
        .map(|leaf| (leaf.keeps_path, leaf.transport, leaf.interleaves))
        .unwrap_or_default();
    let path = if keeps_path {
        ""
    } else {
        rewrite::upstream_path(plan)
    };
    // Below the prefix `/` and in a shortcut, the rest of every path begins with a slash. Tyk keeps a lone one only as the end of
    // the upstream's path.
    let keeps_slash =
        leaf.is_some_and(|leaf| plan.path == "/" || leaf.share == PathShare::Shortcut) && !path.is_empty();
    let path = format!("{path}{}", if keeps_slash { "/" } else { "" });
    let url = |target: &Target| format_url(target, transport, &path);
    let mut targets: Vec<&Target> = plan.targets.iter().collect();
    targets.sort_by_key(|target| (target.authority.is_none(), *target));
    let mut upstream = Map::new();
    let first = targets.first().map_or_else(|| UNRESOLVED.to_owned(), |t| url(t));
    if targets.len() > 1 && targets.iter().any(|t| t.authority.is_some()) {
        let list: Vec<Value> = take_turns(&targets, if interleaves { MAX_TURNS } else { 0 })
            .into_iter()
            // Tyk turns a target's `h2c://` into `http://`, but only in lower case.
            .map(|(target, weight)| json!({"url": url(target).replacen("h2c://", "H2C://", 1), "weight": weight}))
            .collect();
        upstream.insert(
            "loadBalancing".to_owned(),
            json!({"enabled": true, "targets": list}),
        );
    }
    if keeps_slash {
        upstream.insert("preserveTrailingSlash".to_owned(), json!({"enabled": true}));
    }
    if is_dead_end(plan, leaf) {
        upstream.insert("proxy".to_owned(), build_dead_proxy());
    }
    upstream.insert("url".to_owned(), Value::String(first));
    upstream.insert("preserveHostHeader".to_owned(), json!({"enabled": true}));
    upstream
}

/// Builds an `upstream.proxy` that takes no connection. Without it, a proxy of Tyk's environment or a wildcard in DNS could get the
/// requests for [`UNRESOLVED`].
pub(super) fn build_dead_proxy() -> Value {
    build_own_proxy(0)
}

fn find_leaf(plan: &ApiPlan) -> Option<&Leaf> {
    plan.ranked.as_ref()?.role.as_leaf()
}

/// Whether an API has a resolved target.
fn has_backend(plan: &ApiPlan, leaf: Option<&Leaf>) -> bool {
    let ways = leaf.into_iter().flat_map(|leaf| leaf.ways.iter());
    let mut targets = plan
        .targets
        .iter()
        .chain(ways.filter_map(|way| way.target.as_ref()));
    leaf.is_some_and(|leaf| leaf.sessions.is_some()) || targets.any(|target| target.authority.is_some())
}

/// Whether a failed connection gets 503. A dead end keeps its 500, and gRPC has an answer of its own.
pub(super) fn reports_unreachable(plan: &ApiPlan) -> bool {
    let leaf = find_leaf(plan);
    has_backend(plan, leaf) && leaf.is_none_or(|leaf| leaf.grpc.is_none())
}

/// Whether an API forwards requests, and has nowhere to send them.
fn is_dead_end(plan: &ApiPlan, leaf: Option<&Leaf>) -> bool {
    (plan.ranked.is_none() || leaf.is_some())
        && plan.operations.values().any(|one| one.redirect.is_none())
        && !has_backend(plan, leaf)
        && !plan
            .base
            .as_ref()
            .is_some_and(|base| needs::may_choose_targets(&base.document.value()))
}

/// Formats the URL of a target. The first request decides the protocol of a whole API, so an unresolved target has it too.
pub(super) fn format_url(target: &Target, transport: Transport, path: &str) -> String {
    let scheme = match transport {
        Transport::Http => "http",
        Transport::H2c => "h2c",
        Transport::Tls | Transport::EnforcedTls => "https",
    };
    match &target.authority {
        Some(authority) => format!("{scheme}://{authority}{path}"),
        None => UNRESOLVED.replacen("http", scheme, 1),
    }
}

/// Adds the Gateway's client certificate to `upstream`, unless the definition names one. Under a policy, removes the settings
/// of a definition that switch Tyk's verification off.
pub(super) fn apply_tls(upstream: &mut JsonMap, plan: &ApiPlan, transport: Transport) {
    if transport == Transport::EnforcedTls {
        upstream.remove("tlsTransport");
        upstream.remove("certificatePinning");
    }
    if let Some(used) = plan.find_client_certificate() {
        let id = certificate_id(&plan.connection.org, &used.certificate);
        let own =
            json!({"enabled": true, "domainToCertificateMapping": [{"domain": "*", "certificate": id}]});
        upstream.entry("mutualTLS").or_insert(own);
    }
}

/// Spreads each weight over as many rounds as fit in `entries`, but at least one. Tyk serves an entry's weight in a row.
fn take_turns<'a>(targets: &[&'a Target], entries: usize) -> Vec<(&'a Target, u64)> {
    let heaviest = targets
        .iter()
        .map(|target| u64::from(target.weight))
        .max()
        .unwrap_or(1);
    let rounds = ((entries / targets.len()) as u64).min(heaviest).max(1);
    let mut turns = Vec::new();
    for round in 0..rounds {
        for target in targets {
            let weight = u64::from(target.weight);
            let share = weight * (round + 1) / rounds - weight * round / rounds;
            turns.extend((share > 0 || rounds == 1).then_some((*target, share)));
        }
    }
    turns
}
