//! Decides whether `spec.emptyOnDelete` applies to a bucket, and warns if it does not. Reads caches and sends no request.

use reconcile_kit::Report;

use super::{
    inputs::recorded_id,
    ownership::{Rivals, retains},
};
use crate::facts::{
    Bucket, Facts as _, NotReady,
    caches::Caches,
    reference::{build_grant_reference, find_missing_grant, non_empty},
};

/// A reason to keep the contents of a bucket whose spec asks to destroy them.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error(
        "the status does not show that this object created the bucket; empty it with an S3 client before you delete it"
    )]
    NotCreator,
    #[error(
        "spec.bucketId pins the bucket, so a restored object in another cluster may use it; if none does, empty it with an S3 client"
    )]
    Pinned,
    #[error("{0}, and may be meant to keep the bucket; correct, move or remove the field")]
    Slip(String),
    #[error(
        "it needs consent here; ask the administrator for --allow-empty-on-delete (chart value guards.allowEmptyOnDelete)"
    )]
    NoConsent,
    #[error("no grant lets this namespace use the cluster; ask the cluster's owner for one")]
    NoGrant,
    #[error(
        "GarageBucket {0} names this bucket and cannot adopt it yet; see its condition Ready, and correct or delete it"
    )]
    Successor(String),
    #[error(
        "GarageBucket {name} asks for this bucket's alias or for a similar id; give it spec.bucketId: {id} to pass the objects on, or delete it to destroy them"
    )]
    Lookalike { name: String, id: String },
    #[error(
        "the CRD of GarageBucket is being deleted; set deletionPolicy: Retain, and adopt the bucket by its id when the CRD is back"
    )]
    CrdDeleted,
    #[error(
        "the CRD of GarageBucket cannot be read, and its deletion may be the cause of this one; let the operator list and watch that CRD"
    )]
    CrdUnseen,
}

/// Whether the spec asks to empty a bucket that the object has.
fn is_requested(bucket: &Bucket) -> bool {
    bucket.extra.wants_emptying() && !retains(bucket) && recorded_id(bucket).is_some()
}

fn find_obstacle(bucket: &Bucket, caches: &Caches, rivals: &Rivals) -> Result<Option<Obstacle>, NotReady> {
    Ok(if !bucket.extra.is_creator() {
        Some(Obstacle::NotCreator)
    } else if non_empty(&bucket.spec.bucket_id).is_some() {
        Some(Obstacle::Pinned)
    } else if let Some(slips) = &bucket.extra.additions().retention_slips {
        Some(Obstacle::Slip(slips.clone()))
    } else if !caches.guards().allows_emptying() {
        Some(Obstacle::NoConsent)
    } else if find_missing_grant(build_grant_reference(bucket), caches)?.is_some() {
        Some(Obstacle::NoGrant)
    } else if bucket.metadata.deletion_timestamp.is_none() {
        None
    } else if let Some(successor) = rivals.find_successor(bucket)? {
        Some(Obstacle::Successor(successor.to_string()))
    } else if let Some(name) = rivals.find_lookalike(bucket) {
        let id = recorded_id(bucket).unwrap_or_default().to_owned();
        Some(Obstacle::Lookalike { name, id })
    } else {
        match caches.is_bucket_crd_deleted()? {
            Some(is_deleted) => is_deleted.then_some(Obstacle::CrdDeleted),
            None => Some(Obstacle::CrdUnseen),
        }
    })
}

/// Whether the deletion of the object may destroy the contents of its bucket. Each run of the emptying asks again.
pub(super) fn may_empty(bucket: &Bucket, caches: &Caches, rivals: &Rivals) -> Result<bool, NotReady> {
    Ok(is_requested(bucket) && find_obstacle(bucket, caches, rivals)?.is_none())
}

/// Says in the condition and in a Warning that the field has no effect, or that a successor lacks the protection.
pub(super) fn note_obstacle(mut report: Report, bucket: &Bucket, caches: &Caches, rivals: &Rivals) -> Report {
    if let Ok(Some(successor)) = rivals.find_successor(bucket)
        && successor.is_unprotected()
        && let Some(ready) = report.conditions.first_mut()
    {
        let message = format!(
            "GarageBucket {successor} names this bucket and would publish its private website; \
             give it the same protection, or set its spec.websiteExposure.private: false"
        );
        ready.message = format!("{message}. {}", ready.message);
        return report.note(true, "SuccessorUnprotected", message);
    }
    if is_requested(bucket)
        && let Some(ready) = report.conditions.first_mut()
        && let Ok(Some(obstacle)) = find_obstacle(bucket, caches, rivals)
    {
        let message = format!("spec.emptyOnDelete has no effect: {obstacle}");
        ready.message = format!("{}. {message}", ready.message);
        return report.note(true, "EmptyOnDeleteIgnored", message);
    }
    report
}
