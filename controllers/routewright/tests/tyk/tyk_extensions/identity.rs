//! Claims and metadata as request headers, with the document of the manual. Only a real gateway verifies tokens.

use rcgen::{KeyPair, PKCS_RSA_SHA256};
use routewright_tyk::access::authentication::Authentication;
use serde_json::{Value, json};

use super::{
    pages::{find_block, read_section},
    pages_beyond_routes::{publish_key, sign_token},
    site::{Site, object, on_a_real_gateway, route, yaml},
};

const SETTINGS: &str = "/x-tyk-api-gateway/server/authentication/securitySchemes/token";
const TO_A: &str = "backendRefs: [{name: a, port: 80}]";

fn read_document(key: &KeyPair) -> Value {
    let page = read_section("documents", "With an attached definition");
    let mut document =
        yaml(&find_block(&page, "yaml").replace("https://login.example.com/keys", &publish_key(key)));
    document.pointer_mut(SETTINGS).unwrap()["defaultPolicies"] = json!(["buyers"]);
    document
}

/// Serves the route `red/shop` with a document, and a policy that opens it. Returns the ids of its APIs.
fn serve(site: &mut Site, document: &Value, rules: &str) -> Vec<String> {
    let mut map = object("v1", "ConfigMap", "red/access", 0, Value::Null);
    map["data"] = json!({"oas": document.to_string()});
    let spec = yaml(
        "{tykOAS: {configmapRef: {name: access, keyName: oas}},
          targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: shop}]}",
    );
    let definition = object(
        "tyk.tyk.io/v1alpha1",
        "TykOasApiDefinition",
        "red/access",
        0,
        spec,
    );
    let shop = route(
        "red/shop",
        0,
        json!({"hostnames": ["shop.test"], "rules": yaml(rules)}),
    );
    site.apply([map, definition, shop]);
    assert_eq!(site.cluster.list_troubles(), [""; 0], "{rules}");
    let ids = site.cluster.list_ids("red/shop");
    let rights: Value = ids
        .iter()
        .map(|id| (id, json!({"api_id": id, "versions": ["Default"]})))
        .collect();
    let policy = json!({
        "id": "buyers", "active": true, "rate": 1_000, "per": 1, "quota_max": -1, "access_rights": rights,
        "meta_data": {"plan": "gold"},
    });
    let answer = site
        .gateway
        .control("POST", "/tyk/policies", policy.to_string().as_bytes());
    assert_eq!(answer.status, 200, "{}", answer.body);
    site.gateway.reload();
    ids
}

fn sign(key: &KeyPair, subject: &str) -> String {
    let claims = json!({
        "iss": "https://login.example.com", "aud": "shop", "exp": 4_000_000_000_u64, "sub": subject, "roles": ["buyer"],
    });
    sign_token(key, &claims)
}

