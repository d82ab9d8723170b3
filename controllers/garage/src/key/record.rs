//! The part of a key's status that a run writes before it acts. Proves nothing: a user may have edited the status.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use routewright_crds::{GarageKeyStatus, access::ManagedAlias, key::ManagedPermission};
use serde_json::{Value, json};

use crate::admin::{BucketId, KeyId, KeyInfo, Permissions};

/// Permissions by bucket, and then by the spec's name for that bucket. A spec may name one bucket in several ways, and
/// each name keeps its own permissions while the bucket cannot be looked up.
pub(super) type AccessMap = BTreeMap<BucketId, BTreeMap<String, Permissions>>;

/// A local alias, and the name of the request that it comes from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RecordedAlias {
    pub id: BucketId,
    pub source: String,
    pub alias: String,
}

impl RecordedAlias {
    /// Names it among the absences. The space sets it apart from key ids and global aliases.
    pub(super) fn name(&self) -> String {
        format!("{} {}", self.alias, self.id)
    }

    pub(super) fn is_on(&self, key: &KeyInfo) -> bool {
        key.resolve_alias(&self.alias) == Some(&self.id)
    }
}

/// Everything that an object gave to its keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ManagedAccess {
    pub buckets: AccessMap,
    pub all_buckets: Permissions,
    pub aliases: BTreeSet<RecordedAlias>,
}

impl ManagedAccess {
    fn of(status: &GarageKeyStatus) -> Self {
        let mut buckets = AccessMap::new();
        for entry in status.managed_permissions.iter().flatten() {
            if let Some(id) = BucketId::parse(&entry.bucket_id) {
                let permissions = Permissions::new(entry.read, entry.write, entry.owner);
                buckets
                    .entry(id)
                    .or_default()
                    .insert(entry.bucket.clone(), permissions);
            }
        }
        let aliases = status.managed_aliases.iter().flatten().filter_map(|entry| {
            Some(RecordedAlias {
                id: BucketId::parse(&entry.bucket_id)?,
                source: entry.bucket.clone(),
                alias: entry.alias.clone(),
            })
        });
        let all = status.managed_all_buckets.unwrap_or_default();
        Self {
            buckets,
            all_buckets: Permissions::from_fields(all.read, all.write, all.owner),
            aliases: aliases.collect(),
        }
    }
}

/// The records of earlier runs. [`GarageKeyStatus`] documents the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct KeyRecord {
    pub current: Option<KeyId>,
    pub created_at: Option<Timestamp>,
    pub previous: Option<KeyId>,
    pub replaced_at: Option<Timestamp>,
    pub overlap_ends_at: Option<Timestamp>,
    pub import_proof: Option<String>,
    pub rotation_request: Option<String>,
    pub sweep_after: Option<Timestamp>,
    pub managed: ManagedAccess,
}

impl KeyRecord {
    /// Reads a status. A malformed id counts as absent.
    pub(super) fn of(status: Option<&GarageKeyStatus>) -> Self {
        let Some(status) = status else {
            return Self::default();
        };
        let id = |text: &Option<String>| text.as_deref().and_then(KeyId::parse);
        let time = |time: &Option<Time>| time.as_ref().map(|time| time.0);
        Self {
            current: id(&status.access_key_id),
            created_at: time(&status.created_at),
            previous: id(&status.previous_access_key_id),
            replaced_at: time(&status.replaced_at),
            overlap_ends_at: time(&status.overlap_ends_at),
            import_proof: status.import_proof.clone(),
            rotation_request: status.rotation_request.clone(),
            sweep_after: time(&status.sweep_after),
            managed: ManagedAccess::of(status),
        }
    }

    /// Returns the current and the previous key.
    pub(super) fn keys(&self) -> impl Iterator<Item = &KeyId> {
        self.current.iter().chain(&self.previous)
    }

    /// Returns the record with another previous key, whose overlap has not started.
    pub(super) fn with_previous(&self, previous: Option<KeyId>) -> Self {
        Self {
            previous,
            replaced_at: None,
            overlap_ends_at: None,
            ..self.clone()
        }
    }

    /// Builds a merge patch of the status.
    pub(super) fn to_patch(&self) -> Value {
        let ManagedAccess {
            buckets,
            all_buckets,
            aliases,
        } = &self.managed;
        let managed = buckets.iter().flat_map(|(id, names)| {
            names.iter().map(move |(name, permissions)| ManagedPermission {
                bucket_id: id.to_string(),
                bucket: name.clone(),
                read: permissions.read,
                write: permissions.write,
                owner: permissions.owner,
            })
        });
        let managed_aliases = aliases.iter().map(|recorded| ManagedAlias {
            bucket_id: recorded.id.to_string(),
            bucket: recorded.source.clone(),
            alias: recorded.alias.clone(),
        });
        json!({
            "accessKeyId": self.current.as_ref().map(KeyId::as_str),
            "createdAt": self.created_at.map(Time),
            "previousAccessKeyId": self.previous.as_ref().map(KeyId::as_str),
            "replacedAt": self.replaced_at.map(Time),
            "overlapEndsAt": self.overlap_ends_at.map(Time),
            "importProof": self.import_proof,
            "rotationRequest": self.rotation_request,
            "sweepAfter": self.sweep_after.map(Time),
            "managedPermissions": (!buckets.is_empty()).then(|| managed.collect::<Vec<_>>()),
            "managedAllBuckets": (*all_buckets != Permissions::NONE).then_some(all_buckets),
            "managedAliases": (!aliases.is_empty()).then(|| managed_aliases.collect::<Vec<_>>()),
        })
    }
}
