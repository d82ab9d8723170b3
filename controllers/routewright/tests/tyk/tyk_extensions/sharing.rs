//! Stories about the matches of a route that share a leaf: how many APIs they take, and which ids they have.

use std::{
    io::{BufReader, Write as _},
    net::TcpStream,
};

use routewright_tyk::{
    objects::{Key, Kind},
    translate::{identity, identity_of},
};
use serde_json::{Value, json};

use super::{
    attached::{create_key, with_key},
    filters::with_rules,
    site::{Cluster, context, edge, on_each_gateway, route, spec, yaml},
    wire,
};

const CANARY: &str = "{path: {value: /orders}, headers: [{name: x-beta, value: '1'}]}";
const ORDERS: &str = "{path: {value: /orders}}";
const CORS: &str = "[{type: CORS, cors: {allowOrigins: ['https://page.test'], allowMethods: [PUT]}}]";

fn build_shop(rules: &[(&str, &str)]) -> Value {
    route("red/shop", 1, spec(&["shop.test"], rules))
}

fn list_roles(cluster: &Cluster, route: &str) -> Vec<&'static str> {
    let plans = cluster.verdict(route).apis.iter();
    let mut roles: Vec<_> = plans
        .map(|plan| plan.ranked.as_ref().unwrap().role.name())
        .collect();
    roles.sort_unstable();
    roles
}

fn identify(key: &str) -> String {
    identity_of(
        &Key::new("red", "shop"),
        &Key::new("infra", "edge"),
        Some("shop.test"),
        key,
    )
}

/// Gives a route the annotation that lists the APIs with these keys.
fn record(mut route: Value, keys: &[&str]) -> Value {
    let ids: Vec<String> = keys
        .iter()
        .map(|key| identify(key).replace("gwapi-", ""))
        .collect();
    route["metadata"]["annotations"]["routewright.dev/tyk-apis"] =
        json!(format!("infra/tyk@00000000={}", ids.join(",")));
    route
}

#[test]
fn own_conditions_take_no_further_api() {
    on_each_gateway("all", |site| {
        let beta = [("X-Beta", "1")];
        for (rules, leaves, other) in [
            (vec![("b", CANARY), ("a", ORDERS)], 1, "a"),
            (vec![("b", CANARY)], 1, "404"),
            (vec![("b", CANARY), ("c", "{}")], 2, "c"),
        ] {
            site.apply([build_shop(&rules)]);
            assert_eq!(list_roles(&site.cluster, "red/shop"), vec!["leaf"; leaves]);
            site.expect(
                &beta,
                &[
                    ("GET shop.test/orders/50%25", "b"),
                    ("DELETE shop.test/orders", "b"),
                ],
            );
            site.expect(
                &[],
                &[
                    ("GET shop.test/orders?method=GET", other),
                    ("PROPFIND shop.test/orders", other),
                ],
            );
        }
    });
}

#[test]
fn only_the_first_value_of_a_header_or_parameter_counts_and_counts_once() {
    let matched =
        "{headers: [{name: a_b, value: '1'}, {name: a-b, value: '2'}], queryParams: [{name: q, value: '3'}]}";
    on_each_gateway("all", |site| {
        for neighbour in [false, true] {
            let own = if neighbour {
                vec![("b", matched)]
            } else {
                vec![("b", matched), ("a", "{}")]
            };
            site.apply([build_shop(&own)]);
            if neighbour {
                site.apply([route("blue/rest", 2, spec(&["shop.test"], &[("a", "{}")]))]);
            }
            let both = [("A_b", "1"), ("A-B", "2")];
            site.expect(
                &both,
                &[("GET shop.test/?q=3&q=4", "b"), ("GET shop.test/?q=4&q=3", "a")],
            );
            site.expect(&[("A-B", "2"), ("A-B", "2")], &[("GET shop.test/?q=3", "a")]);
            site.expect(&[("A_b", "0"), both[0], both[1]], &[("GET shop.test/?q=3", "a")]);
        }
    });
}

