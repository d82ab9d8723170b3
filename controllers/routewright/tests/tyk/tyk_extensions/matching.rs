//! Stories about which backend gets a request. `differential` searches the combinations.

use routewright_tyk::{objects::Kind, translate::identity};
use serde_json::json;

use super::site::{Cluster, context, edge, on_each_gateway, route, spec, yaml};
use crate::tyk_gateway::allowed_port;

#[test]
fn exact_paths_and_regular_expressions_rank_above_their_prefix() {
    on_each_gateway("exact-path,regex-path", |site| {
        let rules = [
            ("a", "{path: {value: /}}"),
            ("b", "{path: {type: Exact, value: /one}}"),
            ("c", "{path: {type: Exact, value: /}}"),
            ("b", r"{path: {type: RegularExpression, value: '/v(\d{1,2})/.+'}}"),
            ("c", "{path: {value: \"/a$b(c)*+,;=:@'\"}}"),
        ];
        site.apply([route("red/r", 1, spec(&[], &rules))]);
        site.expect(
            &[],
            &[
                ("GET h/one", "b"),
                ("GET h/one?x", "b"),
                ("GET h/one/", "a"),
                ("GET h/One", "a"),
                ("GET h/onex", "a"),
                ("GET h/", "c"),
                ("GET h/v12/x", "b"),
                ("GET h/v123/x", "a"),
                ("GET h/x/v1/x", "a"),
                ("GET h/a$b(c)*+,;=:@'/x", "c"),
                ("PROPFIND h/one", "b"),
            ],
        );
    });
}

#[test]
fn a_canary_of_another_team_leaves_the_first_teams_documents_alone() {
    on_each_gateway("header-match", |site| {
        site.apply([route("red/shop", 1, spec(&["shop.test"], &[("a", "{}")]))]);
        let before = site.cluster.verdict("red/shop").apis.clone();
        let canary = "{headers: [{name: x-canary, value: 'a.b'}]}";
        let changed = site.apply([route("blue/canary", 2, spec(&["shop.test"], &[("b", canary)]))]);
        assert_eq!(changed, 3, "a leaf, a selector and a dispatcher");
        assert_eq!(site.cluster.verdict("red/shop").apis, before);
        assert_eq!(site.cluster.limits("red/shop"), ["TokensInUrl"]);
        site.expect(
            &[("X-Canary", "a.b")],
            &[("GET shop.test/x", "b"), ("POST shop.test/", "b")],
        );
        site.expect(&[("X-Canary", "aXb")], &[("GET shop.test/x", "a")]);
        let target = "/a%2Fb/?b=2&a=%zz&method=DELETE";
        let echo = site
            .ask(&format!("POST shop.test{target}"), &[("X-Canary", "a.b")])
            .echo();
        assert_eq!(
            (&echo["target"], &echo["method"]),
            (&json!(target), &json!("POST"))
        );
        assert_eq!(echo["headers"]["host"], "shop.test");
        // The first team leaves, and then the canary.
        site.cluster.delete(Kind::HttpRoute, "red/shop");
        site.apply([]);
        site.expect(&[], &[("GET shop.test/x", "404")]);
        site.cluster.delete(Kind::HttpRoute, "blue/canary");
        assert_eq!(site.apply([]), 1, "alone, the canary needed no selector");
    });
}

#[test]
fn a_client_can_neither_name_a_leaf_nor_read_a_secret() {
    on_each_gateway("header-match", |site| {
        let rules = [("b", "{headers: [{name: x-key, value: k}]}"), ("a", "{}")];
        site.apply([route("red/r", 1, spec(&[], &rules))]);
        for id in site.cluster.verdict("red/r").apis.iter().map(identity) {
            for path in [format!("/rw-{}/x", &id[6..]), format!("/{id}/x")] {
                for request in ["GET h", "PROPFIND h", &format!("GET {id}.invalid")] {
                    assert_ne!(
                        site.ask(&format!("{request}{path}"), &[]).name_backend(),
                        "b",
                        "{request}{path}"
                    );
                }
            }
        }
        assert_eq!(
            site.ask("GET h/x?a=$secret_env.of_the_test", &[]).target(),
            "/x?a=$secret"
        );
    });
}

#[test]
fn values_of_headers_and_parameters_match_by_regular_expression() {
    on_each_gateway("header-match,query-match", |site| {
        let rules = [
            (
                "a",
                "{headers: [{name: User-Agent, type: RegularExpression, value: '(?i).*mobile.*'}]}",
            ),
            (
                "b",
                "{queryParams: [{name: v, type: RegularExpression, value: '1|2'}]}",
            ),
        ];
        site.apply([route("red/r", 1, spec(&[], &rules))]);
        site.expect(&[("User-Agent", "A Mobile/1")], &[("GET h/?v=1", "a")]);
        site.expect(
            &[],
            &[
                ("GET h/?v=2", "b"),
                ("GET h/?v=12", "404"),
                ("GET h/?v=3&v=1", "404"),
                ("GET h/?V=1", "404"),
            ],
        );
    });
}

#[test]
fn hosts_match_in_any_case_only_with_the_extension() {
    for (extensions, upper) in [("precedence", "404"), ("host-case", "a")] {
        on_each_gateway(extensions, |site| {
            site.apply([route(
                "red/r",
                1,
                spec(&["shop.test", "*.wild.test"], &[("a", "{}")]),
            )]);
            site.expect(
                &[],
                &[
                    ("GET shop.test:81/", "a"),
                    ("GET SHOP.test/", upper),
                    ("GET x.y.WILD.test.:81/", upper),
                    ("GET shopxtest/", "404"),
                    ("GET wild.test/", "404"),
                    ("GET shop.test.evil/", "404"),
                ],
            );
        });
    }
}

