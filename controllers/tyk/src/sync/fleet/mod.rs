//! Keeps every replica of an open-source gateway in step: each has its own folder of APIs.
//!
//! A job is a wish for the whole *fleet*. Each `member` runs it with an actor of its own, and the ready members answer for the
//! fleet. The `supervisor` matches the members with the `roster` of Pods. A member that joins or has missed jobs asks the
//! routes in its `backlog` to submit theirs again, so no document is kept, and then gets the `marker`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
};

use async_trait::async_trait;
use futures::future::{join_all, select_ok};
use parking_lot::Mutex;
use tokio::{sync::watch, task::AbortHandle, time::Instant};

use super::{ActorPool, Done, FleetReport, Job, Prober, Routes, Syncing, Untouched, session::fenced_error};
use crate::{
    client::{Bundle, TykError},
    objects::Key,
    verdict::{CertificateUse, Connection, Mode},
};

mod backlog;
mod dial;
mod kept;
mod lag;
mod marker;
mod member;
mod roster;
mod supervisor;

use lag::LagWatch;
pub use marker::{MARKER_HOST, MARKER_PATH};
use member::Member;
pub use roster::{Discovery, Replica, Roster, Standing, find_service, list_replicas};
use supervisor::{Fleet, FleetSeams, FleetSupervisor};

/// The URL, and the Service if the context names one. A credential thus goes only to the Pods that its own context names.
type FleetKey = (String, Option<Key>);

fn fleet_key(connection: &Connection) -> FleetKey {
    (connection.url.clone(), connection.fleet.service.clone())
}

/// Dropping this ends the fleet.
struct Supervised {
    fleet: Arc<Fleet>,
    task: AbortHandle,
}

impl Drop for Supervised {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The fleets of a process, and the actors of its Dashboards.
pub struct Fleets {
    seams: Arc<FleetSeams>,
    dashboards: ActorPool,
    fleets: Arc<Mutex<BTreeMap<FleetKey, Supervised>>>,
    term_began: Mutex<Instant>,
}

impl Fleets {
    /// `pool` serves the Dashboards, and gives each member its seams and settings.
    pub fn new(pool: ActorPool, discovery: Arc<dyn Discovery>) -> Self {
        Self {
            seams: Arc::new(FleetSeams {
                actors: Arc::clone(pool.seams()),
                discovery,
                report_listener: OnceLock::new(),
            }),
            dashboards: pool,
            fleets: Arc::default(),
            term_began: Mutex::new(Instant::now()),
        }
    }

    /// Returns the fleet of a connection, and starts it if needed. Other settings start it anew.
    fn open(&self, connection: &Arc<Connection>) -> Arc<Fleet> {
        let (mut fleets, key) = (self.fleets.lock(), fleet_key(connection));
        if let Some(Supervised { fleet, task }) = fleets.get(&key)
            && !task.is_finished()
        {
            let mut latest = fleet.connection.lock();
            if latest.fleet == connection.fleet {
                *latest = Arc::clone(connection);
                return Arc::clone(fleet);
            }
            // Of two contexts for one Tyk, one is enough for the marker.
            if latest.context != connection.context && latest.fleet.has_marker {
                return Arc::clone(fleet);
            }
        }
        fleets.retain(|(url, _), other| *url != key.0 || other.fleet.latest().context != connection.context);
        let started = self.start(connection);
        let fleet = Arc::clone(&started.fleet);
        fleets.insert(key, started);
        fleet
    }

    fn start(&self, connection: &Arc<Connection>) -> Supervised {
        let fleet = Arc::new(Fleet {
            members: watch::Sender::new(None),
            connection: Mutex::new(Arc::clone(connection)),
            report: Mutex::default(),
            wake: Arc::default(),
        });
        let sweep_from = *self.term_began.lock() + self.seams.actors.settings.sweep_after;
        let supervisor = FleetSupervisor::new(Arc::clone(&self.seams), Arc::clone(&fleet), sweep_from);
        let (fleets, own, key) = (
            Arc::downgrade(&self.fleets),
            Arc::downgrade(&fleet),
            fleet_key(connection),
        );
        let task = tokio::spawn(supervisor.run(move || {
            let Some(fleets) = fleets.upgrade() else {
                return true;
            };
            let mut fleets = fleets.lock();
            // The map and the supervisor hold the fleet; any further holder is a reconcile.
            own.strong_count() == 2 && fleets.remove(&key).is_some()
        }));
        let task = task.abort_handle();
        Supervised { fleet, task }
    }

    /// Waits until the members of a connection are known. Fails if this process does not lead.
    async fn find_members(
        &self,
        connection: &Arc<Connection>,
    ) -> Result<(Arc<Fleet>, Vec<Arc<Member>>), TykError> {
        while (self.seams.actors.may_write)() {
            let fleet = self.open(connection);
            drop(fleet.members.subscribe().wait_for(Option::is_some).await);
            let members = fleet.list_members();
            if !members.is_empty() {
                return Ok((fleet, members));
            }
            // The fleet has just ended.
            tokio::time::sleep(self.seams.actors.settings.gather).await;
        }
        Err(fenced_error())
    }

    fn list_members(&self) -> Vec<Arc<Member>> {
        let fleets = self.fleets.lock();
        fleets.values().flat_map(|one| one.fleet.list_members()).collect()
    }

