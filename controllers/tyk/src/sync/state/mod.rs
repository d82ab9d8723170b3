//! An actor's knowledge of its Tyk: small states with private fields, under one mutex. No state knows another state.
//!
//! An event that changes several states is a method of [`SyncState`]: here for the results of requests, in `due` for jobs,
//! in `orphaning` for routes that are gone. Nothing in this folder sends a request or waits.

use std::{collections::BTreeSet, sync::Arc};

use tokio::time::Instant;

use super::{
    SyncSettings,
    document::{Summary, WantedVersion},
};
use crate::{
    client::TykError,
    metrics::StateCounts,
    objects::{Fingerprint, Key},
    translate::Owner,
    verdict::Connection,
};

mod certificates;
mod documents;
mod due;
mod fill;
mod interner;
mod links;
mod loading;
mod notifications;
mod orphaning;
mod orphans;
mod schedule;

pub(super) use documents::{DocumentRecord, DocumentState, Renaming};
pub(super) use due::{Due, DueCertificate, Removal, Write};
pub(super) use orphans::OrphanOrigin;
pub(super) use schedule::Check;

const MAX_ALIASES: usize = 64;

#[derive(Debug, Default)]
pub(super) struct SyncState {
    /// The name of this Tyk in annotations ([`Connection::digest`]).
    here: String,
    /// Other names (URLs) of this Tyk, as documents of this operator name them.
    aliases: BTreeSet<String>,
    /// How often all documents were doubted.
    doubts: u64,
    pub(super) documents: documents::Documents,
    pub(super) certificates: certificates::CertificateRecords,
    pub(super) fill: fill::FillProgress,
    pub(super) links: links::Links,
    pub(super) loading: loading::LoadEvidence,
    pub(super) schedule: schedule::CheckSchedule,
    pub(super) orphans: orphans::Orphans,
    pub(super) sweep: orphans::SweepProgress,
    pub(super) notifications: notifications::Notifications,
}

impl SyncState {
    pub(super) fn new(here: String) -> Self {
        Self {
            here,
            ..Self::default()
        }
    }

    /// Forgets everything, and notifies every known route: their jobs fill the state again.
    pub(super) fn start_over(&mut self) {
        let old = std::mem::replace(self, Self::new(self.here.clone()));
        for route in old.documents.routes().chain(old.notifications.routes()) {
            self.notifications.enqueue_route(route);
        }
    }

    /// Whether the state tracks nothing and has no waiting route or pending sweep.
    pub(super) fn is_empty(&self) -> bool {
        self.documents.is_empty()
            && self.notifications.is_idle()
            && self.certificates.is_empty()
            && self.orphans.is_empty()
            && self.sweep.is_idle()
    }

    /// Whether a removal is pending, or Tyk may hold an API of a route that `counts`.
    pub(super) fn has_apis_of(&self, counts: fn(&Key) -> bool) -> bool {
        let has_apis = |route: &Key| counts(route) && self.documents.known_ids(route).next().is_some();
        !self.orphans.is_empty() || self.documents.routes().any(has_apis)
    }

    /// Whether no sweep and no removal is due or under way. A failed one backs off, and does not count meanwhile.
    pub(super) fn is_tidy(&self, now: Instant) -> bool {
        !self.sweep.is_under_way(now) && self.orphans.next_at().is_none_or(|at| at > now)
    }

    /// Looks at Tyk at once: it may have come back, or have lost everything.
    pub(super) fn doubt(&mut self, now: Instant) {
        self.links.hasten(now);
        self.schedule.check_early();
    }

    /// Stops believing that any document is served. Notifies no route.
    pub(super) fn doubt_documents(&mut self) {
        self.doubts += 1;
        for id in Vec::from_iter(self.documents.served_ids().cloned()) {
            self.schedule.cancel_api(&id);
            self.documents
                .set_state(&id, DocumentState::Unsure { lost: false });
        }
    }

