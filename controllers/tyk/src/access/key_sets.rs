//! Asks Tyk whether it can use the key set of a filter, and reads the answer. Pure: `controllers::key_sets` sends the requests.
//!
//! Tyk traces one request through a document that it does not store. A trace with a made-up token shows the error of Tyk's own
//! fetch, but that fetch has no time limit, and takes any JSON for an empty set. So a trace that only proxies the URL comes first.
//! A tenant chooses the URL, so nothing of either answer reaches a message.

use reconcile_kit::{Condition, ConditionStatus};
use routewright_crds::authentication::JwtAuthentication;
use serde_json::{Value, json};

use crate::translate::EXTENSION;

/// The type of a filter's condition.
pub const KEYS_AVAILABLE: &str = "KeysAvailable";

/// Tyk keeps a cache for each id, so all traces share one.
const TRACE_ID: &str = "routewright-key-set";
/// The header `{"alg":"RS256","kid":"none"}`, no claims and no signature. Tyk fetches the keys before it verifies.
const MADE_UP_TOKEN: &str = "eyJhbGciOiJSUzI1NiIsImtpZCI6Im5vbmUifQ.e30.AA";

/// The keys that a filter needs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeySource {
    url: String,
    /// The `kty` of its signing method.
    key_type: &'static str,
}

/// Why Tyk cannot verify tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyFault {
    UnknownHost,
    Unreachable,
    TimedOut,
    UntrustedCertificate,
    ErrorAnswer,
    UnreadableKeys,
    NoKeys,
}

impl KeySource {
    pub(crate) fn of(jwt: &JwtAuthentication) -> Self {
        let is_elliptic = jwt.signing_method.as_deref() == Some("ECDSA");
        Self {
            url: jwt.jwks_uri.clone(),
            key_type: if is_elliptic { "EC" } else { "RSA" },
        }
    }

    /// Builds the trace that passes a request on to the URL.
    pub(crate) fn build_direct_trace(&self) -> Option<Value> {
        let mut origin = reqwest::Url::parse(&self.url).ok()?;
        let path = origin.path().to_owned();
        origin.set_path("");
        let upstream = json!({"url": origin.as_str(), "enforceTimeout": {"enabled": true, "duration": "5s"}});
        let request = json!({"method": "GET", "path": path});
        Some(json!({"request": request, "oas": build_document(&upstream, &Value::Null)}))
    }

    /// Builds the trace in which Tyk fetches the keys as it does for a token.
    pub(crate) fn build_token_trace(&self) -> Value {
        let scheme = json!({
            "enabled": true,
            "header": {"enabled": true, "name": "Authorization"},
            "signingMethod": "rsa",
            "jwksURIs": [{"url": self.url, "cacheTimeout": "1s"}],
        });
        let authentication = json!({"enabled": true, "securitySchemes": {"token": scheme}});
        let mut document = build_document(&json!({"url": "http://unused.invalid"}), &authentication);
        if let Some(root) = document.as_object_mut() {
            let declared = json!({"type": "http", "scheme": "bearer", "bearerFormat": "JWT"});
            root.insert(
                "components".to_owned(),
                json!({"securitySchemes": {"token": declared}}),
            );
            root.insert("security".to_owned(), json!([{"token": []}]));
        }
        let request = json!({"method": "GET", "path": "/", "headers": {"Authorization": [MADE_UP_TOKEN]}});
        json!({"request": request, "oas": document})
    }

    /// Judges the answers to both traces.
    pub(crate) fn judge(&self, direct: &Value, with_token: &Value) -> Result<(), KeyFault> {
        let (logged, answer) = (find_logged_fault(with_token), ProviderAnswer::read(direct));
        match logged {
            None | Some(KeyFault::UnreadableKeys) if answer.status >= 400 => Err(KeyFault::ErrorAnswer),
            Some(fault) => Err(fault),
            // Only Tyk's own fetch follows a redirect.
            None if answer.status == 200 && answer.body.is_some_and(|set| !self.has_key(&set)) => {
                Err(KeyFault::NoKeys)
            }
            None => Ok(()),
        }
    }

    fn has_key(&self, set: &Value) -> bool {
        let mut keys = set.get("keys").and_then(Value::as_array).into_iter().flatten();
        keys.any(|key| key.get("kty").is_some_and(|found| found == self.key_type))
    }
}

