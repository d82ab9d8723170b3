//! Walks from an Ingress to its traffic: class, address, backend, a request.

use routewright_garage::exposure::class::CLASS_ANNOTATION;
use routewright_tyk::objects::Key;
use serde_json::Value;

use super::{
    chain::Chain,
    link::Link,
    remedies::build_kubectl,
    request::{Request, build_url},
    traffic::{add_backend, add_probe},
};
use crate::cli::snapshot::{Fields, kinds};

/// Walks an Ingress. The remedies name the `bucket` that it was generated for, if any.
pub(super) fn walk_ingress(
    chain: &mut Chain<'_>,
    ingress: &Value,
    bucket: Option<&Value>,
    if_not_found: &str,
) {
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
    let Some((rule, path)) = choose_path(ingress, request.as_ref()) else {
        return;
    };
    if !path.at("backend.service").is_null() {
        let service = path
            .at("backend.service")
            .target(ingress.text("metadata.namespace"));
        let remedy = match bucket {
            Some(_) => "Point spec.websiteExposure.backendRef at the Service of Garage's web port.",
            None => "Create the Service, or correct its name in the Ingress.",
        };
        add_backend(chain, &service, Some(remedy));
    }
    if address.is_empty() {
        return;
    }
    let own_scheme = if ingress.items("spec.tls").is_empty() {
        "http"
    } else {
        "https"
    };
    let scheme = request
        .as_ref()
        .and_then(|one| one.scheme.as_deref())
        .unwrap_or(own_scheme);
    let url = match &request {
        Some(request) => request.build_url(scheme, request.port.unwrap_or(choose_port(entry, scheme))),
        None => build_url(
            scheme,
            rule.text_or("host", address),
            choose_port(entry, scheme),
            path.text_or("path", "/"),
        ),
    };
    add_probe(chain, &url, address, if_not_found);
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

/// Returns the rule and its longest path for a request, or else the first of each. The path may be null.
fn choose_path<'a>(ingress: &'a Value, request: Option<&Request>) -> Option<(&'a Value, &'a Value)> {
    let rules = ingress.items("spec.rules");
    let Some(request) = request else {
        let rule = rules.first()?;
        return Some((rule, rule.items("http.paths").first().unwrap_or_default()));
    };
    let rule = rules
        .iter()
        .max_by_key(|rule| request.rank_host(rule.text("host")))?;
    Some((rule, find_longest_path(rule, request).unwrap_or_default()))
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
