//! A filter, listener or definition that cannot be served opens no path, and takes no other route offline.

use serde_json::{Value, json};

use super::{
    attached::{create_key, with_key},
    site::{Cluster, edge, object, on_a_real_gateway, on_each_gateway, parse_key, route, spec, yaml},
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

/// Builds the route `red/open`, which serves every path of `shop.test` and is the oldest.
fn open_host() -> Value {
    route("red/open", 1, spec(&["shop.test"], &[("a", "{}")]))
}

#[test]
fn a_protected_rule_with_a_refused_path_answers_500() {
    let deep = "/deep".repeat(33);
    let long_value = |n| format!("{{name: h{n}, value: {}}}", "v".repeat(4_000));
    let heavy = [0, 1, 2, 3, 4].map(long_value).join(",");
    for (extensions, neighbour) in [("", "500"), ("precedence", "a"), ("all", "a")] {
        for has_definition in [false, true] {
            on_each_gateway(extensions, |site| {
                let mut spec = spec(
                    &["shop.test"],
                    &[
                        ("b", "{path: {value: /files/top%20secret}}"),
                        ("b", r"{path: {type: RegularExpression, value: '/users/x\pL+'}}"),
                        ("b", &format!("{{path: {{type: Exact, value: {deep}}}}}")),
                        ("b", &format!("{{path: {{value: /heavy}}, headers: [{heavy}]}}")),
                    ],
                );
                if has_definition {
                    site.cluster.set(with_key());
                } else {
                    for rule in spec["rules"].as_array_mut().unwrap() {
                        rule["filters"] = yaml(CUSTOM);
                    }
                }
                site.apply([open_host(), route("red/shop", 2, spec)]);
                let cases = [
                    ("GET shop.test/", "a"),
                    ("GET shop.test/files/top%20secret", "500"),
                    ("POST shop.test/files/top%20secret/x", "500"),
                    ("GET shop.test/files/other", neighbour),
                    ("GET shop.test/users/xy", "500"),
                    ("GET shop.test/users/y", neighbour),
                    (&format!("GET shop.test{deep}"), "500"),
                    ("GET shop.test/deep", "a"),
                    // The rule never took a request without the headers.
                    ("GET shop.test/heavy", if has_definition { "a" } else { "500" }),
                ];
                site.expect(&[], &cases);
                let dav = site.ask("PROPFIND shop.test/files/top%20secret", &[]);
                assert!(dav.status >= 400, "{}", dav.body);
            });
        }
    }
}

#[test]
fn a_dropped_rule_of_a_route_with_a_definition_reaches_no_open_route() {
    for extensions in ["", "all"] {
        on_each_gateway(extensions, |site| {
            let rules = [
                ("b", "{path: {value: /orders}}"),
                ("b", "{path: {value: /admin}}"),
                ("b", "{path: {value: /orders}, method: POST}"),
                ("b", "{headers: [{name: canary, value: '1'}]}"),
            ];
            let mut spec = spec(&["shop.test"], &rules);
            for index in 1..rules.len() {
                spec["rules"][index]["retry"] = json!({"attempts": 2});
            }
            // Without a definition, Gateway API lets the requests of a dropped rule fall through.
            site.apply([open_host(), route("red/shop", 0, spec)]);
            site.expect(&[], &[("GET shop.test/admin", "a")]);

            site.apply(with_key());
            site.expect(&[], &[("GET shop.test/admin", "401")]);
            let key = create_key(site);
            let cases = [
                ("GET shop.test/admin", "500"),
                ("POST shop.test/orders", "b"),
                ("GET shop.test/", "a"),
            ];
            site.expect(&[("Authorization", &key), ("canary", "1")], &cases);
            let conditions = site.cluster.conditions("red/shop");
            assert_eq!(conditions.matches("get an error").count(), 1, "{conditions}");
        });
    }
}

#[test]
fn a_route_that_is_refused_as_a_whole_keeps_its_protected_paths() {
    for extensions in ["", "all"] {
        on_each_gateway(extensions, |site| {
            let rules = [("b", "{path: {value: /pages}}"), ("b", "{path: {value: /admin}}")];
            let mut shop = guard_last("red/shop", &rules);
            shop["spec"]["future"] = json!(true);
            site.apply([open_host(), shop.clone()]);
            site.expect(
                &[],
                &[("GET shop.test/admin", "500"), ("GET shop.test/pages", "a")],
            );
            let conditions = site.cluster.conditions("red/shop");
            let refusal =
                "Accepted=UnsupportedValue: spec.future: is not supported; remove the field; until then";
            assert!(conditions.starts_with(refusal), "{conditions}");

            site.apply(with_key());
            site.expect(&[], &[("GET shop.test/pages", "500"), ("GET shop.test/", "a")]);

            // A route without a valid hostname must not take every host.
            shop["spec"]["hostnames"] = json!(["10.0.0.1"]);
            site.apply([shop]);
            assert_eq!(site.cluster.verdict("red/shop").apis, []);
        });
    }
}

#[test]
fn a_route_over_a_limit_is_closed_if_that_fits_and_a_closed_rule_takes_no_route_over_it() {
    let hosts: Vec<String> = (0..16).map(|n| format!("h{n}.test")).collect();
    let hosts: Vec<&str> = hosts.iter().map(String::as_str).collect();
    let with_paths = |served: usize, dropped: usize| {
        let build_matches = |name: &str, count| {
            Vec::from_iter((0..count).map(|n| json!({"path": {"value": format!("/{name}{n}")}})))
        };
        let mut spec = spec(&hosts, &[("a", "{}"), ("a", "{}")]);
        spec["rules"][0]["matches"] = json!(build_matches("served", served));
        spec["rules"][1]["matches"] = json!(build_matches("dropped", dropped));
        spec["rules"][1]["retry"] = json!({"attempts": 2});
        route("red/shop", 1, spec)
    };
    for extensions in ["", "all"] {
        let mut cluster = Cluster::new(extensions);
        cluster.set(with_key().into_iter().chain([with_paths(16, 1)]));
        let conditions = cluster.conditions("red/shop");
        assert!(conditions.starts_with("Accepted=Accepted"), "{conditions}");
        assert!(!conditions.contains("get an error"), "{conditions}");

        let [mut large, _] = with_server(&json!({}));
        large["data"]["oas.yaml"] =
            json!(json!({"x-pad": "a".repeat(60_000), "x-tyk-api-gateway": {}}).to_string());
        cluster.set([large, with_paths(4, 1)]);
        let conditions = cluster.conditions("red/shop");
        assert!(
            conditions.starts_with("Accepted=UnsupportedValue: spec: comes to about"),
            "{conditions}"
        );
        let apis = &cluster.verdict("red/shop").apis;
        assert_eq!(apis.len(), 16 * 5);
        assert!(
            apis.iter()
                .all(|plan| plan.targets.is_empty() && plan.base.is_none())
        );

        cluster.set([with_paths(17, 1)]);
        assert_eq!(cluster.verdict("red/shop").apis, []);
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

#[test]
fn an_ip_list_is_reported_on_the_route_and_on_the_definition() {
    for extensions in ["", "all"] {
        for is_enabled in [true, false] {
            let mut cluster = Cluster::new(extensions);
            let lists = json!({"ipAccessControl": {"enabled": is_enabled, "allow": ["192.0.2.1"]}});
            cluster.set(with_server(&lists));
            cluster.set([route("red/shop", 1, spec(&["shop.test"], &[("a", "{}")]))]);
            assert_eq!(
                cluster.limits("red/shop"),
                Vec::from_iter(is_enabled.then_some("ClientAddress"))
            );
            let accepted = &cluster
                .model
                .definition(&parse_key("red/access"))
                .unwrap()
                .condition;
            assert_eq!(accepted.reason, "Attached");
            assert_eq!(accepted.message.contains("set spec.clientAddress"), is_enabled);
        }
    }
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn an_ip_list_holds_behind_a_proxy_that_overwrites_the_address() {
    const LISTED: &str = "192.0.2.1";
    const OTHER: &str = "192.0.2.2";
    for extensions in ["", "all"] {
        on_a_real_gateway(extensions, |site| {
            site.cluster
                .set([route("red/shop", 1, spec(&["shop.test"], &[("a", "{}")]))]);
            for (list, listed, other) in [("allow", "a", "403"), ("block", "403", "a")] {
                site.apply(with_server(
                    &json!({"ipAccessControl": {"enabled": true, list: [LISTED]}}),
                ));
                let expect =
                    |headers: &[(&str, &str)], answer| site.expect(headers, &[("GET shop.test/", answer)]);
                // Without a proxy, the client chooses.
                expect(&[], other);
                expect(&[("X-Forwarded-For", LISTED)], listed);
                // The proxy's header outweighs the client's.
                expect(&[("X-Real-IP", OTHER), ("X-Forwarded-For", LISTED)], other);
                expect(&[("X-Real-IP", LISTED), ("X-Forwarded-For", OTHER)], listed);
            }
        });
    }
}
