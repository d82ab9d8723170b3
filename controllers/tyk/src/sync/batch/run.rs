//! Runs a batch: connects, performs the steps in their order, and catches a panic.

use std::{collections::BTreeSet, panic::AssertUnwindSafe, sync::Arc};

use futures::FutureExt as _;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{Batch, marker::is_guard, order, remove::SentRemoval};
use crate::{
    client::{TykClient, TykError, TykErrorClass},
    sync::{
        Done, Job, Trouble,
        queue::{JobQueue, Queued},
        session::Session,
        shared::Shared,
        state::{Due, DueCertificate, OrphanOrigin, Removal, Write},
    },
    verdict::{Connection, Mode},
};

/// How often a batch deletes a document that Tyk keeps showing.
const ROUNDS: u32 = 3;

pub(crate) struct BatchOutcome {
    pub(crate) connection: Arc<Connection>,
    /// The first jobs, and those that joined.
    pub(crate) jobs: Vec<Queued>,
    pub(crate) orphans: Vec<(Job, OrphanOrigin)>,
    /// The results of `orphans`, then those of `jobs`; `None` after a panic.
    pub(crate) done: Option<Vec<Done>>,
    /// The client that the batch ended with; `None` if it could not connect.
    pub(crate) client: Option<Arc<dyn TykClient>>,
    /// The error that stopped all calls.
    pub(crate) broken: Option<TykError>,
    pub(crate) was_answered: bool,
}

/// The changes that Tyk has accepted, and that wait for the reload.
#[derive(Default)]
struct Accepted {
    writes: Vec<Write>,
    deleted: Vec<SentRemoval>,
    /// The ids that give up their host and path with the reload.
    going: BTreeSet<Arc<str>>,
    has_uploaded: bool,
}

pub(in crate::sync) async fn run_batch(
    shared: Arc<Shared>,
    queue: Arc<Mutex<JobQueue>>,
    connection: Arc<Connection>,
    client: Option<Arc<dyn TykClient>>,
    mut jobs: Vec<Queued>,
    orphans: Vec<(Job, OrphanOrigin)>,
) -> BatchOutcome {
    let api = match client {
        Some(api) => Ok(api),
        None => shared.seams.connect(&connection).await,
    };
    let (done, client, broken, was_answered) = match api {
        Ok(api) => {
            let session = Session::new(&shared.seams, &connection, api);
            let is_dirty = connection.mode == Mode::OpenSource && !shared.state().loading.is_reloaded();
            let batch = Batch {
                shared: &shared,
                session: &session,
                settings: shared.settings(),
                mode: connection.mode,
                queue: &queue,
                jobs: &mut jobs,
                orphans: &orphans,
                done: Vec::new(),
                is_closed: false,
                wrote: false,
                loaded: false,
                is_dirty,
                witness: None,
                changes: 0,
                altered: Some(Vec::new()),
                marker: None,
                creates_guard: false,
            };
            let done = AssertUnwindSafe(batch.run()).catch_unwind().await.ok();
            (
                done,
                Some(session.api()),
                session.broken(),
                session.was_answered(),
            )
        }
        // Without a client no call is possible, whatever the class of the error.
        Err(error) => {
            let failed = |id: &String| (id.clone(), Trouble::Failed(error.clone()));
            let fail_orphans = |(job, _): &(Job, OrphanOrigin)| Done {
                remaining: job.remove.iter().map(failed).collect(),
                ..Done::default()
            };
            let mut done: Vec<Done> = orphans.iter().map(fail_orphans).collect();
            done.extend(fail_jobs(&shared, &connection.org, &jobs, &error));
            (Some(done), None, Some(error), false)
        }
    };
    BatchOutcome {
        connection,
        jobs,
        orphans,
        done,
        client,
        broken,
        was_answered,
    }
}

/// Returns the results of jobs for which no work could be done.
pub(in crate::sync) fn fail_jobs(shared: &Shared, org: &str, jobs: &[Queued], error: &TykError) -> Vec<Done> {
    let now = Instant::now();
    let mut state = shared.state();
    jobs.iter()
        .map(|Queued { job, reply, .. }| {
            if reply.is_closed() {
                return Done::default();
            }
            let due = state.plan_job(job, org, None, now);
            if !due.is_empty() {
                state.notifications.wait_for_link(&job.owner.route);
            }
            due.fail_all(error)
        })
        .collect()
}

