//! One Tyk: its desired state, and the members that converge to it. Every change of an entry passes through here, and reaches
//! all members at once. Sends no request.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use parking_lot::{Mutex, MutexGuard};
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

use super::{
    Done, FleetReport, Job, Untouched,
    desired::{Desired, Entry, OrphanOrigin, Want},
    member::Member,
    observed::DocumentState,
    roster::Standing,
    shared::Seams,
    status::{Quorum, judge},
    trace::JobTraces,
};
use crate::{client::TykError, objects::Key, translate::Owner, verdict::Connection};

pub(super) struct FleetState {
    pub(super) desired: Desired,
    /// Empty until the roster is known.
    pub(super) members: Vec<Arc<Member>>,
    /// The answers with trouble that routes have received, so that they learn of a change.
    reported: BTreeMap<Key, Done>,
    /// The routes that wait for a first answer of Tyk, each with its context.
    pub(super) unreached: BTreeMap<Key, Key>,
    pub(super) report: FleetReport,
    /// The routes that were deleted during the wait for a restore. None is expected back.
    deleted: BTreeSet<Key>,
}

pub(super) struct Fleet {
    pub(super) seams: Seams,
    /// The name of this Tyk in annotations ([`Connection::digest`]).
    pub(super) here: String,
    pub(super) term_began: Instant,
    /// Wakes the supervisor.
    pub(super) wake: Notify,
    /// Wakes the reconciles that wait for an answer.
    pub(super) progress: watch::Sender<()>,
    pub(super) traces: JobTraces,
    has_ended: AtomicBool,
    state: Mutex<FleetState>,
}

impl FleetState {
    /// Stores a changed entry, and shows it to every member.
    fn store(&mut self, entry: Entry) {
        let has_changed = self.desired.get(entry.route()).is_none_or(|old| **old != entry);
        for member in &self.members {
            member.take_up(&entry, has_changed, Instant::now());
        }
        if entry.orphan.is_some() || !entry.has(&Want::Found) {
            self.desired.unplanned.remove(entry.route());
        }
        self.desired.store(Arc::new(entry));
    }

    /// Returns a copy of a route's entry, or an empty one.
    fn copy_entry(&self, owner: &Owner) -> Entry {
        let known = self.desired.get(&owner.route);
        known.map_or_else(|| Entry::new(owner.clone()), |entry| Entry::clone(entry))
    }

    pub(super) fn set_connection(&mut self, connection: &Arc<Connection>) {
        self.desired.latest = Arc::clone(connection);
        let old = self
            .desired
            .connections
            .insert(connection.context.clone(), Arc::clone(connection));
        if old.as_ref() != Some(connection) {
            self.share_connections();
        }
    }

    pub(super) fn share_connections(&self) {
        for member in &self.members {
            member
                .progress()
                .links
                .follow(&self.desired.connections, Instant::now());
            member.wake.notify_one();
        }
    }

    /// Whether some member answers on the link of a context; `None` while that is open.
    pub(super) fn reach(&self, context: &Key) -> Option<Result<(), TykError>> {
        let status = |member: &Arc<Member>| member.progress().links.choose(Some(context))?.status();
        let rank = |status: &Option<Result<(), TykError>>| {
            status.as_ref().map_or(1, |known| 2 * u8::from(known.is_err()))
        };
        self.members.iter().map(status).min_by_key(rank)?
    }

    /// Whether a member that stays has not confirmed every removal of a route.
    pub(super) fn owes_removal(&self, route: &Key) -> bool {
        let mut staying = self
            .members
            .iter()
            .filter(|member| member.standing() < Standing::Leaving);
        self.desired.get(route).is_some_and(|entry| {
            staying.any(|member| entry.removals().any(|id| !member.has_removed(entry, id)))
        })
    }

