//! Protection that changes while a route serves, and the ways around a demand, with the whole operator.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering},
};

use serde_json::{Value, json};

use super::{
    access::build_rules,
    operated::{Operated, await_text, on_each_tyk},
    protection::{
        DEMAND, Issuer, KEYS, build_config_map, build_definition, build_filter, name_filter,
        with_each_planner,
    },
    site::yaml,
    wire::{self, Echo},
};

const DEMANDS: &str = "routewright.dev/Authentication";

fn build_filtered(filter: &str) -> Value {
    let mut rules = build_rules(&["/"]);
    rules[0]["filters"] = name_filter(filter);
    rules
}

impl Operated {
    fn attach(&self, key: &str, (kind, target): (&str, &str), document: &Value) {
        self.server.create(build_config_map(key, document));
        self.server.create(build_definition(key, kind, target));
    }

    fn ask_with(&self, token: &str) -> u16 {
        self.get_path("/", &[("Authorization", token)]).status
    }
}

#[test]
fn a_filter_that_changes_while_its_route_is_only_kept_closes_the_rule_unless_it_checks_the_same() {
    let issuer = Issuer::new();
    let (guest, admin) = (issuer.sign("{}"), issuer.sign("{role: admin}"));
    for is_paused in [true, false] {
        with_each_planner(|site| {
            site.server
                .create(build_filter("shop/login", issuer.build_spec("{}")));
            site.attach(
                "shop/own",
                ("HTTPRoute", "shop"),
                &yaml("{x-tyk-api-gateway: {}}"),
            );
            site.add_rules("shop", build_filtered("login"));
            site.annotate(
                "Gateway",
                "infra/edge",
                json!({"routewright.dev/allow-pause": "true"}),
            );
            await_text("200", || site.ask_with(&guest).to_string());
            let hold = |is_held: bool| {
                if is_paused {
                    let value = is_held.then_some("paused");
                    site.annotate(
                        "HTTPRoute",
                        "shop/shop",
                        json!({"routewright.dev/reconcile": value}),
                    );
                } else {
                    let text = if is_held { "" } else { "x-tyk-api-gateway: {}" };
                    site.server
                        .edit("ConfigMap", "shop", "own", json!({"data": {"oas": text}}));
                }
            };
            let change = |jwt: &str| {
                site.server.edit(
                    "AuthenticationFilter",
                    "shop",
                    "login",
                    json!({"spec": {"jwt": yaml(jwt)}}),
                );
            };
            hold(true);
            let reason = if is_paused {
                "Paused"
            } else {
                "BaseDocumentInvalid"
            };
            site.await_condition("shop", "Accepted", reason);
            change("{limit: {rate: 1000, per: 1}}");
            site.await_ready("AuthenticationFilter", "shop/login", "Accepted");
            // The route's next status follows a reconcile that has seen the new limit.
            site.server.edit(
                "HTTPRoute",
                "shop",
                "shop",
                json!({"spec": {"hostnames": ["shop.test", "b.test"]}}),
            );
            site.await_condition("shop", "Accepted", reason);
            assert_eq!(site.ask_with(&guest), 200);
            change("{requiredClaims: [{name: role, oneOf: [admin]}]}");
            await_text("500", || site.ask_with(&guest).to_string());
            site.await_warning("PathsClosed", "HTTPRoute", "present protection");
            site.await_condition("shop", DEMANDS, "PathsClosed");
            hold(false);
            await_text("200", || site.ask_with(&admin).to_string());
            assert_eq!(site.ask_with(&guest), 403);
        });
    }
}

#[test]
fn a_paused_route_closes_when_it_gets_a_definition_with_authentication() {
    with_each_planner(|site| {
        site.add_rules("shop", build_rules(&["/"]));
        site.await_anonymous("/", 200);
        site.pause("shop");
        site.attach("shop/own", ("HTTPRoute", "shop"), &yaml(KEYS));
        site.await_condition("shop", DEMANDS, "PathsClosed");
        assert_eq!(site.get_path("/", &[]).status, 500);
        site.annotate(
            "HTTPRoute",
            "shop/shop",
            json!({"routewright.dev/reconcile": null}),
        );
        site.await_condition("shop", DEMANDS, "Enforced");
        assert_eq!(site.get_path("/", &[]).status, 401);
    });
}

