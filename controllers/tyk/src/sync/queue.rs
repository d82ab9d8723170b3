//! The jobs that wait for a batch: when the next batch may start, and which jobs join it. The queue only reads the state.

use std::{
    collections::{HashSet, VecDeque},
    sync::Arc,
};

use tokio::{sync::oneshot, time::Instant};

use super::{Done, Job, holds::Holds, shared::Shared};
use crate::{
    objects::{Fingerprint, Key},
    verdict::Connection,
};

pub(crate) struct Queued {
    pub(super) connection: Arc<Connection>,
    pub(super) job: Job,
    pub(super) reply: oneshot::Sender<Done>,
    pub(super) since: Instant,
    /// The job changes or removes APIs that Tyk may serve. Its route may have lost the right to them.
    pub(super) is_urgent: bool,
}

impl Queued {
    pub(super) fn has_apis(&self) -> bool {
        !self.job.apis.is_empty()
    }

    pub(super) fn urgent_since(&self) -> Option<Instant> {
        self.is_urgent.then_some(self.since)
    }
}

pub(crate) struct JobQueue {
    shared: Arc<Shared>,
    queue: VecDeque<Queued>,
    /// The last batch had jobs with documents about which calls fail.
    was_failing: bool,
}

impl JobQueue {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        let queue = VecDeque::new();
        Self {
            shared,
            queue,
            was_failing: false,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(super) fn count_with_apis(&self) -> usize {
        self.queue.iter().filter(|queued| queued.has_apis()).count()
    }

    pub(super) fn has_route(&self, route: &Key) -> bool {
        self.queue.iter().any(|queued| queued.job.owner.route == *route)
    }

    /// Returns the arrival of the oldest urgent job.
    pub(super) fn urgent_since(&self) -> Option<Instant> {
        self.queue.iter().filter_map(Queued::urgent_since).min()
    }

    /// Queues a job in place of an earlier job of its route.
    pub(super) fn push(&mut self, job: Queued) {
        let route = &job.job.owner.route;
        // The reconcile that waited for the earlier job has ended: a route has one reconcile at a time.
        self.queue
            .retain(|other| other.job.owner.route != *route || !other.reply.is_closed());
        self.queue.push_back(job);
    }

    /// Drops the jobs whose caller has stopped waiting.
    pub(super) fn drop_abandoned(&mut self) {
        self.queue.retain(|queued| !queued.reply.is_closed());
    }

    /// Returns when the next batch may start. `rested` is the end of the pause after the last batch.
    pub(super) fn ready_at(&self, now: Instant, rested: Instant) -> Instant {
        let since = self.queue.iter().map(|queued| queued.since).min().unwrap_or(now);
        let settings = self.shared.settings();
        let latest = self.queue.iter().map(|queued| queued.since).max();
        let gathered =
            (latest.unwrap_or(now) + settings.gather).min(since + settings.crowd.max(settings.gather));
        let mut ready = gathered.max(rested);
        let holds = self.holds();
        if self
            .queue
            .iter()
            .all(|queued| holds.is_held(&queued.job, queued.since))
        {
            ready = ready
                .max(now + settings.gather)
                .min((since + settings.hold).max(gathered));
        }
        ready
    }

    fn holds(&self) -> Holds<'_> {
        Holds::new(
            &self.shared,
            self.queue.iter().map(|queued| &queued.job).collect(),
        )
    }

    /// A job with a document about which calls fail has batches of its own: such a call may take as long as an operation may.
    /// Such a job waits for the others, up to the time that a write waits for its place. After its batch, the others have
    /// their turn. Returns whether the next batch is for failing jobs.
    fn separate_failing(&self, held: &mut [bool]) -> bool {
        let state = self.shared.state();
        let failing: Vec<bool> = self
            .queue
            .iter()
            .map(|queued| state.documents.has_failures(&queued.job))
            .collect();
        let free = |failing: &bool, held: &bool| !*failing && !*held;
        let others = failing
            .iter()
            .zip(&*held)
            .any(|(failing, held)| free(failing, held));
        let hold = self.shared.settings().hold;
        let mut waiting = self.queue.iter().zip(&failing);
        let is_overdue = waiting.any(|(queued, failing)| *failing && queued.since.elapsed() >= hold);
        let turn = !others || (is_overdue && !self.was_failing);
        for (held, failing) in held.iter_mut().zip(failing) {
            *held |= failing != turn;
        }
        turn
    }

    /// Takes the jobs that may join a running batch on `link`, which has jobs of `routes`. A second job of a route must wait
    /// for the reload: until then, a gateway shows the documents from before the first job. The queue offers each such
    /// job to `admits`, the oldest first.
    pub(super) fn take_joining(
        &mut self,
        link: &Fingerprint,
        routes: &HashSet<&Key>,
        mut admits: impl FnMut(&Queued) -> bool,
    ) -> Vec<Queued> {
        self.drop_abandoned();
        let holds = self.holds();
        let may_join = |queued: &Queued| {
            let has_failures = self.shared.state().documents.has_failures(&queued.job);
            !has_failures
                && queued.connection.fingerprint == *link
                && !routes.contains(&queued.job.owner.route)
                && !holds.is_held(&queued.job, queued.since)
                && admits(queued)
        };
        let chosen: Vec<bool> = self.queue.iter().map(may_join).collect();
        drop(holds);
        self.take_chosen(chosen)
    }

    fn take_chosen(&mut self, chosen: Vec<bool>) -> Vec<Queued> {
        let mut taken = Vec::new();
        for (queued, is_chosen) in std::mem::take(&mut self.queue).into_iter().zip(chosen) {
            match is_chosen {
                true => taken.push(queued),
                false => self.queue.push_back(queued),
            }
        }
        taken
    }

    /// Takes the jobs for one batch: those that are not held and use the same link as the first of them.
    pub(super) fn take_batch(&mut self) -> Vec<Queued> {
        let holds = self.holds();
        let is_held = |queued: &Queued| holds.is_held(&queued.job, queued.since);
        let mut held: Vec<bool> = self.queue.iter().map(is_held).collect();
        drop(holds);
        let is_failing = self.separate_failing(&mut held);
        let free = self.queue.iter().zip(&held).find(|(_, held)| !**held);
        let Some(link) = free.map(|(queued, _)| queued.connection.fingerprint.clone()) else {
            return Vec::new();
        };
        self.was_failing = is_failing;
        let jobs = self.queue.iter().zip(held);
        let chosen = jobs.map(|(queued, held)| !held && queued.connection.fingerprint == link);
        self.take_chosen(chosen.collect())
    }
}
