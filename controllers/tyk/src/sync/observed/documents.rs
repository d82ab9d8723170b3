//! The documents of one Tyk: their state, their route and their host and path. Only digests are kept, never a document.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use tokio::time::Instant;

use crate::{
    client::TykError,
    objects::Key,
    sync::{
        SyncSettings,
        desired::Entry,
        document::{PackedApi, Placement, WantedVersion},
    },
    translate::Owner,
    verdict::{Mode, share_data_plane},
};

/// After this many edits in Tyk, checks compare only the mark of a document.
const MAX_EDITS: u8 = 3;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum DocumentState {
    /// Served as written; holds the digest of Tyk's answer.
    Served(u128),
    /// Assumed to be written, not read yet.
    Trusted,
    /// Must be read before anything else. `lost`: Tyk served the document once, and then it drifted.
    Unsure { lost: bool },
    /// Part of the running batch.
    Touched { lost: bool },
    /// Accepted and not served.
    NotLoaded,
    /// Served under another path.
    Renamed(Box<Renaming>),
    /// Its removal failed, so it may still hold its host and path.
    NotRemoved,
    /// Known to be gone.
    Gone,
    /// A list showed the document, and it has not been read.
    Found,
}

/// The path that Tyk gave a document, and the back-off of the writes that try to get the wanted one.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Renaming {
    pub(crate) path: String,
    pub(crate) attempts: u32,
    pub(crate) again: Instant,
}

/// The version of a document that Tyk served before a check missed it or found it changed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastServed {
    /// The mark of that version.
    pub(crate) hash: u128,
    /// The digest of Tyk's answer; `None` if this process never read the document.
    pub(crate) digest: Option<u128>,
}

/// The record of one id. Only [`Documents`] changes a record.
#[derive(Clone, Debug)]
pub(crate) struct DocumentRecord {
    pub(crate) owner: Arc<Owner>,
    pub(crate) hash: u128,
    pub(crate) place: Placement,
    /// Set while drift is suspected.
    pub(crate) last_served: Option<Box<LastServed>>,
    /// A field that Tyk dropped from this version, and the time for the next write.
    pub(crate) dropped: Option<Box<(String, Instant)>>,
    /// The first of the consecutive checks that did not find the document.
    missed: Option<Instant>,
    pub(crate) nonce: u32,
    /// How often this version has drifted.
    edits: u8,
    /// This process has sent the document while Tyk lacked it.
    pub(crate) was_created: bool,
    pub(crate) state: DocumentState,
    /// Changes with the state, so that the answer to an older check is ignored.
    pub(crate) version: u64,
}

impl DocumentRecord {
    fn unread(owner: Arc<Owner>, state: DocumentState) -> Self {
        Self {
            owner,
            hash: 0,
            place: Placement::default(),
            last_served: None,
            dropped: None,
            missed: None,
            nonce: 0,
            edits: 0,
            was_created: false,
            state,
            version: 0,
        }
    }

    fn holds_place(&self) -> bool {
        use DocumentState::{NotLoaded, NotRemoved, Touched};
        self.is_served() || matches!(self.state, Touched { .. } | NotLoaded | NotRemoved)
    }

    /// Whether the document is known or trusted to be served.
    pub(crate) fn is_served(&self) -> bool {
        matches!(self.state, DocumentState::Served(_) | DocumentState::Trusted)
    }

    pub(crate) fn should_revert_edits(&self) -> bool {
        self.edits < MAX_EDITS
    }
}

/// The back-off of a document about which a call failed while Tyk answered other calls.
#[derive(Debug)]
struct DocumentFailure {
    /// The mark of the version that was to be written; `None` for a removal.
    hash: Option<u128>,
    error: TykError,
    attempts: u32,
    retry_at: Instant,
}

/// Ids by a key that several may share. Most keys have one id, so a set for each would waste memory.
#[derive(Debug, Default)]
struct IdIndex<K>(BTreeSet<(K, Arc<str>)>);

impl<K: Ord + Clone> IdIndex<K> {
    fn find(&self, key: K) -> impl Iterator<Item = &Arc<str>> {
        let later = self.0.range((key.clone(), Arc::default())..);
        later.map_while(move |(other, id)| (*other == key).then_some(id))
    }
}

#[derive(Debug, Default)]
pub(crate) struct Documents {
    /// Boxed, or each spare bucket would have the size of a record.
    records: HashMap<Arc<str>, Box<DocumentRecord>>,
    by_slot: IdIndex<u64>,
    /// The documents that name an id.
    by_target: IdIndex<Arc<str>>,
    failures: BTreeMap<Arc<str>, DocumentFailure>,
    version: u64,
}

