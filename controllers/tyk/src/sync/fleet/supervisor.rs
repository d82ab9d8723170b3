//! The task of one fleet: keeps a member for each replica, or one for the URL, and reports on them. Sends no job of a route.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{
    FutureExt as _, StreamExt as _,
    future::{BoxFuture, OptionFuture},
};
use parking_lot::Mutex;
use reconcile_kit::backoff::doubled;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, sleep_until},
};
use tracing::{info, warn};

use super::{
    dial::{ReplicaConnector, compare_ways},
    marker::is_route,
    member::{Arrival, Member},
    roster::{Discovery, Replica, Roster, Standing},
};
use crate::{
    metrics::ReplicaGauges,
    objects::Key,
    sync::{ActorPool, Connector, FleetReport, Prober as _, SyncSettings, Syncing as _, shared::Seams},
    verdict::Connection,
};

/// First and longest wait between two probes of a Pod. A Pod with the marker waits for the first probe that it answers.
const POD_BACKOFF: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(2));
/// A reconcile waits for every ready Pod, so one that hangs must be noticed before the time limits of its calls end.
const SILENCE: Duration = Duration::from_secs(2);
/// First and longest wait between two comparisons of the Pods' addresses with the URL.
const TRIAL_BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(300));
/// The comparisons after each change of the roster, while the URL can stand in for the only Pod.
const MAX_TRIALS: u32 = 5;
/// A member's actor ends with the member, not by itself.
const FOREVER: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// The dependencies of all fleets.
pub(super) struct FleetSeams {
    pub(super) actors: Arc<Seams>,
    pub(super) discovery: Arc<dyn Discovery>,
    pub(super) report_listener: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

/// The part of a fleet that reconciles use.
pub(super) struct Fleet {
    /// `None` until the roster is known; never empty.
    pub(super) members: watch::Sender<Option<Vec<Arc<Member>>>>,
    pub(super) connection: Mutex<Arc<Connection>>,
    pub(super) report: Mutex<FleetReport>,
    pub(super) wake: Arc<Notify>,
}

impl Fleet {
    pub(super) fn list_members(&self) -> Vec<Arc<Member>> {
        self.members.borrow().clone().unwrap_or_default()
    }

    pub(super) fn latest(&self) -> Arc<Connection> {
        Arc::clone(&self.connection.lock())
    }
}

pub(super) struct FleetSupervisor {
    seams: Arc<FleetSeams>,
    fleet: Arc<Fleet>,
    /// No sweep removes a document before this time: routes that are restored with the operator may still be missing.
    sweep_from: Instant,
    roster: Roster,
    /// The Pods answer at their addresses, or are not known not to.
    is_direct: bool,
    is_alone: Arc<AtomicBool>,
    /// A member has answered in this term.
    has_begun: bool,
    trial: Option<BoxFuture<'static, Option<bool>>>,
    trials: u32,
    trial_at: Instant,
    /// Whether a ready member answered, as last announced.
    was_up: Option<bool>,
    gauges: ReplicaGauges,
}

impl FleetSupervisor {
    pub(super) fn new(seams: Arc<FleetSeams>, fleet: Arc<Fleet>, sweep_from: Instant) -> Self {
        Self {
            gauges: seams.actors.settings.meter.replicas(),
            seams,
            fleet,
            sweep_from,
            roster: Roster::default(),
            is_direct: true,
            is_alone: Arc::default(),
            has_begun: false,
            trial: None,
            trials: 0,
            trial_at: Instant::now(),
            was_up: None,
        }
    }

    /// Runs until no class leads to the fleet and it holds nothing; `end` says whether it may end then.
    pub(super) async fn run(mut self, end: impl Fn() -> bool) {
        let mut rosters = self.seams.discovery.follow(&self.fleet.latest()).fuse();
        self.set_roster(rosters.next().await.unwrap_or_default());
        let (idle, wake) = (self.seams.actors.settings.idle, Arc::clone(&self.fleet.wake));
        let mut review_at = Instant::now() + idle;
        loop {
            let now = Instant::now();
            if now >= review_at {
                if self.is_unused() && end() {
                    return;
                }
                review_at = now + idle;
            }
            let wake_at = match (self.seams.actors.may_write)() {
                true => self.advance(now),
                false => Some(now + Duration::from_secs(1)),
            };
            tokio::select! {
                biased;
                Some(roster) = rosters.next() => self.set_roster(roster),
                Some(is_direct) = OptionFuture::from(self.trial.as_mut()) => self.finish_trial(is_direct),
                // One look serves a burst of jobs.
                () = wake.notified() => sleep(self.seams.actors.settings.gather).await,
                () = sleep_until(wake_at.map_or(review_at, |at| at.min(review_at))) => {}
            }
        }
    }

    fn is_unused(&self) -> bool {
        let routes = self.seams.actors.routes.get();
        !routes.is_some_and(|routes| routes.leads_to(&self.fleet.latest()))
            && !self.fleet.list_members().iter().any(|member| member.has_work())
    }