#[test]
fn listeners_with_ports_of_their_own_serve_the_same_path_differently() {
    on_each_gateway("data-planes,redirect-path", |site| {
        let (one, two) = (allowed_port(), allowed_port());
        let ports = json!([{"port": 80, "protocol": "HTTP", "targetPort": one}, {"port": 81, "protocol": "HTTP", "targetPort": two}]);
        let on = |section: &str| json!([{"namespace": "infra", "name": "edge", "sectionName": section}]);
        let redirect = yaml("[{filters: [{type: RequestRedirect, requestRedirect: {port: 81}}]}]");
        let mut shop = spec(&[], &[("a", "{method: GET}")]);
        shop["parentRefs"] = on("new");
        site.apply([
            edge(yaml(
                "[{name: old, port: 80, protocol: HTTP}, {name: new, port: 81, protocol: HTTP}]",
            )),
            route(
                "red/redirect",
                1,
                json!({"parentRefs": on("old"), "rules": redirect}),
            ),
            route("red/shop", 2, shop),
        ]);
        let refusal = site.cluster.conditions("red/redirect");
        assert!(
            refusal.contains("comes back to this rule") && refusal.contains("data-planes"),
            "{refusal}"
        );
        site.apply([context(json!({"dataPlanes": [{"ports": ports}]}))]);
        assert_eq!(
            site.ask_at(one, "GET shop.test/x", &[]).header("location"),
            Some("http://shop.test:81/x")
        );
        assert_eq!(site.ask_at(two, "GET shop.test:81/x", &[]).name_backend(), "a");
        site.expect(&[], &[("GET shop.test/x", "404")]);
    });
}

#[test]
fn a_plain_prefix_keeps_its_id_when_extensions_are_enabled() {
    let ids = ["", "all"].map(|extensions| {
        let mut cluster = Cluster::new(extensions);
        cluster.set([route(
            "red/r",
            1,
            spec(&["shop.test"], &[("a", "{path: {value: /orders}}")]),
        )]);
        cluster
            .verdict("red/r")
            .apis
            .iter()
            .map(identity)
            .collect::<Vec<_>>()
    });
    assert_eq!((ids[0].len(), &ids[0]), (1, &ids[1]));
}

#[test]
fn the_older_of_two_equal_matches_serves_and_the_younger_route_names_it() {
    let mut cluster = Cluster::new("header-match");
    let rules = [
        ("a", "{headers: [{name: x, value: hunter2}]}"),
        ("a", "{path: {value: /own}}"),
    ];
    cluster.set([
        route("red/old", 1, spec(&[], &rules[..1])),
        route("blue/young", 2, spec(&[], &rules)),
    ]);
    let conditions = cluster.conditions("blue/young");
    assert!(
        conditions.starts_with("Accepted=Accepted: 1 match\n"),
        "{conditions}"
    );
    assert!(
        conditions.contains("Dropped Rule 0") && conditions.contains("HTTPRoute red/old"),
        "{conditions}"
    );
    assert!(!conditions.contains("hunter2"));
    cluster.delete(Kind::HttpRoute, "red/old");
    assert!(
        cluster
            .conditions("blue/young")
            .starts_with("Accepted=Accepted: 2 matches\n")
    );
}

#[test]
fn a_crowded_path_drops_the_youngest_conditions_and_never_the_plain_match() {
    let mut cluster = Cluster::new("header-match");
    for n in 0..65 {
        let matched = format!("{{headers: [{{name: x, value: '{n}'}}]}}");
        cluster.set([route(&format!("blue/r{n}"), n, spec(&[], &[("a", &matched)]))]);
    }
    cluster.set([route("red/plain", 99, spec(&[], &[("a", "{}")]))]);
    cluster.assert_equal_to_scratch();
    assert!(
        cluster
            .conditions("blue/r64")
            .contains("use up the limit of 64 branches")
    );
    for served in ["blue/r63", "red/plain"] {
        assert!(
            !cluster.conditions(served).contains("PartiallyInvalid"),
            "{served}"
        );
    }
    let plain = identity(&cluster.verdict("red/plain").apis[0]);
    assert_eq!(cluster.verdict("red/plain").apis.len(), 1);
    assert!(format!("{:?}", cluster.verdict("blue/r0").apis).contains(&plain));
    cluster.delete(Kind::HttpRoute, "blue/r0");
    cluster.assert_equal_to_scratch();
    assert!(!cluster.conditions("blue/r64").contains("PartiallyInvalid"));
}

#[test]
fn a_list_that_would_be_too_long_is_cut_and_reported() {
    let mut cluster = Cluster::new("precedence");
    cluster.set([route(
        "red/get",
        1,
        spec(&["shop.test"], &[("a", "{method: GET}")]),
    )]);
    let has_notice = |cluster: &Cluster| {
        cluster
            .verdict("red/get")
            .notices
            .iter()
            .any(|one| one.reason == "TooManyMatches")
    };
    for n in 0..129 {
        assert!(!has_notice(&cluster), "{n}");
        let matched = format!("{{path: {{value: /p{n}}}}}");
        cluster.set([route(
            &format!("blue/r{n}"),
            n,
            spec(&["*.test"], &[("a", &matched)]),
        )]);
    }
    assert!(has_notice(&cluster));
    cluster.assert_equal_to_scratch();
}
