//! A GarageCluster as the controllers cache it: the released type, and the fields that only the schema has. `cluster` reads
//! the meaning of its spec.

use std::sync::LazyLock;

use routewright_crds::{
    GarageCluster,
    extended::{Extended, Extra},
    unknown_fields::{KnownFields, describe_problems},
};
use serde_json::Value;

use super::{foreign::has_foreign_finalizer, retained::RetainedSites};

const SCHEME: &str = "/spec/webApi/scheme";

/// A GarageCluster with all fields that Routewright reads.
pub type CachedCluster = Extended<GarageCluster, ClusterExtra>;

/// The parts of a cluster that [`GarageCluster`] drops.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterExtra {
    /// Describes the fields that have no effect.
    pub(crate) ignored: Option<String>,
    /// `spec.webApi.scheme` is `https`.
    pub(crate) is_https: bool,
    /// `status.retainedSites`
    pub(crate) retained: RetainedSites,
}

impl Extra<GarageCluster> for ClusterExtra {
    fn read(object: &Value, typed: &mut GarageCluster) -> Result<Self, String> {
        Ok(Self {
            ignored: describe_ignored(object, typed),
            is_https: object.pointer(SCHEME).is_some_and(|scheme| scheme == "https"),
            retained: RetainedSites::read(object.get("status").unwrap_or_default()),
        })
    }
}

fn describe_ignored(object: &Value, typed: &GarageCluster) -> Option<String> {
    static KNOWN: LazyLock<KnownFields> = LazyLock::new(KnownFields::of::<GarageCluster>);
    if has_foreign_finalizer(&typed.metadata) {
        return None;
    }
    let mut unknown = KNOWN.find_unknown(object);
    // The operator that runs the tiers has many more fields in the spec.
    if ["/spec/storage", "/spec/gateway"]
        .iter()
        .any(|tier| object.pointer(tier).is_some_and(Value::is_object))
    {
        unknown.retain(|field| field.is_misspelt || !field.path.starts_with("spec."));
    }
    let mut others = Vec::new();
    if object
        .pointer(SCHEME)
        .is_some_and(|scheme| scheme != "http" && scheme != "https")
    {
        others.push("spec.webApi.scheme is neither http nor https".to_owned());
    }
    describe_problems(&unknown, others)
}
