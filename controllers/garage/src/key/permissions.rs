//! Compares the permissions of keys with the spec. Pure. A permission is recorded before it is given, and stays recorded
//! until it is revoked.

use super::{
    inputs::{BucketLocator, WantedAccess, WantedKey},
    problem::{KeyProblem, KeyReason},
    record::{AccessMap, BucketAccess, KeyRecord},
    step::{Decided, KeyObservations, KeyStep},
};
use crate::admin::{BucketId, KeyInfo, KeyRequest, Permissions};

fn find_permissions(map: &AccessMap, id: &BucketId) -> Permissions {
    map.get(id).map_or(Permissions::NONE, |access| access.permissions)
}

fn add_access(map: &mut AccessMap, id: &BucketId, bucket: &str, permissions: Permissions) {
    let permissions = permissions | find_permissions(map, id);
    map.insert(
        id.clone(),
        BucketAccess {
            bucket: bucket.to_owned(),
            permissions,
        },
    );
}

/// Returns the recorded permissions that these entries still ask for.
pub(super) fn keep_recorded<'a>(
    record: &KeyRecord,
    entries: impl Iterator<Item = &'a WantedAccess>,
) -> AccessMap {
    let mut kept = AccessMap::new();
    for entry in entries {
        for (id, access) in &record.managed {
            if access.bucket == entry.bucket || entry.locator == BucketLocator::Id(id.clone()) {
                add_access(
                    &mut kept,
                    id,
                    &entry.bucket,
                    access.permissions & entry.permissions,
                );
            }
        }
    }
    kept
}

/// Revokes the permissions beyond `kept`. A key of this object keeps nothing else on a managed bucket; any other key
/// loses only the recorded permissions.
pub(super) fn revoke_surplus(
    wanted: &WantedKey,
    record: &KeyRecord,
    key: &KeyInfo,
    kept: &AccessMap,
) -> Decided {
    for bucket in &key.buckets {
        let is_managed = kept.contains_key(&bucket.id) || record.managed.contains_key(&bucket.id);
        let revocable = match wanted.owns(&key.name) && is_managed {
            true => Permissions::ALL,
            false => find_permissions(&record.managed, &bucket.id),
        };
        let surplus = (bucket.permissions & revocable) - find_permissions(kept, &bucket.id);
        if surplus != Permissions::NONE {
            let request = KeyRequest::Deny(key.access_key_id.clone(), bucket.id.clone(), surplus);
            return Err(KeyStep::Send(request));
        }
    }
    Ok(())
}

pub(super) fn persist_managed(record: &KeyRecord, mut managed: AccessMap) -> Decided {
    managed.retain(|_, access| access.permissions != Permissions::NONE);
    match managed == record.managed {
        true => Ok(()),
        false => Err(KeyStep::persist(KeyRecord {
            managed,
            ..record.clone()
        })),
    }
}

/// Returns the wanted permissions by bucket id, and the first bucket that Garage lacks.
fn locate_buckets(
    wanted: &WantedKey,
    observed: &KeyObservations,
) -> Decided<(AccessMap, Option<KeyProblem>)> {
    let (mut located, mut missing) = (AccessMap::new(), None);
    for entry in &wanted.access {
        let id = match &entry.locator {
            BucketLocator::Held => continue,
            BucketLocator::Id(id) => Some(id),
            BucketLocator::Alias(alias) => {
                let found = observed.aliases.get(alias);
                found.ok_or_else(|| KeyStep::FindBucket(alias.clone()))?.as_ref()
            }
        };
        if let Some(id) = id {
            add_access(&mut located, id, &entry.bucket, entry.permissions);
        }
        if missing.is_none() && id.is_none_or(|id| observed.missing_buckets.contains(id)) {
            missing = Some(KeyReason::BucketNotFound.because(format!(
                "spec.bucketPermissions: Garage has no bucket {}; create the bucket or correct the entry",
                entry.bucket
            )));
        }
    }
    Ok((located, missing))
}

/// Gives the keys, the current one first, the wanted permissions. Returns the first bucket that Garage lacks.
pub(super) fn align_permissions(
    wanted: &WantedKey,
    record: &KeyRecord,
    observed: &KeyObservations,
    keys: &[&KeyInfo],
) -> Decided<Option<KeyProblem>> {
    let (located, missing) = locate_buckets(wanted, observed)?;
    let held = wanted
        .access
        .iter()
        .filter(|entry| entry.locator == BucketLocator::Held);
    let held = keep_recorded(record, held);
    let (mut kept, mut managed) = (held.clone(), held.clone());
    for (id, BucketAccess { bucket, permissions }) in &located {
        add_access(&mut kept, id, bucket, *permissions);
        // The earlier permissions of a key without our marker belong to its creator.
        let foreign = keys.iter().find(|key| !wanted.owns(&key.name));
        let earlier = foreign.map_or(Permissions::NONE, |key| key.permissions_on(id));
        let earlier = earlier - find_permissions(&record.managed, id);
        add_access(&mut managed, id, bucket, *permissions - earlier);
    }
    for key in keys {
        revoke_surplus(wanted, record, key, &kept)?;
    }
    persist_managed(record, managed)?;
    let mut given = located;
    // A rotation may have stopped halfway. The record proves nothing, so only what the previous key has moves over.
    if let [current, previous] = keys
        && wanted.owns(&current.name)
    {
        for (id, access) in &held {
            add_access(
                &mut given,
                id,
                &access.bucket,
                access.permissions & previous.permissions_on(id),
            );
        }
    }
    for key in keys {
        for (id, access) in &given {
            let lacking = access.permissions - key.permissions_on(id);
            if lacking != Permissions::NONE && !observed.missing_buckets.contains(id) {
                return Err(KeyStep::Send(KeyRequest::Allow(
                    key.access_key_id.clone(),
                    id.clone(),
                    lacking,
                )));
            }
        }
    }
    Ok(missing)
}
