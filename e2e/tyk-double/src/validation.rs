//! `validateRequest`: whether a request fits an operation. Only a small part of JSON Schema is known here.

use serde_json::Value;

use crate::{
    document::{flag, list, text},
    openapi_router::Found,
};

/// Checks the integer parameters of a path without its listen path, and a JSON body. The error is the message.
pub(crate) fn check(found: &Found<'_>, path: &str, body: &[u8]) -> Result<(), &'static str> {
    let pieces = found.key.split('/').zip(path.split('/'));
    let values = pieces.filter_map(|(name, value)| Some((name.strip_prefix('{')?.strip_suffix('}')?, value)));
    for (name, value) in values {
        let mut declared = list(found.operation, "/parameters").chain(list(found.item, "/parameters"));
        let declared = declared.find(|one| text(one, "/in") == "path" && text(one, "/name") == name);
        if declared.is_some_and(|one| text(one, "/schema/type") == "integer") && value.parse::<i64>().is_err()
        {
            return Err("request validation error: a parameter in path has an error");
        }
    }
    let schema = found
        .operation
        .pointer("/requestBody/content/application~1json/schema");
    let is_valid = if body.is_empty() {
        !flag(found.operation, "/requestBody/required")
    } else {
        schema.is_none_or(|schema| serde_json::from_slice(body).is_ok_and(|value| fits(&value, schema)))
    };
    is_valid
        .then_some(())
        .ok_or("request validation error: request body has an error")
}

/// Looks at types, required members, members and items.
fn fits(value: &Value, schema: &Value) -> bool {
    let kind = match schema.get("type").and_then(Value::as_str) {
        Some("object") => value.is_object(),
        Some("array") => value.is_array(),
        Some("string") => value.is_string(),
        Some("integer") => value.is_i64() || value.is_u64(),
        Some("number") => value.is_number(),
        Some("boolean") => value.is_boolean(),
        _ => true,
    };
    let required = schema.get("required").and_then(Value::as_array);
    let complete = required
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .all(|name| value.get(name).is_some());
    let members = schema.get("properties").and_then(Value::as_object);
    let members = members
        .into_iter()
        .flatten()
        .all(|(name, schema)| value.get(name).is_none_or(|value| fits(value, schema)));
    let items = match (value.as_array(), schema.get("items")) {
        (Some(items), Some(schema)) => items.iter().all(|item| fits(item, schema)),
        _ => true,
    };
    kind && complete && members && items
}
