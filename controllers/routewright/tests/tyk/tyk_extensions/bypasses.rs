//! Open rules beside protected ones, with the whole operator: the report, the closure, and rules that are open on purpose.

use serde_json::{Value, json};

use super::{
    access::build_rules,
    operated::{Operated, await_text, on_each_tyk},
    protection::{
        DEMAND, KEYS, build_config_map, build_definition, build_filter, name_filter, with_each_planner,
    },
    site::{service, yaml},
    wire::{self, Echo},
};
use crate::tyk_objects;

const DEMANDS: &str = "routewright.dev/Authentication";
const BYPASSED: &str =
    "Bypassed: rule 0: a key (AuthenticationFilter shop/keys) (except where an open rule comes first); ";
const TAKEN: &str =
    "Bypassed: rule 0: a key (AuthenticationFilter shop/keys) (except where another route comes first); ";
pub(super) const SHARE_WITH: &str = "routewright.dev/share-with-namespaces";

fn build_route(name: &str, hosts: &[&str], matched: &str, filter: Option<&str>) -> Value {
    let mut route = tyk_objects::route_named(name, "shop.test", &[]);
    route["spec"]["hostnames"] = json!(hosts);
    route["spec"]["rules"] = build_rules(&["/"]);
    route["spec"]["rules"][0]["matches"] = json!([yaml(matched)]);
    route["spec"]["rules"][0]["filters"] = filter.map_or(json!([]), name_filter);
    route
}

fn add_filters(site: &Operated) {
    site.server
        .create(build_filter("shop/keys", yaml("{apiKey: {}}")));
    site.server
        .create(build_filter("shop/public", yaml("{anonymous: {}}")));
}

fn demand(site: &Operated, route: &str) {
    site.annotate("HTTPRoute", &format!("shop/{route}"), json!({DEMAND: "true"}));
}

#[track_caller]
fn await_status(site: &Operated, path: &str, headers: &[(&str, &str)], wanted: u16) {
    await_text(&wanted.to_string(), || {
        site.get_path(path, headers).status.to_string()
    });
}

/// A protected and an open match, a request that both take, and a path that stays with the open one.
struct Pair {
    hosts: &'static [&'static str],
    protected: &'static str,
    open: &'static str,
    path: &'static str,
    headers: &'static [(&'static str, &'static str)],
    spared: Option<&'static str>,
}

#[rustfmt::skip]
const PAIRS: [Pair; 6] = [
    Pair { hosts: &["*.test"], protected: "{path: {value: /api/admin}}", open: "{path: {type: RegularExpression, value: '(?i)/api(/.*)?'}}",
        path: "/api/admin", headers: &[], spared: Some("/api/orders") },
    Pair { hosts: &["shop.test"], protected: "{path: {value: /api}}", open: "{headers: [{name: X-Canary, value: always}], path: {value: /api}}",
        path: "/api", headers: &[("X-Canary", "always")], spared: None },
    Pair { hosts: &["shop.test"], protected: "{path: {value: /}}", open: "{path: {type: RegularExpression, value: '(?i)/.*'}}",
        path: "/", headers: &[], spared: None },
    Pair { hosts: &["shop.test"], protected: "{path: {type: RegularExpression, value: '/api/v[0-9]+/admin/.*'}}",
        open: "{path: {value: /api/v1}}", path: "/api/v1/admin/", headers: &[], spared: Some("/api/v1/orders") },
    Pair { hosts: &["*.test"], protected: "{path: {value: /admin}}", open: "{path: {value: /}}",
        path: "/admin", headers: &[], spared: Some("/administration") },
    Pair { hosts: &[], protected: "{path: {value: /admin}}", open: "{path: {value: /}}",
        path: "/admin", headers: &[], spared: Some("/") },
];

