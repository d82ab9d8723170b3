//! Edits of sound documents, each with the finding that it must cause.

use proptest::prelude::*;
use serde_json::{Value, json};

use super::inspect;

const KEY: &str = "
components: {securitySchemes: {key: {type: apiKey, in: header, name: Authorization}}}
security: [{key: []}]
x-tyk-api-gateway: {server: {authentication: {enabled: true, securitySchemes: {key: {enabled: true}}}}}";

const JWT: &str = "
components: {securitySchemes: {token: {type: http, scheme: bearer, bearerFormat: JWT}, key: {type: apiKey, in: query, name: k}}}
security: [{token: []}]
paths: {/a: {get: {operationId: list}}}
x-tyk-api-gateway:
  middleware: {operations: {list: {scopeCheck: {enabled: true}}}}
  server:
    authentication:
      enabled: true
      securitySchemes:
        token:
          enabled: true
          header: {enabled: true, name: Authorization}
          signingMethod: rsa
          jwksURIs: [{url: 'https://hunter2.test/keys'}]
          allowedAudiences: [hunter2]
          customClaimValidation: {role: {type: contains, allowedValues: [hunter2]}}";

const KEY_SETS: &str = "jwksURIs: [{url: 'https://hunter2.test/keys'}]";
const SIGNATURE: &str = "rsa\n          jwksURIs: [{url: 'https://hunter2.test/keys'}]";
const SCHEMES: &str = "      securitySchemes:\n";

