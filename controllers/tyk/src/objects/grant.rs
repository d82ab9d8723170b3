//! ReferenceGrant (v1 and v1beta1 alike). The model decides which references a grant allows.

use gateway_api::referencegrants::{ReferenceGrantFrom, ReferenceGrantTo};
use serde_json::Value;

use super::{
    DecodeError, Key, Meta, Scope,
    field::{Field, non_empty},
};

/// A ReferenceGrant in the namespace of what it grants.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReferenceGrant {
    pub(crate) key: Key,
    /// spec.from as (group, kind, namespace).
    pub(crate) from: Vec<(String, String, String)>,
    /// spec.to as (group, kind, name); no name means all. The core group is the empty string.
    pub(crate) to: Vec<(String, String, Option<String>)>,
}

impl ReferenceGrant {
    /// Reads a ReferenceGrant. An entry that does not decode grants nothing.
    pub fn decode(value: &Value) -> Result<Self, DecodeError> {
        let spec = Field::root(value, "spec");
        Ok(Self {
            key: Meta::decode(value, Scope::Namespaced)?.key,
            from: read_entries(spec.field("from"), |at| {
                let from: ReferenceGrantFrom = at.decode();
                let namespace = at.require("namespace", from.namespace)?;
                Some((from.group, at.require("kind", from.kind)?, namespace))
            }),
            to: read_entries(spec.field("to"), |at| {
                let to: ReferenceGrantTo = at.decode();
                Some((to.group, at.require("kind", to.kind)?, non_empty(to.name)))
            }),
        })
    }
}

/// Keeps the flawless entries: a name of a wrong type must not become "all", nor a missing group the core group.
fn read_entries<T>(list: Field<'_>, read: fn(Field<'_>) -> Option<T>) -> Vec<T> {
    list.read_each(|at| {
        let (entry, problems) = at.collect(read);
        entry.filter(|_| problems.is_empty() && at.field("group").is_set())
    })
}
