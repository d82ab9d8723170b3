//! The operations of a document: their middleware, the patterns of their keys, and the order in which Tyk looks at them.

use std::{cmp::Reverse, sync::Arc, time::Duration};

use regex::Regex;
use serde_json::Value;

use crate::{
    document::{METHODS, duration, flag, list, text},
    headers::Changes,
    pattern::cached,
    rewrite::Rewrite,
    switches::Switches,
};

/// A parameter in a key.
const PARAMETER: &str = r"\{[^}]+\}";
/// An allow list meets this middleware before `internal`, and refuses the request there.
const BEFORE_INTERNAL: [&str; 13] = [
    "cache",
    "circuitBreaker",
    "doNotTrackEndpoint",
    "enforceTimeout",
    "requestSizeLimit",
    "trackEndpoint",
    "transformRequestBody",
    "transformRequestHeaders",
    "transformRequestMethod",
    "transformResponseBody",
    "transformResponseHeaders",
    "urlRewrite",
    "virtualEndpoint",
];

pub(crate) fn changes(value: Option<&Value>) -> Option<Changes> {
    let value = value.filter(|value| flag(value, "/enabled"))?;
    Some(Changes {
        remove: list(value, "/remove")
            .filter_map(Value::as_str)
            .map(str::to_owned)
            .collect(),
        set: pairs(value.get("add")),
    })
}

/// Reads `enforceTimeout`: a duration, else whole seconds. Zero means no limit.
pub(crate) fn timeout(value: Option<&Value>) -> Option<Duration> {
    let value = value.filter(|value| flag(value, "/enabled"))?;
    let seconds = value
        .get("value")
        .and_then(Value::as_u64)
        .map(Duration::from_secs);
    let limits = duration(text(value, "/duration")).into_iter();
    limits.chain(seconds).find(|limit| !limit.is_zero())
}

/// An answer without backend.
#[derive(Clone, Debug)]
pub(crate) struct Mock {
    pub(crate) status: u16,
    pub(crate) body: String,
    pub(crate) headers: Vec<(String, String)>,
}

/// One operation.
#[derive(Debug)]
pub(crate) struct Operation {
    pub(crate) id: String,
    pub(crate) key: String,
    pub(crate) method: String,
    pub(crate) pattern: Arc<Regex>,
    pub(crate) allow: bool,
    block: bool,
    ignore: bool,
    internal: bool,
    precedes_internal: bool,
    pub(crate) request: Option<Changes>,
    pub(crate) response: Option<Changes>,
    pub(crate) rewrite: Option<Rewrite>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) to_method: Option<String>,
    pub(crate) mock: Option<Mock>,
    /// The status for an invalid request, if requests are validated.
    pub(crate) validation: Option<u16>,
    pub(crate) checks_scopes: bool,
}

/// What the lists of an API say about a request.
pub(crate) enum Access {
    /// It needs no authentication.
    Open,
    Allowed,
    Forbidden,
}

fn is_template(key: &str) -> bool {
    key.contains('{') && key.matches('{').count() == key.matches('}').count()
}

fn replace_parameters(key: &str, by: &str) -> String {
    cached(PARAMETER).map_or_else(
        || key.to_owned(),
        |parameter| parameter.replace_all(key, by).into_owned(),
    )
}

/// A key of `paths` as a regular expression. The anchors are plain text, so each binds to one side of a `|` only.
fn key_pattern(key: &str, switches: Switches) -> Option<Arc<Regex>> {
    let pattern = if is_template(key) {
        replace_parameters(key, "([^/]+)")
    } else {
        key.to_owned()
    };
    let pattern = pattern.replace("/*/", "/[^/]+/").replace("/*", "/.*");
    let start = if switches.prefix_matching { "^" } else { "" };
    let end = if switches.suffix_matching && !pattern.ends_with('$') {
        "$"
    } else {
        ""
    };
    cached(&format!("{start}{pattern}{end}"))
}

/// Returns the path items in Tyk's order. Without their parameters, keys with more slashes come first, then longer ones,
/// then the alphabet decides.
fn sort_items(paths: Option<&Value>) -> Vec<(&String, &Value)> {
    let mut items: Vec<_> = paths.and_then(Value::as_object).into_iter().flatten().collect();
    items.sort_by_cached_key(|&(key, _)| {
        let bare = replace_parameters(key, "");
        (
            Reverse((bare.matches('/').count(), bare.len())),
            bare,
            key.len(),
            Reverse(key),
        )
    });
    items
}

