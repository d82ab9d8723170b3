//! Resolves the backend references of a route to addresses. `weights` computes their shares.

use std::{collections::BTreeSet, net::IpAddr};

use reconcile_kit::Condition;

use super::backend_tls;
use crate::{
    installation::extension::Extension,
    model::{
        common::messages,
        engine::{facts::Fault, view::View},
        gateway::reference_grants,
    },
    objects::{
        BackendTlsPolicy, EndpointSlice, HttpRoute, Key, KeyKind, Service,
        core::ServicePort,
        route::{BackendRef, Mirror, Rule},
        text::is_label,
    },
    verdict::{NO_ENDPOINTS, ranked::Transport},
};

/// The appProtocol of HTTP/2 without TLS.
const H2C: &str = "kubernetes.io/h2c";
/// The appProtocol of WebSocket without TLS.
const WEBSOCKET: &str = "kubernetes.io/ws";
/// The appProtocol of WebSocket over TLS.
const SECURE_WEBSOCKET: &str = "kubernetes.io/wss";

/// The authorities that share a backend's weight evenly (`None`: none is known), or reason and message.
pub(in crate::model) type Resolved = Result<Vec<Option<String>>, Fault>;

/// Reasons of ResolvedRefs, the one that is reported first when several hold.
const SEVERITY: [&str; 4] = [
    "RefNotPermitted",
    "InvalidKind",
    "BackendNotFound",
    "UnsupportedProtocol",
];

/// Whether a backend lacks its ReferenceGrant.
pub(in crate::model) fn has_denied(resolved: &[Vec<Resolved>]) -> bool {
    let mut backends = resolved.iter().flatten();
    backends.any(|backend| matches!(backend, Err(("RefNotPermitted", _))))
}

fn list_mirrors<'a>(view: &View<'_>, rule: &'a Rule) -> &'a [Mirror] {
    match view.settings.extensions.has(Extension::Mirrors) {
        true => &rule.filters.mirrors,
        false => &[],
    }
}

/// Returns the backends of a rule, and behind them those of its mirrors.
fn list_references<'a>(view: &View<'_>, rule: &'a Rule) -> impl Iterator<Item = &'a BackendRef> + use<'a> {
    let mirrors = list_mirrors(view, rule).iter().map(|mirror| &mirror.backend);
    rule.backends.iter().chain(mirrors)
}

/// Resolves the references of every rule.
pub(in crate::model) fn resolve_all(view: &View<'_>, route: &HttpRoute) -> Vec<Vec<Resolved>> {
    let resolve_rule = |rule: &Rule| {
        let all = list_references(view, rule);
        // One HTTP/2 connection to a cluster IP reaches one Pod only.
        let is_by_pod = route.meta.key.kind == KeyKind::GrpcRoute || rule.session.is_some();
        all.map(|backend| resolve(view, &route.meta.key, backend, is_by_pod))
            .collect()
    };
    route.rules.iter().map(resolve_rule).collect()
}

/// Lists the BackendTLSPolicies that name a Service which the route may use.
pub(in crate::model) fn list_policies<'a>(view: &View<'a>, route: &HttpRoute) -> Vec<&'a BackendTlsPolicy> {
    if !view.settings.extensions.has(Extension::BackendTls) {
        return Vec::new();
    }
    let references = route.rules.iter().flat_map(|rule| list_references(view, rule));
    let services = references.filter_map(|backend| find_service(view, &route.meta.key, backend).ok());
    services
        .flat_map(|(service, _)| view.policies(&service.key))
        .collect()
}

/// Returns the field path of a rule's reference, by its position among the resolved ones.
fn locate_reference(rule: Option<&Rule>, index: usize) -> String {
    let mirror = rule.and_then(|rule| rule.filters.mirrors.get(index.checked_sub(rule.backends.len())?));
    match mirror {
        Some(mirror) => format!("filters[{}].requestMirror.backendRef", mirror.index),
        None => format!("backendRefs[{index}]"),
    }
}

/// ResolvedRefs of a route.
pub(in crate::model) fn condition(route: &HttpRoute, resolved: &[Vec<Resolved>]) -> Condition {
    let faults = || {
        resolved.iter().enumerate().flat_map(|(rule, backends)| {
            backends
                .iter()
                .enumerate()
                .filter_map(move |(index, result)| Some((rule, index, result.as_ref().err()?)))
        })
    };
    let Some(reason) = SEVERITY
        .into_iter()
        .find(|reason| faults().any(|(_, _, fault)| fault.0 == *reason))
    else {
        return Condition::new("ResolvedRefs", true, "ResolvedRefs", "");
    };
    let message = messages::list(faults().map(|(rule, index, (_, why))| {
        format!(
            "spec.rules[{rule}].{}: {why}",
            locate_reference(route.rules.get(rule), index)
        )
    }));
    Condition::new("ResolvedRefs", false, reason, message)
}

