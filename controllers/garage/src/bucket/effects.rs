//! Runs the state machine against Garage and the API server, and holds the memory per bucket. Builds no report.

use std::sync::Arc;

use async_trait::async_trait;
use kube::{Resource, ResourceExt};
use reconcile_kit::{
    Context, Effects, ErrorClass, Note, OwnerPatch, PerObject, ReconcileError, Request, Undone, cache::Scope,
    events::EventSink, owner::OwnerWrite,
};
use routewright_crds::GarageBucket;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    BlockReason, BucketController, BucketPlan, BucketState, Creation, Doubt, DriveError, End, FINALIZER,
    Known, Recorder, Refusal, RefusalReason, Usage, WantedBucket, Work,
    alias_binds::AliasBinds,
    doubts::Doubts,
    drive,
    emptying::{Contents, Emptier},
    emptying_notice::Announcer,
    ownership::Rivals,
    pending_creates::PendingCreates,
    plan::is_foreign,
    records::list_lost,
    restore::restore_by_alias,
    status::usage_to_publish,
    way_back::{Retentions, SITE_OFFLINE},
};
use crate::{
    admin::{AdminError, AdminErrorClass, BucketId, BucketInfo, CanonicalEndpoint, GarageAdmin},
    connect_only::{HandleVerdict, admin_access::Access},
    facts::{
        Bucket,
        bucket::CREATION_RECORD,
        caches::Caches,
        protection::{LOGIN_ANNOTATION, PRIVATE_ANNOTATION, needs_login, needs_mark},
        reference::cluster_of,
    },
    last_access::LastAccess,
};

/// The calls of [`BucketController`] to Garage.
pub struct BucketEffects {
    access: Arc<dyn Access>,
    last_access: LastAccess,
    rivals: Rivals,
    /// For released objects, which get no report, and for changes that no later run can see.
    events: Arc<dyn EventSink>,
    /// The time of the last change to the usage figures in the status.
    usage_changed: PerObject<Instant>,
    creates: PendingCreates,
    binds: AliasBinds,
    doubts: Doubts,
    emptier: Emptier,
    retentions: Retentions,
    /// The reservation of a run that has bound no bucket. The report takes it, so that its copy costs no second write.
    new_reservations: PerObject<String>,
}

impl BucketEffects {
    pub(crate) fn new(
        context: &Context,
        caches: &Caches,
        access: Arc<dyn Access>,
        rivals: Rivals,
        new_reservations: PerObject<String>,
    ) -> Self {
        let events: Arc<dyn EventSink> = Arc::new(context.events::<BucketController>());
        Self {
            emptier: Emptier {
                announcer: Announcer {
                    events: Arc::clone(&events),
                    watches_all_namespaces: *context.scope() == Scope::All,
                },
                access: Arc::clone(&access),
                caches: caches.clone(),
                rivals: rivals.clone(),
                memory: PerObject::default(),
            },
            retentions: Retentions {
                client: context.client.clone(),
                caches: caches.clone(),
                rivals: rivals.clone(),
            },
            access,
            last_access: LastAccess::default(),
            rivals,
            events,
            usage_changed: PerObject::default(),
            creates: PendingCreates::default(),
            binds: AliasBinds::default(),
            doubts: Doubts::default(),
            new_reservations,
        }
    }

    /// Returns `None` if the object is deleted and needs no more clean-up.
    async fn carry_out(
        &self,
        request: &Request<Bucket>,
        plan: &BucketPlan,
        owner: &OwnerPatch,
    ) -> Result<Option<BucketState>, ReconcileError> {
        if !request.deleting
            && !matches!(
                plan,
                BucketPlan::NotOurs | BucketPlan::Blocked(BlockReason::Paused, _)
            )
        {
            mark_private(&request.object, owner).await?;
        }
        let bucket = request.object.as_ref();
        if matches!(plan, BucketPlan::Work(_)) {
            restore_records(bucket, owner).await?;
        }
        self.emptier.remember_api(bucket, plan);
        let mut is_emptied = false;
        if request.deleting {
            // Boxed, so that the future of every other reconcile stays small.
            match Box::pin(self.emptier.empty(bucket, plan, owner, &self.last_access)).await? {
                Contents::Untouched => {}
                Contents::Emptied => is_emptied = true,
                Contents::Pending(refusal) => return Ok(Some(BucketState::Kept(refusal))),
                Contents::KeyLeft(message) => self.warn(bucket, "LeftInGarage", message).await,
            }
        }
        Ok(match plan {
            BucketPlan::NotOurs => Some(BucketState::Unmanaged),
            BucketPlan::Blocked(reason, message) => Some(BucketState::Blocked(*reason, message.clone())),
            BucketPlan::Work(work) => self.drive_bucket(request, work, owner, is_emptied).await?,
            BucketPlan::Release => {
                if let Some(refusal) = self.retentions.find_hold(bucket)? {
                    return Ok(Some(BucketState::Kept(refusal)));
                }
                if let Some(message) = self.retentions.pass_on(bucket).await? {
                    self.warn(bucket, "BucketInherited", message).await;
                } else if let Some(steps) = self.retentions.record(bucket).await? {
                    self.warn(bucket, SITE_OFFLINE, steps).await;
                }
                None
            }
            BucketPlan::Abandon(why) => {
                self.abandon(bucket, why, is_emptied).await?;
                None
            }
        })
    }

