//! Recognises a GarageKey that another operator manages. Pure.

use kube::ResourceExt as _;
use routewright_crds::GarageKey;

/// The finalizer of another operator for this API group. That operator manages each object that carries it.
pub const FOREIGN_FINALIZER: &str = "garagekey.garage.rajsingh.info/finalizer";

pub(crate) fn is_foreign(key: &GarageKey) -> bool {
    key.finalizers()
        .iter()
        .any(|finalizer| finalizer == FOREIGN_FINALIZER)
}
