//! The documents that wait for removal because their route is gone, and the progress of the sweep that finds more of them.
//!
//! One rule keeps the removal safe: a route that submits a job for an id has that id from then on ([`Orphans::claim`]). Both
//! sides hold the state's lock, and an actor runs one batch at a time, so a removal comes before the job's write or never.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::{
    client::{TykError, TykErrorClass},
    objects::Key,
    sync::{Job, Routes, SyncSettings},
    translate::Owner,
};

/// First and longest wait before another try.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(300));
/// The number of attempts after which a permanent error ends the removal.
pub(super) const MAX_ATTEMPTS: u32 = 10;
/// The wait for an index that does not know all routes yet.
const INDEX_WAIT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OrphanOrigin {
    /// This process saw the deletion of the route.
    Forgotten,
    /// A list showed it, and its route was not there.
    Swept,
}

impl OrphanOrigin {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Forgotten => "forgotten",
            Self::Swept => "swept",
        }
    }
}

#[derive(Debug)]
struct Orphan {
    owner: Arc<Owner>,
    origin: OrphanOrigin,
    /// A restore may still bring its route back.
    is_spared: bool,
    since: Instant,
    attempts: u32,
    next: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct Orphans(BTreeMap<Arc<str>, Orphan>);

impl Orphans {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, id: &str) -> bool {
        self.0.contains_key(id)
    }

    pub(super) fn ids(&self) -> Vec<Arc<str>> {
        self.0.keys().cloned().collect()
    }

    pub(super) fn insert(&mut self, id: &Arc<str>, owner: Arc<Owner>, origin: OrphanOrigin, next: Instant) {
        let orphan = Orphan {
            owner,
            origin,
            is_spared: origin == OrphanOrigin::Swept,
            since: Instant::now(),
            attempts: 0,
            next,
        };
        self.0.insert(Arc::clone(id), orphan);
    }

    pub(super) fn remove(&mut self, id: &str) {
        self.0.remove(id);
    }

    pub(crate) fn list_spared(&self) -> Vec<Arc<str>> {
        let spared = self.0.iter().filter(|(_, orphan)| orphan.is_spared);
        spared.map(|(id, _)| Arc::clone(id)).collect()
    }

    pub(crate) fn stop_sparing(&mut self, id: &str, now: Instant) {
        if let Some(orphan) = self.0.get_mut(id) {
            (orphan.is_spared, orphan.next) = (false, now);
        }
    }

    /// Cancels the removal of an id, unless the orphan is another route's.
    pub(super) fn cancel_removal(&mut self, id: &str, route: &Key) {
        if self.0.get(id).is_some_and(|orphan| orphan.owner.route == *route) {
            self.remove(id);
        }
    }

    /// Cancels the background removal of the ids that a job names: the job's route is responsible for them again.
    pub(crate) fn claim(&mut self, job: &Job) {
        job.ids().for_each(|id| self.cancel_removal(id, &job.owner.route));
    }

    pub(crate) fn next_at(&self) -> Option<Instant> {
        self.0.values().map(|orphan| orphan.next).min()
    }

    pub(crate) fn is_due(&self, id: &str, now: Instant) -> bool {
        self.0.get(id).is_some_and(|orphan| orphan.next <= now)
    }

    /// Builds the jobs for the due removals. A swept document whose route exists by now goes to `adopt` instead.
    pub(super) fn due_jobs(
        &mut self,
        routes: Option<&Arc<dyn Routes>>,
        settings: &SyncSettings,
        now: Instant,
        mut adopt: impl FnMut(&Arc<str>, &Key),
    ) -> Vec<(Job, OrphanOrigin)> {
        let due = self.0.iter().filter(|(_, orphan)| orphan.next <= now);
        let due: Vec<Arc<str>> = due.map(|(id, _)| Arc::clone(id)).collect();
        let mut jobs: BTreeMap<(Key, String, bool), (Job, OrphanOrigin)> = BTreeMap::new();
        for id in due {
            let Some(orphan) = self.0.get_mut(&id) else {
                continue;
            };
            let owner = Arc::clone(&orphan.owner);
            let exists = routes.and_then(|routes| routes.exists(&owner.route));
            let wait = match (orphan.origin, exists) {
                (OrphanOrigin::Swept, Some(true)) => {
                    self.0.remove(&id);
                    adopt(&id, &owner.route);
                    continue;
                }
                (OrphanOrigin::Swept, None) => Some(INDEX_WAIT),
                (OrphanOrigin::Swept, Some(false)) => settings.spare_for(now).filter(|_| orphan.is_spared),
                // A new route has the same name and submits its job in a moment. Waiting avoids the removal of a document
                // that the job would write again.
                (OrphanOrigin::Forgotten, Some(true)) if now < orphan.since + settings.hold => {
                    Some(settings.gather)
                }
                _ => None,
            };
            if let Some(wait) = wait {
                orphan.next = now + wait.max(Duration::from_millis(1));
                continue;
            }
            let swept = orphan.origin == OrphanOrigin::Swept;
            let origin = orphan.origin;
            let key = (owner.route.clone(), owner.cluster.clone(), swept);
            let (job, _) = jobs.entry(key).or_insert_with(|| {
                let job = Job {
                    owner: (*owner).clone(),
                    apis: Vec::new(),
                    remove: Vec::new(),
                    wanted_elsewhere: Vec::new(),
                    certificates: Vec::new(),
                    trusted: false,
                };
                (job, origin)
            });
            job.remove.push(id.to_string());
        }
        jobs.into_values().collect()
    }

