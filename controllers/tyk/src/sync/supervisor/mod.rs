//! The task of one fleet: keeps a member for each replica, or one for the URL, and looks after what no single member can
//! decide. Writes no document.

use std::{
    panic::AssertUnwindSafe,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{
    FutureExt as _, StreamExt as _,
    future::{BoxFuture, OptionFuture},
    stream,
};
use reconcile_kit::backoff::doubled;
use tokio::{
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, sleep},
};
use tracing::{error, info, warn};

use super::{
    converge::converge,
    desired::Want,
    fleet::{Fleet, FleetState},
    member::{Arrival, Joining, MAX_TRIES, Member},
    roster::{Discovery, Roster, Standing},
};
use crate::{client::TykErrorClass, objects::Key};

mod dial;
mod reporting;

use dial::{ReplicaConnector, compare_ways};
use reporting::Reporter;

/// The supervisor looks at least this often, so no wait of the fleet needs a timer of its own.
const TICK: Duration = Duration::from_secs(1);
/// Routes that have not said what they want are asked again after this time without news from any of them.
const REMIND: Duration = Duration::from_secs(10);
/// After this many reminders, the fleet goes on without them: a route that cannot be planned must not keep every new Pod from
/// starting. Together they last longer than a reconcile may hold its slot.
const MAX_REMINDERS: u32 = 9;
/// First and longest wait between two probes of a Pod. A Pod with the marker waits for the first probe that it answers.
const POD_BACKOFF: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(2));
/// A reconcile waits for every ready Pod, so one that hangs must be noticed before the time limits of its calls end.
const SILENCE: Duration = Duration::from_secs(2);
/// First and longest wait between two comparisons of the Pods' addresses with the URL.
const TRIAL_BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(300));
/// The comparisons after each change of the roster, while the URL can stand in for the only Pod.
const MAX_TRIALS: u32 = 5;

/// A member and its loop, which ends when this is dropped.
struct Running {
    member: Arc<Member>,
    _task: JoinSet<()>,
}

/// The wait for the routes that have not said what they want.
struct Reminder {
    unplanned: usize,
    at: Instant,
    count: u32,
}

struct FleetSupervisor {
    fleet: Arc<Fleet>,
    roster: Roster,
    running: Vec<Running>,
    /// The Pods answer at their addresses, or are not known not to.
    is_direct: bool,
    is_alone: Arc<AtomicBool>,
    /// A member has answered in this term.
    has_begun: bool,
    trial: Option<BoxFuture<'static, Option<bool>>>,
    trials: u32,
    trial_at: Instant,
    reminder: Reminder,
    review_at: Instant,
    reporter: Reporter,
}

/// Runs until the fleet ends: with the lease, or when no class leads to it and it holds nothing.
pub(super) async fn supervise(fleet: Arc<Fleet>, discovery: Option<Arc<dyn Discovery>>) {
    let rosters = discovery.map(|discovery| discovery.follow(&fleet.latest()));
    let mut rosters = rosters
        .unwrap_or_else(|| stream::iter([Roster::default()]).boxed())
        .fuse();
    let now = Instant::now();
    let mut supervisor = FleetSupervisor {
        roster: Roster::default(),
        running: Vec::new(),
        is_direct: true,
        is_alone: Arc::default(),
        has_begun: false,
        trial: None,
        trials: 0,
        trial_at: now,
        reminder: Reminder {
            unplanned: 0,
            at: now,
            count: 0,
        },
        review_at: now + fleet.seams.settings.idle,
        reporter: Reporter::new(&fleet),
        fleet: Arc::clone(&fleet),
    };
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while fleet.is_alive() {
        let has_roster = !supervisor.running.is_empty();
        if has_roster
            && std::panic::catch_unwind(AssertUnwindSafe(|| supervisor.advance(Instant::now()))).is_err()
        {
            error!(tyk = %fleet.latest().url, "the supervisor of a Tyk panicked, and goes on");
        }
        tokio::select! {
            biased;
            Some(roster) = rosters.next() => supervisor.set_roster(roster),
            Some(is_direct) = OptionFuture::from(supervisor.trial.as_mut()) => supervisor.finish_trial(is_direct),
            _ = ticks.tick() => fleet.progress.send_replace(()),
            () = fleet.wake.notified() => {}
        }
        // The reconciles get their answers first, and one look serves a burst of changes.
        if fleet.is_alive() {
            sleep(fleet.seams.settings.gather).await;
        }
    }
}