fn edit(document: &str, edits: &[(&str, &str)]) -> Value {
    let text = edits.iter().fold(document.to_owned(), |text, (old, new)| {
        assert!(text.contains(old), "{old}");
        text.replacen(old, new, 1)
    });
    serde_saphyr::from_str(&text).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

#[track_caller]
fn assert_slip(document: &str, edits: &[(&str, &str)], part: &str) {
    let found = inspect(&edit(document, edits));
    assert!(
        found.slips.iter().any(|slip| slip.contains(part)),
        "{edits:?}: {found:#?}"
    );
    assert!(!format!("{found:?}").contains("hunter2"), "{found:#?}");
}

#[track_caller]
fn assert_accepted(document: &str, edits: &[(&str, &str)], warning: Option<&str>) {
    let found = inspect(&edit(document, edits));
    let is_warned = match warning {
        Some(part) => found.warnings.iter().any(|one| one.contains(part)),
        None => found.warnings.is_empty(),
    };
    assert!(found.slips.is_empty() && is_warned, "{edits:?}: {found:#?}");
}

#[test]
fn a_misspelt_or_misplaced_key_of_the_authentication_is_a_slip() {
    for (old, new, part) in [
        (
            "authentication:",
            "authentification:",
            "server.authentification: Tyk does not know this key; write authentication",
        ),
        ("authentication:", "auth:", "server.auth: "),
        (
            "authentication:",
            "access:",
            "does not read the securitySchemes below it",
        ),
        (
            "server:\n    authentication:",
            "authentication:",
            "x-tyk-api-gateway.authentication: Tyk does not read this key",
        ),
        (
            "server:",
            "upstream:",
            "upstream.authentication.securitySchemes: ",
        ),
        ("server:", "sever:", "x-tyk-api-gateway.sever: "),
        ("x-tyk-api-gateway", "x-tyk-gateway", "x-tyk-gateway: "),
        ("allowedAudiences", "allowedAudience", "write allowedAudiences"),
        ("allowedAudiences", "allowed_audiences", "write allowedAudiences"),
        ("allowedAudiences", "audience", "write allowedAudiences"),
        (
            "    allowedAudiences: [hunter2]\n          custom",
            "allowedAudiences: [hunter2]\n      custom",
            "authentication.allowedAudiences: ",
        ),
        ("allowedValues", "alowedValues", "role.alowedValues: "),
        (
            "{role: ",
            "{team: {type: contains, alowedValues: [hunter2]}, role: ",
            "team.alowedValues: ",
        ),
        (
            "{enabled: true, name: Authorization}",
            "{enabled: true}\n          name: X-Token",
            "token.name: ",
        ),
        ("      enabled: true\n", "", "authentication.enabled: is missing"),
        (
            "signingMethod",
            "allowedaudiences: []\n          signingMethod",
            "Tyk takes two keys here",
        ),
        ("security:", "securty:", "securty: "),
        ("scopeCheck", "scopesCheck", "list.scopesCheck: "),
        ("{list:", "{lsit:", "operations.lsit: "),
        (
            "{list:",
            "{jtiValidation: {enabled: true}, list:",
            "operations.jtiValidation: ",
        ),
        (
            "server:",
            "info: {state: {allowedIssuers: [hunter2]}}\n  server:",
            "state.allowedIssuers: ",
        ),
        (
            "server:",
            "server:\n    clientCertificates: {allowlist: [hunter2]}",
            "clientCertificates.enabled: ",
        ),
    ] {
        assert_slip(JWT, &[(old, new)], part);
    }
}

const SCOPES: &str = "
components: {securitySchemes: {token: {type: http, scheme: bearer, bearerFormat: JWT}, scopes: {type: oauth2}}}
security: [{token: []}]
paths:
  /a:
    put: {operationId: edit, security: [{scopes: [admin]}]}
    delete: {operationId: editAll, security: [{scopes: [admin]}]}
x-tyk-api-gateway:
  middleware: {operations: {editAll: {scopeCheck: {enabled: true}}, edit: {scopeCheck: {enabled: true}}}}
  server:
    authentication:
      enabled: true
      securitySchemes:
        scopes: {enabled: true, scopeCheck: {enabled: true}}
        token: {enabled: true, header: {enabled: true, name: Authorization}, signingMethod: hmac, source: c2VjcmV0}";

#[test]
fn the_check_of_a_sibling_or_of_the_scheme_excuses_no_slip_of_an_operation() {
    let check = "scopeCheck: {enabled: true}";
    for (old, new, part) in [
        ("scopeCheck", "scopeChek", "editAll.scopeChek: "),
        ("scopeCheck", "scope_check", "editAll.scope_check: "),
        (
            check,
            "allow: {scopeCheck: {enabled: true}}",
            "allow.scopeCheck: ",
        ),
        ("operations", "operation", "middleware.operation: "),
        ("middleware", "midleware", "midleware: "),
        ("edit, security", "edit, securty", "put.securty: "),
        ("true, scopeCheck", "true, scopeChek", "scopes.scopeChek: "),
    ] {
        assert_slip(SCOPES, &[(old, new)], part);
    }
    let twice = format!("{check}, scopeChek: {{enabled: true}}");
    assert_accepted(SCOPES, &[(check, &twice)], Some("editAll.scopeChek: "));
}

#[test]
fn the_check_of_one_key_excuses_no_slip_of_another() {
    for (check, slip) in [
        ("enableClientCertificate: true", "enableClientCertifcate: true"),
        (
            "signatureValidation: {enabled: true}",
            "signatureValidaton: {enabled: true}",
        ),
    ] {
        let key = "{type: apiKey, in: header, name: Authorization}";
        let schemes = format!("{{a: {{enabled: true, {check}}}, b: {{enabled: true, {slip}}}}}");
        let document = format!(
            "security: [{{a: [], b: []}}]\ncomponents: {{securitySchemes: {{a: {key}, b: {key}}}}}\n\
             x-tyk-api-gateway: {{server: {{authentication: {{enabled: true, securitySchemes: {schemes}}}}}}}"
        );
        assert_slip(
            &document,
            &[],
            &format!("b.{}: ", slip.split_once(':').unwrap().0),
        );
    }
}

#[test]
fn scopes_with_only_one_of_their_two_switches_get_a_warning() {
    let (own, shared) = (
        "scopeCheck: {enabled: true}",
        "scopes: {enabled: true, scopeCheck: {enabled: true}}",
    );
    assert_accepted(SCOPES, &[], None);
    assert_accepted(SCOPES, &[(own, "scopeCheck: {enabled: false}")], None);
    assert_accepted(
        SCOPES,
        &[(own, "")],
        Some("operations.editAll: has no scopeCheck"),
    );
    assert_accepted(
        SCOPES,
        &[(shared, "")],
        Some("securitySchemes.scopes: has no scopeCheck"),
    );
}

#[test]
fn a_check_under_the_name_of_a_claim_or_of_another_product_is_a_slip() {
    let keys = "aud AUD audiences validAudiences requiredAudience expected_aud iss issuer trusted-issuers expectedIss \
                requiredClaims requiredScopes roles allowedClients";
    for key in keys.split_whitespace() {
        for value in ["hunter2", "[hunter2]"] {
            let stray = format!("{key}: {value}");
            assert_slip(
                JWT,
                &[("allowedAudiences: [hunter2]", &stray)],
                &format!("token.{key}: "),
            );
        }
    }
    const AUDIENCES: &str = "allowedAudiences: [hunter2]";
    for stray in [
        "verify: {aud: hunter2}",
        "options: {jwt: {audience: hunter2}}",
        "client_id: hunter2",
        "azp: hunter2",
        "resource: hunter2",
    ] {
        assert_slip(JWT, &[(AUDIENCES, stray)], "securitySchemes.token.");
    }
    for stray in ["authority: hunter2", "realm: hunter2", "provider: hunter2"] {
        let beside = format!("{stray}\n          {AUDIENCES}");
        assert_slip(JWT, &[(AUDIENCES, &beside)], "allowedIssuers");
        let note = format!("{beside}\n          allowedIssuers: [login]");
        assert_accepted(JWT, &[(AUDIENCES, &note)], Some("correct or remove it"));
    }
    let moved = [(AUDIENCES, ""), ("server:", "server:\n    audiences: [hunter2]")];
    assert_slip(JWT, &moved, "server.audiences: ");
    let above = format!("      aud: [other]\n{SCHEMES}");
    assert_slip(JWT, &[(SCHEMES, &above)], "authentication.aud: ");
}

#[test]
fn a_wrong_type_in_the_authentication_is_a_slip() {
    for (old, new, part) in [
        (
            "[hunter2]",
            "hunter2",
            "token.allowedAudiences: Tyk does not read a value of this kind; write a list",
        ),
        ("[hunter2]", "", "token.allowedAudiences: "),
        ("[hunter2]", "[7]", "token.allowedAudiences[0]: "),
        (
            "      enabled: true",
            "      enabled: 'true'",
            "authentication.enabled: ",
        ),
        ("keys'}", "keys', cacheTimeout: 10}", "jwksURIs[0].cacheTimeout: "),
        ("[{token: []}]", "[token]", "security[0]: "),
        (
            "    authentication:",
            "  - authentication:",
            "x-tyk-api-gateway.server: ",
        ),
    ] {
        assert_slip(JWT, &[(old, new)], part);
    }
}

#[test]
fn a_scheme_that_tyk_would_not_use_as_written_is_a_slip() {
    const PUBLIC_KEY: &str = "hmac\n          source: LS0tLS1CRUdJTiBQVUJMSUMgS0VZLS0tLS0=";
    for (old, new, part) in [
        ("JWT", "jwt", "components.securitySchemes.token: Tyk has no check"),
        (
            "scheme: bearer",
            "scheme: Bearer",
            "components.securitySchemes.token: ",
        ),
        (", bearerFormat: JWT", "", "components.securitySchemes.token: "),
        (
            "security: [{token: []}]",
            "",
            "security: does not name the enabled scheme token",
        ),
        (
            "[{token: []}]",
            "[{}, {token: []}]",
            "security: Tyk reads only the first entry",
        ),
        (
            "[{token: []}]",
            "[{token: [], other: []}]",
            "components.securitySchemes.other: is missing",
        ),
        ("        token:", "        jwt:", "securitySchemes.jwt: "),
        (
            "          enabled: true",
            "          enabled: false",
            "token: is not enabled",
        ),
        (
            SCHEMES,
            "      securitySchemes:\n        key: {enabled: true}\n",
            "the enabled scheme key",
        ),
        (
            SCHEMES,
            "      baseIdentityProvider: auth_token\n      securitySchemes:\n",
            "baseIdentityProvider: ",
        ),
        (
            "{enabled: true, name",
            "{enabled: false, name",
            "token: enables no header",
        ),
        ("rsa", "RS256", "token.signingMethod: "),
        ("signingMethod: rsa", "", "token.signingMethod: "),
        (SIGNATURE, PUBLIC_KEY, "token.signingMethod: "),
        (KEY_SETS, "jwksURIs:", "token: has neither jwksURIs nor source"),
        (KEY_SETS, "source: hunter2", "token.source: "),
        ("https://", "", "jwksURIs[0].url: "),
        ("contains", "contain", "role.type: "),
        (", allowedValues: [hunter2]", "", "role.allowedValues: "),
    ] {
        assert_slip(JWT, &[(old, new)], part);
    }
    assert_slip(
        KEY,
        &[("Authorization", "X-Key"), ("security: [{key: []}]", "")],
        "security: ",
    );
    let two_issuers = [
        (
            "key: {type: apiKey, in: query, name: k}",
            "other: {type: http, scheme: bearer, bearerFormat: JWT}",
        ),
        ("[{token: []}]", "[{token: []}, {other: []}]"),
        (
            SCHEMES,
            "      securityProcessingMode: compliant\n      securitySchemes:\n        other: {enabled: true}\n",
        ),
    ];
    assert_slip(JWT, &two_issuers, "only one JWT scheme");
}

#[test]
fn a_document_that_works_as_meant_has_no_slip() {
    for (old, new, warning) in [
        ("", "", None),
        ("jwksURIs", "jwksUris", None),
        (
            "allowedAudiences: [hunter2]",
            "allowedAudiences: []",
            Some("admits every value"),
        ),
        (
            "signingMethod",
            "aud: hunter2\n          signingMethod",
            Some("token.aud: "),
        ),
        (
            "signingMethod",
            "auditor: ada\n          signingMethod",
            Some("token.auditor: "),
        ),
        ("allowedAudiences: [hunter2]", "defaultPolicies: null", None),
        (
            "signingMethod",
            "x-note: {allowedAudiences: [old]}\n          signingMethod",
            None,
        ),
        (SIGNATURE, "HS256\n          source: c2VjcmV0", None),
        (KEY_SETS, "source: https://login.test/keys", None),
        (KEY_SETS, "", Some("has neither jwksURIs nor source")),
        (
            "signingMethod",
            "description: staff\n          type: jwt\n          signingMethod",
            Some("token.description: "),
        ),
        (
            "server:",
            "server:\n    allowedAudiences: [hunter2]",
            Some("server.allowedAudiences: "),
        ),
        (
            "server:",
            "upstream: {rateLimt: {enabled: true}}\n  server:",
            Some("write rateLimit"),
        ),
        (
            "server:",
            "upstream: {rateLimit: {rate: ten}}\n  server:",
            Some("rateLimit.rate: "),
        ),
        (
            "server:",
            "info: {security: reviewed}\n  server:",
            Some("info.security: "),
        ),
        (
            SCHEMES,
            "      securitySchemes:\n        key: {enabled: false, heder: {enabled: true}}\n",
            Some("key.heder: "),
        ),
        (
            "      enabled: true",
            "      enabled: false\n      hmca: {enabled: true}",
            Some("security: Tyk does not check"),
        ),
        (
            "{scopeCheck: {enabled: true}}",
            "{transformRequestHeaders: {add: [{value: $tyk_context.jwt_claims_sub}]}}",
            Some("contextVariables: "),
        ),
    ] {
        assert_accepted(JWT, &[(old, new)], warning);
    }
    let alternatives = ("[{token: []}]", "[{token: []}, {key: []}]");
    let legacy = "      securitySchemes:\n        key: {enabled: true}\n";
    assert_accepted(
        JWT,
        &[alternatives, (SCHEMES, legacy)],
        Some("only the first entry"),
    );
    let compliant = format!("      securityProcessingMode: compliant\n{legacy}");
    assert_accepted(JWT, &[alternatives, (SCHEMES, &compliant)], None);
}

/// Without a scheme to use, Tyk asks for a key in `Authorization`.
#[test]
fn a_key_in_the_default_header_needs_no_scheme() {
    for (old, new, warning) in [
        ("", "", None),
        (", securitySchemes: {key: {enabled: true}}", "", None),
        ("security: [{key: []}]", "", Some("security: ")),
        (
            "type: apiKey, in: header, name: Authorization",
            "type: http, scheme: bearer",
            Some("securitySchemes.key: "),
        ),
        (
            "{key: {enabled: true}}",
            "{key: {enabled: true, in: header, name: Authorization}}",
            Some("key.name: "),
        ),
    ] {
        assert_accepted(KEY, &[(old, new)], warning);
    }
}

#[test]
fn findings_are_bounded_in_number_and_length() {
    let long = "k".repeat(5_000);
    let schemes: Value = (0..500).map(|n| (format!("{n}{long}"), json!(n))).collect();
    let mut document = edit(KEY, &[]);
    document["x-tyk-api-gateway"]["server"]["authentication"]["securitySchemes"] = schemes.clone();
    document["x-tyk-api-gateway"]["upstream"] = schemes;
    let found = inspect(&document);
    for list in [found.slips, found.warnings] {
        assert_eq!(list.len(), 8);
        assert!(list.iter().all(|one| one.len() < 300), "{list:#?}");
    }
}

fn any_json() -> impl Strategy<Value = Value> {
    let word =
        "x-tyk-api-gateway|server|authentication|enabled|securitySchemes|security|components|source|.{0,3}";
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        word.prop_map(Value::from)
    ];
    leaf.prop_recursive(6, 64, 5, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
            prop::collection::vec((word, inner), 0..5).prop_map(Value::from_iter),
        ]
    })
}

proptest! {
    #[test]
    fn any_json_value_gets_findings_with_a_field_and_a_remedy(document in any_json()) {
        let found = inspect(&document);
        for finding in found.slips.iter().chain(&found.warnings) {
            prop_assert!(!finding.starts_with(':') && finding.contains("; "), "{}", finding);
        }
    }
}
