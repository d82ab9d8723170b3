//! The fleets of a process, one for each Tyk. Reconciles reach sync only through these methods.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures::future::join_all;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;

use super::{
    Connector, Done, Drifted, FleetReport, Job, Listing, LostRequest, Routes, SyncSettings, Untouched,
    apply::fenced_error,
    converge::{list_member, read_member},
    fleet::Fleet,
    member::Member,
    roster::{Discovery, Standing},
    shared::{Outside, Seams},
    supervisor::supervise,
    trace::{create_span, record_result},
};
use crate::{
    client::{Bundle, TykClient, TykError, http::MayWrite},
    metrics::mark_span_failed,
    objects::Key,
    verdict::{CertificateUse, Connection, Mode},
};

/// Tyk answers a write within milliseconds. After this time, the next leader must know of it.
const OVERDUE: Duration = Duration::from_millis(500);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FleetKey {
    tyk: String,
    mode: Mode,
    /// The Service that the context names. A credential thus goes only to the Pods that its own context names.
    service: Option<Key>,
}

impl FleetKey {
    fn of(connection: &Connection) -> Self {
        let (url, org) = connection.tyk();
        Self {
            tyk: format!("{url}\n{org}"),
            mode: connection.mode,
            service: connection.fleet.service.clone(),
        }
    }
}

/// Dropping this ends the fleet.
struct Supervised(Arc<Fleet>);

impl Drop for Supervised {
    fn drop(&mut self) {
        self.0.end();
        self.0.seams.outside.inherit(self.0.list_lost(Duration::ZERO));
    }
}

/// The fleets of a process. They start when a connection is first used, and end with this value.
pub struct Fleets {
    pub(super) seams: Seams,
    discovery: Option<Arc<dyn Discovery>>,
    fleets: Mutex<BTreeMap<FleetKey, Supervised>>,
    term_began: Mutex<Instant>,
}

impl Fleets {
    /// Reaches each Tyk at its URL through `connector`, and writes only while `may_write`. Calls `drifted` for each route
    /// whose answer has changed.
    pub fn new(
        connector: Arc<dyn Connector>,
        drifted: Drifted,
        may_write: MayWrite,
        settings: SyncSettings,
    ) -> Self {
        let outside = Outside {
            drifted,
            deleted: Mutex::default(),
            inherited: Mutex::default(),
            routes: OnceLock::new(),
            link_listener: OnceLock::new(),
            report_listener: OnceLock::new(),
        };
        Self {
            seams: Seams {
                connector,
                may_write,
                settings,
                outside: Arc::new(outside),
            },
            discovery: None,
            fleets: Mutex::default(),
            term_began: Mutex::new(Instant::now()),
        }
    }

    /// Keeps each Pod of an open-source gateway in step.
    #[must_use]
    pub fn with_discovery(mut self, discovery: Arc<dyn Discovery>) -> Self {
        self.discovery = Some(discovery);
        self
    }

    /// Returns the fleet of a connection, and starts it if needed. Fails if this process does not lead.
    fn open(&self, connection: &Arc<Connection>) -> Result<Arc<Fleet>, TykError> {
        let mut fleets = self.fleets.lock();
        let key = FleetKey::of(connection);
        if let Some(Supervised(fleet)) = fleets.get(&key).filter(|known| known.0.is_alive()) {
            fleet.state().set_connection(connection);
            return Ok(Arc::clone(fleet));
        }
        fleets.retain(|_, other| other.0.is_alive());
        if !(self.seams.may_write)() {
            return Err(fenced_error());
        }
        let fleet = Arc::new(Fleet::new(
            self.seams.clone(),
            connection,
            *self.term_began.lock(),
        ));
        // The context names another Service now. Its routes, and those of other contexts, say again what they want.
        let is_replaced = |other: &FleetKey, old: &mut Supervised| {
            other.tyk == key.tyk && old.0.latest().context == connection.context
        };
        let replaced: Vec<_> = fleets.extract_if(.., is_replaced).collect();
        fleets.insert(key, Supervised(Arc::clone(&fleet)));
        drop(fleets);
        for (_, old) in replaced {
            let routes: Vec<Key> = old
                .0
                .state()
                .desired
                .entries()
                .map(|entry| entry.route().clone())
                .collect();
            fleet.notify(routes);
        }
        let discovery = self
            .discovery
            .clone()
            .filter(|_| connection.mode == Mode::OpenSource);
        tokio::spawn(supervise(Arc::clone(&fleet), discovery));
        Ok(fleet)
    }

    pub(super) fn find(&self, connection: &Connection) -> Option<Arc<Fleet>> {
        Some(Arc::clone(&self.fleets.lock().get(&FleetKey::of(connection))?.0))
    }

