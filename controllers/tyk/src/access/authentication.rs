//! Reads how a Tyk OAS document authenticates its clients, and names the policies of its tokens. `schemes` has Tyk's rules.

use serde_json::Value;

use super::schemes::{SchemeKind, Schemes, find_key, find_mut, is_enabled, list_entries, read, read_list};
use crate::{
    objects::Quoted,
    translate::{EXTENSION, attach::is_route_operation},
};

/// The credential that an API demands. An operation with `ignoreAuthentication` demands none, whatever its API does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Authentication {
    /// None at all.
    Open,
    /// An API key, or another credential that is no JWT, such as a client certificate.
    Key,
    /// A JSON Web Token.
    Jwt,
    /// Both kinds, together or as alternatives.
    Both,
}

impl Authentication {
    /// Reads the document of a definition or of an API.
    pub fn of(document: &Value) -> Self {
        let schemes = Schemes::of(document);
        if !schemes.is_enabled() {
            let extension = document.get(EXTENSION).unwrap_or(&Value::Null);
            let needs_certificate = is_enabled(read(extension, &["server", "clientCertificates"]));
            return if needs_certificate { Self::Key } else { Self::Open };
        }
        match schemes.find_active(SchemeKind::Jwt) {
            None => Self::Key,
            Some(_) if schemes.has_other_than_jwt() => Self::Both,
            Some(_) => Self::Jwt,
        }
    }
}

/// Returns the field by which some requests reach the backend without the document's authentication.
pub(crate) fn find_exemption(document: &Value) -> Option<String> {
    let middleware = read(document.get(EXTENSION)?, &["middleware"]);
    // Tyk skips every middleware for OPTIONS then, also while CORS is disabled.
    if *read(middleware, &["global", "cors", "optionsPassthrough"]) == true {
        return Some("middleware.global.cors.optionsPassthrough".to_owned());
    }
    let (id, _) = list_entries(read(middleware, &["operations"])).find(|(id, settings)| {
        is_enabled(read(settings, &["ignoreAuthentication"])) && !is_own_answer(id, settings)
    })?;
    Some(format!(
        "middleware.operations.{}.ignoreAuthentication",
        Quoted(id)
    ))
}

/// Whether an operation is one of the route's that Tyk answers itself.
fn is_own_answer(id: &str, settings: &Value) -> bool {
    is_route_operation(id) && is_enabled(read(settings, &["mockResponse"]))
}

const POLICIES: &str = "defaultPolicies";

/// Lists the ids in `defaultPolicies` of the JWT scheme that Tyk uses.
pub fn list_jwt_policies(document: &Value) -> Vec<&str> {
    let scheme = Schemes::of(document).find_active(SchemeKind::Jwt);
    let ids = scheme.map_or(&[][..], |scheme| read_list(scheme.settings, POLICIES));
    ids.iter().filter_map(Value::as_str).collect()
}

