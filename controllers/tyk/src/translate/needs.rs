//! Reads from an attached definition what it needs from the APIs around it.

use std::sync::Arc;

use serde_json::{Map, Value};

use super::{api::EXTENSION, base};
use crate::{
    openapi::{has_cache, read_field},
    verdict::ranked::Scopes,
};

/// The settings of a definition that decide how its leaves are planned.
#[derive(Clone, Debug, Default)]
pub(crate) struct DefinitionNeeds {
    pub(crate) scopes: Scopes,
    /// An operation rewrites its URL. The result counts from the listen path, and would hide a rewrite of the route.
    pub(crate) rewrites: bool,
    /// Answers are cached by URL, so two backends must not share an API.
    pub(crate) caches: bool,
    /// Tyk answers preflights for every method of the API.
    pub(crate) has_cors: bool,
    /// The part of `info.versioning` that says where a request has its version, as JSON.
    pub(crate) versioning: Option<Arc<str>>,
    /// An operation is refused in the same words as a method outside an allow list.
    pub(crate) blocks: bool,
    /// The definition means the same behind a listen path with a rank, so its leaf needs no forwarder.
    pub(crate) can_be_public: bool,
    /// Tyk serves batches only beside a public listen path.
    pub(crate) has_batches: bool,
    /// Tyk asks for a client certificate only for a public API.
    pub(crate) has_client_certificates: bool,
    /// Tyk admits or blocks clients by an address that it reads from their headers.
    pub(crate) has_address_lists: bool,
    /// The definition has the field for such lists, or lets OPTIONS skip every middleware.
    has_early_fields: bool,
}

/// Whether an object has `enabled: true`. Tyk reads the key in any case.
fn is_on(value: Option<&Value>) -> bool {
    let mut fields = value.and_then(Value::as_object).into_iter().flatten();
    fields.any(|(key, value)| key.eq_ignore_ascii_case("enabled") && *value == true)
}

fn has_operation(root: &Map<String, Value>, middleware: &str) -> bool {
    let mut entries = base::entries(root).into_iter().flat_map(Map::values);
    entries.any(|settings| is_on(settings.get(middleware)))
}

/// Whether a document has middleware for which Tyk finds the operation by the request's URL.
pub(super) fn has_scopes(root: &Map<String, Value>) -> bool {
    has_operation(root, "scopeCheck") || has_operation(root, "exchange")
}

/// Operations, streams, batches and the metadata of a protected resource count from a literal listen path. A public API that
/// names client certificates would change the handshakes of its whole port.
fn depends_on_entrance(root: &Map<String, Value>) -> bool {
    let has_paths = root
        .get("paths")
        .and_then(Value::as_object)
        .is_some_and(|paths| !paths.is_empty());
    let has_streams = root
        .keys()
        .any(|key| key.to_lowercase().starts_with("x-tyk-stream"));
    // Tyk reads keys in any case, and a word in a value only costs the forwarder.
    let server = base::pointer(root, &[EXTENSION, "server"]).map(Value::to_string);
    let server = server.unwrap_or_default().to_lowercase();
    let has_word = ["certificate", "batchprocessing", "protectedresource"]
        .iter()
        .any(|word| server.contains(word));
    has_paths
        || has_streams
        || has_word
        || !server.is_ascii()
        || base::entries(root).is_some_and(|all| !all.is_empty())
}

fn has_early_fields(document: &Value) -> bool {
    let lists = [EXTENSION, "server", "ipAccessControl"];
    let passing = [EXTENSION, "middleware", "global", "cors", "optionsPassthrough"];
    lists.into_iter().try_fold(document, read_field).is_some()
        || passing.into_iter().try_fold(document, read_field) == Some(&Value::Bool(true))
}

