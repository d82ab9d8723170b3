//! The actors of a process, one per Tyk. The pool starts them, and answers from their state the jobs that need no request.

use std::{
    collections::{BTreeSet, HashMap},
    sync::{Arc, OnceLock, atomic::Ordering},
};

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, oneshot},
    time::Instant,
};

use super::{
    Connector, Done, Drifted, Job, Prober, Routes, SyncSettings, Syncing, Trouble,
    actor::Actor,
    queue::Queued,
    session::{fenced_error, internal_error, is_link_error},
    shared::{Seams, Shared},
};
use crate::{
    client::{Bundle, TykError, http::MayWrite},
    objects::Key,
    verdict::{CertificateUse, Connection, Mode},
};

type ActorKey = (String, String, Mode);

fn actor_key(connection: &Connection) -> ActorKey {
    let (url, org) = connection.tyk();
    (url.to_owned(), org.to_owned(), connection.mode)
}

struct Running {
    shared: Arc<Shared>,
    jobs: mpsc::UnboundedSender<Queued>,
}

/// The actors of a process, one per connection, started when a job comes. Cheap to clone; they end with the last clone.
#[derive(Clone)]
pub struct ActorPool {
    seams: Arc<Seams>,
    actors: Arc<Mutex<HashMap<ActorKey, Running>>>,
}

impl ActorPool {
    /// Creates a pool that reaches Tyk through `connector`, writes only while `may_write`, and calls `drifted` for each route
    /// that must submit its job again.
    pub fn new(
        connector: Arc<dyn Connector>,
        drifted: Drifted,
        may_write: MayWrite,
        settings: SyncSettings,
    ) -> Self {
        Self {
            seams: Arc::new(Seams {
                connector,
                drifted,
                may_write,
                settings,
                routes: OnceLock::new(),
                link_listener: OnceLock::new(),
            }),
            actors: Arc::default(),
        }
    }

    pub(super) fn seams(&self) -> &Arc<Seams> {
        &self.seams
    }

    /// Returns the data of a connection's actor, and starts the actor if needed.
    pub(super) fn share(&self, connection: &Arc<Connection>) -> Arc<Shared> {
        Arc::clone(&self.actor(&mut self.actors.lock(), connection).shared)
    }

    /// Hands a job to the actor of its connection, unless the answer is known already.
    pub(super) fn enqueue_job(
        &self,
        connection: &Arc<Connection>,
        job: Job,
    ) -> Result<oneshot::Receiver<Done>, Done> {
        let mut actors = self.actors.lock();
        let running = self.actor(&mut actors, connection);
        if !(self.seams.may_write)() {
            let mut state = running.shared.state();
            let due = state.plan_job(&job, &connection.org, None, Instant::now());
            return Err(due.fail_all(&fenced_error()));
        }
        running.shared.set_latest(connection);
        if !running.shared.is_outdated.load(Ordering::SeqCst) {
            let mut state = running.shared.state();
            state.orphans.claim(&job);
            let due = state.plan_job(&job, &connection.org, None, Instant::now());
            if due.is_empty() {
                if state.schedule.take_needs_wake() {
                    running.shared.wake.notify_one();
                }
                return Err(due.done);
            }
            if let Some(error) = state.wait_if_down(&connection.fingerprint, &job.owner.route) {
                return Err(due.fail_all(&error));
            }
        }
        let is_known = running
            .shared
            .state()
            .documents
            .known_ids(&job.owner.route)
            .next()
            .is_some();
        let (reply, answer) = oneshot::channel();
        let queued = Queued {
            connection: Arc::clone(connection),
            is_urgent: is_known || !job.remove.is_empty(),
            job,
            reply,
            since: Instant::now(),
        };
        // The actor is there: it ends only under the lock that is held here.
        let _ = running.jobs.send(queued);
        Ok(answer)
    }

