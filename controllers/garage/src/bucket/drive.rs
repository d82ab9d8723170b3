//! Performs the steps that `decide` picks, and feeds the answers back. Decides nothing.

use async_trait::async_trait;
use reconcile_kit::ReconcileError;

use super::{
    ALIASES_ANNOTATION, End, KEPT_ANNOTATION, KeptSettings, Known, RESERVATION_ANNOTATION, RULES_ANNOTATION,
    WantedBucket,
    decide::next_step,
    rules::RuleKinds,
    step::{Lookup, Observed, Question, Step},
};
use crate::admin::{AdminError, AdminErrorClass, BucketId, BucketInfo, BucketUpdate, GarageAdmin};

/// More steps than any way through [`next`] has.
const STEP_LIMIT: usize = 32;

/// Records the progress of a run before the next call to Garage. Each write has the uid and the resourceVersion of the
/// planned object as preconditions.
#[async_trait]
pub trait Recorder: Send + Sync {
    /// Claims an id right before it is recorded. Returns another object (`namespace/name`) that owns or is recording it.
    fn claim(&self, _: &BucketId) -> Option<String> {
        None
    }
    /// Sets an annotation, or removes it.
    async fn persist_annotation(&self, key: &str, value: Option<&str>) -> Result<(), ReconcileError>;
    /// Sets status.bucketId.
    async fn persist_status_bucket_id(&self, id: &BucketId) -> Result<(), ReconcileError>;
    /// Sets status.bucketId to a bucket that was created for this object.
    async fn persist_created_bucket_id(&self, id: &BucketId) -> Result<(), ReconcileError> {
        self.persist_status_bucket_id(id).await
    }
    /// Creates a bucket. An implementation can remember a call that gets no answer.
    async fn create_bucket(&self, admin: &dyn GarageAdmin, alias: &str) -> Result<BucketInfo, AdminError> {
        admin.create_bucket(alias).await
    }
    /// Learns that Garage has deleted a bucket.
    fn note_deletion(&self) {}
    /// Learns that the bucket has lost settings that would stop Garage. The message quotes them.
    async fn note_hazard_removal(&self, _message: &str) {}
    /// Binds an alias. An implementation can keep the calls for one alias apart.
    async fn bind_alias(
        &self,
        admin: &dyn GarageAdmin,
        id: &BucketId,
        alias: &str,
    ) -> Result<BucketInfo, AdminError> {
        admin.add_alias(id, alias).await
    }
}

/// The cause of an interrupted run. The next run resumes at the same step.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DriveError {
    /// A call to Garage failed.
    #[error(transparent)]
    Admin(#[from] AdminError),
    /// A write on the owner failed.
    #[error(transparent)]
    Owner(#[from] ReconcileError),
    /// Garage keeps the last name of a bucket, and the node that answered does not know the new one yet.
    #[error("{0}; the node that answered may be behind")]
    Behind(AdminError),
    /// A write succeeded and is wanted again.
    #[error(
        "the bucket in Garage does not keep what is written; does something else work on it at the same time?"
    )]
    Restless,
}

impl From<DriveError> for ReconcileError {
    fn from(error: DriveError) -> Self {
        match error {
            DriveError::Admin(error) => Self::from(&error),
            DriveError::Owner(error) => error,
            DriveError::Behind(_) => Self::new(reconcile_kit::ErrorClass::Transient, error.to_string()),
            DriveError::Restless => Self::new(reconcile_kit::ErrorClass::Conflict, error.to_string()),
        }
    }
}

