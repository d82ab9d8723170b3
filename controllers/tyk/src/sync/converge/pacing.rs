//! Decides when the next batch starts, and which routes it takes. The changes that arrive during a batch share the next
//! reload, so a burst needs no pause: the slower Tyk reloads, the larger the batches become. `burst` bounds their time.

use std::{collections::BTreeSet, sync::Arc};

use tokio::time::Instant;

use super::{burst::Bound, dependencies::Dependencies, partners};
use crate::objects::Key;
use crate::sync::{
    desired::{Desired, Entry},
    marker::MARKER_ID,
    member::{Member, Progress, WorkingLink},
    roster::Standing,
};

/// The routes of the next batch.
#[derive(Default)]
pub(super) struct NextBatch {
    pub(super) entries: Vec<Arc<Entry>>,
    pub(super) link: Option<WorkingLink>,
    /// When routes that wait now can start.
    pub(super) wake_at: Option<Instant>,
}

struct Candidate<'a> {
    entry: &'a Arc<Entry>,
    since: Instant,
    link: WorkingLink,
}

#[derive(Default)]
pub(super) struct Pacing {
    /// The last batch had documents about which calls fail.
    was_failing: bool,
    pub(super) bound: Bound,
}

/// Drops the routes that wait, and their partners.
fn drop_groups(candidates: &mut Vec<Candidate<'_>>, waiting: BTreeSet<Key>) {
    let entries: Vec<&Entry> = candidates.iter().map(|one| &**one.entry).collect();
    let waiting = partners::spread_wait(waiting, &entries);
    candidates.retain(|one| !waiting.contains(one.entry.route()));
}

impl Pacing {
    pub(super) fn choose(
        &mut self,
        member: &Member,
        progress: &mut Progress,
        desired: &Desired,
        now: Instant,
    ) -> NextBatch {
        let settings = member.shared.settings();
        progress
            .agenda
            .due
            .retain(|route, _| desired.get(route).is_some());
        let gets_no_traffic = member.wants_marker
            && progress.standing == Standing::Unready
            && !member.shared.observed().serves(MARKER_ID);
        // The marker can share the reload of the routes only after the sweep.
        if member.is_unguarded(progress) || (gets_no_traffic && progress.sweep.is_running) {
            return NextBatch::default();
        }
        let candidates = progress.agenda.due.iter().filter_map(|(route, since)| {
            let entry = desired.get(route)?;
            let link = progress.links.choose(entry.context.as_ref())?.working()?;
            Some(Candidate {
                entry,
                since: *since,
                link,
            })
        });
        let mut candidates: Vec<Candidate<'_>> = candidates.collect();
        candidates.sort_by_key(|candidate| candidate.since);
        let limits = |one: &Candidate<'_>| {
            [
                one.since + settings.dependency_wait,
                one.since + settings.succession,
            ]
        };
        let next_limit = candidates.iter().flat_map(limits).filter(|at| *at > now).min();
        if !gets_no_traffic {
            let is_early = |one: &&Candidate<'_>| now < one.since + settings.succession;
            let alone = candidates.iter().filter(is_early);
            let alone = alone.filter(|one| partners::lacks_partner(one.entry, desired));
            let waiting = alone.map(|one| one.entry.route().clone()).collect();
            drop_groups(&mut candidates, waiting);
        }
        let (Some(first), Some(last)) = (candidates.first(), candidates.last()) else {
            return NextBatch {
                wake_at: next_limit,
                ..NextBatch::default()
            };
        };
        let gathered_at =
            (last.since + settings.gather).min(first.since + settings.crowd.max(settings.gather));
        let mut wake_at = Some(gathered_at);
        if now < gathered_at {
            candidates.clear();
        } else if !gets_no_traffic {
            wake_at = next_limit;
            self.drop_waiting(member, &mut candidates, now);
            let entries: Vec<&Entry> = candidates.iter().map(|one| &**one.entry).collect();
            if let Some(taken) = self.bound.cut(&entries, &member.shared.observed(), settings, now) {
                candidates.retain(|one| taken.contains(one.entry.route()));
            }
        }
        let link = candidates.first().map(|first| first.link.clone());
        let on_link = candidates.iter().filter(|one| {
            link.as_ref()
                .is_some_and(|link| link.connection == one.link.connection)
        });
        let mut entries = on_link.map(|candidate| Arc::clone(candidate.entry)).collect();
        partners::add_partners(&mut entries, desired);
        NextBatch {
            entries,
            link,
            wake_at,
        }
    }

    /// Drops the routes that wait for the change of another route.
    ///
    /// A route with a document about which calls fail has batches of its own, because such a call may take as long as an
    /// operation may. It waits for the others as long as for a dependency. After its batch, the others have their turn.
    fn drop_waiting(&mut self, member: &Member, candidates: &mut Vec<Candidate<'_>>, now: Instant) {
        let observed = member.shared.observed();
        let is_overdue =
            |candidate: &Candidate<'_>| now >= candidate.since + member.shared.settings().dependency_wait;
        let dependencies = Dependencies::new(
            &observed,
            candidates.iter().map(|candidate| &**candidate.entry).collect(),
        );
        let dependent = candidates
            .iter()
            .filter(|one| !is_overdue(one) && dependencies.must_wait(one.entry));
        let waiting = dependent.map(|one| one.entry.route().clone()).collect();
        drop_groups(candidates, waiting);
        let is_failing = |candidate: &Candidate<'_>| observed.documents.has_failures(candidate.entry);
        let has_overdue = candidates
            .iter()
            .any(|candidate| is_failing(candidate) && is_overdue(candidate));
        let takes_failing = candidates.iter().all(is_failing) || (has_overdue && !self.was_failing);
        if !candidates.is_empty() {
            self.was_failing = takes_failing;
        }
        candidates.retain(|candidate| is_failing(candidate) == takes_failing);
    }
}