    /// Returns the ids under which a route may have a document.
    pub(super) fn list_known(&self, route: &Key) -> BTreeSet<String> {
        let is_own = |member: &Arc<Member>, id: &str| {
            let observed = member.shared.observed();
            let record = observed.documents.get(id);
            record.is_some_and(|record| record.owner.route == *route && record.state != DocumentState::Gone)
        };
        let wants = self
            .desired
            .get(route)
            .into_iter()
            .flat_map(|entry| entry.wants());
        let known = wants.filter(|(id, want)| match want {
            Want::Present { .. } | Want::Keep | Want::Found => true,
            // Any user can write an id into an annotation.
            Want::Absent => self.members.iter().any(|member| is_own(member, id)),
            Want::Owed | Want::Gone => false,
        });
        known.map(|(id, _)| id.to_string()).collect()
    }
}

impl Fleet {
    pub(super) fn new(seams: Seams, connection: &Arc<Connection>, term_began: Instant) -> Self {
        let state = FleetState {
            desired: Desired::new(connection),
            members: Vec::new(),
            reported: BTreeMap::new(),
            unreached: BTreeMap::new(),
            report: FleetReport::Unknown,
            deleted: BTreeSet::new(),
        };
        Self {
            seams,
            here: connection.digest(),
            term_began,
            wake: Notify::new(),
            progress: watch::Sender::new(()),
            traces: JobTraces::default(),
            has_ended: AtomicBool::new(false),
            state: Mutex::new(state),
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, FleetState> {
        self.state.lock()
    }

    pub(super) fn latest(&self) -> Arc<Connection> {
        Arc::clone(&self.state().desired.latest)
    }

    pub(super) fn list_members(&self) -> Vec<Arc<Member>> {
        self.state().members.clone()
    }

    /// Says that an answer may have changed.
    pub(super) fn announce(&self) {
        self.progress.send_replace(());
        self.wake.notify_one();
    }

    pub(super) fn end(&self) {
        self.has_ended.store(true, Ordering::SeqCst);
        self.announce();
    }

    /// Whether the fleet may act. It ends with the lease: another leader may want something else before the lease is back.
    pub(super) fn is_alive(&self) -> bool {
        if !self.has_ended.load(Ordering::SeqCst) && !(self.seams.may_write)() {
            self.end();
        }
        !self.has_ended.load(Ordering::SeqCst)
    }

    /// Whether a route has an entry or waits for an answer, or the Pods need their marker.
    pub(super) fn is_in_use(&self) -> bool {
        let state = self.state();
        state.desired.entries().next().is_some()
            || !state.unreached.is_empty()
            || self.progress.receiver_count() > 0
            || state.desired.latest.fleet.has_marker
    }

    /// Has these routes reconciled. Call this without a lock.
    pub(super) fn notify(&self, routes: impl IntoIterator<Item = Key>) {
        for route in routes {
            (self.seams.outside.drifted)(&route);
        }
    }

    pub(super) fn publish(&self, connection: &Connection, job: &Job) {
        let mut state = self.state();
        let mut entry = state.copy_entry(&job.owner);
        entry.apply_job(job, connection, &self.here);
        state.store(entry);
        state.unreached.remove(&job.owner.route);
        self.wake.notify_one();
    }

    pub(super) fn keep(&self, untouched: &Untouched) {
        let mut state = self.state();
        let route = &untouched.owner.route;
        let is_busy = untouched
            .busy
            .iter()
            .any(|one| one.tyk() == state.desired.latest.tyk());
        let mut kept = untouched
            .kept
            .iter()
            .filter(|(tyk, _)| *tyk == self.here)
            .peekable();
        if kept.peek().is_none() && is_busy {
            return;
        }
        if kept.peek().is_none() && state.desired.get(route).is_none() {
            state.desired.unplanned.remove(route);
        } else {
            let was_unplanned = state.desired.unplanned.contains(route)
                || (!state.desired.is_listed && state.desired.get(route).is_none());
            let mut entry = state.copy_entry(&untouched.owner);
            entry.orphan = None;
            if !is_busy {
                entry.let_go();
                // The route no longer asks about its trouble. Calling it for that would repeat a failing deletion without a pause.
                state.reported.remove(route);
            }
            entry.is_held = untouched.is_held;
            kept.for_each(|(_, id)| entry.set(id.as_str().into(), Want::Keep));
            state.store(entry);
            state
                .desired
                .unplanned
                .extend((is_busy && was_unplanned).then(|| route.clone()));
        }
        self.wake.notify_one();
    }

    /// Makes the documents of a deleted route orphans.
    pub(super) fn forget(&self, route: &Key) {
        let mut state = self.state();
        state.desired.unplanned.remove(route);
        state.reported.remove(route);
        state.unreached.remove(route);
        state.deleted.extend(self.awaits_restore().then(|| route.clone()));
        for member in &state.members {
            member.progress().agenda.repaired.remove(route);
        }
        if let Some(entry) = state.desired.get(route) {
            let mut entry = Entry::clone(entry);
            entry.let_go();
            entry.partners = None;
            entry.update(|_, want| (*want == Want::Found).then_some(Want::Keep));
            if !matches!(entry.orphan, Some(OrphanOrigin::Forgotten(_))) {
                entry.orphan = Some(OrphanOrigin::Forgotten(Instant::now()));
            }
            self.decide_orphan(&state, &mut entry);
            state.store(entry);
        }
        self.wake.notify_one();
    }

    /// Takes in the documents of this installation that a member has. Returns the routes that must decide about some.
    pub(super) fn record_finds(
        &self,
        state: &mut FleetState,
        finds: Vec<(Arc<str>, Arc<Owner>)>,
    ) -> BTreeSet<Key> {
        for (id, owner) in finds {
            let known = state.desired.get(&owner.route);
            let want = match known.and_then(|entry| entry.get(&id)) {
                Some(Want::Gone) => Want::Owed,
                Some(_) => continue,
                None => Want::Keep,
            };
            let mut entry = state.copy_entry(&owner);
            // The review hands the document to its route if that exists.
            entry.orphan = entry.orphan.or((known.is_none()).then_some(OrphanOrigin::Swept));
            let is_found = want == Want::Keep && entry.orphan.is_none();
            entry.set(id, if is_found { Want::Found } else { want });
            self.decide_orphan(state, &mut entry);
            if entry.has(&Want::Found) {
                state.desired.unplanned.insert(owner.route.clone());
            }
            state.store(entry);
        }
        self.review(state);
        let found = state
            .desired
            .unplanned
            .iter()
            .filter_map(|route| state.desired.get(route));
        found
            .filter(|entry| entry.has(&Want::Found))
            .map(|entry| entry.route().clone())
            .collect()
    }

    fn awaits_restore(&self) -> bool {
        Instant::now() < self.term_began + self.seams.settings.sweep_after
    }

    /// Decides about the documents of a missing route: they go, wait, or belong to a route that is back.
    fn decide_orphan(&self, state: &FleetState, entry: &mut Entry) {
        let Some(origin) = entry.orphan.filter(|_| entry.has(&Want::Keep)) else {
            return;
        };
        let (now, settings) = (Instant::now(), &self.seams.settings);
        let exists = self
            .seams
            .routes()
            .and_then(|routes| routes.exists(entry.route()));
        let is_deleted = state.deleted.contains(entry.route())
            || self.seams.outside.deleted.lock().contains(&entry.owner.uid);
        let may_return = self.awaits_restore() && !is_deleted;
        let is_spared =
            |id: &str| may_return && !state.members.iter().any(|member| member.proves_removal(id));
        let decide = |id: &str| match (origin, exists) {
            (OrphanOrigin::Swept, Some(true)) => Some(Want::Found),
            (OrphanOrigin::Swept, Some(false)) if !is_spared(id) => Some(Want::Owed),
            (OrphanOrigin::Swept, _) => None,
            // A new route has the same name, and may want the same documents in a moment.
            (OrphanOrigin::Forgotten(at), Some(true)) if now < at + settings.dependency_wait => None,
            (OrphanOrigin::Forgotten(_), _) => Some(Want::Owed),
        };
        entry.update(|id, want| decide(id).filter(|_| *want == Want::Keep));
        if entry.has(&Want::Found) {
            entry.orphan = None;
        }
    }

    /// Decides about the orphans, and ends the removals that every member has confirmed. Returns the routes that are back.
    pub(super) fn review(&self, state: &mut FleetState) -> Vec<Key> {
        let mut back = Vec::new();
        for old in state.desired.list_unfinished() {
            let mut entry = Entry::clone(&old);
            let is_removed = |id: &str| state.members.iter().all(|member| member.has_removed(&old, id));
            let has_members = !state.members.is_empty();
            entry.update(|id, want| {
                (*want == Want::Owed && has_members && is_removed(id)).then_some(Want::Gone)
            });
            self.decide_orphan(state, &mut entry);
            if old.orphan.is_some() && entry.orphan.is_none() {
                state.desired.unplanned.insert(entry.route().clone());
                back.push(entry.route().clone());
            }
            if entry != *old {
                state.store(entry);
            }
        }
        back
    }

    fn judge(&self, state: &FleetState, entry: &Entry) -> Option<Done> {
        // Without an index, nothing would catch a member up later.
        let quorum = self.seams.routes().map_or(Quorum::Staying, |_| Quorum::Serving);
        let answers = state
            .members
            .iter()
            .map(|member| member.answer(entry, Instant::now()));
        judge(answers.collect(), quorum)
    }

    /// Hands a route the answer to its last job; `None` while there is none.
    pub(super) fn take_answer(&self, route: &Key) -> Option<Done> {
        let mut state = self.state();
        // The entry of a deleted route ends with its last document.
        let Some(entry) = state.desired.get(route).cloned() else {
            return Some(Done::default());
        };
        let mut done = self.judge(&state, &entry)?;
        let mut answered = Entry::clone(&entry);
        answered.record_answer(&done);
        let open = answered.select_asked(done.clone());
        match open.is_clean() {
            true => state.reported.remove(route),
            false => state.reported.insert(route.clone(), open),
        };
        for member in &state.members {
            done.repaired.extend(
                member
                    .progress()
                    .agenda
                    .repaired
                    .remove(route)
                    .into_iter()
                    .flatten(),
            );
        }
        if answered != *entry {
            // The members' work stays the same.
            state.desired.store(Arc::new(answered));
            self.wake.notify_one();
        }
        Some(done)
    }

    /// Lists the routes whose answer is no longer the one that they have received.
    pub(super) fn list_outdated(&self, state: &mut FleetState) -> Vec<Key> {
        let mut candidates: BTreeSet<Key> = state.reported.keys().cloned().collect();
        let best = state.members.iter().map(|member| member.standing()).min();
        for member in state
            .members
            .iter()
            .filter(|member| Some(member.standing()) == best)
        {
            let progress = member.progress();
            candidates.extend(progress.agenda.troubled().cloned());
            if progress.links.has_failure() || progress.marking.setback.is_some() {
                candidates.extend(progress.agenda.pending().map(|(route, _)| route.clone()));
            }
        }
        let mut outdated = Vec::new();
        for route in candidates {
            let Some(done) = state
                .desired
                .get(&route)
                .and_then(|entry| self.judge(state, entry))
            else {
                continue;
            };
            let before = match done.is_clean() {
                true => state.reported.remove(&route),
                false => state.reported.insert(route.clone(), done.clone()),
            };
            outdated.extend((before.unwrap_or_default() != done).then_some(route));
        }
        let mut unreached = std::mem::take(&mut state.unreached);
        let reached = unreached.extract_if(.., |_, context| state.reach(context) == Some(Ok(())));
        outdated.extend(reached.map(|(route, _)| route));
        state.unreached = unreached;
        outdated
    }
}
