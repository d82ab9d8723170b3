//! Empties the bucket of a deleted object, before the state machine deletes it. Chooses the job and the client of each run,
//! and describes its end. `emptying_consent` has the rules, and `emptying_run` the calls.

use std::{sync::Arc, time::Duration};

use reconcile_kit::{OwnerPatch, PerObject, ReconcileError};
use tokio::time::Instant;

use super::{
    BucketPlan, DriveError, Refusal, RefusalReason,
    emptying_consent::may_empty,
    emptying_notice::{Announcer, NOTICE},
    emptying_run::{EmptyingJob, EmptyingMemory, EmptyingRun, MemoryOf, RunEnd, name_key},
    inputs::recorded_id,
    ownership::Rivals,
};
use crate::{
    admin::{AdminError, AdminErrorClass, BucketId, GarageAdmin},
    connect_only::{S3Address, admin_access::Access, follow, locate_s3},
    facts::{
        Bucket, CachedCluster, Facts as _, FoundCluster, NotReady, caches::Caches, reference::cluster_of,
    },
    last_access::LastAccess,
};

const FIELD: &str = "spec.emptyOnDelete";
/// The time for retries if the object is retained or has no cluster. Such an object does not wait for Garage.
const PATIENCE: Duration = Duration::from_secs(60);

/// The state in which the deletion finds the bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Contents {
    /// The bucket is not to be emptied, or cannot be any longer.
    Untouched,
    Emptied,
    /// The deletion must wait.
    Pending(Refusal),
    /// The object goes although a key may be left. The text names it.
    KeyLeft(String),
}

/// Empties buckets.
pub(super) struct Emptier {
    pub access: Arc<dyn Access>,
    pub announcer: Announcer,
    pub caches: Caches,
    pub rivals: Rivals,
    pub memory: PerObject<EmptyingMemory>,
}

impl Emptier {
    fn memory_of<'a>(&'a self, bucket: &'a Bucket) -> MemoryOf<'a> {
        MemoryOf {
            all: &self.memory,
            bucket,
        }
    }

    fn find_cluster(&self, bucket: &Bucket) -> Option<Arc<CachedCluster>> {
        let (namespace, name) = cluster_of(bucket);
        match self.caches.cluster(namespace, name) {
            Ok(FoundCluster::Found(cluster)) => Some(cluster),
            _ => None,
        }
    }

    /// Remembers the S3 API, because the deletion of a namespace may remove the cluster first.
    pub(super) fn remember_api(&self, bucket: &Bucket, plan: &BucketPlan) {
        if bucket.extra.wants_emptying()
            && let BucketPlan::Work(work) = plan
            && let Some(cluster) = self.find_cluster(bucket)
        {
            let api = locate_s3(&cluster, &work.target.cluster, self.caches.cluster_domain())
                .and_then(S3Address::into_api);
            self.memory_of(bucket).update(|memory| memory.api = api);
        }
    }

    /// Returns the bucket that the deleted object may empty.
    fn find_target(&self, bucket: &Bucket, plan: &BucketPlan) -> Result<Option<BucketId>, NotReady> {
        if matches!(plan, BucketPlan::Release) || !may_empty(bucket, &self.caches, &self.rivals)? {
            return Ok(None);
        }
        Ok(recorded_id(bucket).and_then(BucketId::parse))
    }

