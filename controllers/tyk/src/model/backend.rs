//! Resolves the backend references of a route to addresses. `weights` computes their shares.

use std::collections::BTreeSet;

use reconcile_kit::Condition;

use super::{grants, text, view::View};
use crate::{
    extension::Extension,
    objects::{
        HttpRoute, Key,
        core::ServicePort,
        route::{BackendRef, Mirror, Rule},
        text::is_label,
    },
};

/// The appProtocol of HTTP/2 without TLS.
const H2C: &str = "kubernetes.io/h2c";
/// The appProtocol of WebSocket without TLS.
const WEBSOCKET: &str = "kubernetes.io/ws";

/// The authorities that share a backend's weight evenly (`None`: none is known), or reason and message.
pub(super) type Resolved = Result<Vec<Option<String>>, (&'static str, String)>;

/// Reasons of ResolvedRefs, the one that is reported first when several hold.
const SEVERITY: [&str; 4] = [
    "RefNotPermitted",
    "InvalidKind",
    "BackendNotFound",
    "UnsupportedProtocol",
];

/// Whether a backend lacks its ReferenceGrant.
pub(super) fn has_denied(resolved: &[Vec<Resolved>]) -> bool {
    let mut backends = resolved.iter().flatten();
    backends.any(|backend| matches!(backend, Err(("RefNotPermitted", _))))
}

fn list_mirrors<'a>(view: &View<'_>, rule: &'a Rule) -> &'a [Mirror] {
    match view.settings.extensions.has(Extension::Mirrors) {
        true => &rule.filters.mirrors,
        false => &[],
    }
}

/// Resolves the backends of every rule, and behind them its mirrors.
pub(super) fn resolve_all(view: &View<'_>, route: &HttpRoute) -> Vec<Vec<Resolved>> {
    let resolve_rule = |rule: &Rule| {
        let mirrors = list_mirrors(view, rule).iter().map(|mirror| &mirror.backend);
        let all = rule.backends.iter().chain(mirrors);
        all.map(|backend| resolve(view, &route.meta.key.namespace, backend))
            .collect()
    };
    route.rules.iter().map(resolve_rule).collect()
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
pub(super) fn condition(route: &HttpRoute, resolved: &[Vec<Resolved>]) -> Condition {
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
    let message = text::list(faults().map(|(rule, index, (_, why))| {
        format!(
            "spec.rules[{rule}].{}: {why}",
            locate_reference(route.rules.get(rule), index)
        )
    }));
    Condition::new("ResolvedRefs", false, reason, message)
}

fn resolve(view: &View<'_>, namespace: &str, backend: &BackendRef) -> Resolved {
    if backend.is_unreadable() {
        // The rule is not served, and the condition Accepted reports its problem.
        return Ok(Vec::new());
    }
    let target = backend.namespace.as_deref().unwrap_or(namespace);
    let key = Key::new(target, &backend.name);
    // Check the grant before a message reveals anything about the target.
    let to = (backend.group.as_str(), backend.kind.as_str(), &key);
    if !grants::is_permitted(view, ("HTTPRoute", namespace), to) {
        let message = format!(
            "no ReferenceGrant in namespace {target} allows HTTPRoutes of namespace {namespace} to use {} {key}",
            backend.kind
        );
        return Err(("RefNotPermitted", message));
    }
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
            "Service {key} is of type ExternalName, which is not supported; use one with a cluster IP"
        );
        return Err(("InvalidKind", message));
    }
    let Some(found) = service.ports.iter().find(|p| p.port == port) else {
        let ports = text::list(service.ports.iter().map(|p| p.port.to_string()));
        let ports = if ports.is_empty() { "none" } else { &ports };
        let message = format!("Service {key} has no TCP port {port}; it has: {ports}");
        return Err(("BackendNotFound", message));
    };
    let is_headless = service.cluster_ip.as_deref() == Some("None");
    let protocol = found.app_protocol.as_deref().unwrap_or_default();
    if let Err(why) = check_protocol(view, protocol) {
        let message = format!("port {port} of Service {key} has appProtocol {protocol}; {why}");
        return Err(("UnsupportedProtocol", message));
    }
    if is_headless {
        return Ok(endpoints(view, &key, found));
    }
    let (namespace, name) = (&key.namespace, &key.name);
    let domain = &view.settings.cluster_domain;
    Ok(vec![Some(format!("{name}.{namespace}.svc.{domain}:{port}"))])
}

fn check_protocol(view: &View<'_>, protocol: &str) -> Result<(), &'static str> {
    // Names of services ignore case.
    match (
        protocol.to_ascii_lowercase().as_str(),
        view.settings.extensions.has(Extension::BackendProtocols),
    ) {
        ("" | "http", _) | (H2C | WEBSOCKET, true) => Ok(()),
        (H2C | WEBSOCKET, false) => Err("only http is supported (or enable the extension backend-protocols)"),
        (_, true) => Err("only http, kubernetes.io/h2c and kubernetes.io/ws are supported"),
        (_, false) => Err("only http is supported"),
    }
}

/// Whether a resolved backend speaks HTTP/2 without TLS.
pub(super) fn is_h2c(view: &View<'_>, namespace: &str, backend: &BackendRef) -> bool {
    let key = Key::new(backend.namespace.as_deref().unwrap_or(namespace), &backend.name);
    let mut ports = view.service(&key).into_iter().flat_map(|service| &service.ports);
    ports.any(|port| {
        Some(port.port) == backend.port
            && port
                .app_protocol
                .as_ref()
                .is_some_and(|name| name.eq_ignore_ascii_case(H2C))
    })
}

/// Ready addresses of a headless Service, each once.
fn endpoints(view: &View<'_>, service: &Key, port: &ServicePort) -> Vec<Option<String>> {
    let mut found = BTreeSet::new();
    for slice in view.slices(service) {
        for (_, number) in slice.ports.iter().filter(|(name, _)| *name == port.name) {
            found.extend(slice.ready.iter().map(|address| {
                if address.contains(':') {
                    format!("[{address}]:{number}")
                } else {
                    format!("{address}:{number}")
                }
            }));
        }
    }
    if found.is_empty() {
        return vec![None];
    }
    found.into_iter().map(Some).collect()
}
