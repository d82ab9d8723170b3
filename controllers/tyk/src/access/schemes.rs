//! Reads the security schemes of a Tyk OAS document as the gateway does. Judges nothing.
//!
//! A scheme works only if three places agree on its name: `components.securitySchemes` declares its kind, `security` requires it,
//! and `server.authentication.securitySchemes` of the extension enables it. Where no scheme works, Tyk asks for a key.

use serde_json::Value;

use crate::objects::document::{EXTENSION, fold_key};

/// Returns the key of an object that Tyk takes for a field. Tyk ignores case, and the last of several spellings wins.
pub(super) fn find_key<'a>(object: &'a Value, field: &str) -> Option<&'a String> {
    let wanted = fold_key(field);
    let keys = object.as_object()?.keys();
    keys.filter(|key| fold_key(key) == wanted).max()
}

/// Follows the fields of fixed objects. Returns null for a missing one.
pub(super) fn read<'a>(value: &'a Value, fields: &[&str]) -> &'a Value {
    let found = fields
        .iter()
        .try_fold(value, |object, field| object.get(find_key(object, field)?));
    found.unwrap_or(&Value::Null)
}

/// Like [`read`], for an edit.
pub(super) fn find_mut<'a>(value: &'a mut Value, fields: &[&str]) -> Option<&'a mut Value> {
    fields.iter().try_fold(value, |object, field| {
        let key = find_key(object, field)?.clone();
        object.get_mut(key)
    })
}

/// Returns a text field, or an empty text.
pub(super) fn read_text<'a>(object: &'a Value, field: &str) -> &'a str {
    read(object, &[field]).as_str().unwrap_or_default()
}

/// Returns a list field, or an empty list.
pub(super) fn read_list<'a>(object: &'a Value, field: &str) -> &'a [Value] {
    read(object, &[field]).as_array().map_or(&[], Vec::as_slice)
}

/// Lists the entries of an object whose keys are names of the user's. Tyk compares those exactly.
pub(super) fn list_entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

pub(super) fn is_enabled(object: &Value) -> bool {
    *read(object, &["enabled"]) == true
}

/// The check that Tyk makes of a scheme.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SchemeKind {
    ApiKey,
    Jwt,
    Basic,
    /// Tokens of Tyk's own OAuth server, or of external providers.
    OAuth,
    /// Checks the scopes of a token that another scheme has verified, and authenticates no client.
    Scopes,
    /// Tyk has no check for the declaration, or the scheme has no declaration.
    Unsupported,
}

/// All that a document says under one name.
#[derive(Clone, Copy)]
pub(super) struct Scheme<'a> {
    pub(super) name: &'a str,
    /// The entry in `components.securitySchemes`, or null.
    pub(super) declaration: &'a Value,
    /// The entry in the extension, or null.
    pub(super) settings: &'a Value,
}

impl Scheme<'_> {
    pub(super) fn kind(&self) -> SchemeKind {
        const OF_SCOPES: [&str; 3] = ["scopeCheck", "protectedResourceMetadata", "tokenExchange"];
        match ["type", "scheme", "bearerFormat"].map(|field| read_text(self.declaration, field)) {
            ["apiKey", ..] => SchemeKind::ApiKey,
            ["http", "bearer", "JWT"] => SchemeKind::Jwt,
            ["http", "basic", _] => SchemeKind::Basic,
            ["oauth2", ..] if OF_SCOPES.iter().any(|key| self.settings.get(key).is_some()) => {
                SchemeKind::Scopes
            }
            ["oauth2", ..] => SchemeKind::OAuth,
            _ => SchemeKind::Unsupported,
        }
    }
}

/// The authentication of a document.
pub(super) struct Schemes<'a> {
    /// `server.authentication`, or null.
    pub(super) authentication: &'a Value,
    declarations: &'a Value,
    settings: &'a Value,
    /// The names in each entry of `security`, and in compliant mode also of the extension's `security`.
    pub(super) requirements: Vec<Vec<&'a str>>,
    /// Tyk takes the requirements for alternatives. Otherwise it reads only the first.
    pub(super) is_compliant: bool,
}

impl<'a> Schemes<'a> {
    pub(super) fn of(document: &'a Value) -> Self {
        let extension = document.get(EXTENSION).unwrap_or(&Value::Null);
        let authentication = read(extension, &["server", "authentication"]);
        let is_compliant = read_text(authentication, "securityProcessingMode") == "compliant";
        let mut requirements: Vec<Vec<&str>> = read_list(document, "security")
            .iter()
            .map(|entry| list_entries(entry).map(|(name, _)| name.as_str()).collect())
            .collect();
        if is_compliant {
            let own = read_list(authentication, "security").iter();
            let own = own.filter_map(Value::as_array);
            requirements.extend(own.map(|names| names.iter().filter_map(Value::as_str).collect()));
        }
        Self {
            authentication,
            declarations: read(document, &["components", "securitySchemes"]),
            settings: read(authentication, &["securitySchemes"]),
            requirements,
            is_compliant,
        }
    }

    /// Whether Tyk checks any scheme.
    pub(super) fn is_enabled(&self) -> bool {
        is_enabled(self.authentication)
    }

    pub(super) fn find(&self, name: &'a str) -> Scheme<'a> {
        Scheme {
            name,
            declaration: self.declarations.get(name).unwrap_or(&Value::Null),
            settings: self.settings.get(name).unwrap_or(&Value::Null),
        }
    }

    /// Lists the schemes that the extension enables, whether or not Tyk uses them.
    pub(super) fn list_enabled(&self) -> Vec<Scheme<'a>> {
        let enabled = list_entries(self.settings).filter(|(_, settings)| is_enabled(settings));
        enabled.map(|(name, _)| self.find(name)).collect()
    }

    /// Lists the schemes of the requirements that Tyk reads, in Tyk's order.
    pub(super) fn list_required(&self) -> Vec<Scheme<'a>> {
        let count = if self.is_compliant { usize::MAX } else { 1 };
        let names = self.requirements.iter().take(count).flatten();
        names.map(|name| self.find(name)).collect()
    }

    /// Returns the scheme with which Tyk makes a check. Tyk holds one scheme of each kind: a later one replaces an earlier one,
    /// except that of the keys in one requirement an enabled one wins.
    pub(super) fn find_active(&self, kind: SchemeKind) -> Option<Scheme<'a>> {
        let mut required = self.list_required();
        required.retain(|scheme| scheme.kind() == kind && !scheme.settings.is_null());
        if kind == SchemeKind::ApiKey && !self.is_compliant {
            required.retain(|scheme| is_enabled(scheme.settings));
        }
        required.pop().filter(|scheme| is_enabled(scheme.settings))
    }

    /// Whether one of the methods that OpenAPI cannot declare is enabled.
    pub(super) fn has_own_method(&self) -> bool {
        let methods = ["hmac", "oidc", "custom"];
        methods
            .iter()
            .any(|method| is_enabled(read(self.authentication, &[method])))
    }

    /// Whether Tyk checks a credential that is no JWT, apart from the key that it asks for in the absence of any check.
    pub(super) fn has_other_than_jwt(&self) -> bool {
        let kinds = [SchemeKind::ApiKey, SchemeKind::Basic, SchemeKind::OAuth];
        self.has_own_method() || kinds.iter().any(|kind| self.find_active(*kind).is_some())
    }
}