#[test]
fn other_methods_cannot_step_around_a_regular_expression_or_name_a_leaf() {
    let regex = |pattern: &str| format!("{{path: {{type: RegularExpression, value: '{pattern}'}}}}");
    on_each_gateway("all", |site| {
        site.apply([
            route("blue/rest", 2, spec(&["shop.test"], &[("a", "{}")])),
            build_shop(&[("b", &regex("/(admin|root)/.*"))]),
        ]);
        site.expect(
            &[],
            &[
                ("PROPFIND shop.test/admin/50%25", "b"),
                ("PROPFIND shop.test/self/x", "a"),
            ],
        );
        assert_eq!(site.cluster.limits("blue/rest"), [""; 0]);
        // No listen path takes this one, so the selector sees every request.
        site.apply([build_shop(&[("b", &regex("/ad{1}min/.*"))])]);
        site.expect(
            &[],
            &[
                ("GET shop.test/admin/x", "b"),
                ("PROPFIND shop.test/admin/x", "404"),
            ],
        );
        assert!(site.cluster.limits("blue/rest").contains(&"OtherMethods"));
        site.apply([build_shop(&[("b", "{headers: [{name: x-beta, value: '1'}]}")])]);
        let named = format!("PROPFIND shop.test/rw-{}/x", identify("/").replace("gwapi-", ""));
        site.expect(
            &[],
            &[(&named, "404"), ("PROPFIND shop.test/.well-known/50%25", "a")],
        );
    });
}

#[test]
fn a_match_keeps_the_id_that_keys_may_name() {
    let rules = [
        ("a", "{path: {value: /orders}, method: GET}"),
        ("b", "{path: {value: /orders}, method: PUT}"),
    ];
    let list_leaves = |cluster: &Cluster| -> Vec<String> {
        let plans = cluster.verdict("red/shop").apis.iter();
        plans.filter(|plan| plan.base.is_some()).map(identity).collect()
    };
    on_each_gateway("all", |site| {
        site.cluster.set(with_key());
        site.apply([build_shop(&rules)]);
        assert_eq!(list_leaves(&site.cluster), [identify("/orders")]);
        // Given a leaf for each method in Tyk, and a key for reading alone
        site.apply([record(build_shop(&rules[..1]), &["/orders get"])]);
        let key = create_key(site);
        site.apply([record(build_shop(&rules), &["/orders get", "/orders put"])]);
        assert_eq!(
            list_leaves(&site.cluster),
            ["/orders get", "/orders put"].map(identify)
        );
        site.expect(
            &[("Authorization", &key)],
            &[("GET shop.test/orders", "a"), ("PUT shop.test/orders", "403")],
        );
        assert!(site.cluster.limits("red/shop").contains(&"SeparateKeys"));
    });
}

#[test]
fn a_paused_route_keeps_the_leaves_that_format_2_has_for_cors() {
    let keys = [
        "/orders",
        "/orders cors",
        "/orders preflight",
        "/orders corspreflight",
    ];
    let mut shop = record(build_shop(&[("a", ORDERS)]), &keys);
    shop["spec"]["rules"][0]["filters"] = yaml(CORS);
    shop["metadata"]["annotations"]["routewright.dev/reconcile"] = json!("paused");
    let mut gateway = edge(yaml("[{name: http, port: 80, protocol: HTTP}]"));
    gateway["metadata"]["annotations"] = json!({"routewright.dev/allow-pause": "true"});
    let mut cluster = Cluster::new("all");
    cluster.set([gateway, shop]);
    let verdict = cluster.verdict("red/shop");
    let plans = verdict
        .apis
        .iter()
        .map(|plan| routewright_tyk::translate::translate(plan).unwrap());
    let fronts: String = plans.map(|api| api.document.to_string()).collect();
    for id in keys.map(identify) {
        assert!(
            verdict.keep.values().any(|ids| ids.contains(&id)),
            "{id} is removed"
        );
        assert!(fronts.contains(&id.to_uppercase()), "nothing leads to {id}");
    }
}

