//! Reads fields of untyped objects. An absent field or one of another type is empty, because a diagnosis must also
//! describe objects that the operator cannot decode.

use routewright_tyk::objects::Key;
use serde_json::Value;

static NULL: Value = Value::Null;

/// Tolerant access to JSON. A path is a list of field names, separated by dots.
pub trait Fields {
    /// Returns the value at a path, or null.
    fn at(&self, path: &str) -> &Value;

    /// Returns the string at a path, or an empty one.
    fn text(&self, path: &str) -> &str {
        self.at(path).as_str().unwrap_or_default()
    }

    /// Returns the string at a path, or `default` if the string is absent or empty.
    fn text_or<'a>(&'a self, path: &str, default: &'a str) -> &'a str {
        Some(self.text(path))
            .filter(|text| !text.is_empty())
            .unwrap_or(default)
    }

    /// Returns the list at a path, or an empty one.
    fn items(&self, path: &str) -> &[Value] {
        self.at(path).as_array().map_or(&[], Vec::as_slice)
    }

    /// Returns the references of a route to its backends and mirrors.
    fn backends(&self) -> Vec<&Value> {
        let mut found = Vec::new();
        for rule in self.items("spec.rules") {
            let mirrors = rule
                .items("filters")
                .iter()
                .map(|filter| filter.at("requestMirror.backendRef"));
            found.extend(
                rule.items("backendRefs")
                    .iter()
                    .chain(mirrors.filter(|found| !found.is_null())),
            );
        }
        found
    }

    /// Returns the value of an annotation, or an empty string.
    fn annotation(&self, name: &str) -> &str {
        let value = self.at("metadata.annotations").get(name);
        value.and_then(Value::as_str).unwrap_or_default()
    }

    /// Returns the namespace and name of an object.
    fn key(&self) -> Key {
        Key::new(self.text("metadata.namespace"), self.text("metadata.name"))
    }

    /// Returns the target of a reference with `name` and an optional `namespace`.
    fn target(&self, default_namespace: &str) -> Key {
        Key::new(self.text_or("namespace", default_namespace), self.text("name"))
    }

    /// Returns `Kind namespace/name`.
    fn title(&self) -> String {
        format!("{} {}", self.text("kind"), self.key())
    }
}

impl Fields for Value {
    fn at(&self, path: &str) -> &Value {
        path.split('.')
            .try_fold(self, |value, name| value.get(name))
            .unwrap_or(&NULL)
    }
}

/// Whether a text can be the name of an object. Such a name is safe in a URL path and in a shell command.
pub fn is_object_name(text: &str) -> bool {
    text.len() <= 253
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text
            .bytes()
            .all(|c| matches!(c, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.'))
}
