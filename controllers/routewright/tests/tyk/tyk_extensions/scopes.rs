//! The scopes of an attached definition hold on every way to its leaf.

use k8s_openapi::ByteString;
use rcgen::{KeyPair, PKCS_RSA_SHA256};
use routewright_tyk::{
    objects::{Key, Kind},
    translate::identity,
};
use routewright_tyk_double::{Fault, Handle};
use serde_json::{Value, json};

use super::{
    access::build_rules,
    attached::with_key,
    operated::{Operated, Tyk, count_answers_during, on_each_tyk},
    pages_beyond_routes::sign_token,
    protection::{build_config_map, build_definition},
    site::{Cluster, Site, on_each_gateway, route, spec, yaml},
};
use crate::tyk_gateway::{Given, is_5_13};

/// Any valid token may read, and `DELETE /{id}` needs the scope `admin`.
fn build_document(key: &KeyPair) -> Value {
    let mut document = yaml(
        "
openapi: 3.0.3
info: {title: access, version: 1.0.0}
components:
  securitySchemes:
    token: {type: http, scheme: bearer, bearerFormat: JWT}
    scopes: {type: oauth2, flows: {clientCredentials: {tokenUrl: 'https://login.test/token', scopes: {admin: ''}}}}
security: [{token: []}]
paths:
  /{id}:
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    delete: {operationId: remove, security: [{scopes: [admin]}], responses: {default: {description: ''}}}
x-tyk-api-gateway:
  server:
    authentication:
      enabled: true
      securitySchemes:
        token:
          enabled: true
          header: {enabled: true, name: Authorization}
          signingMethod: rsa
          identityBaseField: sub
          defaultPolicies: [users]
        scopes: {enabled: true, scopeCheck: {enabled: true}}
  middleware: {operations: {remove: {scopeCheck: {enabled: true}}}}",
    );
    document["x-tyk-api-gateway"]["server"]["authentication"]["securitySchemes"]["token"]["source"] =
        json!(ByteString(key.public_key_pem().into_bytes()));
    document
}

fn set_operation(document: &mut Value, settings: &str) {
    document["x-tyk-api-gateway"]["middleware"]["operations"]["remove"] = yaml(settings);
}

fn attach(document: &Value) -> [Value; 2] {
    let mut objects = with_key();
    objects[0]["data"] = json!({"oas.yaml": document.to_string()});
    objects
}

fn generate_key() -> KeyPair {
    KeyPair::generate_for(&PKCS_RSA_SHA256).unwrap()
}

fn build_shop(matched: &str) -> Value {
    route("red/shop", 1, spec(&["shop.test"], &[("a", matched)]))
}

/// Asserts what a DELETE gets without and with the scope `admin`.
#[track_caller]
fn expect_deletions(site: &Site, key: &KeyPair, path: &str, wanted: [&str; 2]) {
    let ids = site.cluster.verdict("red/shop").apis.iter().map(identity);
    let rights = ids.map(|id| (id.clone(), json!({"api_id": id, "versions": ["Default"]})));
    let rights: serde_json::Map<String, Value> = rights.collect();
    let policy = json!({"id": "users", "active": true, "rate": 100, "per": 1, "quota_max": -1, "access_rights": rights});
    let answer = site
        .gateway
        .control("POST", "/tyk/policies", policy.to_string().as_bytes());
    assert_eq!(answer.status, 200, "{}", answer.body);
    site.gateway.reload();
    for (scope, wanted) in ["read", "admin"].into_iter().zip(wanted) {
        let token = sign_token(
            key,
            &json!({"sub": scope, "scope": scope, "exp": 4_000_000_000_u64}),
        );
        site.expect(
            &[("Authorization", &token)],
            &[(&format!("DELETE shop.test{path}"), wanted)],
        );
    }
}

fn build_canary(path: &str) -> Value {
    let matched = format!("{{path: {{value: {path}}}, headers: [{{name: x-beta, value: '1'}}]}}");
    route("blue/canary", 3, spec(&["shop.test"], &[("c", &matched)]))
}

