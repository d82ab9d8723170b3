//! Finds the target of a `$ref`, and measures a document with its references expanded.
//!
//! Tyk answers the read of one API from a copy in which each reference is expanded. It notices no cycle.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::settings::list_children;

pub(super) const REF: &str = "$ref";
pub(super) const SCHEMAS: &str = "#/components/schemas/";
/// The weight of an object. Any other value weighs 1, which is about 40 bytes of Tyk's copy.
pub(super) const OBJECT: usize = 16;
/// The heaviest document that `prepare` returns.
pub(super) const MOST_WEIGHT: usize = 16_000 * OBJECT;
/// The deepest nesting that is followed.
const MOST_DEPTH: usize = 300;

pub(super) fn read_reference(value: &Value) -> Option<&str> {
    value.get(REF)?.as_str()
}

/// Returns `None` for a reference to another file, and for one that leads nowhere.
pub(super) fn find_target<'a>(root: &'a Value, reference: &str) -> Option<&'a Value> {
    root.pointer(
        &percent_decode_str(reference.strip_prefix('#')?)
            .decode_utf8()
            .ok()?,
    )
}

/// Whether reading this document by its id may end a Tyk Gateway.
pub fn is_hazardous(document: &Value) -> bool {
    weigh(document) > 2 * MOST_WEIGHT
}

/// Returns `usize::MAX` for a document with a cycle.
pub(super) fn weigh(root: &Value) -> usize {
    let known = BTreeMap::new();
    Scale { root, known }.weigh(root, 0)
}

struct Scale<'a> {
    root: &'a Value,
    known: BTreeMap<&'a str, usize>,
}

impl<'a> Scale<'a> {
    fn weigh(&mut self, value: &'a Value, depth: usize) -> usize {
        if depth > MOST_DEPTH {
            return usize::MAX;
        }
        let mut weight = match read_reference(value) {
            Some(reference) => self.weigh_target(reference, depth + 1),
            None if value.is_object() => OBJECT,
            None => 1,
        };
        for inner in list_children(value) {
            weight = weight.saturating_add(self.weigh(inner, depth + 1));
        }
        weight
    }

    fn weigh_target(&mut self, reference: &'a str, depth: usize) -> usize {
        if let Some(weight) = self.known.get(reference) {
            return *weight;
        }
        // The target meets this entry only if it refers to itself.
        self.known.insert(reference, usize::MAX);
        let weight = find_target(self.root, reference).map_or(1, |target| self.weigh(target, depth));
        self.known.insert(reference, weight);
        weight
    }
}

/// Adds the names of the schemas that a value refers to directly.
pub(super) fn collect_schema_names(value: &Value, names: &mut Vec<String>) {
    let name = read_reference(value).and_then(|reference| reference.strip_prefix(SCHEMAS));
    names.extend(name.map(str::to_owned));
    for inner in list_children(value) {
        collect_schema_names(inner, names);
    }
}
