//! One gateway process, or one Dashboard: how far it has come towards the desired state. `converge` drives it, and nothing
//! here sends a request or waits.

use std::{sync::Arc, time::Duration};

use parking_lot::{Mutex, MutexGuard};
use tokio::{sync::Notify, time::Instant};

use super::{
    Done, ReplicaState,
    desired::{Desired, Entry, Want},
    diff::{Purpose, diff},
    marker::{GUARD_ID, MARKER_ID},
    observed::{DocumentState, Observed},
    roster::{Replica, Standing},
    shared::{Seams, Shared},
    status::MemberAnswer,
};
use crate::{client::TykError, verdict::Connection};

mod agenda;
mod links;
mod sweep;

pub(super) use agenda::MAX_TRIES;
pub(super) use links::{Link, WorkingLink};

/// A Pod that has stopped answering does not count against a route for this long: Kubernetes may be about to say that it
/// is gone, and a Pod without a probe is ready before it listens.
const GRACE: Duration = Duration::from_secs(5);
/// For this long, answers wait for the sweep of a member that may have missed a removal under the previous leader.
const FIRST_SWEEP: Duration = Duration::from_secs(10);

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

/// How a member joins.
pub(super) struct Joining {
    /// `None` for whichever process answers at the URL.
    pub(super) replica: Option<Replica>,
    pub(super) standing: Standing,
    pub(super) arrival: Arrival,
    pub(super) wants_marker: bool,
}

/// The file of the gate, as far as this process knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Gate {
    Unknown,
    Open,
    Closed,
}

/// The progress of the APIs that answer the Pod's probes.
#[derive(Debug)]
pub(super) struct Marking {
    pub(super) gate: Gate,
    /// The running batch may write the marker.
    pub(super) is_under_way: bool,
    pub(super) failures: u32,
    /// The last failure, and the time of the next try.
    pub(super) setback: Option<(TykError, Instant)>,
}

pub(super) struct Progress {
    pub(super) standing: Standing,
    /// Nothing has happened to the member since it joined. Only then does its arrival say what it holds.
    pub(super) is_undisturbed: bool,
    /// The member has every route once no work from before this time is left.
    pub(super) filling_since: Instant,
    /// The oldest work of the member, and since when a sibling is past it.
    pub(super) lag: Option<(Instant, Instant)>,
    pub(super) agenda: agenda::Agenda,
    pub(super) links: links::Links,
    pub(super) sweep: sweep::SweepProgress,
    pub(super) marking: Marking,
}

pub(super) struct Member {
    pub(super) replica: Option<Replica>,
    pub(super) arrival: Arrival,
    pub(super) wants_marker: bool,
    pub(super) joined_at: Instant,
    pub(super) shared: Shared,
    /// Wakes the member's loop.
    pub(super) wake: Notify,
    /// Lock this after the fleet, and before what is observed.
    progress: Mutex<Progress>,
}

impl Member {
    pub(super) fn new(
        seams: Seams,
        connection: &Connection,
        joining: Joining,
        term_began: Instant,
    ) -> Arc<Self> {
        let now = Instant::now();
        let sweep = match (seams.routes(), joining.arrival) {
            (None, _) => sweep::SweepProgress::default(),
            // A sweep costs a reload, and could remove nothing earlier.
            (_, Arrival::Trusted) if !joining.wants_marker => {
                sweep::SweepProgress::new(term_began + seams.settings.sweep_after, term_began)
            }
            _ => sweep::SweepProgress::new(now, term_began),
        };
        let marking = Marking {
            gate: Gate::Unknown,
            is_under_way: false,
            failures: 0,
            setback: None,
        };
        let progress = Progress {
            standing: joining.standing,
            is_undisturbed: true,
            filling_since: now,
            lag: None,
            agenda: agenda::Agenda::default(),
            links: links::Links::default(),
            sweep,
            marking,
        };
        Arc::new(Self {
            replica: joining.replica,
            arrival: joining.arrival,
            wants_marker: joining.wants_marker,
            joined_at: now,
            shared: Shared::new(seams, connection),
            wake: Notify::new(),
            progress: Mutex::new(progress),
        })
    }