    /// Deletes the bucket of an object without a cluster if that is safe, and warns otherwise.
    async fn abandon(&self, bucket: &Bucket, why: &str, is_emptied: bool) -> Result<(), ReconcileError> {
        let wanted = WantedBucket::of(bucket, None);
        // An earlier run may have deleted the bucket, and failed to remove the finalizer.
        if self.doubts.has_deleted(&wanted) {
            return Ok(());
        }
        if super::departure::delete_without_cluster(bucket, &self.last_access, &self.rivals, is_emptied)
            .await?
        {
            self.doubts.note_deletion(&wanted);
        } else {
            self.warn_abandoned(bucket, why).await;
        }
        Ok(())
    }

    async fn drive_bucket(
        &self,
        request: &Request<Bucket>,
        work: &Work,
        owner: &OwnerPatch,
        is_emptied: bool,
    ) -> Result<Option<BucketState>, ReconcileError> {
        let (bucket, target, wanted) = (request.object.as_ref(), &work.target, &work.wanted);
        let mut known = work.known.clone();
        let admin = match self.access.admin(&target.cluster, false).await {
            Ok(admin) => admin,
            Err(HandleVerdict { message, .. }) => {
                let (namespace, name) = cluster_of(bucket);
                let message = format!("GarageCluster {namespace}/{name}: {}{message}", target.prefix);
                return Ok(Some(BucketState::Blocked(BlockReason::ClusterNotReady, message)));
            }
        };
        self.last_access.remember(&bucket.metadata, &admin);
        if request.deleting && known.bucket_id.is_none() && known.reservation.is_some() {
            // The object was deleted during its creation, and the creating process may have crashed.
            self.creates.presume(wanted);
        }

        known.creation = self.creates.state_of(wanted);
        if request.deleting {
            self.doubts
                .prepare(admin.as_ref(), bucket, wanted, &mut known)
                .await;
        }
        if is_emptied {
            // The count of objects may lag, and no object is to be spared.
            known.has_held_objects = false;
            known.doubts.retain(|doubt| *doubt != Doubt::Empty);
        }
        let recorder = ObjectRecorder {
            effects: self,
            owner,
            bucket,
            wanted,
            garage: self.rivals.find_endpoint(&target.cluster),
        };
        if let Some(refusal) = restore_by_alias(bucket, work, admin.as_ref(), &recorder, &self.rivals).await?
        {
            return Ok(Some(BucketState::Refused(refusal)));
        }
        let mut end = drive(admin.as_ref(), &recorder, wanted, &mut known).await;
        if let Err(DriveError::Admin(error)) = &end
            && error.class() == AdminErrorClass::Unauthorized
            && let Ok(admin) = self.access.admin(&target.cluster, true).await
        {
            // The token may have changed since it was read. `known` holds the records of the first run.
            end = drive(admin.as_ref(), &recorder, wanted, &mut known).await;
        }
        if let Some(alias) = known.reservation.as_ref().filter(|_| known.bucket_id.is_none()) {
            self.new_reservations
                .insert(&wanted.namespace, &wanted.name, &wanted.uid, alias.clone());
        }
        let is_gone = end == Ok(End::Gone);
        for alias in (work.known.aliases.iter()).filter(|alias| is_gone || !known.aliases.contains(alias)) {
            let id = known.bucket_id.as_deref().unwrap_or_default();
            self.binds.release(&(recorder.garage.clone(), alias.clone()), id);
        }
        self.binds.prune();
        let end = match end? {
            End::Stay(refusal) if is_emptied && refusal.reason == RefusalReason::BucketNotEmpty => {
                End::Stay(self.emptier.note_refusal(bucket))
            }
            end => end,
        };
        Ok(self.conclude_run(bucket, wanted, &known, end).await)
    }

