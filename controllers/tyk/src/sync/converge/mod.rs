//! The loop of one member: observe, compare, apply, record. A new Pod, a restart, drift and an outage all just make routes due.
//!
//! One batch runs at a time. `pacing` decides when it starts and with which routes, and `marking` adds the probes' APIs. In the
//! background, `checker` probes the links, looks for `drift` and runs the `sweep`.

use std::{panic::AssertUnwindSafe, sync::Arc};

use futures::{
    FutureExt as _,
    future::{BoxFuture, OptionFuture},
};
use tokio::time::{Instant, sleep, sleep_until};
use tracing::error;

use super::{
    apply::{BatchOutcome, run_batch},
    desired::Entry,
    fleet::Fleet,
    marker::is_route,
    member::{Member, WorkingLink},
    trace::BatchTrace,
};
use crate::{client::TykErrorClass, metrics::Share, verdict::Connection};

mod burst;
mod checker;
mod dependencies;
mod drift;
mod kept;
mod marking;
mod pacing;
mod partners;
mod sweep;

use checker::Checker;
pub(super) use checker::{list_member, read_member};
use marking::MarkingPlan;

struct FinishedBatch {
    connection: Arc<Connection>,
    entries: Vec<Arc<Entry>>,
    marking: MarkingPlan,
    outcome: BatchOutcome,
}

struct Convergence {
    fleet: Arc<Fleet>,
    member: Arc<Member>,
    checker: Checker,
    pacing: pacing::Pacing,
    batch: Option<BoxFuture<'static, FinishedBatch>>,
    /// The member's count of losses when it last started over.
    losses: u64,
    gauges: Share,
}

/// Drives a member until the task is aborted. After a panic, everything is confirmed again.
pub(super) async fn converge(fleet: Arc<Fleet>, member: Arc<Member>) {
    loop {
        let mode = member.shared.observed().mode;
        let mut convergence = Convergence {
            fleet: Arc::clone(&fleet),
            member: Arc::clone(&member),
            checker: Checker::new(&fleet, &member),
            pacing: pacing::Pacing::default(),
            batch: None,
            losses: 0,
            gauges: member.shared.settings().meter.share(mode),
        };
        if AssertUnwindSafe(convergence.run()).catch_unwind().await.is_ok() {
            return;
        }
        error!(tyk = %member.shared.url, "the sync with Tyk panicked and starts over");
        {
            let mut progress = member.progress();
            progress.agenda.put_back();
            progress.links = Default::default();
            progress.sweep.is_running = false;
            let mut observed = member.shared.observed();
            observed.unsettle();
            observed.distrust_folder();
        }
        fleet.state().share_connections();
        sleep(member.shared.settings().backoff.0).await;
    }
}

impl Convergence {
    async fn run(&mut self) {
        let member = Arc::clone(&self.member);
        while self.fleet.is_alive() {
            let now = Instant::now();
            let times = [
                self.collect_due(now),
                self.checker.start_due(now),
                self.start_batch(now),
            ];
            let wake_at = times.into_iter().flatten().min();
            tokio::select! {
                biased;
                Some(finished) = OptionFuture::from(self.batch.as_mut()) => self.finish_batch(finished),
                Some(read) = self.checker.next_finished() => self.checker.record(read),
                () = member.wake.notified() => continue,
                Some(()) = OptionFuture::from(wake_at.map(sleep_until)) => continue,
            }
            let mut counts = member.shared.observed().count_for_gauges();
            (counts.up, counts.down) = member.progress().links.count();
            self.gauges.set(counts);
        }
    }

    /// Puts what was observed, and what has waited long enough, on the agenda. Returns when to look again.
    fn collect_due(&mut self, now: Instant) -> Option<Instant> {
        let state = self.fleet.state();
        let mut progress = self.member.progress();
        let mut observed = self.member.shared.observed();
        // A batch hides the state of its documents.
        let is_idle = self.batch.is_none();
        if is_idle {
            observed.renew_doubts(now, self.member.shared.settings());
        }
        // A member that has lost its marker may have lost anything.
        if self.losses == observed.losses && !observed.stale.iter().all(is_route) {
            observed.distrust_folder();
        }
        if std::mem::replace(&mut self.losses, observed.losses) != observed.losses {
            self.member.start_over(&mut progress, &state.desired, now);
        }
        for route in std::mem::take(&mut observed.stale) {
            if state.desired.get(&route).is_some() {
                progress.agenda.add(&route, now);
            }
        }
        let retry_at = progress.agenda.add_retries(now);
        if progress.agenda.pending().next().is_none() && !progress.marking.is_under_way {
            progress.links.record_success();
        }
        let look_at = observed.doubts.next_at().filter(|_| is_idle);
        retry_at.into_iter().chain(look_at).min()
    }

