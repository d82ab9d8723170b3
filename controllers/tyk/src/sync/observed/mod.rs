//! What is known about one member: small states with private fields, under one mutex. No state knows another state.
//!
//! An event that changes several states is a method of [`Observed`]. Nothing in this folder sends a request or waits.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use tokio::time::Instant;

use super::{
    SyncSettings,
    desired::{Entry, Trust, Want},
    document::{Summary, WantedVersion},
};
use crate::{
    metrics::StateCounts,
    objects::Key,
    translate::Owner,
    verdict::{Connection, Mode},
};

mod certificates;
mod documents;
mod doubts;
mod loading;
mod schedule;

pub(super) use documents::{DocumentRecord, DocumentState, LastServed, Renaming};
pub(super) use doubts::{LATE_WRITE, PLACEHOLDER_MARK};
pub(super) use schedule::Check;

const MAX_ALIASES: usize = 64;

#[derive(Debug)]
pub(super) struct Observed {
    /// The name of this Tyk in annotations ([`Connection::digest`]).
    pub(super) here: String,
    pub(super) mode: Mode,
    /// Other names (URLs) of this Tyk, as documents of this operator name them.
    aliases: BTreeSet<String>,
    /// How often the member was found or feared to have lost its folder.
    pub(super) losses: u64,
    /// The routes that may differ from their entries because of something that was observed.
    pub(super) stale: BTreeSet<Key>,
    pub(super) documents: documents::Documents,
    pub(super) certificates: certificates::CertificateRecords,
    pub(super) doubts: doubts::Doubts,
    /// The start of each write or deletion that waits for its answer.
    pub(super) sending: BTreeMap<Arc<str>, Instant>,
    /// The previous leader's lost requests, until this member is sure that no reload loads one.
    pub(super) uncovered: Vec<super::LostRequest>,
    pub(super) loading: loading::LoadEvidence,
    pub(super) schedule: schedule::CheckSchedule,
}

impl Observed {
    pub(super) fn new(connection: &Connection) -> Self {
        Self {
            here: connection.digest(),
            mode: connection.mode,
            aliases: BTreeSet::new(),
            losses: 0,
            stale: BTreeSet::new(),
            documents: documents::Documents::default(),
            certificates: certificates::CertificateRecords::default(),
            doubts: doubts::Doubts::default(),
            sending: BTreeMap::new(),
            uncovered: Vec::new(),
            loading: loading::LoadEvidence::default(),
            schedule: schedule::CheckSchedule::default(),
        }
    }

    /// Forgets what an entry no longer needs. If `may_trust`, assumes what its status vouches for, and checks that later.
    pub(super) fn follow(&mut self, entry: &Entry, may_trust: bool, now: Instant) {
        let is_trusted = may_trust && entry.trust == Trust::Vouched;
        for (id, want) in entry.wants() {
            match want {
                Want::Gone if self.documents.belongs_to(id, entry.route()) => self.forget_document(id),
                Want::Present { api, mark } if is_trusted && self.documents.get(id).is_none() => {
                    let wanted = WantedVersion {
                        hash: *mark,
                        nonce: 0,
                    };
                    self.documents
                        .record_wanted(api, &entry.owner, wanted, DocumentState::Trusted);
                    self.schedule.insert(Check::Api(Arc::clone(id)), now);
                }
                _ => {}
            }
        }
        let ids = entry.certificates.iter().map(|(id, _)| Arc::clone(id));
        for unused in self.certificates.replace_ids(entry.route(), ids.collect()) {
            self.schedule.cancel_certificate(&unused);
        }
        for (id, used) in &entry.certificates {
            if is_trusted && self.certificates.is_stored(id).is_none() {
                self.certificates.record_chain(id, used, false);
                self.certificates.record_stored(id);
                self.schedule.insert(Check::Certificate(Arc::clone(id)), now);
            }
        }
    }