fn build_document(upstream: &Value, authentication: &Value) -> Value {
    json!({
        "openapi": "3.0.3",
        "info": {"title": TRACE_ID, "version": "1.0.0"},
        "paths": {},
        EXTENSION: {
            "info": {"id": TRACE_ID, "name": TRACE_ID, "state": {"active": true}},
            "server": {"listenPath": {"value": "/", "strip": false}, "authentication": authentication},
            "upstream": upstream,
        },
    })
}

/// The response in the answer to a direct trace.
struct ProviderAnswer {
    /// 0 if the trace has none.
    status: u16,
    body: Option<Value>,
}

impl ProviderAnswer {
    fn read(trace: &Value) -> Self {
        let dump = trace.get("response").and_then(Value::as_str).unwrap_or_default();
        let (_, response) = dump.split_once("====== Response ======\n").unwrap_or_default();
        let (head, body) = response.split_once("\r\n\r\n").unwrap_or_default();
        Self {
            status: head
                .split(' ')
                .nth(1)
                .and_then(|code| code.parse().ok())
                .unwrap_or_default(),
            body: serde_json::from_str(body).ok(),
        }
    }
}

fn list_log_lines(trace: &Value) -> impl Iterator<Item = Value> {
    let lines = trace
        .get("logs")
        .and_then(Value::as_str)
        .unwrap_or_default()
        .lines();
    lines.filter_map(|line| serde_json::from_str(line).ok())
}

/// Whether Tyk gave up waiting in a direct trace. The trace with a token would then never end.
pub(crate) fn has_timed_out(direct: &Value) -> bool {
    ProviderAnswer::read(direct).status == 504
}

fn find_logged_fault(trace: &Value) -> Option<KeyFault> {
    list_log_lines(trace).find_map(|line| {
        let [message, error] =
            ["msg", "error"].map(|name| line.get(name).and_then(Value::as_str).unwrap_or_default());
        if message.starts_with("Invalid JWKS") || message.starts_with("Failed to fetch or decode JWKs") {
            return Some(KeyFault::UnreadableKeys);
        }
        // The error begins with the quoted URL.
        let (_, cause) = error.split_once("\": ").unwrap_or_default();
        let fault = if cause.contains("x509:") {
            KeyFault::UntrustedCertificate
        } else if cause.contains("lookup ") {
            KeyFault::UnknownHost
        } else {
            KeyFault::Unreachable
        };
        message
            .starts_with("JWKS endpoint resolution failed")
            .then_some(fault)
    })
}

impl KeyFault {
    fn describe(self) -> (&'static str, &'static str) {
        match self {
            Self::UnknownHost => ("UnknownHost", "cannot resolve the host; correct its name"),
            Self::Unreachable => (
                "Unreachable",
                "cannot connect; check the scheme, the port, the provider and the NetworkPolicies of Tyk's Pods",
            ),
            Self::TimedOut => (
                "TimedOut",
                "gets no answer within 5 s; check the provider and the NetworkPolicies of Tyk's Pods",
            ),
            Self::UntrustedCertificate => (
                "UntrustedCertificate",
                "does not trust the certificate; give Tyk the CA, by caConfigMapName for a managed one",
            ),
            Self::ErrorAnswer => (
                "ErrorAnswer",
                "gets an error; check the path, and that the provider serves its keys without a login",
            ),
            Self::UnreadableKeys => (
                "UnreadableKeys",
                "cannot read the answer; it must be a JSON key set without keys on the curves Ed448 and secp256k1",
            ),
            Self::NoKeys => (
                "NoKeys",
                "finds no key for the signingMethod; use jwks_uri from the issuer's configuration, and not that document itself",
            ),
        }
    }
}

/// The result of asking one Tyk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyCheck {
    Available,
    Failed(KeyFault),
    /// Tyk itself did not answer.
    NotAsked,
}

/// Returns the condition for the checks in every Tyk that uses a filter; `None` without any.
pub(crate) fn report_checks(checks: &[KeyCheck]) -> Option<Condition> {
    for check in checks {
        if let KeyCheck::Failed(fault) = check {
            let (reason, why) = fault.describe();
            let message =
                format!("spec.jwt.jwksURI: Tyk {why}. Valid tokens get 401 once its cached keys expire");
            return Some(Condition::new(KEYS_AVAILABLE, false, reason, message));
        }
    }
    if checks.contains(&KeyCheck::NotAsked) {
        let message = "Tyk could not be asked; see the status of the routes that name this filter";
        return Some(Condition::new(
            KEYS_AVAILABLE,
            ConditionStatus::Unknown,
            "NotChecked",
            message,
        ));
    }
    (!checks.is_empty())
        .then(|| Condition::new(KEYS_AVAILABLE, true, "Fetched", "Tyk can fetch and read the keys"))
}
