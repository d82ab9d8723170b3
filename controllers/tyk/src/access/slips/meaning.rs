//! Checks that Tyk uses the schemes of a document as they are written. `keys` judges spellings and types.

use std::collections::BTreeSet;

use base64::{
    Engine as _, alphabet,
    engine::{GeneralPurpose, GeneralPurposeConfig},
};
use serde_json::Value;

use super::{fields::find_protective, findings::Inspection};
use crate::{
    access::schemes::{
        Scheme, SchemeKind, Schemes, find_key, is_enabled, list_entries, read, read_list, read_text,
    },
    objects::{
        Quoted,
        document::{CLAIM, EXTENSION},
    },
};

const AUTHENTICATION: &str = "x-tyk-api-gateway.server.authentication";
const PLACES: [&str; 3] = ["header", "query", "cookie"];

pub(super) fn inspect_meaning(document: &Value, schemes: &Schemes<'_>, found: &mut Inspection) {
    inspect_middleware(document, found);
    if !schemes.is_enabled() {
        if schemes.requirements.iter().any(|names| !names.is_empty()) {
            let message = format!(
                "Tyk does not check these requirements; unless the backend does, set {AUTHENTICATION}.enabled to true"
            );
            found.record(false, "security", &message);
        }
        return;
    }
    let (required, enabled) = (schemes.list_required(), schemes.list_enabled());
    let jwt = schemes.find_active(SchemeKind::Jwt);
    let falls_back = jwt.is_none() && !schemes.has_other_than_jwt();
    let names: BTreeSet<&str> = required.iter().map(|scheme| scheme.name).collect();
    for scheme in &enabled {
        let is_used = names.contains(scheme.name) && scheme.kind() != SchemeKind::Unsupported;
        if is_used {
            inspect_used(scheme, jwt, found);
        } else if scheme.kind() != SchemeKind::Scopes {
            inspect_unused(scheme, schemes, falls_back, found);
        }
    }
    let wants_key = required.iter().any(|scheme| scheme.kind() == SchemeKind::ApiKey);
    for scheme in required.iter().filter(|scheme| !is_enabled(scheme.settings)) {
        inspect_required(scheme, schemes, falls_back && !wants_key, found);
    }
    let hmac = read(schemes.authentication, &["hmac"]);
    if is_enabled(hmac) {
        inspect_places(hmac, &format!("{AUTHENTICATION}.hmac"), found);
    }
    inspect_identity(schemes, falls_back, found);
    inspect_scopes(document, schemes, found);
}

/// Tyk checks the scopes of an operation only if both it and the scheme enable `scopeCheck`. With neither, they may describe
/// the backend's own check.
fn inspect_scopes(document: &Value, schemes: &Schemes<'_>, found: &mut Inspection) {
    const MESSAGE: &str = "has no scopeCheck, so Tyk does not check the scopes of an operation; add scopeCheck: {enabled: true}";
    let settings = read(document, &[EXTENSION, "middleware", "operations"]);
    let mut lacking = BTreeSet::new();
    for operation in list_operations(document) {
        let id = read_text(operation, "operationId");
        let own = read(settings.get(id).unwrap_or(&Value::Null), &["scopeCheck"]);
        let demands = read_list(operation, "security").iter().flat_map(list_entries);
        for (name, _) in demands.filter(|(_, scopes)| scopes.get(0).is_some()) {
            let scheme = schemes.find(name);
            let shared = read(scheme.settings, &["scopeCheck"]);
            if is_enabled(shared) && own.is_null() {
                lacking.insert(locate_operation(id));
            } else if is_enabled(own) && shared.is_null() {
                lacking.insert(locate_settings(&scheme));
            }
        }
    }
    for path in lacking {
        found.record(false, &path, MESSAGE);
    }
}

fn list_operations(document: &Value) -> impl Iterator<Item = &Value> {
    let items = list_entries(read(document, &["paths"]));
    items
        .flat_map(|(_, item)| list_entries(item))
        .map(|(_, operation)| operation)
}

fn locate_operation(id: &str) -> String {
    format!("{EXTENSION}.middleware.operations.{}", Quoted(id))
}

fn locate_settings(scheme: &Scheme<'_>) -> String {
    format!("{AUTHENTICATION}.securitySchemes.{}", Quoted(scheme.name))
}

fn locate_declaration(scheme: &Scheme<'_>) -> String {
    format!("components.securitySchemes.{}", Quoted(scheme.name))
}

/// Whether a scheme describes what Tyk asks for in the absence of any check: a key in the header `Authorization`.
fn is_default_key(scheme: &Scheme<'_>) -> bool {
    let is_default = |name: &str| name.is_empty() || name.eq_ignore_ascii_case("Authorization");
    let [type_, method, format, place, name] =
        ["type", "scheme", "bearerFormat", "in", "name"].map(|field| read_text(scheme.declaration, field));
    let is_declared_so = match type_ {
        "apiKey" => place == "header" && is_default(name),
        "http" => method.eq_ignore_ascii_case("bearer") && !format.to_ascii_lowercase().contains("jwt"),
        _ => scheme.declaration.is_null(),
    };
    let is_set_so =
        list_entries(scheme.settings).all(|(key, value)| match key.to_ascii_lowercase().as_str() {
            "enabled" => true,
            "header" => is_default(read_text(value, "name")),
            _ => *value == false || *read(value, &["enabled"]) == false,
        });
    is_declared_so && is_set_so
}

