//! A request that may still reach Tyk, as the record of an installation stores it.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::translate::{Owner, stamp::OWNER};

/// A write or deletion that got no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostRequest {
    /// The name of the Tyk in annotations.
    pub(super) tyk: String,
    pub(super) id: Arc<str>,
    pub(super) owner: Arc<Owner>,
}

impl LostRequest {
    /// Reads one line of the record.
    pub fn parse(line: &str) -> Option<Self> {
        let value: Value = serde_json::from_str(line).ok()?;
        Some(Self {
            tyk: value.get("tyk")?.as_str()?.to_owned(),
            id: value.get("id")?.as_str()?.into(),
            owner: Arc::new(Owner::of(&value)?),
        })
    }

    /// Returns the line for the record.
    pub fn format(&self) -> String {
        json!({"tyk": self.tyk, "id": &*self.id, OWNER: self.owner.value()}).to_string()
    }
}
