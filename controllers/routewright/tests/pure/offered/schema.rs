//! Decides whether a JSON schema still admits every value that a released schema admitted.
//!
//! A listing has one subject per node, such as `spec.rules[].id` or `labels.*`, and one fact per keyword. A keyword
//! that the comparison does not understand must keep its value.

use serde_json::{Map, Value, json};

use super::listing::Listing;

type Keywords = Map<String, Value>;

const OPEN: &str = "x-kubernetes-preserve-unknown-fields";
const RULES: &str = "x-kubernetes-validations";
/// These keywords change the stored object or its merging, so they can neither come nor go.
const FIXED: [&str; 4] = [
    "default",
    "x-kubernetes-list-type",
    "x-kubernetes-list-map-keys",
    "x-kubernetes-map-type",
];
/// These keywords admit more, so they can come but not go.
const PERMISSIONS: [&str; 3] = [OPEN, "nullable", "x-kubernetes-int-or-string"];

/// Lists a schema below `path`. A default counts only if `has_defaults`: Helm ignores it.
pub(super) fn add_schema(listing: &mut Listing, path: &str, root: &Value, has_defaults: bool) {
    let mut pending = vec![(path.to_owned(), root)];
    while let Some((path, mut node)) = pending.pop() {
        while let Some(target) = node["$ref"].as_str() {
            node = root.pointer(&target[1..]).unwrap();
        }
        let mut facts = Vec::new();
        for (keyword, value) in node.as_object().into_iter().flatten() {
            match (keyword.as_str(), value) {
                ("description" | "title" | "$comment" | "$schema" | "definitions", _) => {}
                ("default", _) if !has_defaults => {}
                ("x-kubernetes-list-type", _) if value == "atomic" => {}
                ("additionalProperties", Value::Bool(true)) => {}
                ("allOf", Value::Array(parts)) if parts.iter().all(is_only_for_editors) => {}
                ("properties", Value::Object(fields)) => {
                    pending.extend(
                        fields
                            .iter()
                            .map(|(name, field)| (format!("{path}.{name}"), field)),
                    );
                }
                ("items", Value::Object(_)) => pending.push((format!("{path}[]"), value)),
                ("additionalProperties", Value::Object(_)) => pending.push((format!("{path}.*"), value)),
                (RULES, Value::Array(rules)) => {
                    let rules = rules.iter().map(|rule| match rule["optionalOldSelf"] == true {
                        true => json!([rule["rule"], "optionalOldSelf"]),
                        false => rule["rule"].clone(),
                    });
                    facts.push(format!("{keyword}={}", Value::from_iter(rules)));
                }
                _ => facts.push(format!("{keyword}={value}")),
            }
        }
        listing.add(path, facts);
    }
}

fn is_only_for_editors(schema: &Value) -> bool {
    let mut listing = Listing::default();
    schema.get("$ref").is_none() && {
        add_schema(&mut listing, "", schema, false);
        listing.0.values().all(|facts| facts.is_empty())
    }
}

fn read_keywords(listing: &Listing, path: &str) -> Option<Keywords> {
    let pairs = listing
        .0
        .get(path)?
        .iter()
        .map(|fact| fact.split_once('=').unwrap());
    Some(
        pairs
            .map(|(keyword, value)| (keyword.to_owned(), serde_json::from_str(value).unwrap()))
            .collect(),
    )
}

/// Returns the path of the parent, and the step from there.
fn split_path(path: &str) -> Option<(&str, &str)> {
    Some(path.split_at(path.rfind(['.', '['])?))
}

fn list(value: &Value) -> &[Value] {
    value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice)
}

