//! The result of a translation: the API, its ids and well-known keys, or a refusal. No document is built here.

use serde_json::{Map, Value};

use crate::{
    objects::{Key, KeyKind, document},
    verdict::ApiPlan,
};

/// Path key of the operations: every path in every mode of the gateway, also one with an encoded newline.
pub const EVERY_PATH: &str = "/(?s).*";

/// The same as a template, which sorts behind a definition's paths. Once a path with a parameter has validation or a mock, Tyk
/// switches both off wherever a key without parameters matches.
pub(super) const EVERY_PATH_TEMPLATE: &str = "/{rw}|";

/// The extension of an OpenAPI document that makes it an API of Tyk.
pub const EXTENSION: &str = "x-tyk-api-gateway";

/// Name of the middleware that changes request headers.
pub(super) const REQUEST_HEADERS: &str = "transformRequestHeaders";
/// Name of the middleware that changes response headers.
pub(super) const RESPONSE_HEADERS: &str = "transformResponseHeaders";

/// The prefix of all API ids.
pub const ID: &str = "gwapi-";

/// One Tyk OAS API: its id and its document.
#[derive(Clone, Debug, PartialEq)]
pub struct OasApi {
    /// `gwapi-` and 20 hexadecimal digits; also `info.id` of the extension.
    pub id: String,
    /// The Tyk OAS document.
    pub document: Value,
}

impl OasApi {
    /// The document as JSON without white space, the keys of every object sorted: equal documents, equal bytes.
    pub fn canonical(&self) -> Vec<u8> {
        canonical(&self.document)
    }
}

/// Why a plan has no document. Reported as `TranslationFailed`; decoding refuses the same values earlier and with their
/// field path, so that seeing one of these means that a check is missing there.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A value holds what Tyk would replace by a secret or a variable. The value itself is not repeated.
    #[error(
        "{place} holds `{token}`, which Tyk replaces by a secret or a variable: write the value without it"
    )]
    Token {
        /// Where in the document.
        place: String,
        /// The reference that was found, without what follows it.
        token: &'static str,
    },
    /// A rewrite would take a part of a path for a captured group.
    #[error("{place} holds `$` followed by a digit, which a rewrite of Tyk takes for a captured group")]
    Group {
        /// Which value.
        place: &'static str,
    },
    /// A replacement or redirect that is no absolute path or holds more than a path.
    #[error("{place} must start with `/` and hold neither `?`, `#` nor control characters")]
    Path {
        /// Which value.
        place: &'static str,
    },
    /// No method is matched, so that an allow list would be empty and would let everything through.
    #[error("the API matches no method")]
    NoMethod,
    /// The attached definition's document cannot be joined with what the route sets.
    #[error("the attached definition's document: {0}")]
    Base(String),
}

/// The id of an API: derived from route, path, Gateway and hostname, and from nothing else.
///
/// The fields are hashed with their lengths in front, so that no two lists of fields read alike.
pub fn identity(plan: &ApiPlan) -> String {
    let path = plan
        .ranked
        .as_ref()
        .map_or(plan.path.as_str(), |ranked| &ranked.key);
    identity_of(&plan.route, &plan.gateway, plan.host.as_deref(), path)
}

/// Computes [`identity`] without a plan, and so without a connection.
pub fn identity_of(route: &Key, gateway: &Key, host: Option<&str>, path: &str) -> String {
    let name = route.stored_name();
    let fields = [
        route.namespace.as_str(),
        &name,
        path,
        &gateway.namespace,
        &gateway.name,
        host.unwrap_or_default(),
    ];
    let kind = (route.kind == KeyKind::GrpcRoute).then(|| route.owner_kind());
    format!(
        "{ID}{}",
        crate::objects::digest::hash_fields(fields.into_iter().chain(kind), 10)
    )
}

/// Tyk's id of a certificate: the organisation and the digest of the leaf. Known without asking Tyk.
pub fn certificate_id(organisation: &str, certificate: &crate::objects::core::Certificate) -> String {
    format!("{organisation}{}", certificate.leaf.0)
}

/// JSON without white space and with sorted keys.
pub(crate) fn canonical(value: &Value) -> Vec<u8> {
    document::canonical(value).into_bytes()
}

/// The object under a key, made when it is absent.
pub(super) fn object<'a>(
    map: &'a mut Map<String, Value>,
    key: &str,
) -> Result<&'a mut Map<String, Value>, Refusal> {
    let value = map.entry(key).or_insert(Value::Null);
    if value.is_null() {
        *value = Value::Object(Map::new());
    }
    value
        .as_object_mut()
        .ok_or_else(|| Refusal::Base(format!("{key}: must be an object")))
}
