//! Reads which clients a policy can let into an API. `authentication` knows Tyk's rule for the kind of credential.

use std::sync::Arc;

use serde_json::Value;

use super::{
    authentication::{Authentication, list_jwt_policies},
    schemes::{SchemeKind, Schemes, is_enabled, read, read_list},
};
use crate::translate::limits::FILTER_POLICY;

/// The clients that an API lets in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admitted {
    /// All clients, without a key or a token.
    Open,
    /// Those with a key.
    Keys,
    /// Those with a password, a signature or a token of OAuth. Their sessions take the policies of keys.
    OtherSessions,
    /// Those with a JWT. The document names these policies.
    Tokens(Arc<[String]>),
    /// Those with a JWT, under the policy of an AuthenticationFilter.
    FilterTokens,
    /// Those with a JWT and those with a key, or with both.
    Mixed,
}

/// The clients of a policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PolicyKind {
    /// Keys, and the other sessions that Tyk stores in advance.
    Keys,
    /// JWTs.
    Tokens,
}

impl Admitted {
    /// Reads the document of a definition or of an API.
    pub fn of(document: &Value) -> Self {
        match Authentication::of(document) {
            Authentication::Open => Self::Open,
            Authentication::Both => Self::Mixed,
            // A client certificate alone gives no session, so no policy applies.
            Authentication::Key if !Schemes::of(document).is_enabled() => Self::Open,
            Authentication::Key if takes_plain_keys(document) => Self::Keys,
            Authentication::Key => Self::OtherSessions,
            Authentication::Jwt => {
                let mut named = list_jwt_policies(document);
                named.extend(list_scope_policies(document));
                if named.iter().any(|id| id.starts_with(FILTER_POLICY)) {
                    return Self::FilterTokens;
                }
                Self::Tokens(named.into_iter().map(str::to_owned).collect())
            }
        }
    }

    /// Returns the kind of SecurityPolicy that opens the API.
    pub fn kind(&self) -> Option<PolicyKind> {
        match self {
            Self::Keys | Self::OtherSessions => Some(PolicyKind::Keys),
            Self::Tokens(_) => Some(PolicyKind::Tokens),
            Self::Open | Self::FilterTokens | Self::Mixed => None,
        }
    }
}

/// Lists the policies that the JWT scheme gives for scopes.
fn list_scope_policies(document: &Value) -> impl Iterator<Item = &str> {
    let scheme = Schemes::of(document).find_active(SchemeKind::Jwt);
    let scopes = scheme.map(|scheme| read(scheme.settings, &["scopes"]));
    let entries = scopes
        .into_iter()
        .flat_map(|scopes| read_list(scopes, "scopeToPolicyMapping"));
    entries.filter_map(|entry| read(entry, &["policyId"]).as_str())
}

/// Whether a key alone passes. Tyk heeds the first entry of `security`, or any of them in its compliant mode.
fn takes_plain_keys(document: &Value) -> bool {
    let schemes = Schemes::of(document);
    let mut takes_keys = schemes.requirements.iter().map(|names| {
        let mut required = names.iter().map(|name| schemes.find(name));
        !required.any(|one| {
            is_enabled(one.settings) && matches!(one.kind(), SchemeKind::Basic | SchemeKind::OAuth)
        })
    });
    if schemes.is_compliant {
        return takes_keys.any(|does| does);
    }
    !schemes.has_own_method() && takes_keys.next().unwrap_or(true)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::translate::EXTENSION;

    fn admit(security: Value, mut settings: Value) -> Admitted {
        settings["enabled"] = json!(true);
        Admitted::of(&json!({
            "components": {"securitySchemes": {
                "key": {"type": "apiKey", "in": "header", "name": "Authorization"},
                "basic": {"type": "http", "scheme": "basic"},
                "token": {"type": "http", "scheme": "bearer", "bearerFormat": "JWT"},
            }},
            "security": security,
            EXTENSION: {"server": {"authentication": settings}},
        }))
    }

    #[test]
    fn no_policy_applies_to_an_api_that_only_demands_a_client_certificate() {
        let document = json!({EXTENSION: {"server": {"clientCertificates": {"enabled": true}}}});
        assert_eq!(Admitted::of(&document), Admitted::Open);
    }

    #[test]
    fn a_key_passes_only_where_no_other_credential_is_needed() {
        let on = json!({"enabled": true});
        let both = json!({"securitySchemes": {"key": on, "basic": on}});
        let compliant =
            json!({"securitySchemes": {"key": on, "basic": on}, "securityProcessingMode": "compliant"});
        let signed = json!({"securitySchemes": {"key": on}, "hmac": on});
        for (security, settings, wanted) in [
            (json!([{"key": []}, {"basic": []}]), &both, Admitted::Keys),
            (
                json!([{"basic": []}, {"key": []}]),
                &both,
                Admitted::OtherSessions,
            ),
            (json!([{"basic": [], "key": []}]), &both, Admitted::OtherSessions),
            (json!([{"basic": []}, {"key": []}]), &compliant, Admitted::Keys),
            (json!([{"key": []}]), &signed, Admitted::OtherSessions),
        ] {
            assert_eq!(
                admit(security.clone(), settings.clone()),
                wanted,
                "{security} {settings}"
            );
        }
    }

    #[test]
    fn the_policy_of_a_filter_shows_in_the_defaults_or_in_a_scope() {
        let by_scope = |id| json!({"enabled": true, "scopes": {"scopeToPolicyMapping": [{"scope": "read", "policyId": id}]}});
        let by_default = |id| json!({"enabled": true, "defaultPolicies": [id]});
        let own = Admitted::Tokens(["users".to_owned()].into());
        for (id, wanted) in [("routewright-filter-1", Admitted::FilterTokens), ("users", own)] {
            for scheme in [by_scope(id), by_default(id)] {
                let settings = json!({"securitySchemes": {"token": scheme}});
                assert_eq!(admit(json!([{"token": []}]), settings), wanted);
            }
        }
    }
}
