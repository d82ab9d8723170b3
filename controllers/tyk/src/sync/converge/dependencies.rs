//! Decides whether a route's change waits a moment for that of another route, so that both reach Tyk in one batch. Pure.

use std::{
    cell::OnceCell,
    collections::{HashMap, HashSet},
};

use crate::sync::{
    PackedApi,
    desired::Entry,
    observed::{DocumentState, Observed},
};

pub(super) struct Dependencies<'a> {
    observed: &'a Observed,
    /// All entries that wait for a batch.
    entries: Vec<&'a Entry>,
    /// The ids that these entries write.
    written: OnceCell<HashSet<&'a str>>,
    /// The next version of each id, or `None` for a removal. Leaves out the entries that wait for a document.
    next: OnceCell<HashMap<&'a str, Option<&'a PackedApi>>>,
}

impl<'a> Dependencies<'a> {
    pub(super) fn new(observed: &'a Observed, entries: Vec<&'a Entry>) -> Self {
        Self {
            observed,
            entries,
            written: OnceCell::new(),
            next: OnceCell::new(),
        }
    }

    pub(super) fn must_wait(&self, entry: &Entry) -> bool {
        self.lacks_place(entry) || self.lacks_target(entry) || self.removes_target(entry)
    }

    /// Whether an entry writes to a place that another API holds, and no entry removes that API yet.
    fn lacks_place(&self, entry: &Entry) -> bool {
        let is_going = |other: &str| {
            self.entries
                .iter()
                .any(|entry| entry.removals().any(|id| **id == *other))
        };
        let documents = &self.observed.documents;
        let mut apis = entry.present();
        apis.any(|api| {
            documents
                .find_holder(self.observed.mode, &api.id, &api.place, is_going)
                .is_some()
        })
    }

    /// Whether an entry gives a served document a new target that no entry has written or is about to write.
    fn lacks_target(&self, entry: &Entry) -> bool {
        let documents = &self.observed.documents;
        let is_missing = |id: &str| {
            let written = || {
                self.entries
                    .iter()
                    .flat_map(|entry| entry.present())
                    .map(|api| &*api.id)
                    .collect()
            };
            documents
                .get(id)
                .is_none_or(|record| record.state == DocumentState::Gone)
                && !self.written.get_or_init(written).contains(id)
        };
        entry.present().any(|api| {
            let served = documents.get(&api.id).filter(|record| record.is_served());
            let mut targets = api.place.targets.iter();
            served.is_some_and(|old| targets.any(|id| is_missing(id) && !old.place.has_target(id)))
        })
    }

    /// Whether an entry removes a target of another route's document, and no entry is ready to change that document.
    fn removes_target(&self, entry: &Entry) -> bool {
        let keeps_target = |source: &str, id: &str| {
            let next = self.next.get_or_init(|| self.list_next()).get(source);
            next.is_none_or(|next| next.is_some_and(|api| api.place.has_target(id)))
        };
        entry.removals().any(|id| {
            let mut sources = self.observed.documents.find_sources(id);
            sources.any(|(source, route)| route != entry.route() && keeps_target(source, id))
        })
    }

    fn list_next(&self) -> HashMap<&'a str, Option<&'a PackedApi>> {
        let mut next = HashMap::new();
        for &entry in self.entries.iter().filter(|entry| !self.lacks_target(entry)) {
            next.extend(entry.removals().map(|id| (&**id, None)));
            next.extend(entry.present().map(|api| (&*api.id, Some(&**api))));
        }
        next
    }
}
