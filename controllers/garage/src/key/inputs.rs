//! The desired state of a key, as the state machine reads it. `validate` and `buckets` check the spec.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt as _;
use reconcile_kit::hex::hex;
use routewright_crds::{DeletionPolicy, GarageKey};
use sha2::{Digest, Sha256};

use super::{absences::Absences, problem::KeyProblem};
use crate::{
    admin::{BucketId, Credentials, KeySettings, Permissions},
    bucket::key_requests::BucketRequest,
    facts::reference::non_empty,
};

/// Each new value of this annotation requests one rotation.
pub const ROTATE_ANNOTATION: &str = "routewright.dev/rotate";

/// The purpose of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    /// Bring key and permissions in line with the spec.
    Serve,
    /// The object is refused. Only revoke the permissions that it no longer wants or may have, and end an overlap.
    Restrict(KeyProblem),
    /// The object is deleted. Revoke its permissions and keep the key.
    Release,
    /// The object is deleted. Delete the keys with its marker, and release any other.
    Delete,
}

/// The way to a bucket's id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BucketLocator {
    Id(BucketId),
    Alias(String),
    /// The bucket cannot be judged now: existing permissions stay, and no new one is given.
    Held,
}

/// One permitted entry of `spec.bucketPermissions`, or the permissions of one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct WantedAccess {
    /// The spec's name for the bucket.
    pub bucket: String,
    pub locator: BucketLocator,
    pub permissions: Permissions,
    /// The entry comes from a bucket's `spec.keyPermissions`. Its failure must neither fail nor delay the key.
    pub is_requested: bool,
}

/// The permitted request of one GarageBucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct WantedRequest {
    /// `namespace/name`
    pub bucket: String,
    /// `None` holds the request, like [`BucketLocator::Held`].
    pub id: Option<BucketId>,
    pub request: BucketRequest,
}

/// The start of the name under which the record lists a request. No name in a key's spec has a space.
pub(super) const REQUEST_PREFIX: &str = "GarageBucket ";

impl WantedRequest {
    /// Returns the name of the request in the record.
    pub(super) fn name_source(&self) -> String {
        format!("{REQUEST_PREFIX}{}", self.bucket)
    }

    /// Returns the permissions, in the form of an entry of the key's own spec.
    pub(super) fn to_access(&self) -> Option<WantedAccess> {
        Some(WantedAccess {
            permissions: self.request.permissions?,
            bucket: self.name_source(),
            locator: self.id.clone().map_or(BucketLocator::Held, BucketLocator::Id),
            is_requested: true,
        })
    }
}

/// The triggers and the overlap of rotations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RotationSchedule {
    pub every: Option<SignedDuration>,
    pub overlap: SignedDuration,
    /// The value of [`ROTATE_ANNOTATION`].
    pub request: Option<String>,
}

/// A GarageBucket that the key names or that names the key. No grant need permit it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NamedBucket {
    pub id: BucketId,
    /// The name of the entry in the record.
    pub source: String,
    pub permissions: Permissions,
    pub aliases: BTreeSet<String>,
}

/// The inputs of a takeover.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RestoreInputs {
    /// The credentials in the Secret, if it has this installation's labels and lost its owner.
    pub secret: Option<Credentials>,
    /// The cluster's owner lets the object take a key by namespace and name alone.
    pub has_consent: bool,
    pub buckets: Vec<NamedBucket>,
    /// The first grant or bucket that is missing, or another reason to refuse the object.
    pub obstacle: Option<KeyProblem>,
    /// The first run of this process for the object. The effects add it.
    pub began_at: Timestamp,
    /// This process saw an imported key come back with its Secret and without its status.
    pub has_lost_record: bool,
}

/// Returns the last marker in a key's name, with all that follows it.
pub(super) fn find_marker(name: &str) -> Option<&str> {
    name.get(name.rfind(" [routewright ")?..)
}

/// The desired state of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct WantedKey {
    pub goal: Goal,
    /// The end of the name of each key that this object put into Garage. No field of a spec can follow it in a name.
    pub marker: String,
    pub settings: KeySettings,
    pub access: Vec<WantedAccess>,
    /// The requests of buckets, the oldest bucket first.
    pub requests: Vec<WantedRequest>,
    /// The permitted part of `spec.allBuckets`.
    pub all_buckets: Permissions,
    pub rotation: RotationSchedule,
    pub is_imported: bool,
    /// The credentials to import. The effects read them.
    pub import: Option<Credentials>,
    /// Whether another GarageKey has the key to import.
    pub is_claimed: bool,
    /// The credentials in the cached Secret.
    pub published: Option<Credentials>,
    /// Buckets that only the right Garage has.
    pub witnesses: Vec<BucketId>,
    /// The denials of earlier runs. The effects add them.
    pub absences: Absences,
    pub restore: RestoreInputs,
}

impl WantedKey {
    /// Reads the parts of the spec that need no check.
    pub(super) fn of(key: &GarageKey) -> Self {
        let (spec, name) = (&key.spec, key.name_any());
        let (namespace, uid) = (key.namespace().unwrap_or_default(), key.uid().unwrap_or_default());
        let marker = format!(" [routewright {namespace}/{name} {uid}]");
        let is_imported = spec.import_key.is_some();
        Self {
            goal: match (&key.metadata.deletion_timestamp, spec.deletion_policy) {
                (None, _) => Goal::Serve,
                (_, Some(DeletionPolicy::Delete)) => Goal::Delete,
                (_, None) if !is_imported => Goal::Delete,
                _ => Goal::Release,
            },
            settings: KeySettings {
                name: format!("{}{marker}", non_empty(&spec.name).unwrap_or(&name)),
                expiration: spec.expires_at.as_deref().map(read_expiry),
                create_bucket: spec
                    .permissions
                    .as_ref()
                    .is_some_and(|p| p.create_bucket == Some(true)),
            },
            marker,
            access: Vec::new(),
            requests: Vec::new(),
            all_buckets: Permissions::NONE,
            rotation: RotationSchedule::default(),
            is_imported,
            import: None,
            is_claimed: false,
            published: None,
            witnesses: Vec::new(),
            absences: Absences::default(),
            restore: RestoreInputs::default(),
        }
    }

    /// Whether a key with this name belongs to this object.
    pub(super) fn owns(&self, name: &str) -> bool {
        name.ends_with(&self.marker)
    }

    /// Whether a key with this name belongs to another object with the same namespace and name.
    pub(super) fn succeeds(&self, name: &str) -> bool {
        let own = self.marker.rsplit_once(' ');
        let found = find_marker(name).and_then(|marker| marker.rsplit_once(' '));
        own.zip(found)
            .is_some_and(|(own, found)| own.0 == found.0 && own.1 != found.1 && found.1.ends_with(']'))
    }

    /// Returns a value that needs the secret to compute, and that fits no other object.
    pub(super) fn prove_import(&self, Credentials { id, secret }: &Credentials) -> String {
        hex(&Sha256::digest(format!(
            "{}\n{id}\n{}",
            self.marker,
            secret.expose()
        )))
    }
}

/// Returns a time that Garage can store: whole seconds, and not before 1970. Unreadable text never means "no expiry".
fn read_expiry(text: &str) -> Timestamp {
    let time = KeySettings::parse_expiration(text).unwrap_or(Timestamp::UNIX_EPOCH);
    truncate_to_seconds(time.max(Timestamp::UNIX_EPOCH))
}

/// Drops the fraction of a second, as Kubernetes does.
pub(super) fn truncate_to_seconds(time: Timestamp) -> Timestamp {
    Timestamp::from_second(time.as_second()).unwrap_or(time)
}
