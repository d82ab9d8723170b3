//! Writes a report to an object's status, and handles each refusal of the API server. The only writer of reports.
//! Computing the body and wording the events belong to `change` and `notes`.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use kube::{Client, core::ObjectMeta};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;

use super::{
    change::{LiveStatus, StatusChange, compute_change, find_outside_contract, is_current, is_stale},
    contract::{StatusContract, StatusMode},
    leftovers::{find_leftovers, is_obsolete},
    memory::StatusMemory,
    notes::{Publisher, is_warning, log_transition, transition_notes},
    overwrites::{PendingReport, WrittenStatus, hash_conditions, hash_parts, keep_own, strip_times},
    undeclared::{RefusedPaths, omit_paths},
    writer::{KubeStatusWriter, StatusAnswer, StatusError, StatusWriter},
};
use crate::api::Target;
use crate::error::{ErrorClass, ReconcileError};
use crate::events::{EventSink, KubeEvents, Note};
use crate::kind::ApiKind;
use crate::object::Object;
use crate::per_object::PerObject;
use crate::request::{ObjectId, Patched};
use crate::status::report::Report;

/// The requeue for a status that another field manager owns. The write is repeated only if the object changed.
pub(crate) const REFUSED_RETRY: Duration = Duration::from_secs(300);
/// The requeue for a cache that is older than our last write, in case no event arrives.
const STALE_RETRY: Duration = Duration::from_secs(30);
/// The shortest requeue for trying an omitted field again.
const OMITTED_RETRY: Duration = Duration::from_secs(10);
/// How often one reconcile cuts a status body down to the installed schema.
pub(crate) const MAX_CUTS: usize = 6;

/// Writes the reports of one controller, and publishes their events.
pub struct Reporter {
    contract: StatusContract,
    writer: Arc<dyn StatusWriter>,
    pub(crate) events: Publisher,
    memory: StatusMemory,
    /// Fields that the installed schema lacks.
    undeclared: Mutex<RefusedPaths>,
    /// Values for which the schema has another type.
    mistyped: PerObject<RefusedPaths>,
    /// The resourceVersion, body and warning of a write that another manager's ownership refused.
    refused: PerObject<(String, Value, Note)>,
    /// The objects whose status is applied with force although the contract's mode is `Apply`.
    is_forced: fn(&ObjectMeta) -> bool,
    interval: Option<Duration>,
    /// The earliest time of the next write. Empty without an `interval`.
    next_write: PerObject<Instant>,
}

/// The result of writing a report.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Reported {
    /// The write restored a status that another client had overwritten.
    pub is_rewrite: bool,
    /// Part of the report was postponed or refused; try again after this time.
    pub requeue: Option<Duration>,
}

impl Reporter {
    /// Creates a reporter with an empty memory.
    pub fn new(contract: StatusContract, writer: Arc<dyn StatusWriter>, sink: Arc<dyn EventSink>) -> Self {
        let last = PerObject::default();
        Self {
            contract,
            writer,
            events: Publisher { sink, last },
            memory: StatusMemory::default(),
            undeclared: Mutex::default(),
            mistyped: PerObject::default(),
            refused: PerObject::default(),
            is_forced: |_| false,
            interval: None,
            next_write: PerObject::default(),
        }
    }

    /// Creates a reporter that uses `client`, and names `controller` as the source of events.
    pub fn kube(client: Client, contract: StatusContract, controller: &str) -> Self {
        let events = KubeEvents::new(client.clone(), controller, None);
        Self::new(contract, Arc::new(KubeStatusWriter(client)), Arc::new(events))
    }

    /// Shares the memory of writes with another controller of the same contract.
    #[must_use]
    pub fn sharing(mut self, memory: &StatusMemory) -> Self {
        self.memory = memory.clone();
        self
    }

    /// Writes the status of one object at most once per `interval`. A postponed write requeues the object, and its events
    /// wait too. The report of a failed reconcile is never postponed: the retry layer paces it.
    #[must_use]
    pub fn paced(mut self, interval: Duration) -> Self {
        self.interval = Some(interval);
        self
    }