/// Judges a scheme that the extension enables, and that Tyk leaves out.
fn inspect_unused(scheme: &Scheme<'_>, schemes: &Schemes<'_>, falls_back: bool, found: &mut Inspection) {
    let is_named = schemes
        .requirements
        .iter()
        .any(|names| names.contains(&scheme.name));
    let is_slip = !(falls_back && is_default_key(scheme));
    if scheme.kind() == SchemeKind::Unsupported {
        // In compliant mode, any name can stand for one of Tyk's own methods.
        if is_named && schemes.is_compliant && schemes.has_own_method() && scheme.declaration.is_null() {
            return;
        }
        let (path, message) = if scheme.declaration.is_null() {
            let message = "components.securitySchemes has no scheme of this name, so Tyk ignores these settings; use one name in both places and in security";
            (locate_settings(scheme), message)
        } else {
            let message = "Tyk has no check for this declaration, and ignores the scheme; for tokens, write exactly type: http, scheme: bearer and bearerFormat: JWT";
            (locate_declaration(scheme), message)
        };
        found.record(is_slip, &path, message);
    } else if is_named {
        let message = format!(
            "Tyk reads only the first entry, which lacks the scheme {}; name it there, or set {AUTHENTICATION}.securityProcessingMode to compliant",
            Quoted(scheme.name)
        );
        // With a check in the first entry, Tyk only lacks an alternative to it.
        found.record(is_slip && falls_back, "security", &message);
    } else {
        let message = format!(
            "does not name the enabled scheme {}, so Tyk ignores that scheme; name it in the first entry, or disable it",
            Quoted(scheme.name)
        );
        found.record(is_slip, "security", &message);
    }
}

/// Judges a scheme that a requirement names, and that the extension does not enable.
fn inspect_required(scheme: &Scheme<'_>, schemes: &Schemes<'_>, takes_keys: bool, found: &mut Inspection) {
    if !scheme.declaration.is_null() {
        if takes_keys && !is_default_key(scheme) {
            let message =
                "is not enabled, so Tyk takes keys in place of this scheme; enable it, with its settings";
            found.record(true, &locate_settings(scheme), message);
        } else if scheme.settings.is_null() && !takes_keys && scheme.kind() != SchemeKind::ApiKey {
            let message = "is missing, so Tyk does not check this scheme; unless the backend does, add it";
            found.record(false, &locate_settings(scheme), message);
        }
    } else if !(schemes.is_compliant && ["hmac", "oidc", "custom"].contains(&scheme.name)) {
        let message = "is missing, although security names it; use one name in both places";
        // Among alternatives, only this one fails.
        let is_slip = !schemes.is_compliant || schemes.requirements.len() == 1;
        found.record(is_slip, &locate_declaration(scheme), message);
    }
}

/// Judges an enabled scheme of a requirement that Tyk reads.
fn inspect_used(scheme: &Scheme<'_>, jwt: Option<Scheme<'_>>, found: &mut Inspection) {
    let (settings, path) = (scheme.settings, locate_settings(scheme));
    match scheme.kind() {
        SchemeKind::Jwt if jwt.is_none_or(|active| active.settings != settings) => {
            let message = "Tyk holds only one JWT scheme, and mixes the settings of several; put all issuers and key sets into one";
            found.record(true, &path, message);
        }
        SchemeKind::Jwt => {
            inspect_places(settings, &path, found);
            inspect_signature(settings, &path, found);
            inspect_claims(settings, &path, found);
        }
        SchemeKind::Basic if is_enabled(read(settings, &["extractCredentialsFromBody"])) => {}
        SchemeKind::Basic | SchemeKind::OAuth => inspect_places(settings, &path, found),
        SchemeKind::ApiKey | SchemeKind::Scopes | SchemeKind::Unsupported => {}
    }
}

fn inspect_places(settings: &Value, path: &str, found: &mut Inspection) {
    if !PLACES.iter().any(|place| is_enabled(read(settings, &[place]))) {
        let message = "enables no header, query or cookie, so Tyk finds no credential; add header: {enabled: true, name: Authorization}";
        found.record(true, path, message);
    }
}

/// Decodes as leniently as Tyk does.
fn decode_base64(text: &str) -> Option<String> {
    let config = GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true);
    let bytes = GeneralPurpose::new(&alphabet::STANDARD, config).decode(text.replace(['\r', '\n'], ""));
    Some(String::from_utf8_lossy(&bytes.ok()?).into_owned())
}

fn is_url(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    lower.starts_with("http://") || lower.starts_with("https://")
}

