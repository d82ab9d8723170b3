//! An actor's background reads: probes of links that are down, the sweep, and drift checks at a bounded rate. The checker
//! never writes or deletes a document.

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use tokio::time::Instant;
use tracing::{error, warn};

use super::{
    clients::LinkClients,
    drift,
    session::{classify_error, is_link_error},
    shared::Shared,
    state::Check,
    sweep,
};
use crate::{
    client::{TykClient, TykError, TykErrorClass},
    objects::{Fingerprint, Key},
    translate::Owner,
    verdict::Connection,
};

const MAX_CONCURRENT_READS: usize = 4;

#[derive(PartialEq)]
enum ReadPurpose {
    Check(Check),
    Probe,
    Sweep,
}

enum Observation {
    /// The id, the version of its record when the check started, and Tyk's document.
    Document(Arc<str>, u64, Option<Box<serde_json::Value>>),
    /// The gateway is starting: it says nothing about documents.
    Starting(Arc<str>),
    /// The id, and whether the store has the certificate with its key.
    Certificate(Arc<str>, bool),
    /// The client whose probe Tyk answered.
    Client(Arc<dyn TykClient>),
    /// Documents of this installation that no job has named, and the client that listed them.
    Swept(Vec<(String, Owner)>, Arc<dyn TykClient>),
}

pub(super) struct FinishedRead {
    purpose: ReadPurpose,
    link: Fingerprint,
    /// `None` after a panic.
    answer: Option<Result<Observation, TykError>>,
}

pub(super) struct Checker {
    shared: Arc<Shared>,
    reads: FuturesUnordered<BoxFuture<'static, FinishedRead>>,
    /// The rate limit allows no check before this time.
    next_check: Instant,
    last_check: Instant,
}

