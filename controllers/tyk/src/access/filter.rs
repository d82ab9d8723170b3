//! Turns an AuthenticationFilter into the document of a definition.

use std::collections::BTreeMap;

use routewright_crds::authentication::{ApiKeyAuthentication, JwtAuthentication};
use serde_json::{Map, Value, json};

use super::{claims::list_checks, filter_policies::identify_policy, schemes::find_mut, session::CLIENT};
use crate::{
    objects::{
        AuthenticationFilter, Key,
        authentication_filter::AUTHORIZATION,
        digest::hash_fields,
        document::{canonical, fold_key},
    },
    translate::EXTENSION,
};

/// The name of the one security scheme.
const SCHEME: &str = "filter";
const UNUSED_HEADER: &str = "X-Routewright-Unused";
/// The root key with the digest of the filter that a document was made from.
pub(super) const CHECKS: &str = "x-routewright-filter";
/// Leaves a quarter of a minute for a new signing key to be fetched.
const JWKS_CACHE_SECONDS: i32 = 45;
/// How far the provider's clock may lead. A token still ends at its `exp`.
const CLOCK_SKEW_SECONDS: u8 = 60;

/// The parts of a document in which the two kinds of credential differ.
struct FilterScheme {
    /// The entry of OpenAPI's `securitySchemes`.
    declared: Value,
    /// The entry of Tyk's.
    settings: Value,
    /// The variable of Tyk for each header to the backend.
    headers: BTreeMap<String, String>,
}

fn describe_key(key: &ApiKeyAuthentication) -> FilterScheme {
    let (place, name) = match (&key.header, &key.query, &key.cookie) {
        (_, Some(name), _) => ("query", name.as_str()),
        (_, _, Some(name)) => ("cookie", name.as_str()),
        (header, ..) => ("header", header.as_deref().unwrap_or(AUTHORIZATION)),
    };
    let mut settings = json!({"enabled": true});
    if place != "header" {
        // Tyk removes a header along with the key, and by default that is the backend's own `Authorization`.
        set(
            &mut settings,
            "header",
            json!({"enabled": false, "name": UNUSED_HEADER}),
        );
    }
    let owner = key.owner_header.iter().cloned();
    FilterScheme {
        declared: json!({"type": "apiKey", "in": place, "name": name}),
        settings,
        headers: owner
            .map(|header| (header, format!("$tyk_meta.{CLIENT}")))
            .collect(),
    }
}

fn describe_jwt(jwt: &JwtAuthentication, policy: &str) -> FilterScheme {
    let seconds = jwt.jwks_cache_seconds.unwrap_or(JWKS_CACHE_SECONDS);
    let mut settings = json!({
        "enabled": true,
        "header": {"enabled": true, "name": AUTHORIZATION},
        "signingMethod": jwt.signing_method.as_deref().unwrap_or("RSA").to_ascii_lowercase(),
        "jwksURIs": [{"url": jwt.jwks_uri, "cacheTimeout": format!("{seconds}s")}],
        "allowedIssuers": [jwt.issuer],
        "identityBaseField": "sub",
        // A token that a client got for itself may lack a subject.
        "subjectClaims": ["sub", "client_id", "azp", "appid", "cid"],
        "issuedAtValidationSkew": CLOCK_SKEW_SECONDS,
        "notBeforeValidationSkew": CLOCK_SKEW_SECONDS,
        // Otherwise Tyk looks up the claim `azp` among its own OAuth clients for every request.
        "idpClientIdMappingDisabled": true,
    });
    let fields = enter(&mut settings, &[]);
    if !jwt.audiences.is_empty() {
        set(fields, "allowedAudiences", json!(jwt.audiences));
    }
    for (place, name) in [("query", &jwt.query), ("cookie", &jwt.cookie)] {
        if let Some(name) = name {
            set(fields, place, json!({"enabled": true, "name": name}));
        }
    }
    match &jwt.scopes {
        // A token without one of the scopes gets no policy, and so 403.
        Some(scopes) => {
            let scopes = scopes.any_of.iter();
            let mapping: Value = scopes
                .map(|scope| json!({"scope": scope, "policyId": policy}))
                .collect();
            let scopes =
                json!({"claimName": "scope", "claims": ["scope", "scp"], "scopeToPolicyMapping": mapping});
            set(fields, "scopes", scopes);
        }
        None => set(fields, "defaultPolicies", json!([policy])),
    }
    let checks: Map<String, Value> = jwt
        .required_claims
        .iter()
        .flatten()
        .flat_map(list_checks)
        .collect();
    if !checks.is_empty() {
        set(fields, "customClaimValidation", checks.into());
    }
    let claims = jwt.claims_to_headers.iter().flatten();
    FilterScheme {
        declared: json!({"type": "http", "scheme": "bearer", "bearerFormat": "JWT"}),
        settings,
        headers: claims
            .map(|one| {
                (
                    one.header.clone(),
                    format!("$tyk_context.jwt_claims_{}", one.claim),
                )
            })
            .collect(),
    }
}

