//! The scopes of an operation: behind which ways to an API Tyk's OpenAPI router still finds the operation.

use k8s_openapi::ByteString;
use rcgen::{KeyPair, PKCS_RSA_SHA256, SigningKey as _};
use serde_json::{Value, json};

use super::{
    api::{Api, load, on, url},
    hops::{SALE, dotted},
    versions::versioned,
};
use crate::{Backends, Case, gateway::Gateway};

const NO_PERCENT: &str = "/sale{p:/|$}";

fn sign_token(key: &KeyPair, scope: &str) -> String {
    let encode = |bytes: Vec<u8>| {
        let standard = json!(ByteString(bytes));
        let standard = standard.as_str().unwrap().trim_end_matches('=');
        standard.replace('+', "-").replace('/', "_")
    };
    let claims = json!({"sub": scope, "scope": scope, "exp": 4_000_000_000_u64});
    let parts = [json!({"alg": "RS256", "typ": "JWT"}), claims];
    let signed = parts.map(|part| encode(part.to_string().into_bytes())).join(".");
    format!("Bearer {signed}.{}", encode(key.sign(signed.as_bytes()).unwrap()))
}

/// An API at `/sale` that takes any valid token, and needs the scope `admin` for `DELETE /{id}`.
fn scoped(api: Api, key: &KeyPair, servers: &[&str]) -> Api {
    let token = json!({
        "enabled": true, "header": {"enabled": true, "name": "Authorization"}, "signingMethod": "rsa",
        "source": ByteString(key.public_key_pem().into_bytes()), "identityBaseField": "sub", "defaultPolicies": ["scoped"],
    });
    let schemes = json!({"token": token, "scopes": {"enabled": true, "scopeCheck": on()}});
    let mut api = api
        .listen("/sale", false)
        .operation("/{id}", "delete", "remove", json!({"scopeCheck": on()}))
        .with(json!({"server": {"authentication": {"enabled": true, "securitySchemes": schemes}}}));
    let flow = json!({"tokenUrl": "https://login.test/token", "scopes": {"admin": ""}});
    api.0["components"] = json!({"securitySchemes": {
        "token": {"type": "http", "scheme": "bearer", "bearerFormat": "JWT"},
        "scopes": {"type": "oauth2", "flows": {"clientCredentials": flow}},
    }});
    api.0["security"] = json!([{"token": []}]);
    let item = &mut api.0["paths"]["/{id}"];
    item["delete"]["security"] = json!([{"scopes": ["admin"]}]);
    if !servers.is_empty() {
        let variables = json!({"hop": {"default": "a"}, "leaf": {"default": "a"}});
        let server = |url: &&str| match url.contains('{') {
            true => json!({"url": url, "variables": variables}),
            false => json!({"url": url}),
        };
        item["servers"] = servers.iter().map(server).collect();
    }
    api
}

/// Gives the tokens access to these APIs.
fn grant(gateway: &Gateway, ids: &[&str]) {
    let rights = ids
        .iter()
        .map(|id| (*id, json!({"api_id": id, "versions": ["Default"]})));
    let policy = json!({
        "id": "scoped", "org_id": "org1", "active": true, "rate": 1000, "per": 1, "quota_max": -1,
        "access_rights": rights.collect::<Value>(),
    });
    gateway.control("POST", "/tyk/policies", policy.to_string().as_bytes());
}

pub(super) fn raw_scopes_need_the_openapi_router(backends: &Backends) -> Case {
    let key = KeyPair::generate_for(&PKCS_RSA_SHA256).unwrap();
    let backend = url(&backends.a);
    let inner = |id, servers: &[&str]| scoped(Api::internal(id, &backend), &key, servers);
    let by_version = |id, leaf| {
        versioned(
            Api::site(id, &backend),
            "rw:none",
            "rw-leaf",
            &[("rw-leaf", leaf)],
        )
    };
    let mut apis = vec![
        scoped(Api::site("scope", &backend), &key, &[]),
        inner("scope-bare", &[]),
        inner("scope-upper", &["/sale", "/SCOPE-{hop}/rw-{leaf}/sale"]),
        inner("scope-lower", &["/sale", "/scope-{hop}/rw-{leaf}/sale"]),
        Api::site("scope-hop", "tyk://scope-bare").listen(NO_PERCENT, false),
        by_version("scope-version", "scope-bare"),
        by_version("scope-servers", "scope-upper"),
    ];
    apis.extend(dotted("scope-lost", NO_PERCENT, "scope-bare", "scope-bare"));
    apis.extend(dotted("scope-found", NO_PERCENT, "scope-upper", "scope-upper"));
    apis.extend(dotted("scope-case", NO_PERCENT, "scope-lower", "scope-lower"));
    apis.extend(dotted("scope-cut", SALE, "scope-upper", "scope-upper"));
    let [read, admin] = ["read", "admin"].map(|scope| sign_token(&key, scope));
    Case::new([], move |gateway| {
        grant(gateway, &["scope", "scope-bare", "scope-upper", "scope-lower"]);
        load(gateway, &apis);
        let delete = |id: &str, path, token: &str| {
            let headers = [("Host", &*format!("{id}.test")), ("Authorization", token)];
            gateway.ask_with("DELETE", path, &headers).status
        };
        // Each 200 is a deletion without the scope.
        let paths = ["/sale/7", "/sale/a%20b", "/sale/a%2Fb", "/sale/7%25", "/sale/7/"];
        for (id, wanted) in [
            ("scope", [403, 403, 403, 403, 200]),
            ("scope-version", [403, 403, 403, 403, 200]),
            ("scope-servers", [403, 403, 403, 403, 200]),
            ("scope-hop", [200, 200, 200, 500, 200]),
            ("scope-lost", [200, 200, 200, 500, 200]),
            // The recorded target is decoded, and spells the id as the upstream does.
            ("scope-found", [403, 403, 200, 500, 200]),
            ("scope-case", [200, 200, 200, 500, 200]),
            // A listen path that strips a percent sign takes the start of the target with it.
            ("scope-cut", [403, 403, 200, 200, 200]),
        ] {
            assert_eq!(paths.map(|path| delete(id, path, &read)), wanted, "{id}");
            assert_eq!(delete(id, "/sale/7", &admin), 200, "{id}");
        }
        let forged = format!(
            "{}.{}",
            admin.rsplit_once('.').unwrap().0,
            read.rsplit_once('.').unwrap().1
        );
        assert_eq!(
            ["", &forged].map(|token| delete("scope", "/sale/7", token)),
            [400, 403]
        );
    })
}
