//! Runs a batch: connects, performs the steps in their order, and catches a panic.

use std::{panic::AssertUnwindSafe, sync::Arc};

use futures::FutureExt as _;
use tokio::time::Instant;

use super::Batch;
use crate::{
    client::{TykClient, TykError, TykErrorClass},
    sync::{
        Done, Job, Trouble,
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
    pub(crate) jobs: Vec<Job>,
    pub(crate) orphans: Vec<(Job, OrphanOrigin)>,
    /// The results of `jobs`, then those of `orphans`; `None` after a panic.
    pub(crate) done: Option<Vec<Done>>,
    /// The client that the batch ended with; `None` if it could not connect.
    pub(crate) client: Option<Arc<dyn TykClient>>,
    /// The error that stopped all calls.
    pub(crate) broken: Option<TykError>,
    pub(crate) was_answered: bool,
}

pub(in crate::sync) async fn run_batch(
    shared: Arc<Shared>,
    connection: Arc<Connection>,
    client: Option<Arc<dyn TykClient>>,
    jobs: Vec<Job>,
    orphans: Vec<(Job, OrphanOrigin)>,
) -> BatchOutcome {
    let api = match client {
        Some(api) => Ok(api),
        None => shared.seams.connect(&connection).await,
    };
    let (done, client, broken, was_answered) = match api {
        Ok(api) => {
            let session = Session::new(&shared.seams, &connection, api);
            let batch = Batch {
                shared: &shared,
                session: &session,
                settings: shared.settings(),
                mode: connection.mode,
                jobs: &jobs,
                orphans: &orphans,
                done: Vec::new(),
                wrote: false,
                loaded: false,
                changes: 0,
                altered: Some(Vec::new()),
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
            let mut done = fail_jobs(&shared, &connection.org, &jobs, &error);
            let failed = |id: &String| (id.clone(), Trouble::Failed(error.clone()));
            done.extend(orphans.iter().map(|(job, _)| Done {
                remaining: job.remove.iter().map(failed).collect(),
                ..Done::default()
            }));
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
pub(in crate::sync) fn fail_jobs(shared: &Shared, org: &str, jobs: &[Job], error: &TykError) -> Vec<Done> {
    let now = Instant::now();
    let mut state = shared.state();
    jobs.iter()
        .map(|job| {
            let due = state.plan_job(job, org, None, now);
            if !due.is_empty() {
                state.notifications.wait_for_link(&job.owner.route);
            }
            due.fail_all(error)
        })
        .collect()
}

impl Batch<'_> {
    fn plan(&self) -> Vec<Due> {
        let (org, now) = (&self.session.connection.org, Instant::now());
        let mut plans = Vec::new();
        for job in self.jobs {
            plans.push(self.shared.state().plan_job(job, org, Some(plans.len()), now));
        }
        for (job, _) in self.orphans {
            plans.push(self.shared.state().plan_orphan_job(job, plans.len()));
        }
        plans
    }

    async fn run(mut self) -> Vec<Done> {
        let (mut writes, mut removals, mut certificates) = (Vec::new(), Vec::new(), Vec::new());
        for (job, due) in self.plan().into_iter().enumerate() {
            self.done.push(due.done);
            writes.extend(due.writes);
            removals.extend(due.removals);
            certificates.extend(due.certificates.into_iter().map(|certificate| (job, certificate)));
        }
        // The last write or deletion of an earlier process may not be loaded, and no read would show that.
        let reads = !removals.is_empty() || writes.iter().any(|write| !write.known);
        let dirty = self.mode == Mode::OpenSource && !self.shared.state().loading.is_reloaded();
        if reads
            && dirty
            && let Err(error) = self.reload().await
        {
            return self.fail_rest(writes, removals, certificates, &error);
        }
        let uploaded = self.store_certificates(certificates).await;
        let mut writes = self.inspect_writes(writes).await;
        let mut removals = self.inspect_removals(removals).await;
        for round in 0..ROUNDS {
            let (deleted, going) = self.delete_documents(removals).await;
            if round == 0 {
                writes = self.write_documents(writes, &going).await;
            }
            let needs_reload =
                self.wrote || (round == 0 && uploaded) || deleted.iter().any(|(_, sure)| !sure);
            if needs_reload && let Err(error) = self.reload().await {
                let removals = deleted.into_iter().map(|(removal, _)| removal).collect();
                return self.fail_rest(writes, removals, Vec::new(), &error);
            }
            removals = self.confirm_deletions(deleted).await;
            if round == 0 {
                self.verify_writes(std::mem::take(&mut writes)).await;
                self.rewrite_altered(&going).await;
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

    /// Ends the batch and fails all its remaining work.
    fn fail_rest(
        mut self,
        writes: Vec<Write>,
        removals: Vec<Removal>,
        certificates: Vec<(usize, DueCertificate)>,
        error: &TykError,
    ) -> Vec<Done> {
        for write in &writes {
            self.report_trouble(write, Trouble::Failed(error.clone()));
        }
        for removal in &removals {
            self.report_remaining(removal, Trouble::Failed(error.clone()));
        }
        for (job, (id, _)) in certificates {
            if let Some(done) = self.done.get_mut(job) {
                done.certificates.insert(id.to_string(), error.clone());
            }
        }
        self.done
    }
}
