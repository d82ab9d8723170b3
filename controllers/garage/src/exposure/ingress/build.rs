//! Builds an exposure's Ingress, and leaves room for cert-manager's solver. No check lives here.

use k8s_openapi::api::networking::v1::{
    HTTPIngressPath, HTTPIngressRuleValue, IngressBackend, IngressRule, IngressServiceBackend, IngressSpec,
    IngressTLS, ServiceBackendPort,
};
use reconcile_kit::{Desired, children::plan::ApplyOptions};
use serde_json::{Value, json};

use crate::exposure::site::resolved::{BackendPort, IngressSettings, Resolved};

/// The parts of our Ingress that hold what was resolved and nothing else: they decide which hosts and certificates it serves.
/// Where the bucket names no class, the API server chooses it.
const WHOLE: &[&str] = &["/spec/defaultBackend", "/spec/tls", "/spec/rules"];

pub(crate) fn build_ingress(resolved: &Resolved, settings: &IngressSettings) -> Desired {
    let options = ApplyOptions {
        tolerate: Some(tolerate_acme_solver),
        keep: Some(keep_acme_solver),
        whole: WHOLE,
        ..ApplyOptions::default()
    };
    let body = json!({ "spec": build_spec(resolved, settings) });
    resolved.describe_child(&resolved.name, body, options)
}

/// Builds one rule per hostname with the path `/`, and no default backend.
fn build_spec(resolved: &Resolved, settings: &IngressSettings) -> IngressSpec {
    let (name, number) = match resolved.backend.port {
        BackendPort::Name(name) => (Some(name.to_owned()), None),
        BackendPort::Number(number) => (None, Some(number.into())),
    };
    let service = IngressServiceBackend {
        name: resolved.backend.name.clone(),
        port: Some(ServiceBackendPort { name, number }),
    };
    let paths = vec![HTTPIngressPath {
        path: Some("/".to_owned()),
        path_type: "Prefix".to_owned(),
        backend: IngressBackend {
            service: Some(service),
            resource: None,
        },
    }];
    let build_rule = |host: &String| IngressRule {
        host: Some(host.clone()),
        http: Some(HTTPIngressRuleValue { paths: paths.clone() }),
    };
    let tls = settings.tls_secret.as_ref().map(|secret| IngressTLS {
        hosts: Some(resolved.hostnames.clone()),
        secret_name: Some(secret.clone()),
    });
    IngressSpec {
        ingress_class_name: settings.class.clone(),
        tls: tls.map(|tls| vec![tls]),
        rules: Some(resolved.hostnames.iter().map(build_rule).collect()),
        default_backend: None,
    }
}

/// Where cert-manager's HTTP-01 solver puts its path while it edits an Ingress in place.
const ACME_PATH: &str = "/.well-known/acme-challenge/";

fn is_solver_path(path: &Value) -> bool {
    let path = path.get("path").and_then(Value::as_str);
    path.is_some_and(|path| path.starts_with(ACME_PATH))
}

/// Removes from the live rules the temporary paths that cert-manager adds under our hosts, so that they are not reverted as
/// drift. `live` and `desired` are objects with a `spec`.
fn tolerate_acme_solver(live: &mut Value, desired: &Value) {
    let host = |rule: &Value| rule.get("host").and_then(Value::as_str).map(str::to_owned);
    let ours: Vec<String> = desired
        .pointer("/spec/rules")
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
        .filter_map(host)
        .collect();
    let Some(rules) = live.pointer_mut("/spec/rules").and_then(Value::as_array_mut) else {
        return;
    };
    rules.retain_mut(|rule| {
        if host(rule).is_none_or(|host| !ours.contains(&host)) {
            return true;
        }
        let Some(paths) = rule.pointer_mut("/http/paths").and_then(Value::as_array_mut) else {
            return true;
        };
        let before = paths.len();
        paths.retain(|path| !is_solver_path(path));
        // A rule that held nothing but a solver is the solver's own.
        before == paths.len() || !paths.is_empty()
    });
}