/// Performs steps until the end. Each record also goes into `known`, so that an interrupted run can resume without
/// reading the object again.
///
/// # Errors
/// The first call or write whose failure the state machine cannot handle.
pub async fn drive(
    admin: &dyn GarageAdmin,
    owner: &dyn Recorder,
    wanted: &WantedBucket,
    known: &mut Known,
) -> Result<End, DriveError> {
    let mut observed = Observed::default();
    let mut done: Vec<Step> = Vec::new();
    for _ in 0..STEP_LIMIT {
        let step = next_step(wanted, known, &observed);
        // A write that is needed twice had no effect.
        if !matches!(step, Step::Look(_)) {
            if done.contains(&step) {
                return Err(DriveError::Restless);
            }
            done.push(step.clone());
        }
        tracing::debug!(?step, "the driver performs a bucket step");
        if let Some(end) = perform_step(step, admin, owner, known, &mut observed).await? {
            return Ok(end);
        }
    }
    Err(DriveError::Restless)
}

async fn perform_step(
    step: Step,
    admin: &dyn GarageAdmin,
    owner: &dyn Recorder,
    known: &mut Known,
    observed: &mut Observed,
) -> Result<Option<End>, DriveError> {
    match step {
        Step::End(end) => return Ok(Some(end)),
        Step::Look(Question::Id(id)) => observed.by_id = classify_lookup(admin.bucket_by_id(&id).await)?,
        Step::Look(Question::Reservation(alias)) => {
            observed.by_reservation = classify_lookup(admin.bucket_by_alias(&alias).await)?;
        }
        Step::Look(Question::Alias(alias)) => follow_alias(admin, &alias, known, observed).await?,
        Step::PersistReservation(alias) => {
            owner
                .persist_annotation(RESERVATION_ANNOTATION, Some(&alias))
                .await?;
            known.reservation = Some(alias);
        }
        Step::PersistAliases(aliases) => {
            let value = aliases.join(",");
            owner.persist_annotation(ALIASES_ANNOTATION, Some(&value)).await?;
            known.aliases = aliases;
        }
        Step::PersistKept(kept) => persist_kept(owner, kept, known).await?,
        Step::PersistBucketId(id) => {
            if let Some(other) = owner.claim(&id) {
                known.claimed_by = Some(other);
                return Ok(None);
            }
            if matches!(&observed.by_reservation, Lookup::Found(info) if info.id == id) {
                owner.persist_created_bucket_id(&id).await?;
                // The reserved bucket is now the recorded one.
                observed.by_id = observed.by_reservation.clone();
            } else {
                owner.persist_status_bucket_id(&id).await?;
            }
            known.bucket_id = Some(id.to_string());
        }
        Step::Create(alias) => match owner.create_bucket(admin, &alias).await {
            Ok(info) => observed.by_reservation = Lookup::Found(info),
            // Created by a call whose answer was lost: look again.
            Err(e) if e.class() == AdminErrorClass::Conflict => observed.by_reservation = Lookup::Unknown,
            Err(e) => return Err(e.into()),
        },
        Step::AddAlias(id, alias) => match owner.bind_alias(admin, &id, &alias).await {
            Err(e) if e.class() == AdminErrorClass::AliasTaken => observed.alias_taken = true,
            answer => (observed.by_id, observed.by_alias) = (classify_lookup(answer)?, Lookup::Unknown),
        },
        Step::DropReservation(id, alias) | Step::RemoveOldAlias(id, alias) => {
            remove_alias(admin, &id, alias, observed).await?;
        }
        Step::Update(id, update) => {
            observed.by_id = classify_lookup(admin.update_bucket(&id, &update).await)?;
        }
        Step::RemoveHazards(id, removal) => {
            observed.by_id = classify_lookup(admin.update_bucket(&id, &removal.update).await)?;
            owner.note_hazard_removal(&removal.message).await;
        }
        Step::PersistRuleKinds(kinds) => persist_rule_kinds(owner, kinds, known).await?,
        Step::UpdateRules(id, update) => write_rules(admin, &id, &update, observed).await?,
        Step::DiscardReserved(id) => match admin.delete_bucket(&id).await {
            Err(e) if e.class() == AdminErrorClass::NotEmpty => observed.not_empty = true,
            answer => observed.by_reservation = classify_deletion(answer)?,
        },
        Step::Delete(id) => delete_bucket(admin, owner, &id, known, observed).await?,
    }
    Ok(None)
}

