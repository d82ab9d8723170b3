//! Deletes the empty bucket of an object whose GarageCluster went just before it, as in the deletion of a namespace.

use reconcile_kit::ReconcileError;
use routewright_crds::GarageBucket;

use super::{doubts::shows_objects, inputs::recorded_id, ownership::Rivals};
use crate::{
    admin::{AdminErrorClass, BucketId},
    last_access::LastAccess,
};

/// Returns whether the bucket is gone. Garage itself refuses to delete a bucket with objects.
pub(super) async fn delete_without_cluster(
    bucket: &GarageBucket,
    last_access: &LastAccess,
    rivals: &Rivals,
    is_emptied: bool,
) -> Result<bool, ReconcileError> {
    let meta = &bucket.metadata;
    // A node that is behind may take such a bucket for empty.
    if !is_emptied && shows_objects(bucket) {
        return Ok(false);
    }
    // Without the cluster, nothing tells whether a claim through another cluster is about the same Garage.
    let id = recorded_id(bucket)
        .and_then(BucketId::parse)
        .filter(|id| !rivals.is_named_by_another(bucket, id));
    let (Some(id), Some(admin)) = (id, last_access.recall(meta)) else {
        return Ok(false);
    };
    match admin.delete_bucket(&id).await {
        Ok(()) => Ok(true),
        Err(error)
            if matches!(
                error.class(),
                AdminErrorClass::NotEmpty | AdminErrorClass::NotFound
            ) =>
        {
            Ok(false)
        }
        Err(error) => {
            let error = ReconcileError::from(&error);
            if last_access.may_retry(meta, &error) {
                Err(error)
            } else {
                Ok(false)
            }
        }
    }
}