    /// Uses [`StatusMode::Force`] instead of [`StatusMode::Apply`] for the objects that `is_forced` selects.
    #[must_use]
    pub fn forcing(mut self, is_forced: fn(&ObjectMeta) -> bool) -> Self {
        self.is_forced = is_forced;
        self
    }

    /// Forgets the paths that the installed schema refused. Returns whether any were omitted.
    pub(crate) fn forget_schema(&self) -> bool {
        let undeclared = std::mem::take(&mut *self.undeclared.lock());
        let mistyped = self.mistyped.count();
        self.mistyped.retain(|_| false);
        !undeclared.is_empty() || mistyped > 0
    }

    /// Returns the contract with the mode for this object.
    fn contract_for(&self, meta: &ObjectMeta) -> StatusContract {
        let mode = match self.contract.mode {
            StatusMode::Apply if (self.is_forced)(meta) => StatusMode::Force,
            mode => mode,
        };
        StatusContract {
            mode,
            ..self.contract
        }
    }

    /// Drops the state of a deleted object.
    pub fn forget(&self, namespace: &str, name: &str) {
        self.memory.forget(namespace, name);
        self.events.last.remove(namespace, name);
        self.mistyped.remove(namespace, name);
        self.refused.remove(namespace, name);
        self.next_write.remove(namespace, name);
    }

    /// Writes the report to the object. Postpones the write if it `is_paced` and the last one was too recent, or if another
    /// client keeps overwriting the status.
    pub(crate) async fn write_report<K: Object>(
        &self,
        controller: &str,
        object: &K,
        mut report: Report,
        patched: Option<Patched>,
        is_paced: bool,
    ) -> Result<Reported, ReconcileError> {
        let (contract, id) = (&self.contract, ObjectId::of(object.meta()));
        let mut notes = std::mem::take(&mut report.notes);
        if report.untouched {
            // The notes are news even after a start: no status shows them.
            self.events.publish(object, &notes, &[], true).await;
            return Ok(Reported::default());
        }
        if let Some(what) = find_outside_contract(contract, &report) {
            let text = format!("the controller {controller} reports {what}; nothing is written");
            notes.push(Note::warning("ReportOutsideContract", text.clone()));
            self.events.publish(object, &notes, &[], true).await;
            return Err(ReconcileError::new(ErrorClass::Invalid, text));
        }
        let cached = object.meta().resource_version.as_deref().unwrap_or_default();
        let pending = self.memory.recall(id, cached);
        let is_pending = pending.is_some();
        let shown = (!is_pending && patched.is_none()).then_some(cached);
        if shown.is_some()
            && is_current(contract, &report, object)
            && self.cut_to_schema(id, &report).is_none()
        {
            self.events.publish(object, &notes, &[], false).await;
            return Ok(Reported::default());
        }
        let (mut version, mut live) =
            pending.unwrap_or_else(|| (cached.to_owned(), LiveStatus::of(contract, object)));
        if is_pending && is_stale(contract, &report, id.generation, &live) {
            // The cache shows an object from before our last write; its next event triggers a reconcile.
            return Ok(postpone(STALE_RETRY));
        }
        if let Some(mut patched) = patched {
            version = patched.version;
            // A field that this reconcile patched stays, even if the report does not name it.
            let take = |name: &&'static str| Some((*name, patched.status.remove(*name)?));
            live.fields.extend(contract.fields.iter().filter_map(take));
        }
        let target = Target {
            kind: &ApiKind::of::<K>(),
            namespace: id.namespace,
            name: id.name,
        };
        let write = StatusWrite {
            reporter: self,
            id,
            target,
            version,
            shown,
            live,
            notes,
            logged: Vec::new(),
            is_news: false,
            result: Reported::default(),
        };
        // Boxed, so that the future of a reconcile without a write stays small.
        Box::pin(write.run(object, &report, is_paced)).await
    }