/// Copies the live solver paths under our hosts in front of our paths, so that our update does not break a challenge:
/// cert-manager does not check a presented challenge again. `body` and `live` are objects with a `spec`.
fn keep_acme_solver(body: &mut Value, live: &Value) {
    let Some(ours) = body.pointer_mut("/spec/rules").and_then(Value::as_array_mut) else {
        return;
    };
    let theirs = live.pointer("/spec/rules").and_then(Value::as_array);
    for rule in theirs.into_iter().flatten() {
        let Some(own) = ours.iter_mut().find(|own| own.get("host") == rule.get("host")) else {
            continue;
        };
        let paths = rule.pointer("/http/paths").and_then(Value::as_array);
        let solvers = paths.into_iter().flatten().filter(|path| is_solver_path(path));
        if let Some(paths) = own.pointer_mut("/http/paths").and_then(Value::as_array_mut) {
            paths.splice(0..0, solvers.cloned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(paths: &[(&str, &str)]) -> Value {
        let rules: Vec<Value> = paths
            .iter()
            .map(|(host, path)| json!({ "host": host, "http": { "paths": [{ "path": path }] } }))
            .collect();
        json!({ "spec": { "rules": rules } })
    }

    #[test]
    fn a_solver_path_under_our_host_is_tolerated_in_either_shape() {
        let desired = rules(&[("a.example.com", "/")]);
        let own_rule = rules(&[
            ("a.example.com", "/"),
            ("a.example.com", "/.well-known/acme-challenge/t"),
        ]);
        let mut inside = desired.clone();
        inside["spec"]["rules"][0]["http"]["paths"]
            .as_array_mut()
            .unwrap()
            .insert(0, json!({ "path": "/.well-known/acme-challenge/t" }));
        for mut live in [own_rule, inside] {
            tolerate_acme_solver(&mut live, &desired);
            assert_eq!(live, desired);
        }
    }

    #[test]
    fn a_solver_path_is_kept_when_our_rules_change_and_nothing_else_is() {
        // Given the desired rules, and an older Ingress that a solver and a user have edited
        let desired = || {
            let mut desired = rules(&[("a.example.com", "/"), ("new.example.com", "/")]);
            desired["metadata"] = json!({ "name": "kept as it is" });
            desired
        };
        let solver = "/.well-known/acme-challenge/t";
        let mut inside = rules(&[("a.example.com", "/old"), ("gone.example.com", solver)]);
        inside["spec"]["rules"][0]["http"]["paths"]
            .as_array_mut()
            .unwrap()
            .extend([
                json!({ "path": solver, "pathType": "Exact" }),
                json!({ "path": "/admin" }),
            ]);
        let own_rule = rules(&[("a.example.com", "/"), ("a.example.com", solver)]);
        for (live, kept) in [
            (
                inside,
                json!([{ "path": solver, "pathType": "Exact" }, { "path": "/" }]),
            ),
            (own_rule, json!([{ "path": solver }, { "path": "/" }])),
            (rules(&[("a.example.com", "/")]), json!([{ "path": "/" }])),
            (json!({}), json!([{ "path": "/" }])),
        ] {
            // When it is applied over that
            let mut body = desired();
            keep_acme_solver(&mut body, &live);
            // Then the solver of a host that stays is in it, and the comparison calls it equal
            assert_eq!(body["spec"]["rules"][0]["http"]["paths"], kept);
            assert_eq!(body["spec"]["rules"][1], desired()["spec"]["rules"][1]);
            let mut stands = body.clone();
            tolerate_acme_solver(&mut stands, &desired());
            assert_eq!(stands, desired());
        }
    }

    #[test]
    fn anything_else_is_not() {
        let desired = rules(&[("a.example.com", "/")]);
        for added in [
            ("b.example.com", "/.well-known/acme-challenge/t"),
            ("a.example.com", "/admin"),
        ] {
            let mut live = rules(&[("a.example.com", "/"), added]);
            tolerate_acme_solver(&mut live, &desired);
            assert_ne!(live, desired, "{added:?}");
        }
    }
}
