//! The rows with JWTs: a key set on loopback, one token, and the same checks as a filter and as hand-written documents.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

use serde_json::{Value, json};

use crate::base::error::{IoContext, Result};
use crate::base::jwt::SignedToken;

/// The root key of a document that is a policy.
pub(super) const POLICY: &str = "x-tyk-policy";
const ISSUER: &str = "https://login.bench.test";
/// Requests a second that no run reaches, so that Tyk counts each one and refuses none.
const RATE: u32 = 1_000_000;

/// The server of the key set lives until the process ends.
pub(super) struct Issuer {
    jwks_uri: String,
    /// The header of a request with a valid token.
    pub(super) header: (&'static str, &'static str),
}

impl Issuer {
    pub(super) fn start() -> Result<Self> {
        let claims = json!({"iss": ISSUER, "aud": "shop", "sub": "ada", "exp": 4_000_000_000_u64});
        let SignedToken { key_set, credential } = SignedToken::new(claims)?;
        let listener = TcpListener::bind("127.0.0.1:0").at("bind", "127.0.0.1")?;
        let jwks_uri = format!("http://{}/keys", listener.local_addr().at("bind", "127.0.0.1")?);
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let mut head = BufReader::new(&stream).lines().map_while(std::io::Result::ok);
                if head.any(|line| line.is_empty()) {
                    drop(write!(
                        stream,
                        "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{key_set}"
                    ));
                }
            }
        });
        let header = ("Authorization", &*credential.leak());
        Ok(Self { jwks_uri, header })
    }

    /// Builds the spec of an AuthenticationFilter.
    pub(super) fn describe_filter(&self) -> Value {
        json!({"jwt": {
            "issuer": ISSUER, "audiences": ["shop"], "jwksURI": self.jwks_uri,
            "claimsToHeaders": [{"claim": "sub", "header": "X-User"}], "limit": {"rate": RATE, "per": 1},
        }})
    }

    /// Gives a hand-written API the checks of that filter. Returns the API and its policy.
    pub(super) fn protect(&self, id: &str, mut api: Value) -> [Value; 2] {
        let scheme = json!({
            "enabled": true, "header": {"enabled": true, "name": "Authorization"}, "signingMethod": "rsa",
            "jwksURIs": [{"url": self.jwks_uri}], "allowedIssuers": [ISSUER], "allowedAudiences": ["shop"],
            "identityBaseField": "sub", "defaultPolicies": [id],
        });
        let header = json!({"name": "X-User", "value": "$tyk_context.jwt_claims_sub"});
        let global = json!({"contextVariables": {"enabled": true}, "transformRequestHeaders": {"enabled": true, "add": [header]}});
        let declared = json!({"type": "http", "scheme": "bearer", "bearerFormat": "JWT"});
        let authentication =
            json!({"enabled": true, "stripAuthorizationData": true, "securitySchemes": {"token": scheme}});
        for (parent, name, value) in [
            ("", "components", json!({"securitySchemes": {"token": declared}})),
            ("", "security", json!([{"token": []}])),
            ("/x-tyk-api-gateway", "middleware", json!({"global": global})),
            ("/x-tyk-api-gateway/server", "authentication", authentication),
        ] {
            if let Some(fields) = api.pointer_mut(parent).and_then(Value::as_object_mut) {
                fields.insert(name.to_owned(), value);
            }
        }
        let rights = json!({id: {"api_id": id, "versions": ["Default"]}});
        let policy = json!({"id": id, "active": true, "rate": RATE, "per": 1, "quota_max": -1, "access_rights": rights});
        [api, json!({POLICY: policy})]
    }
}