    /// Returns the actor of a connection, and starts it if needed.
    fn actor<'a>(
        &self,
        actors: &'a mut HashMap<ActorKey, Running>,
        connection: &Arc<Connection>,
    ) -> &'a Running {
        let entry = actors.entry(actor_key(connection));
        entry.or_insert_with_key(|key| self.start(connection, key.clone()))
    }

    fn start(&self, connection: &Arc<Connection>, key: ActorKey) -> Running {
        let (jobs, inbox) = mpsc::unbounded_channel();
        let shared = Arc::new(Shared::new(Arc::clone(&self.seams), connection));
        let actor = Actor::new(Arc::clone(&shared), inbox);
        let actors = Arc::downgrade(&self.actors);
        tokio::spawn(actor.run(move |inbox| {
            let Some(actors) = actors.upgrade() else {
                return true;
            };
            let mut actors = actors.lock();
            if !inbox.is_empty() {
                return false;
            }
            actors.remove(&key);
            true
        }));
        Running { shared, jobs }
    }
}

#[async_trait]
impl Syncing for ActorPool {
    async fn submit(&self, connection: &Arc<Connection>, job: Job) -> Done {
        let names: Vec<String> = job.apis.iter().map(|api| api.id.clone()).collect();
        let removed = job.remove.clone();
        let record_sync = |done: &Done| {
            if done.is_clean() {
                self.seams.settings.meter.record_sync(connection.mode);
            }
        };
        match self.enqueue_job(connection, job) {
            Err(done) => done,
            Ok(answer) => answer.await.inspect(record_sync).unwrap_or_else(|_| {
                let error = internal_error();
                let failed = |id| (id, Trouble::Failed(error.clone()));
                Done {
                    troubled: names.into_iter().map(failed).collect(),
                    remaining: removed.into_iter().map(failed).collect(),
                    ..Done::default()
                }
            }),
        }
    }

    async fn reach(&self, connection: &Arc<Connection>, route: &Key) -> Result<(), TykError> {
        if !(self.seams.may_write)() {
            // The job fails as fenced.
            return Ok(());
        }
        let shared = self.share(connection);
        shared.set_latest(connection);
        let link = &connection.fingerprint;
        let known = || {
            let mut state = shared.state();
            let down = state.wait_if_down(link, route);
            down.map(Err)
                .or_else(|| state.links.is_known(link).then_some(Ok(())))
        };
        if let Some(known) = known() {
            return known;
        }
        let _one = shared.reaching.lock().await;
        if let Some(known) = known() {
            return known;
        }
        match self.seams.probe(connection).await {
            Ok(_) => {
                shared.record_link_up(connection);
                Ok(())
            }
            Err(error) => {
                if is_link_error(&error) {
                    shared.record_link_down(connection, &error);
                    shared.state().notifications.wait_for_link(route);
                    shared.wake.notify_one();
                }
                Err(error)
            }
        }
    }

    async fn read_bundle(&self, used: &CertificateUse) -> Result<Bundle, TykError> {
        self.seams.connector.bundle(used).await
    }

    fn forget(&self, route: &Key) {
        let next = Instant::now() + self.seams.settings.gather;
        for running in self.actors.lock().values() {
            if running.shared.state().forget_route(route, next) {
                running.shared.wake.notify_one();
            }
        }
    }

    fn known_ids(&self, route: &Key) -> Vec<(Arc<Connection>, BTreeSet<String>)> {
        let actors = self.actors.lock();
        let known = actors.values().map(|running| {
            let ids: BTreeSet<_> = running.shared.state().documents.known_ids(route).collect();
            (running.shared.latest(), ids)
        });
        known.filter(|(_, ids)| !ids.is_empty()).collect()
    }

    fn is_same_tyk(&self, connection: &Connection, tyk: &str) -> bool {
        let actors = self.actors.lock();
        let running = actors.get(&actor_key(connection));
        running.is_some_and(|running| running.shared.state().has_alias(tyk))
    }

    fn begin_term(&self) {
        for running in self.actors.lock().values() {
            running.shared.is_outdated.store(true, Ordering::SeqCst);
            running.shared.wake.notify_one();
        }
    }

    fn sweep(&self, connection: &Arc<Connection>) {
        if !(self.seams.may_write)() {
            return;
        }
        // An actor sweeps by itself when it begins.
        let mut actors = self.actors.lock();
        let running = self.actor(&mut actors, connection);
        if running.shared.state().sweep.resume(Instant::now()) {
            running.shared.set_latest(connection);
            running.shared.wake.notify_one();
        }
    }

    fn prober(&self) -> Option<Arc<dyn Prober>> {
        Some(self.seams.clone())
    }

    fn set_routes(&self, routes: Arc<dyn Routes>) {
        let _ = self.seams.routes.set(routes);
    }
}
