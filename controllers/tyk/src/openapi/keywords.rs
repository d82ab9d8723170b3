//! Rebuilds the keywords of a schema that hold no other schema. Tyk checks a request by the rules of OpenAPI 3.0, whatever the
//! version of the document.

use serde_json::{Value, json};

use super::{
    references::{find_target, read_reference},
    settings::{JsonMap, list_children, list_items},
};

const TYPES: [&str; 6] = ["string", "integer", "number", "boolean", "array", "object"];

/// The keywords that check nothing, or that are rebuilt from the whole schema. Tyk would write a `default` into the request.
#[rustfmt::skip]
const PASSED_OVER: [&str; 28] = [
    "title", "description", "example", "examples", "externalDocs", "deprecated", "xml", "default", "$comment", "$schema", "$id",
    "$anchor", "$dynamicAnchor", "$defs", "definitions", "contentMediaType", "contentEncoding", "contentSchema", "discriminator",
    "nullable", "$ref", "allOf", "anyOf", "oneOf", "not", "items", "properties", "additionalProperties",
];

/// What becomes of one keyword.
pub(super) enum Fate {
    Copied,
    PassedOver,
    /// Tyk refuses it, ignores it, or rejects valid requests for it.
    Unchecked,
}

pub(super) fn judge_keyword(schema: &Value, key: &str, value: &Value) -> Fate {
    let is_valid = match key {
        _ if PASSED_OVER.contains(&key) || key.starts_with("x-") || value.is_null() => {
            return Fate::PassedOver;
        }
        "type" if list_type_names(schema).all(|name| name == "null" || TYPES.contains(&name)) => {
            return Fate::PassedOver;
        }
        "required"
            if value
                .as_array()
                .is_some_and(|names| names.iter().all(Value::is_string)) =>
        {
            return Fate::PassedOver;
        }
        "const" if is_comparable(value) => return Fate::PassedOver,
        "pattern" | "exclusiveMinimum" | "exclusiveMaximum" => return Fate::PassedOver,
        // Tyk finds no parameter with the format int32 in an enum.
        "format" if schema.get("enum").or(schema.get("const")).is_some() => return Fate::PassedOver,
        "writeOnly" if is_set(schema, "readOnly") => return Fate::PassedOver,
        "format" => value.is_string(),
        "enum" => value
            .as_array()
            .is_some_and(|values| !values.is_empty() && values.iter().all(is_comparable)),
        "minimum" | "maximum" => value.is_number(),
        // In Tyk's floating point, 19.99 is no multiple of 0.01.
        "multipleOf" => value
            .as_f64()
            .is_some_and(|step| step > 0.0 && (step * 1024.0).fract() == 0.0),
        "minLength" | "maxLength" | "minItems" | "maxItems" | "minProperties" | "maxProperties" => {
            value.is_u64()
        }
        "uniqueItems" | "readOnly" | "writeOnly" => value.is_boolean(),
        _ => false,
    };
    if is_valid { Fate::Copied } else { Fate::Unchecked }
}

/// Tyk finds no number inside a list or an object equal to that of a request.
pub(super) fn is_comparable(value: &Value) -> bool {
    list_children(value).all(|inner| !inner.is_number() && is_comparable(inner))
}

pub(super) fn is_set(object: &Value, key: &str) -> bool {
    object.get(key).is_some_and(|value| *value == true)
}

fn list_type_names(schema: &Value) -> impl Iterator<Item = &str> {
    let written = schema.get("type");
    let listed = list_items(written).map(|name| name.as_str().unwrap_or("null"));
    written.and_then(Value::as_str).into_iter().chain(listed)
}

/// Lists the types of a schema other than null.
pub(super) fn list_types(schema: &Value) -> Vec<&'static str> {
    let types = TYPES.into_iter();
    types
        .filter(|known| list_type_names(schema).any(|name| name == *known))
        .collect()
}

/// Whether `type`, `enum` and `const` admit null. Generators name it in only one of them.
pub(super) fn admits_null(schema: &Value) -> bool {
    ["type", "enum", "const"]
        .iter()
        .all(|key| schema.get(key).is_none())
        || list_type_names(schema).any(|name| name == "null")
        || list_items(schema.get("enum"))
            .chain(schema.get("const"))
            .any(Value::is_null)
}

pub(super) fn admits_only_null(schema: &Value) -> bool {
    list_type_names(schema).eq(["null"]) || schema.get("enum") == Some(&json!([null]))
}

/// Lists the required properties. One with a default may be absent, and the backend then supplies that default.
pub(super) fn list_required<'a>(root: &Value, schema: &'a Value) -> Vec<&'a str> {
    let mut names: Vec<&str> = list_items(schema.get("required"))
        .filter_map(Value::as_str)
        .collect();
    names.retain(|name| {
        !schema
            .get("properties")
            .and_then(|all| all.get(name))
            .is_some_and(|property| has_default(root, property))
    });
    names.sort_unstable();
    names.dedup();
    names
}

fn has_default(root: &Value, schema: &Value) -> bool {
    let target = read_reference(schema).and_then(|reference| find_target(root, reference));
    schema
        .get("default")
        .or_else(|| target?.get("default"))
        .is_some_and(|value| !value.is_null())
}

/// Writes an exclusive bound of either version as a bound with a switch.
pub(super) fn add_exclusive_bounds(schema: &Value, built: &mut JsonMap) {
    for (switch, bound, sign) in [
        ("exclusiveMinimum", "minimum", 1.0),
        ("exclusiveMaximum", "maximum", -1.0),
    ] {
        let inclusive = built.get(bound).and_then(Value::as_f64).map(|value| value * sign);
        match schema.get(switch) {
            Some(Value::Number(value)) if value.as_f64().map(|value| value * sign) >= inclusive => {
                built.insert(bound.to_owned(), value.clone().into());
            }
            Some(Value::Bool(true)) if inclusive.is_some() => {}
            _ => continue,
        }
        built.insert(switch.to_owned(), true.into());
    }
}
