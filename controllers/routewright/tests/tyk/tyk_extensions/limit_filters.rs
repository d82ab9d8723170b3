//! LimitFilters, from manifests to requests from several addresses, with the whole operator.

use serde_json::{Value, json};

use super::{
    access::{build_policy, build_rules},
    bypasses::open_second_listener,
    client_addresses::{CORS, SHAPES, build_shapes},
    logins::lose_context,
    operated::{Operated, await_text, count_answers_during, on_each_tyk},
    pages::{find_block, read_section},
    protection::{DEMAND, Issuer, build_config_map, build_definition, build_filter, name_filter},
    site::{Cluster, context, object, on_each_gateway, route, yaml},
};
use crate::{
    skip,
    tyk_gateway::{Given, allowed_port},
};

const LIMITS: &str = "routewright.dev/LimitFilter";
/// Admits the clients 4 and 5. Every request claims to come from 4.
const OFFICE: &str = "{allow: [127.0.0.4/30, '2001:db8::/32'], deny: [127.0.0.6/31]}";

fn build_limit(key: &str, spec: &str) -> Value {
    object("routewright.dev/v1alpha1", "LimitFilter", key, 0, yaml(spec))
}

fn limit_rules(mut rules: Value, name: &str) -> Value {
    let mut reference = name_filter(name)[0].take();
    reference["extensionRef"]["kind"] = json!("LimitFilter");
    for rule in rules.as_array_mut().unwrap() {
        let own = rule["filters"].as_array().cloned().unwrap_or_default();
        rule["filters"] = own.into_iter().chain([reference.clone()]).collect();
    }
    rules
}

impl Operated {
    fn add_limited(&self, spec: &str, rules: Value) {
        self.server.create(build_limit("shop/office", spec));
        self.add_rules("shop", limit_rules(rules, "office"));
        self.await_condition("shop", "ResolvedRefs", "ResolvedRefs");
        self.await_condition("shop", LIMITS, "Enforced");
    }

    fn edit_limit(&self, spec: &str) {
        self.server
            .edit("LimitFilter", "shop", "office", json!({"spec": yaml(spec)}));
    }

    fn set_rules(&self, rules: Value) {
        self.server
            .edit("HTTPRoute", "shop", "shop", json!({"spec": {"rules": rules}}));
    }

    /// Waits for the statuses of the clients 4 and 9.
    #[track_caller]
    fn await_both(&self, request: &str, wanted: [u16; 2]) {
        await_text(&format!("{wanted:?}"), || {
            format!(
                "{:?}",
                [4, 9].map(|client| self.forge(client, request, &[]).status)
            )
        });
    }
}

/// Runs a story behind a Service that keeps the addresses of clients.
fn with_true_sources(story: impl Fn(&mut Operated)) {
    on_each_tyk(&json!({"hopPort": allowed_port()}), |site| {
        let patch = json!({"spec": {"externalTrafficPolicy": "Local"}});
        site.server.edit("Service", "tyk", "gateway", patch);
        story(site);
    });
}

#[test]
fn the_lists_hold_for_every_shape_of_rule_whatever_a_client_claims() {
    with_true_sources(|site| {
        site.add_limited(OFFICE, build_shapes());
        // A neighbour puts a selector in front of the first rule.
        let rules = yaml("[{matches: [{path: {value: /plain}, headers: [{name: X-Other, value: a}]}]}]");
        for has_neighbour in [false, true] {
            if has_neighbour {
                site.add_rules("other", rules.clone());
                site.await_condition("other", "Accepted", "Accepted");
            }
            for (path, _) in SHAPES {
                for (rest, headers) in [
                    ("a%25b", &[][..]),
                    ("a", &[("Access-Control-Request-Method", "GET")]),
                ] {
                    let request = format!("GET /{path}/{rest}");
                    let answers = [5, 6, 9].map(|client| site.forge(client, &request, headers));
                    assert_eq!(
                        answers.each_ref().map(|one| one.status),
                        [200, 403, 403],
                        "{path} {headers:?}"
                    );
                    assert_eq!(
                        answers[0].echo()["headers"]["x-forwarded-for"],
                        "127.0.0.5",
                        "{path}"
                    );
                }
            }
        }
        assert_eq!(site.forge(9, "PROPFIND /plain", &[]).status, 403);
    });
}

