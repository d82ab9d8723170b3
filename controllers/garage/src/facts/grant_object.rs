//! A GarageReferenceGrant as the operator reads it: with the fields that only the schema has, and with its unknown
//! fields. `grant` decides what it permits.

use std::{collections::BTreeMap, fmt, sync::LazyLock};

use kube::{Resource, core::ObjectMeta};
use routewright_crds::{
    GarageReferenceGrant, GrantFrom,
    unknown_fields::{KnownFields, WrittenField, describe_problems},
};
use serde::Deserialize;
use serde_json::Value;

static KNOWN: LazyLock<KnownFields> = LazyLock::new(KnownFields::of::<GarageReferenceGrant>);

/// Fields of a spec that cannot be meant as a limit.
const REMARKS: [&str; 6] = ["description", "comment", "note", "notes", "owner", "reason"];

/// A GarageReferenceGrant.
#[derive(Clone, Debug, PartialEq, Deserialize, Resource)]
#[resource(inherit = GarageReferenceGrant)]
#[serde(try_from = "Value")]
pub struct Grant {
    /// The object's metadata.
    pub metadata: ObjectMeta,
    pub(crate) spec: GrantSpec,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct GrantSpec {
    pub from: Vec<GrantFrom>,
    pub to: Option<Vec<GrantTarget>>,
    /// Describes the fields that are not understood, by the part that they void. Each may be meant as a limit.
    #[serde(skip)]
    pub flaws: BTreeMap<GrantPart, String>,
    /// Describes the unknown fields that void nothing.
    #[serde(skip)]
    pub ignored: Option<String>,
}

/// The part of a grant that a flaw voids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum GrantPart {
    Whole,
    /// An entry of `spec.from`, by index.
    From(usize),
    /// An entry of `spec.to`, by index.
    To(usize),
}

impl fmt::Display for GrantPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Whole => f.write_str("this grant"),
            Self::From(index) => write!(f, "spec.from[{index}]"),
            Self::To(index) => write!(f, "spec.to[{index}]"),
        }
    }
}

impl GrantSpec {
    /// Lists the entries of `spec.to`, also the void ones: an empty list would cover everything.
    pub(crate) fn targets(&self) -> &[GrantTarget] {
        self.to.as_deref().unwrap_or_default()
    }

    /// Lists the entries of `spec.to` that have no flaw, with their indices.
    pub(crate) fn list_sound_targets(&self) -> impl Iterator<Item = (usize, &GrantTarget)> {
        self.targets()
            .iter()
            .enumerate()
            .filter(|(index, _)| !self.flaws.contains_key(&GrantPart::To(*index)))
    }

    fn record_flaws(&mut self, object: &Value) {
        let written = object.get("spec").unwrap_or_default();
        let harmless = KNOWN.find_unknown_where(object, &|field| {
            is_outside_of_entries(field) && self.is_harmless(field.name, field.value)
        });
        let limiting = KNOWN.find_unknown_where(object, &|field| {
            is_outside_of_entries(field) && !self.is_harmless(field.name, field.value)
        });
        self.ignored = describe_problems(&harmless, Vec::new());
        let whole = describe_problems(&limiting, Vec::new()).map(|flaw| (GrantPart::Whole, flaw));
        let sources = (0..self.from.len()).filter_map(|index| {
            let unknown = KNOWN.find_unknown_in_entry("from", index, written);
            Some((GrantPart::From(index), describe_problems(&unknown, Vec::new())?))
        });
        let targets = self.targets().iter().enumerate().filter_map(|(index, to)| {
            let unknown = KNOWN.find_unknown_in_entry("to", index, written);
            let other = to.describe_flaw().map(|flaw| format!("spec.to[{index}] {flaw}"));
            Some((
                GrantPart::To(index),
                describe_problems(&unknown, other.into_iter().collect())?,
            ))
        });
        self.flaws = sources.chain(targets).chain(whole).collect();
    }

    /// Whether an unknown field of the spec is a remark. Any other may be `to` under a wrong name, or belong into an entry.
    fn is_harmless(&self, name: &str, value: &Value) -> bool {
        REMARKS.contains(&name) || (value.is_string() && !self.targets().is_empty() && !KNOWN.resembles(name))
    }
}

fn is_outside_of_entries(field: WrittenField<'_>) -> bool {
    field.is_at_root() || field.parent == "spec"
}

/// An entry of `spec.to`.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct GrantTarget {
    pub kind: String,
    pub name: Option<String>,
    bucket_scope: Option<String>,
    bucket_ids: Option<Vec<String>>,
}

impl GrantTarget {
    pub(super) fn permits_adoption(&self, id: &str) -> bool {
        self.has_cluster_scope() || self.bucket_ids.iter().flatten().any(|listed| listed == id)
    }

    fn has_cluster_scope(&self) -> bool {
        self.bucket_scope.as_deref() == Some("Cluster")
    }

    fn describe_flaw(&self) -> Option<&'static str> {
        match (self.has_cluster_scope(), self.bucket_ids.is_some()) {
            (true, true) => Some("has bucketIds, which bucketScope: Cluster would override"),
            (true, _) | (_, true) if self.kind != "GarageCluster" => {
                Some("has bucketScope or bucketIds, which need kind: GarageCluster")
            }
            _ => None,
        }
    }
}

impl TryFrom<Value> for Grant {
    type Error = serde_path_to_error::Error<serde_json::Error>;

    fn try_from(object: Value) -> Result<Self, Self::Error> {
        #[derive(Deserialize)]
        struct GrantParts {
            metadata: ObjectMeta,
            spec: GrantSpec,
        }
        let GrantParts { metadata, mut spec } = serde_path_to_error::deserialize(&object)?;
        spec.record_flaws(&object);
        Ok(Self { metadata, spec })
    }
}
