//! Compares the local aliases of keys with the requests of buckets. Pure. An alias is recorded before it is given, and no
//! alias without a record is removed.

use std::collections::{BTreeMap, BTreeSet};

use routewright_crds::access::ServedRequest;

use super::{
    inputs::{WantedKey, WantedRequest},
    record::{KeyRecord, RecordedAlias},
    step::{Decided, KeyObservations, KeyStep},
};
use crate::admin::{KeyInfo, KeyRequest};

fn is_requested(wanted: &WantedRequest, recorded: &RecordedAlias) -> bool {
    wanted.request.aliases.contains(&recorded.alias)
        && match &wanted.id {
            Some(id) => *id == recorded.id,
            None => wanted.name_source() == recorded.source,
        }
}

/// Returns the recorded aliases that a bucket still asks for.
pub(super) fn keep_aliases(wanted: &WantedKey, record: &KeyRecord) -> BTreeSet<RecordedAlias> {
    let is_kept = |recorded: &&RecordedAlias| wanted.requests.iter().any(|one| is_requested(one, recorded));
    record.managed.aliases.iter().filter(is_kept).cloned().collect()
}

/// Removes the recorded aliases beyond `kept`.
pub(super) fn remove_surplus_aliases(
    record: &KeyRecord,
    key: &KeyInfo,
    kept: &BTreeSet<RecordedAlias>,
) -> Decided {
    let mut surplus = record.managed.aliases.difference(kept);
    match surplus.find(|recorded| recorded.is_on(key)) {
        Some(RecordedAlias { id, alias, .. }) => Err(KeyStep::Send(KeyRequest::RemoveAlias(
            key.access_key_id.clone(),
            id.clone(),
            alias.clone(),
        ))),
        None => Ok(()),
    }
}

/// Lists the recorded aliases that Garage has not denied for a while. A node that is behind can neither show nor remove a new
/// alias. It also still shows a removed one, and a rotation would carry an alias without a record to the new key.
pub(super) fn list_doubtful_aliases(wanted: &WantedKey, record: &KeyRecord) -> Vec<RecordedAlias> {
    let recorded = record.managed.aliases.iter().filter(|_| record.current.is_some());
    let doubtful = recorded.filter(|recorded| !wanted.absences.is_confirmed(&recorded.name()));
    doubtful.cloned().collect()
}

/// Returns the aliases that a key lacks, by name. A bucket that has an alias keeps it; otherwise the oldest bucket wins.
pub(super) fn find_lacking_aliases(
    wanted: &WantedKey,
    record: &KeyRecord,
    keys: &[&KeyInfo],
) -> BTreeMap<String, RecordedAlias> {
    let mut lacking = BTreeMap::new();
    for one in &wanted.requests {
        for alias in &one.request.aliases {
            let holder = keys.iter().find_map(|key| key.resolve_alias(alias));
            let id = match (&one.id, holder) {
                (Some(id), _) if holder.is_none_or(|holder| holder == id) => id,
                // A held alias moves from the previous key to the current one. The record alone proves nothing.
                (None, Some(holder)) => holder,
                _ => continue,
            };
            let candidate = RecordedAlias {
                id: id.clone(),
                source: one.name_source(),
                alias: alias.clone(),
            };
            if (one.id.is_some() || record.managed.aliases.contains(&candidate))
                && keys.iter().any(|key| key.resolve_alias(alias).is_none())
            {
                lacking.entry(alias.clone()).or_insert(candidate);
            }
        }
    }
    lacking
}

/// Lists the requested aliases that a key has. After a restore, they may lack a record.
pub(super) fn list_present_aliases(wanted: &WantedKey, key: &KeyInfo) -> Vec<RecordedAlias> {
    let mut present = Vec::new();
    for one in &wanted.requests {
        let Some(id) = &one.id else { continue };
        let aliases = one.request.aliases.iter();
        present.extend(
            aliases
                .filter(|alias| key.resolve_alias(alias) == Some(id))
                .map(|alias| RecordedAlias {
                    id: id.clone(),
                    source: one.name_source(),
                    alias: alias.clone(),
                }),
        );
    }
    present
}

/// Gives the keys the aliases that [`find_lacking_aliases`] returned, once they are recorded.
pub(super) fn add_aliases(
    lacking: &BTreeMap<String, RecordedAlias>,
    observed: &KeyObservations,
    keys: &[&KeyInfo],
) -> Decided {
    for RecordedAlias { id, alias, .. } in lacking.values() {
        if !observed.missing_buckets.contains(id)
            && !observed.refused_aliases.contains(alias)
            && !observed.failed_aliases.contains(alias)
            && let Some(key) = keys.iter().find(|key| key.resolve_alias(alias).is_none())
        {
            let request = KeyRequest::AddAlias(key.access_key_id.clone(), id.clone(), alias.clone());
            return Err(KeyStep::Send(request));
        }
    }
    Ok(())
}

/// Returns the requests that are in effect on an aligned key.
pub(super) fn confirm_requests(
    wanted: &WantedKey,
    observed: &KeyObservations,
    key: &KeyInfo,
) -> Vec<ServedRequest> {
    let confirm = |WantedRequest { bucket, id, request }: &WantedRequest| {
        let id = id.as_ref().filter(|id| !observed.missing_buckets.contains(id))?;
        let has_failed =
            |alias: &String| observed.failed_aliases.contains(alias) && key.resolve_alias(alias).is_none();
        if request.aliases.iter().any(has_failed) {
            return None;
        }
        let taken = request
            .aliases
            .iter()
            .find(|alias| key.resolve_alias(alias) != Some(id));
        Some(request.confirm(bucket, id.as_str(), taken.cloned()))
    };
    wanted.requests.iter().filter_map(confirm).collect()
}