#[test]
fn with_extensions_the_scopes_of_an_operation_hold_on_every_way() {
    if super::skips_on_5_13() {
        return;
    }
    let key = generate_key();
    let mut host_rewrite = build_shop("{path: {value: /orders}}");
    host_rewrite["spec"]["rules"][0]["filters"] =
        yaml("[{type: URLRewrite, urlRewrite: {hostname: a.test}}]");
    let shops = [
        build_shop("{path: {value: /orders}}"),
        build_shop("{path: {value: /orders}, method: DELETE}"),
        build_shop("{path: {type: RegularExpression, value: '/orders/.*'}}"),
        host_rewrite,
    ];
    on_each_gateway("all", |site| {
        // Given an open route to which requests could fall through
        site.cluster
            .set([route("blue/open", 2, spec(&["shop.test"], &[("b", "{}")]))]);
        site.cluster.set(attach(&build_document(&key)));
        for neighbour in [None, Some(build_canary("/orders"))] {
            for shop in &shops {
                site.apply(neighbour.iter().chain([shop]).cloned());
                println!("{shop}");
                expect_deletions(site, &key, "/orders/7", ["403", "a"]);
                site.expect(&[], &[("GET shop.test/other", "b")]);
            }
        }
        site.expect(&[("X-Beta", "1")], &[("GET shop.test/orders", "c")]);
    });
}

#[test]
fn behind_a_selector_a_path_that_would_hide_its_operation_is_refused() {
    if super::skips_on_5_13() {
        return;
    }
    let key = generate_key();
    on_each_gateway("all", |site| {
        site.cluster.set(attach(&build_document(&key)));
        for prefix in ["/orders", "/"] {
            let paths = ["a%2Fb", "a%2fb", "7%25", "$a%2Fb"]
                .map(|id| format!("{}/{id}", prefix.trim_end_matches('/')));
            site.cluster.delete(Kind::HttpRoute, "blue/canary");
            site.apply([build_shop(&format!("{{path: {{value: {prefix}}}}}"))]);
            assert_eq!(site.cluster.limits("red/shop"), [""; 0]);
            expect_deletions(site, &key, &paths[0], ["403", "a"]);
            site.apply([build_canary(prefix)]);
            assert_eq!(site.cluster.limits("red/shop"), ["TokensInUrl", "EncodedSlash"]);
            for path in &paths {
                expect_deletions(site, &key, path, ["404", "404"]);
            }
            let with_query = format!("{}/a%20b?next=%2F%25", prefix.trim_end_matches('/'));
            expect_deletions(site, &key, &with_query, ["403", "a"]);
        }
    });
}

#[test]
fn the_header_of_a_preflight_opens_no_way_around_the_scopes() {
    if super::skips_on_5_13() {
        return;
    }
    let key = generate_key();
    let mut shop = build_shop("{path: {value: /orders}}");
    shop["spec"]["rules"][0]["filters"] = yaml("[{type: CORS, cors: {allowOrigins: ['*']}}]");
    on_each_gateway("all", |site| {
        site.apply(attach(&build_document(&key)).into_iter().chain([shop.clone()]));
        expect_deletions(site, &key, "/orders/7", ["403", "a"]);
        let token = sign_token(
            &key,
            &json!({"sub": "read", "scope": "read", "exp": 4_000_000_000_u64}),
        );
        let headers = [
            ("Authorization", token.as_str()),
            ("Access-Control-Request-Method", "PUT"),
        ];
        site.expect(&headers, &[("DELETE shop.test/orders/7", "404")]);
    });
}