    pub(super) fn count_doubts(&self) -> u64 {
        self.doubts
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
            Check::Api(id) => self.documents.get(id).is_some_and(DocumentRecord::is_served),
            Check::Certificate(id) => self.certificates.is_stored(id) == Some(true),
        };
        if is_in_tyk {
            self.schedule.insert(check, at);
        }
    }

    /// Checks the documents that a reload may have turned back: a write that timed out can arrive after a newer one.
    pub(super) fn check_unanswered(&mut self, now: Instant) {
        for id in self.schedule.list_unanswered(now) {
            self.schedule_check(Check::Api(id), now);
        }
    }

    /// Records that a batch found the wanted version in Tyk.
    pub(super) fn record_served(
        &mut self,
        id: &Arc<str>,
        wanted: &WantedVersion,
        digest: u128,
        next: Instant,
    ) {
        self.documents.clear_failure(id);
        self.documents
            .record_version(id, wanted, DocumentState::Served(digest));
        self.schedule_check(Check::Api(Arc::clone(id)), next);
    }

    /// Records that a document is gone, and notifies the routes that waited for its place.
    pub(super) fn record_gone(&mut self, id: &Arc<str>, owner: &Owner) {
        self.documents.record_own(id, owner, DocumentState::Gone);
        if !self.documents.belongs_to(id, &owner.route) {
            // Another route has the id by now, and this removal says nothing about that route's document.
            return;
        }
        self.documents.clear_failure(id);
        self.documents.set_state(id, DocumentState::Gone);
        self.schedule.cancel_api(id);
        if let Some(slot) = self.documents.get(id).map(|record| record.place.slot) {
            let renamed = self.documents.retry_renamed(slot, Instant::now());
            self.notifications.end_slot_waits(slot, &renamed);
        }
    }

    /// Forgets a route's claim to an id whose document names another owner. Another route's record of the id stays.
    pub(super) fn record_foreign(&mut self, id: &str, route: &Key) {
        self.orphans.cancel_removal(id, route);
        if self.documents.belongs_to(id, route) {
            self.forget_document(id);
        }
        self.documents.clear_failure(id);
        self.documents.detach(id, route);
    }

    /// Marks the documents that an interrupted batch touched as unsure.
    pub(super) fn unsettle(&mut self) {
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

    /// Records that a document has drifted, and notifies its route.
    pub(super) fn record_drift(&mut self, id: &str) {
        self.documents.record_drift(id);
        self.mark_unsure(id, true);
    }

    /// Marks a document as unsure and notifies its route: only a comparison with the wanted document can show drift.
    pub(super) fn mark_unsure(&mut self, id: &str, lost: bool) {
        self.schedule.cancel_api(id);
        if let Some(record) = self.documents.get(id) {
            self.notifications.enqueue_route(&record.owner.route);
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
        self.schedule_check(Check::Api(interner::intern_id(id)), now + settings.recheck);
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

    fn replace_certificates(&mut self, route: &Key, ids: BTreeSet<Arc<str>>) {
        for unused in self.certificates.replace_ids(route, ids) {
            self.schedule.cancel_certificate(&unused);
        }
    }

    /// Returns the error of a link that is known to be down. The route is notified when the link is up again.
    pub(super) fn wait_if_down(&mut self, link: &Fingerprint, route: &Key) -> Option<TykError> {
        let error = self.links.error(link)?.clone();
        self.notifications.wait_for_link(route);
        Some(error)
    }

    /// Returns whether the link has just gone down.
    pub(super) fn record_link_down(
        &mut self,
        connection: &Arc<Connection>,
        error: &TykError,
        settings: &SyncSettings,
    ) -> bool {
        self.notifications.expire_link_waits();
        self.links.record_down(connection, error, settings)
    }

    /// Returns whether the link was down. If so, everything that waited for the link continues.
    pub(super) fn record_link_up(&mut self, connection: &Arc<Connection>) -> bool {
        let was_down = self.links.record_up(connection);
        if was_down {
            self.notifications.end_link_waits();
            self.schedule.check_early();
            self.orphans.end_backoff(Instant::now());
            self.sweep.end_backoff(Instant::now());
        }
        was_down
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
        (counts.up, counts.down) = self.links.count();
        counts
    }
}