#[test]
fn a_rule_whose_path_an_older_route_serves_does_not_claim_to_protect_it() {
    with_each_planner(|site| {
        site.server
            .create(build_filter("shop/keys", yaml("{apiKey: {}}")));
        site.add_rules("a-open", build_rules(&["/a", "/b"]));
        site.await_condition("a-open", "Accepted", "Accepted");
        let mut rules = build_rules(&["/a", "/b"]);
        rules[1]["matches"] = yaml("[{path: {value: /b}}, {path: {value: /c}}]");
        (rules[0]["filters"], rules[1]["filters"]) = (name_filter("keys"), name_filter("keys"));
        site.add_rules("copy", rules);
        let wanted = "Outranked: rule 0: dropped; rule 1: a key (AuthenticationFilter shop/keys) (except where another route";
        site.await_condition("copy", DEMANDS, wanted);
        assert_eq!(
            ["/a", "/b", "/c"].map(|path| site.get_path(path, &[]).status),
            [200, 200, 401]
        );
        site.server.delete("HTTPRoute", "shop", "a-open");
        site.await_condition("copy", DEMANDS, "Enforced");
        assert_eq!(
            ["/a", "/b", "/c"].map(|path| site.get_path(path, &[]).status),
            [401; 3]
        );
    });
}

#[test]
fn a_rule_that_the_regular_expression_of_an_older_route_hides_does_not_claim_to_protect_it() {
    on_each_tyk(&json!({}), |site| {
        site.server
            .create(build_filter("shop/keys", yaml("{apiKey: {}}")));
        for (name, mut rules, pattern) in [
            ("a-open", build_rules(&["/"]), "(?i)/.*"),
            ("admin", build_filtered("keys"), "(?i)/admin.*"),
        ] {
            rules[0]["matches"] = json!([{"path": {"type": "RegularExpression", "value": pattern}}]);
            site.add_rules(name, rules);
            site.await_condition(name, "Accepted", "Accepted");
        }
        site.await_condition("admin", DEMANDS, "Outranked: rule 0: dropped");
        assert_eq!(site.get_path("/admin", &[]).status, 200);
        site.server.delete("HTTPRoute", "shop", "a-open");
        site.await_condition("admin", DEMANDS, "Enforced");
        await_text("401", || site.get_path("/admin", &[]).status.to_string());
    });
}

#[test]
fn an_expression_for_any_case_does_not_claim_to_protect_the_paths_of_a_longer_prefix() {
    on_each_tyk(&json!({}), |site| {
        site.server
            .create(build_filter("shop/keys", yaml("{apiKey: {}}")));
        let by_pattern = |pattern: &str| {
            let mut rules = build_filtered("keys");
            rules[0]["matches"] = json!([{"path": {"type": "RegularExpression", "value": pattern}}]);
            rules
        };
        let await_status =
            |status| await_text(status, || site.get_path("/app/admin", &[]).status.to_string());
        site.add_rules("admin", by_pattern("(?i)/app/admin.*"));
        site.await_condition("admin", DEMANDS, "Enforced");
        await_status("401");

        site.add_rules("open", build_rules(&["/app"]));
        site.await_condition("admin", DEMANDS, "Outranked");
        site.await_condition(
            "admin",
            "PartiallyInvalid",
            "UnsupportedValue: Dropped Rule 0: spec.rules[0].matches[0].path: host shop.test: the prefix /app of HTTPRoute shop/open",
        );
        await_status("200");
        site.server.delete("HTTPRoute", "shop", "open");
        site.await_condition("admin", DEMANDS, "Enforced");

        // The same holds within one route, and the remedy works.
        for (pattern, verdict, status) in [
            ("(?i)/app/admin.*", "Outranked", "200"),
            ("/app/admin.*", "Enforced", "401"),
        ] {
            let rules = json!([build_rules(&["/app"])[0], by_pattern(pattern)[0]]);
            site.server
                .edit("HTTPRoute", "shop", "admin", json!({"spec": {"rules": rules}}));
            site.await_condition("admin", DEMANDS, verdict);
            await_status(status);
        }
    });
}

#[test]
fn a_rule_switches_between_filters_without_rejecting_a_valid_token() {
    let issuer = Issuer::new();
    let token = issuer.sign("{}");
    on_each_tyk(&json!({}), |site| {
        for name in ["shop/red", "shop/blue"] {
            site.server.create(build_filter(name, issuer.build_spec("{}")));
        }
        site.add_rules("shop", build_filtered("red"));
        await_text("200", || site.ask_with(&token).to_string());
        let (is_over, address) = (AtomicBool::new(false), ([127, 0, 0, 1], site.http).into());
        let headers = [("Host", "shop.test"), ("Authorization", &*token)];
        std::thread::scope(|scope| {
            let traffic = scope.spawn(|| {
                let mut counts = BTreeMap::<u16, usize>::new();
                while !is_over.load(Ordering::SeqCst) {
                    *counts
                        .entry(wire::send(address, "GET", "/", &headers, b"").status)
                        .or_default() += 1;
                    std::thread::sleep(std::time::Duration::from_millis(2));
                }
                counts
            });
            let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
                for name in ["blue", "red"].repeat(3) {
                    site.server.edit(
                        "HTTPRoute",
                        "shop",
                        "shop",
                        json!({"spec": {"rules": build_filtered(name)}}),
                    );
                    let wanted = format!("Enforced: rule 0: a JWT (AuthenticationFilter shop/{name})");
                    site.await_condition("shop", DEMANDS, &wanted);
                    assert_eq!(site.list_policies().len(), 1);
                }
            }));
            is_over.store(true, Ordering::SeqCst);
            let counts = traffic.join().unwrap();
            assert!(counts.keys().eq([&200]), "{counts:?}");
            outcome.unwrap();
        });
    });
}

