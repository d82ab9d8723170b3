//! Walks from an Ingress to its traffic: class, address, backend, a request.

use routewright_garage::exposure::class::CLASS_ANNOTATION;
use routewright_tyk::{model::intersect_hosts, objects::Key};
use serde_json::Value;

use super::{
    chain::Chain,
    link::Link,
    remedies::build_kubectl,
    request::Request,
    traffic::add_backend,
    visit::{Content, Visit, add_visits},
};
use crate::cli::snapshot::{Fields, kinds};

/// Walks an Ingress. The remedies name the `bucket` that it was generated for, if any.
pub(super) fn walk_ingress(chain: &mut Chain<'_>, ingress: &Value, bucket: Option<&Value>) {
    let entry = ingress
        .items("status.loadBalancer.ingress")
        .first()
        .unwrap_or_default();
    let address = entry.text_or("ip", entry.text("hostname"));
    // An address shows that a controller serves the Ingress, whatever its class.
    if address.is_empty() {
        add_class(chain, ingress, bucket);
    }
    chain.push(match address {
        "" => Link::warning(
            ingress.title(),
            "NoAddress",
            "no ingress controller has published an address",
        )
        .with_remedy("Check that the ingress controller runs and that its Service has an external address."),
        address => {
            let class = ingress.text_or("spec.ingressClassName", "not set");
            Link::ok(ingress.title(), format!("class {class}, address {address}"))
        }
    });
    let request = chain.request.clone();
    let mut visits = Vec::new();
    for rule in choose_rules(ingress, request.as_ref()) {
        let path = match &request {
            Some(request) => find_longest_path(rule, request),
            None => rule.items("http.paths").first(),
        };
        let path = path.unwrap_or_default();
        add_service(chain, ingress, path.at("backend.service"), bucket);
        let hostname = request.as_ref().map_or(rule.text("host"), |one| &one.host);
        let tls = list_tls_entries(ingress, hostname);
        let own_scheme = if tls.is_empty() { "http" } else { "https" };
        let scheme = request
            .as_ref()
            .and_then(|one| one.scheme.as_deref())
            .unwrap_or(own_scheme);
        let secrets = tls
            .iter()
            .map(|one| one.text("secretName"))
            .filter(|name| !name.is_empty() && scheme == "https");
        visits.push(Visit {
            address,
            scheme: scheme.to_owned(),
            hostname: hostname.to_owned(),
            port: request
                .as_ref()
                .and_then(|one| one.port)
                .unwrap_or(choose_port(entry, scheme)),
            target: Some(
                request
                    .as_ref()
                    .map_or(path.text_or("path", "/"), |one| &one.target)
                    .to_owned(),
            ),
            secrets: secrets
                .map(|name| Key::new(ingress.text("metadata.namespace"), name))
                .collect(),
            demands_certificate: false,
        });
    }
    if !address.is_empty() {
        add_visits(
            chain,
            &visits,
            bucket.map_or(Content::Application, |_| Content::of_child(ingress)),
        );
    }
}

/// Returns the entries of `spec.tls` that cover a hostname.
fn list_tls_entries<'a>(ingress: &'a Value, hostname: &str) -> Vec<&'a Value> {
    let covers = |host: &Value| {
        host.as_str()
            .is_some_and(|host| intersect_hosts(host, hostname).is_some())
    };
    let entries = ingress.items("spec.tls").iter();
    entries
        .filter(|entry| {
            hostname.is_empty() || entry.items("hosts").is_empty() || entry.items("hosts").iter().any(covers)
        })
        .collect()
}

/// Adds the Service of a backend. No condition of an Ingress reports a port that the Service lacks.
fn add_service(chain: &mut Chain<'_>, ingress: &Value, backend: &Value, bucket: Option<&Value>) {
    if backend.is_null() {
        return;
    }
    let key = backend.target(ingress.text("metadata.namespace"));
    let remedy = match bucket {
        Some(_) => "Point spec.websiteExposure.backendRef at the Service of Garage's web port.",
        None => "Create the Service, or correct its name and port in the Ingress.",
    };
    let (field, wanted) = match backend.at("port.number") {
        Value::Null => ("name", backend.at("port.name")),
        number => ("port", number),
    };
    if let Ok(service) = chain.snapshot.get(kinds::SERVICE, &key)
        && service.text("spec.type") != "ExternalName"
        && service
            .items("spec.ports")
            .iter()
            .all(|port| port.at(field) != wanted)
    {
        let ports: Vec<_> = service
            .items("spec.ports")
            .iter()
            .map(|port| port.at(field).to_string())
            .collect();
        let message = format!("the Service has no port {wanted}; it has: {}", ports.join(", "));
        let link = Link::broken(service.title(), "PortNotFound", message).with_remedy(remedy);
        return chain.push(link.with_command(build_kubectl("edit", bucket.unwrap_or(ingress))));
    }
    add_backend(chain, &key, Some(remedy));
}

fn add_class(chain: &mut Chain<'_>, ingress: &Value, bucket: Option<&Value>) {
    let field = if bucket.is_some() {
        "spec.websiteExposure.ingress"
    } else {
        "spec"
    };
    let remedy = format!("Install an ingress controller, and name its class in {field}.ingressClassName.");
    let class = ingress.text("spec.ingressClassName");
    if class.is_empty() && ingress.annotation(CLASS_ANNOTATION).is_empty() {
        let link = Link::broken(
            ingress.title(),
            "IngressClassMissing",
            "the Ingress names no class",
        );
        let command = build_kubectl("edit", bucket.unwrap_or(ingress));
        chain.push(link.with_remedy(remedy).with_command(command));
    } else if !class.is_empty()
        && let Some(class) = chain.find(kinds::INGRESS_CLASS, &Key::cluster(class), &remedy)
    {
        chain.push(Link::ok(
            class.title(),
            format!("controller {}", class.text("spec.controller")),
        ));
    }
}

/// Returns the rule for a request, or else all rules.
fn choose_rules<'a>(ingress: &'a Value, request: Option<&Request>) -> Vec<&'a Value> {
    let rules = ingress.items("spec.rules").iter();
    match request {
        Some(request) => Vec::from_iter(rules.max_by_key(|rule| request.rank_host(rule.text("host")))),
        None => rules.collect(),
    }
}

/// Returns the longest path of a rule that the request lies under.
pub(super) fn find_longest_path<'a>(rule: &'a Value, request: &Request) -> Option<&'a Value> {
    let paths = rule.items("http.paths").iter();
    let matching = paths.filter(|path| request.lies_under(path.text("path")));
    matching.max_by_key(|path| path.text("path").len())
}

/// Returns the scheme's usual port, unless the controller has published a single other one.
fn choose_port(entry: &Value, scheme: &str) -> i64 {
    let usual = if scheme == "https" { 443 } else { 80 };
    match entry.items("ports") {
        [only] => only
            .at("port")
            .as_i64()
            .filter(|port| ![80, 443].contains(port))
            .unwrap_or(usual),
        _ => usual,
    }
}