    /// Stops believing that any document is served: the process may have restarted with an empty folder.
    pub(super) fn distrust_folder(&mut self) {
        self.losses += 1;
        for id in Vec::from_iter(self.documents.served_ids().cloned()) {
            self.mark_unsure(&id, false);
        }
    }

    pub(super) fn serves(&self, id: &str) -> bool {
        self.documents.get(id).is_some_and(DocumentRecord::is_served)
    }

    /// Returns the route of a settled document that a late request may undo.
    fn find_doubted_route(&self, id: &str) -> Option<Key> {
        let record = self.documents.get(id)?;
        let is_settled = record.is_served() || record.state == DocumentState::Gone;
        let mark = record.is_served().then_some(record.hash);
        (is_settled && self.doubts.contradicts(id, mark)).then(|| record.owner.route.clone())
    }

    /// Lists the routes that belong into every batch, so that its reload loads no late request.
    pub(super) fn list_doubted_routes(&self) -> BTreeSet<Key> {
        self.doubts
            .ids()
            .filter_map(|id| self.find_doubted_route(id))
            .collect()
    }

    /// Has such routes repeated from time to time without a batch: a restart or another client may load the folder too.
    pub(super) fn renew_doubts(&mut self, now: Instant, settings: &SyncSettings) {
        for id in self.doubts.take_ended(now) {
            let gone = self
                .documents
                .get(&id)
                .filter(|record| record.state == DocumentState::Gone);
            // The placeholder can go now.
            if let Some(record) = gone.filter(|_| self.mode == Mode::OpenSource) {
                self.stale.insert(record.owner.route.clone());
                self.documents.set_state(&id, DocumentState::NotLoaded);
            }
        }
        for id in self.doubts.take_due(now, settings.canary) {
            let route = self.find_doubted_route(&id);
            self.stale.extend(route);
        }
    }

    /// Notes by which name of this Tyk the operator wrote a document.
    pub(super) fn record_alias(&mut self, document: &Summary) {
        if let Some(there) = document.other_name(&self.here)
            && self.aliases.len() < MAX_ALIASES
            && self.aliases.insert(there.to_owned())
        {
            tracing::info!(
                tyk = %self.here, was = %there,
                "a Tyk holds APIs that were written to it by another URL or organisation: both lead to the same Tyk"
            );
        }
    }

    pub(super) fn has_alias(&self, tyk: &str) -> bool {
        self.aliases.contains(tyk)
    }

    fn forget_document(&mut self, id: &str) {
        self.schedule.cancel_api(id);
        self.documents.remove(id);
    }

    /// Schedules a check, if its document is served or its certificate is stored.
    pub(super) fn schedule_check(&mut self, check: Check, at: Instant) {
        let is_in_tyk = match &check {
            Check::Api(id) => self.serves(id),
            Check::Certificate(id) => self.certificates.is_stored(id) == Some(true),
        };
        if is_in_tyk {
            self.schedule.insert(check, at);
        }
    }

    /// Records that a batch found the wanted version in Tyk.
    pub(super) fn record_served(
        &mut self,
        id: &Arc<str>,
        wanted: WantedVersion,
        digest: u128,
        next: Instant,
    ) {
        self.documents.clear_failure(id);
        self.documents
            .record_version(id, wanted, DocumentState::Served(digest));
        self.schedule_check(Check::Api(Arc::clone(id)), next);
    }

    /// Records that a document is gone. The routes that waited for its place try again.
    pub(super) fn record_gone(&mut self, id: &Arc<str>, owner: &Arc<Owner>) {
        self.documents.record_unread(id, owner, DocumentState::Gone);
        if !self.documents.belongs_to(id, &owner.route) {
            // Another route has the id by now, and this removal says nothing about that route's document.
            return;
        }
        self.documents.clear_failure(id);
        self.documents.set_state(id, DocumentState::Gone);
        self.schedule.cancel_api(id);
        if let Some(slot) = self.documents.get(id).map(|record| record.place.slot) {
            self.stale.extend(self.documents.free_slot(slot, Instant::now()));
        }
    }