/// Sends a request with forged headers, and returns the headers that reach the backend.
fn forge(site: &Site, token: &str, more: &[(&str, &str)]) -> Value {
    let mut headers = vec![("Authorization", token), ("X-Canary", "1")];
    headers.extend(["x-user-id", "X-Email", "X-Plan"].map(|name| (name, "forged")));
    let answer = site.ask("GET shop.test/orders", &[&headers, more].concat());
    assert_eq!(answer.status, 200, "{}", answer.body);
    answer.echo()["headers"].clone()
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn the_backend_gets_the_claims_and_no_forgery_in_every_shape_of_route() {
    let key = KeyPair::generate_for(&PKCS_RSA_SHA256).unwrap();
    let global = read_document(&key);
    // A document with paths needs a forwarder.
    let mut by_operation = global.clone();
    by_operation["paths"] =
        yaml("/orders: {get: {operationId: list, responses: {default: {description: ''}}}}");
    let middleware = &mut by_operation["x-tyk-api-gateway"]["middleware"];
    let transform = middleware["global"]
        .as_object_mut()
        .unwrap()
        .remove("transformRequestHeaders");
    middleware["operations"] = json!({"list": {"transformRequestHeaders": transform}});
    let own = "filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Env, value: prod}], remove: [X-Old]}}]";
    let canary = "matches: [{headers: [{name: X-Canary, value: '1'}]}]";
    let new_host = "filters: [{type: URLRewrite, urlRewrite: {hostname: other.test}}]";
    let simple = [format!("[{{{TO_A}}}]"), format!("[{{{own}, {TO_A}}}]")];
    let extended = [
        format!("[{{{TO_A}}}, {{{canary}, {own}, {TO_A}}}]"),
        format!("[{{{new_host}, {TO_A}}}]"),
    ];
    for (extensions, shapes) in [("", simple.to_vec()), ("all", [simple, extended].concat())] {
        on_a_real_gateway(extensions, |site| {
            for (document, rules) in [&global, &by_operation]
                .iter()
                .flat_map(|one| shapes.iter().map(move |rules| (one, rules)))
            {
                serve(site, document, rules);
                // Tyk would replace a reference to a secret that it does not have by nothing.
                for subject in [
                    "ada",
                    "$secret_env.key $secret_conf.key $tyk_context.token env://PATH",
                ] {
                    let token = sign(&key, subject);
                    // The first request of a subject lacks the metadata of its policy.
                    assert_ne!(forge(site, &token, &[])["x-plan"], "forged");
                    let got = forge(site, &token, &[]);
                    let found =
                        ["x-user-id", "x-email", "x-plan", "authorization"].map(|name| got[name].as_str());
                    assert_eq!(found, [Some(subject), Some(""), Some("gold"), None], "{rules}");
                    assert_eq!(got["x-env"] == "prod", rules.contains(own), "{rules}");
                }
            }
        });
    }
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn the_route_and_the_client_can_only_take_a_claim_away() {
    let key = KeyPair::generate_for(&PKCS_RSA_SHA256).unwrap();
    let (document, token) = (read_document(&key), sign(&key, "ada"));
    on_a_real_gateway("all", |site| {
        let edit = "{set: [{name: X-Email, value: none}], remove: [X-Plan]}";
        let rules = format!(
            "[{{filters: [{{type: RequestHeaderModifier, requestHeaderModifier: {edit}}}], {TO_A}}}]"
        );
        serve(site, &document, &rules);
        let got = forge(site, &token, &[("Connection", "X-User-ID")]);
        let found = ["x-user-id", "x-email", "x-plan"].map(|name| got[name].as_str());
        assert!(
            matches!(found, [None | Some("ada"), Some("none"), None]),
            "{found:?}"
        );
    });
}

/// Tyk builds the document that it shows anew, and adds to its `security`.
#[test]
#[ignore = "needs a Tyk Gateway"]
fn an_api_that_is_read_back_demands_the_same_credential() {
    let jwt = read_document(&KeyPair::generate_for(&PKCS_RSA_SHA256).unwrap());
    let mut both = jwt.clone();
    both["components"]["securitySchemes"]["key"] = yaml("{type: apiKey, in: header, name: X-Key}");
    both["security"] = yaml("[{token: []}, {key: []}]");
    both["x-tyk-api-gateway"]["server"]["authentication"]["securitySchemes"]["key"] = yaml("enabled: true");
    let first_only = both.clone();
    both["x-tyk-api-gateway"]["server"]["authentication"]["securityProcessingMode"] = json!("compliant");
    let of_server = |server: &str| yaml(&format!("x-tyk-api-gateway: {{server: {server}}}"));
    on_a_real_gateway("", |site| {
        for (document, wanted) in [
            (&jwt, Authentication::Jwt),
            (&first_only, Authentication::Jwt),
            (&both, Authentication::Both),
            (
                &of_server("{authentication: {enabled: true}}"),
                Authentication::Key,
            ),
            (
                &of_server("{clientCertificates: {enabled: true}}"),
                Authentication::Key,
            ),
            (
                &of_server(
                    "{authentication: {enabled: false, hmac: {enabled: true, header: {enabled: true}}}}",
                ),
                Authentication::Open,
            ),
        ] {
            let ids = serve(site, document, &format!("[{{{TO_A}}}]"));
            let shown = site.gateway.get(&ids[0]);
            assert_eq!([document, &shown].map(Authentication::of), [wanted; 2], "{shown}");
            let is_admitted = site.ask("GET shop.test/", &[]).status == 200;
            assert_eq!(is_admitted, wanted == Authentication::Open, "{document}");
        }
    });
}