    async fn conclude_run(
        &self,
        bucket: &Bucket,
        wanted: &WantedBucket,
        known: &Known,
        end: End,
    ) -> Option<BucketState> {
        self.doubts.record(wanted, &end);
        match end {
            End::Done(mut status) => {
                if known.creation == Creation::Late {
                    self.creates.forget(&wanted.namespace, &wanted.name);
                }
                status.usage = self.choose_usage(bucket, wanted, status.usage);
                Some(BucketState::Ready(status))
            }
            End::Refuse(refusal) => Some(BucketState::Refused(refusal)),
            End::Stay(refusal) => Some(BucketState::Kept(refusal)),
            End::Gone => {
                if self.doubts.rests_on_denial(wanted) {
                    let why = "The Garage that answers does not have the bucket, and may be the wrong one";
                    self.warn_abandoned(bucket, why).await;
                }
                None
            }
        }
    }

    async fn warn_abandoned(&self, bucket: &Bucket, why: &str) {
        let known = Known::recall(bucket);
        let left = match (known.bucket_id, known.reservation) {
            (Some(id), _) => format!("bucket {id}"),
            // A run may have ended between creating a bucket and recording it.
            (None, Some(alias)) => format!("bucket with the alias {alias}"),
            (None, None) => return,
        };
        let message = format!(
            "{why}. The {left}, if it exists, stays in Garage: delete it with `garage bucket delete`, or adopt it with \
             spec.bucketId"
        );
        self.warn(bucket, "LeftInGarage", message).await;
    }

    async fn warn(&self, bucket: &GarageBucket, reason: &'static str, message: String) {
        let note = Note {
            warning: true,
            reason: reason.into(),
            message,
        };
        tracing::warn!(
            namespace = bucket.namespace(),
            name = bucket.name_any(),
            "{}",
            note.message
        );
        self.events.publish(&bucket.object_ref(&()), &note).await;
    }

    /// Chooses the figures for the status: not every byte is worth a write.
    fn choose_usage(&self, bucket: &GarageBucket, wanted: &WantedBucket, fresh: Usage) -> Usage {
        let (namespace, name, uid) = (&wanted.namespace, &wanted.name, &wanted.uid);
        let since = self.usage_changed.with(namespace, name, uid, |at| at.elapsed());
        let shown = bucket.status.as_ref().and_then(|s| s.quota_usage.as_deref());
        let shown = shown.and_then(Usage::from_status);
        let chosen = usage_to_publish(shown, since, fresh);
        if shown != Some(chosen) {
            self.usage_changed.insert(namespace, name, uid, Instant::now());
        }
        chosen
    }
}

async fn mark_private(bucket: &Bucket, owner: &OwnerPatch) -> Result<(), ReconcileError> {
    for (mark, is_needed) in [
        (PRIVATE_ANNOTATION, needs_mark(bucket)),
        (LOGIN_ANNOTATION, needs_login(bucket)),
    ] {
        if is_needed != bucket.annotations().contains_key(mark) {
            owner.annotate(mark, is_needed.then_some("true")).await?;
        }
    }
    Ok(())
}

/// Writes the lost records back in one patch, because a part of them would hide the loss of the others.
async fn restore_records(bucket: &Bucket, owner: &OwnerPatch) -> Result<(), ReconcileError> {
    let lost = list_lost(bucket);
    if lost.is_empty() {
        return Ok(());
    }
    let pairs = lost.into_iter().map(|(key, value)| (key.to_owned(), Some(value)));
    let write = OwnerWrite::Metadata {
        finalizers: None,
        annotations: pairs.collect(),
    };
    owner.write(&write).await.map(drop)
}

impl Effects<BucketController> for BucketEffects {
    fn finalizer(&self) -> Option<&str> {
        Some(FINALIZER)
    }

    fn wants_finalizer(bucket: &Bucket) -> bool {
        !is_foreign(bucket)
    }

    async fn perform(
        &self,
        request: &Request<Bucket>,
        plan: &BucketPlan,
        owner: &OwnerPatch,
    ) -> Result<BucketState, ReconcileError> {
        let state = self.carry_out(request, plan, owner).await?;
        Ok(state.unwrap_or(BucketState::Unmanaged))
    }