fn pairs(list: Option<&Value>) -> Vec<(String, String)> {
    list.and_then(Value::as_array)
        .into_iter()
        .flatten()
        .map(|one| (text(one, "/name").to_owned(), text(one, "/value").to_owned()))
        .collect()
}

pub(crate) fn status(value: Option<&Value>, otherwise: u16) -> u16 {
    value
        .and_then(Value::as_u64)
        .and_then(|n| u16::try_from(n).ok())
        .unwrap_or(otherwise)
}

impl Operation {
    /// Returns all operations of a document, in Tyk's order.
    pub(crate) fn list(document: &Value, extension: &Value, switches: Switches) -> Vec<Self> {
        let mut operations = Vec::new();
        for (key, item) in sort_items(document.get("paths")) {
            let Some(pattern) = key_pattern(key, switches) else {
                continue;
            };
            for (method, operation) in METHODS
                .iter()
                .filter_map(|method| Some((method, item.get(method)?)))
            {
                let id = text(operation, "/operationId");
                let middleware = extension
                    .pointer("/middleware/operations")
                    .and_then(|all| all.get(id));
                operations.push(Self::of(
                    id,
                    key,
                    method,
                    Arc::clone(&pattern),
                    middleware.unwrap_or(&Value::Null),
                ));
            }
        }
        operations
    }

    fn of(id: &str, key: &str, method: &str, pattern: Arc<Regex>, middleware: &Value) -> Self {
        let enabled = |name: &str| middleware.get(name).filter(|value| flag(value, "/enabled"));
        let on = |name: &str| enabled(name).is_some();
        Self {
            id: id.to_owned(),
            key: key.to_owned(),
            method: method.to_uppercase(),
            pattern,
            allow: on("allow"),
            block: on("block"),
            ignore: on("ignoreAuthentication"),
            internal: on("internal"),
            precedes_internal: BEFORE_INTERNAL.into_iter().any(on),
            request: changes(middleware.get("transformRequestHeaders")),
            response: changes(middleware.get("transformResponseHeaders")),
            rewrite: enabled("urlRewrite").and_then(Rewrite::of),
            timeout: timeout(middleware.get("enforceTimeout")),
            to_method: enabled("transformRequestMethod").map(|value| text(value, "/toMethod").to_owned()),
            mock: enabled("mockResponse").map(|value| Mock {
                status: status(value.get("code"), 200),
                body: text(value, "/body").to_owned(),
                headers: pairs(value.get("headers")),
            }),
            validation: enabled("validateRequest").map(|value| status(value.get("errorResponseCode"), 422)),
            checks_scopes: on("scopeCheck"),
        }
    }
}

/// Applies the lists. `on_path`: the operations of every method that match the path. `listed`: the API has an allow list.
pub(crate) fn decide_access(on_path: &[&Operation], method: &str, listed: bool, has_looped: bool) -> Access {
    let any = |has: fn(&Operation) -> bool| on_path.iter().any(|one| one.method == method && has(one));
    if any(|one| one.internal) && !has_looped {
        return Access::Forbidden;
    }
    if any(|one| one.ignore) {
        return Access::Open;
    }
    // In an allow list `internal` stands in for `allow`, but only as the first middleware on the path, of any method.
    let first_internal = on_path.iter().find(|one| one.internal);
    let is_inside = first_internal.is_some_and(|one| one.method == method)
        && !on_path.iter().any(|one| one.precedes_internal);
    if !any(|one| one.block) && (!listed || any(|one| one.allow) || is_inside) {
        Access::Allowed
    } else {
        Access::Forbidden
    }
}

/// Finds the mock or the validation among the operations that a request means. Once a key with a parameter has that
/// middleware, each key without one ends the search, also a regular expression that matches every path.
pub(crate) fn find_unshielded<'a>(
    all: &[Operation],
    meant: &[&'a Operation],
    has: fn(&Operation) -> bool,
) -> Option<&'a Operation> {
    let has_shields = all.iter().any(|one| has(one) && is_template(&one.key));
    let mut meant = meant.iter().copied();
    let first = meant.find(|one| has(one) || (has_shields && !is_template(&one.key)));
    first.filter(|one| has(one))
}
