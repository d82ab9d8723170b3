//! Reads and edits the JSON of a document. In the settings of its middleware, Tyk ignores the case of keys.

use serde_json::{Map, Value};

use crate::objects::document::{EXTENSION, fold_key};

pub(crate) const VALIDATION: &str = "validateRequest";
pub(super) const MOCK: &str = "mockResponse";
/// Tyk compares the paths of these with the whole path of a request, as well as with the part below the listen path.
pub(super) const LISTS: [&str; 4] = ["allow", "block", "ignoreAuthentication", "internal"];

pub(super) type JsonMap = Map<String, Value>;

pub(super) fn is_among(key: &str, names: &[&str]) -> bool {
    let key = fold_key(key);
    names.iter().any(|name| name.eq_ignore_ascii_case(&key))
}

pub(crate) fn read_field<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    let mut fields = object.as_object()?.iter();
    fields
        .rfind(|(key, _)| is_among(key, &[name]))
        .map(|(_, value)| value)
}

/// Plugins are a list, and have no switch in common.
fn is_enabled(middleware: &Value) -> bool {
    middleware.is_array() || read_field(middleware, "enabled").is_some_and(|value| *value == true)
}

pub(crate) fn find_enabled<'a>(settings: &'a Value, name: &str) -> Option<&'a Value> {
    read_field(settings, name).filter(|middleware| is_enabled(middleware))
}

pub(super) fn list_enabled(settings: &Value) -> impl Iterator<Item = &str> {
    let enabled = list_fields(Some(settings)).filter(|(_, middleware)| is_enabled(middleware));
    enabled.map(|(name, _)| name.as_str())
}

pub(super) fn list_fields(object: Option<&Value>) -> impl Iterator<Item = (&String, &Value)> {
    object.and_then(Value::as_object).into_iter().flatten()
}

pub(super) fn list_items(list: Option<&Value>) -> impl Iterator<Item = &Value> {
    list.and_then(Value::as_array).into_iter().flatten()
}

pub(super) fn read_text<'a>(object: &'a Value, key: &str) -> &'a str {
    object.get(key).and_then(Value::as_str).unwrap_or_default()
}

/// Changes the object at a path of keys, and creates the objects that are missing.
pub(super) fn edit_below(map: &mut JsonMap, path: &[&str], change: impl FnOnce(&mut JsonMap)) {
    let Some((key, rest)) = path.split_first() else {
        return change(map);
    };
    let mut inner = take_object(map, key);
    edit_below(&mut inner, rest, change);
    map.insert((*key).to_owned(), inner.into());
}

pub(super) fn take_object(map: &mut JsonMap, key: &str) -> JsonMap {
    match map.remove(key) {
        Some(Value::Object(inner)) => inner,
        _ => JsonMap::new(),
    }
}

/// Returns `wanted`, with a number behind it if that name is taken.
pub(super) fn choose_name(wanted: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let numbered = (2_u32..).map(|number| format!("{wanted}-{number}"));
    let mut names = std::iter::once(wanted.to_owned()).chain(numbered);
    names.find(|name| !is_taken(name)).unwrap_or_default()
}

pub(super) fn find_global(document: &Value) -> Option<&Value> {
    document.get(EXTENSION)?.pointer("/middleware/global")
}

pub(crate) fn has_cache(document: &Value) -> bool {
    find_global(document).is_some_and(|global| find_enabled(global, "cache").is_some())
}

pub(super) fn list_children(value: &Value) -> impl Iterator<Item = &Value> {
    list_fields(Some(value))
        .map(|(_, inner)| inner)
        .chain(list_items(Some(value)))
}
