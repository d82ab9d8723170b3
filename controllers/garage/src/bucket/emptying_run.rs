//! One run that deletes objects, with a key that lasts only for that run. `emptying` decides whether a run takes place.
//!
//! [`EMPTYING_ANNOTATION`] comes before the first key, so that a new process knows that it must search for one.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt as _;
use reconcile_kit::{OwnerPatch, PerObject};
use tokio::time::Instant;

use super::{DriveError, doubts::shows_objects, pending_creates::GRACE};
use crate::{
    admin::{
        AdminError, AdminErrorClass, BucketId, BucketInfo, GarageAdmin, KeyAnswer, KeyId, KeyRequest,
        KeySettings, ObjectRequest, Permissions, S3Api, S3Bucket,
    },
    facts::{
        Bucket,
        metadata::{name_of, namespace_of},
    },
};

/// Annotation that marks an object for which Garage may have a temporary key.
pub(super) const EMPTYING_ANNOTATION: &str = "routewright.dev/emptying";
/// A run begins no page after this time. The next run sees a changed spec, and other buckets get their turn.
const RUN_TIME: Duration = Duration::from_secs(10);
/// Ends a key that outlives its object because a user removed the finalizer.
const KEY_LIFE: SignedDuration = SignedDuration::from_hours(1);
/// The waits for a node of Garage that does not know the new key yet.
const KEY_WAITS: [Duration; 3] = [
    Duration::from_millis(200),
    Duration::from_secs(1),
    Duration::from_secs(4),
];
/// A global alias could lead to another bucket.
const LOCAL_ALIAS: &str = "emptying";

/// The state of one object's emptying in this process.
#[derive(Debug, Default)]
pub(super) struct EmptyingMemory {
    /// The S3 API, for the time after the GarageCluster is gone.
    pub api: Option<S3Api>,
    /// How often Garage has refused to delete the bucket after a run.
    pub refusals: u32,
    /// The start of the notice.
    pub announced: Option<Instant>,
    pub failing_since: Option<Instant>,
    /// The last deleted name. A list from the start would pass over every deleted object again.
    cursor: Option<String>,
    /// The start of the last creation of a key that is not known to be gone.
    key_since: Option<Instant>,
    has_read_mark: bool,
}

/// The memory of one object.
#[derive(Clone, Copy)]
pub(super) struct MemoryOf<'a> {
    pub all: &'a PerObject<EmptyingMemory>,
    pub bucket: &'a Bucket,
}

impl MemoryOf<'_> {
    /// Takes a mark that is older than the memory for the sign of a key that a crashed process has just asked for.
    pub(super) fn update<R>(self, change: impl FnOnce(&mut EmptyingMemory) -> R) -> R {
        let meta = &self.bucket.metadata;
        let uid = meta.uid.as_deref().unwrap_or_default();
        self.all.update(namespace_of(meta), name_of(meta), uid, |memory| {
            if meta.deletion_timestamp.is_some() && !std::mem::replace(&mut memory.has_read_mark, true) {
                memory.key_since = is_marked(self.bucket).then(Instant::now);
            }
            change(memory)
        })
    }

    pub(super) fn may_have_key(self) -> bool {
        self.bucket.extra.is_creator() && self.update(|memory| memory.key_since.is_some())
    }
}

pub(super) fn is_marked(bucket: &Bucket) -> bool {
    bucket.annotations().contains_key(EMPTYING_ANNOTATION)
        || bucket
            .extra
            .additions()
            .shown_records
            .contains_key(EMPTYING_ANNOTATION)
}

/// No GarageKey can have this name, because the name of each ends in a bracket.
pub(super) fn name_key(bucket: &Bucket) -> String {
    let meta = &bucket.metadata;
    format!(
        "routewright empties {}/{} {}",
        namespace_of(meta),
        name_of(meta),
        bucket.uid().unwrap_or_default()
    )
}

/// The bucket to empty.
pub(super) struct EmptyingJob {
    pub id: BucketId,
    pub api: S3Api,
    /// A count of zero spares the key and the S3 API. Garage's count can lag behind an upload.
    pub trusts_count: bool,
    /// The notice is over, so the run may destroy the contents.
    pub is_announced: bool,
}

/// The calls of one run.
pub(super) struct EmptyingRun<'a> {
    pub admin: &'a dyn GarageAdmin,
    pub owner: &'a OwnerPatch,
    pub memory: MemoryOf<'a>,
}