#[test]
fn an_open_neighbour_is_reported_then_closed_by_the_demand_and_then_open_on_purpose() {
    on_each_tyk(&json!({}), |site| {
        add_filters(site);
        for Pair {
            hosts,
            protected,
            open,
            path,
            headers,
            spared,
        } in PAIRS
        {
            site.server
                .create(build_route("safe", hosts, protected, Some("keys")));
            site.await_condition("safe", DEMANDS, "Enforced");
            site.server
                .create(build_route("open", &["shop.test"], open, None));
            let with: String = headers
                .iter()
                .map(|(name, value)| format!(" with {name}: {value}"))
                .collect();
            let fact = format!(
                "GET http://shop.test{path}{with} matches rule 0, but the open rule 0 of HTTPRoute shop/open gets it ("
            );
            site.await_condition("safe", DEMANDS, &format!("{BYPASSED}{fact}"));
            site.await_warning("Bypassed", "HTTPRoute", &fact);
            await_status(site, path, headers, 200);

            demand(site, "safe");
            site.await_condition("safe", DEMANDS, "Enforced");
            let why = "UnsupportedValue: Dropped Rule 0: spec.rules[0]: the rule is open, and would get requests that HTTPRoute shop/safe";
            site.await_condition("open", "PartiallyInvalid", why);
            await_status(site, path, headers, 500);
            assert!(
                spared.is_none_or(|path| site.get_path(path, &[]).status == 200),
                "{open}"
            );

            let meant = build_route("open", &["shop.test"], open, Some("public"));
            site.server
                .edit("HTTPRoute", "shop", "open", json!({"spec": meant["spec"]}));
            await_status(site, path, headers, 200);
            site.await_condition("safe", DEMANDS, "Enforced");
            for name in ["open", "safe"] {
                site.server.delete("HTTPRoute", "shop", name);
                site.await_gone("HTTPRoute", name);
            }
        }
    });
}

#[test]
fn a_method_outside_openapi_does_not_pass_a_protected_condition_for_an_open_rule() {
    on_each_tyk(&json!({}), |site| {
        add_filters(site);
        let send = |method, path| {
            let headers = [("Host", "shop.test"), ("X-Admin", "1")];
            wire::send(([127, 0, 0, 1], site.http).into(), method, path, &headers, b"").status
        };
        site.server
            .create(build_route("open", &["shop.test"], "{}", None));
        site.await_anonymous("/api", 200);
        for condition in [
            "headers: [{name: X-Admin, value: '1'}]",
            "queryParams: [{name: admin, value: '1'}]",
        ] {
            let matched = format!("{{path: {{value: /api}}, {condition}}}");
            site.server
                .create(build_route("safe", &["shop.test"], &matched, Some("keys")));
            site.await_condition("safe", DEMANDS, "Enforced");
            await_status(site, "/api?admin=1", &[("X-Admin", "1")], 401);
            assert_eq!(
                ["PROPFIND", "get"].map(|method| send(method, "/api?admin=1")),
                [404; 2]
            );
            assert_eq!(send("PROPFIND", "/files"), 200);
            assert_eq!(site.get_path("/api", &[]).status, 200);
            site.server.delete("HTTPRoute", "shop", "safe");
            site.await_gone("HTTPRoute", "safe");
        }
    });
}

/// Gives the Gateway the listeners `one` and `two`. The requests of [`Operated::get_path`] reach `one`.
pub(super) fn open_second_listener(site: &Operated) {
    let ports = json!([
        {"port": 80, "protocol": "HTTP", "targetPort": site.http}, {"port": 443, "protocol": "HTTP", "targetPort": site.https}]);
    site.edit_context(json!({"dataPlanes": [{"gateways": ["infra/edge"], "ports": ports}]}));
    let listeners = yaml(
        "[{name: one, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}},
          {name: two, port: 443, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]",
    );
    site.server.edit(
        "Gateway",
        "infra",
        "edge",
        json!({"spec": {"listeners": listeners}}),
    );
}

#[test]
fn another_listener_counts_for_the_same_service_and_its_closure_outlasts_faults() {
    on_each_tyk(&json!({}), |site| {
        add_filters(site);
        open_second_listener(site);
        for object in service("shop/pages", &Echo::start("pages").authority) {
            site.server.create(object);
        }
        let mut protected = build_route("safe", &["shop.test"], "{path: {value: /api}}", Some("keys"));
        protected["spec"]["parentRefs"][0]["sectionName"] = json!("two");
        let mut open = build_route("open", &[], "{}", None);
        let rules = open["spec"]["rules"].clone();
        open["spec"]["rules"][0]["backendRefs"][0]["name"] = json!("pages");
        site.server.create(open);
        site.await_condition("open", "Accepted", "Accepted");
        site.server.create(protected);
        site.await_condition("safe", DEMANDS, "Enforced");

        site.server
            .edit("HTTPRoute", "shop", "open", json!({"spec": {"rules": rules}}));
        let fact = "GET http://shop.test/api matches rule 0, but the open rule 0 of HTTPRoute shop/open gets it (serve this route on";
        site.await_condition("safe", DEMANDS, &format!("{BYPASSED}{fact}"));

        demand(site, "safe");
        site.await_anonymous("/api", 500);
        let send = |method, host, path| {
            wire::send(
                ([127, 0, 0, 1], site.http).into(),
                method,
                path,
                &[("Host", host)],
                b"",
            )
            .status
        };
        let expect_closure = || {
            for host in ["shop.test", "SHOP.test.:80"] {
                assert_eq!(
                    ["/api", "/api/7", "/%61pi"].map(|path| send("GET", host, path)),
                    [500; 3],
                    "{host}"
                );
                assert_ne!(send("PROPFIND", host, "/api"), 200);
            }
            assert_eq!(
                [
                    send("GET", "shop.test", "/apis"),
                    send("GET", "blog.test", "/api")
                ],
                [200; 2]
            );
        };
        expect_closure();

        site.server.delete("AuthenticationFilter", "shop", "keys");
        site.await_condition("safe", "ResolvedRefs", "FilterNotFound");
        expect_closure();
        site.server.delete("OperatorContext", "tyk", "main");
        site.await_condition("open", "Accepted", "NoMatchingParent");
        expect_closure();
    });
}

