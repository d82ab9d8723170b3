//! Reads the written document within a budget of work, and collects the notes about weaker validation.

use indexmap::IndexSet;
use serde_json::Value;

use super::{
    references::{find_target, read_reference},
    settings::{JsonMap, list_fields},
};
use crate::objects::document::canonical;

/// The bytes that one preparation may read or copy. References let a small document repeat a large part.
const BUDGET: usize = 4 << 20;
/// The most references that may lead to one another.
const MOST_HOPS: usize = 16;

/// How much of a document is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// Only what middleware uses.
    Lean,
    /// Also the texts, examples, responses and other operations, which a Dashboard shows to people.
    Described,
}

pub(super) struct Source<'a> {
    pub(super) root: &'a Value,
    pub(super) detail: Detail,
    /// A mock answers from the examples, or people read them.
    pub(super) keeps_examples: bool,
    /// The definition has `spec.openAPI`.
    pub(super) is_generated: bool,
    /// The operation or schema that is being read, for notes.
    pub(super) place: String,
    pub(super) notes: IndexSet<String>,
    pub(super) spent: usize,
}

impl<'a> Source<'a> {
    pub(super) fn note(&mut self, weakness: &str) {
        self.notes.insert(format!("{}: {weakness}", self.place));
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.spent > BUDGET
    }

    /// Pays for reading the keys of an object and the entries of its fields. Returns `false` once the budget is spent.
    pub(super) fn visit(&mut self, object: &Value) -> bool {
        if !self.is_exhausted() {
            let sizes = list_fields(Some(object)).map(|(key, value)| match value {
                Value::Array(items) => key.len() + items.len(),
                Value::Object(fields) => key.len() + fields.keys().map(String::len).sum::<usize>(),
                Value::String(text) if key != "description" => key.len() + text.len(),
                _ => key.len(),
            });
            self.spent += 16 + sizes.sum::<usize>();
        }
        !self.is_exhausted()
    }

    pub(super) fn copy(&mut self, value: &Value) -> Value {
        if self.is_exhausted() {
            return Value::Null;
        }
        self.spent += canonical(value).len();
        value.clone()
    }

    /// Returns the object that a value is or refers to.
    pub(super) fn resolve(&mut self, mut value: &'a Value) -> Option<&'a Value> {
        for _ in 0..MOST_HOPS {
            if !value.is_object() || !self.visit(value) {
                return None;
            }
            let Some(reference) = read_reference(value) else {
                return Some(value);
            };
            let Some(target) = find_target(self.root, reference) else {
                break;
            };
            value = target;
        }
        self.note("a $ref that leads to no object of this document is left out");
        None
    }

    /// Copies a map of objects, each in place of its reference.
    pub(super) fn copy_resolved(&mut self, objects: Option<&'a Value>) -> JsonMap {
        let copies = list_fields(objects).filter_map(|(name, object)| {
            let object = self.resolve(object)?;
            Some((name.clone(), self.copy(object)))
        });
        copies.collect()
    }

    /// Copies the fields of an object that no check reads, as far as they are kept. `texts` names those that its kind may have.
    pub(super) fn describe(&mut self, object: &Value, texts: &[&str]) -> JsonMap {
        let is_described = self.detail == Detail::Described;
        let mut kept = JsonMap::new();
        for (key, value) in list_fields(Some(object)) {
            let is_valid = match key.as_str() {
                "example" => self.keeps_examples,
                _ if !is_described => false,
                "deprecated" => value.is_boolean(),
                "tags" | "examples" => value.is_array(),
                "externalDocs" => value.get("url").is_some(),
                "xml" => value.is_object(),
                _ => value.is_string(),
            };
            if (is_valid && texts.contains(&key.as_str())) || (is_described && key.starts_with("x-")) {
                kept.insert(key.clone(), self.copy(value));
            }
        }
        kept
    }

    /// Like [`Self::describe`], for an object that may have named examples in place of one example.
    pub(super) fn describe_with_examples(&mut self, object: &'a Value, texts: &[&str]) -> JsonMap {
        let mut kept = self.describe(object, texts);
        if !self.keeps_examples || kept.contains_key("example") {
            return kept;
        }
        let mut examples = JsonMap::new();
        for (name, example) in list_fields(object.get("examples")) {
            if let Some(example) = self.resolve(example)
                && let Some(value) = example.get("value").filter(|value| !value.is_null())
            {
                let mut own = self.describe(example, &["summary", "description"]);
                own.insert("value".to_owned(), self.copy(value));
                examples.insert(name.clone(), own.into());
            }
        }
        insert_filled(&mut kept, "examples", examples);
        kept
    }
}

pub(super) fn insert_filled(object: &mut JsonMap, key: &str, fields: JsonMap) {
    if !fields.is_empty() {
        object.insert(key.to_owned(), fields.into());
    }
}