impl FleetSupervisor {
    fn set_roster(&mut self, roster: Roster) {
        self.roster = roster;
        (self.trials, self.trial_at) = (0, Instant::now() + TRIAL_BACKOFF.0);
        self.update_members();
    }

    /// Of two contexts for one Tyk, one is enough. With the marker each Pod has its own folder, so the URL cannot stand in.
    fn has_marker(&self) -> bool {
        self.fleet
            .state()
            .desired
            .connections
            .values()
            .any(|one| one.fleet.has_marker)
    }

    /// Without an index, no Pod is known to be complete.
    fn wants_marker(&self) -> bool {
        self.has_marker() && self.fleet.seams.routes().is_some()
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
        let (is_alone, wants_marker, now) = (wanted.len() == 1, self.wants_marker(), Instant::now());
        self.is_alone.store(is_alone, Ordering::Relaxed);
        let mut old = std::mem::take(&mut self.running);
        let had_none = old.is_empty();
        let mut state = self.fleet.state();
        for (replica, standing) in wanted {
            let is_same =
                |one: &Running| one.member.replica == replica && one.member.wants_marker == wants_marker;
            if let Some(running) = old.iter().position(is_same).map(|at| old.swap_remove(at)) {
                running.member.set_standing(standing, now);
                if !is_alone {
                    // A new Pod needs the APIs that wait for a restore.
                    running.member.progress().sweep.hasten(now);
                }
                self.running.push(running);
                continue;
            }
            let is_first = had_none || (replica.is_none() && !self.has_begun);
            let arrival = match is_first && standing != Standing::Unready {
                true if is_alone => Arrival::Trusted,
                true => Arrival::Founder,
                false => Arrival::Newcomer,
            };
            let joining = Joining {
                replica,
                standing,
                arrival,
                wants_marker,
            };
            self.running.push(self.start_member(&state, joining));
        }
        state.members = self.running.iter().map(|one| Arc::clone(&one.member)).collect();
        let undecided = self.fleet.inherit_lost(&mut state, now);
        state.share_connections();
        drop(state);
        self.fleet.notify(undecided);
        self.fleet.announce();
    }

    fn start_member(&self, state: &FleetState, joining: Joining) -> Running {
        let connection = &state.desired.latest;
        let mut seams = self.fleet.seams.clone();
        if let Some(replica) = &joining.replica {
            info!(tyk = %connection.url, pod = replica.name, address = %replica.address, "a replica of Tyk is kept in sync");
            seams.settings.backoff.0 = POD_BACKOFF.0.min(seams.settings.backoff.0);
            seams.settings.probe_every = POD_BACKOFF.1;
            seams.settings.probe_after = Some(SILENCE);
            seams.connector = Arc::new(ReplicaConnector::new(&seams.connector, replica, &self.is_alone));
        }
        let member = Member::new(seams, connection, joining, self.fleet.term_began);
        for entry in state.desired.entries() {
            member.take_up(entry, true, member.joined_at);
        }
        let mut task = JoinSet::new();
        task.spawn(converge(Arc::clone(&self.fleet), Arc::clone(&member)));
        Running { member, _task: task }
    }

    fn advance(&mut self, now: Instant) {
        let wants_marker = self.wants_marker();
        if self
            .running
            .iter()
            .any(|one| one.member.wants_marker != wants_marker)
        {
            self.is_direct = true;
            self.update_members();
        }
        let fleet = Arc::clone(&self.fleet);
        let mut state = fleet.state();
        let members = state.members.clone();
        let mut routes = fleet.review(&mut state);
        routes.extend(fleet.inherit_lost(&mut state, now));
        routes.extend(fleet.list_outdated(&mut state));
        if members.iter().any(|member| member.needs_all_routes()) {
            routes.extend(self.remind_routes(&mut state, now));
        }
        if now >= self.review_at {
            self.review_at = now + fleet.seams.settings.idle;
            self.drop_unused(&mut state);
        }
        drop(state);
        fleet.notify(routes);
        self.has_begun |= members.iter().any(|member| member.is_up());
        if !self.has_marker() {
            self.start_trial(&members, now);
        }
        self.reporter.announce_health(&fleet, &members);
        self.reporter
            .publish(&fleet, &members, &self.roster, self.is_direct);
        members.iter().for_each(|member| member.wake.notify_one());
    }