#[test]
fn a_rate_counts_over_paths_and_ports_for_each_address_or_for_the_route() {
    with_true_sources(|site| {
        open_second_listener(site);
        let mut rules = build_rules(&["/a", "/b"]);
        rules[1]["filters"] = yaml(&format!("[{CORS}]"));
        site.add_limited(
            "{deny: [127.0.0.9], rate: {requests: 3, per: 24h, by: Address}}",
            rules,
        );
        await_text("403", || {
            site.forge_at(site.https, 9, "GET /a", &[]).status.to_string()
        });
        let places = [
            (site.http, "GET /a"),
            (site.https, "GET /a"),
            (site.http, "POST /b"),
            (site.https, "GET /b"),
        ];
        for client in [4, 5] {
            let answers = places
                .map(|(port, request)| site.forge_at(port, client, request, &[("Authorization", "own")]));
            assert_eq!(answers.each_ref().map(|one| one.status), [200, 200, 200, 429]);
            assert_eq!(answers[3].header("retry-after"), Some("86400"));
            let headers = &answers[0].echo()["headers"];
            assert!(
                headers["authorization"] == "own" && headers["x-routewright-rate"].is_null(),
                "{headers}"
            );
        }
        site.edit_limit("{rate: {by: Route}}");
        site.await_condition(
            "shop",
            LIMITS,
            "Enforced: rule 0: denied networks, 3 in 86400 s for the route",
        );
        // Tyk needs nothing that Redis has lost, and a denied client spends nothing.
        site.empty_redis();
        let statuses = [9, 9, 9, 4, 5, 6, 7].map(|client| site.forge(client, "GET /a", &[]).status);
        assert_eq!(statuses, [403, 403, 403, 200, 200, 200, 429]);
        site.server.delete("HTTPRoute", "shop", "shop");
        site.await_gone("HTTPRoute", "shop");
        assert_eq!(site.list_policies(), Vec::<Value>::new());
    });
}

#[test]
fn limits_come_before_keys_and_tokens_and_replace_neither() {
    with_true_sources(|site| {
        let issuer = Issuer::new();
        site.server
            .create(build_filter("shop/keys", yaml("{apiKey: {}}")));
        site.server
            .create(build_filter("shop/office", issuer.build_spec("{}")));
        let mut rules = build_rules(&["/key", "/token", "/open"]);
        (rules[0]["filters"], rules[1]["filters"]) = (name_filter("keys"), name_filter("office"));
        site.add_limited(
            "{deny: [127.0.0.9], rate: {requests: 3, per: 24h, by: Address}}",
            rules,
        );
        site.server.create(build_policy("shop/gold", &["shop"]));
        let key = site.add_generated("ada");
        for (client, request, credential) in [(4, "GET /key", key), (5, "GET /token", issuer.sign("{}"))] {
            let valid = [("Authorization", credential.as_str())];
            let answers = [
                site.forge(9, request, &valid),
                site.forge(client, request, &[]),
                site.forge(client, request, &valid),
                site.forge(client, "GET /open", &[]),
                site.forge(client, request, &valid),
            ];
            assert_eq!(
                answers.map(|one| one.status),
                [403, 401, 200, 200, 429],
                "{request}"
            );
        }
        // The ticket of the open rule is no authentication, not even in a kept document.
        site.pause("shop");
        site.annotate("HTTPRoute", "shop/shop", json!({DEMAND: "true"}));
        let clients = std::cell::Cell::new(10_u8);
        await_text("500", || {
            let client = clients.replace(10 + clients.get() % 241);
            site.forge(client, "GET /open", &[]).status.to_string()
        });
    });
}

#[test]
fn a_definition_neither_replaces_the_lists_nor_skips_them() {
    with_true_sources(|site| {
        let document = yaml(
            "x-tyk-api-gateway: {server: {ipAccessControl: {enabled: true, block: [127.0.0.5]}},
               middleware: {global: {cors: {enabled: false, optionsPassthrough: true}}}}",
        );
        site.server.create(build_config_map("shop/own", &document));
        site.server
            .create(build_definition("shop/own", "HTTPRoute", "shop"));
        site.add_limited(OFFICE, build_rules(&["/a"]));
        await_text("403", || site.forge(5, "GET /a", &[]).status.to_string());
        site.await_both("GET /a", [200, 403]);
        site.await_both("OPTIONS /a", [200, 403]);
    });
}

