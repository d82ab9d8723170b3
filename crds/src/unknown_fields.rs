//! Finds the fields in or next to a spec that its CRD does not declare, and the nearest known names. Pure. The controllers share this
//! module, which offers no stable API.

use std::collections::BTreeMap;

use kube::CustomResourceExt;
use serde_json::Value;

/// The reason of the Warning event.
pub const UNKNOWN_FIELD: &str = "UnknownField";
/// The most fields that one message names.
const MOST_NAMED: usize = 5;
/// The most unknown fields of one object that are examined.
const MOST_EXAMINED: usize = 64;
/// The most characters of a name that are compared and quoted.
const LONGEST_NAME: usize = 48;
/// The fields at the root of every object.
const ROOT_FIELDS: [&str; 5] = ["apiVersion", "kind", "metadata", "spec", "status"];
/// The fields of `metadata` that a manifest may set and omit.
const METADATA_FIELDS: [&str; 4] = ["annotations", "finalizers", "labels", "namespace"];

/// The declared fields of an object, or of the items of a list. Without any, every content is known.
#[derive(Clone, Debug, Default)]
pub struct KnownFields(BTreeMap<String, KnownFields>);

/// A field that no schema declares. Holds no value, because a value may be a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownField {
    pub path: String,
    name: String,
    /// A name in the same object, or the path of a field elsewhere.
    pub nearest: String,
    /// A name in the same object is so near that this one is probably a misspelling.
    pub is_misspelt: bool,
}

/// An unknown field as the user wrote it.
#[derive(Clone, Copy)]
pub struct WrittenField<'a> {
    /// The path of the object that holds it; empty for the root.
    pub parent: &'a str,
    pub name: &'a str,
    pub value: &'a Value,
}

/// Lists the unknown fields at the root of an object.
pub fn list_root_fields(object: &Value) -> impl Iterator<Item = WrittenField<'_>> {
    let fields = object.as_object().into_iter().flatten();
    fields
        .filter(|(name, _)| !ROOT_FIELDS.contains(&name.as_str()))
        .map(|(name, value)| WrittenField {
            parent: "",
            name,
            value,
        })
}

impl WrittenField<'_> {
    pub fn is_at_root(&self) -> bool {
        self.parent.is_empty()
    }

    /// Whether the name is similar to one of these, or the value holds a field of such a name.
    pub fn resembles_any(&self, names: &[&str]) -> bool {
        names
            .iter()
            .any(|name| is_similar(self.name, name) || has_field(self.value, name))
    }
}

fn has_field(value: &Value, name: &str) -> bool {
    match value {
        Value::Object(fields) => {
            fields.contains_key(name) || fields.values().any(|below| has_field(below, name))
        }
        Value::Array(items) => items.iter().any(|item| has_field(item, name)),
        _ => false,
    }
}

impl KnownFields {
    /// Reads the fields of `spec` from the CRD that this program generates.
    pub fn of<K: CustomResourceExt>() -> Self {
        let crd = serde_json::to_value(K::crd()).unwrap_or_default();
        let spec = crd.pointer("/spec/versions/0/schema/openAPIV3Schema/properties/spec");
        spec.map(Self::from_schema).unwrap_or_default()
    }

    fn from_schema(schema: &Value) -> Self {
        let fields = schema.get("items").unwrap_or(schema).get("properties");
        let fields = fields.and_then(Value::as_object).into_iter().flatten();
        Self(
            fields
                .map(|(name, field)| (name.clone(), Self::from_schema(field)))
                .collect(),
        )
    }

    pub fn find_below(&self, name: &str) -> Option<&Self> {
        self.0.get(name)
    }

    /// Replaces the fields below `path`.
    pub fn declare(mut self, path: &[&str], names: &[&str]) -> Self {
        let below = path
            .iter()
            .fold(&mut self, |at, name| at.0.entry((*name).to_owned()).or_default());
        below.0 = names
            .iter()
            .map(|name| ((*name).to_owned(), Self::default()))
            .collect();
        self
    }

    /// Finds the unknown fields at the root of a whole object, and in its spec.
    pub fn find_unknown(&self, object: &Value) -> Vec<UnknownField> {
        self.find_unknown_where(object, &|_| true)
    }

