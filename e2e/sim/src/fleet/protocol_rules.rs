//! Judges GRPCRoutes and the port that demands client certificates, by the cluster and by Tyk's own rules for a handshake.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use regex::Regex;
use serde_json::Value;

use super::{
    Pod,
    protocol_steps::{CONTESTED, OPEN_PORT, STRICT_PORT},
};
use crate::{oracle::Judgement, world::World};

/// Finds the path or the service of a history's route.
static MATCH: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("r[0-9][-_][0-9]").expect("the pattern is valid"));
/// A domain that no client can guess, and so send as its server name.
static SECRET_DOMAIN: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^\{h[0-9a-f]{24,}:").expect("the pattern is valid"));

fn read_server(api: &Value) -> &Value {
    &api["x-tyk-api-gateway"]["server"]
}

fn is_guard(api: &Value) -> bool {
    read_server(api)["clientCertificates"]["enabled"] == true
}

/// Whether the Gateway has ports of its own, as in these histories only.
pub(super) fn has_protocols(world: &World) -> bool {
    let gateway = world.server.get("Gateway", "tyk", "edge");
    gateway.is_some_and(|gateway| !gateway["spec"]["tls"].is_null())
}

pub(super) fn find_authority(world: &World) -> Option<Value> {
    let map = world.server.get("ConfigMap", "tyk", "clients")?;
    Some(map["data"]["ca.crt"].clone())
}

/// Describes an API on a port of its own as `port match`.
pub(super) fn describe_api(api: &Value) -> Option<String> {
    let (server, port) = (read_server(api), read_server(api)["port"].as_u64()?);
    let matched = MATCH.find(server["listenPath"]["value"].as_str()?);
    let role = if is_guard(api) { "guard" } else { "unknown" };
    Some(format!("{port} {}", matched.map_or(role, |found| found.as_str())))
}

/// Describes the APIs that a route needs.
pub(super) fn list_wanted(route: &Value, has_authority: bool) -> BTreeSet<String> {
    let rules = route["spec"]["rules"].to_string();
    let matched = MATCH.find(&rules).map_or("", |found| found.as_str());
    let strict = [matched, "guard"].map(|what| format!("{STRICT_PORT} {what}"));
    let strict = strict.into_iter().filter(|_| has_authority);
    strict.chain([format!("{OPEN_PORT} {matched}")]).collect()
}

/// Describes the port APIs of the Gateway. They have no match, and that of the strict port is a guard.
pub(super) fn list_port_apis(world: &World) -> BTreeSet<String> {
    let strict = find_authority(world).map(|_| format!("{STRICT_PORT} guard"));
    strict
        .into_iter()
        .chain([format!("{OPEN_PORT} unknown")])
        .collect()
}

/// Returns the creation time of a route, and that of its rival.
pub(super) fn find_rival<'a>(route: &'a Value, routes: &'a [Value]) -> Option<[&'a str; 2]> {
    let is_contested = |one: &Value| one["metadata"]["name"] == CONTESTED;
    let rival = routes
        .iter()
        .find(|one| is_contested(one) && one["kind"] != route["kind"]);
    let pair = [route, rival.filter(|_| is_contested(route))?];
    Some(pair.map(|one| one["metadata"]["creationTimestamp"].as_str().unwrap_or_default()))
}

/// Tyk completes a handshake only with a certificate of some API on the port. It asks for the client's only if that API does,
/// and if no other API has no domain, or one that equals the server name. The rule is about each API alone, so it holds for any subset.
pub(super) fn judge_strict_port(world: &World, pod: &Pod, loaded: &BTreeMap<String, Value>) {
    for (id, api) in loaded
        .iter()
        .filter(|(_, api)| read_server(api)["port"] == STRICT_PORT)
    {
        let (server, domain) = (read_server(api), &read_server(api)["customDomain"]);
        let name = domain["name"].as_str().unwrap_or_default();
        let is_closed = match is_guard(api) {
            true => name.is_empty() && server["clientCertificates"]["allowlist"][0].is_string(),
            false => {
                domain["enabled"] == true
                    && SECRET_DOMAIN.is_match(name)
                    && domain["certificates"][0].is_null()
            }
        };
        if !is_closed {
            world.judge.violated(
                "fleet.closed",
                format!("{id} opens the port of {}: {server}", pod.name),
            );
        }
    }
}

/// The port API of the strict port keeps a certificate with a key for as long as it exists, whatever the Secret holds.
pub(super) fn judge_certificate(world: &World, pod: &mut Pod, loaded: &BTreeMap<String, Value>) {
    let is_port_api =
        |api: &&Value| is_guard(api) && api["x-routewright-owner"]["route"]["name"] == "gateway:edge";
    let Some(api) = loaded.values().find(is_port_api) else {
        pod.has_certificate = false;
        return;
    };
    let stored = pod.site.handle.certificates();
    let mut named = read_server(api)["customDomain"]["certificates"]
        .as_array()
        .into_iter()
        .flatten();
    let has_one = named.any(|id| id.as_str().is_some_and(|id| stored.contains_key(id)));
    if std::mem::replace(&mut pod.has_certificate, has_one) && !has_one {
        let detail = format!("{} has lost its last good certificate", pod.name);
        world.judge.violated("fleet.kept", detail);
    }
}

/// In a quiet world, each guard has the present CA and its certificate, and each GRPCRoute leads to the present Pod.
pub(super) fn judge_end(
    world: &World,
    pod: &Pod,
    loaded: &BTreeMap<String, Value>,
    judgement: &mut Judgement,
) {
    let slice = world
        .server
        .get("EndpointSlice", "tyk", "backend")
        .unwrap_or_default();
    let address = format!(
        "h2c://{}:50051",
        slice["endpoints"][0]["addresses"][0].as_str().unwrap_or_default()
    );
    let (authority, stored) = (
        find_authority(world).unwrap_or_default(),
        pod.site.handle.certificates(),
    );
    let squeeze = |pem: &Value| {
        pem.as_str()
            .unwrap_or_default()
            .split_whitespace()
            .collect::<String>()
    };
    for (id, api) in loaded {
        let (server, subject) = (read_server(api), format!("{id} in {}", pod.name));
        if is_guard(api) {
            let allowed = &server["clientCertificates"]["allowlist"];
            let is_right = squeeze(&allowed[0]) == squeeze(&authority) && allowed[1].is_null();
            judgement.check("fleet.authority", &subject, is_right, &authority, allowed);
            let own = server["customDomain"]["certificates"][0]
                .as_str()
                .unwrap_or_default();
            judgement.check(
                "fleet.certificate",
                &subject,
                stored.contains_key(own),
                own,
                format!("{:?}", stored.keys()),
            );
        } else if api["x-routewright-owner"]["route"]["kind"] == "GRPCRoute" {
            let url = &api["x-tyk-api-gateway"]["upstream"]["url"];
            let is_right = url.as_str().is_some_and(|url| url.starts_with(&address));
            judgement.check("fleet.endpoints", &subject, is_right, &address, url);
        }
    }
}