/// Whether the new value of a keyword admits everything that the old one admitted. `None`: the keyword is absent.
fn is_no_stricter(keyword: &str, old: Option<&Value>, new: Option<&Value>) -> bool {
    let is_within = |part: &Value, whole: &Value| list(part).iter().all(|one| list(whole).contains(one));
    match (keyword, old, new) {
        _ if old == new => true,
        _ if FIXED.contains(&keyword) => false,
        _ if PERMISSIONS.contains(&keyword) => old != Some(&json!(true)),
        (_, _, None) => true,
        (_, None, _) => false,
        ("type", Some(old), Some(new)) => {
            let is_wider = |one: &Value| one == "integer" && list(new).contains(&json!("number"));
            list(old)
                .iter()
                .all(|one| list(new).contains(one) || is_wider(one))
        }
        ("enum", Some(old), Some(new)) => is_within(old, new),
        ("required" | RULES, Some(old), Some(new)) => is_within(new, old),
        ("format", Some(old), Some(new)) => old == "int32" && new == "int64",
        (_, Some(old), Some(new)) if keyword.starts_with("min") => new.as_f64() <= old.as_f64(),
        (_, Some(old), Some(new)) if keyword.starts_with("max") => new.as_f64() >= old.as_f64(),
        _ => false,
    }
}

/// Whether a status gains the default that tells kstatus to wait. It fills only a status that no client has written.
fn is_first_status(path: &str, keyword: &str, old: Option<&Value>, new: Option<&Value>) -> bool {
    let unobserved = json!({"observedGeneration": -1});
    path.ends_with(".status") && keyword == "default" && old.is_none() && new == Some(&unobserved)
}

/// Whether a node is inside a field that keeps any value, so that it needs no declaration.
fn is_inside_any(listing: &Listing, path: &str) -> bool {
    split_path(path).is_some_and(|(parent, _)| match read_keywords(listing, parent) {
        Some(keywords) => keywords.contains_key(OPEN) && !keywords.contains_key("type"),
        None => is_inside_any(listing, parent),
    })
}

/// Returns the released keywords for the values at a new node, if the release admitted such values.
///
/// A new field beside declared ones is an addition, even in an open object. A first field of an opaque object is not.
fn find_inherited(released: &Listing, path: &str, is_closed_by_default: bool) -> Option<Keywords> {
    let (parent, step) = split_path(path)?;
    let keywords = read_keywords(released, parent)?;
    let container = json!(if step == "[]" { "array" } else { "object" });
    if keywords
        .get("type")
        .is_some_and(|types| !list(types).contains(&container))
    {
        return None;
    }
    if step == "[]" {
        return Some(Keywords::new());
    }
    let is_closed = keywords.contains_key("additionalProperties")
        || (is_closed_by_default && !keywords.contains_key(OPEN));
    let has_fields = released
        .0
        .keys()
        .any(|other| other.starts_with(&format!("{parent}.")));
    let is_addition = is_closed || (has_fields && step != ".*");
    read_keywords(released, &format!("{parent}.*")).or_else(|| (!is_addition).then(Keywords::new))
}

/// Describes each node that is gone or stricter. In a CRD, an object is closed by default.
pub(super) fn find_stricter(released: &Listing, now: &Listing, is_closed_by_default: bool) -> Vec<String> {
    let gone = released
        .0
        .keys()
        .filter(|path| !now.0.contains_key(*path) && !is_inside_any(now, path));
    let mut breaks: Vec<String> = gone.map(|path| format!("{path}: is gone")).collect();
    for path in now.0.keys() {
        let old =
            read_keywords(released, path).or_else(|| find_inherited(released, path, is_closed_by_default));
        let (Some(old), Some(new)) = (old, read_keywords(now, path)) else {
            continue;
        };
        for keyword in old
            .keys()
            .chain(new.keys().filter(|keyword| !old.contains_key(*keyword)))
        {
            let (old, new) = (old.get(keyword), new.get(keyword));
            if !is_no_stricter(keyword, old, new) && !is_first_status(path, keyword, old, new) {
                breaks.push(format!(
                    "{path}: {keyword} was {} and is {}",
                    json!(old),
                    json!(new)
                ));
            }
        }
    }
    breaks
}
