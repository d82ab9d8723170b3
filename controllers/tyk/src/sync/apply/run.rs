//! Runs a batch: performs the steps in their order, and catches a panic.

use std::{collections::BTreeSet, panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures::FutureExt as _;
use tokio::time::Instant;

use super::{Batch, Readiness, Session, internal_error, marker::is_guard, order, remove::SentRemoval};
use crate::{
    client::{TykClient, TykError, TykErrorClass},
    sync::{
        Done, Trouble,
        desired::Entry,
        diff::{Due, DueCertificate, Purpose, Removal, Write, diff},
        observed::DocumentState,
        shared::Shared,
        trace::BatchTrace,
    },
    verdict::{Connection, Mode},
};

/// How often a batch deletes a document that Tyk keeps showing.
const ROUNDS: u32 = 3;

pub(in crate::sync) struct BatchOutcome {
    /// The result of each entry.
    pub(in crate::sync) done: Vec<Done>,
    /// The client that the batch ended with, or the error that stopped all calls.
    pub(in crate::sync) link: Result<Arc<dyn TykClient>, TykError>,
    /// The steps of the probes that are still to do.
    pub(in crate::sync) readiness: Readiness,
    /// The writes that Tyk accepted.
    pub(in crate::sync) writes: u32,
    /// The time of the batch without its reloads.
    pub(in crate::sync) working: Duration,
    /// The time of its last reload.
    pub(in crate::sync) reload: Duration,
}

/// The changes that Tyk has accepted, and that wait for the reload.
#[derive(Default)]
struct Accepted {
    writes: Vec<Write>,
    deleted: Vec<SentRemoval>,
    /// The ids that give up their host and path with the reload.
    going: BTreeSet<Arc<str>>,
    has_uploaded: bool,
    /// The removals that are not sent before the first reload.
    postponed: Vec<Removal>,
}

/// Brings one member in line with these entries.
pub(in crate::sync) async fn run_batch(
    shared: &Shared,
    connection: &Connection,
    client: Arc<dyn TykClient>,
    entries: &[Arc<Entry>],
    readiness: Readiness,
    trace: BatchTrace<'_>,
) -> BatchOutcome {
    let began = Instant::now();
    let session = Session::new(&shared.seams, connection, client);
    let is_dirty = connection.mode == Mode::OpenSource && !shared.observed().loading.is_reloaded();
    let mut batch = Batch {
        shared,
        session: &session,
        settings: shared.settings(),
        mode: connection.mode,
        entries,
        trace,
        done: Vec::new(),
        readiness,
        wrote: false,
        loaded: false,
        is_dirty,
        witness: None,
        changes: 0,
        writes: 0,
        reloads: Vec::new(),
        altered: Some(Vec::new()),
        marker: None,
    };
    let has_panicked = AssertUnwindSafe(batch.run()).catch_unwind().await.is_err();
    let mut observed = shared.observed();
    observed.unsettle();
    if has_panicked {
        tracing::error!(tyk = %shared.url, "a batch of Tyk documents panicked, and is tried again");
        let fail = |entry: &Arc<Entry>| {
            diff(entry, &observed, Purpose::Answer, Instant::now()).fail_all(&internal_error())
        };
        batch.done = entries.iter().map(fail).collect();
    }
    BatchOutcome {
        done: batch.done,
        link: session.broken().map_or_else(|| Ok(session.api()), Err),
        readiness: batch.readiness,
        writes: batch.writes,
        working: began.elapsed().saturating_sub(batch.reloads.iter().sum()),
        reload: batch.reloads.last().copied().unwrap_or_default(),
    }
}

impl Batch<'_> {
    /// Returns the work for one entry, whose documents count as touched from now on.
    fn begin(&self, index: usize, entry: &Entry) -> Due {
        let mut observed = self.shared.observed();
        let due = diff(entry, &observed, Purpose::Batch(index), Instant::now());
        for write in &due.writes {
            let touched = DocumentState::Touched { lost: write.lost };
            observed
                .documents
                .record_wanted(&write.api, &write.owner, write.wanted, touched);
            observed.schedule.cancel_api(&write.id);
        }
        for removal in &due.removals {
            observed
                .documents
                .set_state(&removal.id, DocumentState::Touched { lost: false });
            observed.schedule.cancel_api(&removal.id);
        }
        due
    }

    /// Performs the steps before the reload.
    async fn send_changes(&mut self, accepted: &mut Accepted) {
        let (mut writes, mut removals, mut certificates) = (Vec::new(), Vec::new(), Vec::new());
        for (index, entry) in self.entries.iter().enumerate() {
            let due = self.begin(index, entry);
            self.done.push(due.done);
            writes.extend(due.writes);
            removals.extend(due.removals);
            certificates.extend(
                due.certificates
                    .into_iter()
                    .map(|certificate| (index, certificate)),
            );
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
            return self.fail_work(&writes, &removals, certificates, &error);
        }
        accepted.has_uploaded = self.store_certificates(certificates).await;
        let mut writes = self.inspect_writes(writes).await;
        self.set_marker_aside(&mut writes);
        let removals = self.inspect_removals(removals).await;
        let (hops, removals) = order::split_hops(removals, &writes, self.mode);
        accepted.postponed = hops.into_iter().map(|(removal, _)| removal).collect();
        let (inherited, removals) = order::split_inherited(removals, self.entries, self.mode);
        let (before, mut after) =
            order::split_removals(removals, &writes, self.entries, &self.shared.observed());
        self.trace.begin_step("write");
        self.send_removals(before, accepted).await;
        let mut going = accepted.going.clone();
        going.extend(inherited.iter().map(|(removal, _)| Arc::clone(&removal.id)));
        let (hiding, writes) = writes
            .into_iter()
            .partition(|write| write.hides || !write.released.is_empty());
        for layer in order::layer_writes(writes) {
            let written = self.write_documents(layer, &going).await;
            accepted.writes.extend(written);
        }
        let written = self.hide_documents(hiding, &going).await;
        accepted.writes.extend(written);
        after.extend(inherited);
        let after = self.spare_for_heirs(after, &accepted.writes);
        self.send_removals(after, accepted).await;
    }

    /// Returns the trouble of an API whose call has failed in this batch, or is backing off.
    pub(super) fn find_failure(&self, entry: usize, id: &str) -> Option<Trouble> {
        let done = self.done.get(entry)?;
        let trouble = done.troubled.get(id).or(done.remaining.get(id))?;
        matches!(trouble, Trouble::Failed(_)).then(|| trouble.clone())
    }

    /// Takes out the removals of APIs that lead to one whose write has failed. That one may still be internal, and its requests
    /// would fall through to a shorter path.
    fn spare_referrers(&mut self, mut removals: Vec<order::Going>) -> Vec<order::Going> {
        loop {
            let spared = removals.iter().enumerate().find_map(|(index, (removal, shown))| {
                let mut targets = shown.as_ref()?.place.targets.iter();
                Some((
                    index,
                    targets.find_map(|id| self.find_failure(removal.entry, id))?,
                ))
            });
            let Some((index, trouble)) = spared else {
                return removals;
            };
            let (removal, _) = removals.remove(index);
            self.report_remaining(&removal, trouble);
        }
    }

    async fn send_removals(&mut self, removals: Vec<order::Going>, accepted: &mut Accepted) {
        let (passages, removals) = order::split_passages(self.spare_referrers(removals), self.mode);
        accepted
            .postponed
            .extend(passages.into_iter().map(|(removal, _)| removal));
        for layer in order::layer_removals(removals) {
            let (deleted, going) = self.delete_documents(layer).await;
            accepted.deleted.extend(deleted);
            accepted.going.extend(going);
        }
    }

    async fn run(&mut self) {
        let mut accepted = Accepted::default();
        self.trace.begin_step("read");
        self.close_gate().await;
        self.send_changes(&mut accepted).await;
        accepted.writes.extend(self.write_marker().await);
        let (mut writes, mut deleted) = (accepted.writes, accepted.deleted);
        let mut removals = Vec::new();
        for round in 0..ROUNDS {
            if round > 0 {
                self.trace.begin_step("write");
                (deleted, _) = self.delete_documents(removals).await;
            }
            let needs_reload = self.wrote || (round == 0 && accepted.has_uploaded);
            if needs_reload && let Err(error) = self.reload().await {
                let removals = deleted.into_iter().map(|(removal, _)| removal);
                let removals: Vec<Removal> = removals.chain(accepted.postponed).collect();
                return self.fail_work(&writes, &removals, Vec::new(), &error);
            }
            removals = self
                .confirm_deletions(
                    std::mem::take(&mut deleted),
                    std::mem::take(&mut accepted.postponed),
                )
                .await;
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
        for (entry, (id, _)) in certificates {
            if let Some(done) = self.done.get_mut(entry) {
                done.certificates.insert(id.to_string(), error.clone());
            }
        }
    }
}