    /// Backs off after a failed removal. Returns whether to give the orphan up.
    pub(super) fn record_failure(
        &mut self,
        id: &str,
        error: Option<&TykError>,
        settings: &SyncSettings,
        now: Instant,
    ) -> bool {
        let Some(orphan) = self.0.get_mut(id) else {
            return false;
        };
        orphan.attempts = orphan.attempts.saturating_add(1);
        orphan.next = now + settings.retry_wait(BACKOFF, orphan.attempts - 1);
        let lasts = error.is_some_and(|error| !error.is_transient() && error.class != TykErrorClass::Fenced);
        lasts && orphan.attempts >= MAX_ATTEMPTS
    }

    pub(super) fn end_backoff(&mut self, now: Instant) {
        for orphan in self.0.values_mut() {
            orphan.next = orphan.next.min(now);
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum SweepPhase {
    Due(Instant),
    Running,
    /// The sweep failed, and runs again only on request.
    GivenUp,
    /// No sweep runs before this process becomes the leader again.
    #[default]
    Done,
}

#[derive(Debug, Default)]
pub(crate) struct SweepProgress {
    phase: SweepPhase,
    failures: u32,
}

impl SweepProgress {
    pub(crate) fn is_idle(&self) -> bool {
        matches!(self.phase, SweepPhase::Done | SweepPhase::GivenUp)
    }

    pub(super) fn is_done(&self) -> bool {
        self.phase == SweepPhase::Done
    }

    /// Whether the sweep runs or is due. A failed one backs off, and does not count meanwhile.
    pub(crate) fn is_under_way(&self, now: Instant) -> bool {
        !self.is_idle() && self.due_at().is_none_or(|at| at <= now)
    }

    pub(crate) fn due_at(&self) -> Option<Instant> {
        match self.phase {
            SweepPhase::Due(at) => Some(at),
            _ => None,
        }
    }

    pub(crate) fn schedule(&mut self, at: Instant) {
        (self.phase, self.failures) = (SweepPhase::Due(at), 0);
    }

    /// Schedules a sweep that was given up. Returns whether there was one.
    pub(crate) fn resume(&mut self, now: Instant) -> bool {
        let was_given_up = self.phase == SweepPhase::GivenUp;
        if was_given_up {
            self.schedule(now);
        }
        was_given_up
    }

    pub(crate) fn give_up(&mut self) {
        if self.phase != SweepPhase::Done {
            self.phase = SweepPhase::GivenUp;
        }
    }

    pub(crate) fn wait_for_index(&mut self, now: Instant) {
        if let SweepPhase::Due(at) = &mut self.phase {
            *at = now + INDEX_WAIT;
        }
    }

    pub(super) fn end_backoff(&mut self, now: Instant) {
        if let SweepPhase::Due(at) = &mut self.phase
            && self.failures > 0
        {
            *at = now.min(*at);
        }
    }

    /// Returns `false` if no sweep is scheduled.
    pub(crate) fn start(&mut self) -> bool {
        let is_scheduled = self.due_at().is_some();
        if is_scheduled {
            self.phase = SweepPhase::Running;
        }
        is_scheduled
    }

    pub(crate) fn record_failure(&mut self, is_permanent: bool, settings: &SyncSettings) {
        match self.phase {
            SweepPhase::Running if is_permanent => self.give_up(),
            SweepPhase::Running => {
                self.phase = SweepPhase::Due(Instant::now() + settings.retry_wait(BACKOFF, self.failures));
                self.failures = self.failures.saturating_add(1);
            }
            _ => {}
        }
    }

    /// Ends a sweep. `is_complete`: the index knew for every document whether its route exists.
    pub(crate) fn finish(&mut self, is_complete: bool, now: Instant) {
        self.phase = match self.phase {
            SweepPhase::Running if !is_complete => SweepPhase::Due(now + INDEX_WAIT),
            _ => SweepPhase::Done,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one_orphan(origin: OrphanOrigin, now: Instant) -> Orphans {
        let owner = Owner {
            cluster: "c".into(),
            controller: "example.org/tyk".into(),
            route: Key::new("n", "r"),
            uid: "1".into(),
        };
        let mut orphans = Orphans::default();
        orphans.insert(&"a".into(), Arc::new(owner), origin, now);
        orphans
    }

    #[test]
    fn only_its_own_route_cancels_the_removal_of_an_orphan() {
        let mut orphans = one_orphan(OrphanOrigin::Forgotten, Instant::now());
        orphans.cancel_removal("a", &Key::new("n", "other"));
        assert!(orphans.contains("a"));
        orphans.cancel_removal("a", &Key::new("n", "r"));
        assert!(orphans.is_empty());
    }

    #[test]
    fn a_swept_document_stays_while_the_routes_are_unknown() {
        let now = Instant::now();
        let mut orphans = one_orphan(OrphanOrigin::Swept, now);
        assert!(
            orphans
                .due_jobs(None, &SyncSettings::default(), now, |_, _| {})
                .is_empty()
        );
        assert_eq!(orphans.next_at(), Some(now + INDEX_WAIT));
    }
}
