//! A GarageReferenceGrant as the operator reads it: with the fields that only the schema has, and with its unknown
//! fields. `grant` decides what it permits.

use std::sync::LazyLock;

use kube::{Resource, core::ObjectMeta};
use routewright_crds::{GarageReferenceGrant, GrantFrom};
use serde::Deserialize;
use serde_json::Value;

use super::unknown_fields::{KnownFields, describe_problems};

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
    /// Describes the fields that are not understood. Each may be meant as a limit, so the grant then permits nothing.
    #[serde(skip)]
    pub flaw: Option<String>,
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
        static KNOWN: LazyLock<KnownFields> = LazyLock::new(KnownFields::of::<GarageReferenceGrant>);
        #[derive(Deserialize)]
        struct GrantParts {
            metadata: ObjectMeta,
            spec: GrantSpec,
        }
        let GrantParts { metadata, mut spec } = serde_path_to_error::deserialize(&object)?;
        let unknown = KNOWN.find_unknown(object.get("spec").unwrap_or(&Value::Null));
        let targets = spec.to.iter().flatten().enumerate();
        let flaws =
            targets.filter_map(|(index, to)| Some(format!("spec.to[{index}] {}", to.describe_flaw()?)));
        spec.flaw = describe_problems(&unknown, flaws.collect());
        Ok(Self { metadata, spec })
    }
}
