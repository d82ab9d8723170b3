//! One gateway process of a fleet: an actor of its own, and the jobs that no reconcile waits for.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::{oneshot, watch},
    time::{Instant, sleep},
};
use tracing::warn;

use super::{
    backlog::Backlog,
    lag::LagToken,
    marker::{MarkerPart, is_route},
    roster::{Replica, Standing},
};
use crate::{
    client::{TykError, TykErrorClass},
    objects::Key,
    sync::{
        ActorPool, Done, Job, ReplicaState, Syncing as _, Trouble, session::internal_error, shared::Shared,
        state::DocumentState,
    },
    translate::Owner,
    verdict::Connection,
};

mod marking;

/// A Pod that has stopped answering does not count against a route for this long: Kubernetes may be about to say that it
/// is gone, and a Pod without a probe is ready before it listens.
const GRACE: Duration = Duration::from_secs(5);
/// For this long after a term begins, jobs wait for the sweep of a member that served before it.
const FIRST_SWEEP: Duration = Duration::from_secs(10);
/// A new Pod of a rollout is no trouble for this long.
const START: Duration = Duration::from_secs(30);
/// The pause between two looks at jobs that are under way.
const POLL: Duration = Duration::from_millis(50);
/// Beyond this size of the documents that nobody waits for, reconciles wait for the member although it is not ready.
const MAX_DETACHED_BYTES: usize = 4 << 20;
/// The wait after a failed write of the marker.
const MARKER_RETRY: Duration = Duration::from_secs(5);

/// A job in the actor's hands. Dropping it withdraws the job, unless a batch has taken it.
struct Handed {
    answer: oneshot::Receiver<Done>,
    owner: Owner,
    remove: Vec<String>,
    wanted_elsewhere: Vec<(String, String)>,
    bytes: usize,
}

struct Progress {
    backlog: Backlog,
    /// The statuses of routes vouch for its documents. They speak only for ready members.
    is_trusted: bool,
    /// The backlog has the routes that existed when the member joined.
    has_routes: bool,
    detached: BTreeMap<Key, Handed>,
    detached_bytes: usize,
    was_up: bool,
    down_since: Option<Instant>,
    /// The routes have learned that the member is ready and does not answer.
    has_alarmed: bool,
    has_marker: bool,
    marker_retry_at: Instant,
    /// The marker was sent before the routes had their answers. One such try is enough for a fill.
    has_sent_early: bool,
    /// The state's count of doubts when the backlog was last renewed.
    doubts: u64,
}

impl Progress {
    fn detach(&mut self, route: &Key, handed: Handed) {
        self.detached_bytes += handed.bytes;
        self.detached.insert(route.clone(), handed);
    }

    fn withdraw(&mut self, route: &Key) -> Option<Handed> {
        let handed = self.detached.remove(route)?;
        self.detached_bytes -= handed.bytes;
        Some(handed)
    }

    fn is_in_grace(&self, now: Instant) -> bool {
        self.down_since.is_none_or(|since| now < since + GRACE)
    }
}

/// The result of [`Member::advance`].
#[derive(Default)]
pub(super) struct Advance {
    /// The routes that must submit their jobs.
    pub(super) routes: Vec<Key>,
    pub(super) wake_at: Option<Instant>,
    /// The member has lost its marker, so nothing that is known about it holds.
    pub(super) is_lost: bool,
}

/// What a member may be assumed to hold when it joins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arrival {
    /// The only gateway when this process began to lead, so a route's status vouches for its documents.
    Trusted,
    /// One of several at that time. It may have come while no process led.
    Founder,
    /// It came later, or was not ready.
    Newcomer,
}

pub(super) struct Member {
    /// `None` for whichever process answers at the URL.
    pub(super) replica: Option<Replica>,
    arrival: Arrival,
    joined_at: Instant,
    wants_marker: bool,
    pub(super) pool: ActorPool,
    pub(super) lag: LagToken,
    shared: Arc<Shared>,
    standing: watch::Sender<Standing>,
    /// Lock this before the actor's state, never after.
    progress: Mutex<Progress>,
}