async fn delete_bucket(
    admin: &dyn GarageAdmin,
    owner: &dyn Recorder,
    id: &BucketId,
    known: &Known,
    observed: &mut Observed,
) -> Result<(), AdminError> {
    match admin.delete_bucket(id).await {
        Err(e) if e.class() == AdminErrorClass::NotEmpty => observed.not_empty = true,
        answer => {
            if answer.is_ok() {
                observed.has_deleted = true;
                owner.note_deletion();
            }
            let absent = classify_deletion(answer)?;
            if known.bucket_id.as_deref() == Some(id.as_str()) {
                observed.by_id = absent;
            } else {
                observed.by_reservation = absent;
            }
        }
    }
    Ok(())
}

/// If the alias leads to the recorded bucket, the answer also shows that bucket.
async fn follow_alias(
    admin: &dyn GarageAdmin,
    alias: &str,
    known: &Known,
    observed: &mut Observed,
) -> Result<(), AdminError> {
    observed.by_alias = classify_lookup(admin.bucket_by_alias(alias).await)?;
    if observed.by_id == Lookup::Unknown
        && matches!(&observed.by_alias, Lookup::Found(info) if known.bucket_id.as_deref() == Some(info.id.as_str()))
    {
        observed.by_id = observed.by_alias.clone();
    }
    Ok(())
}

/// Garage answers 500 for an alias that does not lead to the bucket, so a lookup tells that case from an outage.
async fn remove_alias(
    admin: &dyn GarageAdmin,
    id: &BucketId,
    alias: String,
    observed: &mut Observed,
) -> Result<(), DriveError> {
    match admin.remove_alias(id, &alias).await {
        Err(error) if error.class() == AdminErrorClass::Invalid => return Err(DriveError::Behind(error)),
        Err(error) if error.class() == AdminErrorClass::Unavailable => {
            match classify_lookup(admin.bucket_by_alias(&alias).await) {
                Ok(Lookup::Found(other)) if other.id != *id => observed.lost_aliases.push(alias),
                Ok(Lookup::Absent) => observed.dangling_aliases.push(alias),
                _ => return Err(error.into()),
            }
        }
        answer => observed.by_id = classify_lookup(answer)?,
    }
    Ok(())
}

async fn persist_kept(
    owner: &dyn Recorder,
    kept: KeptSettings,
    known: &mut Known,
) -> Result<(), ReconcileError> {
    let value = kept.to_annotation();
    owner
        .persist_annotation(KEPT_ANNOTATION, value.as_deref())
        .await?;
    known.kept = kept;
    Ok(())
}

async fn persist_rule_kinds(
    owner: &dyn Recorder,
    kinds: RuleKinds,
    known: &mut Known,
) -> Result<(), ReconcileError> {
    let value = kinds.to_annotation();
    owner
        .persist_annotation(RULES_ANNOTATION, value.as_deref())
        .await?;
    known.rules.annotated = kinds;
    Ok(())
}

async fn write_rules(
    admin: &dyn GarageAdmin,
    id: &BucketId,
    update: &BucketUpdate,
    observed: &mut Observed,
) -> Result<(), AdminError> {
    observed.by_id = classify_lookup(admin.update_bucket(id, update).await)?;
    observed.has_written_rules = true;
    Ok(())
}

fn classify_lookup(answer: Result<BucketInfo, AdminError>) -> Result<Lookup, AdminError> {
    match answer {
        Ok(info) => Ok(Lookup::Found(info)),
        Err(e) if e.class() == AdminErrorClass::NotFound => Ok(Lookup::Absent),
        Err(e) => Err(e),
    }
}

fn classify_deletion(answer: Result<(), AdminError>) -> Result<Lookup, AdminError> {
    answer.map_or_else(|error| classify_lookup(Err(error)), |()| Ok(Lookup::Absent))
}
