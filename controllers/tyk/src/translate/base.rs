//! The document of an attached definition: checks and read access. `assemble` adds the route's settings.
//!
//! The route supplies routing, the definition the rest. Validated loosely: Tyk has the last word on what it does not
//! share with the route.

use serde_json::{Map, Value, json};

use super::{
    api::{EXTENSION, REQUEST_HEADERS, RESPONSE_HEADERS, Refusal},
    spelling,
};
use crate::{
    objects::route::{HeaderEdit, Method},
    verdict::ApiPlan,
};

/// The fields of the extension that the route sets. A definition that sets one of them is invalid.
pub const ROUTE_OWNED: [(&str, &str); 8] = [
    ("info", "id"),
    ("info", "dbId"),
    ("server", "listenPath"),
    ("server", "customDomain"),
    ("server", "gatewayTags"),
    ("upstream", "url"),
    ("upstream", "loadBalancing"),
    ("upstream", "preserveHostHeader"),
];

/// Objects that the route's settings are put into; when a definition has them they must be objects.
const OBJECTS: [&[&str]; 12] = [
    &["info"],
    &["paths"],
    &[EXTENSION, "info"],
    &[EXTENSION, "server"],
    &[EXTENSION, "upstream"],
    &[EXTENSION, "errorOverrides"],
    &[EXTENSION, "errorOverrides", "value"],
    &[EXTENSION, "middleware"],
    &[EXTENSION, "middleware", "global"],
    &[EXTENSION, "middleware", "global", REQUEST_HEADERS],
    &[EXTENSION, "middleware", "global", RESPONSE_HEADERS],
    &[EXTENSION, "middleware", "operations"],
];

/// Whether a document may be attached to a route.
///
/// # Errors
///
/// Each fault as `field path: message`: no extension, a setting that comes from the route, a key that Tyk would take for
/// another, or something that is no object (no list) where the route's settings go.
pub fn check(document: &Value) -> Result<(), Vec<String>> {
    let Some(root) = document.as_object() else {
        return Err(vec![
            "the document must be an object: an OpenAPI description".to_owned(),
        ]);
    };
    let Some(extension) = root.get(EXTENSION).and_then(Value::as_object) else {
        return Err(vec![format!(
            "{EXTENSION}: must be an object; without it the document is no API of Tyk"
        )]);
    };
    let mut faults = Vec::new();
    for (part, key) in ROUTE_OWNED {
        let set = extension.get(part).and_then(|part| part.get(key));
        if set.is_some_and(|value| !value.is_null()) {
            faults.push(format!(
                "{EXTENSION}.{part}.{key}: comes from the route; remove it from the definition"
            ));
        }
    }
    for path in OBJECTS {
        let found = path.iter().try_fold(document, |value, key| value.get(key));
        if found.is_some_and(|value| !value.is_object() && !value.is_null()) {
            faults.push(format!("{}: must be an object", path.join(".")));
        }
    }
    for (place, entries) in [
        ("paths", root.get("paths")),
        (
            "x-tyk-api-gateway.middleware.operations",
            pointer(extension, &["middleware", "operations"]),
        ),
    ] {
        for (key, value) in entries.and_then(Value::as_object).into_iter().flatten() {
            // An OpenAPI document may carry extensions among its paths.
            let elsewhere = place == "paths" && key.starts_with("x-");
            if !elsewhere && !value.is_object() {
                faults.push(format!("{place}.{key}: must be an object"));
            }
        }
    }
    for code in OVERRIDDEN {
        let rules = pointer(extension, &["errorOverrides", "value", code]);
        if rules.is_some_and(|rules| !rules.is_array() && !rules.is_null()) {
            faults.push(format!("{EXTENSION}.errorOverrides.value.{code}: must be a list"));
        }
    }
    faults.extend(spelling::faults(root));
    if faults.is_empty() { Ok(()) } else { Err(faults) }
}

/// Returns the attached document with the operations and schemas of this API.
pub(crate) fn read_document(plan: &ApiPlan) -> Result<Option<Map<String, Value>>, Refusal> {
    let Some(base) = &plan.base else {
        return Ok(None);
    };
    let Value::Object(mut root) = base.document.value() else {
        return Err(Refusal::Base("is not an object".to_owned()));
    };
    if let Some(contract) = &base.contract {
        let supplied = list_supplied(&root, plan);
        contract.fit(&mut root, plan.mount(), &supplied);
    }
    Ok(Some(root))
}