fn inspect_signature(settings: &Value, path: &str, found: &mut Inspection) {
    let (method, source) = (
        read_text(settings, "signingMethod"),
        read_text(settings, "source"),
    );
    let key_sets = read_list(settings, "jwksURIs");
    let decoded = if is_url(source) {
        Some(source.to_owned())
    } else {
        decode_base64(source)
    };
    let is_public = |key: &String| key_sets.is_empty() && key.contains("-----BEGIN");
    let is_remote = !key_sets.is_empty() || decoded.as_deref().is_some_and(is_url);
    // Tyk takes every other word for HMAC, and then a public key for the shared secret.
    let is_sound = match method {
        "rsa" | "ecdsa" => true,
        _ if decoded.as_ref().is_some_and(is_public) => false,
        "hmac" => true,
        _ => !is_remote && (method.is_empty() || method.starts_with(['h', 'H'])),
    };
    if !is_sound {
        let message = "Tyk expects a shared secret unless this is exactly rsa or ecdsa; write one of these, or hmac for a secret";
        found.record(true, &format!("{path}.signingMethod"), message);
    }
    for (index, key_set) in key_sets.iter().enumerate() {
        if !is_url(read_text(key_set, "url")) {
            let message =
                "is no address, so Tyk gets no key from it; write the http or https URL of the key set";
            let is_slip = !key_sets.iter().any(|other| is_url(read_text(other, "url")));
            found.record(is_slip, &format!("{path}.jwksURIs[{index}].url"), message);
            break;
        }
    }
    if key_sets.is_empty() && decoded.is_none() {
        let message = "is neither a URL nor base64, so Tyk rejects every token; encode the key or secret";
        found.record(true, &format!("{path}.source"), message);
    } else if key_sets.is_empty() && source.is_empty() {
        let message = "has neither jwksURIs nor source, so Tyk accepts only tokens that name a key with its own secret; add one of them";
        // An author who wrote the key meant a key set.
        found.record(find_key(settings, "jwksURIs").is_some(), path, message);
    }
}

fn inspect_claims(settings: &Value, path: &str, found: &mut Inspection) {
    for (claim, rule) in list_entries(read(settings, &["customClaimValidation"])) {
        let compares = ["exact_match", "contains"].contains(&read_text(rule, "type"));
        let (field, message) = match (compares, read_list(rule, "allowedValues").is_empty()) {
            (false, false) => (
                "type",
                "Tyk compares allowedValues only for exact_match and contains; write one of these",
            ),
            (true, true) => (
                "allowedValues",
                "has no value, so Tyk rejects every token; list the values",
            ),
            _ => continue,
        };
        let path = format!("{path}.customClaimValidation.{}.{field}", Quoted(claim));
        found.record(*read(rule, &["nonBlocking"]) != true, &path, message);
    }
}

/// Tyk takes a client's permissions from the method that `baseIdentityProvider` names, and rejects a client without any.
fn inspect_identity(schemes: &Schemes<'_>, falls_back: bool, found: &mut Inspection) {
    let has = |kind| schemes.find_active(kind).is_some();
    let is_met = match read_text(schemes.authentication, "baseIdentityProvider") {
        "" => true,
        "auth_token" => falls_back || has(SchemeKind::ApiKey),
        "jwt_claim" => has(SchemeKind::Jwt),
        "basic_auth_user" => has(SchemeKind::Basic),
        _ => false,
    };
    // These methods may set the permissions whatever the field says.
    let has_own_secrets = schemes.find_active(SchemeKind::Jwt).is_some_and(|jwt| {
        read_text(jwt.settings, "source").is_empty() && read_list(jwt.settings, "jwksURIs").is_empty()
    });
    if !(is_met || has_own_secrets || schemes.has_own_method() || has(SchemeKind::OAuth)) {
        let message = "names a method that is not in use, so Tyk rejects every client; correct or remove it";
        found.record(true, &format!("{AUTHENTICATION}.baseIdentityProvider"), message);
    }
}

fn inspect_middleware(document: &Value, found: &mut Inspection) {
    let middleware = read(document.get(EXTENSION).unwrap_or(&Value::Null), &["middleware"]);
    let ids: BTreeSet<&str> = list_operations(document)
        .map(|operation| read_text(operation, "operationId"))
        .collect();
    for (id, settings) in list_entries(read(middleware, &["operations"])) {
        if !ids.contains(id.as_str()) {
            let path = locate_operation(id);
            let message = "no operation in paths has this operationId, so Tyk ignores these settings; use one id in both places";
            let is_slip =
                is_enabled(read(settings, &["scopeCheck"])) || find_protective(id, settings).is_some();
            found.record(is_slip, &path, message);
        }
    }
    if !is_enabled(read(middleware, &["global", "contextVariables"]))
        && middleware.to_string().contains(CLAIM)
    {
        let path = format!("{EXTENSION}.middleware.global.contextVariables");
        let message = "is not enabled, so the headers with claims stay empty; set enabled to true";
        found.record(false, &path, message);
    }
}
