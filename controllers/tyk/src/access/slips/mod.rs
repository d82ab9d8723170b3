//! Finds the slips in a definition's document: mistakes that Tyk accepts in silence, and that change who gets through.
//!
//! Tyk drops an unknown key and a value of the wrong type, and asks for a key when it finds no scheme to use. `keys` compares a
//! document with the table in `fields`, and `meaning` checks that Tyk uses the schemes as they are written. A document that
//! works as its author meant has no slip, and at most warnings.

mod fields;
mod findings;
mod keys;
mod meaning;
#[cfg(test)]
mod tests;

use serde_json::Value;

use super::schemes::Schemes;
pub use findings::Inspection;

/// Inspects any JSON value, also one that is no valid document.
pub fn inspect(document: &Value) -> Inspection {
    let mut found = Inspection::default();
    let schemes = Schemes::of(document);
    keys::inspect_keys(document, &schemes, &mut found);
    meaning::inspect_meaning(document, &schemes, &mut found);
    found
}
