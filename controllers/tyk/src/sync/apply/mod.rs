//! One batch: certificates, deletions and writes in their `order`, one reload, then a read of each document. The order keeps it safe: the
//! batch reads an id before it changes the id, lets no two APIs of a path reach a reload, and counts nothing
//! as done before Tyk shows it.
//!
//! `run` holds that order, and each step has its file. This file holds the data that the steps share.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;
use tracing::info;

use super::{
    Done, SyncSettings, Trouble,
    desired::{Entry, OrphanOrigin},
    diff::{Removal, Write},
    document::Summary,
    dropped,
    observed::DocumentState,
    shared::Shared,
    trace::BatchTrace,
};
use crate::{
    client::{TykError, TykErrorClass},
    objects::Key,
    verdict::Mode,
};

mod certificates;
mod heirs;
mod inspect;
mod marker;
mod order;
mod read;
mod reload;
mod remove;
mod run;
mod session;
mod write;

use reload::Witness;
pub(super) use remove::build_placeholder;
pub(super) use run::{BatchOutcome, run_batch};
use session::Session;
pub(super) use session::{PROBE_TIMEOUT, classify_error, fenced_error, internal_error, is_link_error};

/// What a batch does for the probes of its Pod, apart from the entries of the guard and the marker.
#[derive(Debug, Default)]
pub(super) struct Readiness {
    /// The Pod has had its guard. After a restart, a reload without the guard could let a route answer the probe.
    pub(super) needs_guard: bool,
    /// The member's count of losses when the batch was planned. After another one, the marker vouches for nothing.
    pub(super) losses: u64,
    /// The open gate, to be loaded with the marker.
    pub(super) open_gate: Option<serde_json::Value>,
    /// The closed gate, to replace the file of an open one.
    pub(super) closed_gate: Option<serde_json::Value>,
    /// Why a gate is still to be written.
    pub(super) error: Option<TykError>,
}

struct Batch<'a> {
    shared: &'a Shared,
    session: &'a Session<'a>,
    settings: &'a SyncSettings,
    mode: Mode,
    entries: &'a [Arc<Entry>],
    trace: BatchTrace<'a>,
    /// The result of each entry.
    done: Vec<Done>,
    readiness: Readiness,
    /// The batch has changed a document since its last reload.
    wrote: bool,
    /// The batch has reloaded the gateway, so a document that Tyk does not show does not exist.
    loaded: bool,
    /// The gateway may have files from before this batch that it has not loaded.
    is_dirty: bool,
    /// The last write since the last reload that changes the mark which Tyk shows.
    witness: Option<Witness>,
    changes: usize,
    /// The changes that are writes.
    writes: u32,
    /// The time of each reload.
    reloads: Vec<Duration>,
    /// Writes whose documents came back without a part of what was sent. `None` during their second try.
    altered: Option<Vec<Write>>,
    /// The readiness marker, which waits for all other writes.
    marker: Option<Write>,
}

impl Batch<'_> {
    fn orphan_origin(&self, entry: usize) -> Option<OrphanOrigin> {
        self.entries.get(entry)?.orphan
    }

    fn log_change(&self, change: &'static str, entry: usize, id: &str, route: &Key) {
        self.settings.meter.changed(self.mode, change);
        let _entered = self.trace.find_span(route).entered();
        let tyk = &self.session.connection.url;
        match self.orphan_origin(entry).filter(|_| change == "removed") {
            Some(origin) => {
                self.settings.meter.orphan(self.mode, origin.label());
                info!(api = id, %route, %tyk, "Tyk API removed: its HTTPRoute is gone");
            }
            None => info!(api = id, %route, %tyk, "Tyk API {change}"),
        }
    }

    fn report_trouble(&mut self, write: &Write, trouble: Trouble) {
        if let Some(done) = self.done.get_mut(write.entry) {
            done.troubled.insert(write.id.to_string(), trouble);
        }
        let unsure = DocumentState::Unsure { lost: write.lost };
        self.shared.observed().documents.set_state(&write.id, unsure);
    }

    fn report_remaining(&mut self, removal: &Removal, trouble: Trouble) {
        let foreign = matches!(trouble, Trouble::Foreign { .. });
        if let Some(done) = self.done.get_mut(removal.entry) {
            done.remaining.insert(removal.id.to_string(), trouble);
        }
        let mut observed = self.shared.observed();
        if foreign {
            observed.record_foreign(&removal.id, &removal.owner.route);
        } else if observed.documents.belongs_to(&removal.id, &removal.owner.route) {
            observed
                .documents
                .set_state(&removal.id, DocumentState::NotRemoved);
        }
    }

    fn fail_write(&mut self, write: &Write, error: TykError) {
        self.blame_document(&write.id, Some(write.wanted.hash), &error);
        self.report_trouble(write, Trouble::Failed(error));
    }

    fn fail_removal(&mut self, removal: &Removal, error: TykError) {
        self.blame_document(&removal.id, None, &error);
        self.report_remaining(removal, Trouble::Failed(error));
    }

    /// Records a failure as one of the document, unless the connection fails.
    fn blame_document(&self, id: &Arc<str>, hash: Option<u128>, error: &TykError) {
        let grave = error.class == TykErrorClass::Failing || is_link_error(error);
        if grave && self.session.broken().is_none() {
            let mut observed = self.shared.observed();
            observed.documents.record_failure(id, hash, error, self.settings);
        }
    }

    /// Notes that a failed write or deletion may have reached the gateway's files all the same.
    fn record_possible_write(&self, error: &TykError) {
        if error.is_transient() {
            self.shared.observed().loading.record_write();
        }
    }

    fn record_sending(&self, id: &Arc<str>) {
        self.shared
            .observed()
            .sending
            .insert(Arc::clone(id), Instant::now());
    }

    /// Notes a request about this id that got no answer, even if a later attempt did. `request` is the mark of a write.
    fn record_doubt(&self, id: &Arc<str>, request: Option<u128>) {
        if self.session.api().take_lost_request(id) {
            let look_at = Instant::now() + self.settings.canary;
            self.shared.observed().doubts.record(id, request, look_at);
        }
        self.shared.observed().sending.remove(id);
    }

    fn record_served(&mut self, write: &Write, document: &Summary) {
        let next = self.settings.next_check_at();
        let mut observed = self.shared.observed();
        observed.record_served(&write.id, write.wanted, document.digest, next);
        if let Some(field) = &document.dropped {
            observed
                .documents
                .record_dropped(&write.id, field, Instant::now() + dropped::RETRY);
            if let Some(done) = self.done.get_mut(write.entry) {
                done.repaired.remove(&*write.id);
                done.troubled
                    .insert(write.id.to_string(), dropped::explain(field));
            }
        }
    }

    async fn reload(&mut self) -> Result<(), TykError> {
        if self.mode == Mode::Dashboard {
            self.trace.begin_step("read");
            self.wrote = false;
            return Ok(());
        }
        self.check_guard().await?;
        let began = Instant::now();
        self.trace.begin_step("reload");
        self.session.reload(self.witness.take().as_ref()).await?;
        self.trace.begin_step("read");
        self.reloads.push(began.elapsed());
        self.shared.observed().loading.record_reload();
        (self.wrote, self.loaded, self.is_dirty) = (false, true, false);
        Ok(())
    }
}