fn add_bank(site: &Operated) {
    site.server
        .create(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "bank"}}));
    for object in service("bank/echo", &Echo::start("bank").authority) {
        site.server.create(object);
    }
    site.server
        .create(build_filter("bank/keys", yaml("{apiKey: {}}")));
    site.server
        .create(build_filter("bank/public", yaml("{anonymous: {}}")));
}

/// The route consents on its own behalf, which counts for nothing.
fn build_stranger(name: &str, matched: &str, filter: Option<&str>) -> Value {
    let mut route = build_route(name, &["shop.test"], matched, filter);
    route["metadata"]["namespace"] = json!("bank");
    route["metadata"]["annotations"] = json!({SHARE_WITH: "*"});
    route
}

#[test]
fn another_namespace_is_reported_whatever_its_filter_until_the_owner_consents() {
    with_each_planner(|site| {
        add_filters(site);
        add_bank(site);
        site.server.create(build_route(
            "safe",
            &["shop.test"],
            "{path: {value: /api}}",
            Some("keys"),
        ));
        for (name, filter, status, consent) in [
            ("open", None, 200, "bank"),
            ("anonymous", Some("public"), 200, "blog, bank"),
            ("protected", Some("keys"), 401, "*"),
            ("copied", Some("missing"), 500, "bank,"),
        ] {
            let path = format!("/api/{name}");
            site.annotate("HTTPRoute", "shop/safe", json!({SHARE_WITH: "banks,true"}));
            site.server.create(build_stranger(
                name,
                &format!("{{path: {{value: {path}}}}}"),
                filter,
            ));
            let fact = format!(
                "GET http://shop.test{path} matches rule 0, but the foreign rule 0 of HTTPRoute bank/{name} gets it (have"
            );
            site.await_condition("safe", DEMANDS, &format!("{TAKEN}{fact}"));
            await_status(site, &path, &[], status);

            site.annotate("HTTPRoute", "shop/safe", json!({SHARE_WITH: consent}));
            site.await_condition("safe", DEMANDS, "Enforced");
            site.server.delete("HTTPRoute", "bank", name);
        }
    });
}

#[test]
fn a_solver_and_a_redirect_on_another_listener_need_no_consent() {
    on_each_tyk(&json!({}), |site| {
        add_filters(site);
        add_bank(site);
        open_second_listener(site);
        let challenge = "/.well-known/acme-challenge/token";
        site.server.create(build_stranger(
            "solver",
            &format!("{{path: {{type: Exact, value: {challenge}}}}}"),
            None,
        ));
        let mut plain = build_stranger("plain", "{}", Some("public"));
        plain["spec"]["parentRefs"][0]["sectionName"] = json!("one");
        site.server.create(plain);
        let mut protected = build_route("safe", &["shop.test"], "{}", Some("keys"));
        protected["spec"]["parentRefs"][0]["sectionName"] = json!("two");
        site.server.create(protected);
        let fact = "GET http://shop.test/ matches rule 0, but the foreign rule 0 of HTTPRoute bank/plain gets it (serve this";
        site.await_condition("safe", DEMANDS, &format!("{TAKEN}{fact}"));

        let rules = yaml("[{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]");
        site.server
            .edit("HTTPRoute", "bank", "plain", json!({"spec": {"rules": rules}}));
        site.await_anonymous("/", 302);
        site.await_anonymous(challenge, 200);
        site.await_condition("safe", DEMANDS, "Enforced");
    });
}