impl Documents {
    pub(crate) fn get(&self, id: &str) -> Option<&DocumentRecord> {
        self.records.get(id).map(Box::as_ref)
    }

    pub(super) fn states(&self) -> impl Iterator<Item = &DocumentState> {
        self.records.values().map(|record| &record.state)
    }

    pub(crate) fn served_ids(&self) -> impl Iterator<Item = &Arc<str>> {
        let served = self.records.iter().filter(|(_, record)| record.is_served());
        served.map(|(id, _)| id)
    }

    pub(crate) fn belongs_to(&self, id: &str, route: &Key) -> bool {
        self.get(id).is_some_and(|record| record.owner.route == *route)
    }

    pub(crate) fn set_state(&mut self, id: &str, state: DocumentState) {
        self.version += 1;
        if let Some(record) = self.records.get_mut(id) {
            record.state = state;
            record.version = self.version;
        }
    }

    /// Records the version that an entry wants under an id.
    pub(crate) fn record_wanted(
        &mut self,
        api: &PackedApi,
        owner: &Arc<Owner>,
        wanted: WantedVersion,
        state: DocumentState,
    ) {
        let id = &api.id;
        self.version += 1;
        let old = self.records.get(id);
        let record = DocumentRecord {
            hash: wanted.hash,
            place: api.place.clone(),
            last_served: old.and_then(|old| old.last_served.clone()),
            nonce: wanted.nonce,
            edits: old
                .filter(|old| old.hash == wanted.hash)
                .map_or(0, |old| old.edits),
            was_created: old.is_some_and(|old| old.was_created),
            version: self.version,
            ..DocumentRecord::unread(Arc::clone(owner), state)
        };
        if let Some(old) = self.records.insert(Arc::clone(id), Box::new(record)) {
            self.leave_place(&old.place, id);
        }
        self.by_slot.0.insert((api.place.slot, Arc::clone(id)));
        let targets = api.place.targets.iter();
        self.by_target
            .0
            .extend(targets.map(|target| (Arc::clone(target), Arc::clone(id))));
    }

    /// Records an id of which only the owner is known, unless the id has a record.
    pub(crate) fn record_unread(&mut self, id: &Arc<str>, owner: &Arc<Owner>, state: DocumentState) {
        let record = || Box::new(DocumentRecord::unread(Arc::clone(owner), state));
        self.records.entry(Arc::clone(id)).or_insert_with(record);
    }

    /// Records the version that a batch found in Tyk.
    pub(crate) fn record_version(&mut self, id: &str, wanted: WantedVersion, state: DocumentState) {
        if let Some(record) = self.records.get_mut(id) {
            (record.hash, record.nonce) = (wanted.hash, wanted.nonce);
            if matches!(state, DocumentState::Served(_)) {
                (record.last_served, record.dropped) = (None, None);
            }
        }
        self.set_state(id, state);
    }

    pub(crate) fn record_creation(&mut self, id: &str) {
        if let Some(record) = self.records.get_mut(id) {
            record.was_created = true;
        }
    }

    pub(crate) fn record_dropped(&mut self, id: &str, field: &str, again: Instant) {
        if let Some(record) = self.records.get_mut(id) {
            record.dropped = Some(Box::new((field.to_owned(), again)));
        }
    }

    pub(super) fn record_checked(&mut self, id: &str, digest: u128) {
        if let Some(record) = self.records.get_mut(id) {
            record.missed = None;
        }
        self.set_state(id, DocumentState::Served(digest));
    }

    /// Returns since when checks have missed the document.
    pub(super) fn record_miss(&mut self, id: &str, now: Instant) -> Option<Instant> {
        Some(*self.records.get_mut(id)?.missed.get_or_insert(now))
    }

    /// Counts a drift and remembers the version that Tyk served before.
    pub(super) fn record_drift(&mut self, id: &str) {
        let Some(record) = self.records.get_mut(id) else {
            return;
        };
        record.edits = record.edits.saturating_add(1);
        record.missed = None;
        let hash = record.hash;
        record.last_served = match record.state {
            DocumentState::Served(digest) => Some(Box::new(LastServed {
                hash,
                digest: Some(digest),
            })),
            DocumentState::Trusted => Some(Box::new(LastServed { hash, digest: None })),
            _ => record.last_served.take(),
        };
    }

    /// Marks the documents that an interrupted batch touched as unsure. Returns whether there were any.
    pub(super) fn unsettle(&mut self) -> bool {
        let before = self.version;
        for record in self.records.values_mut() {
            if let DocumentState::Touched { lost } = record.state {
                self.version += 1;
                (record.state, record.version) = (DocumentState::Unsure { lost }, self.version);
            }
        }
        self.version != before
    }

