//! The version of a child that a plan has read, and the patch that lets a plan read a child without labels. Pure.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::compare::{Fingerprint, JsonHasher};
use crate::cache::Child;

/// Identifies one version of a child, or its absence. It is a digest, because a `Barrier` is `Copy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Basis(Option<Fingerprint>);

impl Basis {
    pub(super) fn of(live: Option<&Child>) -> Self {
        Self(live.map(|live| {
            JsonHasher::default()
                .text(live.uid())
                .text(live.version())
                .finish()
        }))
    }

    /// Whether the plan has read something else than `live`.
    pub(super) fn is_outdated(self, live: Option<&Child>) -> bool {
        self != Self::of(live)
    }
}

/// Builds the JSON patch that gives a child the planned labels and changes nothing else; `None` if it has them.
pub(super) fn build_label_patch(planned: &BTreeMap<String, String>, live: &Child) -> Option<Vec<Value>> {
    let present = live.to_metadata().labels.unwrap_or_default();
    let mut labels = present.clone();
    labels.extend(planned.clone());
    (labels != present).then(|| vec![json!({"op": "add", "path": "/metadata/labels", "value": labels})])
}