#[test]
fn an_error_of_the_gateway_has_the_cors_headers_and_a_preflight_needs_no_key() {
    let asking = [
        ("Origin", "https://page.test"),
        ("Access-Control-Request-Method", "PUT"),
    ];
    let mut filtered = build_shop(&[("a", "{path: {value: /orders}, method: PUT}")]);
    let (unfiltered, mut with_cors) = (filtered.clone(), with_key());
    filtered["spec"]["rules"][0]["filters"] = yaml(CORS);
    let mut document = yaml(with_cors[0]["data"]["oas.yaml"].as_str().unwrap());
    document["x-tyk-api-gateway"]["middleware"]["global"] =
        yaml("{cors: {enabled: true, allowedOrigins: ['https://page.test'], allowedMethods: [PUT]}}");
    with_cors[0]["data"]["oas.yaml"] = json!(document.to_string());
    on_each_gateway("all", |site| {
        for neighbour in [
            None,
            Some(route("blue/rest", 2, spec(&["shop.test"], &[("c", "{}")]))),
        ] {
            for (shop, definition) in [(&filtered, with_key()), (&unfiltered, with_cors.clone())] {
                site.apply(
                    definition
                        .into_iter()
                        .chain([shop.clone()])
                        .chain(neighbour.clone()),
                );
                for (method, headers, status) in [("OPTIONS", &asking[..], 204), ("PUT", &asking[..1], 401)] {
                    let answer = site.ask(&format!("{method} shop.test/orders"), headers);
                    let found = (answer.status, answer.header("access-control-allow-origin"));
                    assert_eq!(found, (status, Some("https://page.test")), "{shop}");
                }
            }
        }
    });
}

#[test]
fn a_match_for_options_takes_such_requests_past_cors() {
    on_each_gateway("all", |site| {
        site.apply([with_rules(&format!(
            "[{{matches: [{{}}, {{method: OPTIONS}}], filters: {CORS}}}]"
        ))]);
        site.expect(&[], &[("OPTIONS h/", "a"), ("GET h/", "a")]);
        let asking = [
            ("Origin", "https://page.test"),
            ("Access-Control-Request-Method", "PUT"),
        ];
        assert_eq!(
            site.ask("OPTIONS h/", &asking)
                .header("access-control-allow-methods"),
            Some("PUT")
        );
        assert!(!site.cluster.limits("red/r").contains(&"OptionsRequests"));
    });
}

#[test]
fn a_hop_adds_no_address_to_the_forwarded_ones() {
    let filter = "{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: x-by, value: hop}]}}";
    let split =
        format!("[{{backendRefs: [{{name: a, port: 80, filters: [{filter}]}}, {{name: b, port: 80}}]}}]");
    on_each_gateway("all", |site| {
        for rules in [
            "[{filters: [{type: URLRewrite, urlRewrite: {hostname: a.test}}]}]",
            &split,
        ] {
            site.apply([with_rules(rules)]);
            for _ in 0..2 {
                let echo = site.ask("GET h/", &[("X-Forwarded-For", "192.0.2.1")]).echo();
                assert_eq!(
                    echo["headers"]["x-forwarded-for"], "192.0.2.1, 127.0.0.1",
                    "{echo}"
                );
            }
        }
    });
}

#[test]
fn without_a_hop_port_backends_with_filters_are_picked_by_chance_and_the_route_says_so() {
    let filter = "{type: RequestHeaderModifier, requestHeaderModifier: {remove: [x]}}";
    let mut cluster = Cluster::new("all");
    cluster.set([with_rules(&format!(
        "[{{backendRefs: [{{name: a, port: 80, filters: [{filter}]}}, {{name: b, port: 80}}]}}]"
    ))]);
    assert_eq!(
        cluster.limits("red/r"),
        ["OtherMethods", "FormBodies", "TokensInUrl"]
    );
    cluster.set([context(json!({"gateway": {"hopPort": 9099}}))]);
    assert_eq!(cluster.limits("red/r"), ["OtherMethods"]);
}

#[test]
fn a_form_that_is_still_arriving_outlives_a_neighbours_canary() {
    on_each_gateway("all", |site| {
        let canary = route("blue/canary", 2, spec(&["shop.test"], &[("b", CANARY)]));
        site.apply([build_shop(&[("a", ORDERS)]), canary]);
        let mut stream = TcpStream::connect(site.gateway.address()).unwrap();
        let head = "POST /orders HTTP/1.1\r\nHost: shop.test\r\nConnection: close\r\nContent-Length: 7\r\n\
                    Content-Type: application/x-www-form-urlencoded\r\n\r\na=1";
        stream.write_all(head.as_bytes()).unwrap();
        site.cluster.delete(Kind::HttpRoute, "blue/canary");
        assert_eq!(site.apply([]), 3);
        stream.write_all(b"&b=2").unwrap();
        let answer = wire::read_answer(&mut BufReader::new(stream), false).unwrap();
        assert_eq!(
            (answer.name_backend(), &answer.echo()["body"]),
            ("a".to_owned(), &json!("a=1&b=2"))
        );
    });
}
