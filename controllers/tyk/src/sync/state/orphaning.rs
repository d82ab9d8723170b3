//! The events that make a document an orphan, and those that end its removal. `orphans` holds the queue and its back-off.

use std::{collections::BTreeSet, sync::Arc};

use tokio::time::Instant;

use super::{
    SyncState,
    documents::DocumentState,
    interner::intern_id,
    orphans::{MAX_ATTEMPTS, OrphanOrigin},
};
use crate::{
    client::{TykError, TykErrorClass},
    objects::{Fingerprint, Key},
    sync::{Done, Job, Routes, SyncSettings, Trouble},
    translate::Owner,
};

impl SyncState {
    /// Forgets a deleted route and schedules the removal of its documents at `next`. Returns whether it had any.
    pub(crate) fn forget_route(&mut self, route: &Key, next: Instant) -> bool {
        let Some(ids) = self.documents.remove_route(route) else {
            return false;
        };
        self.replace_certificates(route, BTreeSet::new());
        self.notifications.cancel_waits(route);
        let mut any = false;
        for id in ids {
            let record = self.documents.get(&id);
            // Another route's document stays.
            if record.is_some() && !self.documents.belongs_to(&id, route) {
                continue;
            }
            let Some(record) = record.filter(|record| record.state != DocumentState::Gone) else {
                self.forget_document(&id);
                continue;
            };
            let owner = Arc::clone(&record.owner);
            // A document that was never loaded keeps its state: its removal needs a placeholder.
            if record.state != DocumentState::NotLoaded {
                self.documents.set_state(&id, DocumentState::Leaving);
            }
            self.schedule.cancel_api(&id);
            self.orphans.insert(&id, owner, OrphanOrigin::Forgotten, next);
            any = true;
        }
        any
    }

    /// Leaves a removal that has failed to the background. The route may forget the id before this Tyk answers again.
    pub(crate) fn defer_removal(&mut self, id: &str, owner: &Owner, next: Instant) {
        if !self.orphans.contains(id) {
            let owner = Arc::new(owner.clone());
            self.orphans
                .insert(&id.into(), owner, OrphanOrigin::Forgotten, next);
        }
    }

    /// Records a document of this installation that a sweep found and no job has named.
    pub(crate) fn record_swept(&mut self, id: &str, owner: Owner, route_exists: bool, now: Instant) {
        let id = &intern_id(id);
        if !self.documents.record_unread(id, &owner, DocumentState::Found) {
            return;
        }
        self.fill.record_inherited();
        // The route decides, also one that comes before the removal: it finds the id through `known`.
        self.documents.attach(id, &owner.route);
        match route_exists {
            true => self.notifications.enqueue_route(&owner.route),
            false => self.orphans.insert(id, Arc::new(owner), OrphanOrigin::Swept, now),
        }
    }

    /// Records that Tyk already has the wanted version of a document.
    pub(crate) fn record_current(&mut self, id: &str) {
        if self.documents.get(id).is_some_and(|record| !record.was_created) {
            self.fill.record_inherited();
        }
    }

    /// Whether an earlier process filled this Tyk, and the sweep did not find this id there.
    pub(crate) fn proves_removal(&self, id: &str) -> bool {
        self.fill.has_inherited() && self.sweep.is_done() && self.documents.get(id).is_none()
    }

    /// Whether a sweep has found documents that wait for this route's decision.
    pub(crate) fn has_finds(&self, route: &Key) -> bool {
        let is_found = |id: &str| self.documents.state(id) == Some(&DocumentState::Found);
        let mut ids = self.documents.known_ids(route);
        ids.any(|id| is_found(&id) && !self.orphans.contains(&id))
    }

    pub(crate) fn list_routes_with_finds(&self) -> Vec<Key> {
        let routes = self.documents.routes();
        routes.filter(|route| self.has_finds(route)).cloned().collect()
    }

    /// Builds the jobs for the due removals, each in the name of the document's owner.
    pub(crate) fn orphan_jobs(
        &mut self,
        routes: Option<&Arc<dyn Routes>>,
        settings: &SyncSettings,
        now: Instant,
    ) -> Vec<(Job, OrphanOrigin)> {
        let jobs = self.orphans.due_jobs(routes, settings, now, |id, route| {
            self.documents.set_state(id, DocumentState::Found);
            self.documents.attach(id, route);
            self.notifications.enqueue_route(route);
        });
        for (job, _) in jobs.iter().filter(|(_, origin)| *origin == OrphanOrigin::Swept) {
            self.documents.remove_route(&job.owner.route);
        }
        jobs
    }

    /// Records the result of an orphan job (`None` after a panic). Returns the ids that are given up, with the reason.
    pub(crate) fn finish_orphan_job(
        &mut self,
        job: &Job,
        done: Option<&Done>,
        settings: &SyncSettings,
        now: Instant,
    ) -> Vec<(String, String)> {
        let mut given_up = Vec::new();
        for id in &job.remove {
            let error = match done.map(|done| done.remaining.get(id)) {
                Some(None | Some(Trouble::Foreign { .. })) => {
                    self.release_orphan(id);
                    continue;
                }
                Some(Some(Trouble::Failed(error))) => Some(error),
                _ => None,
            };
            if self.orphans.record_failure(id, error, settings, now) {
                given_up.extend(error.map(|error| (id.clone(), error.message.clone())));
                self.release_orphan(id);
            }
        }
        given_up
    }

    /// Stops treating a document as an orphan, and forgets it unless its route names it.
    fn release_orphan(&mut self, id: &str) {
        self.orphans.remove(id);
        if self.documents.is_detached(id) {
            self.forget_document(id);
        }
    }

    /// Gives up on the orphans of a Tyk that has had no connection for too long, and returns their number.
    pub(crate) fn abandon_orphans(&mut self, link: &Fingerprint, error: &TykError) -> usize {
        if error.class != TykErrorClass::NoConnection || self.links.failures(link) < MAX_ATTEMPTS {
            return 0;
        }
        self.sweep.give_up();
        let ids = self.orphans.ids();
        ids.iter().for_each(|id| self.release_orphan(id));
        ids.len()
    }
}
