//! Compares the permissions of keys with the spec. Pure. A permission is recorded before it is given, and stays recorded
//! until it is revoked.

use std::collections::BTreeMap;

use super::{
    aliases::{
        add_aliases, find_lacking_aliases, keep_aliases, list_doubtful_aliases, list_present_aliases,
        remove_surplus_aliases,
    },
    inputs::{BucketLocator, REQUEST_PREFIX, WantedAccess, WantedKey},
    problem::{KeyProblem, KeyReason},
    record::{AccessMap, KeyRecord, ManagedAccess},
    step::{Decided, KeyObservations, KeyStep},
};
use crate::admin::{BucketId, KeyId, KeyInfo, KeyRequest, Permissions};

/// The most buckets for `spec.allBuckets`. Garage lists them all in each answer about the key, and that answer has a limit.
const MOST_BUCKETS: usize = 2000;

fn find_permissions(map: &AccessMap, id: &BucketId) -> Permissions {
    let named = map.get(id).into_iter().flat_map(BTreeMap::values);
    named.fold(Permissions::NONE, |all, one| all | *one)
}

pub(super) fn add_access(map: &mut AccessMap, id: &BucketId, bucket: &str, permissions: Permissions) {
    let named = map
        .entry(id.clone())
        .or_default()
        .entry(bucket.to_owned())
        .or_default();
    *named = *named | permissions;
}

fn list_access(map: &AccessMap) -> impl Iterator<Item = (&BucketId, &str, Permissions)> {
    map.iter().flat_map(|(id, names)| {
        names
            .iter()
            .map(move |(name, permissions)| (id, name.as_str(), *permissions))
    })
}

/// Returns the recorded permissions that these entries still ask for.
pub(super) fn keep_recorded<'a>(
    record: &KeyRecord,
    entries: impl Iterator<Item = &'a WantedAccess>,
) -> AccessMap {
    let (mut kept, recorded) = (AccessMap::new(), &record.managed.buckets);
    for entry in entries {
        for (id, names) in recorded {
            if names.contains_key(&entry.bucket)
                || matches!(&entry.locator, BucketLocator::Id(own) if own == id)
            {
                add_access(
                    &mut kept,
                    id,
                    &entry.bucket,
                    find_permissions(recorded, id) & entry.permissions,
                );
            }
        }
    }
    kept
}

/// Returns the part of the record that is still wanted and permitted. Needs no lookup.
pub(super) fn keep_wanted(wanted: &WantedKey, record: &KeyRecord) -> ManagedAccess {
    ManagedAccess {
        buckets: keep_recorded(record, wanted.access.iter()),
        all_buckets: record.managed.all_buckets & wanted.all_buckets,
        aliases: keep_aliases(wanted, record),
    }
}

/// Revokes the permissions beyond `kept`. A key of this object keeps nothing else on a named bucket; on any other bucket,
/// and for any other key, only the recorded permissions go.
pub(super) fn revoke_surplus(
    wanted: &WantedKey,
    record: &KeyRecord,
    observed: &KeyObservations,
    key: &KeyInfo,
    kept: &ManagedAccess,
) -> Decided {
    let (managed, is_own) = (&record.managed, wanted.owns(&key.name));
    for bucket in &key.buckets {
        let is_named = kept.buckets.contains_key(&bucket.id) || managed.buckets.contains_key(&bucket.id);
        let revocable = match (is_own, is_named) {
            (true, true) => Permissions::ALL - kept.all_buckets,
            (true, false) => managed.all_buckets - kept.all_buckets,
            (false, _) => find_permissions(&managed.buckets, &bucket.id),
        };
        let surplus = (bucket.permissions & revocable) - find_permissions(&kept.buckets, &bucket.id);
        if surplus != Permissions::NONE {
            let request = KeyRequest::Deny(key.access_key_id.clone(), bucket.id.clone(), surplus);
            return Err(KeyStep::Send(request));
        }
    }
    // A node that is behind may not show a permission yet. Its record goes only after a revocation.
    for id in managed.buckets.keys() {
        let denied = observed.denied.get(&(key.access_key_id.clone(), id.clone()));
        let unseen = find_permissions(&managed.buckets, id)
            - find_permissions(&kept.buckets, id)
            - kept.all_buckets
            - denied.copied().unwrap_or_default();
        if unseen != Permissions::NONE {
            return Err(KeyStep::Send(KeyRequest::Deny(
                key.access_key_id.clone(),
                id.clone(),
                unseen,
            )));
        }
    }
    Ok(())
}

/// Records `managed`, and keeps the record of each alias and each permission on all buckets that a node may not show yet.
pub(super) fn persist_managed(wanted: &WantedKey, record: &KeyRecord, mut managed: ManagedAccess) -> Decided {
    managed.aliases.extend(list_doubtful_aliases(wanted, record));
    let withdrawn = record.managed.all_buckets - wanted.all_buckets;
    if record.current.is_some() && !wanted.absences.is_withdrawal_visible(withdrawn) {
        managed.all_buckets = managed.all_buckets | withdrawn;
    }
    managed.buckets.retain(|_, names| {
        names.retain(|_, permissions| *permissions != Permissions::NONE);
        !names.is_empty()
    });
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
        if missing.is_none()
            && !entry.is_requested
            && id.is_none_or(|id| observed.missing_buckets.contains(id))
        {
            missing = Some(KeyReason::BucketNotFound.because(format!(
                "spec.bucketPermissions: Garage has no bucket {}; create the bucket or correct the entry",
                entry.bucket
            )));
        }
    }
    Ok((located, missing))
}