impl DefinitionNeeds {
    pub(crate) fn of(document: &Value) -> Self {
        let Some(root) = document.as_object() else {
            return Self::default();
        };
        let find = |path: &[&str]| base::pointer(root, &[&[EXTENSION], path].concat());
        let begins_with_parameters = |operation: &base::BaseOperation<'_>| {
            let segments = operation.path.split('/').skip(1).take(2);
            segments.filter(|segment| segment.contains('{')).count() == 2
        };
        let scopes = match has_scopes(root) {
            false => Scopes::None,
            true if base::operations(root).iter().any(begins_with_parameters) => Scopes::Ambiguous,
            true => Scopes::Checked,
        };
        let versioning = find(&["info", "versioning"]).filter(|found| is_on(Some(found)));
        let source = |found: &Value| {
            let keys = ["location", "key", "stripVersioningData", "urlVersioningPattern"];
            let fields = keys
                .iter()
                .filter_map(|key| Some(((*key).to_owned(), found.get(key)?.clone())));
            Value::Object(fields.collect()).to_string().into()
        };
        Self {
            scopes,
            rewrites: has_operation(root, "urlRewrite"),
            caches: has_cache(document),
            has_cors: is_on(find(&["middleware", "global", "cors"])),
            can_be_public: versioning.is_none() && !depends_on_entrance(root),
            versioning: versioning.map(source),
            blocks: has_operation(root, "block") || has_operation(root, "internal"),
            has_batches: is_on(find(&["server", "batchProcessing"])),
            has_client_certificates: is_on(find(&["server", "clientCertificates"])),
            has_address_lists: is_on(find(&["server", "ipAccessControl"])),
            has_early_fields: has_early_fields(document),
        }
    }

    /// Whether Tyk may judge a request, or pass it on, before the leaf has changed its headers or applied a LimitFilter.
    pub(crate) fn acts_early(&self) -> bool {
        self.has_early_fields || self.versioning.is_some()
    }

    /// Returns the needs of a definition that cannot be read, and whose kept APIs may check scopes.
    pub(crate) fn of_unknown() -> Self {
        Self {
            scopes: Scopes::Checked,
            ..Self::default()
        }
    }

    /// Returns the scopes of the leaf for a path. Below another path than `/`, no parameter takes the segments in front.
    pub(crate) fn scopes_at(&self, path: &str) -> Scopes {
        match self.scopes {
            Scopes::Ambiguous if path != "/" => Scopes::Checked,
            scopes => scopes,
        }
    }
}

/// Returns the field path of a security scheme for which Tyk itself issues tokens.
pub(crate) fn find_oauth_server(document: &Value) -> Option<String> {
    const FOREIGN_TOKENS: [&str; 4] = [
        "providers",
        "scopeCheck",
        "protectedResourceMetadata",
        "tokenExchange",
    ];
    let root = document.as_object()?;
    let authentication = base::pointer(root, &[EXTENSION, "server", "authentication"]);
    let mut schemes = authentication
        .filter(|found| is_on(Some(found)))?
        .get("securitySchemes")?
        .as_object()?
        .iter();
    let (name, _) = schemes.find(|(name, scheme)| {
        base::pointer(root, &["components", "securitySchemes", name, "type"])
            .is_some_and(|found| found == "oauth2")
            && is_on(Some(scheme))
            && FOREIGN_TOKENS.iter().all(|key| scheme.get(key).is_none())
    })?;
    Some(format!(
        "{EXTENSION}.server.authentication.securitySchemes.{name}"
    ))
}

/// Names an enabled field by which Tyk answers from elsewhere than the URLs of a document. Its cache ignores cookies.
pub(crate) fn find_other_source(document: &Value) -> Option<&'static str> {
    let root = document.as_object()?;
    ["middleware.global.cache", "upstream.serviceDiscovery"]
        .into_iter()
        .find(|field| {
            let path: Vec<&str> = [EXTENSION].into_iter().chain(field.split('.')).collect();
            is_on(base::pointer(root, &path))
        })
}

/// Names an enabled field by which a definition may serve a request without the backends of its rule.
pub(crate) fn find_detour(document: &Value) -> Option<&'static str> {
    let needs = DefinitionNeeds::of(document);
    find_other_source(document)
        .or(needs.rewrites.then_some("urlRewrite"))
        .or(needs.versioning.map(|_| "info.versioning"))
}

/// Whether a document may send requests to addresses of its own. Tyk reads keys in any case, and a word in a value does no harm.
pub(super) fn may_choose_targets(document: &Value) -> bool {
    let extension = document.get(EXTENSION).map(Value::to_string);
    let text = extension.unwrap_or_default().to_lowercase();
    let words = ["urlrewrite", "servicediscovery", "plugin"];
    words.iter().any(|word| text.contains(word))
}
