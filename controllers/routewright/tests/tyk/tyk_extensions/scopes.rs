//! The scopes of an attached definition hold, or its requests reach no backend.

use k8s_openapi::ByteString;
use rcgen::{KeyPair, PKCS_RSA_SHA256};
use routewright_tyk::{objects::Key, translate::identity};
use serde_json::{Value, json};

use super::{
    attached::with_key,
    pages_beyond_routes::sign_token,
    site::{Cluster, Site, on_a_real_gateway, on_each_gateway, route, spec, yaml},
};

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
fn expect_deletions(site: &Site, key: &KeyPair, wanted: [&str; 2]) {
    if site.is_real {
        let ids = site.cluster.verdict("red/shop").apis.iter().map(identity);
        let rights = ids.map(|id| (id.clone(), json!({"api_id": id, "versions": ["Default"]})));
        let rights: serde_json::Map<String, Value> = rights.collect();
        let policy = json!({"id": "users", "active": true, "rate": 100, "per": 1, "quota_max": -1, "access_rights": rights});
        let answer = site
            .gateway
            .control("POST", "/tyk/policies", policy.to_string().as_bytes());
        assert_eq!(answer.status, 200, "{}", answer.body);
        site.gateway.reload();
    }
    for (scope, wanted) in ["read", "admin"].into_iter().zip(wanted) {
        let token = sign_token(
            key,
            &json!({"sub": scope, "scope": scope, "exp": 4_000_000_000_u64}),
        );
        site.expect(
            &[("Authorization", &token)],
            &[("DELETE shop.test/orders/7", wanted)],
        );
    }
}

#[test]
fn with_extensions_the_scopes_of_an_operation_close_the_route() {
    let key = generate_key();
    let mut host_rewrite = build_shop("{path: {value: /orders}}");
    host_rewrite["spec"]["rules"][0]["filters"] =
        yaml("[{type: URLRewrite, urlRewrite: {hostname: a.test}}]");
    let shops = [
        build_shop("{path: {value: /orders}}"),
        build_shop("{path: {value: /orders}, method: DELETE}"),
        build_shop("{path: {type: Exact, value: /orders/7}}"),
        host_rewrite,
    ];
    let open = route("blue/open", 2, spec(&["shop.test"], &[("b", "{}")]));
    let canary = spec(
        &["shop.test"],
        &[(
            "c",
            "{path: {value: /orders}, headers: [{name: x-beta, value: '1'}]}",
        )],
    );
    on_each_gateway("all", |site| {
        // Given APIs that serve, and an open route to which their requests could fall through
        site.apply([open.clone(), shops[0].clone()]);
        site.expect(&[], &[("DELETE shop.test/orders/7", "a")]);
        site.cluster.set(attach(&build_document(&key)));
        for neighbour in [None, Some(route("blue/canary", 3, canary.clone()))] {
            for shop in &shops {
                site.apply(neighbour.iter().chain([shop]).cloned());
                println!("{shop}");
                expect_deletions(site, &key, ["500", "500"]);
                site.expect(&[], &[("GET shop.test/other", "b")]);
            }
        }
        site.expect(&[("X-Beta", "1")], &[("GET shop.test/orders", "c")]);
    });
}

#[test]
fn the_refusal_of_scopes_names_the_field_and_the_remedy() {
    let mut document = build_document(&generate_key());
    for (extensions, settings, field) in [
        ("cors", "{scopeCheck: {enabled: true}}", Some("scopeCheck")),
        ("cors", "{scopeCheck: {Enabled: true}}", Some("scopeCheck")),
        ("precedence", "{exchange: {enabled: true}}", Some("exchange")),
        ("all", "{scopeCheck: {enabled: false}}", None),
        ("", "{scopeCheck: {enabled: true}}", None),
    ] {
        set_operation(&mut document, settings);
        let mut cluster = Cluster::new(extensions);
        cluster.set(attach(&document).into_iter().chain([build_shop("{}")]));
        let of_route = cluster.conditions("red/shop");
        let definition = cluster.model.definition(&Key::new("red", "access"));
        let of_definition = &definition.unwrap().condition;
        let Some(field) = field else {
            assert!(of_route.starts_with("Accepted=Accepted"), "{of_route}");
            assert_eq!(of_definition.reason, "Attached");
            continue;
        };
        assert!(of_route.starts_with("Accepted=BaseDocumentInvalid"), "{of_route}");
        assert_eq!(of_definition.reason, "DocumentInvalid");
        for message in [&of_route, &of_definition.message] {
            assert!(
                message.contains(&format!("middleware.operations.remove.{field}: ")),
                "{message}"
            );
            assert!(
                message.contains("top-level security, or disable all extensions"),
                "{message}"
            );
        }
    }
}

/// Asserts that only the scope `admin` deletes. The stand-in verifies no token.
fn assert_enforced(extensions: &str, key: &KeyPair, document: &Value) {
    on_a_real_gateway(extensions, |site| {
        site.apply(
            attach(document)
                .into_iter()
                .chain([build_shop("{path: {value: /orders}}")]),
        );
        expect_deletions(site, key, ["403", "a"]);
    });
}

#[test]
fn without_extensions_the_scopes_of_an_operation_hold() {
    let key = generate_key();
    assert_enforced("", &key, &build_document(&key));
}

#[test]
fn with_extensions_the_scopes_of_the_whole_document_hold() {
    let key = generate_key();
    let mut document = build_document(&key);
    set_operation(&mut document, "{}");
    document["security"] = yaml("[{token: [], scopes: [admin]}]");
    assert_enforced("all", &key, &document);
}