#[test]
fn a_missing_invalid_or_foreign_filter_closes_its_rules_until_it_is_repaired() {
    with_true_sources(|site| {
        site.add_rules("open", build_rules(&["/"]));
        site.server.create(build_limit("infra/office", OFFICE));
        site.add_rules("shop", limit_rules(build_rules(&["/a"]), "office"));
        site.await_condition("shop", "ResolvedRefs", "FilterNotFound");
        site.await_both("GET /a", [500, 500]);
        site.server.create(build_limit("shop/office", OFFICE));
        site.await_both("GET /a", [200, 403]);
        site.edit_limit("{allow: null, alow: [127.0.0.4]}");
        site.await_warning("UnknownField", "LimitFilter", "known field: allow");
        site.await_condition("shop", "ResolvedRefs", "InvalidFilter");
        site.await_both("GET /a", [500, 500]);
        site.edit_limit("{alow: null, allow: [127.0.0.4]}");
        site.await_both("GET /a", [200, 403]);
        // kubectl turns a bare `allow:` into the removal of the field.
        let applied =
            json!({"kubectl.kubernetes.io/last-applied-configuration": r#"{"spec": {"allow": null}}"#});
        let patch = json!({"metadata": {"annotations": applied}, "spec": {"allow": null}});
        site.server.edit("LimitFilter", "shop", "office", patch);
        site.await_both("GET /a", [500, 500]);
        site.edit_limit(OFFICE);
        site.await_both("GET /a", [200, 403]);
        site.server.delete("LimitFilter", "shop", "office");
        site.await_both("GET /a", [500, 500]);
    });
}

#[test]
fn a_kept_route_serves_only_while_tyk_has_its_present_networks() {
    for keep in [|site: &Operated| site.pause("shop"), lose_context] {
        with_true_sources(|site| {
            let spec = "{allow: [127.0.0.4], rate: {requests: 100000, per: 1s, by: Route}}";
            site.add_limited(spec, build_rules(&["/a"]));
            // A public copy of its leaf serves the second rule.
            let mut rules = build_rules(&["/a", "/b"]);
            rules[1]["filters"] = yaml(&format!("[{CORS}]"));
            let limited = limit_rules(rules.clone(), "office");
            site.set_rules(json!([limited[0], rules[1]]));
            site.await_condition("shop", LIMITS, "Enforced");
            keep(site);
            site.set_rules(limited);
            site.await_both("GET /b", [500, 500]);
            site.await_both("GET /a", [200, 403]);
            site.edit_limit("{allow: [127.0.0.5]}");
            site.await_both("GET /a", [500, 500]);
        });
    }
}

#[test]
fn no_edit_of_the_rate_lets_an_outsider_pass() {
    with_true_sources(|site| {
        site.add_limited(OFFICE, build_rules(&["/a"]));
        let visit = || {
            format!(
                "{:?}",
                [9, 4].map(|client| site.forge(client, "GET /a", &[]).status)
            )
        };
        let counts = count_answers_during(visit, || {
            for (rate, text) in [
                ("{requests: 100000, per: 1s, by: Address}", ", 100000"),
                ("null", " ("),
            ] {
                site.edit_limit(&format!("{{rate: {rate}}}"));
                site.await_condition(
                    "shop",
                    LIMITS,
                    &format!("Enforced: rule 0: allowed networks, denied networks{text}"),
                );
            }
        });
        println!("{counts:?}");
        assert!(counts.keys().all(|both| both.starts_with("[403")), "{counts:?}");
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn an_outage_of_redis_closes_a_rate_and_leaves_the_lists() {
    if let Err(why) = Given::to_start() {
        return skip::report(&why);
    }
    with_true_sources(|site| {
        site.add_limited(OFFICE, build_rules(&["/a"]));
        site.server.create(build_limit(
            "shop/fast",
            "{rate: {requests: 1000, per: 1s, by: Route}}",
        ));
        site.add_rules("counted", limit_rules(build_rules(&["/b"]), "fast"));
        site.await_both("GET /b", [200, 200]);
        site.stop_redis();
        site.await_both("GET /b", [500, 500]);
        site.await_both("GET /a", [200, 403]);
        site.start_redis();
        site.await_both("GET /b", [200, 200]);
    });
}

/// `apply` compares each document with the one that Tyk shows.
#[test]
fn tyk_shows_the_documents_as_they_were_sent() {
    on_each_gateway("all", |site| {
        let mut rules = yaml(&build_rules(&["/a", "/b", "/c"]).to_string().replace("echo", "a"));
        let open = rules[2].clone();
        rules[1]["filters"] = name_filter("keys");
        rules = limit_rules(rules, "office");
        rules[2] = open;
        let written = site.apply([
            context(json!({"clientAddress": {}})),
            build_filter("red/keys", yaml("{apiKey: {}}")),
            build_limit(
                "red/office",
                "{deny: [127.0.0.1], rate: {requests: 1, per: 1s, by: Address}}",
            ),
            route("red/r", 0, json!({"hostnames": ["h"], "rules": rules})),
        ]);
        assert_eq!(written, 2 + 3 + 1);
    });
}

fn build_cluster(rules: Value) -> Cluster {
    let mut cluster = Cluster::new("all");
    cluster.set([
        object(
            "v1",
            "Service",
            "shop/echo",
            0,
            yaml("{clusterIP: 10.0.0.2, ports: [{port: 80}]}"),
        ),
        build_limit("shop/office", OFFICE),
        build_limit("shop/everyone", "{allow: [0.0.0.0/0, '::/0']}"),
        build_limit("shop/slow", "{rate: {requests: 1, per: 1s, by: Route}}"),
        route(
            "shop/shop",
            0,
            json!({"hostnames": ["shop.test"], "rules": rules}),
        ),
    ]);
    cluster
}

#[track_caller]
fn assert_says(cluster: &Cluster, part: &str) {
    let conditions = cluster.conditions("shop/shop");
    assert!(conditions.contains(part), "{part}: {conditions}");
    cluster.assert_equal_to_scratch();
}

#[test]
fn a_rule_with_weaker_limits_that_takes_requests_is_reported_or_closed() {
    let limited = limit_rules(build_rules(&["/a"]), "office");
    let mut canary = build_rules(&["/a"]);
    canary[0]["matches"][0]["method"] = json!("GET");
    for (namespace, rules, reason) in [
        ("shop", canary.clone(), "Bypassed"),
        ("shop", limit_rules(canary.clone(), "slow"), "Bypassed"),
        ("shop", limit_rules(canary.clone(), "everyone"), "Enforced"),
        ("shop", build_rules(&["/a/public"]), "Enforced"),
        ("blue", build_rules(&["/a/public"]), "Bypassed"),
    ] {
        let mut cluster = build_cluster(limited.clone());
        cluster.set([route(
            &format!("{namespace}/other"),
            1,
            json!({"hostnames": ["shop.test"], "rules": rules}),
        )]);
        assert_says(&cluster, &format!("{LIMITS}={reason}"));
    }
    assert_says(&build_cluster(json!([limited[0], canary[0]])), "rule 1: closed");
    let mut cluster = build_cluster(limit_rules(build_rules(&["/a", "/b"]), "office"));
    cluster.set([route(
        "shop/earlier",
        0,
        json!({"hostnames": ["shop.test"], "rules": limited}),
    )]);
    assert_says(&cluster, &format!("{LIMITS}=Outranked"));
}

#[test]
fn a_service_that_hides_the_source_is_reported_unless_a_proxy_names_it() {
    for (filter, policy, proxies, reason) in [
        ("office", "Cluster", 0, "SourceHidden"),
        ("office", "Local", 0, "Enforced"),
        ("office", "Cluster", 1, "Enforced"),
        ("slow", "Cluster", 0, "Enforced"),
    ] {
        let mut cluster = build_cluster(limit_rules(build_rules(&["/a"]), filter));
        let spec = json!({"type": "NodePort", "clusterIP": "10.0.0.1", "externalTrafficPolicy": policy, "ports": [{"port": 80}]});
        let address = json!({"clientAddress": {"trustedProxies": proxies}});
        cluster.set([object("v1", "Service", "infra/tyk", 0, spec), context(address)]);
        let notices = &cluster.verdict("shop/shop").notices;
        assert_eq!(
            notices.iter().any(|one| one.reason == "SourceHidden"),
            reason == "SourceHidden"
        );
        assert_says(&cluster, &format!("{LIMITS}={reason}"));
    }
}

#[test]
fn the_guide_limits_a_rule_in_eight_lines() {
    let page = read_section("limit-filter", "Limit a rule");
    let (filter, rest) = find_block(&page, "yaml").split_once("---\n").unwrap();
    assert!(filter.lines().count() <= 8);
    let mut cluster = build_cluster(yaml(rest)["spec"]["rules"].take());
    cluster.set([yaml(filter)]);
    assert_says(
        &cluster,
        &format!("{LIMITS}=Enforced: {}", find_block(&page, "text").trim()),
    );
}