    fn set_roster(&mut self, roster: Roster) {
        self.roster = roster;
        (self.trials, self.trial_at) = (0, Instant::now() + TRIAL_BACKOFF.0);
        self.update_members();
    }

    /// Starts and ends members, so that they match the roster.
    fn update_members(&mut self) {
        let replicas = self.roster.replicas.iter().filter(|_| self.is_direct);
        let mut wanted: Vec<_> = replicas
            .map(|(one, standing)| (Some(one.clone()), *standing))
            .collect();
        if wanted.is_empty() {
            wanted.push((None, Standing::Ready));
        }
        let is_alone = wanted.len() == 1;
        self.is_alone.store(is_alone, Ordering::Relaxed);
        let (old, mut routes) = (self.fleet.list_members(), BTreeSet::new());
        let members = wanted.into_iter().map(|(replica, standing)| {
            if let Some(member) = old.iter().find(|member| member.replica == replica) {
                routes.extend(member.set_standing(standing));
                return Arc::clone(member);
            }
            let is_first = old.is_empty() || (replica.is_none() && !self.has_begun);
            let arrival = match is_first && standing != Standing::Unready {
                true if is_alone => Arrival::Trusted,
                true => Arrival::Founder,
                false => Arrival::Newcomer,
            };
            self.start_member(replica, standing, arrival)
        });
        let members: Vec<_> = members.collect();
        let left = old
            .iter()
            .filter(|old| !members.iter().any(|new| Arc::ptr_eq(old, new)));
        let left: Vec<_> = left.collect();
        let has_pods = members.iter().any(|member| member.replica.is_some());
        self.fleet.members.send_replace(Some(members));
        for member in left {
            let troubled = member.set_standing(Standing::Gone);
            routes.extend(troubled.into_iter().filter(|_| has_pods));
        }
        self.notify(routes);
    }

    fn start_member(&self, replica: Option<Replica>, standing: Standing, arrival: Arrival) -> Arc<Member> {
        let (base, connection) = (&self.seams.actors, self.fleet.latest());
        let (sweep_after, spare_until) = match arrival {
            Arrival::Trusted => (self.sweep_from.saturating_duration_since(Instant::now()), None),
            // These members may have missed a removal, and so hold APIs that no route remembers.
            Arrival::Founder | Arrival::Newcomer => (Duration::ZERO, Some(self.sweep_from)),
        };
        let mut settings = SyncSettings {
            idle: FOREVER,
            sweep_after,
            spare_until,
            ..base.settings.clone()
        };
        let mut connector = Arc::clone(&base.connector);
        if let Some(replica) = &replica {
            info!(tyk = %connection.url, pod = replica.name, address = %replica.address, "a replica of Tyk is kept in sync");
            settings.backoff = (POD_BACKOFF.0.min(settings.backoff.0), settings.backoff.1);
            settings.probe_every = POD_BACKOFF.1;
            settings.probe_after = Some(SILENCE);
            connector =
                Arc::new(ReplicaConnector::new(&connector, replica, &self.is_alone)) as Arc<dyn Connector>;
        }
        let (drifted, wake) = (Arc::clone(&base.drifted), Arc::clone(&self.fleet.wake));
        let drifted = move |route: &Key| match is_route(route) {
            true => drifted(route),
            false => wake.notify_one(),
        };
        let pool = ActorPool::new(
            connector,
            Arc::new(drifted),
            Arc::clone(&base.may_write),
            settings,
        );
        if let Some(routes) = base.routes.get() {
            pool.set_routes(Arc::clone(routes));
        }
        let (wake, base, is_url) = (Arc::clone(&self.fleet.wake), Arc::clone(base), replica.is_none());
        pool.seams().listen(Box::new(move |link, is_up| {
            wake.notify_one();
            if is_url {
                base.announce_link(link, is_up);
            }
        }));
        Arc::new(Member::start(pool, &connection, (replica, standing), arrival))
    }

    fn notify(&self, routes: impl IntoIterator<Item = Key>) {
        for route in routes {
            (self.seams.actors.drifted)(&route);
        }
    }

    /// Lets each member do what is due, and returns when to look again.
    fn advance(&mut self, now: Instant) -> Option<Instant> {
        if !self.is_direct && !self.may_fall_back() {
            self.is_direct = true;
            self.update_members();
        }
        let (mut members, mut times) = (self.fleet.list_members(), Vec::new());
        let (mut routes, mut lost) = (BTreeSet::new(), Vec::new());
        for member in &mut members {
            let next = member.advance(now);
            routes.extend(next.routes);
            times.extend(next.wake_at);
            if next.is_lost {
                let fresh = self.start_member(member.replica.clone(), member.standing(), Arrival::Newcomer);
                lost.push(std::mem::replace(member, fresh));
            }
        }
        if !lost.is_empty() {
            self.fleet.members.send_replace(Some(members.clone()));
            routes.extend(lost.iter().flat_map(|member| member.set_standing(Standing::Gone)));
        }
        self.notify(routes);
        for member in &members {
            member.drop_missed_removals(&members, now);
        }
        self.has_begun |= members.iter().any(|member| member.is_up());
        times.extend(self.start_trial(&members, now));
        self.announce_health(&members);
        // A Pod that starts beside ready ones is left out, so that a healthy rollout causes no Warning.
        if members.iter().any(|member| member.standing() == Standing::Ready) {
            times.extend(members.iter().filter_map(|member| member.find_end_of_start(now)));
            members.retain(|member| member.find_end_of_start(now).is_none());
        }
        self.publish_report(&members);
        times.into_iter().min()
    }

