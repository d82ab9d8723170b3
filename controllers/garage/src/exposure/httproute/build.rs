//! Builds an exposure's HTTPRoutes. No check lives here.

use gateway_api::httproutes::{
    HttpRouteParentRefs, HttpRouteRules, HttpRouteRulesBackendRefs, HttpRouteRulesFilters,
    HttpRouteRulesFiltersRequestRedirect, HttpRouteRulesFiltersRequestRedirectScheme,
    HttpRouteRulesFiltersType, HttpRouteRulesFiltersUrlRewrite, HttpRouteRulesMatches,
    HttpRouteRulesMatchesPath, HttpRouteRulesMatchesPathType, HttpRouteSpec,
};
use reconcile_kit::{Desired, children::plan::ApplyOptions};
use routewright_crds::PREFIX;
use serde_json::{Value, json};

use super::redirects::PROBE_SUFFIX;
use crate::exposure::site::resolved::{BackendPort, Parent, Redirect, Resolved, RouteSettings, Via};

/// The parts of our HTTPRoute that hold what was resolved and nothing else: which hosts it serves, where and how.
const WHOLE: &[&str] = &["/spec/parentRefs", "/spec/hostnames", "/spec/rules"];

pub(crate) fn build_route(resolved: &Resolved, settings: &RouteSettings, owner_uid: &str) -> Desired {
    let route = describe_route(resolved, &resolved.name, build_body(resolved, settings));
    if resolved.is_protected() {
        // A release without filters would write the route again, and open the site.
        return route.fenced(PREFIX, owner_uid);
    }
    route
}

pub(crate) fn build_redirect(resolved: &Resolved, redirect: &Redirect) -> Desired {
    let body = json!({ "spec": build_redirect_spec(redirect) });
    describe_route(resolved, &redirect.name, body)
}

pub(crate) fn build_probe(resolved: &Resolved, parents: &[Parent], owner_uid: &str) -> Desired {
    let body = build_probe_body(resolved, parents, &format!("/routewright-probe-{owner_uid}"));
    let mut probe = describe_route(resolved, &[&resolved.name, PROBE_SUFFIX].concat(), body);
    // external-dns would send visitors to a Gateway that does not serve them yet.
    let (key, value) = ("external-dns.alpha.kubernetes.io/controller", "none");
    probe.annotations.insert(key.to_owned(), value.to_owned());
    probe
}

fn describe_route(resolved: &Resolved, name: &str, body: Value) -> Desired {
    let options = ApplyOptions {
        whole: WHOLE,
        ..ApplyOptions::default()
    };
    resolved.describe_child(name, body, options)
}

/// Builds the body of the website's route. The filters of the spec follow the URLRewrite, whose position `live` knows.
pub(super) fn build_body(resolved: &Resolved, settings: &RouteSettings) -> Value {
    let mut body = json!({ "spec": build_spec(resolved, settings) });
    if !settings.filters.is_empty()
        && let Some(Value::Object(rule)) = body.pointer_mut("/spec/rules/0")
        && let Value::Array(filters) = rule.entry("filters").or_insert_with(|| json!([]))
    {
        filters.extend(settings.filters.iter().map(|filter| json!(filter)));
    }
    body
}

/// Builds the body of the website's route for other parents, and only for the paths below `prefix`.
fn build_probe_body(resolved: &Resolved, parents: &[Parent], prefix: &str) -> Value {
    let Via::HttpRoute(settings) = &resolved.via else {
        return Value::Null;
    };
    let settings = RouteSettings {
        parents: parents.to_vec(),
        ..settings.clone()
    };
    let mut body = build_body(resolved, &settings);
    if let Some(path) = body.pointer_mut("/spec/rules/0/matches/0/path/value") {
        *path = prefix.into();
    }
    body
}

/// Builds one rule for all hostnames and paths, with a URLRewrite if a hostname needs it.
///
/// The spec includes the API server's defaults, so that a second apply changes nothing and a comparison with the live
/// object needs no knowledge of defaults.
fn build_spec(resolved: &Resolved, settings: &RouteSettings) -> HttpRouteSpec {
    let backend = resolved.backend.clone();
    let backend_ref = HttpRouteRulesBackendRefs {
        group: Some(backend.group),
        kind: Some(backend.kind),
        name: backend.name,
        namespace: backend.namespace,
        port: match backend.port {
            BackendPort::Number(number) => Some(number.into()),
            // A route knows port numbers only; `resolve` never gives it a name.
            BackendPort::Name(_) => None,
        },
        weight: Some(1),
        filters: None,
    };
    let rewrite = settings.rewrite_to.as_ref().map(|host| HttpRouteRulesFilters {
        r#type: HttpRouteRulesFiltersType::UrlRewrite,
        url_rewrite: Some(HttpRouteRulesFiltersUrlRewrite {
            hostname: Some(host.clone()),
            path: None,
        }),
        ..Default::default()
    });
    HttpRouteSpec {
        parent_refs: Some(settings.parents.iter().map(build_parent_ref).collect()),
        hostnames: Some(resolved.hostnames.clone()),
        rules: Some(vec![HttpRouteRules {
            matches: Some(vec![match_every_path()]),
            filters: rewrite.map(|filter| vec![filter]),
            backend_refs: Some(vec![backend_ref]),
            ..Default::default()
        }]),
    }
}

fn build_redirect_spec(redirect: &Redirect) -> HttpRouteSpec {
    let filter = HttpRouteRulesFilters {
        r#type: HttpRouteRulesFiltersType::RequestRedirect,
        request_redirect: Some(HttpRouteRulesFiltersRequestRedirect {
            hostname: redirect.to_hostname.clone(),
            scheme: redirect
                .is_to_https
                .then_some(HttpRouteRulesFiltersRequestRedirectScheme::Https),
            port: redirect.to_port.map(i32::from),
            status_code: Some(redirect.status_code.into()),
            path: None,
        }),
        ..Default::default()
    };
    HttpRouteSpec {
        parent_refs: Some(redirect.parents.iter().map(build_parent_ref).collect()),
        hostnames: Some(redirect.hostnames.clone()),
        rules: Some(vec![HttpRouteRules {
            matches: Some(vec![match_every_path()]),
            filters: Some(vec![filter]),
            ..Default::default()
        }]),
    }
}

fn match_every_path() -> HttpRouteRulesMatches {
    HttpRouteRulesMatches {
        path: Some(HttpRouteRulesMatchesPath {
            r#type: Some(HttpRouteRulesMatchesPathType::PathPrefix),
            value: Some("/".to_owned()),
        }),
        ..Default::default()
    }
}

fn build_parent_ref(parent: &Parent) -> HttpRouteParentRefs {
    HttpRouteParentRefs {
        group: Some(parent.group.clone()),
        kind: Some(parent.kind.clone()),
        namespace: Some(parent.namespace.clone()),
        name: parent.name.clone(),
        section_name: parent.section_name.clone(),
        port: parent.port.map(i32::from),
    }
}
