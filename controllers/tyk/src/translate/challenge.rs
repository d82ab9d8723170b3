//! Makes the refusals of a JWT filter follow RFC 6750, by `errorOverrides`. Checks no token.
//!
//! Tyk applies a rule to its own error if the flag or the message fits, and never applies a rule with a flag to a backend's
//! answer. So every rule here has a flag.

use serde_json::{Value, json};

use super::{api::Refusal, edit::JsonMap, grpc, middleware::find_overrides};
use crate::verdict::{ApiPlan, ranked::Role};

const CHALLENGE: &str = "WWW-Authenticate";
/// The flag of an unknown API key. No JWT causes it, so only the message of its rule counts.
const BY_MESSAGE: &str = "AKI";

/// The status of a refusal, and the end of its challenge.
#[derive(Clone, Copy)]
struct BearerError {
    status: u16,
    attribute: &'static str,
}

const NO_TOKEN: BearerError = BearerError {
    status: 401,
    attribute: "",
};
const INVALID_TOKEN: BearerError = BearerError {
    status: 401,
    attribute: r#", error="invalid_token""#,
};
const INSUFFICIENT_SCOPE: BearerError = BearerError {
    status: 403,
    attribute: r#", error="insufficient_scope""#,
};

/// Tyk's status, flag and message, and the answer. The first rule that fits counts.
#[rustfmt::skip]
const RULES: [(&str, &str, Option<&str>, BearerError); 5] = [
    ("400", "AMF", None, NO_TOKEN),
    // A required claim
    ("401", BY_MESSAGE, Some("^Key not authorized: (?:custom )?claim "), INSUFFICIENT_SCOPE),
    // The times, the issuer or the audience
    ("401", "TCV", Some("^Key (?:not authorized|has expired)"), INVALID_TOKEN),
    // The form, the signature or the subject
    ("403", "TKI", Some("^(?:no suitable claims for|found an empty) user ID"), INVALID_TOKEN),
    // The scopes
    ("403", BY_MESSAGE, Some("^key not authorized: no (?:matching policy found|scope or policy)"), INSUFFICIENT_SCOPE),
];

/// Adds the rules to an API that checks the JWTs of a filter. They follow a definition's rules for single errors, and precede
/// those for a whole status.
pub(super) fn apply_challenges(extension: &mut JsonMap, plan: &ApiPlan) -> Result<(), Refusal> {
    let filter = plan.base.as_ref().and_then(|base| base.filter.as_ref());
    if filter.is_none_or(|filter| filter.spec.jwt.is_none()) {
        return Ok(());
    }
    let role = plan.ranked.as_ref().map(|ranked| &ranked.role);
    let is_grpc = matches!(role, Some(Role::Leaf(leaf)) if leaf.grpc.is_some());
    for (code, flag, message, error) in RULES {
        let mut matcher = JsonMap::from_iter([("flag".to_owned(), flag.into())]);
        matcher.extend(message.map(|pattern| ("messagePattern".to_owned(), pattern.into())));
        let rules = find_overrides(extension, code)?;
        let general = rules
            .iter()
            .position(|rule| rule.get("match").is_none_or(Value::is_null));
        let rule = json!({"match": matcher, "response": build_response(error, is_grpc)});
        rules.insert(general.unwrap_or(rules.len()), rule);
    }
    Ok(())
}

fn build_response(error: BearerError, is_grpc: bool) -> Value {
    if is_grpc {
        return grpc::build_refusal(error.status);
    }
    let headers = json!({
        CHALLENGE: format!(r#"Bearer realm="api"{}"#, error.attribute),
        // A page of an allowed origin could not read the challenge otherwise.
        "Access-Control-Expose-Headers": CHALLENGE,
    });
    json!({"statusCode": error.status, "headers": headers})
}