fn resolve(view: &View<'_>, route: &Key, backend: &BackendRef, is_by_pod: bool) -> Resolved {
    if backend.is_unreadable() {
        // The rule is not served, and the condition Accepted reports its problem.
        return Ok(Vec::new());
    }
    let (service, port) = find_service(view, route, backend)?;
    let (key, is_headless) = (&service.key, service.cluster_ip.as_deref() == Some("None"));
    let (transport, hostname) =
        choose_transport(view, route, key, port).map_err(|why| ("UnsupportedProtocol", why))?;
    let name = hostname.map_or_else(
        || {
            format!(
                "{}.{}.svc.{}",
                key.name, key.namespace, view.settings.cluster_domain
            )
        },
        str::to_owned,
    );
    Ok(match (transport.is_tls(), is_headless) {
        // Tyk verifies the host of the URL, so it must be a name. That of a headless Service leads to the Pods' own port.
        (true, true) => {
            let ready = view.slices(key).filter(|slice| !slice.ready.is_empty());
            let mut ports = ready.flat_map(|slice| &slice.ports);
            let found = ports.find(|(other, _)| *other == port.name);
            let authority = found.map(|(_, number)| format!("{name}:{number}"));
            vec![Some(authority.unwrap_or_else(|| NO_ENDPOINTS.to_owned()))]
        }
        (false, true) => endpoints(view, service, port),
        // Manifests have no EndpointSlices.
        (false, false) if is_by_pod && view.slices(key).next().is_some() => endpoints(view, service, port),
        (_, false) => vec![Some(format!("{name}:{}", port.port))],
    })
}

fn find_service<'a>(
    view: &View<'a>,
    route: &Key,
    backend: &BackendRef,
) -> Result<(&'a Service, &'a ServicePort), Fault> {
    let key = backend.target(route);
    reference_grants::require_grant(
        view,
        (route.owner_kind(), &route.namespace),
        (&backend.group, &backend.kind, &key),
    )?;
    if !backend.group.is_empty() || backend.kind != "Service" {
        let group = if backend.group.is_empty() {
            "core"
        } else {
            &backend.group
        };
        let message = format!(
            "kind {} of group {group} is not supported; use a Service",
            backend.kind
        );
        return Err(("InvalidKind", message));
    }
    let Some(port) = backend.port else {
        return Err(("InvalidKind", format!("port is missing: Service {key} needs one")));
    };
    if !is_label(&backend.name) {
        let message = format!("{:?} is no name that a Service can have", backend.name);
        return Err(("BackendNotFound", message));
    }
    let Some(service) = view.service(&key) else {
        return Err(("BackendNotFound", format!("Service {key} does not exist")));
    };
    if service.type_ == "ExternalName" {
        let message = format!(
            "Service {key} is of type ExternalName, which is not supported; use a Service without a selector, and an EndpointSlice with the addresses"
        );
        return Err(("InvalidKind", message));
    }
    let Some(found) = service.ports.iter().find(|p| p.port == port) else {
        let ports = messages::list(service.ports.iter().map(|p| p.port.to_string()));
        let ports = if ports.is_empty() { "none" } else { &ports };
        let message = format!("Service {key} has no TCP port {port}; it has: {ports}");
        return Err(("BackendNotFound", message));
    };
    Ok((service, found))
}

/// Returns the protocol towards a port, and the hostname of its BackendTLSPolicy.
fn choose_transport<'a>(
    view: &View<'a>,
    route: &Key,
    service: &Key,
    port: &ServicePort,
) -> Result<(Transport, Option<&'a str>), String> {
    if let Some(policy) = backend_tls::find_policy(view, service, &port.name) {
        let name = &policy.meta.key;
        backend_tls::check_policy(view, policy).map_err(|why| {
            format!("Service {service} gets no traffic, because BackendTLSPolicy {name} is refused: {why}")
        })?;
        return Ok((Transport::EnforcedTls, Some(&policy.hostname)));
    }
    let protocol = port.app_protocol.as_deref().unwrap_or_default();
    let transport = read_protocol(view, route, protocol);
    let explain = |why| {
        format!(
            "port {} of Service {service} has appProtocol {protocol}; {why}",
            port.port
        )
    };
    Ok((transport.map_err(explain)?, None))
}

