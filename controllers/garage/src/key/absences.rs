//! Remembers since when Garage denies a key or an alias, and since when a permission on all buckets is no longer wanted. A
//! restart forgets this, and so only prolongs the doubt.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::{record::KeyRecord, step::KeyObservations};
use crate::admin::Permissions;

/// The time between two answers that make an absence credible. A node that is behind catches up within it.
const CONFIRMATION: SignedDuration = SignedDuration::from_secs(20);

/// The keys and aliases that the last run of one object did not find.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Absences {
    /// The first of the uninterrupted denials, by key id, global alias or name of a local alias. `None`: this process deleted the key.
    since: BTreeMap<String, Option<Timestamp>>,
    /// The recorded permissions on all buckets that the spec has dropped, and the first run that saw exactly these.
    withdrawn: Option<(Permissions, Timestamp)>,
    /// The denials came from a Garage that has none of the object's buckets.
    pub is_unwitnessed: bool,
    /// The start of the run that reads or wrote this value.
    pub now: Timestamp,
}

impl Absences {
    pub(super) fn is_deleted(&self, name: &str) -> bool {
        self.since.get(name) == Some(&None)
    }

    pub(super) fn has_lasted(&self, name: &str, duration: SignedDuration) -> bool {
        let since = self.since.get(name);
        since.is_some_and(|since| since.is_none_or(|since| self.now.duration_since(since) >= duration))
    }

    pub(super) fn is_confirmed(&self, name: &str) -> bool {
        self.has_lasted(name, CONFIRMATION)
    }

    /// Whether an absence waits for its second answer.
    pub(super) fn is_open(&self) -> bool {
        let is_withdrawing = |(permissions, _)| !self.is_withdrawal_visible(permissions);
        self.since.keys().any(|name| !self.is_confirmed(name)) || self.withdrawn.is_some_and(is_withdrawing)
    }

    /// Whether every node shows each bucket on which the key got these permissions of `spec.allBuckets`.
    pub(super) fn is_withdrawal_visible(&self, permissions: Permissions) -> bool {
        self.withdrawn.is_some_and(|(withdrawn, since)| {
            withdrawn == permissions && self.now.duration_since(since) >= CONFIRMATION
        })
    }

    /// Takes in the recorded permissions on all buckets that a run did not want.
    pub(super) fn withdraw(&mut self, permissions: Permissions) {
        if self
            .withdrawn
            .is_none_or(|(withdrawn, _)| withdrawn != permissions)
        {
            self.withdrawn = (permissions != Permissions::NONE).then_some((permissions, self.now));
        }
    }

    /// Takes in the answers of a run. A run that failed may not have asked about every name.
    pub(super) fn update(&mut self, record: &KeyRecord, observed: &KeyObservations, is_complete: bool) {
        let is_unwitnessed = !observed.witnesses.is_empty() && !observed.witnesses.values().any(|is| *is);
        if self.is_unwitnessed && observed.witnesses.values().any(|is| *is) {
            // Another Garage answers now.
            self.since.retain(|_, since| since.is_none());
        }
        if is_complete || !observed.witnesses.is_empty() {
            self.is_unwitnessed = is_unwitnessed;
        }
        let keys = observed.keys.iter().map(|(id, key)| (id.as_str(), key.is_some()));
        let aliases = observed.aliases.iter();
        let shown: Vec<_> = record
            .keys()
            .filter_map(|id| observed.keys.get(id)?.as_ref())
            .collect();
        let recorded = record.managed.aliases.iter().filter(|_| !shown.is_empty());
        let local: Vec<_> = recorded
            .map(|one| (one.name(), shown.iter().any(|key| one.is_on(key))))
            .collect();
        let answers: BTreeMap<_, _> = keys
            .chain(aliases.map(|(alias, id)| (alias.as_str(), id.is_some())))
            .chain(local.iter().map(|(name, exists)| (name.as_str(), *exists)))
            .collect();
        self.since
            .retain(|name, _| answers.get(name.as_str()).map_or(!is_complete, |exists| !exists));
        for (name, _) in answers.into_iter().filter(|(_, exists)| !exists) {
            self.since.entry(name.to_owned()).or_insert(Some(self.now));
        }
        self.since
            .extend(observed.deleted.iter().map(|id| (id.to_string(), None)));
    }
}
