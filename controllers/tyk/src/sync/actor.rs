//! The loop of one Tyk: receives jobs, runs one batch at a time, drives the checker and notifies routes. One task and one
//! timer serve any number of routes. Requests belong in `batch` and `checker`.

use std::{
    panic::AssertUnwindSafe,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures::{
    FutureExt as _,
    future::{BoxFuture, OptionFuture},
};
use parking_lot::Mutex;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, sleep_until},
};
use tracing::{error, warn};

use super::{
    Done, Job,
    batch::{BatchOutcome, fail_jobs, run_batch},
    checker::Checker,
    clients::LinkClients,
    queue::{JobQueue, Queued},
    session::internal_error,
    shared::Shared,
    state::SyncState,
};
use crate::client::TykErrorClass;

pub(super) struct Actor {
    shared: Arc<Shared>,
    inbox: mpsc::UnboundedReceiver<Queued>,
    /// The running batch takes further jobs from here. Lock the queue before the state, never after.
    queue: Arc<Mutex<JobQueue>>,
    clients: LinkClients,
    checker: Checker,
    batch: Option<BoxFuture<'static, BatchOutcome>>,
    last_batch_end: Instant,
    next_notification: Instant,
    is_leader: bool,
}

impl Actor {
    pub(super) fn new(shared: Arc<Shared>, inbox: mpsc::UnboundedReceiver<Queued>) -> Self {
        Self {
            inbox,
            queue: Arc::new(Mutex::new(JobQueue::new(Arc::clone(&shared)))),
            clients: LinkClients::default(),
            checker: Checker::new(Arc::clone(&shared)),
            batch: None,
            last_batch_end: Instant::now(),
            next_notification: Instant::now(),
            is_leader: true,
            shared,
        }
    }

    /// Runs until there is nothing to do for a while; `end` says whether it may end then.
    /// After a panic the actor starts over, and keeps only its inbox.
    pub(super) async fn run(mut self, end: impl Fn(&mpsc::UnboundedReceiver<Queued>) -> bool) {
        while AssertUnwindSafe(self.serve(&end)).catch_unwind().await.is_err() {
            error!(tyk = %self.shared.url, "the sync with Tyk panicked and starts over; its routes submit their jobs again");
            self = Self::new(self.shared, self.inbox);
            self.shared.state().start_over();
            sleep(self.shared.settings().backoff.0).await;
        }
    }

    async fn serve(&mut self, end: &impl Fn(&mpsc::UnboundedReceiver<Queued>) -> bool) {
        let shared = Arc::clone(&self.shared);
        let mut gauges = shared.settings().meter.share(shared.mode);
        let mut idle = Instant::now();
        let mut has_received = false;
        self.schedule_sweep();
        loop {
            self.follow_leadership();
            self.clients.drop_outdated(&shared);
            self.start_batch();
            let has_jobs = self.batch.is_some() || !self.queue.lock().is_empty();
            if self.is_leader {
                self.checker.start_due(&self.clients, has_jobs);
                self.notify_routes();
            }
            // Counting walks through all documents, which is too slow for each job of a burst.
            if !std::mem::take(&mut has_received) {
                gauges.set(shared.state().count_for_gauges());
            }
            if has_jobs || self.checker.is_busy() || !shared.state().is_empty() {
                idle = Instant::now();
            } else if idle.elapsed() >= self.shared.settings().idle && end(&self.inbox) {
                return;
            }
            let wake = self.wake_at(idle);
            tokio::select! {
                job = self.inbox.recv() => match job {
                    Some(job) => {
                        has_received = true;
                        let mut queue = self.queue.lock();
                        queue.push(job);
                        while let Ok(more) = self.inbox.try_recv() {
                            queue.push(more);
                        }
                    }
                    None => return,
                },
                Some(outcome) = OptionFuture::from(self.batch.as_mut()) => self.finish_batch(outcome),
                Some(read) = self.checker.next_finished() => self.checker.record_read(read, &mut self.clients),
                () = shared.wake.notified() => {}
                () = sleep_until(wake) => {}
            }
        }
    }

    /// Forgets all state when the lease is lost, because another process may write from then on. An actor that slept or ran
    /// a batch through the loss does so when the next term begins.
    fn follow_leadership(&mut self) {
        let leads = (self.shared.seams.may_write)();
        let is_outdated = self.batch.is_none() && self.shared.is_outdated.load(Ordering::SeqCst);
        if is_outdated || (!leads && self.is_leader && self.batch.is_none()) {
            *self.shared.state() = SyncState::new(self.shared.here.clone());
            self.shared.is_outdated.store(false, Ordering::SeqCst);
        }
        let begins = leads && (is_outdated || !self.is_leader);
        if leads || self.batch.is_none() {
            self.is_leader = leads;
        }
        if begins {
            self.schedule_sweep();
        }
    }

    /// Schedules the search for the documents that earlier leaders left behind.
    fn schedule_sweep(&self) {
        if self.shared.seams.routes.get().is_some() {
            let settings = self.shared.settings();
            let at = Instant::now() + settings.jitter.around(settings.sweep_after, 0.2);
            self.shared.state().sweep.schedule(at);
        }
    }

    fn pause_ends_at(&self) -> Instant {
        self.last_batch_end + self.shared.batch_pause()
    }

    /// Returns when a batch of orphans alone may start.
    fn orphans_at(&self) -> Option<Instant> {
        let at = self.shared.state().orphans.next_at()?;
        self.clients.usable_connection(&self.shared)?;
        Some(at.max(self.pause_ends_at()))
    }