/// Lists the place and name of each parameter that the gateway takes care of. Tyk validates a request after it has removed the
/// credential, and before it sets headers.
fn list_supplied(root: &Map<String, Value>, plan: &ApiPlan) -> Vec<Value> {
    let (added, _) = global(root, REQUEST_HEADERS);
    let edits = plan.operations.values().map(|one| &one.request_headers);
    let of_route = edits
        .flat_map(|edit| edit.set.keys().chain(edit.add.keys()))
        .map(String::as_str);
    let headers = added.iter().filter_map(header).chain(of_route);
    let schemes = pointer(root, &["components", "securitySchemes"]).and_then(Value::as_object);
    let credentials = schemes.into_iter().flat_map(Map::values).cloned();
    headers
        .map(|name| json!({"in": "header", "name": name}))
        .chain(credentials)
        .collect()
}

/// The lists that get the rules for unmatched methods and for unreachable backends.
const OVERRIDDEN: [&str; 2] = ["403", "5xx"];

pub(super) fn pointer<'a>(map: &'a Map<String, Value>, path: &[&str]) -> Option<&'a Value> {
    let (first, rest) = path.split_first()?;
    rest.iter()
        .try_fold(map.get(*first)?, |value, key| value.get(*key))
}

/// One operation of a definition's document.
#[derive(Debug)]
pub(super) struct BaseOperation<'a> {
    pub(super) path: &'a str,
    pub(super) method: Method,
    pub(super) id: Option<&'a str>,
    /// Its entry in `middleware.operations`.
    pub(super) settings: Option<&'a Map<String, Value>>,
}

impl BaseOperation<'_> {
    /// Whether it switches a middleware on.
    pub(super) fn has(&self, middleware: &str) -> bool {
        self.settings
            .and_then(|settings| settings.get(middleware))
            .is_some_and(is_enabled)
    }
}

fn is_enabled(middleware: &Value) -> bool {
    middleware.get("enabled").and_then(Value::as_bool) == Some(true)
}

/// The operations of a document, by path and method.
pub(super) fn operations(root: &Map<String, Value>) -> Vec<BaseOperation<'_>> {
    let settings = entries(root);
    let mut found = Vec::new();
    for (path, item) in root.get("paths").and_then(Value::as_object).into_iter().flatten() {
        for method in Method::ALL {
            let Some(operation) = item.get(method.as_str()) else {
                continue;
            };
            let id = operation.get("operationId").and_then(Value::as_str);
            found.push(BaseOperation {
                path,
                method,
                id,
                settings: id.and_then(|id| settings?.get(id)?.as_object()),
            });
        }
    }
    found.sort_by_key(|operation| (operation.path, operation.method));
    found
}

/// `middleware.operations` of a document.
pub(super) fn entries(root: &Map<String, Value>) -> Option<&Map<String, Value>> {
    pointer(root, &[EXTENSION, "middleware", "operations"])?.as_object()
}

/// Whether a document allows some operations, and thereby forbids all others.
pub(super) fn has_allow_list(root: &Map<String, Value>) -> bool {
    operations(root).iter().any(|operation| operation.has("allow"))
}

/// Whether a document validates or mocks an operation whose path has a parameter.
pub(super) fn judges_parameters(root: &Map<String, Value>) -> bool {
    operations(root).iter().any(|operation| {
        operation.path.contains('{') && (operation.has("validateRequest") || operation.has("mockResponse"))
    })
}

/// The header changes that a document makes for all operations: entries of `add`, entries of `remove`.
pub(super) fn global(root: &Map<String, Value>, middleware: &str) -> (Vec<Value>, Vec<Value>) {
    let Some(found) =
        pointer(root, &[EXTENSION, "middleware", "global", middleware]).filter(|found| is_enabled(found))
    else {
        return (Vec::new(), Vec::new());
    };
    let list = |key: &str| {
        found
            .get(key)
            .and_then(Value::as_array)
            .cloned()
            .unwrap_or_default()
    };
    (list("add"), list("remove"))
}

/// The header that an entry of `add` or `remove` is about.
pub(super) fn header(entry: &Value) -> Option<&str> {
    entry
        .as_str()
        .or_else(|| entry.get("name").and_then(Value::as_str))
}

/// Whether a change is about a header.
pub(super) fn touches(edit: &HeaderEdit, name: &str) -> bool {
    edit.set
        .keys()
        .chain(&edit.remove)
        .any(|own| own.eq_ignore_ascii_case(name))
}
