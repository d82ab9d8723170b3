//! Moves the buckets that a key created through S3 to the key that replaces it. Pure.
//!
//! Garage gives such a bucket no global alias. Its only name is a local alias of its creator, who also owns it.

use super::{
    inputs::WantedKey,
    problem::KeyReason,
    record::KeyRecord,
    step::{Decided, KeyObservations, KeyStep},
};
use crate::admin::{KeyBucket, KeyInfo, KeyRequest, Permissions};

/// Returns the buckets that a key may have created, each with its local aliases that no object asks for.
pub(super) fn list_created<'a>(
    wanted: &WantedKey,
    record: &KeyRecord,
    key: &'a KeyInfo,
) -> Vec<(&'a KeyBucket, Vec<&'a String>)> {
    // `createBucket` may have been removed since.
    let candidates = key
        .buckets
        .iter()
        .filter(|bucket| wanted.settings.create_bucket || bucket.permissions.owner);
    let is_managed = |alias: &String| record.managed.aliases.iter().any(|one| one.alias == *alias);
    let list_own = |bucket: &'a KeyBucket| {
        bucket
            .local_aliases
            .iter()
            .filter(|alias| !is_managed(alias))
            .collect::<Vec<_>>()
    };
    let named = candidates.map(|bucket| (bucket, list_own(bucket)));
    named.filter(|(_, aliases)| !aliases.is_empty()).collect()
}

/// Gives the current key the names of these buckets, and the permissions of the previous key on them.
pub(super) fn carry_created(
    wanted: &WantedKey,
    record: &KeyRecord,
    observed: &KeyObservations,
    [current, previous]: [&KeyInfo; 2],
) -> Decided {
    let id = || current.access_key_id.clone();
    for (bucket, aliases) in list_created(wanted, record, previous) {
        let refuse = |why: &str| {
            let message = format!(
                "the new key cannot get the bucket {} of the old key, so both keys stay: {why}",
                bucket.id
            );
            Err(KeyStep::refuse(KeyReason::ReconcileFailed.because(message)))
        };
        if observed.missing_buckets.contains(&bucket.id) {
            return refuse("Garage lists the bucket and denies it too");
        }
        let lacking = bucket.permissions - current.permissions_on(&bucket.id);
        // On a bucket that an object names, that object decides the permissions.
        if lacking != Permissions::NONE && !record.managed.buckets.contains_key(&bucket.id) {
            return Err(KeyStep::Send(KeyRequest::Allow(id(), bucket.id.clone(), lacking)));
        }
        for alias in aliases {
            // Both keys created a bucket of this name during the overlap.
            let is_taken = current
                .resolve_alias(alias)
                .is_some_and(|other| *other != bucket.id);
            let alias = match is_taken {
                true => format!("bucket-{:.16}", bucket.id.as_str()),
                false => alias.clone(),
            };
            if observed.failed_aliases.contains(&alias) || observed.refused_aliases.contains(&alias) {
                return refuse(
                    "Garage refuses the local alias; check that the admin token may call AddBucketAlias",
                );
            }
            if current.resolve_alias(&alias) != Some(&bucket.id) {
                return Err(KeyStep::Send(KeyRequest::AddAlias(
                    id(),
                    bucket.id.clone(),
                    alias,
                )));
            }
        }
    }
    Ok(())
}