    /// With the marker each Pod has its own folder, so a write through the URL would vouch for Pods that lack it.
    fn may_fall_back(&self) -> bool {
        !self.fleet.latest().fleet.has_marker
    }

    /// Compares the addresses with the URL while ready Pods do not answer, or the URL stands in for them. Returns when the
    /// next comparison is due.
    fn start_trial(&mut self, members: &[Arc<Member>], now: Instant) -> Option<Instant> {
        let is_needed = match self.is_direct {
            true => {
                self.roster
                    .replicas
                    .values()
                    .any(|standing| *standing == Standing::Ready)
                    && !members.iter().any(|member| member.is_up())
            }
            // Pods that wait for their routes do not change the roster, so nothing else would end the fallback.
            false => match self.roster.replicas.len() {
                0 => false,
                1 => self.trials < MAX_TRIALS,
                _ => true,
            },
        };
        if !is_needed || !self.may_fall_back() || self.trial.is_some() {
            return None;
        }
        if now < self.trial_at {
            return Some(self.trial_at);
        }
        let connector = Arc::clone(&self.seams.actors.connector);
        let replicas = self.roster.replicas.keys().cloned().collect();
        self.trial = Some(compare_ways(connector, self.fleet.latest(), replicas).boxed());
        None
    }

    fn finish_trial(&mut self, is_direct: Option<bool>) {
        self.trial = None;
        self.trials = self.trials.saturating_add(1);
        self.trial_at = Instant::now() + doubled(TRIAL_BACKOFF.0, TRIAL_BACKOFF.1, self.trials);
        let has_pod_answered =
            self.is_direct && self.fleet.list_members().iter().any(|member| member.is_up());
        if !has_pod_answered
            && self.may_fall_back()
            && is_direct.is_some_and(|is_direct| is_direct != self.is_direct)
        {
            self.is_direct = !self.is_direct;
            if !self.is_direct {
                warn!(tyk = %self.fleet.latest().url, "the Pods of Tyk do not answer at their addresses; its URL is used");
            }
            self.update_members();
        }
    }

    /// Tells the probe of the URL when its answer is likely to change.
    fn announce_health(&mut self, members: &[Arc<Member>]) {
        let pods: Vec<_> = members.iter().filter(|member| member.replica.is_some()).collect();
        let is_up = pods
            .iter()
            .any(|pod| pod.standing() == Standing::Ready && pod.is_up());
        let is_known = is_up || (!pods.is_empty() && pods.iter().all(|pod| pod.health().is_some()));
        let now = is_known.then_some(is_up);
        if std::mem::replace(&mut self.was_up, now) != now && is_known {
            self.seams.actors.announce_link(&self.fleet.latest(), is_up);
        }
    }

    fn publish_report(&mut self, members: &[Arc<Member>]) {
        let staying = members
            .iter()
            .filter(|member| member.standing() < Standing::Leaving);
        let named = staying.filter_map(|member| Some((member, member.replica.as_ref()?.name.clone())));
        let Some(pods) = named
            .map(|(member, name)| Some((member.state()?, name)))
            .collect::<Option<Vec<_>>>()
        else {
            return;
        };
        let namespace = self.roster.service.as_ref().map(|service| &*service.namespace);
        // A fleet outlives a change of its URL while it has APIs to remove, and its Pods may be those of the new one.
        let routes = self.seams.actors.routes.get();
        let is_current = routes.is_none_or(|routes| routes.leads_to(&self.fleet.latest()));
        let shown = pods.iter().filter(|_| is_current);
        let labels = shown.map(|(state, name)| (name.as_str(), state.label()));
        self.gauges.set(namespace.unwrap_or_default(), labels);
        let has_several = self.roster.replicas.len() > 1;
        let report = match self.roster.service.clone() {
            Some(service) if has_several && !self.is_direct => FleetReport::NotAddressable(service),
            Some(service) if self.is_direct && (has_several || self.fleet.latest().fleet.has_marker) => {
                FleetReport::Replicas(service, pods)
            }
            _ => FleetReport::Single,
        };
        if std::mem::replace(&mut *self.fleet.report.lock(), report.clone()) != report
            && let Some(listener) = self.seams.report_listener.get()
        {
            listener();
        }
    }
}

impl Drop for FleetSupervisor {
    fn drop(&mut self) {
        for member in self
            .fleet
            .members
            .send_replace(Some(Vec::new()))
            .into_iter()
            .flatten()
        {
            member.set_standing(Standing::Gone);
        }
    }
}
