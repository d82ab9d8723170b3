//! Names the GarageReferenceGrants that permit less or more than they seem to. Pure.

use routewright_garage::facts::{Grant, grant_review::list_warnings};
use serde_json::Value;

use crate::cli::{
    diagnosis::link::Link,
    snapshot::{Fields, Gap, Snapshot, kinds},
};

/// Checks the grants of `namespace`, or of all if it is empty.
pub(super) fn check_grants(snapshot: &Snapshot, namespace: &str) -> Vec<Link> {
    match snapshot.list(kinds::GARAGE_GRANT, namespace) {
        Ok(grants) => grants.iter().flat_map(check_grant).collect(),
        Err(Gap::NotServed) => Vec::new(),
        Err(gap) => vec![Link::unknown("GarageReferenceGrants", gap)],
    }
}

fn check_grant(object: &Value) -> Vec<Link> {
    match Grant::try_from(object.clone()) {
        Ok(grant) => list_warnings(&grant)
            .into_iter()
            .map(|one| Link::warning(object.title(), one.reason, one.message))
            .collect(),
        Err(error) => vec![Link::unknown(
            object.title(),
            format!("{} cannot be read", error.path()),
        )],
    }
}