/// Returns the value at a path, and makes an object of it and of everything on the way.
fn enter<'a>(value: &'a mut Value, path: &[&str]) -> &'a mut Value {
    if !value.is_object() {
        *value = Map::new().into();
    }
    match (path.split_first(), value) {
        (Some((first, rest)), Value::Object(map)) => enter(map.entry(*first).or_insert(Value::Null), rest),
        (_, value) => value,
    }
}

/// Replaces a field of an object. Tyk reads keys in any case, so the other spellings go.
fn set(object: &mut Value, name: &str, value: Value) {
    remove(object, name);
    if let Some(map) = object.as_object_mut() {
        map.insert(name.to_owned(), value);
    }
}

fn remove(object: &mut Value, name: &str) {
    if let Some(map) = object.as_object_mut() {
        map.retain(|key, _| fold_key(key) != fold_key(name));
    }
}

fn list_children(object: Option<&mut Value>) -> impl Iterator<Item = &mut Value> {
    object
        .and_then(Value::as_object_mut)
        .into_iter()
        .flat_map(Map::values_mut)
}

/// Removes what single operations and methods of a definition say about authentication.
fn remove_exemptions(document: &mut Value) {
    if let Some(cors) = find_mut(document, &[EXTENSION, "middleware", "global", "cors"]) {
        remove(cors, "optionsPassthrough");
    }
    for operation in list_children(document.get_mut("paths")).flat_map(|path| list_children(Some(path))) {
        remove(operation, "security");
    }
    let pointer = format!("/{EXTENSION}/middleware/operations");
    for settings in list_children(document.pointer_mut(&pointer)) {
        remove(settings, "ignoreAuthentication");
    }
}

/// Makes Tyk write these headers. Many servers read `X_User` as `X-User`, so the client's header goes in both spellings.
fn add_headers(global: &mut Value, headers: &BTreeMap<String, String>) {
    const NAME: &str = "transformRequestHeaders";
    let theirs = global
        .get(NAME)
        .filter(|found| found.get("enabled") == Some(&Value::Bool(true)));
    let read = |list: &str| {
        theirs
            .and_then(|found| found.get(list)?.as_array())
            .cloned()
            .unwrap_or_default()
    };
    let (mut added, mut removed) = (read("add"), read("remove"));
    for (header, variable) in headers {
        let is_same = |entry: &Value| {
            let name = entry.get("name").and_then(Value::as_str);
            name.is_some_and(|name| name.eq_ignore_ascii_case(header))
        };
        added.retain(|entry| !is_same(entry));
        added.push(json!({"name": header, "value": variable}));
        let mut spellings = vec![header.replace('_', "-"), header.replace('-', "_")];
        spellings.dedup();
        removed.extend(spellings.into_iter().map(Value::from));
    }
    set(
        global,
        NAME,
        json!({"enabled": true, "add": added, "remove": removed}),
    );
}

/// Returns a digest of all that a filter checks and tells the backend. Its limit and the age of its keys are no part of that.
pub(crate) fn digest_checks(filter: &AuthenticationFilter) -> String {
    let mut spec = (*filter.spec).clone();
    let mut policy = "";
    if let Some(jwt) = &mut spec.jwt {
        (jwt.limit, jwt.jwks_cache_seconds) = (None, None);
        // The id of the policy follows from the name.
        policy = &filter.meta.key.name;
    }
    hash_fields([policy, &canonical(&json!(spec))], 8)
}

/// Removes the authentication from the document of a definition, for rules that are open on purpose.
fn open_document(mut document: Value) -> Value {
    remove_exemptions(&mut document);
    remove(&mut document, "security");
    for name in ["authentication", "clientCertificates"] {
        remove(enter(&mut document, &[EXTENSION, "server"]), name);
    }
    document
}

/// Builds the document for the rules of a route that name a valid filter. The filter replaces the authentication of the attached
/// definition, whose `document` supplies everything else.
pub(crate) fn build_document(filter: &AuthenticationFilter, route: &Key, mut document: Value) -> Value {
    if filter.is_anonymous() {
        return open_document(document);
    }
    let spec = &filter.spec;
    let scheme = match &spec.jwt {
        Some(jwt) => describe_jwt(jwt, &identify_policy(route, &filter.meta.key.name)),
        None => describe_key(&spec.api_key.clone().unwrap_or_default()),
    };
    remove_exemptions(&mut document);
    set(enter(&mut document, &[]), CHECKS, digest_checks(filter).into());
    set(enter(&mut document, &[]), "security", json!([{SCHEME: []}]));
    set(
        enter(&mut document, &["components"]),
        "securitySchemes",
        json!({SCHEME: scheme.declared}),
    );
    let authentication = json!({
        "enabled": true,
        "stripAuthorizationData": spec.keep_credential != Some(true),
        "securitySchemes": {SCHEME: scheme.settings},
    });
    set(
        enter(&mut document, &[EXTENSION, "server"]),
        "authentication",
        authentication,
    );
    if !scheme.headers.is_empty() {
        let global = enter(&mut document, &[EXTENSION, "middleware", "global"]);
        add_headers(global, &scheme.headers);
        if spec.jwt.is_some() {
            set(global, "contextVariables", json!({"enabled": true}));
        }
    }
    document
}
