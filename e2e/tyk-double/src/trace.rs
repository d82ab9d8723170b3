//! `POST /tyk/debug`, as far as it shows whether a key set can be fetched. Any other trace gets 400.

use std::net::SocketAddr;

use serde_json::{Value, json};

use crate::{document::text, jwks, reply::Reply, url::Url};

pub(crate) fn answer(body: &[u8]) -> Reply {
    let trace: Value = serde_json::from_slice(body).unwrap_or_default();
    let extension = trace.pointer("/oas/x-tyk-api-gateway").unwrap_or(&Value::Null);
    let keys = text(
        extension,
        "/server/authentication/securitySchemes/token/jwksURIs/0/url",
    );
    let upstream = text(extension, "/upstream/url").trim_end_matches('/');
    if upstream.is_empty() {
        return Reply::error(400, "Spec field is missing");
    }
    let (response, logs) = if keys.is_empty() {
        let response = fetch(&format!("{upstream}{}", text(&trace, "/request/path")));
        (
            response.unwrap_or_else(|| "HTTP/1.1 500\r\n\r\n".to_owned()),
            Value::Null,
        )
    } else {
        ("HTTP/1.1 403\r\n\r\n".to_owned(), log_fetch(keys))
    };
    let response = format!("====== Request ======\n\n====== Response ======\n{response}");
    Reply::json(
        200,
        json!({"message": "ok", "response": response, "logs": logs.to_string()}),
    )
}

/// Any host but a loopback address counts as unreachable, so that no test asks DNS.
fn fetch(url: &str) -> Option<String> {
    let address: SocketAddr = Url::parse(url)?.authority.parse().ok()?;
    address.ip().is_loopback().then(|| jwks::fetch_response(url))?
}

fn log_fetch(url: &str) -> Value {
    let Some(response) = fetch(url) else {
        let error = format!("Get \"{url}\": connection refused");
        return json!({"msg": "JWKS endpoint resolution failed", "error": error});
    };
    if jwks::read_body(&response).is_none() {
        return json!({"msg": "Invalid JWKS retrieved from endpoint"});
    }
    Value::Null
}
