//! The part of a key's status that a run writes before it acts. Proves nothing: a user may have edited the status.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use routewright_crds::{GarageKeyStatus, key::ManagedPermission};
use serde_json::{Value, json};

use crate::admin::{BucketId, KeyId, Permissions};

/// Permissions on one bucket, and the spec's name for that bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BucketAccess {
    pub bucket: String,
    pub permissions: Permissions,
}

pub(super) type AccessMap = BTreeMap<BucketId, BucketAccess>;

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
    pub managed: AccessMap,
}

impl KeyRecord {
    /// Reads a status. A malformed id counts as absent.
    pub(super) fn of(status: Option<&GarageKeyStatus>) -> Self {
        let Some(status) = status else {
            return Self::default();
        };
        let id = |text: &Option<String>| text.as_deref().and_then(KeyId::parse);
        let time = |time: &Option<Time>| time.as_ref().map(|time| time.0);
        let managed = status.managed_permissions.iter().flatten().filter_map(|entry| {
            let permissions = Permissions::new(entry.read, entry.write, entry.owner);
            let access = BucketAccess {
                bucket: entry.bucket.clone(),
                permissions,
            };
            Some((BucketId::parse(&entry.bucket_id)?, access))
        });
        Self {
            current: id(&status.access_key_id),
            created_at: time(&status.created_at),
            previous: id(&status.previous_access_key_id),
            replaced_at: time(&status.replaced_at),
            overlap_ends_at: time(&status.overlap_ends_at),
            import_proof: status.import_proof.clone(),
            rotation_request: status.rotation_request.clone(),
            sweep_after: time(&status.sweep_after),
            managed: managed.collect(),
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
        let managed = self.managed.iter().map(|(id, access)| ManagedPermission {
            bucket_id: id.to_string(),
            bucket: access.bucket.clone(),
            read: access.permissions.read,
            write: access.permissions.write,
            owner: access.permissions.owner,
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
            "managedPermissions": (!self.managed.is_empty()).then(|| managed.collect::<Vec<_>>()),
        })
    }
}