fn read_protocol(view: &View<'_>, route: &Key, protocol: &str) -> Result<Transport, &'static str> {
    let has = |extension| view.settings.extensions.has(extension);
    // Names of services ignore case.
    let lowercase = protocol.to_ascii_lowercase();
    let protocol = match lowercase.as_str() {
        "h2c" | "http2" | "grpc" => H2C,
        other => other,
    };
    match (protocol, has(Extension::BackendProtocols)) {
        ("https" | SECURE_WEBSOCKET, _) if has(Extension::BackendTls) => Ok(Transport::Tls),
        ("https" | SECURE_WEBSOCKET, _) => {
            Err("TLS to a backend is not supported (or enable the extension backend-tls)")
        }
        ("" | "http" | H2C, _) if route.kind == KeyKind::GrpcRoute => Ok(Transport::H2c),
        _ if route.kind == KeyKind::GrpcRoute => Err("a GRPCRoute needs grpc, kubernetes.io/h2c or none"),
        ("" | "http", _) | (WEBSOCKET, true) => Ok(Transport::Http),
        (H2C, true) => Ok(Transport::H2c),
        (H2C | WEBSOCKET, false) => Err("only http is supported (or enable the extension backend-protocols)"),
        (_, true) => Err("only http, kubernetes.io/h2c and kubernetes.io/ws are supported"),
        (_, false) => Err("only http is supported"),
    }
}

/// Returns the protocol towards a backend; `None` unless it is resolved.
pub(in crate::model) fn find_transport(
    view: &View<'_>,
    route: &Key,
    backend: &BackendRef,
) -> Option<Transport> {
    let (service, port) = find_service(view, route, backend).ok()?;
    Some(choose_transport(view, route, &service.key, port).ok()?.0)
}

/// Whether a backend or mirror of a route speaks HTTP/2 without TLS.
pub(in crate::model) fn has_h2c(view: &View<'_>, route: &HttpRoute) -> bool {
    let mut references = route.rules.iter().flat_map(|rule| list_references(view, rule));
    references.any(|backend| find_transport(view, &route.meta.key, backend) == Some(Transport::H2c))
}

/// Whether the appProtocol of a backend is WebSocket, with or without TLS.
pub(in crate::model) fn speaks_websocket(view: &View<'_>, route: &Key, backend: &BackendRef) -> bool {
    let port = find_service(view, route, backend).map(|(_, port)| port);
    let protocol = port.ok().and_then(|port| port.app_protocol.as_deref());
    protocol.is_some_and(|name| {
        [WEBSOCKET, SECURE_WEBSOCKET]
            .iter()
            .any(|one| name.eq_ignore_ascii_case(one))
    })
}

/// Returns the ready addresses of a Service. Without any, it returns those that still serve while they terminate, as kube-proxy does.
fn endpoints(view: &View<'_>, service: &Service, port: &ServicePort) -> Vec<Option<String>> {
    let mut found = list_addresses(view, service, port, |slice| &slice.ready);
    if found.is_empty() {
        found = list_addresses(view, service, port, |slice| &slice.draining);
    }
    if found.is_empty() {
        found.insert(NO_ENDPOINTS.to_owned());
    }
    found.into_iter().map(Some).collect()
}

/// Lists the addresses that `pick` takes from each slice. A Pod with two addresses counts with the family of the cluster IP.
fn list_addresses(
    view: &View<'_>,
    service: &Service,
    port: &ServicePort,
    pick: fn(&EndpointSlice) -> &[String],
) -> BTreeSet<String> {
    let family = service
        .cluster_ip
        .as_deref()
        .and_then(|ip| ip.parse::<IpAddr>().ok());
    let has_family = |address: &&String| family.is_none_or(|ip| ip.is_ipv6() == address.contains(':'));
    let mut found = BTreeSet::new();
    for slice in view.slices(&service.key) {
        for (_, number) in slice.ports.iter().filter(|(name, _)| *name == port.name) {
            found.extend(pick(slice).iter().filter(has_family).map(|address| {
                if address.contains(':') {
                    format!("[{address}]:{number}")
                } else {
                    format!("{address}:{number}")
                }
            }));
        }
    }
    found
}