    /// Finds the unknown fields that pass a test.
    pub fn find_unknown_where(
        &self,
        object: &Value,
        counts: &dyn Fn(WrittenField<'_>) -> bool,
    ) -> Vec<UnknownField> {
        let mut found: Vec<UnknownField> = list_root_fields(object)
            .filter(|field| counts(*field))
            .take(MOST_EXAMINED)
            .filter_map(|field| self.compare(field.parent, field.name))
            .collect();
        self.walk(object.get("spec").unwrap_or_default(), "spec", counts, &mut found);
        self.suggest_places(&mut found);
        found
    }

    /// Suggests a field elsewhere. A name that exists elsewhere and resembles a neighbour gets both suggestions.
    pub fn suggest_places(&self, found: &mut [UnknownField]) {
        for field in found.iter_mut().take(MOST_NAMED) {
            match self.find_place(field) {
                _ if METADATA_FIELDS.contains(&field.path.as_str()) => {
                    field.nearest = format!("metadata.{}", field.path);
                }
                Some(place) if !field.is_misspelt => field.nearest = place,
                Some(place) if place.rsplit('.').next() == Some(&field.name) => {
                    field.nearest = format!("{} or {place}", field.nearest);
                }
                _ => {}
            }
        }
    }

    /// Returns the path of the nearest field elsewhere that has a similar name.
    fn find_place(&self, field: &UnknownField) -> Option<String> {
        let (mut places, mut pending) = (Vec::new(), vec![("spec".to_owned(), self)]);
        while let Some((parent, known)) = pending.pop() {
            for (name, below) in &known.0 {
                let path = format!("{parent}.{name}");
                if is_similar(&field.name, name) {
                    places.push((
                        count_edits(&field.name, name),
                        count_steps(&field.path, &path),
                        count_edits(&field.path, &path),
                        path.clone(),
                    ));
                }
                pending.push((path, below));
            }
        }
        places.into_iter().min().map(|(.., path)| path)
    }

    /// Finds the unknown fields of one entry of the list `spec.NAME`.
    pub fn find_unknown_in_entry(&self, name: &str, index: usize, spec: &Value) -> Vec<UnknownField> {
        let mut found = Vec::new();
        if let Some((known, entry)) = self
            .0
            .get(name)
            .zip(spec.get(name).and_then(|list| list.get(index)))
        {
            known.walk(entry, &format!("spec.{name}[{index}]"), &|_| true, &mut found);
        }
        self.suggest_places(&mut found);
        found
    }

    /// Removes the unknown fields at every depth, as the API server does with a closed schema.
    pub fn prune(&self, value: &mut Value) {
        match value {
            _ if self.0.is_empty() => {}
            Value::Array(items) => items.iter_mut().for_each(|item| self.prune(item)),
            Value::Object(fields) => {
                fields.retain(|name, _| self.0.contains_key(name));
                for (name, known) in &self.0 {
                    if let Some(below) = fields.get_mut(name) {
                        known.prune(below);
                    }
                }
            }
            _ => {}
        }
    }

    /// Whether a field at any depth has this name or a similar one.
    pub fn resembles(&self, name: &str) -> bool {
        self.0
            .iter()
            .any(|(known, below)| is_similar(name, known) || below.resembles(name))
    }

    fn walk(
        &self,
        value: &Value,
        path: &str,
        counts: &dyn Fn(WrittenField<'_>) -> bool,
        found: &mut Vec<UnknownField>,
    ) {
        match value {
            _ if self.0.is_empty() => {}
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate().filter(|(_, item)| item.is_object()) {
                    self.walk(item, &format!("{path}[{index}]"), counts, found);
                }
            }
            Value::Object(fields) => {
                for (name, value) in fields {
                    match self.0.get(name) {
                        Some(known) => known.walk(value, &format!("{path}.{name}"), counts, found),
                        None if found.len() < MOST_EXAMINED
                            && counts(WrittenField {
                                parent: path,
                                name,
                                value,
                            }) =>
                        {
                            found.extend(self.compare(path, name));
                        }
                        None => {}
                    }
                }
            }
            _ => {}
        }
    }

    /// Describes an unknown field of the object at `path`.
    pub fn compare(&self, path: &str, name: &str) -> Option<UnknownField> {
        let name: String = name.chars().take(LONGEST_NAME).collect();
        let nearest = self.0.keys().min_by_key(|known| count_edits(&name, known))?;
        if path.is_empty() {
            return Some(UnknownField {
                path: name.escape_default().to_string(),
                is_misspelt: false,
                nearest: format!("spec.{nearest}"),
                name,
            });
        }
        Some(UnknownField {
            path: format!("{path}.{}", name.escape_default()),
            is_misspelt: is_similar(&name, nearest),
            nearest: nearest.clone(),
            name,
        })
    }
}

/// Counts the levels up and down between the objects that hold two fields.
fn count_steps(written: &str, known: &str) -> usize {
    let [from, to] = [written, known].map(|path| {
        let (parent, _) = path.rsplit_once('.').unwrap_or_default();
        Vec::from_iter(parent.split('.').filter_map(|name| name.split('[').next()))
    });
    let shared = from.iter().zip(&to).take_while(|(a, b)| a == b).count();
    from.len() + to.len() - 2 * shared
}

fn count_edits(written: &str, known: &str) -> usize {
    strsim::osa_distance(&written.to_lowercase(), &known.to_lowercase())
}

/// Whether a name is the known one, or probably a misspelling of it.
pub fn is_similar(written: &str, known: &str) -> bool {
    let most = (known.len() / 3).clamp(1, 3);
    written.chars().count().abs_diff(known.len()) <= most && count_edits(written, known) <= most
}

/// Describes the unknown fields, and then the other problems. Returns `None` if both lists are empty.
pub fn describe_problems(unknown: &[UnknownField], others: Vec<String>) -> Option<String> {
    let describe = |UnknownField { path, nearest, .. }: &UnknownField| {
        format!("{path} is unknown (nearest known field: {nearest})")
    };
    let mut all: Vec<String> = unknown.iter().map(describe).chain(others).collect();
    if all.len() > MOST_NAMED {
        all.truncate(MOST_NAMED);
        all.push("and more".to_owned());
    }
    (!all.is_empty()).then(|| all.join(", "))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::GarageKey;

    fn describe(spec: &Value) -> Option<String> {
        describe_problems(
            &KnownFields::of::<GarageKey>().find_unknown(&json!({"spec": spec})),
            Vec::new(),
        )
    }

    #[test]
    fn the_keys_of_a_map_are_no_fields() {
        assert_eq!(
            describe(&json!({"secretTemplate": {"labels": {"any": "thing"}}})),
            None
        );
    }

    #[test]
    fn a_message_is_short_and_holds_no_value() {
        let name = |n| format!("{n}\n{}", "x".repeat(10_000));
        let spec: Value = (0..1000).map(|n| (name(n), json!("s3cret"))).collect();
        let message = describe(&spec).unwrap();
        assert!(
            message.len() < 700 && message.ends_with(", and more"),
            "{message}"
        );
        assert!(
            !message.contains("s3cret") && !message.contains('\n'),
            "{message}"
        );
    }
}