    async fn undo(
        &self,
        request: &Request<Bucket>,
        plan: &BucketPlan,
        owner: &OwnerPatch,
    ) -> Result<Undone<BucketState>, ReconcileError> {
        let wanted = WantedBucket::of(&request.object, None);
        // The removal of the finalizer can meet a conflict. Garage's "no such bucket" would then be doubted.
        if self.doubts.has_ended(&wanted) {
            return Ok(Undone::Released);
        }
        let state = self.carry_out(request, plan, owner).await?;
        if state.is_none() {
            self.doubts.note_release(&wanted);
        }
        // A released object gets no report, and this one would go on offering to keep its objects.
        if self.doubts.has_ended(&wanted) && wanted.wants_emptying && request.object.finalizers().len() > 1 {
            let detail = "the bucket and its objects are deleted; this object waits for the finalizer of another client";
            let refusal = Refusal::new(RefusalReason::BucketDeleted, "metadata.finalizers", detail);
            return Ok(Undone::Pending(BucketState::Kept(refusal)));
        }
        Ok(state.map_or(Undone::Released, Undone::Pending))
    }

    fn on_gone(&self, namespace: &str, name: &str) {
        self.creates.forget(namespace, name);
        self.doubts.forget(namespace, name);
        self.emptier.memory.remove(namespace, name);
        self.usage_changed.remove(namespace, name);
        self.last_access.0.remove(namespace, name);
    }
}

/// Patches a bucket object, and records an id only if no other object is recording that id at the same time.
struct ObjectRecorder<'a> {
    effects: &'a BucketEffects,
    owner: &'a OwnerPatch,
    bucket: &'a Bucket,
    wanted: &'a WantedBucket,
    garage: Option<CanonicalEndpoint>,
}

#[async_trait]
impl Recorder for ObjectRecorder<'_> {
    async fn create_bucket(&self, admin: &dyn GarageAdmin, alias: &str) -> Result<BucketInfo, AdminError> {
        self.effects.creates.check_pause(self.wanted)?;
        let call = admin.create_bucket(alias);
        self.effects.creates.track(self.wanted, call).await
    }
    async fn bind_alias(
        &self,
        admin: &dyn GarageAdmin,
        id: &BucketId,
        alias: &str,
    ) -> Result<BucketInfo, AdminError> {
        let key = (self.garage.clone(), alias.to_owned());
        self.effects.binds.bind(admin, key, id).await
    }
    fn note_deletion(&self) {
        self.effects.doubts.note_deletion(self.wanted);
    }
    async fn note_hazard_removal(&self, message: &str) {
        (self
            .effects
            .warn(self.bucket, "UnsafeSettingsRemoved", message.to_owned()))
        .await;
    }
    fn claim(&self, id: &BucketId) -> Option<String> {
        self.effects.rivals.reserve_id(self.bucket, id)
    }
    async fn persist_annotation(&self, key: &str, value: Option<&str>) -> Result<(), ReconcileError> {
        self.owner.annotate(key, value).await
    }
    async fn persist_status_bucket_id(&self, id: &BucketId) -> Result<(), ReconcileError> {
        if let Err(error) = self.effects.retentions.end_claims(self.bucket, id).await {
            self.effects.rivals.release_id(self.bucket);
            return Err(error);
        }
        self.write_id(id, json!({ "bucketId": id.as_str() })).await
    }
    async fn persist_created_bucket_id(&self, id: &BucketId) -> Result<(), ReconcileError> {
        let record = format!("{}/{id}", self.wanted.uid);
        self.write_id(id, json!({ "bucketId": id.as_str(), CREATION_RECORD: record }))
            .await
    }
}

impl ObjectRecorder<'_> {
    async fn write_id(&self, id: &BucketId, fields: Value) -> Result<(), ReconcileError> {
        let answer = self.owner.status(fields).await;
        // The id stays reserved if the write may have succeeded; the next run continues with it.
        if let Err(error) = &answer
            && !matches!(error.class, ErrorClass::Transient | ErrorClass::Timeout)
        {
            self.effects.rivals.release_id(self.bucket);
        }
        answer?;
        // Another process may have recorded the id for another object, before a change of leader. The cache shows all
        // records in the order of their versions: once it shows this one, it shows every earlier one, and the next run
        // judges by them. No other object can have recorded a bucket that was made for this one.
        match self.bucket.spec.bucket_id.as_deref() == Some(id.as_str()) {
            true => Err(ReconcileError::new(
                ErrorClass::NotReady,
                "the cache does not show the recorded bucket id yet",
            )),
            false => Ok(()),
        }
    }
}
