//! Writes the required claims of a filter as Tyk's checks, and finds the filters that require too little. Pure.

use routewright_crds::authentication::{JwtAuthentication, RequiredClaim};
use serde_json::{Value, json};

use crate::objects::authentication_filter::{CLIENT_CLAIMS, requires_value, split_claim_name};

/// Lists a text, and the Boolean or number that it spells.
fn list_meanings(text: &str) -> impl Iterator<Item = Value> {
    let typed = serde_json::from_str(text).ok();
    let typed = typed.filter(|value: &Value| value.is_boolean() || value.is_i64());
    std::iter::once(Value::from(text)).chain(typed)
}

/// Spells the keys that lead to a claim so that Tyk finds that claim and no other.
///
/// Tyk demands valid JSONPath, and then reads the same text as a query of GJSON. Only the latter can escape a character, and its
/// wildcard `?` would let `shop_api` pass for `shop-api`. So the escaped keys stand where JSONPath sees a regular expression in a
/// filter. GJSON sees an object with three members there, and takes the one named `v`.
fn spell_path(keys: &[String]) -> String {
    let mut path = String::new();
    for key in keys {
        path.extend((!path.is_empty()).then_some('.'));
        for character in key.chars() {
            path.extend((!character.is_ascii_alphanumeric() && character != '_').then_some('\\'));
            path.push(character);
        }
    }
    if path.contains('\\') {
        format!(r#"{{_[?(@=~ /]],"v":{path},_[((]/)].}}.v"#)
    } else {
        path
    }
}

/// Lists Tyk's checks of one valid claim, by the claim's path.
pub(super) fn list_checks(claim: &RequiredClaim) -> Vec<(String, Value)> {
    let path = spell_path(&split_claim_name(&claim.name).unwrap_or_default());
    let required = json!({"type": "required"});
    match (&claim.one_of, &claim.contains) {
        (Some(values), _) => {
            let values: Value = values.iter().flat_map(|text| list_meanings(text)).collect();
            vec![(path, json!({"type": "exact_match", "allowedValues": values}))]
        }
        // In a text, Tyk would find `admin` in `no-admin`. Only a list has a first entry.
        (None, Some(values)) => vec![
            (format!("{path}.0"), required),
            (path, json!({"type": "contains", "allowedValues": values})),
        ],
        (None, None) => vec![(path, required)],
    }
}

/// An issuer that all customers of a service share, and that lets each of them get a token for any audience.
struct SharedIssuer {
    issuer: &'static str,
    /// The claims that tell its customers apart; the first is the usual one.
    claims: &'static [&'static str],
    admits: &'static str,
}

const SHARED_ISSUERS: [SharedIssuer; 3] = [
    SharedIssuer {
        issuer: "https://token.actions.githubusercontent.com",
        claims: &[
            "repository",
            "repository_id",
            "repository_owner",
            "repository_owner_id",
            "enterprise",
            "enterprise_id",
            "actor",
            "actor_id",
            "sub",
            "workflow_ref",
            "job_workflow_ref",
        ],
        admits: "every workflow on GitHub",
    },
    SharedIssuer {
        issuer: "https://gitlab.com",
        claims: &[
            "project_path",
            "project_id",
            "namespace_path",
            "namespace_id",
            "sub",
        ],
        admits: "every pipeline on GitLab",
    },
    SharedIssuer {
        issuer: "https://accounts.google.com",
        claims: &["hd", "email", "sub"],
        admits: "every Google account",
    },
];

/// Explains that a filter admits clients which its author probably does not know.
pub(crate) fn find_strangers(jwt: &JwtAuthentication) -> Option<String> {
    let (admits, claim) = match SHARED_ISSUERS.iter().find(|shared| shared.issuer == jwt.issuer) {
        Some(shared) if requires_value(jwt, shared.claims) => return None,
        Some(shared) => (shared.admits, *shared.claims.first()?),
        None if admits_realm(jwt) => ("every client of a Keycloak realm, by the audience account", "azp"),
        None => return None,
    };
    Some(format!(
        "spec.jwt.requiredClaims: the filter admits {admits}; add an entry such as {{name: {claim}, oneOf: […]}}"
    ))
}

/// Keycloak gives the audience `account`, its default roles and its default scopes to all clients of a realm.
fn admits_realm(jwt: &JwtAuthentication) -> bool {
    const COMMON: [&str; 5] = [
        "openid",
        "profile",
        "email",
        "offline_access",
        "uma_authorization",
    ];
    let claims = jwt.required_claims.iter().flatten();
    let mut lists = claims
        .filter_map(|claim| claim.contains.as_ref())
        .chain(jwt.scopes.iter().map(|scopes| &scopes.any_of));
    jwt.audiences.iter().any(|audience| audience == "account")
        && !requires_value(jwt, &CLIENT_CLAIMS)
        && !requires_value(jwt, &["sub"])
        && !lists.any(|values| values.iter().all(|value| !COMMON.contains(&value.as_str())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_that_admits_a_realm_or_all_of_github_is_found() {
        const GITHUB: &str = "issuer: 'https://token.actions.githubusercontent.com', audiences: [shop]";
        const REALM: &str = "issuer: 'https://login.example.com', audiences: [shop, account]";
        for (provider, more, admits) in [
            (GITHUB, "", Some("GitHub")),
            (GITHUB, "requiredClaims: [{name: repository}]", Some("GitHub")),
            (
                GITHUB,
                "requiredClaims: [{name: ref, oneOf: [refs/heads/main]}]",
                Some("GitHub"),
            ),
            (GITHUB, "requiredClaims: [{name: repository, oneOf: [a/b]}]", None),
            (REALM, "requiredClaims: [{name: exp}]", Some("Keycloak")),
            (REALM, "scopes: {anyOf: [orders, email]}", Some("Keycloak")),
            (REALM, "scopes: {anyOf: [orders]}", None),
            (REALM, "requiredClaims: [{name: azp, oneOf: [web]}]", None),
            (
                REALM,
                "requiredClaims: [{name: resource_access.shop.roles, contains: [buyer]}]",
                None,
            ),
            ("issuer: 'https://login.example.com', audiences: [shop]", "", None),
        ] {
            let jwt = serde_saphyr::from_str(&format!("{{jwksURI: x, {provider}, {more}}}")).unwrap();
            let found = find_strangers(&jwt);
            assert_eq!(found.is_some(), admits.is_some(), "{provider} {more}");
            assert!(
                found
                    .zip(admits)
                    .is_none_or(|(message, word)| message.contains(word))
            );
        }
    }
}
