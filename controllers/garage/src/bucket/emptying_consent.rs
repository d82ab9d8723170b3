//! Decides whether `spec.emptyOnDelete` applies to a bucket, and warns if it does not. Pure.

use reconcile_kit::Report;

use super::{inputs::recorded_id, ownership::retains};
use crate::facts::{
    Bucket, Facts, NotReady,
    reference::{build_grant_reference, find_missing_grant},
};

/// Whether the spec asks to empty a bucket that the object has.
fn is_requested(bucket: &Bucket) -> bool {
    bucket.wants_emptying() && !retains(bucket) && recorded_id(bucket).is_some()
}

fn find_obstacle(bucket: &Bucket, facts: &dyn Facts) -> Result<Option<&'static str>, NotReady> {
    if !bucket.is_creator() {
        return Ok(Some(
            "the status does not show that this object created the bucket; empty it with an S3 client before you delete it",
        ));
    }
    if !facts.guards().allows_emptying() {
        return Ok(Some(
            "it needs consent here; ask the administrator for --allow-empty-on-delete (chart value guards.allowEmptyOnDelete)",
        ));
    }
    let missing = find_missing_grant(build_grant_reference(bucket), facts)?;
    Ok(missing.map(|_| "no grant lets this namespace use the cluster; ask the cluster's owner for one"))
}

/// Whether the deletion of the object may destroy the contents of its bucket. Rival claims are the caller's matter.
pub(super) fn may_empty(bucket: &Bucket, facts: &dyn Facts) -> Result<bool, NotReady> {
    Ok(is_requested(bucket) && find_obstacle(bucket, facts)?.is_none())
}

/// Says in the condition and in a Warning that the field has no effect. The bucket stays ready.
pub(super) fn note_obstacle(mut report: Report, bucket: &Bucket, facts: &dyn Facts) -> Report {
    if is_requested(bucket)
        && let Some(ready) = report.conditions.first_mut()
        && let Ok(Some(obstacle)) = find_obstacle(bucket, facts)
    {
        let message = format!("spec.emptyOnDelete has no effect: {obstacle}");
        ready.message = format!("{}. {message}", ready.message);
        return report.note(true, "EmptyOnDeleteIgnored", message);
    }
    report
}