    /// Starts a batch if one is due, and otherwise returns when one may be.
    fn start_batch(&mut self, now: Instant) -> Option<Instant> {
        if self.batch.is_some() {
            return None;
        }
        let state = self.fleet.state();
        let may_mark = marking::is_fleet_ready(&state, now);
        let mut progress = self.member.progress();
        let any_link = progress.links.choose(None)?.working()?;
        let choice = self
            .pacing
            .choose(&self.member, &mut progress, &state.desired, now);
        let is_last = may_mark && choice.entries.len() >= progress.agenda.due.len();
        let marking = marking::plan(&self.member, &mut progress, &state.desired, is_last, now);
        // The guard does not hurry the routes.
        if choice.entries.is_empty()
            && (marking.is_empty() || (choice.wake_at.is_some() && !marking.is_urgent))
        {
            return choice.wake_at.into_iter().chain(marking.wake_at).min();
        }
        let mut entries = choice.entries;
        if !self.member.is_unguarded(&progress) {
            let doubted = self.member.shared.observed().list_doubted_routes();
            let others = doubted
                .iter()
                .filter(|route| entries.iter().all(|entry| entry.route() != *route));
            let others = others.filter(|route| !progress.agenda.due.contains_key(route));
            entries.extend(Vec::from_iter(
                others.filter_map(|route| state.desired.get(route)).cloned(),
            ));
        }
        entries
            .iter()
            .for_each(|entry| progress.agenda.begin(entry.route(), now));
        progress.marking.is_under_way = marking.marks;
        let link = choice.link.unwrap_or(any_link);
        self.batch = Some(
            apply(
                Arc::clone(&self.fleet),
                Arc::clone(&self.member),
                link,
                entries,
                marking,
            )
            .boxed(),
        );
        None
    }

    fn finish_batch(&mut self, finished: FinishedBatch) {
        self.batch = None;
        let FinishedBatch {
            connection,
            entries,
            marking,
            mut outcome,
        } = finished;
        let (now, settings) = (Instant::now(), self.member.shared.settings());
        if let Some(per_write) = outcome.working.checked_div(outcome.writes) {
            let reload = outcome.reload;
            self.pacing.bound.speed = burst::Speed { per_write, reload };
        }
        let span = trace_batch(&self.fleet, &self.member, &entries).finish(&outcome.done);
        let mut repaired = Vec::new();
        let mut progress = self.member.progress();
        let of_markers = outcome.done.split_off(entries.len().min(outcome.done.len()));
        marking::record(&self.member, &mut progress, &marking, &of_markers, &outcome, now);
        for (entry, mut done) in entries.iter().zip(outcome.done) {
            if !done.repaired.is_empty() && entry.orphan.is_none() {
                let known = progress.agenda.repaired.entry(entry.route().clone()).or_default();
                known.append(&mut done.repaired);
                repaired.push(entry.route().clone());
            }
            if done.is_clean() {
                settings.meter.record_sync(connection.mode);
            }
            // A failure of the link is no fault of the route's documents.
            if done.is_clean() || outcome.link.is_ok() {
                progress.agenda.record(entry, done, settings, now);
            }
        }
        progress.agenda.put_back();
        if outcome.link.is_ok() {
            progress.links.record_success();
        }
        drop(progress);
        match outcome.link {
            Err(error) if error.class == TykErrorClass::Fenced => self.fleet.end(),
            Err(error) => span.in_scope(|| self.checker.record_down(&connection, &error)),
            Ok(client) => self.checker.replace_client(WorkingLink { connection, client }),
        }
        self.fleet.announce();
        self.fleet.notify(repaired);
    }
}

fn trace_batch<'a>(fleet: &'a Fleet, member: &'a Member, entries: &'a [Arc<Entry>]) -> BatchTrace<'a> {
    BatchTrace {
        traces: &fleet.traces,
        member: member.name(),
        entries,
    }
}

async fn apply(
    fleet: Arc<Fleet>,
    member: Arc<Member>,
    link: WorkingLink,
    entries: Vec<Arc<Entry>>,
    mut marking: MarkingPlan,
) -> FinishedBatch {
    let mut borrowed = kept::borrow_copies(&fleet, &member, &entries).await;
    let mut readiness = std::mem::take(&mut marking.readiness);
    if borrowed.failures.is_empty() || !marking.marks {
        borrowed.entries.extend(marking.entry.clone());
    } else {
        (readiness.open_gate, marking.gate) = (None, None);
    }
    let mut outcome = run_batch(
        &member.shared,
        &link.connection,
        link.client,
        &borrowed.entries,
        readiness,
        trace_batch(&fleet, &member, &entries),
    )
    .await;
    borrowed.report_failures(&mut outcome.done);
    FinishedBatch {
        connection: link.connection,
        entries,
        marking,
        outcome,
    }
}
