//! Reads how a Tyk OAS document authenticates its clients, and names the policies of its tokens. `schemes` has Tyk's rules.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use super::schemes::{
    SchemeKind, Schemes, find_key, find_mut, is_enabled, list_entries, read, read_list, read_text,
};
use crate::{
    objects::{Quoted, text::check_safe},
    translate::{EXTENSION, attach::is_route_operation, limits::TICKET_SCHEME},
};

/// Whether a document relies on Tyk to check the scopes of a token.
pub(crate) fn checks_scopes(document: &Value) -> bool {
    let schemes = Schemes::of(document);
    let mut enabled = schemes.list_enabled().into_iter();
    schemes.is_enabled() && enabled.any(|scheme| is_enabled(read(scheme.settings, &["scopeCheck"])))
}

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
        if !schemes.is_enabled() || schemes.requirements == [[TICKET_SCHEME]] {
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
const KEY_SETS: &str = "jwksURIs";
const CACHE_TIMEOUT: &str = "cacheTimeout";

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

/// Gives the key sets of a definition Tyk's usual lifetime unless they name one. They would otherwise get the gateway's, which
/// Routewright raises to a day, and a withdrawn key would work that long.
pub(crate) fn limit_key_caches(document: &mut Value) {
    const USUAL: &str = "4m";
    let Some(scheme) = Schemes::of(document).find_active(SchemeKind::Jwt) else {
        return;
    };
    let (name, mut sets) = (
        scheme.name.to_owned(),
        read_list(scheme.settings, KEY_SETS).to_vec(),
    );
    if sets.is_empty() {
        // A URL in `source` has no field for a lifetime. The list takes its place.
        sets.extend(find_source_url(read_text(scheme.settings, "source")).map(|url| json!({"url": url})));
    }
    let mut is_changed = false;
    for set in sets
        .iter_mut()
        .filter(|set| read(set, &[CACHE_TIMEOUT]).is_null())
    {
        if let Some(set) = set.as_object_mut() {
            set.insert(CACHE_TIMEOUT.to_owned(), USUAL.into());
            is_changed = true;
        }
    }
    let schemes = find_mut(
        document,
        &[EXTENSION, "server", "authentication", "securitySchemes"],
    );
    if let Some(settings) = schemes.and_then(|all| all.get_mut(&name)).filter(|_| is_changed) {
        let key = find_key(settings, KEY_SETS).map_or_else(|| KEY_SETS.to_owned(), Clone::clone);
        settings
            .as_object_mut()
            .map(|fields| fields.insert(key, sets.into()));
    }
}

/// Tyk takes a URL in `source` as it is, or in Base64.
fn find_source_url(source: &str) -> Option<String> {
    let decoded = STANDARD
        .decode(source)
        .ok()
        .and_then(|bytes| String::from_utf8(bytes).ok());
    let mut forms = [source.to_owned()].into_iter().chain(decoded);
    forms.find(|text| {
        (text.starts_with("http://") || text.starts_with("https://")) && check_safe(text).is_ok()
    })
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
    fn a_key_set_without_a_lifetime_gets_four_minutes() {
        for (fields, wanted) in [
            (
                "jwksURIs: [{url: a}, {url: b, cacheTimeout: 1h}]",
                "[{url: a, cacheTimeout: 4m}, {url: b, cacheTimeout: 1h}]",
            ),
            (
                "source: aHR0cHM6Ly9hL2tleXM=",
                "[{url: 'https://a/keys', cacheTimeout: 4m}]",
            ),
            ("source: LS0tLS1CRUdJTg==", "null"),
        ] {
            let server = format!(
                "{{authentication: {{enabled: true, securitySchemes: {{token: {{enabled: true, {fields}}}}}}}}}"
            );
            let mut document = build("[{token: []}]", &server);
            limit_key_caches(&mut document);
            let scheme = &document[EXTENSION]["server"]["authentication"]["securitySchemes"]["token"];
            assert_eq!(
                scheme[KEY_SETS],
                serde_saphyr::from_str::<Value>(wanted).unwrap(),
                "{fields}"
            );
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