    /// Forgets a route's claim to an id whose document names another owner. Another route's record of the id stays.
    pub(super) fn record_foreign(&mut self, id: &str, route: &Key) {
        if self.documents.belongs_to(id, route) {
            self.forget_document(id);
        }
        self.documents.clear_failure(id);
    }

    /// Marks the documents that an interrupted batch touched as unsure.
    pub(super) fn unsettle(&mut self) {
        self.sending.clear();
        if self.documents.unsettle() {
            self.loading.record_write();
        }
    }

    /// Records that a check found a document, in whichever version.
    pub(super) fn record_hit(&mut self) {
        self.loading.record_shown();
        self.schedule.record_hit();
    }

    pub(super) fn record_unchanged(&mut self, id: &Arc<str>, digest: u128, next: Instant) {
        self.documents.record_checked(id, digest);
        self.schedule_check(Check::Api(Arc::clone(id)), next);
    }

    /// Records that a document has drifted.
    pub(super) fn record_drift(&mut self, id: &str) {
        self.documents.record_drift(id);
        self.mark_unsure(id, true);
    }

    /// Marks a document as unsure, so that a batch compares it with the wanted one.
    pub(super) fn mark_unsure(&mut self, id: &str, lost: bool) {
        self.schedule.cancel_api(id);
        if let Some(record) = self.documents.get(id) {
            self.stale.insert(record.owner.route.clone());
            self.documents.set_state(id, DocumentState::Unsure { lost });
        }
    }

    /// Records that a check did not find a document. Returns whether to believe that: this document, or every document, has
    /// been missing for a while. A gateway that is starting answers before it has loaded its files.
    pub(super) fn record_miss(&mut self, id: &str, now: Instant, settings: &SyncSettings) -> bool {
        let empty_since = self.loading.record_miss(now);
        let Some(missed) = self.documents.record_miss(id, now) else {
            return false;
        };
        let believed = now.saturating_duration_since(missed.min(empty_since)) >= settings.recheck;
        if !believed {
            self.recheck(id, now, settings);
        }
        believed
    }

    /// Repeats an inconclusive check after a short wait.
    pub(super) fn recheck(&mut self, id: &str, now: Instant, settings: &SyncSettings) {
        self.schedule.count_early_check();
        self.schedule_check(Check::Api(id.into()), now + settings.recheck);
    }

    /// Counts a lost document. After several in a row, marks all documents as drifted and returns `true`.
    pub(super) fn record_loss(&mut self) -> bool {
        let served: Vec<Arc<str>> = self.documents.served_ids().cloned().collect();
        let is_total = self.schedule.record_loss(!served.is_empty());
        if is_total {
            served.iter().for_each(|id| self.record_drift(id));
        }
        is_total
    }

    pub(super) fn record_certificate_stored(&mut self, id: &Arc<str>, settings: &SyncSettings) {
        self.certificates.record_stored(id);
        // Tyk hides an empty store behind its cache for minutes, so one certificate is looked for more often.
        let next = match self.certificates.is_first(id) {
            true => settings.next_check_at().min(Instant::now() + settings.canary),
            false => settings.next_check_at(),
        };
        self.schedule.cancel_certificate(id);
        self.schedule.insert(Check::Certificate(Arc::clone(id)), next);
    }

    /// Returns the routes that need the missing certificate.
    pub(super) fn record_certificate_missing(&mut self, id: &Arc<str>) -> Vec<Key> {
        self.schedule.cancel_certificate(id);
        self.certificates.record_missing(id)
    }

    pub(super) fn count_for_gauges(&self) -> StateCounts {
        let mut counts = StateCounts::default();
        for state in self.documents.states() {
            match state {
                DocumentState::Served(_) => counts.served += 1,
                DocumentState::Trusted | DocumentState::Found => counts.unverified += 1,
                DocumentState::Gone => {}
                _ => counts.troubled += 1,
            }
        }
        counts
    }
}