#[test]
fn only_the_owner_of_a_gateway_can_exempt_requests_from_its_demand() {
    let mut by_operation = yaml(KEYS);
    by_operation["paths"] =
        yaml("{/open: {get: {operationId: open, responses: {default: {description: any}}}}}");
    by_operation["x-tyk-api-gateway"]["middleware"] =
        yaml("{operations: {open: {ignoreAuthentication: {enabled: true}}}}");
    let mut by_method = yaml(KEYS);
    by_method["x-tyk-api-gateway"]["middleware"] =
        yaml("{global: {cors: {enabled: false, optionsPassthrough: true}}}");
    for (document, method, field) in [
        (
            by_operation,
            "GET",
            "middleware.operations.open.ignoreAuthentication",
        ),
        (by_method, "OPTIONS", "middleware.global.cors.optionsPassthrough"),
    ] {
        on_each_tyk(&json!({}), |site| {
            let address = ([127, 0, 0, 1], site.http).into();
            let await_answer = |wanted: &str| {
                await_text(wanted, || {
                    wire::send(address, method, "/open", &[("Host", "shop.test")], b"")
                        .status
                        .to_string()
                });
            };
            site.attach("shop/own", ("HTTPRoute", "shop"), &document);
            site.add_rules("shop", build_rules(&["/"]));
            site.await_anonymous("/", 401);
            await_answer("200");
            // Neither the kept document nor a new one may leave the exemption in place.
            site.server.delete("ConfigMap", "shop", "own");
            site.await_condition("shop", "Accepted", "BaseDocumentUnresolved");
            site.server.edit(
                "Gateway",
                "infra",
                "edge",
                json!({"metadata": {"labels": {DEMAND: "true"}}}),
            );
            await_answer("500");
            site.server.create(build_config_map("shop/own", &document));
            let refusal = format!(
                "UnsupportedValue: spec.rules[0]: Gateway infra/edge demands authentication, and TykOasApiDefinition shop/own \
                 exempts requests by {field}"
            );
            site.await_condition("shop", "Accepted", &refusal);
            await_answer("500");
            site.server
                .create(build_filter("shop/keys", yaml("{apiKey: {}}")));
            site.server.edit(
                "HTTPRoute",
                "shop",
                "shop",
                json!({"spec": {"rules": build_filtered("keys")}}),
            );
            await_answer("401");
            site.attach("infra/all", ("Gateway", "edge"), &document);
            site.server.delete("TykOasApiDefinition", "shop", "own");
            site.server.edit(
                "HTTPRoute",
                "shop",
                "shop",
                json!({"spec": {"rules": build_rules(&["/"])}}),
            );
            await_answer("200");
        });
    }
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn the_proxy_of_tyks_environment_gets_no_request_of_a_closed_rule() {
    let given = crate::tyk_gateway::Given::to_start().unwrap();
    let proxy = format!("http://{}", Echo::start("proxy").authority);
    let variables = [("HTTP_PROXY".to_owned(), proxy)].into();
    for extensions in ["all", ""] {
        let mut site = Operated::begin_with_variables(Some(&given), &json!({}), &|_| (), &variables);
        site.stop();
        site.extensions = extensions;
        site.start();
        site.server.create(yaml(
            "{apiVersion: v1, kind: Service, metadata: {name: far, namespace: shop}, spec: {ports: [{port: 80}]}}",
        ));
        let mut rules = build_rules(&["/far", "/missing", "/closed"]);
        rules[0]["backendRefs"][0]["name"] = json!("far");
        rules[1]["backendRefs"][0]["name"] = json!("missing");
        rules[2]["filters"] = name_filter("missing");
        site.add_rules("shop", rules);
        site.await_condition("shop", "Accepted", "Accepted");
        // Only the proxy can answer for the name of a Service.
        let statuses = ["/far", "/missing", "/closed"].map(|path| site.get_path(path, &[]).status);
        assert_eq!(statuses, [200, 500, 500]);
    }
}