    fn list(&self) -> Vec<Arc<Fleet>> {
        let fleets = self.fleets.lock();
        let alive = fleets.values().filter(|one| one.0.is_alive());
        alive.map(|one| Arc::clone(&one.0)).collect()
    }

    /// Lists the members that are not leaving, once it is known whether the Tyk can be reached.
    async fn list_staying(&self, connection: &Arc<Connection>) -> Result<Vec<Arc<Member>>, TykError> {
        let fleet = self.open(connection)?;
        await_answer(&fleet, || fleet.state().reach(&connection.context).map(drop)).await?;
        let mut members = fleet.list_members();
        members.retain(|member| member.standing() < Standing::Leaving);
        Ok(members)
    }
}

/// Waits until the fleet has an answer. Fails if the fleet ends first.
async fn await_answer<T>(fleet: &Fleet, answer: impl Fn() -> Option<T>) -> Result<T, TykError> {
    let mut progress = fleet.progress.subscribe();
    while fleet.is_alive() {
        if let Some(answer) = answer() {
            return Ok(answer);
        }
        fleet.wake.notify_one();
        drop(progress.changed().await);
    }
    Err(fenced_error())
}

impl Fleets {
    /// Makes a job the desired state of its route, and waits for the answer of the members. Dropping the future ends only the
    /// wait. Handing in the same job again costs no request, unless it has failed.
    pub async fn submit(&self, connection: &Arc<Connection>, job: Job) -> Done {
        let span = create_span("submit", connection, job.apis.len(), job.remove.len());
        let answer = async {
            let (fleet, route) = (self.open(connection)?, &job.owner.route);
            let followed = fleet.traces.follow(route, &span);
            fleet.publish(connection, &job);
            if let Some(followed) = &followed {
                for member in fleet.list_members() {
                    let progress = member.progress();
                    if progress.agenda.due.contains_key(route) {
                        followed.record_wait(member.name());
                    }
                }
            }
            await_answer(&fleet, || fleet.take_answer(route)).await
        };
        let done = answer.await.unwrap_or_else(|error| job.fail(&error));
        if let Some(message) = record_result(&span, &done) {
            // The cause of a reconcile that fails without a condition of its own.
            tracing::Span::current().record("error.message", message);
        }
        done
    }

    /// Checks that a Tyk answers on the connection. Called before a route records its first ids there, so that the operator
    /// does not keep looking for APIs at a mistyped URL. Costs a request only while the answer is unknown. A route that gets
    /// `Err` is notified when the answer changes.
    pub async fn reach(&self, connection: &Arc<Connection>, route: &Key) -> Result<(), TykError> {
        // Without the lease, the job fails as fenced.
        let Ok(fleet) = self.open(connection) else {
            return Ok(());
        };
        let (context, span) = (&connection.context, create_span("reach", connection, 0, 0));
        let answer = await_answer(&fleet, || fleet.state().reach(context)).await;
        let mut state = fleet.state();
        answer
            .unwrap_or(Ok(()))
            .inspect_err(|error| mark_span_failed(&span, error.class.label(), &error.message))
            .inspect_err(|_| drop(state.unreached.insert(route.clone(), context.clone())))
    }

    /// Reads a certificate with its key, for a document that embeds them. See [`Connector::bundle`].
    pub async fn read_bundle(&self, used: &CertificateUse) -> Result<Bundle, TykError> {
        self.seams.connector.bundle(used).await
    }

    /// Returns the client of a member that answers, for a call that any member can serve. Fails if none answers.
    pub async fn find_client(&self, connection: &Arc<Connection>) -> Result<Arc<dyn TykClient>, TykError> {
        let fleet = self.open(connection)?;
        let find = || {
            let state = fleet.state();
            let working = state.members.iter().filter_map(|member| {
                let link = member
                    .progress()
                    .links
                    .choose(Some(&connection.context))?
                    .working()?;
                Some((member.standing(), link.client))
            });
            match working.min_by_key(|(standing, _)| *standing) {
                Some((_, client)) => Some(Ok(client)),
                None => state.reach(&connection.context)?.err().map(Err),
            }
        };
        await_answer(&fleet, find).await?
    }

    /// Reads one document from every member that is not leaving.
    pub async fn read_copies(
        &self,
        connection: &Arc<Connection>,
        id: &str,
    ) -> Vec<Result<Option<Value>, TykError>> {
        match self.list_staying(connection).await {
            Ok(members) => join_all(members.iter().map(|member| read_member(member, connection, id))).await,
            Err(error) => vec![Err(error)],
        }
    }

    /// Lists the APIs of an installation (cluster and controllerName) in every member.
    pub async fn list_apis(&self, connection: &Arc<Connection>, installation: (String, String)) -> Listing {
        let mut listing = Listing::default();
        let members = self.list_staying(connection).await.unwrap_or_else(|error| {
            listing.errors.push(error);
            Vec::new()
        });
        let staying = members.iter();
        for answer in join_all(staying.map(|member| list_member(member, connection, &installation))).await {
            match answer {
                Ok(found) => listing.apis.extend(found),
                Err(error) => listing.errors.push(error),
            }
        }
        listing
    }