    /// Returns when the next timed work is due.
    fn wake_at(&self, idle: Instant) -> Instant {
        let now = Instant::now();
        let can_start = self.batch.is_none();
        let queue = self.queue.lock();
        let jobs = (can_start && !queue.is_empty()).then(|| queue.ready_at(now, self.pause_ends_at()));
        let orphans = (can_start && self.is_leader).then(|| self.orphans_at()).flatten();
        let checks = match self.is_leader {
            true => self.checker.next_at(&self.clients, now),
            false => Some(now + Duration::from_secs(1)),
        };
        let state = self.shared.state();
        // A follower neither probes nor notifies, so these times would stay due.
        let probe = state.links.next_probe_at().filter(|_| self.is_leader);
        let notification =
            (self.is_leader && state.notifications.has_queued()).then_some(self.next_notification);
        let end = state.is_empty().then(|| idle + self.shared.settings().idle);
        let times = [jobs, orphans, checks, probe, notification, end].into_iter();
        let wake = times
            .flatten()
            .fold(now + Duration::from_secs(3600), Instant::min);
        // A loop that finds nothing to do must not spin.
        wake.max(now + Duration::from_millis(1))
    }

    /// Starts a batch if one is due.
    fn start_batch(&mut self) {
        let now = Instant::now();
        let mut queue = self.queue.lock();
        queue.drop_abandoned();
        if self.batch.is_some() {
            return;
        }
        // Orphans join any batch, and start their own if no job is queued.
        let alone = queue.is_empty();
        if alone && !(self.is_leader && self.orphans_at().is_some_and(|at| at <= now)) {
            return;
        }
        if !alone && queue.ready_at(now, self.pause_ends_at()) > now {
            return;
        }
        let queued = queue.take_batch();
        let connection = match queued.first() {
            Some(first) => Some(Arc::clone(&first.connection)),
            None if alone => self.clients.usable_connection(&self.shared),
            None => None,
        };
        let Some(connection) = connection else {
            return;
        };
        let (routes, settings) = (self.shared.seams.routes.get(), self.shared.settings());
        let orphans = self.shared.state().orphan_jobs(routes, settings, now);
        if queued.is_empty() && orphans.is_empty() {
            return;
        }
        let client = self.clients.get(&connection.fingerprint).map(|(_, api)| api);
        let (shared, waiting) = (Arc::clone(&self.shared), Arc::clone(&self.queue));
        self.batch = Some(run_batch(shared, waiting, connection, client, queued, orphans).boxed());
    }

    fn finish_batch(&mut self, outcome: BatchOutcome) {
        let (connection, jobs, done) = (outcome.connection, outcome.jobs, outcome.done);
        self.batch = None;
        self.last_batch_end = Instant::now();
        self.shared.state().unsettle();
        for (index, (job, _)) in outcome.orphans.iter().enumerate() {
            self.finish_orphan_job(job, done.as_ref().and_then(|done| done.get(index)));
        }
        let done: Option<Vec<Done>> = done.map(|done| done.into_iter().skip(outcome.orphans.len()).collect());
        match &outcome.broken {
            Some(error) if error.class == TykErrorClass::Fenced => {}
            Some(error) => {
                self.shared.record_link_down(&connection, error);
                let mut state = self.shared.state();
                for (Queued { job, .. }, done) in jobs.iter().zip(done.iter().flatten()) {
                    if !done.is_clean() {
                        state.notifications.wait_for_link(&job.owner.route);
                    }
                }
            }
            None if outcome.was_answered => self.shared.record_link_up(&connection),
            None => {}
        }
        let is_reusable = outcome
            .broken
            .is_none_or(|error| error.class == TykErrorClass::Unreachable);
        self.clients
            .replace(&connection, outcome.client.filter(|_| is_reusable));
        let done = done.unwrap_or_else(|| {
            error!(tyk = %self.shared.url, "a batch of Tyk documents panicked; its routes submit their jobs again");
            fail_jobs(&self.shared, &connection.org, &jobs, &internal_error())
        });
        for (queued, done) in jobs.into_iter().zip(done) {
            // The route's status may rest on an answer from before this job's changes.
            let route = &queued.job.owner.route;
            let is_clean = done.is_clean();
            match queued.reply.send(done) {
                Ok(()) if is_clean => self.shared.state().fill.record_confirmed(route),
                Err(_) if !self.queue.lock().has_route(route) => {
                    self.shared.state().notifications.enqueue_route(route);
                }
                _ => {}
            }
        }
    }

    fn finish_orphan_job(&self, job: &Job, done: Option<&Done>) {
        let (settings, now) = (self.shared.settings(), Instant::now());
        let given_up = self.shared.state().finish_orphan_job(job, done, settings, now);
        for (id, why) in given_up {
            warn!(
                api = &*id, route = %job.owner.route, tyk = %self.shared.url,
                "Tyk API of an HTTPRoute that is gone could not be removed and is left until the next start: {why}"
            );
        }
    }

    /// Notifies routes, a few at a time.
    fn notify_routes(&mut self) {
        let now = Instant::now();
        if now < self.next_notification || !self.shared.state().notifications.has_queued() {
            return;
        }
        let (most, pause) = self.shared.settings().burst;
        let routes = self.shared.state().notifications.take_routes(most);
        self.next_notification = now + pause;
        for route in routes {
            (self.shared.seams.drifted)(&route);
        }
    }
}
