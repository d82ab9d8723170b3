//! Finds the fields of a spec that its CRD does not declare, and the nearest known names. Pure.

use std::collections::BTreeMap;

use kube::CustomResourceExt;
use serde_json::Value;

/// The most fields that one message names.
const MOST_NAMED: usize = 5;
/// The most unknown fields of one object that are examined.
const MOST_EXAMINED: usize = 64;
/// The most characters of a name that are compared and quoted.
const LONGEST_NAME: usize = 48;

/// The declared fields of an object, or of the items of a list. Without any, every content is known.
#[derive(Clone, Debug, Default)]
pub(crate) struct KnownFields(BTreeMap<String, KnownFields>);

/// A field that no schema declares. Holds no value, because a value may be a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnknownField {
    path: String,
    nearest: String,
    /// The nearest name is so near that this one is probably a misspelling.
    pub is_misspelt: bool,
}

impl KnownFields {
    /// Reads the fields of `spec` from the CRD that this program generates.
    pub(crate) fn of<K: CustomResourceExt>() -> Self {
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

    /// Replaces the fields below `path`.
    pub(crate) fn declare(mut self, path: &[&str], names: &[&str]) -> Self {
        let below = path
            .iter()
            .fold(&mut self, |at, name| at.0.entry((*name).to_owned()).or_default());
        below.0 = names
            .iter()
            .map(|name| ((*name).to_owned(), Self::default()))
            .collect();
        self
    }

    pub(crate) fn find_unknown(&self, spec: &Value) -> Vec<UnknownField> {
        let mut found = Vec::new();
        self.walk(spec, "spec", &mut found);
        found
    }

    /// Finds the unknown fields of one entry of the list `spec.NAME`.
    pub(crate) fn find_unknown_in_entry(&self, name: &str, index: usize, spec: &Value) -> Vec<UnknownField> {
        let mut found = Vec::new();
        if let Some((known, entry)) = self
            .0
            .get(name)
            .zip(spec.get(name).and_then(|list| list.get(index)))
        {
            known.walk(entry, &format!("spec.{name}[{index}]"), &mut found);
        }
        found
    }

    /// Whether a field at any depth has this name or a similar one.
    pub(crate) fn resembles(&self, name: &str) -> bool {
        self.compare("", name).is_some_and(|field| field.is_misspelt)
            || self.0.values().any(|below| below.resembles(name))
    }

    fn walk(&self, value: &Value, path: &str, found: &mut Vec<UnknownField>) {
        match value {
            _ if self.0.is_empty() => {}
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate().filter(|(_, item)| item.is_object()) {
                    self.walk(item, &format!("{path}[{index}]"), found);
                }
            }
            Value::Object(fields) => {
                for (name, value) in fields {
                    match self.0.get(name) {
                        Some(known) => known.walk(value, &format!("{path}.{name}"), found),
                        None if found.len() < MOST_EXAMINED => found.extend(self.compare(path, name)),
                        None => {}
                    }
                }
            }
            _ => {}
        }
    }

    /// Describes an unknown field of the object at `path`.
    pub(crate) fn compare(&self, path: &str, name: &str) -> Option<UnknownField> {
        let name: String = name.chars().take(LONGEST_NAME).collect();
        let measure = |known: &str| strsim::osa_distance(&name.to_lowercase(), &known.to_lowercase());
        let (distance, nearest) = self.0.keys().map(|known| (measure(known), known)).min()?;
        Some(UnknownField {
            path: format!("{path}.{}", name.escape_default()),
            is_misspelt: distance <= (nearest.len() / 3).clamp(1, 3),
            nearest: nearest.clone(),
        })
    }
}

/// Describes the unknown fields, and then the other problems. Returns `None` if both lists are empty.
pub(crate) fn describe_problems(unknown: &[UnknownField], others: Vec<String>) -> Option<String> {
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

/// The end of garage-operator's finalizers. That operator knows the fields of its own objects.
const FOREIGN_FINALIZERS: &str = ".garage.rajsingh.info/finalizer";

/// Whether garage-operator manages the object.
pub(super) fn has_foreign_finalizer(metadata: &kube::core::ObjectMeta) -> bool {
    let mut finalizers = metadata.finalizers.iter().flatten();
    finalizers.any(|name| name.ends_with(FOREIGN_FINALIZERS))
}

#[cfg(test)]
mod tests {
    use routewright_crds::GarageKey;
    use serde_json::json;

    use super::*;

    fn describe(spec: &Value) -> Option<String> {
        describe_problems(&KnownFields::of::<GarageKey>().find_unknown(spec), Vec::new())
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