#[test]
fn a_demand_neither_closes_nor_marks_the_route_of_another_namespace() {
    on_each_tyk(&json!({}), |site| {
        add_filters(site);
        add_bank(site);
        let mut open = build_route(
            "open",
            &["shop.test"],
            "{headers: [{name: X-Pass, value: sesame}]}",
            None,
        );
        open["metadata"]["namespace"] = json!("bank");
        site.server.create(open);
        site.server
            .create(build_route("safe", &["shop.test"], "{}", Some("keys")));
        demand(site, "safe");
        site.await_condition(
            "safe",
            DEMANDS,
            &format!("{TAKEN}GET http://shop.test/ with X-Pass: … matches"),
        );
        // The consent does not cover a rule that is open by mistake.
        site.annotate("HTTPRoute", "shop/safe", json!({SHARE_WITH: "bank"}));
        let fact = "GET http://shop.test/ with X-Pass: … matches rule 0, but the open rule 0 of HTTPRoute bank/open gets it (ask its owner";
        site.await_condition("safe", DEMANDS, &format!("{BYPASSED}{fact}"));
        await_status(site, "/", &[("X-Pass", "sesame")], 200);
        let status = site.server.get("HTTPRoute", "bank", "open").unwrap()["status"].to_string();
        assert!(
            !status.contains("shop/safe") && !status.contains("PartiallyInvalid"),
            "{status}"
        );
    });
}

#[test]
fn a_longer_path_stays_silent_and_a_hostname_outranks_a_route_without_one() {
    with_each_planner(|site| {
        add_filters(site);
        site.server
            .create(build_route("health", &[], "{path: {value: /api/health}}", None));
        site.await_condition("health", "Accepted", "Accepted");
        site.server
            .create(build_route("safe", &[], "{path: {value: /api}}", Some("keys")));
        site.await_condition("safe", DEMANDS, "Enforced");
        assert_eq!(
            ["/api", "/api/health"].map(|path| site.get_path(path, &[]).status),
            [401, 200]
        );
        site.server
            .create(build_route("open", &["shop.test"], "{}", None));
        site.await_condition(
            "safe",
            DEMANDS,
            &format!("{BYPASSED}GET http://shop.test/api matches"),
        );
        site.await_anonymous("/api", 200);
        demand(site, "safe");
        site.await_anonymous("/api", 500);
        site.await_condition("safe", DEMANDS, "Enforced");
        site.server.delete("HTTPRoute", "shop", "safe");
        site.await_anonymous("/api", 200);
    });
}

#[test]
fn an_anonymous_filter_meets_the_routes_demand_and_the_gateways_only_with_consent() {
    with_each_planner(|site| {
        add_filters(site);
        site.server.create(build_config_map("shop/own", &yaml(KEYS)));
        site.server
            .create(build_definition("shop/own", "HTTPRoute", "shop"));
        let mut rules = build_rules(&["/", "/login"]);
        rules[1]["filters"] = name_filter("public");
        site.add_rules("shop", rules);
        demand(site, "shop");
        let demands =
            "Enforced: rule 0: a key (TykOasApiDefinition shop/own); rule 1: nothing (open on purpose)";
        site.await_condition("shop", DEMANDS, demands);
        site.await_anonymous("/login", 200);
        assert_eq!(site.get_path("/", &[]).status, 401);

        site.annotate("Gateway", "infra/edge", json!({DEMAND: "true"}));
        site.await_anonymous("/login", 500);
        let why = "UnsupportedValue: Dropped Rule 1: spec.rules[1].filters: Gateway infra/edge demands authentication, and the rule's";
        site.await_condition("shop", "PartiallyInvalid", why);
        // A route cannot give that consent, and neither can another value.
        let consent = |value| json!({"routewright.dev/allow-anonymous": value});
        site.annotate("HTTPRoute", "shop/shop", consent("true"));
        site.annotate("Gateway", "infra/edge", consent("yes"));
        site.server.edit(
            "HTTPRoute",
            "shop",
            "shop",
            json!({"spec": {"hostnames": ["shop.test", "www.shop.test"]}}),
        );
        site.await_condition("shop", "PartiallyInvalid", why);
        site.annotate("Gateway", "infra/edge", consent("true"));
        site.await_anonymous("/login", 200);

        site.server.delete("AuthenticationFilter", "shop", "public");
        site.await_anonymous("/login", 500);
    });
}

#[test]
fn a_demand_on_an_object_that_ignores_it_warns_the_open_routes() {
    on_each_tyk(&json!({}), |site| {
        site.add_rules("shop", build_rules(&["/"]));
        let annotate = |kind, namespace, name, value: Value| {
            site.server.edit(
                kind,
                namespace,
                name,
                json!({"metadata": {"annotations": {DEMAND: value}}}),
            );
        };
        for (kind, namespace, name) in [
            ("Namespace", "", "shop"),
            ("GatewayClass", "", "tyk"),
            ("OperatorContext", "tyk", "main"),
        ] {
            annotate(kind, namespace, name, json!("true"));
            site.await_warning("DemandIgnored", "HTTPRoute", &format!("has no effect on {kind} "));
            annotate(kind, namespace, name, Value::Null);
        }
    });
}