#[test]
fn parameters_that_would_take_a_selectors_segments_close_the_way_through_it() {
    if super::skips_on_5_13() {
        return;
    }
    let key = generate_key();
    let mut document = build_document(&key);
    let parameter =
        |name| json!({"name": name, "in": "path", "required": true, "schema": {"type": "string"}});
    document["paths"]["/{a}/{b}/{c}"] = json!({
        "parameters": [parameter("a"), parameter("b"), parameter("c")],
        "delete": {"operationId": "open", "responses": {"default": {"description": ""}}},
    });
    on_each_gateway("all", |site| {
        site.apply(attach(&document).into_iter().chain([build_shop("{}")]));
        expect_deletions(site, &key, "/7", ["403", "a"]);
        site.apply([build_canary("/")]);
        expect_deletions(site, &key, "/7", ["404", "404"]);
        assert!(site.cluster.limits("red/shop").contains(&"AmbiguousScopes"));
    });
}

#[test]
fn with_extensions_tyks_own_oauth_server_is_refused_with_field_and_remedy() {
    let mut document = build_document(&generate_key());
    let schemes = "/x-tyk-api-gateway/server/authentication/securitySchemes";
    *document.pointer_mut(schemes).unwrap() = yaml("{scopes: {enabled: true, header: {enabled: true}}}");
    document["security"] = yaml("[{scopes: []}]");
    for (extensions, of_route, of_definition) in [
        ("", "Accepted", "Attached"),
        ("cors", "BaseDocumentInvalid", "DocumentInvalid"),
    ] {
        let mut cluster = Cluster::new(extensions);
        cluster.set(attach(&document).into_iter().chain([build_shop("{}")]));
        let conditions = cluster.conditions("red/shop");
        assert!(
            conditions.starts_with(&format!("Accepted={of_route}")),
            "{conditions}"
        );
        let definition = cluster.model.definition(&Key::new("red", "access")).unwrap();
        assert_eq!(definition.condition.reason, of_definition);
        for part in ["securitySchemes.scopes: ", "disable all extensions"] {
            assert_eq!(conditions.contains(part), !extensions.is_empty(), "{conditions}");
        }
    }
}

/// Asserts that only the scope `admin` deletes.
fn assert_enforced(extensions: &str, key: &KeyPair, document: &Value) {
    on_each_gateway(extensions, |site| {
        site.apply(
            attach(document)
                .into_iter()
                .chain([build_shop("{path: {value: /orders}}")]),
        );
        expect_deletions(site, key, "/orders/7", ["403", "a"]);
    });
}

#[test]
fn without_extensions_the_scopes_of_an_operation_hold() {
    if super::skips_on_5_13() {
        return;
    }
    let key = generate_key();
    assert_enforced("", &key, &build_document(&key));
}

#[test]
fn with_extensions_the_scopes_of_the_whole_document_hold() {
    if super::skips_on_5_13() {
        return;
    }
    let key = generate_key();
    let mut document = build_document(&key);
    set_operation(&mut document, "{}");
    document["security"] = yaml("[{token: [], scopes: [admin]}]");
    assert_enforced("all", &key, &document);
}

fn attach_to_route(site: &Operated, name: &str, document: &Value) {
    let key = format!("shop/{name}");
    site.server.create(build_config_map(&key, document));
    site.server.create(build_definition(&key, "HTTPRoute", name));
}

#[test]
fn a_tyk_that_would_ignore_the_scopes_gets_no_such_document() {
    on_each_tyk(&json!({}), |site| {
        // Given an open neighbour, and an open route. The stand-in shows a schema without the field.
        let mut is_old = is_5_13();
        if let Tyk::StandIn(running) = &site.tyk {
            running.inject(
                Fault::on("GET", "/tyk/schema")
                    .always()
                    .status(200, "x-tyk-api-gateway"),
            );
            is_old = true;
        }
        site.add_rules("open", build_rules(&["/"]));
        site.add_rules("older", build_rules(&["/older"]));
        site.await_anonymous("/older/7", 200);
        // When that route and a new one get scopes
        let document = build_document(&generate_key());
        for name in ["older", "newer"] {
            attach_to_route(site, name, &document);
        }
        site.add_rules("newer", build_rules(&["/newer"]));
        // Then Tyk demands a token, or both are closed and name the cause
        for name in ["older", "newer"] {
            site.await_anonymous(&format!("/{name}/7"), if is_old { 500 } else { 400 });
            site.await_condition(
                name,
                "Accepted",
                if is_old { "TranslationFailed" } else { "Accepted" },
            );
            let status = site.server.get("HTTPRoute", "shop", name).unwrap()["status"].to_string();
            assert_eq!(
                status.contains("ignore scopeCheck; upgrade it to 5.14"),
                is_old,
                "{status}"
            );
        }
        site.await_anonymous("/other", 200);
    });
}