    /// Learns what a reconcile leaves alone, before its jobs. Replicas that lack a kept API get a copy.
    pub fn keep(&self, untouched: &Untouched) {
        // A fleet that only the job starts would take that job for all that the route wants.
        if !untouched.kept.is_empty() {
            untouched
                .busy
                .iter()
                .for_each(|connection| self.sweep(connection));
        }
        self.list().iter().for_each(|fleet| fleet.keep(untouched));
    }

    /// Forgets a deleted route: stops checking its documents and removes them from every Tyk in the background, retrying
    /// until they are gone. A document of another owner stays. If the route comes back, submitting a job that names one of
    /// these ids cancels the removal of that id at once.
    pub fn forget(&self, route: &Key) {
        self.list().iter().for_each(|fleet| fleet.forget(route));
    }

    /// Returns the route's known ids, with the connection to their Tyk. These are more than the annotation lists if another
    /// client removed the annotation. Costs no request.
    pub fn known_ids(&self, route: &Key) -> Vec<(Arc<Connection>, BTreeSet<String>)> {
        let fleets = self.list();
        let known = fleets.iter().map(|fleet| {
            let state = fleet.state();
            (Arc::clone(&state.desired.latest), state.list_known(route))
        });
        known.filter(|(_, ids)| !ids.is_empty()).collect()
    }

    /// Returns the connection with which this process last used the Tyk `tyk` ([`Connection::digest`]). Its client outlasts the context.
    pub fn recall_connection(&self, tyk: &str) -> Option<Arc<Connection>> {
        let fleets = self.list();
        let mut latest = fleets
            .iter()
            .map(|fleet| Arc::clone(&fleet.state().desired.latest));
        latest.find(|connection| connection.digest() == tyk)
    }

    /// Whether documents in that Tyk say that the operator wrote them to the Tyk `tyk` ([`Connection::digest`]): then both
    /// names lead to one Tyk. Costs no request, and knows the documents that this process has read since it leads.
    pub fn is_same_tyk(&self, connection: &Connection, tyk: &str) -> bool {
        let members = self.find(connection).map(|fleet| fleet.list_members());
        members
            .iter()
            .flatten()
            .any(|member| member.shared.observed().has_alias(tyk))
    }

    /// Whether a member that did not count for a route's answer may still have one of its documents.
    pub fn owes_removal(&self, route: &Key) -> bool {
        self.list().iter().any(|fleet| fleet.state().owes_removal(route))
    }

    /// Takes in the uids of deleted routes, whose documents wait for no restore.
    pub fn recall_deleted(&self, uids: Vec<String>) {
        *self.seams.outside.deleted.lock() = uids.into_iter().collect();
    }

    /// Lists the requests that may still reach a Tyk; `None` while this process does not lead.
    pub fn list_lost(&self) -> Option<Vec<LostRequest>> {
        let mut lost = self.seams.outside.inherited.lock().clone();

        lost.extend(self.list().iter().flat_map(|fleet| fleet.list_lost(OVERDUE)));
        (self.seams.may_write)().then_some(lost)
    }

    /// Takes in what [`Self::list_lost`] returned to the previous leader.
    pub fn recall_lost(&self, lost: Vec<LostRequest>) {
        self.seams.outside.inherit(lost);
    }

    /// Forgets what earlier terms as leader have learned about every Tyk: another process may have written since.
    pub fn begin_term(&self) {
        *self.term_began.lock() = Instant::now();
        self.fleets.lock().clear();
    }

    /// Looks after a Tyk even if no route submits a job: it may hold documents of deleted routes, or need its marker. Neither
    /// happens before [`Self::set_routes`].
    pub fn sweep(&self, connection: &Arc<Connection>) {
        drop(self.open(connection));
    }

    /// Sets the source that knows which routes exist. No sweep runs without it.
    pub fn set_routes(&self, routes: Arc<dyn Routes>) {
        let _ = self.seams.outside.routes.set(routes);
    }

    /// Returns how far the replicas behind a connection are. Costs no request.
    pub fn report(&self, connection: &Connection) -> FleetReport {
        match connection.mode {
            Mode::Dashboard => FleetReport::Single,
            Mode::OpenSource => self
                .find(connection)
                .map(|fleet| fleet.state().report.clone())
                .unwrap_or_default(),
        }
    }

    /// Sets the one listener that learns when a report changes. It must return quickly.
    pub fn listen_to_reports(&self, listener: Box<dyn Fn() + Send + Sync>) {
        let _ = self.seams.outside.report_listener.set(listener);
    }
}
