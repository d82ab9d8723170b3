//! Reads how a Tyk OAS document authenticates its clients, and names the policies of its tokens.

use serde_json::{Map, Value};

use crate::translate::EXTENSION;

/// The credential that an API demands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Authentication {
    /// None at all.
    Open,
    /// An API key, or another credential that is no JWT.
    Key,
    /// A JSON Web Token.
    Jwt,
    /// Both kinds, together or as alternatives.
    Both,
}

const SCHEMES: &str = "/server/authentication/securitySchemes";

/// Lists the enabled schemes, each with whether it verifies JWTs.
fn list_schemes(document: &Value) -> impl Iterator<Item = (&String, bool)> {
    let is_on = |value: &Value| value.get("enabled") == Some(&Value::Bool(true));
    let schemes = document
        .get(EXTENSION)
        .and_then(|tyk| tyk.pointer(SCHEMES)?.as_object());
    let enabled = schemes
        .into_iter()
        .flatten()
        .filter(move |(_, scheme)| is_on(scheme));
    enabled.map(|(name, _)| {
        let declared = document.pointer("/components/securitySchemes");
        let format = declared.and_then(|all| all.get(name)?.get("bearerFormat")?.as_str());
        (
            name,
            format.is_some_and(|format| format.eq_ignore_ascii_case("JWT")),
        )
    })
}

impl Authentication {
    /// Reads the document of a definition or of an API.
    pub fn of(document: &Value) -> Self {
        let enabled = document
            .get(EXTENSION)
            .and_then(|tyk| tyk.pointer("/server/authentication/enabled"));
        let has = |is_jwt| list_schemes(document).any(|scheme| scheme.1 == is_jwt);
        match (enabled == Some(&Value::Bool(true)), has(true), has(false)) {
            (false, ..) => Self::Open,
            (true, true, true) => Self::Both,
            (true, true, false) => Self::Jwt,
            (true, false, _) => Self::Key,
        }
    }
}

/// Lists the ids in `defaultPolicies` of all JWT schemes.
pub fn list_jwt_policies(document: &Value) -> Vec<&str> {
    let names = list_schemes(document).filter(|(_, is_jwt)| *is_jwt);
    let lists = names.filter_map(|(name, _)| {
        document
            .get(EXTENSION)?
            .pointer(SCHEMES)?
            .get(name)?
            .get("defaultPolicies")?
            .as_array()
    });
    lists.flatten().filter_map(Value::as_str).collect()
}

/// Sets `defaultPolicies` of every JWT scheme.
///
/// # Errors
/// The document has no such scheme, or names its policies itself.
pub(crate) fn set_jwt_policies(document: &mut Value, ids: &[String]) -> Result<(), &'static str> {
    let names: Vec<String> = list_schemes(document)
        .filter(|(_, is_jwt)| *is_jwt)
        .map(|(name, _)| name.clone())
        .collect();
    if names.is_empty() {
        return Err(
            "the document has no enabled security scheme with bearerFormat JWT; add one, or remove the field",
        );
    }
    if !list_jwt_policies(document).is_empty() {
        return Err("the document has defaultPolicies too; remove one of them");
    }
    let schemes = document
        .get_mut(EXTENSION)
        .and_then(|tyk| tyk.pointer_mut(SCHEMES)?.as_object_mut());
    let schemes = schemes
        .into_iter()
        .flat_map(Map::iter_mut)
        .filter(|(name, _)| names.contains(name));
    for scheme in schemes.filter_map(|(_, scheme)| scheme.as_object_mut()) {
        scheme.insert("defaultPolicies".to_owned(), ids.into());
    }
    Ok(())
}