    pub(super) fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock()
    }

    /// Returns the name of the Pod, or else the URL.
    pub(super) fn name(&self) -> &str {
        self.replica
            .as_ref()
            .map_or(&self.shared.url, |replica| &replica.name)
    }

    pub(super) fn standing(&self) -> Standing {
        self.progress().standing
    }

    /// Returns whether the member answers; `None` before the first answer or failure.
    pub(super) fn health(&self) -> Option<Result<(), TykError>> {
        self.progress().links.choose(None)?.status()
    }

    pub(super) fn is_up(&self) -> bool {
        self.health() == Some(Ok(()))
    }

    /// Whether the member needs to know that the desired state is complete.
    pub(super) fn needs_all_routes(&self) -> bool {
        self.wants_marker || self.arrival != Arrival::Trusted
    }

    /// Whether the member must get no route yet: without the guard, a route that has no hostname would answer the probe.
    pub(super) fn is_unguarded(&self, progress: &Progress) -> bool {
        self.wants_marker && progress.standing != Standing::Ready && !self.shared.observed().serves(GUARD_ID)
    }

    /// Whether the member may have come without a kept document, or have lost it in a restart.
    pub(super) fn may_lack(&self, progress: &Progress, observed: &Observed, id: &str) -> bool {
        match observed.documents.get(id).map(|record| &record.state) {
            None => !(self.arrival == Arrival::Trusted && progress.is_undisturbed),
            Some(DocumentState::Found) => !(self.arrival != Arrival::Newcomer && progress.is_undisturbed),
            Some(state) => *state == DocumentState::Unsure { lost: false },
        }
    }

    /// Takes note of an entry that has changed or that its route has asked for again.
    pub(super) fn take_up(&self, entry: &Entry, has_changed: bool, now: Instant) {
        let mut progress = self.progress();
        let mut observed = self.shared.observed();
        observed.follow(
            entry,
            self.arrival == Arrival::Trusted && progress.is_undisturbed,
            now,
        );
        let route = entry.route();
        if progress.agenda.is_running(route) {
            if has_changed {
                progress.agenda.add(route, now);
            }
            return;
        }
        let due = diff(entry, &observed, Purpose::Answer, now);
        let needs_copy =
            |(id, want): (&Arc<str>, &Want)| *want == Want::Keep && self.may_lack(&progress, &observed, id);
        if due.is_empty() && !(self.replica.is_some() && entry.wants().any(needs_copy)) {
            progress.agenda.due.remove(route);
            progress
                .agenda
                .record(entry, due.done, self.shared.settings(), now);
        } else {
            progress.agenda.add(route, now);
        }
        self.wake.notify_one();
    }

    /// Has every entry confirmed again.
    pub(super) fn start_over(&self, progress: &mut Progress, desired: &Desired, now: Instant) {
        (progress.is_undisturbed, progress.filling_since) = (false, now);
        progress.marking.gate = Gate::Unknown;
        progress.sweep.start_over(now);
        for entry in desired.entries() {
            progress.agenda.add(entry.route(), now);
        }
    }

    pub(super) fn set_standing(&self, standing: Standing, now: Instant) {
        let mut progress = self.progress();
        if std::mem::replace(&mut progress.standing, standing) == standing {
            return;
        }
        // The Pod may have come back, or have lost everything.
        progress.is_undisturbed = false;
        progress.links.hasten(now);
        let mut observed = self.shared.observed();
        observed.schedule.check_early();
        if self.wants_marker && standing == Standing::Unready {
            observed.distrust_folder();
        }
        self.wake.notify_one();
    }

    /// Returns the error that keeps the member from working on an entry, once that has lasted.
    fn find_obstacle(&self, progress: &Progress, entry: &Entry, now: Instant) -> Option<TykError> {
        let link = progress.links.choose(entry.context.as_ref())?;
        let has_lasted = self.replica.is_none() || now >= link.failing_since + GRACE;
        let of_guard = progress
            .marking
            .setback
            .as_ref()
            .filter(|_| self.is_unguarded(progress));
        let of_link = link.error().filter(|_| has_lasted);
        of_link.or(of_guard.map(|(error, _)| error)).cloned()
    }

    pub(super) fn answer(&self, entry: &Entry, now: Instant) -> MemberAnswer {
        let progress = self.progress();
        let is_down = progress.links.choose(None).and_then(Link::error).is_some();
        let done = if progress.agenda.is_pending(entry.route()) {
            let obstacle = self.find_obstacle(&progress, entry, now);
            obstacle.map(|error| diff(entry, &self.shared.observed(), Purpose::Answer, now).fail_all(&error))
        } else {
            let is_early = self.arrival == Arrival::Founder && now < self.joined_at + FIRST_SWEEP;
            let awaits_sweep = is_early && !is_down && progress.sweep.is_under_way(now);
            (!awaits_sweep).then(|| progress.agenda.last_result(entry.route()))
        };
        let has_marker = progress.marking.is_under_way || self.shared.observed().serves(MARKER_ID);
        MemberAnswer {
            standing: progress.standing,
            is_marked: has_marker && !is_down,
            done: done.map(|done: Done| entry.select_asked(done)),
        }
    }

    /// Whether nothing is left to do about an id that is to go.
    pub(super) fn has_removed(&self, entry: &Entry, id: &str) -> bool {
        let has_ended = self.progress().agenda.has_ended_removal(entry.route(), id);
        has_ended && !self.shared.observed().doubts.contradicts(id, None)
    }

    /// Whether the member served before this term, and the sweep did not find this id there.
    pub(super) fn came_without(&self, id: &str) -> bool {
        let is_witness = self.arrival != Arrival::Newcomer && self.progress().sweep.is_done;
        is_witness && self.shared.observed().documents.get(id).is_none()
    }

    /// A restore leaves all replicas alike. So if an earlier process filled this one, a sibling that has the id has missed its
    /// removal.
    pub(super) fn proves_removal(&self, id: &str) -> bool {
        self.came_without(id) && self.progress().sweep.has_inherited
    }

    /// Returns `None` while a member that served before this term is being checked, and nothing is known against it.
    pub(super) fn state(&self, is_complete: bool, is_late: bool, now: Instant) -> Option<ReplicaState> {
        let health = self.health();
        let mut progress = self.progress();
        let has_routes = is_complete && !progress.sweep.is_under_way(now);
        if health != Some(Ok(())) || (self.needs_all_routes() && !has_routes) {
            progress.filling_since = now;
        }
        let is_filled = (has_routes || !self.needs_all_routes())
            && progress
                .agenda
                .oldest()
                .is_none_or(|since| since > progress.filling_since)
            && (!self.wants_marker || self.shared.observed().serves(MARKER_ID));
        match health {
            Some(Err(error)) => Some(ReplicaState::Unreachable(error.message)),
            _ if is_late || progress.agenda.holds_marker() => Some(ReplicaState::Behind),
            Some(Ok(())) if is_filled => Some(ReplicaState::InSync),
            _ if self.arrival != Arrival::Newcomer && progress.is_undisturbed => None,
            _ => Some(ReplicaState::Behind),
        }
    }
}