/// Sets `defaultPolicies` of the JWT scheme that Tyk uses.
///
/// # Errors
/// The document has no such scheme, or names its policies itself.
pub(crate) fn set_jwt_policies(document: &mut Value, ids: &[String]) -> Result<(), &'static str> {
    const NO_SCHEME: &str = "the document has no enabled security scheme with bearerFormat JWT, type http and scheme bearer \
                             that the first entry of security names; add one, or remove the field";
    let scheme = Schemes::of(document).find_active(SchemeKind::Jwt);
    let name = scheme.ok_or(NO_SCHEME)?.name.to_owned();
    if !list_jwt_policies(document).is_empty() {
        return Err("the document has defaultPolicies too; remove one of them");
    }
    let schemes = find_mut(
        document,
        &[EXTENSION, "server", "authentication", "securitySchemes"],
    );
    let settings = schemes.and_then(|all| all.get_mut(&name)).ok_or(NO_SCHEME)?;
    let key = find_key(settings, POLICIES).map_or_else(|| POLICIES.to_owned(), Clone::clone);
    settings.as_object_mut().ok_or(NO_SCHEME)?.insert(key, ids.into());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Authentication::*, *};

    fn build(security: &str, server: &str) -> Value {
        let text = format!(
            "
components:
  securitySchemes:
    key: {{type: apiKey, in: header, name: Authorization}}
    user: {{type: http, scheme: basic}}
    token: {{type: http, scheme: bearer, bearerFormat: JWT}}
    lower: {{type: http, scheme: bearer, bearerFormat: jwt}}
    capital: {{type: http, scheme: Bearer, bearerFormat: JWT}}
    scopes: {{type: oauth2}}
security: {security}
x-tyk-api-gateway: {{server: {}}}",
            server.replace("ON", "{enabled: true}")
        );
        serde_saphyr::from_str(&text).unwrap()
    }

    #[test]
    fn only_a_document_that_admits_anonymous_clients_is_open() {
        for (server, wanted) in [
            ("{}", Open),
            ("{authentication: {securitySchemes: {key: ON}}}", Open),
            ("{authentication: {enabled: 'true'}}", Open),
            ("{authentication: {enabled: false, hmac: ON}}", Open),
            ("{clientCertificates: {enabled: false}}", Open),
            ("{authentication: ON}", Key),
            ("{authentication: {Enabled: true}}", Key),
            ("{authentication: {Enabled: true, enabled: false}}", Open),
            ("{clientCertificates: ON}", Key),
        ] {
            assert_eq!(
                Authentication::of(&build("[{key: []}]", server)),
                wanted,
                "{server}"
            );
        }
    }

    #[test]
    fn a_scheme_counts_only_where_tyk_uses_it() {
        const COMPLIANT: &str = "securityProcessingMode: compliant";
        const OWN: &str = "securityProcessingMode: compliant, security: [[token]]";
        for (security, schemes, more, wanted) in [
            ("[{token: []}]", "token: ON", "", Jwt),
            ("[{token: []}]", "token: {Enabled: true}", "", Jwt),
            ("[{token: []}]", "token: {enabled: false}", "", Key),
            ("[{token: []}]", "Token: ON", "", Key),
            ("[]", "token: ON", "", Key),
            ("[{}, {token: []}]", "token: ON", "", Key),
            ("[{lower: []}]", "lower: ON", "", Key),
            ("[{capital: []}]", "capital: ON", "", Key),
            ("[{token: []}]", "token: ON, key: ON", "", Jwt),
            ("[{token: [], key: []}]", "token: ON, key: ON", "", Both),
            ("[{token: [], user: []}]", "token: ON, user: ON", "", Both),
            ("[{token: []}, {key: []}]", "token: ON, key: ON", "", Jwt),
            ("[{key: []}, {token: []}]", "token: ON, key: ON", "", Key),
            ("[{key: []}, {token: []}]", "token: ON, key: ON", COMPLIANT, Both),
            ("[]", "token: ON", OWN, Jwt),
            ("[]", "token: ON", "security: [[token]]", Key),
            ("[{token: []}]", "token: ON", "hmac: ON", Both),
            ("[{token: []}]", "token: ON", "oidc: ON", Both),
            ("[{token: []}]", "token: ON", "custom: ON", Both),
            ("[{token: [], scopes: []}]", "token: ON, scopes: ON", "", Both),
            (
                "[{token: [], scopes: []}]",
                "token: ON, scopes: {enabled: true, scopeCheck: ON}",
                "",
                Jwt,
            ),
        ] {
            let server =
                format!("{{authentication: {{enabled: true, securitySchemes: {{{schemes}}}, {more}}}}}");
            let found = Authentication::of(&build(security, &server));
            assert_eq!(found, wanted, "{security} {server}");
        }
    }

    #[test]
    fn policies_go_to_the_scheme_that_tyk_uses_in_the_spelling_of_the_document() {
        let server = "{authentication: {enabled: true, SecuritySchemes: {token: {enabled: true, defaultpolicies: []}, lower: ON}}}";
        let ids = ["users".to_owned()];
        let mut document = build("[{token: []}]", server);
        assert_eq!(set_jwt_policies(&mut document, &ids), Ok(()));
        assert_eq!(list_jwt_policies(&document), ["users"]);
        assert_eq!(
            document
                .to_string()
                .to_lowercase()
                .matches("defaultpolicies")
                .count(),
            1
        );
        assert!(set_jwt_policies(&mut document, &ids).is_err());
        for security in ["[]", "[{lower: []}]"] {
            assert!(set_jwt_policies(&mut build(security, server), &ids).is_err());
        }
    }
}