impl EmptyingRun<'_> {
    /// Works on the job. Without a job, only removes the keys of earlier runs.
    pub(super) async fn perform(&self, job: Option<&EmptyingJob>) -> Result<RunEnd, DriveError> {
        if let Some(job) = job
            && let Some(info) = self.find_bucket(&job.id).await?
        {
            let may_have_contents = info.objects > 0
                || info.unfinished_uploads > 0
                || !job.trusts_count
                || shows_objects(self.memory.bucket);
            if may_have_contents && !job.is_announced {
                return Ok(RunEnd::NoticeDue(Box::new(info)));
            }
            if !self.empty(job, &info).await? {
                return Ok(RunEnd::ObjectsLeft);
            }
        }
        if self.memory.may_have_key() {
            self.sweep_keys().await?;
        }
        Ok(if self.memory.may_have_key() {
            RunEnd::KeyUnconfirmed
        } else {
            RunEnd::Done
        })
    }

    async fn find_bucket(&self, id: &BucketId) -> Result<Option<BucketInfo>, AdminError> {
        match self.admin.bucket_by_id(id).await {
            Err(error) if error.class() == AdminErrorClass::NotFound => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// Returns whether nothing is left in the bucket.
    async fn empty(&self, job: &EmptyingJob, info: &BucketInfo) -> Result<bool, DriveError> {
        if info.objects > 0 || !job.trusts_count {
            // A token that cannot find a lost key gets none.
            self.sweep_keys().await?;
            // The write fails if the cached spec is outdated, so each run repeats it.
            self.owner.annotate(EMPTYING_ANNOTATION, Some("true")).await?;
            if !self.delete_with_new_key(job).await? {
                return Ok(false);
            }
        }
        match self
            .admin
            .send_object_request(ObjectRequest::AbortUploads(&job.id))
            .await
        {
            // Only a bucket with uploads needs this call in the scope of the token.
            Err(error) if error.class() == AdminErrorClass::Unauthorized && info.unfinished_uploads <= 0 => {
                Ok(true)
            }
            answer => Ok(answer.map(|_| true)?),
        }
    }

    async fn delete_with_new_key(&self, job: &EmptyingJob) -> Result<bool, AdminError> {
        let create = KeyRequest::Create(KeySettings {
            name: name_key(self.memory.bucket),
            expiration: Timestamp::now().checked_add(KEY_LIFE).ok(),
            create_bucket: false,
        });
        // The record comes first, so that it stays if the caller drops this future.
        let earlier = self
            .memory
            .update(|memory| memory.key_since.replace(Instant::now()));
        let KeyAnswer::Key(key) = self.admin.send_key_request(&create).await? else {
            return Ok(false);
        };
        let target = S3Bucket {
            api: job.api.clone(),
            credentials: key.credentials(),
            alias: LOCAL_ALIAS,
        };
        let is_empty = self.delete_objects(&job.id, &target).await;
        let delete = KeyRequest::Delete(target.credentials.id);
        self.send_about_key(&delete).await?;
        self.memory.update(|memory| memory.key_since = earlier);
        is_empty
    }

    async fn delete_objects(&self, id: &BucketId, target: &S3Bucket) -> Result<bool, AdminError> {
        let (key, begun) = (&target.credentials.id, Instant::now());
        for request in [
            KeyRequest::Allow(key.clone(), id.clone(), Permissions::new(true, true, false)),
            KeyRequest::AddAlias(key.clone(), id.clone(), LOCAL_ALIAS.to_owned()),
        ] {
            self.send_about_key(&request).await?;
        }
        loop {
            let cursor = self.memory.update(|memory| memory.cursor.clone());
            let mut names = self
                .send_to_s3(ObjectRequest::List(target, cursor.as_deref()))
                .await?;
            let is_empty = names.is_empty();
            if !is_empty {
                self.send_to_s3(ObjectRequest::Delete(target, &names)).await?;
            }
            self.memory.update(|memory| memory.cursor = names.pop());
            if is_empty || begun.elapsed() >= RUN_TIME {
                return Ok(is_empty);
            }
        }
    }

    /// Waits for a node that lacks the new key. A retry of the reconcile would not help, because it has a newer key.
    async fn send_about_key(&self, request: &KeyRequest) -> Result<KeyAnswer, AdminError> {
        for wait in KEY_WAITS {
            match self.admin.send_key_request(request).await {
                Err(error)
                    if matches!(
                        error.class(),
                        AdminErrorClass::Conflict | AdminErrorClass::NotFound
                    ) =>
                {
                    tokio::time::sleep(wait).await
                }
                answer => return answer,
            }
        }
        self.admin.send_key_request(request).await
    }

    /// Waits in the same way. The S3 API checks a key in the node's own copy, whatever the consistency mode.
    async fn send_to_s3(&self, request: ObjectRequest<'_>) -> Result<Vec<String>, AdminError> {
        for wait in KEY_WAITS {
            match self.admin.send_object_request(request).await {
                Err(error) if error.class() == AdminErrorClass::Unauthorized => {
                    tokio::time::sleep(wait).await
                }
                answer => return answer,
            }
        }
        self.admin.send_object_request(request).await
    }

    /// Deletes the keys of earlier runs. An unanswered creation can still take effect during [`GRACE`].
    async fn sweep_keys(&self) -> Result<(), AdminError> {
        let (name, begun) = (name_key(self.memory.bucket), Instant::now());
        if let KeyAnswer::List(keys) = self.admin.send_key_request(&KeyRequest::List).await? {
            for key in keys {
                if let Some(id) = KeyId::parse(&key.id).filter(|_| key.name == name) {
                    self.admin.send_key_request(&KeyRequest::Delete(id)).await?;
                }
            }
        }
        self.memory
            .update(|memory| memory.key_since.take_if(|since| *since + GRACE <= begun));
        Ok(())
    }
}

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RunEnd {
    /// The bucket is unchanged, because its emptying must be announced first.
    NoticeDue(Box<BucketInfo>),
    /// The job is done, and no key is left.
    Done,
    /// The run's time is over.
    ObjectsLeft,
    /// A key may still appear.
    KeyUnconfirmed,
}
