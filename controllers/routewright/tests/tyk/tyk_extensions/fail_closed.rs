//! A filter, listener or definition that cannot be served opens no path, and takes no other route offline.

use serde_json::{Value, json};

use super::{
    attached::with_key,
    site::{Cluster, edge, object, on_each_gateway, route, spec, yaml},
};
use crate::tyk_gateway::allowed_port;

const CUSTOM: &str = "[{type: ExtensionRef, extensionRef: {group: example.com, kind: Login, name: staff}}]";
const EXTERNAL: &str =
    "[{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: c, port: 80}}}]";

/// Builds a route whose last rule has a custom filter.
fn guard_last(key: &str, rules: &[(&str, &str)]) -> Value {
    let mut spec = spec(&["shop.test"], rules);
    spec["rules"][rules.len() - 1]["filters"] = yaml(CUSTOM);
    route(key, 2, spec)
}

#[test]
fn a_rule_with_a_filter_that_might_protect_it_answers_500() {
    for extensions in ["", "all"] {
        on_each_gateway(extensions, |site| {
            let paths = ["/", "/custom", "/external", "/future", "/backend"]
                .map(|path| format!("{{path: {{value: {path}}}}}"));
            let mut spec = spec(&["shop.test"], &paths.each_ref().map(|path| ("a", path.as_str())));
            spec["rules"][1]["filters"] = yaml(CUSTOM);
            spec["rules"][2]["filters"] = yaml(EXTERNAL);
            spec["rules"][3]["filters"] = yaml("[{type: Passport}]");
            spec["rules"][4]["backendRefs"][0]["filters"] = yaml(CUSTOM);
            site.apply([route("red/r", 1, spec)]);
            let cases = [
                ("GET shop.test/", "a"),
                ("GET shop.test/custom", "500"),
                ("PROPFIND shop.test/custom/x", "500"),
                ("POST shop.test/external/x", "500"),
                ("GET shop.test/future", "500"),
                ("GET shop.test/backend", "500"),
            ];
            site.expect(&[], &cases);
            let conditions = site.cluster.conditions("red/r");
            for part in [
                "Accepted=Accepted",
                "Dropped Rule 1: spec.rules[1].filters[0].extensionRef",
                "get an error",
            ] {
                assert!(conditions.contains(part), "{conditions}");
            }
        });
    }
}

#[test]
fn a_refused_route_keeps_its_protected_path_from_another_route() {
    for extensions in ["", "all"] {
        on_each_gateway(extensions, |site| {
            let admin = [("b", "{path: {value: /admin}}")];
            let open = route("red/open", 1, spec(&["shop.test"], &[("a", "{}")]));
            site.apply([open, guard_last("red/admin", &admin)]);
            site.expect(&[], &[("GET shop.test/admin", "500"), ("GET shop.test/", "a")]);
            let conditions = site.cluster.conditions("red/admin");
            assert!(
                conditions.starts_with("Accepted=UnsupportedValue: spec.rules[0].filters[0]"),
                "{conditions}"
            );
            site.apply([route("red/admin", 2, spec(&["shop.test"], &admin))]);
            site.expect(&[], &[("GET shop.test/admin", "b")]);
        });
    }
}

#[test]
fn a_narrow_protected_match_closes_its_whole_path_only_without_extensions() {
    for (extensions, neighbour, unmatched) in [("", "500", "404"), ("precedence", "a", "500")] {
        on_each_gateway(extensions, |site| {
            site.apply([
                route("red/open", 1, spec(&["shop.test"], &[("a", "{}")])),
                guard_last("red/exact", &[("b", "{path: {type: Exact, value: /e/}}")]),
                guard_last(
                    "red/header",
                    &[("b", "{path: {value: /h}, headers: [{name: role, value: admin}]}")],
                ),
                guard_last(
                    "red/method",
                    &[
                        ("a", "{path: {value: /m}}"),
                        ("a", "{path: {value: /m}, method: POST}"),
                    ],
                ),
                guard_last(
                    "red/rest",
                    &[
                        ("a", "{path: {value: /r}, method: GET}"),
                        ("a", "{path: {value: /r}}"),
                    ],
                ),
            ]);
            site.expect(&[("role", "admin")], &[("GET shop.test/h", "500")]);
            let cases = [
                ("GET shop.test/h", neighbour),
                ("GET shop.test/e/", "500"),
                ("GET shop.test/e/x", neighbour),
                ("POST shop.test/m", "500"),
                ("GET shop.test/m", neighbour),
                ("GET shop.test/r", "a"),
                ("POST shop.test/r", unmatched),
            ];
            site.expect(&[], &cases);
        });
    }
}