    /// Runs a job on every member. Returns `None` if no member that counts is left to answer.
    async fn run_job(&self, connection: &Arc<Connection>, job: &Job) -> Result<Option<Done>, TykError> {
        let (fleet, members) = self.find_members(connection).await?;
        let best = members.iter().map(|member| member.standing()).min();
        // Without an index nothing would catch a member up later.
        let is_last_chance = self.seams.actors.routes.get().is_none();
        let lag = LagWatch::new(members.iter().map(|member| &member.lag), &fleet.wake);
        let answers = members.iter().map(async |member| {
            let standing = member.standing();
            let counts = Some(standing) == best || (is_last_chance && standing < Standing::Leaving);
            let done = if counts || member.must_be_awaited() {
                member.confirm(connection, job).await
            } else {
                member.send(connection, job);
                None
            };
            lag.record_end(&member.lag, done.as_ref().is_some_and(Done::is_clean));
            done.filter(|_| counts)
        });
        let answers: Vec<Done> = tokio::select! {
            biased;
            answers = join_all(answers) => answers.into_iter().flatten().collect(),
            never = lag.run() => match never {},
        };
        // While no member is ready, a Pod that has not started yet says nothing about the route.
        let is_enough = best != Some(Standing::Ready) && !is_last_chance;
        let clean = answers.iter().find(|done| is_enough && done.is_clean()).cloned();
        Ok(clean.or_else(|| answers.into_iter().reduce(Done::merge)))
    }
}

#[async_trait]
impl Syncing for Fleets {
    async fn submit(&self, connection: &Arc<Connection>, job: Job) -> Done {
        if connection.mode == Mode::Dashboard {
            return self.dashboards.submit(connection, job).await;
        }
        loop {
            match self.run_job(connection, &job).await {
                Ok(Some(done)) => return done,
                Ok(None) => tokio::time::sleep(self.seams.actors.settings.gather).await,
                Err(error) => return job.fail(&error),
            }
        }
    }

    async fn reach(&self, connection: &Arc<Connection>, route: &Key) -> Result<(), TykError> {
        if connection.mode == Mode::Dashboard {
            return self.dashboards.reach(connection, route).await;
        }
        // Without the lease, the job fails as fenced.
        let Ok((_fleet, members)) = self.find_members(connection).await else {
            return Ok(());
        };
        let probes = members.iter().map(|member| member.pool.reach(connection, route));
        select_ok(probes).await.map(drop)
    }

    async fn read_bundle(&self, used: &CertificateUse) -> Result<Bundle, TykError> {
        self.dashboards.read_bundle(used).await
    }

    async fn keep(&self, untouched: Untouched) {
        let fleets: Vec<_> = self
            .fleets
            .lock()
            .values()
            .map(|one| Arc::clone(&one.fleet))
            .collect();
        for fleet in fleets {
            let members = fleet.list_members();
            join_all(
                members
                    .iter()
                    .map(|member| kept::catch_up(member, &members, &untouched)),
            )
            .await;
            fleet.wake.notify_one();
        }
    }

    fn forget(&self, route: &Key) {
        self.dashboards.forget(route);
        self.list_members().iter().for_each(|member| member.forget(route));
    }

    fn known_ids(&self, route: &Key) -> Vec<(Arc<Connection>, BTreeSet<String>)> {
        let members = self.list_members();
        let members = members.iter().filter(|member| member.can_vouch(route));
        let mut known: Vec<(Arc<Connection>, BTreeSet<String>)> = self.dashboards.known_ids(route);
        for (connection, ids) in members.flat_map(|member| member.pool.known_ids(route)) {
            match known
                .iter_mut()
                .find(|(other, _)| other.tyk() == connection.tyk())
            {
                Some((_, all)) => all.extend(ids),
                None => known.push((connection, ids)),
            }
        }
        known
    }

    fn is_same_tyk(&self, connection: &Connection, tyk: &str) -> bool {
        let members = self.list_members();
        let mut pools = members
            .iter()
            .map(|member| &member.pool)
            .chain([&self.dashboards]);
        pools.any(|pool| pool.is_same_tyk(connection, tyk))
    }

    fn begin_term(&self) {
        self.dashboards.begin_term();
        *self.term_began.lock() = Instant::now();
        self.fleets.lock().clear();
    }

    fn sweep(&self, connection: &Arc<Connection>) {
        if connection.mode == Mode::Dashboard {
            self.dashboards.sweep(connection);
        } else if (self.seams.actors.may_write)() {
            for member in self.open(connection).list_members() {
                member.set_connection(connection);
                member.pool.sweep(connection);
            }
        }
    }

    fn prober(&self) -> Option<Arc<dyn Prober>> {
        self.dashboards.prober()
    }

    fn set_routes(&self, routes: Arc<dyn Routes>) {
        self.dashboards.set_routes(routes);
    }

    fn report(&self, connection: &Connection) -> FleetReport {
        match (connection.mode, self.fleets.lock().get(&fleet_key(connection))) {
            (Mode::Dashboard, _) => FleetReport::Single,
            (Mode::OpenSource, None) => FleetReport::Unknown,
            (Mode::OpenSource, Some(one)) => one.fleet.report.lock().clone(),
        }
    }

    fn listen_to_reports(&self, listener: Box<dyn Fn() + Send + Sync>) {
        let _ = self.seams.report_listener.set(listener);
    }
}