impl Member {
    pub(super) fn start(
        pool: ActorPool,
        connection: &Arc<Connection>,
        (replica, standing): (Option<Replica>, Standing),
        arrival: Arrival,
    ) -> Self {
        let (shared, now) = (pool.share(connection), Instant::now());
        let wants_marker = connection.fleet.has_marker;
        let is_plain = arrival == Arrival::Trusted && !wants_marker;
        if replica.is_some() || !is_plain {
            let (shared, connection) = (Arc::clone(&shared), Arc::clone(connection));
            tokio::spawn(async move {
                match shared.seams.probe(&connection).await {
                    Ok(_) => shared.record_link_up(&connection),
                    Err(error) => shared.record_link_down(&connection, &error),
                }
                shared.wake.notify_one();
            });
        }
        let progress = Progress {
            backlog: Backlog::new(now),
            is_trusted: arrival == Arrival::Trusted,
            has_routes: is_plain,
            detached: BTreeMap::new(),
            detached_bytes: 0,
            was_up: false,
            down_since: None,
            has_alarmed: false,
            has_marker: false,
            marker_retry_at: now,
            has_sent_early: false,
            doubts: 0,
        };
        let member = Self {
            replica,
            arrival,
            joined_at: now,
            wants_marker,
            pool,
            lag: LagToken::default(),
            shared,
            standing: watch::Sender::new(standing),
            progress: Mutex::new(progress),
        };
        member.learn_routes(&mut member.progress.lock());
        member
    }

    pub(super) fn standing(&self) -> Standing {
        *self.standing.borrow()
    }

    /// Returns the routes whose status may change with the standing.
    pub(super) fn set_standing(&self, standing: Standing) -> Vec<Key> {
        if self.standing() == standing {
            return Vec::new();
        }
        self.standing.send_replace(standing);
        // A container that restarts keeps its Pod, and may lose its folder.
        self.shared.state().doubt(Instant::now());
        self.shared.wake.notify_one();
        let mut progress = self.progress.lock();
        self.shared.state().fill.needs_guard = false;
        if standing == Standing::Unready {
            self.require_guard();
            self.doubt_folder(&mut progress);
        }
        (progress.has_alarmed, progress.is_trusted) = (false, false);
        let mut routes = progress.backlog.list_troubled();
        routes.extend(self.shared.state().list_routes_with_finds());
        routes
    }

    pub(super) fn set_connection(&self, connection: &Arc<Connection>) {
        self.shared.set_latest(connection);
    }

    /// Returns whether the member answers; `None` before the first answer or failure.
    pub(super) fn health(&self) -> Option<Result<(), TykError>> {
        self.shared.state().links.summarise()
    }

    pub(super) fn is_up(&self) -> bool {
        matches!(self.health(), Some(Ok(())))
    }

    fn is_down(&self) -> bool {
        matches!(self.health(), Some(Err(_)))
    }

    /// Whether it must get no route yet: without the guard, a route that has no hostname would answer the probe.
    fn is_unguarded(&self) -> bool {
        self.wants_marker && self.standing() != Standing::Ready && !self.serves(MarkerPart::Guard)
    }

    /// Whether jobs fail for a cause that is not in their documents.
    fn is_closed(&self) -> bool {
        self.is_down() || self.is_unguarded()
    }

    /// Whether routes may act on the ids that this member is known to hold. Otherwise it cannot remove them now, or is doing so.
    pub(super) fn can_vouch(&self, route: &Key) -> bool {
        self.standing() == Standing::Ready
            || (self.is_up() && !self.is_unguarded() && !self.progress.lock().detached.contains_key(route))
    }

    /// Whether it holds APIs of routes, or waits to remove some.
    pub(super) fn has_work(&self) -> bool {
        self.shared.state().has_apis_of(is_route)
    }

    /// Whether a reconcile waits for it although it does not count: it holds too many jobs, or its marker may make it ready
    /// before it has this one.
    pub(super) fn must_be_awaited(&self) -> bool {
        let progress = self.progress.lock();
        let has_marker =
            progress.detached.contains_key(&MarkerPart::Marker.key()) || self.serves(MarkerPart::Marker);
        progress.detached_bytes > MAX_DETACHED_BYTES
            || (has_marker && self.standing() == Standing::Unready && self.is_up())
    }