#[test]
fn a_grpc_rule_with_a_custom_filter_keeps_its_calls_and_has_no_backend() {
    let mut cluster = Cluster::new("all,grpc-routes");
    let mut calls = guard_last("red/r", &[("a", "{}"), ("a", "{method: {service: shop.Admin}}")]);
    calls["kind"] = json!("GRPCRoute");
    cluster.set([calls]);
    let apis = cluster.verdict("grpc:red/r").apis.iter();
    let closed: Vec<_> = apis.filter(|plan| plan.path == "/shop.Admin").collect();
    assert!(!closed.is_empty() && closed.iter().all(|plan| plan.targets.is_empty()));
}

#[test]
fn a_listener_or_an_address_with_an_unknown_field_serves_nothing() {
    on_each_gateway("all", |site| {
        let open = yaml("{name: any, port: 80, protocol: HTTP}");
        let mut staff = yaml("{name: staff, port: 80, protocol: HTTP, hostname: staff.test}");
        staff["filters"] = yaml(EXTERNAL);
        // The wider listener does not take the place of the refused one.
        site.apply([
            edge(json!([open, staff])),
            route("red/r", 1, spec(&[], &[("a", "{}")])),
        ]);
        site.expect(&[], &[("GET staff.test/", "404"), ("GET shop.test/", "a")]);

        let mut gateway = edge(json!([open]));
        gateway["spec"]["allowedListeners"] = yaml("{namespaces: {from: All}}");
        let set = json!({"parentRef": {"namespace": "infra", "name": "edge"}, "listeners": [staff]});
        let mut on_set = spec(&[], &[("b", "{}")]);
        on_set["parentRefs"] = json!([{"kind": "ListenerSet", "name": "staff"}]);
        site.apply([
            gateway.clone(),
            object(
                "gateway.networking.k8s.io/v1",
                "ListenerSet",
                "blue/staff",
                2,
                set,
            ),
            route("blue/staff", 3, on_set),
            route("red/r", 1, spec(&["shop.test"], &[("a", "{}")])),
        ]);
        site.expect(&[], &[("GET staff.test/", "404"), ("GET shop.test/", "a")]);

        gateway["spec"]["addresses"] = yaml("[{routability: Cluster}]");
        site.apply([gateway]);
        site.expect(&[], &[("GET shop.test/", "404")]);
        let conditions = site.cluster.conditions("red/r");
        assert!(
            conditions.contains("spec.addresses[0].routability: is not supported; remove the field"),
            "{conditions}"
        );
    });
}

/// Builds a definition for `red/shop` with this `server`.
fn with_server(server: &Value) -> [Value; 2] {
    let [mut map, definition] = with_key();
    let document = json!({"openapi": "3.0.3", "paths": {}, "x-tyk-api-gateway": {"server": server}});
    map["data"]["oas.yaml"] = json!(document.to_string());
    [map, definition]
}

#[test]
fn a_definition_chooses_neither_protocol_nor_port() {
    for (extensions, with_port) in [("", "Accepted=AttachmentConflict"), ("all", "Accepted=Accepted")] {
        on_each_gateway(extensions, |site| {
            site.cluster.set([
                route("blue/other", 1, spec(&["other.test"], &[("a", "{}")])),
                route(
                    "red/shop",
                    2,
                    spec(&["shop.test"], &[("b", "{path: {value: /orders}}")]),
                ),
            ]);
            for (server, accepted) in [
                (json!({"protocol": "https"}), "Accepted=Accepted"),
                (json!({"port": allowed_port()}), with_port),
            ] {
                site.apply(with_server(&server));
                site.expect(&[], &[("GET other.test/", "a"), ("GET shop.test/orders", "b")]);
                let conditions = site.cluster.conditions("red/shop");
                assert!(conditions.starts_with(accepted), "{conditions}");
            }
        });
    }
}
