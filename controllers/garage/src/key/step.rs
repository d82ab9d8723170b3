//! The observations, steps and ends of the state machine of keys. Data only.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use routewright_crds::access::ServedRequest;

use super::{problem::KeyProblem, record::KeyRecord};
use crate::admin::{BucketId, Credentials, KeyId, KeyInfo, KeyRequest, ListedBucket, ListedKey, Permissions};

/// The answers during one run. A missing entry of a map means "not asked yet", and `None` means "does not exist".
#[derive(Debug, Default)]
pub(super) struct KeyObservations {
    pub keys: BTreeMap<KeyId, Option<KeyInfo>>,
    pub aliases: BTreeMap<String, Option<BucketId>>,
    pub listed: Option<Vec<ListedKey>>,
    /// All buckets, or the message of a failure that a retry does not mend.
    pub buckets: Option<Result<Vec<ListedBucket>, String>>,
    /// Whether a bucket that identifies the Garage exists.
    pub witnesses: BTreeMap<BucketId, bool>,
    /// The keys whose deletion Garage confirmed.
    pub deleted: BTreeSet<KeyId>,
    /// The permissions whose revocation Garage answered.
    pub denied: BTreeMap<(KeyId, BucketId), Permissions>,
    pub missing_buckets: BTreeSet<BucketId>,
    /// Local aliases that another client took since the lookup of the key.
    pub refused_aliases: BTreeSet<String>,
    /// Local aliases whose call failed in a way that a retry does not mend.
    pub failed_aliases: BTreeSet<String>,
    /// The token may not make a call, and the run went on without it.
    pub is_token_limited: bool,
    /// A write of the status succeeded, so the record is not from a stale cache.
    pub is_record_fresh: bool,
    /// A creation is announced. Holds the earlier `sweep_after`, which returns if Garage answers.
    pub announced: Option<Option<Timestamp>>,
    pub created: Option<KeyId>,
    /// Garage refused the import because it has or had the id.
    pub is_id_taken: bool,
    /// Garage refused the import because of the form of id or secret.
    pub is_import_malformed: bool,
}

impl KeyObservations {
    /// Returns the key, or the step that looks it up.
    pub(super) fn find_key(&self, id: &KeyId) -> Decided<Option<&KeyInfo>> {
        let found = self.keys.get(id).map(Option::as_ref);
        found.ok_or_else(|| KeyStep::Send(KeyRequest::Get(id.clone())))
    }

    /// Returns all keys, or the step that lists them.
    pub(super) fn list_keys(&self) -> Decided<&[ListedKey]> {
        self.listed.as_deref().ok_or(KeyStep::Send(KeyRequest::List))
    }
}

/// The result of a stage that is complete, or the step that the stage needs next.
pub(super) type Decided<T = ()> = Result<T, KeyStep>;

/// The next action of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum KeyStep {
    Send(KeyRequest),
    FindBucket(String),
    FindWitness(BucketId),
    /// Delete a key that has the marker and no record, and say so.
    DeleteStray(KeyId),
    Persist(Box<KeyRecord>, Option<KeyChange>),
    /// Record `sweep_after` before a creation.
    Announce(Timestamp),
    End(Box<KeyEnd>),
}

impl KeyStep {
    pub(super) fn persist(record: KeyRecord) -> Self {
        Self::Persist(Box::new(record), None)
    }

    /// Whether the step serves only to give a key more access.
    pub(super) fn is_addition(&self) -> bool {
        use KeyRequest::{AddAlias, Allow, ListBuckets};
        matches!(self, Self::Send(Allow(..) | AddAlias(..) | ListBuckets))
    }

    pub(super) fn refuse(problem: KeyProblem) -> Self {
        Self::End(Box::new(KeyEnd::Refused(problem)))
    }
}

reconcile_kit::named_enum! {
    /// A change of the current key. The name is the reason of an event and a label of a metric.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(super) enum KeyChange {
        Created = "KeyCreated",
        Imported = "KeyImported",
        Rotated = "KeyRotated",
        Replaced = "KeyReplaced",
        Restored = "KeyRestored",
    }
}

/// The end of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum KeyEnd {
    Served(ServedKey),
    /// The object cannot proceed now.
    Refused(KeyProblem),
    /// The object is deleted and needs nothing more. A key that could not be verified stays as it is.
    Gone {
        unverified: Option<KeyId>,
    },
}

/// A key that exists in Garage with every permission that could be given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ServedKey {
    pub credentials: Credentials,
    pub expires_at: Option<Timestamp>,
    /// The first part of the spec that Garage does not fulfil.
    pub problem: Option<KeyProblem>,
    pub requests: Vec<ServedRequest>,
    /// The Secret came with a restore, and this object may take it.
    pub may_adopt_secret: bool,
    /// The key was taken over, so it may have clients that wait for its Secret to come back.
    pub is_inherited: bool,
    /// The time until the next rotation, end of an overlap, sweep or expiry.
    pub due_in: Option<std::time::Duration>,
}