/// Gives the keys, the current one first, the wanted permissions and aliases. Returns the first part of the key's own spec
/// that Garage cannot fulfil. `expects_buckets`: what buckets ask for is recorded even if a foreign key has it already.
pub(super) fn align_access(
    wanted: &WantedKey,
    record: &KeyRecord,
    observed: &KeyObservations,
    keys: &[&KeyInfo],
    expects_buckets: bool,
) -> Decided<Option<KeyProblem>> {
    let (located, missing) = locate_buckets(wanted, observed)?;
    let held = wanted.access.iter().filter(|entry| match &entry.locator {
        BucketLocator::Held => true,
        BucketLocator::Id(_) => false,
        BucketLocator::Alias(alias) => {
            observed.aliases.get(alias) == Some(&None) && !wanted.absences.is_confirmed(alias)
        }
    });
    let held = keep_recorded(record, held);
    let foreign = keys.iter().find(|key| !wanted.owns(&key.name));
    let mut kept = ManagedAccess {
        buckets: held.clone(),
        all_buckets: foreign.map_or(wanted.all_buckets, |_| Permissions::NONE),
        aliases: keep_aliases(wanted, record),
    };
    let mut managed = kept.clone();
    for (id, name, permissions) in list_access(&located) {
        add_access(&mut kept.buckets, id, name, permissions);
        // The earlier permissions of a key without our marker belong to its creator.
        let foreign = foreign.filter(|_| !(expects_buckets && name.starts_with(REQUEST_PREFIX)));
        let earlier = foreign.map_or(Permissions::NONE, |key| key.permissions_on(id));
        let earlier = earlier - find_permissions(&record.managed.buckets, id);
        add_access(&mut managed.buckets, id, name, permissions - earlier);
    }
    for key in keys {
        revoke_surplus(wanted, record, observed, key, &kept)?;
    }
    for key in keys {
        remove_surplus_aliases(record, key, &kept.aliases)?;
    }
    let aliases = find_lacking_aliases(wanted, record, keys);
    managed.aliases.extend(aliases.values().cloned());
    if let Some(current) = keys.first().filter(|_| foreign.is_none() || expects_buckets) {
        managed.aliases.extend(list_present_aliases(wanted, current));
    }
    // A previous key that Garage denied only once may still need the revocations.
    let is_in_doubt =
        |id: &KeyId| observed.keys.get(id) == Some(&None) && !wanted.absences.is_confirmed(id.as_str());
    if record.previous.as_ref().is_some_and(is_in_doubt) {
        for (id, name, permissions) in list_access(&record.managed.buckets) {
            add_access(&mut managed.buckets, id, name, permissions);
        }
        managed.all_buckets = managed.all_buckets | record.managed.all_buckets;
    }
    persist_managed(wanted, record, managed)?;
    let mut given = located;
    // A rotation may have stopped halfway. The record proves nothing, so only what the previous key has moves over.
    if let [current, previous] = keys
        && wanted.owns(&current.name)
    {
        for (id, name, permissions) in list_access(&held) {
            add_access(&mut given, id, name, permissions & previous.permissions_on(id));
        }
    }
    allow_lacking(
        given.keys().map(|id| (id, find_permissions(&given, id))),
        observed,
        keys,
    )?;
    add_aliases(&aliases, observed, keys)?;
    Ok(missing.or(allow_everywhere(wanted, observed, keys)?))
}

fn allow_lacking<'a>(
    given: impl Iterator<Item = (&'a BucketId, Permissions)> + Clone,
    observed: &KeyObservations,
    keys: &[&KeyInfo],
) -> Decided {
    for key in keys {
        let present: BTreeMap<_, _> = key
            .buckets
            .iter()
            .map(|bucket| (&bucket.id, bucket.permissions))
            .collect();
        for (id, permissions) in given.clone() {
            let lacking = permissions - present.get(id).copied().unwrap_or_default();
            if lacking != Permissions::NONE && !observed.missing_buckets.contains(id) {
                let request = KeyRequest::Allow(key.access_key_id.clone(), id.clone(), lacking);
                return Err(KeyStep::Send(request));
            }
        }
    }
    Ok(())
}

/// Gives the permissions of `spec.allBuckets`. Returns the reason if it must not.
fn allow_everywhere(
    wanted: &WantedKey,
    observed: &KeyObservations,
    keys: &[&KeyInfo],
) -> Decided<Option<KeyProblem>> {
    if wanted.all_buckets == Permissions::NONE || keys.is_empty() {
        return Ok(None);
    }
    let refuse = |why: &str| {
        let message = format!(
            "spec.allBuckets: {why}; remove the field and list the buckets in spec.bucketPermissions"
        );
        Ok(Some(KeyReason::Unsupported.because(message)))
    };
    // One record for all buckets could not tell the earlier permissions of such a key from the added ones.
    if keys.iter().any(|key| !wanted.owns(&key.name)) {
        return refuse("does not apply to a key that existed before its import");
    }
    let buckets = observed
        .buckets
        .as_ref()
        .ok_or(KeyStep::Send(KeyRequest::ListBuckets))?;
    let why = match buckets {
        Ok(buckets) if buckets.len() <= MOST_BUCKETS => {
            let given = buckets.iter().map(|bucket| (&bucket.id, wanted.all_buckets));
            return allow_lacking(given, observed, keys).map(|()| None);
        }
        Ok(_) => format!("Garage has more than {MOST_BUCKETS} buckets, so the key gets no further one"),
        Err(error) => format!("the key gets no further bucket until this call succeeds: {error}"),
    };
    // The clients must not lose their buckets in a rotation.
    if let [current, previous] = keys {
        let buckets = previous.buckets.iter();
        let carried = buckets.map(|bucket| (&bucket.id, bucket.permissions & wanted.all_buckets));
        allow_lacking(carried, observed, &[*current])?;
    }
    refuse(&why)
}