impl Batch<'_> {
    /// Plans the jobs that have no result yet. The orphans come last: a job may claim their ids.
    fn plan(&mut self) -> Vec<(usize, Due)> {
        let (org, now) = (&self.session.connection.org, Instant::now());
        let (planned, count) = (self.done.len(), self.orphans.len() + self.jobs.len());
        self.done.resize_with(count, Done::default);
        let mut plans = Vec::new();
        for (index, queued) in (self.orphans.len()..)
            .zip(self.jobs.iter())
            .filter(|(index, _)| *index >= planned)
        {
            let mut state = self.shared.state();
            // The next reconcile of an abandoned job may have its answer from the state already.
            if !queued.reply.is_closed() {
                plans.push((index, state.plan_job(&queued.job, org, Some(index), now)));
            }
        }
        for (index, (job, _)) in self.orphans.iter().enumerate().skip(planned) {
            plans.push((index, self.shared.state().plan_orphan_job(job, index)));
        }
        plans
    }

    /// Performs the steps before the reload for the jobs that are not planned yet. Returns `false` if those jobs have failed.
    async fn send_changes(&mut self, accepted: &mut Accepted) -> bool {
        let (mut writes, mut removals, mut certificates) = (Vec::new(), Vec::new(), Vec::new());
        for (job, due) in self.plan() {
            if let Some(done) = self.done.get_mut(job) {
                *done = due.done;
            }
            writes.extend(due.writes);
            removals.extend(due.removals);
            certificates.extend(due.certificates.into_iter().map(|certificate| (job, certificate)));
        }
        // No reload may come before the guard, and an unloaded file of that id is a guard too.
        for guard in writes.iter_mut().filter(|write| is_guard(write)) {
            guard.lacking = true;
        }
        // The last write or deletion of an earlier process may not be loaded, and no read would show that.
        let needs_current = removals.iter().any(|removal| self.depends_on_version(removal))
            || writes.iter().any(|write| !write.known && !is_guard(write));
        if needs_current
            && self.is_dirty
            && let Err(error) = self.reload().await
        {
            self.fail_work(&writes, &removals, certificates, &error);
            return false;
        }
        accepted.has_uploaded |= self.store_certificates(certificates).await;
        let mut writes = self.inspect_writes(writes).await;
        self.set_marker_aside(&mut writes);
        let removals = self.inspect_removals(removals).await;
        let (before, after) = order::split_removals(removals, &writes, self.mode, &self.shared.state());
        self.send_removals(before, accepted).await;
        let (hiding, writes) = writes.into_iter().partition(|write| write.hides);
        for layer in order::layer_writes(writes) {
            let written = self.write_documents(layer, &accepted.going).await;
            accepted.writes.extend(written);
        }
        let written = self.hide_documents(hiding, &accepted.going).await;
        accepted.writes.extend(written);
        self.send_removals(after, accepted).await;
        true
    }

    /// Returns the trouble of an API whose call has failed in this batch, or is backing off.
    pub(super) fn find_failure(&self, job: usize, id: &str) -> Option<Trouble> {
        let done = self.done.get(job)?;
        let trouble = done.troubled.get(id).or(done.remaining.get(id))?;
        matches!(trouble, Trouble::Failed(_)).then(|| trouble.clone())
    }

    /// Takes out the removals of APIs that lead to one whose write has failed. That one may still be internal, and its requests
    /// would fall through to a shorter path.
    fn spare_referrers(&mut self, mut removals: Vec<order::Going>) -> Vec<order::Going> {
        loop {
            let spared = removals.iter().enumerate().find_map(|(index, (removal, shown))| {
                let mut targets = shown.as_ref()?.place.targets.iter();
                Some((index, targets.find_map(|id| self.find_failure(removal.job, id))?))
            });
            let Some((index, trouble)) = spared else {
                return removals;
            };
            let (removal, _) = removals.remove(index);
            self.report_remaining(&removal, trouble);
        }
    }

    async fn send_removals(&mut self, removals: Vec<order::Going>, accepted: &mut Accepted) {
        for layer in order::layer_removals(self.spare_referrers(removals)) {
            let (deleted, going) = self.delete_documents(layer).await;
            accepted.deleted.extend(deleted);
            accepted.going.extend(going);
        }
    }

    async fn run(mut self) -> Vec<Done> {
        let (mut accepted, can_grow) = (Accepted::default(), self.can_grow());
        while self.send_changes(&mut accepted).await && can_grow && self.admit_jobs().await {}
        accepted.writes.extend(self.write_marker().await);
        let (mut writes, mut deleted) = (accepted.writes, accepted.deleted);
        let mut removals = Vec::new();
        for round in 0..ROUNDS {
            if round > 0 {
                (deleted, _) = self.delete_documents(removals).await;
            }
            let needs_reload =
                self.wrote || (round == 0 && accepted.has_uploaded) || deleted.iter().any(|(_, sure)| !sure);
            if needs_reload && let Err(error) = self.reload().await {
                let removals: Vec<Removal> = deleted.into_iter().map(|(removal, _)| removal).collect();
                self.fail_work(&writes, &removals, Vec::new(), &error);
                return self.done;
            }
            removals = self.confirm_deletions(std::mem::take(&mut deleted)).await;
            if round == 0 {
                self.verify_writes(std::mem::take(&mut writes)).await;
                self.rewrite_altered(&accepted.going).await;
            }
            if removals.is_empty() {
                break;
            }
        }
        for removal in removals {
            let message = format!(
                "{} is still there after it was deleted {ROUNDS} times",
                removal.id
            );
            let error = TykError::new(TykErrorClass::Failing, message);
            self.report_remaining(&removal, Trouble::Failed(error));
        }
        self.settings.meter.batch(self.changes);
        self.done
    }

    /// Reports one error for all of this work.
    fn fail_work(
        &mut self,
        writes: &[Write],
        removals: &[Removal],
        certificates: Vec<(usize, DueCertificate)>,
        error: &TykError,
    ) {
        for write in writes {
            self.report_trouble(write, Trouble::Failed(error.clone()));
        }
        for removal in removals {
            self.report_remaining(removal, Trouble::Failed(error.clone()));
        }
        for (job, (id, _)) in certificates {
            if let Some(done) = self.done.get_mut(job) {
                done.certificates.insert(id.to_string(), error.clone());
            }
        }
    }
}