#[test]
fn a_rollback_of_tyk_closes_the_apis_with_scopes_until_it_is_undone() {
    // Given a route with scopes, and an open neighbour
    let mut site = Operated::begin(None, &json!({}));
    let Tyk::StandIn(running) = &site.tyk else {
        unreachable!("no gateway was given")
    };
    let tyk = Handle::clone(running);
    attach_to_route(&site, "orders", &build_document(&generate_key()));
    site.add_rules("orders", build_rules(&["/orders"]));
    site.add_rules("open", build_rules(&["/"]));
    site.await_anonymous("/orders/7", 400);
    // When Tyk loads its files as 5.13 does, then only that route closes
    site.stop();
    tyk.inject(
        Fault::on("GET", "/tyk/schema")
            .always()
            .status(200, "x-tyk-api-gateway"),
    );
    for id in tyk.loaded().keys() {
        tyk.edit(id, |document| {
            if let Some(scheme) =
                document.pointer_mut("/x-tyk-api-gateway/server/authentication/securitySchemes/scopes")
            {
                *scheme = json!({"enabled": true});
            }
        });
    }
    tyk.load();
    site.start();
    site.await_anonymous("/orders/7", 500);
    site.await_anonymous("/other", 200);
    // When Tyk is upgraded, then the route serves again
    site.stop();
    tyk.clear_faults();
    site.start();
    site.await_anonymous("/orders/7", 400);
}

#[test]
fn a_proxy_that_hides_the_schema_closes_only_the_routes_with_scopes() {
    for code in [200, 401, 403, 404] {
        let site = Operated::begin(None, &json!({}));
        let Tyk::StandIn(running) = &site.tyk else {
            unreachable!("no gateway was given")
        };
        running.inject(
            Fault::on("GET", "/tyk/schema")
                .always()
                .status(code, "<h1>No entry</h1>"),
        );
        attach_to_route(&site, "orders", &build_document(&generate_key()));
        site.add_rules("orders", build_rules(&["/orders"]));
        site.await_condition("orders", "Accepted", "TranslationFailed");
        site.add_rules("open", build_rules(&["/"]));
        site.await_anonymous("/other", 200);
        site.await_anonymous("/orders/7", 500);
        let status = site.server.get("HTTPRoute", "shop", "orders").unwrap()["status"].to_string();
        assert!(
            status.contains("let this path through the proxy"),
            "{code}: {status}"
        );
    }
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn three_hundred_routes_with_scopes_load_while_a_neighbour_is_served() {
    if let Err(why) = Given::to_start() {
        return crate::skip::report(&why);
    }
    on_each_tyk(&json!({}), |site| {
        site.add_rules("open", build_rules(&["/open"]));
        site.await_anonymous("/open", 200);
        let (document, port) = (build_document(&generate_key()), site.http);
        let wanted = if is_5_13() { 500 } else { 400 };
        let answers = count_answers_during(
            || {
                crate::wire::send(
                    ([127, 0, 0, 1], port).into(),
                    "GET",
                    "/open",
                    &[("Host", "shop.test")],
                    b"",
                )
                .status
                .to_string()
            },
            || {
                for name in (0..300).map(|n| format!("r{n}")) {
                    attach_to_route(site, &name, &document);
                    site.add_rules(&name, build_rules(&[&format!("/{name}")]));
                }
                (0..300).for_each(|n| site.await_anonymous(&format!("/r{n}/7"), wanted));
            },
        );
        println!("{answers:?}");
        assert_eq!(Vec::from_iter(answers.keys()), ["200"], "{answers:?}");
    });
}