    /// Returns the report without the paths that the installed schema refused, and the time to try them again.
    fn cut_to_schema(&self, id: ObjectId<'_>, report: &Report) -> Option<(Report, Instant)> {
        let mistyped = id.find(&self.mistyped, |known| known.find_paths(report));
        let mut paths = mistyped.unwrap_or_default();
        paths.extend(self.undeclared.lock().find_paths(report));
        let until = paths.iter().map(|(_, until)| *until).min()?;
        Some((omit_paths(report, &paths), until))
    }
}

/// The attempts of one reconcile to write its report.
struct StatusWrite<'a> {
    reporter: &'a Reporter,
    id: ObjectId<'a>,
    target: Target<'a>,
    /// The newest known resourceVersion, which the write must find.
    version: String,
    /// The cached resourceVersion, if `live` comes from the cache.
    shown: Option<&'a str>,
    live: LiveStatus,
    notes: Vec<Note>,
    /// The notes that are in the log already.
    logged: Vec<Note>,
    /// Publish the notes even in the first reconcile after a start: the status changed, or cannot show them.
    is_news: bool,
    result: Reported,
}

impl StatusWrite<'_> {
    async fn run(
        mut self,
        object: &impl Object,
        whole: &Report,
        is_paced: bool,
    ) -> Result<Reported, ReconcileError> {
        let (reporter, id, target) = (self.reporter, self.id, self.target);
        let contract = &reporter.contract_for(object.meta());
        let (events, writer) = (&reporter.events, &reporter.writer);
        let overwrites = &reporter.memory.overwrites;
        self.warn_of_overflows(whole);
        let mut has_removed = false;
        for round in 0_usize.. {
            let cut = reporter.cut_to_schema(id, whole);
            if let Some((_, until)) = &cut {
                self.result.requeue = Some((*until - Instant::now()).max(OMITTED_RETRY));
            }
            let report = cut.as_ref().map_or(whole, |(report, _)| report);
            let now = Time(Timestamp::now());
            let Some(mut change) = compute_change(contract, report, id.generation, &self.live, &now) else {
                break;
            };
            let pending = PendingReport::new(contract, report, &self.live);
            if self.recall_refusal(&change.body) || overwrites.is_stored(id, &pending, self.shown) {
                break;
            }
            let permit = overwrites.ask_permit(id, &pending, Instant::now());
            if permit.should_warn {
                events.warn_of_overwrites(object, &change, &self.live).await;
            }
            if let Some(wait) = permit.wait {
                events.publish(object, &self.notes, &[], false).await;
                return Ok(postpone(wait));
            }
            if let Some(before) = &permit.conditions {
                keep_own(contract, before, &mut change.transitions);
            }
            let wait = id.find(&reporter.next_write, |at| *at - Instant::now());
            if let Some(wait) = wait.filter(|wait| is_paced && !wait.is_zero()) {
                return Ok(postpone(wait));
            }
            match writer.apply(contract, target, &self.version, &change.body).await {
                Ok(answer) => {
                    self.result.is_rewrite = permit.is_rewrite;
                    self.finish_write(report, &pending, change, answer).await?;
                    break;
                }
                Err(StatusError::OwnedByAnother(text)) => {
                    self.record_refusal(&text, &change.body);
                    break;
                }
                Err(StatusError::Gone) => return Ok(Reported::default()),
                Err(StatusError::Failed(error)) if error.class == ErrorClass::Invalid && !has_removed => {
                    self.remove_obsolete(report, &change, error).await?;
                    has_removed = true;
                }
                Err(StatusError::NoSubresource) => return Err(self.fail_without_subresource(object).await),
                Err(error) => self.learn_schema(error, whole, round < MAX_CUTS)?,
            }
        }
        events
            .publish(object, &self.notes, &self.logged, self.is_news)
            .await;
        Ok(self.result)
    }

    fn add_warning(&mut self, note: Note) {
        self.notes.push(note);
        self.is_news = true;
    }

    fn warn_of_overflows(&mut self, report: &Report) {
        for (name, entries) in report.lists() {
            if let Some(text) = entries.overflow(name, self.live.fields.get(name)) {
                self.add_warning(Note::warning("StatusTruncated", text));
            }
        }
    }

    /// Removes leftovers, remembers the write and logs its transitions.
    async fn finish_write(
        &mut self,
        report: &Report,
        pending: &PendingReport,
        change: StatusChange,
        mut answer: StatusAnswer,
    ) -> Result<(), ReconcileError> {
        let (reporter, id, kind) = (self.reporter, self.id, self.target.kind.kind);
        let ObjectId { namespace, name, .. } = id;
        let (contract, memory) = (&reporter.contract, &reporter.memory);
        if let Some(next) = reporter.interval.map(|interval| Instant::now() + interval) {
            reporter.next_write.insert(namespace, name, id.uid, next);
        }
        let leftovers = find_leftovers(contract, report, &change, &answer);
        if !leftovers.is_empty() {
            answer = self.remove_paths(&answer.version, &leftovers).await?;
        }
        self.is_news = true;
        self.logged = transition_notes(&change, report);
        self.notes.extend_from_slice(&self.logged);
        let (version, status) = read_answer(report, change.fields, answer);
        let written = WrittenStatus {
            parts: hash_parts(contract, report, &status),
            conditions: hash_conditions(contract, &change.conditions),
            version: &version,
        };
        // A write that changes nothing undoes nothing.
        self.result.is_rewrite &= version != self.version;
        memory
            .overwrites
            .record_write(id, pending, self.result.is_rewrite, written, Instant::now());
        memory.record_write(id, (&self.version, &version), status);
        for transition in &change.transitions {
            log_transition(self.target, None, transition, is_warning(transition, report));
        }
        if self.result.is_rewrite {
            tracing::info!(
                kind,
                namespace,
                name,
                "another client changed the status; restoring it"
            );
            return Ok(());
        }
        for t in &change.entry_transitions {
            log_transition(self.target, Some((t.field, &t.entry)), &t.condition, false);
        }
        Ok(())
    }

    fn record_refusal(&mut self, text: &str, body: &Value) {
        let (reporter, id, target) = (self.reporter, self.id, self.target);
        let text = format!("status of {target} belongs to another field manager and is left alone: {text}");
        let note = Note::warning("StatusOwnedByAnother", text);
        self.add_warning(note.clone());
        self.result.requeue = Some(REFUSED_RETRY);
        let refused = (self.version.clone(), strip_times(body), note);
        reporter.refused.insert(id.namespace, id.name, id.uid, refused);
    }

    /// Returns whether the same write was refused before, and then keeps its requeue and its warning.
    fn recall_refusal(&mut self, body: &Value) -> bool {
        let note = self.id.find(&self.reporter.refused, |(version, refused, note)| {
            (*version == self.version && *refused == strip_times(body)).then(|| note.clone())
        });
        let Some(note) = note.flatten() else { return false };
        // A note that stays in the list is not published a second time.
        if self.reporter.events.has_published(self.id, &note) {
            self.notes.push(note);
        }
        self.result.requeue = Some(REFUSED_RETRY);
        true
    }

    /// A condition, field or entry that we omit keeps the parts of other managers, and can then violate the schema. Returns the
    /// `error` of the apply if nothing is omitted.
    async fn remove_obsolete(
        &mut self,
        report: &Report,
        change: &StatusChange,
        error: ReconcileError,
    ) -> Result<(), ReconcileError> {
        let Reporter { contract, memory, .. } = self.reporter;
        let drops_condition = self
            .live
            .conditions
            .iter()
            .any(|one| is_obsolete(contract, change, one));
        let stored = if drops_condition && contract.mode != StatusMode::Patch {
            // Only an answer shows the positions among the conditions of all controllers.
            self.remove_paths(&self.version, &[]).await?
        } else {
            let fields = self
                .live
                .fields
                .iter()
                .map(|(name, value)| ((*name).to_owned(), value.clone()));
            StatusAnswer {
                fields: fields.collect(),
                ..StatusAnswer::default()
            }
        };
        let paths = find_leftovers(contract, report, change, &stored);
        if paths.is_empty() {
            return Err(error);
        }
        let answer = self.remove_paths(&self.version, &paths).await?;
        let (version, live) = read_answer(report, std::mem::take(&mut self.live.fields), answer);
        memory.record_write(self.id, (&self.version, &version), live.clone());
        (self.version, self.live) = (version, live);
        Ok(())
    }

    async fn remove_paths(&self, version: &str, paths: &[String]) -> Result<StatusAnswer, ReconcileError> {
        let Reporter { contract, writer, .. } = self.reporter;
        let answer = writer.remove(contract, self.target, version, paths).await;
        answer.map_err(|error| convert_error(self.target, error))
    }

    async fn fail_without_subresource(mut self, object: &impl Object) -> ReconcileError {
        let text = format!(
            "write status of {}: {} has no status subresource, so its objects have no status: add \
             `subresources: {{status: {{}}}}` to its CRD",
            self.target, self.target.kind
        );
        self.add_warning(Note::warning("StatusNotWritten", text.clone()));
        self.reporter.events.publish(object, &self.notes, &[], true).await;
        ReconcileError::new(ErrorClass::Invalid, text)
    }

    /// Omits the paths that the schema refused from now on. Fails for any other error, or if omitting has not helped.
    fn learn_schema(&self, error: StatusError, report: &Report, may_cut: bool) -> Result<(), ReconcileError> {
        let (reporter, id, target) = (self.reporter, self.id, self.target);
        let (paths, what, is_new) = match error {
            StatusError::Undeclared(paths) => {
                let is_new = may_cut && reporter.undeclared.lock().learn(&paths, None);
                (paths.join(", "), "does not know this field", is_new)
            }
            StatusError::Mistyped(paths) => {
                // The notes count as new from here on, even if the rest of the report needs no write.
                id.update(&reporter.events.last, |_| ());
                let is_new =
                    may_cut && id.update(&reporter.mistyped, |known| known.learn(&paths, Some(report)));
                (paths.join(", "), "wants another type here", is_new)
            }
            error => return Err(convert_error(target, error)),
        };
        if !is_new {
            return Err(ReconcileError::new(
                ErrorClass::Invalid,
                format!("write status of {target}: the installed CRD {what}: {paths}; upgrade the CRD"),
            ));
        }
        tracing::warn!(
            kind = target.kind.kind,
            namespace = target.namespace,
            name = target.name,
            paths,
            "the installed CRD {what}, so it is left out; upgrade the CRD"
        );
        Ok(())
    }
}

fn postpone(wait: Duration) -> Reported {
    Reported {
        is_rewrite: false,
        requeue: Some(wait),
    }
}

fn convert_error(target: Target<'_>, error: StatusError) -> ReconcileError {
    match error {
        StatusError::Failed(error) => error,
        StatusError::OwnedByAnother(text) => {
            let text = format!("write status of {target}: it belongs to another field manager: {text}");
            ReconcileError::new(ErrorClass::Foreign, text)
        }
        _ => {
            let text = format!("write status of {target}: it was changed meanwhile");
            ReconcileError::new(ErrorClass::Conflict, text)
        }
    }
}

/// Returns the version and the status after a write. The fields of the report include the API server's defaults.
fn read_answer(
    report: &Report,
    mut fields: BTreeMap<&'static str, Value>,
    mut answer: StatusAnswer,
) -> (String, LiveStatus) {
    for (name, _) in &report.fields {
        fields.extend(answer.fields.remove(*name).map(|value| (*name, value)));
    }
    let conditions = answer.conditions;
    (answer.version, LiveStatus { conditions, fields })
}