impl Checker {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            reads: FuturesUnordered::new(),
            next_check: Instant::now(),
            last_check: Instant::now(),
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        !self.reads.is_empty()
    }

    fn has_capacity(&self) -> bool {
        self.reads.len() < MAX_CONCURRENT_READS
    }

    /// Waits for a read to finish; returns `None` at once if no read runs. Cancel safe.
    pub(super) async fn next_finished(&mut self) -> Option<FinishedRead> {
        self.reads.next().await
    }

    /// Returns when the next check or the sweep may start.
    pub(super) fn next_at(&self, clients: &LinkClients, now: Instant) -> Option<Instant> {
        // While every link is down, due checks wait for a probe.
        let can_check = clients.find_working(&self.shared).is_some() || self.untried_connection().is_some();
        let due = self.shared.state().schedule.next_at(now);
        let check = due.filter(|_| self.has_capacity() && can_check).map(|due| {
            let canary = self.last_check + self.shared.settings().canary;
            due.min(canary).max(self.next_check)
        });
        check.into_iter().chain(self.sweep_at(clients)).min()
    }

    fn sweep_at(&self, clients: &LinkClients) -> Option<Instant> {
        let at = self.shared.state().sweep.due_at()?;
        (self.has_capacity() && clients.usable_connection(&self.shared).is_some()).then_some(at)
    }

    /// Returns the latest connection if its health is unknown and no read runs.
    fn untried_connection(&self) -> Option<Arc<Connection>> {
        let latest = self.shared.latest();
        (!self.is_busy() && !self.shared.state().links.is_known(&latest.fingerprint)).then_some(latest)
    }

    /// Starts the reads that are due. `has_jobs`: a batch runs or a job waits.
    pub(super) fn start_due(&mut self, clients: &LinkClients, has_jobs: bool) {
        let (shared, now) = (Arc::clone(&self.shared), Instant::now());
        let probes = shared.state().links.take_due_probes(now);
        for connection in probes {
            self.start_probe(connection);
        }
        self.start_sweep(clients, now);
        let settings = shared.settings();
        while self.has_capacity() && now >= self.next_check {
            let Some((connection, api)) = clients.find_working(&shared) else {
                // A job would make a client. But after a start all jobs may be trusted, and after a change of the credential
                // there may be no job.
                if let Some(latest) = self.untried_connection()
                    && !has_jobs
                    && shared.state().schedule.next_at(now).is_some()
                {
                    self.last_check = now;
                    self.start_probe(latest);
                }
                return;
            };
            let is_canary = self.last_check + settings.canary <= now;
            self.last_check = now;
            let mut state = shared.state();
            let Some(check) = state.schedule.take_due(now, is_canary) else {
                return;
            };
            let version = match &check {
                Check::Api(id) => state.documents.get(id).map_or(0, |record| record.version),
                Check::Certificate(_) => 0,
            };
            drop(state);
            self.next_check = now + Duration::from_secs(1) / settings.checks_per_second.max(1);
            let link = connection.fingerprint.clone();
            self.start_read(
                ReadPurpose::Check(check.clone()),
                link,
                run_check(api, check, version),
            );
        }
    }

    fn start_read(
        &self,
        purpose: ReadPurpose,
        link: Fingerprint,
        read: impl Future<Output = Result<Observation, TykError>> + Send + 'static,
    ) {
        let read = AssertUnwindSafe(read).catch_unwind();
        let finished = read.map(|answer| FinishedRead {
            purpose,
            link,
            answer: answer.ok(),
        });
        self.reads.push(finished.boxed());
    }

    fn start_probe(&self, connection: Arc<Connection>) {
        let seams = Arc::clone(&self.shared.seams);
        self.start_read(ReadPurpose::Probe, connection.fingerprint.clone(), async move {
            seams.probe(&connection).await.map(Observation::Client)
        });
    }

    /// Starts the sweep if it is due and the index knows all routes.
    fn start_sweep(&self, clients: &LinkClients, now: Instant) {
        let routes = self.shared.seams.routes.get();
        let (Some(routes), Some(connection)) = (routes, clients.usable_connection(&self.shared)) else {
            return;
        };
        if self.sweep_at(clients).is_none_or(|at| at > now) {
            return;
        }
        if !routes.leads_to(&connection) {
            self.shared.state().sweep.give_up();
            return;
        }
        // Any name shows whether the index knows all routes.
        let is_complete = routes.exists(&Key::default()).is_some();
        let Some((cluster, controller)) = routes.installation().filter(|_| is_complete) else {
            self.shared.state().sweep.wait_for_index(now);
            return;
        };
        if !self.shared.state().sweep.start() {
            return;
        }
        let link = connection.fingerprint.clone();
        let (shared, client) = (Arc::clone(&self.shared), clients.get(&link));
        self.start_read(ReadPurpose::Sweep, link, async move {
            let api = match client {
                Some((_, api)) => api,
                None => shared.seams.connect(&connection).await?,
            };
            match sweep::find_unknown(&shared, &api, (&cluster, &controller)).await {
                Ok(found) => Ok(Observation::Swept(found, api)),
                Err(error) => Err(classify_error(&api, error).await),
            }
        });
    }

    pub(super) fn record_read(&self, read: FinishedRead, clients: &mut LinkClients) {
        let (shared, purpose, link) = (&self.shared, read.purpose, read.link);
        let known = shared.state().links.connection(&link);
        let Some(answer) = read.answer else {
            error!(tyk = %shared.url, "a read from Tyk panicked");
            // A link that is down needs its next probe.
            let down = shared.state().links.error(&link).cloned();
            if let Some((connection, down)) = known.zip(down) {
                shared.record_link_down(&connection, &down);
            }
            self.reschedule(purpose, false);
            return;
        };
        let connection = known
            .or_else(|| clients.get(&link).map(|(connection, _)| connection))
            .or_else(|| Some(shared.latest()).filter(|latest| latest.fingerprint == link));
        match answer {
            Err(error) => {
                let lasts =
                    !error.is_transient() && !is_link_error(&error) && error.class != TykErrorClass::Fenced;
                if lasts && purpose == ReadPurpose::Sweep {
                    warn!(tyk = %self.shared.url, %error, "APIs of HTTPRoutes that are gone could not be looked for; not again before the next start");
                }
                // A probe is about no document, so the cause of its failure affects every call.
                let is_probe = purpose == ReadPurpose::Probe;
                self.reschedule(purpose, lasts);
                let down = shared.state().links.is_down(&link);
                if (down || is_link_error(&error) || (is_probe && error.class != TykErrorClass::Fenced))
                    && let Some(connection) = connection
                {
                    shared.record_link_down(&connection, &error);
                }
            }
            Ok(observation) => {
                if let Some(connection) = connection {
                    shared.record_link_up(&connection);
                    if let Observation::Client(api) | Observation::Swept(_, api) = &observation {
                        clients.insert(connection, Arc::clone(api));
                    }
                }
                match observation {
                    Observation::Document(id, version, document) => {
                        drift::record_document(shared, &id, version, document.as_deref())
                    }
                    Observation::Starting(id) => {
                        shared.state().recheck(&id, Instant::now(), shared.settings())
                    }
                    Observation::Certificate(id, is_stored) => {
                        drift::record_certificate(shared, &id, is_stored)
                    }
                    Observation::Swept(found, _) => sweep::record_found(shared, found),
                    Observation::Client(_) => {}
                }
            }
        }
    }

    /// Schedules a failed read again. The back-off of a link schedules its probes.
    fn reschedule(&self, purpose: ReadPurpose, is_permanent: bool) {
        let settings = self.shared.settings();
        let due = settings.next_check_at();
        match purpose {
            ReadPurpose::Check(check) => self.shared.state().schedule_check(check, due),
            ReadPurpose::Sweep => self.shared.state().sweep.record_failure(is_permanent, settings),
            ReadPurpose::Probe => {}
        }
    }
}

async fn run_check(api: Arc<dyn TykClient>, check: Check, version: u64) -> Result<Observation, TykError> {
    Ok(match check {
        Check::Api(id) => match api.get(&id).await {
            Ok(None) if !api.ready().await => Observation::Starting(id),
            Ok(document) => Observation::Document(id, version, document.map(Box::new)),
            Err(error) => return Err(classify_error(&api, error).await),
        },
        Check::Certificate(id) => match api.certificate(&id).await {
            Ok(found) => Observation::Certificate(id, found.is_some_and(|found| found.has_private)),
            Err(error) => return Err(classify_error(&api, error).await),
        },
    })
}