    /// Does one run's share of the work for a deleted object.
    pub(super) async fn empty(
        &self,
        bucket: &Bucket,
        plan: &BucketPlan,
        owner: &OwnerPatch,
        last_access: &LastAccess,
    ) -> Result<Contents, ReconcileError> {
        if matches!(plan, BucketPlan::NotOurs | BucketPlan::Blocked(..)) {
            return Ok(Contents::Untouched);
        }
        let (memory, target) = (self.memory_of(bucket), self.find_target(bucket, plan)?);
        if target.is_none() {
            // An emptying that was called off needs a new notice.
            memory.update(|memory| memory.announced = None);
            if !memory.may_have_key() {
                return Ok(Contents::Untouched);
            }
        }
        let announced = memory.update(|memory| memory.announced);
        if announced.is_some_and(|since| since.elapsed() < NOTICE) {
            return Ok(Contents::Pending(describe_notice()));
        }
        let admin = match self.connect(bucket, last_access).await {
            Ok(admin) => admin,
            Err(cause) => return Ok(judge_failure(memory, plan, &cause)),
        };
        let job = match (target, memory.update(|memory| memory.api.clone())) {
            (None, _) => None,
            (Some(_), None) => {
                let cause =
                    "the GarageCluster names no usable S3 API; correct its spec.connectTo.s3ApiEndpoint";
                return Ok(judge_failure(memory, plan, cause));
            }
            (Some(id), Some(api)) => {
                let trusts_count =
                    matches!(plan, BucketPlan::Work(_)) && memory.update(|memory| memory.refusals == 0);
                Some(EmptyingJob {
                    id,
                    api,
                    trusts_count,
                    is_announced: announced.is_some(),
                })
            }
        };
        let run = EmptyingRun {
            admin: admin.as_ref(),
            owner,
            memory,
        };
        let end = match run.perform(job.as_ref()).await {
            Err(DriveError::Admin(error)) if error.class() != AdminErrorClass::Fenced => {
                return Ok(judge_failure(memory, plan, &describe_failure(&error)));
            }
            end => end?,
        };
        memory.update(|memory| memory.failing_since = None);
        Ok(match end {
            RunEnd::Done if job.is_some() => Contents::Emptied,
            RunEnd::Done => Contents::Untouched,
            RunEnd::NoticeDue(info) => {
                self.announcer
                    .announce(bucket, self.find_cluster(bucket).as_deref(), &info)
                    .await;
                memory.update(|memory| memory.announced = Some(Instant::now()));
                last_access.remember(&bucket.metadata, &admin);
                Contents::Pending(describe_notice())
            }
            RunEnd::ObjectsLeft => {
                // A large bucket can outlast the memory of its cluster.
                last_access.remember(&bucket.metadata, &admin);
                Contents::Pending(describe_progress())
            }
            RunEnd::KeyUnconfirmed => Contents::Pending(describe_late_key()),
        })
    }

    /// Prefers the cluster's present token to the client that the object last used.
    async fn connect(
        &self,
        bucket: &Bucket,
        last_access: &LastAccess,
    ) -> Result<Arc<dyn GarageAdmin>, String> {
        let Some(cluster) = self.find_cluster(bucket) else {
            return last_access
                .recall(&bucket.metadata)
                .ok_or_else(|| "the GarageCluster is gone".to_owned());
        };
        let Ok(Ok(target)) = follow(&cluster, &|namespace, name| self.caches.cluster(namespace, name)) else {
            return Err("the GarageCluster leads to no Admin API".to_owned());
        };
        let admin = self.access.admin(&target.cluster, false).await;
        admin.map_err(|verdict| format!("GarageCluster: {}{}", target.prefix, verdict.message))
    }

    /// Describes Garage's refusal to delete an emptied bucket. One refusal is usual after a late upload.
    pub(super) fn note_refusal(&self, bucket: &Bucket) -> Refusal {
        let refusals = self.memory_of(bucket).update(|memory| {
            memory.refusals = memory.refusals.saturating_add(1);
            memory.refusals
        });
        if refusals == 1 {
            return describe_progress();
        }
        refuse("the bucket is still not empty; stop the client that uploads to it, and delete any K2V items")
    }
}

fn judge_failure(memory: MemoryOf<'_>, plan: &BucketPlan, cause: &str) -> Contents {
    let failing = memory.update(|memory| memory.failing_since.get_or_insert_with(Instant::now).elapsed());
    if matches!(plan, BucketPlan::Work(_)) || failing < PATIENCE {
        return Contents::Pending(refuse(cause));
    }
    if !memory.may_have_key() {
        return Contents::Untouched;
    }
    Contents::KeyLeft(format!(
        "{cause}. The key {:?}, if it exists, stays in Garage and expires within an hour: delete it with `garage key delete`",
        name_key(memory.bucket)
    ))
}

fn describe_notice() -> Refusal {
    let detail = "the deletion of the bucket's objects begins a minute after its announcement; set deletionPolicy: Retain to keep them";
    Refusal::new(RefusalReason::EmptyingScheduled, FIELD, detail)
}

fn describe_late_key() -> Refusal {
    let detail =
        "a temporary key may still appear in Garage; it is looked for once more before this object goes";
    Refusal::new(RefusalReason::CreationUnanswered, FIELD, detail)
}

fn describe_progress() -> Refusal {
    let detail = "the objects of the bucket are being deleted; set deletionPolicy: Retain to keep the rest";
    Refusal::new(RefusalReason::Emptying, FIELD, detail)
}

fn describe_failure(error: &AdminError) -> String {
    if error.call().is_s3() {
        return format!(
            "{error}; let the operator reach that address, or correct spec.connectTo.s3ApiEndpoint and spec.s3Api.region of the GarageCluster"
        );
    }
    error.to_string()
}

fn refuse(cause: &str) -> Refusal {
    let detail = format!("{cause}. With deletionPolicy: Retain, this object goes and the bucket stays");
    Refusal::new(RefusalReason::EmptyingFailed, FIELD, &detail)
}
