//! Finds the bucket of a restored object that has neither a status nor a pinned id. Garage keeps no mark of a bucket's
//! owner, so the alias counts only with the consent of the cluster's owner.

use reconcile_kit::{ErrorClass, ReconcileError};
use routewright_crds::GarageBucket;

use super::{
    KEPT_ANNOTATION, KeptSettings, Recorder, Refusal, RefusalReason, Work,
    ownership::Rivals,
    values::{reservation_alias, wanted_alias},
};
use crate::{
    admin::{AdminErrorClass, GarageAdmin},
    facts::{alias::is_reservation, restore::may_restore_bucket},
};

/// Records the id of the unclaimed bucket that has the wanted alias. Returns a refusal if only a reservation prevents that.
///
/// # Errors
/// A failed call or write, or `NotReady` after the write: the next run judges rival claims by the cache.
pub(super) async fn restore_by_alias(
    bucket: &GarageBucket,
    Work {
        target,
        wanted,
        known,
        ..
    }: &Work,
    admin: &dyn GarageAdmin,
    recorder: &dyn Recorder,
    rivals: &Rivals,
) -> Result<Option<Refusal>, ReconcileError> {
    let has_id = known.bucket_id.is_some() || wanted.bucket_id.as_deref().is_some_and(|id| !id.is_empty());
    let is_creating =
        known.reservation == Some(reservation_alias(&wanted.namespace, &wanted.name, &wanted.uid));
    let Ok(alias) = wanted_alias(wanted) else {
        return Ok(None);
    };
    if has_id
        || is_creating
        || wanted.deletion.is_some()
        || !may_restore_bucket(&target.cluster, &wanted.namespace, alias)
    {
        return Ok(None);
    }
    let found = match admin.bucket_by_alias(alias).await {
        Err(error) if error.class() == AdminErrorClass::NotFound => return Ok(None),
        answer => answer.map_err(|error| ReconcileError::from(&error))?,
    };
    if rivals.is_named_by_another(bucket, &found.id) {
        return Ok(None);
    }
    // A backup can date from between the binding of the alias and the removal of the reservation.
    let mut aliases = found.global_aliases.iter();
    if let Some(other) =
        aliases.find(|other| is_reservation(other) && known.reservation.as_ref() != Some(other))
    {
        let detail = format!(
            "the bucket with the alias {alias:?} is being created for another object; if that object is gone, remove the \
             reservation alias {other} in Garage"
        );
        return Ok(Some(Refusal::new(
            RefusalReason::AliasTaken,
            "spec.globalAlias",
            &detail,
        )));
    }
    let kept = KeptSettings::find(wanted, &found);
    if kept != known.kept {
        recorder
            .persist_annotation(KEPT_ANNOTATION, kept.to_annotation().as_deref())
            .await?;
    }
    if recorder.claim(&found.id).is_some() {
        return Ok(None);
    }
    recorder.persist_status_bucket_id(&found.id).await?;
    Err(ReconcileError::new(
        ErrorClass::NotReady,
        "the cache does not show the recorded bucket id yet",
    ))
}
