//! One batch: certificates, deletions and writes in their `order`, one reload, then a read of each document. The order keeps it safe: the
//! batch reads an id before it changes the id, deletes the old API of a path before it writes the new one, and counts nothing
//! as done before Tyk shows it.
//!
//! A large batch repeats the steps before the reload for the jobs that `join` it meanwhile.
//!
//! `run` holds that order, and each step has its file. This file holds the data that the steps share.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::info;

use super::{
    Done, Job, SyncSettings, Trouble,
    document::Summary,
    dropped,
    queue::{JobQueue, Queued},
    reload::Witness,
    session::{Session, is_link_error},
    shared::Shared,
    state::{DocumentState, OrphanOrigin, Removal, Write},
};
use crate::{
    client::{TykError, TykErrorClass},
    objects::Key,
    verdict::Mode,
};

mod certificates;
mod inspect;
mod join;
mod marker;
mod order;
mod read;
mod remove;
mod run;
mod write;

pub(super) use marker::{GUARD_ID, MARKER_ID};
pub(super) use run::{BatchOutcome, fail_jobs, run_batch};

struct Batch<'a> {
    shared: &'a Shared,
    session: &'a Session<'a>,
    settings: &'a SyncSettings,
    mode: Mode,
    /// The jobs that wait for the next batch.
    queue: &'a Mutex<JobQueue>,
    /// The jobs of reconciles. Their indexes follow those of `orphans`.
    jobs: &'a mut Vec<Queued>,
    /// The jobs that no reconcile waits for.
    orphans: &'a [(Job, OrphanOrigin)],
    done: Vec<Done>,
    /// The time for joining is over.
    is_closed: bool,
    /// The batch has changed a document since its last reload.
    wrote: bool,
    /// The batch has reloaded the gateway, so a document that Tyk does not show does not exist.
    loaded: bool,
    /// The gateway may have files from before this batch that it has not loaded.
    is_dirty: bool,
    /// The last write since the last reload that changes the mark which Tyk shows.
    witness: Option<Witness>,
    changes: usize,
    /// Writes whose documents came back without a part of what was sent. `None` during their second try.
    altered: Option<Vec<Write>>,
    /// The readiness marker, which waits for all other writes.
    marker: Option<Write>,
    creates_guard: bool,
}

impl Batch<'_> {
    /// Returns the origin of an orphan job; `None` for the job of a reconcile.
    fn orphan_origin(&self, job: usize) -> Option<OrphanOrigin> {
        Some(self.orphans.get(job)?.1)
    }

    /// Returns the job of a reconcile; `None` for an orphan job.
    fn find_job(&self, job: usize) -> Option<&Job> {
        Some(&self.jobs.get(job.checked_sub(self.orphans.len())?)?.job)
    }

    fn log_change(&self, change: &'static str, job: usize, id: &str, route: &Key) {
        self.settings.meter.changed(self.mode, change);
        let tyk = &self.session.connection.url;
        match self.orphan_origin(job) {
            Some(origin) => {
                self.settings.meter.orphan(self.mode, origin.label());
                info!(api = id, %route, %tyk, "Tyk API removed: its HTTPRoute is gone");
            }
            None => info!(api = id, %route, %tyk, "Tyk API {change}"),
        }
    }

    fn report_trouble(&mut self, write: &Write, trouble: Trouble) {
        if let Some(done) = self.done.get_mut(write.job) {
            done.troubled.insert(write.id.to_string(), trouble);
        }
        let unsure = DocumentState::Unsure { lost: write.lost };
        self.shared.state().documents.set_state(&write.id, unsure);
    }

    fn report_remaining(&mut self, removal: &Removal, trouble: Trouble) {
        let foreign = matches!(trouble, Trouble::Foreign { .. });
        if let Some(done) = self.done.get_mut(removal.job) {
            done.remaining.insert(removal.id.to_string(), trouble);
        }
        let mut state = self.shared.state();
        if foreign {
            state.record_foreign(&removal.id, &removal.owner.route);
        } else if state.documents.belongs_to(&removal.id, &removal.owner.route) {
            state.documents.set_state(&removal.id, DocumentState::NotRemoved);
        }
    }

    fn fail_write(&mut self, write: &Write, error: TykError) {
        self.blame_document(&write.id, Some(write.wanted.hash), &error);
        self.report_trouble(write, Trouble::Failed(error));
    }

    fn fail_removal(&mut self, removal: &Removal, error: TykError) {
        // Orphans have a back-off of their own.
        if self.orphan_origin(removal.job).is_none() {
            self.blame_document(&removal.id, None, &error);
        }
        self.report_remaining(removal, Trouble::Failed(error));
    }

    /// Records a failure as one of the document, unless the connection fails.
    fn blame_document(&self, id: &Arc<str>, hash: Option<u128>, error: &TykError) {
        let grave = error.class == TykErrorClass::Failing || is_link_error(error);
        if grave && self.session.broken().is_none() {
            let mut state = self.shared.state();
            state.documents.record_failure(id, hash, error, self.settings);
        }
    }

    /// Notes that a failed write or deletion may have reached the gateway's files all the same.
    fn record_possible_write(&self, error: &TykError) {
        if error.is_transient() {
            self.shared.state().loading.record_write();
        }
    }

    fn record_served(&mut self, write: &Write, document: &Summary) {
        let next = self.settings.next_check_at();
        let mut state = self.shared.state();
        state.record_served(&write.id, &write.wanted, document.digest, next);
        if let Some(field) = &document.dropped {
            state
                .documents
                .record_dropped(&write.id, field, Instant::now() + dropped::RETRY);
            if let Some(done) = self.done.get_mut(write.job) {
                done.repaired.remove(&*write.id);
                done.troubled
                    .insert(write.id.to_string(), dropped::explain(field));
            }
        }
    }

    async fn reload(&mut self) -> Result<(), TykError> {
        if self.mode == Mode::Dashboard {
            self.wrote = false;
            return Ok(());
        }
        self.check_guard().await?;
        let began = Instant::now();
        self.session.reload(self.witness.take().as_ref()).await?;
        self.shared.record_reload(began.elapsed());
        self.shared.state().check_unanswered(Instant::now());
        (self.wrote, self.loaded, self.is_dirty) = (false, true, false);
        Ok(())
    }
}
