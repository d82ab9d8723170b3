//! Remembers the answers that would end a deletion: "no such bucket", and "empty" for a bucket that held objects. A node
//! that is behind gives both, so each counts only when Garage repeats it later. A new process starts the wait again.

use reconcile_kit::{Object as _, PerObject, status::condition::find};
use routewright_crds::GarageBucket;
use tokio::time::Instant;

use super::{
    Doubt, End, Known, RefusalReason, WantedBucket, decide::find_doubt, pending_creates::GRACE, plan::READY,
};
use crate::admin::GarageAdmin;

/// The state of each deletion that has not ended.
#[derive(Debug, Default)]
pub(super) struct Doubts(PerObject<DeletionMemory>);

#[derive(Clone, Copy, Debug, Default)]
struct DeletionMemory {
    has_held_objects: bool,
    has_deleted: bool,
    /// The bucket is deleted, and only the finalizer is left.
    has_ended: bool,
    /// The last doubted answer, and the time since which Garage has given no other one.
    doubted: Option<(Doubt, Instant)>,
}

impl Doubts {
    /// Sets the answers that the next run must not act on.
    pub(super) async fn prepare(
        &self,
        admin: &dyn GarageAdmin,
        bucket: &GarageBucket,
        wanted: &WantedBucket,
        known: &mut Known,
    ) {
        let memory = self
            .0
            .update(&wanted.namespace, &wanted.name, &wanted.uid, |memory| {
                memory.has_held_objects |= shows_objects(bucket);
                *memory
            });
        let mut confirmed = memory.doubted.filter(|(_, since)| since.elapsed() >= GRACE);
        // A node that is cut off from the others does not catch up. The token may lack this call.
        if confirmed.is_some()
            && admin
                .health()
                .await
                .is_ok_and(|health| health.status == "unavailable")
        {
            confirmed = None;
        }
        known.has_held_objects = memory.has_held_objects;
        known.doubts = vec![Doubt::Absent];
        known
            .doubts
            .extend(memory.has_held_objects.then_some(Doubt::Empty));
        known
            .doubts
            .retain(|doubt| confirmed.is_none_or(|(confirmed, _)| confirmed != *doubt));
    }

    /// Records the end of a run.
    pub(super) fn record(&self, wanted: &WantedBucket, end: &End) {
        let End::Stay(refusal) = end else { return };
        self.0
            .update(&wanted.namespace, &wanted.name, &wanted.uid, |memory| {
                memory.has_held_objects |= refusal.reason == RefusalReason::BucketNotEmpty;
                let doubt = find_doubt(refusal);
                // An unanswered creation comes after the confirmation, and must not undo it.
                if refusal.reason != RefusalReason::CreationUnanswered
                    && memory.doubted.map(|(last, _)| last) != doubt
                {
                    memory.doubted = doubt.map(|doubt| (doubt, Instant::now()));
                }
            });
    }

    pub(super) fn note_deletion(&self, wanted: &WantedBucket) {
        self.0
            .update(&wanted.namespace, &wanted.name, &wanted.uid, |memory| {
                memory.has_deleted = true;
            });
    }

    pub(super) fn has_deleted(&self, wanted: &WantedBucket) -> bool {
        let has_deleted = |memory: &mut DeletionMemory| memory.has_deleted;
        self.0
            .with(&wanted.namespace, &wanted.name, &wanted.uid, has_deleted)
            == Some(true)
    }

    /// Notes that nothing holds the object any longer.
    pub(super) fn note_release(&self, wanted: &WantedBucket) {
        self.0
            .with(&wanted.namespace, &wanted.name, &wanted.uid, |memory| {
                memory.has_ended = memory.has_deleted;
            });
    }

    pub(super) fn has_ended(&self, wanted: &WantedBucket) -> bool {
        self.0
            .with(&wanted.namespace, &wanted.name, &wanted.uid, |memory| {
                memory.has_ended
            })
            == Some(true)
    }

    /// Whether only "no such bucket" speaks for the end of this deletion. A wrong Garage gives that answer too.
    pub(super) fn rests_on_denial(&self, wanted: &WantedBucket) -> bool {
        let is_denied = |memory: &mut DeletionMemory| {
            !memory.has_deleted && matches!(memory.doubted, Some((Doubt::Absent, _)))
        };
        self.0
            .with(&wanted.namespace, &wanted.name, &wanted.uid, is_denied)
            == Some(true)
    }

    pub(super) fn forget(&self, namespace: &str, name: &str) {
        self.0.remove(namespace, name);
    }
}

/// Whether the status shows objects, or a deletion that may have waited for them.
pub(super) fn shows_objects(bucket: &GarageBucket) -> bool {
    let usage = bucket
        .status
        .as_ref()
        .and_then(|status| status.quota_usage.as_deref());
    let waits = [
        RefusalReason::BucketNotEmpty,
        RefusalReason::EmptyingScheduled,
        RefusalReason::Emptying,
        RefusalReason::EmptyingFailed,
        RefusalReason::DeletionUnconfirmed,
    ]
    .map(RefusalReason::as_str);
    usage
        .and_then(|usage| usage.object_count)
        .is_some_and(|count| count > 0)
        || find(bucket.conditions(), READY).is_some_and(|ready| waits.contains(&ready.reason.as_str()))
}