    pub(super) fn remove(&mut self, id: &str) {
        self.clear_failure(id);
        if let Some((id, record)) = self.records.remove_entry(id) {
            self.leave_place(&record.place, &id);
        }
    }

    fn leave_place(&mut self, place: &Placement, id: &Arc<str>) {
        self.by_slot.0.remove(&(place.slot, Arc::clone(id)));
        for target in &place.targets {
            self.by_target.0.remove(&(Arc::clone(target), Arc::clone(id)));
        }
    }

    /// Returns the id and the route of each served document that names `target`.
    pub(crate) fn find_sources(&self, target: &Arc<str>) -> impl Iterator<Item = (&str, &Key)> {
        self.by_target.find(Arc::clone(target)).filter_map(|id| {
            let record = self.get(id).filter(|record| record.is_served())?;
            Some((&**id, &record.owner.route))
        })
    }

    /// Returns the id and the route of another API that holds the place and is not being removed.
    pub(crate) fn find_holder(
        &self,
        mode: Mode,
        id: &str,
        place: &Placement,
        is_leaving: impl Fn(&str) -> bool,
    ) -> Option<(Arc<str>, Key)> {
        self.by_slot.find(place.slot).find_map(|other| {
            let record = self.get(other)?;
            // A gateway renames the second API of a place, and the Dashboard does not show that. But behind a Dashboard, tags
            // may send the two APIs to different gateways.
            let collides = mode == Mode::OpenSource || share_data_plane(&record.place.planes, &place.planes);
            (&**other != id && collides && record.holds_place() && !is_leaving(other))
                .then(|| (Arc::clone(other), record.owner.route.clone()))
        })
    }

    /// Returns the routes whose documents wait for a slot, and ends the back-off of those that Tyk renamed.
    pub(super) fn free_slot(&mut self, slot: u64, now: Instant) -> BTreeSet<Key> {
        let mut waiting = BTreeSet::new();
        for other in self.by_slot.find(slot) {
            let Some(record) = self.records.get_mut(other) else {
                continue;
            };
            match &mut record.state {
                DocumentState::Renamed(renaming) => renaming.again = now,
                DocumentState::Unsure { .. } => {}
                _ => continue,
            }
            waiting.insert(record.owner.route.clone());
        }
        waiting
    }

    /// Records that a call about one document failed while Tyk answers other calls. The document then gets batches of its
    /// own, and backs off from the second failure on.
    pub(crate) fn record_failure(
        &mut self,
        id: &Arc<str>,
        hash: Option<u128>,
        error: &TykError,
        settings: &SyncSettings,
    ) {
        let attempts = self.failures.get(id).map_or(0, |failure| failure.attempts);
        let wait = match attempts {
            0 => Duration::ZERO,
            more => settings.retry_wait(more - 1),
        };
        let failure = DocumentFailure {
            hash,
            error: error.clone(),
            attempts: attempts.saturating_add(1),
            retry_at: Instant::now() + wait,
        };
        self.failures.insert(Arc::clone(id), failure);
    }

    pub(super) fn clear_failure(&mut self, id: &str) {
        self.failures.remove(id);
    }

    /// Returns the last error while this version of the document backs off.
    pub(crate) fn backoff_error(&self, id: &str, hash: Option<u128>, now: Instant) -> Option<TykError> {
        let failure = self.failures.get(id)?;
        (now < failure.retry_at && failure.hash == hash).then(|| failure.error.clone())
    }

    /// Whether an entry names a document about which calls fail.
    pub(crate) fn has_failures(&self, entry: &Entry) -> bool {
        !self.failures.is_empty() && entry.wants().any(|(id, _)| self.failures.contains_key(id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owner(route: &str) -> Arc<Owner> {
        Arc::new(Owner {
            cluster: "c".into(),
            controller: "example.org/tyk".into(),
            route: Key::new("n", route),
            uid: "1".into(),
        })
    }

    #[test]
    fn a_second_route_cannot_take_a_known_id() {
        let (mut documents, first, second) = (Documents::default(), owner("first"), owner("second"));
        documents.record_unread(&"a".into(), &first, DocumentState::Found);
        documents.record_unread(&"a".into(), &second, DocumentState::Gone);
        assert!(documents.belongs_to("a", &first.route));
    }

    #[test]
    fn an_interrupted_batch_leaves_its_documents_unsure() {
        let mut documents = Documents::default();
        documents.record_unread(&"a".into(), &owner("r"), DocumentState::Touched { lost: true });
        assert!(documents.unsettle());
        assert_eq!(
            documents.get("a").unwrap().state,
            DocumentState::Unsure { lost: true }
        );
        assert!(!documents.unsettle());
    }
}
