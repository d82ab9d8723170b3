//! Decides whether a job waits a moment for the job of another route, so that both change Tyk in one batch. Only reads the
//! state.

use std::{
    cell::OnceCell,
    collections::{HashMap, HashSet},
};

use tokio::time::Instant;

use super::{
    Job, PackedApi,
    shared::Shared,
    state::{DocumentState, SyncState},
};

pub(super) struct Holds<'a> {
    shared: &'a Shared,
    /// All jobs that wait for a batch.
    jobs: Vec<&'a Job>,
    /// The ids that these jobs write.
    written: OnceCell<HashSet<&'a str>>,
    /// The next version of each id, or `None` for a removal. Leaves out the jobs that wait for a document.
    next: OnceCell<HashMap<&'a str, Option<&'a PackedApi>>>,
}

impl<'a> Holds<'a> {
    pub(super) fn new(shared: &'a Shared, jobs: Vec<&'a Job>) -> Self {
        Self {
            shared,
            jobs,
            written: OnceCell::new(),
            next: OnceCell::new(),
        }
    }

    /// Whether a job that arrived at `since` still waits.
    pub(super) fn is_held(&self, job: &Job, since: Instant) -> bool {
        if since.elapsed() >= self.shared.settings().hold {
            return false;
        }
        let state = self.shared.state();
        self.lacks_place(&state, job) || self.lacks_target(&state, job) || self.removes_target(&state, job)
    }

    /// Whether a job writes to a place that another API holds, and no job removes that API yet.
    fn lacks_place(&self, state: &SyncState, job: &Job) -> bool {
        let now = Instant::now();
        let going = |other: &str| {
            let mut removals = self.jobs.iter().flat_map(|job| &job.remove);
            removals.any(|id| id == other) || state.orphans.is_due(other, now)
        };
        job.apis.iter().any(|api| {
            let holder = state
                .documents
                .find_holder(self.shared.mode, &api.id, &api.place, going);
            holder.is_some()
        })
    }

    /// Whether a job gives a served document a new target that no job has written or is about to write.
    fn lacks_target(&self, state: &SyncState, job: &Job) -> bool {
        let is_missing = |id: &str| {
            let written = || {
                self.jobs
                    .iter()
                    .flat_map(|job| &job.apis)
                    .map(|api| &*api.id)
                    .collect()
            };
            let record = state.documents.get(id);
            record.is_none_or(|record| record.state == DocumentState::Gone)
                && !self.written.get_or_init(written).contains(id)
        };
        job.apis.iter().any(|api| {
            let served = state.documents.get(&api.id).filter(|record| record.is_served());
            let mut targets = api.place.targets.iter();
            served.is_some_and(|old| targets.any(|id| is_missing(id) && !old.place.has_target(id)))
        })
    }

    /// Whether a job removes a target of another route's document, and no job is ready to change that document.
    fn removes_target(&self, state: &SyncState, job: &Job) -> bool {
        let keeps_target = |source: &str, id: &str| {
            let next = self.next.get_or_init(|| self.list_next(state)).get(source);
            next.is_none_or(|next| next.is_some_and(|api| api.place.has_target(id)))
        };
        job.remove.iter().any(|id| {
            let mut sources = state.documents.find_sources(id);
            sources.any(|(source, route)| *route != job.owner.route && keeps_target(source, id))
        })
    }

    fn list_next(&self, state: &SyncState) -> HashMap<&'a str, Option<&'a PackedApi>> {
        let mut next = HashMap::new();
        for &job in self.jobs.iter().filter(|job| !self.lacks_target(state, job)) {
            next.extend(job.remove.iter().map(|id| (id.as_str(), None)));
            next.extend(job.apis.iter().map(|api| (api.id.as_str(), Some(&**api))));
        }
        next
    }
}