    /// Learns which routes the desired state still lacks, and returns those to ask.
    fn remind_routes(&mut self, state: &mut FleetState, now: Instant) -> Vec<Key> {
        let (desired, reminder) = (&mut state.desired, &mut self.reminder);
        if desired.is_listed
            && std::mem::replace(&mut reminder.unplanned, desired.unplanned.len()) != desired.unplanned.len()
        {
            (reminder.at, reminder.count) = (now + REMIND, 0);
        }
        if desired.is_complete() || now < reminder.at {
            return Vec::new();
        }
        let served = match self.fleet.seams.routes() {
            Some(routes) if routes.leads_to(&desired.latest) => routes.list_served(&desired.latest),
            Some(_) => None,
            None => Some(Default::default()),
        };
        let Some(served) = served else {
            return Vec::new();
        };
        let mut unplanned = std::mem::take(&mut desired.unplanned);
        if !std::mem::replace(&mut desired.is_listed, true) {
            unplanned.extend(
                served
                    .iter()
                    .filter(|route| desired.get(route).is_none())
                    .cloned(),
            );
        }
        unplanned.retain(|route| {
            served.contains(route) || desired.get(route).is_some_and(|entry| entry.has(&Want::Found))
        });
        (reminder.unplanned, reminder.at, reminder.count) =
            (unplanned.len(), now + REMIND, reminder.count + 1);
        if reminder.count > MAX_REMINDERS {
            warn!(
                routes = unplanned.len(),
                "HTTPRoutes send no job to Tyk, whose replicas go on without them"
            );
        } else {
            desired.unplanned.clone_from(&unplanned);
        }
        unplanned.into_iter().collect()
    }

    /// Forgets the contexts that nothing uses, and ends the fleet if no class leads to it and nothing is left to do.
    fn drop_unused(&self, state: &mut FleetState) {
        let mut connections = std::mem::take(&mut state.desired.connections);
        connections.retain(|context, connection| {
            *connection == state.desired.latest
                || state.unreached.values().any(|other| other == context)
                || state
                    .desired
                    .entries()
                    .any(|entry| entry.context.as_ref() == Some(context))
        });
        state.desired.connections = connections;
        state.share_connections();
        if self
            .fleet
            .seams
            .routes()
            .is_some_and(|routes| routes.leads_to(&state.desired.latest))
        {
            return;
        }
        let is_cut_off = |member: &Arc<Member>| {
            let progress = member.progress();
            let link = progress
                .links
                .choose(None)
                .filter(|link| link.failures >= MAX_TRIES);
            link.and_then(|link| link.error())
                .is_some_and(|error| error.class == TykErrorClass::NoConnection)
        };
        let left = state.desired.entries().filter(|entry| !entry.is_empty()).count();
        if left > 0 && !state.members.iter().all(is_cut_off) {
            return;
        }
        if left > 0 {
            warn!(tyk = %state.desired.latest.url, routes = left, "no GatewayClass uses this Tyk now: the APIs of its routes stay there");
        }
        // Each reconcile that waits has a receiver.
        if self.fleet.progress.receiver_count() == 0 {
            self.fleet.end();
        }
    }

    /// Compares the addresses with the URL while ready Pods do not answer, or the URL stands in for them.
    fn start_trial(&mut self, members: &[Arc<Member>], now: Instant) {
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
        if !is_needed || self.trial.is_some() || now < self.trial_at {
            return;
        }
        let connector = Arc::clone(&self.fleet.seams.connector);
        let replicas = self.roster.replicas.keys().cloned().collect();
        self.trial = Some(compare_ways(connector, self.fleet.latest(), replicas).boxed());
    }

    fn finish_trial(&mut self, is_direct: Option<bool>) {
        self.trial = None;
        self.trials = self.trials.saturating_add(1);
        self.trial_at = Instant::now() + doubled(TRIAL_BACKOFF.0, TRIAL_BACKOFF.1, self.trials);
        let has_pod_answered =
            self.is_direct && self.fleet.list_members().iter().any(|member| member.is_up());
        if !has_pod_answered
            && !self.has_marker()
            && is_direct.is_some_and(|is_direct| is_direct != self.is_direct)
        {
            self.is_direct = !self.is_direct;
            if !self.is_direct {
                warn!(tyk = %self.fleet.latest().url, "the Pods of Tyk do not answer at their addresses; its URL is used");
            }
            self.update_members();
        }
    }
}