    /// Returns `None` while a member that served before this term is being checked, and nothing is known against it.
    pub(super) fn state(&self) -> Option<ReplicaState> {
        let progress = self.progress.lock();
        let backlog = &progress.backlog;
        let is_complete =
            progress.has_routes && backlog.is_empty() && progress.has_marker == self.wants_marker;
        match self.health() {
            Some(Err(error)) => Some(ReplicaState::Unreachable(error.message)),
            _ if self.lag.is_held() => Some(ReplicaState::Behind),
            Some(Ok(())) if is_complete => Some(ReplicaState::InSync),
            _ if self.arrival != Arrival::Newcomer && !backlog.has_trouble() => None,
            _ => Some(ReplicaState::Behind),
        }
    }

    /// Returns the end of its start, while it is a new Pod that gets no traffic yet.
    pub(super) fn find_end_of_start(&self, now: Instant) -> Option<Instant> {
        let is_new = self.arrival == Arrival::Newcomer && self.standing() == Standing::Unready;
        Some(self.joined_at + START).filter(|end| is_new && now < *end)
    }

    pub(super) fn forget(&self, route: &Key) {
        let mut progress = self.progress.lock();
        progress.backlog.forget(route);
        // A job that only removes may name ids that the actor does not know.
        if progress
            .detached
            .get(route)
            .is_some_and(|handed| handed.bytes > 0)
        {
            progress.withdraw(route);
        }
        self.pool.forget(route);
    }

    fn is_sweeping(&self, now: Instant) -> bool {
        self.shared.state().sweep.is_under_way(now)
    }

    /// Removes at once the APIs without a route that a sibling lacks. They were spared because a restore might bring their
    /// routes back, but a restore leaves all replicas alike: this member has missed a removal.
    pub(super) fn drop_missed_removals(&self, siblings: &[Arc<Self>], now: Instant) {
        let spared = self.shared.state().orphans.list_spared();
        let is_witness = |other: &&Arc<Self>| other.arrival == Arrival::Founder && other.is_up();
        for id in spared {
            let lacks = |other: &Arc<Self>| other.shared.state().proves_removal(&id);
            if siblings.iter().filter(is_witness).any(lacks) {
                self.shared.state().orphans.stop_sparing(&id, now);
                self.shared.wake.notify_one();
            }
        }
    }

    /// The name of its Tyk in annotations.
    pub(super) fn tyk(&self) -> &str {
        &self.shared.here
    }

    /// Whether it answers, and may have come without a document or have lost it in a restart.
    pub(super) fn may_lack(&self, id: &str) -> bool {
        let is_trusted = self.progress.lock().is_trusted;
        let may_lack = match self.shared.state().documents.get(id) {
            None => !is_trusted,
            Some(record) => matches!(
                record.state,
                DocumentState::Found | DocumentState::Unsure { lost: false }
            ),
        };
        may_lack && self.is_up()
    }

    pub(super) async fn read(&self, id: &str) -> Result<Option<serde_json::Value>, TykError> {
        self.shared
            .seams
            .connect(&self.shared.latest())
            .await?
            .get(id)
            .await
    }

    /// Runs a job that is not the route's own, and so confirms nothing. Returns whether it succeeded.
    pub(super) async fn write_copies(&self, job: Job) -> bool {
        match self.hand_route(&self.shared.latest(), &job) {
            Ok(handed) => handed.answer.await.is_ok_and(|done| done.is_clean()),
            Err(done) => done.is_clean(),
        }
    }

    /// Records that a route has no job for this member.
    pub(super) fn settle(&self, route: &Key) {
        let mut progress = self.progress.lock();
        if progress.backlog.has(route) && self.is_up() && !progress.detached.contains_key(route) {
            progress.backlog.forget(route);
        }
    }

    /// Hands a job to the actor, in place of the route's earlier one. `Err` is an answer that needed no request.
    fn hand(
        &self,
        progress: &mut Progress,
        connection: &Arc<Connection>,
        mut job: Job,
    ) -> Result<Handed, Done> {
        job.trusted &= progress.is_trusted;
        if let Some(earlier) = progress.withdraw(&job.owner.route) {
            // The route has forgotten these ids, since the ready members removed them.
            let is_new = |id: &String| !job.ids().any(|named| named == id);
            let owed: Vec<String> = earlier.remove.into_iter().filter(is_new).collect();
            job.remove.extend(owed);
            job.wanted_elsewhere.extend(earlier.wanted_elsewhere);
        }
        let (owner, remove) = (job.owner.clone(), job.remove.clone());
        let wanted_elsewhere = job.wanted_elsewhere.clone();
        let bytes = job.apis.iter().map(|api| api.bytes()).sum();
        Ok(Handed {
            answer: self.pool.enqueue_job(connection, job)?,
            owner,
            remove,
            wanted_elsewhere,
            bytes,
        })
    }

    fn hand_route(&self, connection: &Arc<Connection>, job: &Job) -> Result<Handed, Done> {
        let mut progress = self.progress.lock();
        self.send_marker(&mut progress, MarkerPart::Guard);
        self.require_guard();
        if self.is_unguarded() && !job.apis.is_empty() {
            let starting = || TykError::new(TykErrorClass::Unreachable, "the Pod of Tyk is starting");
            let error = self.health().and_then(Result::err).unwrap_or_else(starting);
            // An earlier job must not outlive this one, nor a removal of an id that this one wants.
            if let Some(earlier) = progress.withdraw(&job.owner.route) {
                self.defer_removals(&earlier.owner, &earlier.remove);
            }
            self.shared.state().orphans.claim(job);
            return Err(job.fail(&error));
        }
        self.hand(&mut progress, connection, job.clone())
    }

    /// The other members may answer for the fleet, and then the route asks for these removals no more.
    fn defer_removals<'a>(&self, owner: &Owner, ids: impl IntoIterator<Item = &'a String>) {
        for id in ids.into_iter().filter(|_| self.replica.is_some()) {
            self.shared
                .state()
                .defer_removal(id, owner, Instant::now() + GRACE);
            self.shared.wake.notify_one();
        }
    }

    fn record(&self, progress: &mut Progress, owner: &Owner, done: &Done) {
        let now = Instant::now();
        if is_route(&owner.route) {
            progress.backlog.record(&owner.route, done, self.is_closed(), now);
            let remaining = done.remaining.iter();
            let failed = remaining.filter(|(_, trouble)| matches!(trouble, Trouble::Failed(_)));
            self.defer_removals(owner, failed.map(|(id, _)| id));
        } else if let Some(trouble) = done.troubled.values().next()
            && !self.is_down()
            && (owner.route == MarkerPart::Guard.key() || self.serves(MarkerPart::Guard))
        {
            warn!(tyk = %self.shared.url, ?trouble, "the readiness marker could not be written; it is tried again");
            progress.marker_retry_at = now + MARKER_RETRY;
        }
    }

    /// Starts a job that nobody waits for.
    pub(super) fn send(&self, connection: &Arc<Connection>, job: &Job) {
        let handed = self.hand_route(connection, job);
        let mut progress = self.progress.lock();
        match handed {
            Ok(handed) => progress.detach(&job.owner.route, handed),
            Err(done) => self.record(&mut progress, &job.owner, &done),
        }
    }

    /// Runs a job. Returns `None` if the member stops counting meanwhile; the job goes on then.
    pub(super) async fn confirm(&self, connection: &Arc<Connection>, job: &Job) -> Option<Done> {
        let (route, mut standing) = (&job.owner.route, self.standing.subscribe());
        let before = self.standing().min(Standing::Leaving);
        loop {
            let done = match self.hand_route(connection, job) {
                Err(done) => done,
                Ok(mut handed) => tokio::select! {
                    biased;
                    answer = &mut handed.answer => self.take_answer(answer.ok(), job),
                    () = async { drop(standing.wait_for(|now| *now > before).await) } => {
                        self.progress.lock().detach(route, handed);
                        return None;
                    }
                },
            };
            let is_in_grace = {
                let mut progress = self.progress.lock();
                self.record(&mut progress, &job.owner, &done);
                progress.is_in_grace(Instant::now())
            };
            if done.is_clean() {
                self.await_first_sweep().await;
            }
            if done.is_clean() || self.replica.is_none() || !self.is_closed() || !is_in_grace {
                return Some(done);
            }
            while self.is_closed()
                && self.progress.lock().is_in_grace(Instant::now())
                && self.standing() <= before
            {
                self.progress.lock().down_since.get_or_insert_with(Instant::now);
                sleep(POLL * 4).await;
            }
            if self.standing() > before {
                return None;
            }
        }
    }

    /// The member may have missed a removal under the previous leader, and only its sweep shows that to the route.
    async fn await_first_sweep(&self) {
        while self.arrival == Arrival::Founder
            && self.joined_at.elapsed() < FIRST_SWEEP
            && !self.is_down()
            && !self.shared.state().sweep.is_idle()
        {
            sleep(POLL).await;
        }
    }

    fn take_answer(&self, answer: Option<Done>, job: &Job) -> Done {
        if answer.as_ref().is_some_and(Done::is_clean) {
            self.shared.settings().meter.record_sync(self.shared.mode);
        }
        answer.unwrap_or_else(|| job.fail(&internal_error()))
    }

    /// Fills the backlog once the index knows all routes. Returns whether it did so now.
    fn learn_routes(&self, progress: &mut Progress) -> bool {
        if progress.has_routes {
            return false;
        }
        let Some(routes) = self.shared.seams.routes.get() else {
            progress.has_routes = true;
            return false;
        };
        let routes = routes.list_served(&self.shared.latest());
        progress.has_routes = routes.is_some();
        progress.backlog.add(routes.unwrap_or_default());
        progress.has_routes
    }

    fn collect_answer(&self, progress: &mut Progress, route: &Key) {
        let answer = match progress
            .detached
            .get_mut(route)
            .map(|handed| handed.answer.try_recv())
        {
            None | Some(Err(oneshot::error::TryRecvError::Empty)) => return,
            Some(answer) => answer,
        };
        // An actor that has dropped a job notifies the route itself.
        if let (Some(handed), Ok(done)) = (progress.withdraw(route), answer) {
            self.record(progress, &handed.owner, &done);
            // The route could not see what a sweep found while this job ran.
            let mut state = self.shared.state();
            if state.has_finds(route) {
                state.notifications.enqueue_route(route);
                self.shared.wake.notify_one();
            }
        }
    }

    /// Collects the answers to detached jobs, and does what is due.
    pub(super) fn advance(&self, now: Instant) -> Advance {
        let progress = &mut *self.progress.lock();
        let mut next = Advance::default();
        for route in Vec::from_iter(progress.detached.keys().cloned()) {
            self.collect_answer(progress, &route);
        }
        let health = self.health();
        let is_up = matches!(health, Some(Ok(())));
        let was_up = std::mem::replace(&mut progress.was_up, is_up);
        if was_up && !is_up && self.standing() == Standing::Unready {
            self.doubt_folder(progress);
        }
        self.follow_doubts(progress);
        let has_marker = self.serves(MarkerPart::Guard) && self.serves(MarkerPart::Marker);
        next.is_lost = std::mem::replace(&mut progress.has_marker, has_marker) && !has_marker;
        let has_learned = self.learn_routes(progress);
        if is_up && self.is_unguarded() {
            progress.down_since.get_or_insert(now);
            self.send_marker(progress, MarkerPart::Guard);
            next.wake_at = Some(now + POLL);
        } else if is_up && !next.is_lost {
            let was_down = progress.down_since.take().is_some();
            progress.has_alarmed = false;
            self.advance_marker(progress, now);
            // Every route is reconciled when a term begins, so a trusted member need not ask.
            if has_learned || was_down || (!was_up && self.arrival != Arrival::Trusted) {
                next.routes = progress.backlog.resume(now);
                next.routes.extend(self.shared.state().list_routes_with_finds());
            } else if progress.backlog.remind_at().is_some_and(|at| at <= now) {
                let routes = self.shared.seams.routes.get();
                let wanted = routes.and_then(|routes| routes.list_served(&self.shared.latest()));
                let is_busy = !progress.detached.is_empty();
                next.routes = progress.backlog.remind(wanted.as_ref(), is_busy, now);
            }
            let is_waiting = !progress.has_routes || (self.wants_marker && !has_marker);
            // The supervisor compares the members' sweeps.
            let is_waiting = is_waiting || (self.arrival != Arrival::Trusted && self.is_sweeping(now));
            next.wake_at = is_waiting.then(|| now + POLL).or(progress.backlog.remind_at());
        } else if matches!(health, Some(Err(_))) {
            let alarm_at = *progress.down_since.get_or_insert(now) + GRACE;
            if self.replica.is_some() && self.standing() == Standing::Ready && !progress.has_alarmed {
                progress.has_alarmed = now >= alarm_at;
                match progress.has_alarmed {
                    true => next.routes = progress.backlog.list_open(),
                    false => next.wake_at = Some(alarm_at),
                }
            }
        }
        if !progress.detached.is_empty() {
            next.wake_at = Some(now + POLL);
        }
        next
    }
}
