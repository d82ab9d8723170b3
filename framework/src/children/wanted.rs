//! Carries out the decision about one wanted child: creates, updates or takes it over. Removal lives in `apply`.

use std::sync::Arc;

use kube::core::ObjectMeta;

use super::{
    apply::{Applier, fail_as_behind, log_write, settled, target, to_failure},
    basis::{Basis, build_label_patch},
    compare::Fingerprint,
    decide::{Decision, Ownership, build_trim_patch, decide_child, ownership, rendering},
    intent::{Intent, Stamp, hash_desired},
    memory::{ChildKey, Remembered},
    plan::Desired,
    state::{ChildState, SettledChild},
    writer::WriteError,
};
use crate::cache::Child;
use crate::outcome::HoldReason;

/// Describes the opponent if the child is gone, and its managedFields with it.
const DELETER: &str = "another client that deletes it or changes its labels";

impl Applier {
    pub(super) async fn apply_child(
        &self,
        stamp: &Stamp,
        key: ChildKey,
        desired: &Desired,
        basis: Option<Basis>,
    ) -> SettledChild {
        let cached = match self.find_cached(&key) {
            Ok(cached) => cached,
            Err(failed) => return settled(key, failed, None),
        };
        let known = self.memory.recall(&key, cached.as_deref());
        let run = WantedChild {
            applier: self,
            key: &key,
            stamp,
            desired,
            basis,
            hash: hash_desired(desired, stamp),
            known: &known,
        };
        let (state, live) = run.settle(cached.as_ref()).await;
        if let Some(blockers) = &self.blockers {
            match (&state, &live) {
                (ChildState::Foreign { .. }, Some(live)) => drop(blockers.watch(&key, live)),
                // The cache lacks this child, so the cache will not report its deletion.
                (ChildState::Waiting, Some(live)) if cached.is_none() => drop(blockers.watch(&key, live)),
                _ => blockers.release(&key),
            }
        }
        settled(key, state, live)
    }

    /// Returns the field manager that undoes our changes. Asks the API server once per contest.
    async fn find_opponent(&self, key: &ChildKey) -> String {
        if let Some(known) = self.memory.recall(key, None).opponent {
            return known;
        }
        let meta = self.writer.metadata(target(key)).await.ok().flatten();
        let latest = meta
            .and_then(|m| m.managed_fields)
            .unwrap_or_default()
            .into_iter()
            .filter(|e| {
                e.manager.as_deref() != Some(&*self.manager)
                    && e.subresource.as_deref().is_none_or(str::is_empty)
            })
            .max_by_key(|e| e.time.clone());
        let name = latest
            .and_then(|e| e.manager)
            .unwrap_or_else(|| "another field manager".to_owned());
        self.memory.set_opponent(key, &name);
        name
    }
}

/// One wanted child in one reconcile.
struct WantedChild<'a> {
    applier: &'a Applier,
    key: &'a ChildKey,
    stamp: &'a Stamp,
    desired: &'a Desired,
    /// The only version that may be written, if the plan names one.
    basis: Option<Basis>,
    hash: Fingerprint,
    known: &'a Remembered,
}

type ChildResult = (ChildState, Option<Arc<Child>>);

impl WantedChild<'_> {
    fn build_intent(&self) -> Intent {
        Intent::new(self.desired, self.stamp)
    }

    async fn settle(&self, cached: Option<&Arc<Child>>) -> ChildResult {
        let mut decision = decide_child(self.desired, self.hash, self.stamp, cached, self.known);
        if let Decision::Behind { live } = &decision
            && !self.applier.is_behind(self.stamp, self.key, live).await
        {
            let unclaimed = Stamp {
                generation: None,
                ..self.stamp.clone()
            };
            decision = decide_child(self.desired, self.hash, &unclaimed, cached, self.known);
        }
        if self.is_outdated(&decision) {
            return (to_failure(WriteError::Stale, target(self.key)), None);
        }
        match decision {
            Decision::Unchanged { live, compared } => {
                if compared {
                    self.applier.memory.record_equal(self.key, &live, self.hash);
                }
                (ChildState::Unchanged, Some(live))
            }
            Decision::Terminating { live } => (ChildState::Waiting, Some(live)),
            Decision::Foreign { live, owner } => (ChildState::Foreign { owner }, Some(live)),
            Decision::Held { live } => (ChildState::Held(HoldReason::Terminating), live),
            Decision::Behind { live } => (fail_as_behind(self.key), Some(live)),
            Decision::Create => match self.find_blocker() {
                Some(taken) => taken,
                None => self.create_again().await,
            },
            Decision::TakeOver { live } => match self.check_contest(&live, false).await {
                Some(contested) => contested,
                // The rewrite of who owns what is a version of its own, so nothing can be kept here.
                None => self.take_over(live).await,
            },
            Decision::Trim { live, .. } => match self.check_contest(&live, true).await {
                Some(contested) => contested,
                None => {
                    self.finish(Ok(Arc::clone(&live)), ChildState::Updated, Some(&live))
                        .await
                }
            },
            Decision::Update { live, outside_edit } => match self.check_contest(&live, outside_edit).await {
                Some(contested) => contested,
                None => {
                    if let Some(refused) = self.refuse_adoption(&live).await {
                        return refused;
                    }
                    let intent = self.build_intent().keeping(self.desired, &live);
                    let answer = self
                        .applier
                        .writer
                        .update(target(self.key), &intent, live.uid(), live.version())
                        .await;
                    let reverts = outside_edit || self.has_applied(&live);
                    let before = reverts.then_some(&live);
                    self.finish(answer.map(Arc::new), ChildState::Updated, before)
                        .await
                }
            },
        }
    }

    /// Whether the decision writes on another version than the plan has read. Each request names the decision's version, so
    /// the API server refuses a still later one.
    fn is_outdated(&self, decision: &Decision) -> bool {
        let live = decision.find_changed().map(Arc::as_ref);
        decision.is_write() && self.basis.is_some_and(|basis| basis.is_outdated(live))
    }

    /// Whether this object had this intent before, so that a write now undoes another client's change.
    fn has_applied(&self, live: &Child) -> bool {
        self.known.has_applied(live.uid(), self.hash)
    }

    /// The child is left alone for a while if another client undoes each of our writes.
    async fn check_contest(&self, live: &Arc<Child>, outside_edit: bool) -> Option<ChildResult> {
        if !outside_edit && !self.has_applied(live) {
            return None;
        }
        let retry = self.applier.memory.find_contest_pause(self.key)?;
        let manager = self.applier.find_opponent(self.key).await;
        Some((ChildState::Contested { manager, retry }, Some(Arc::clone(live))))
    }

    /// Returns the failure if the object is handed over, and the controller's check refuses it.
    async fn refuse_adoption(&self, live: &Child) -> Option<ChildResult> {
        if ownership(live, self.stamp) != Ownership::Adoptable {
            return None;
        }
        let target = target(self.key);
        let answer = self.applier.writer.check_adoption(target, self.desired).await;
        Some((to_failure(answer.err()?, target), None))
    }

    /// Returns the watched object that has the child's name, if it is foreign or terminating.
    fn find_blocker(&self) -> Option<ChildResult> {
        let live = self.applier.blockers.as_ref()?.seen(self.key)?;
        match ownership(&live, self.stamp) {
            Ownership::Foreign(owner) => Some((ChildState::Foreign { owner }, Some(live))),
            _ if live.terminating() => Some((ChildState::Waiting, Some(live))),
            _ => None,
        }
    }

    /// Creates the child, unless another client keeps deleting it: another operator, or the garbage collector while our
    /// cache still shows the owner. An installation with other labels takes it out of our cache in the same way.
    async fn create_again(&self) -> ChildResult {
        let vanished = self.known.vanished.as_ref() == Some(&self.stamp.owner.uid);
        if let Some(retry) = vanished
            .then(|| self.applier.memory.find_contest_pause(self.key))
            .flatten()
        {
            let manager = DELETER.to_owned();
            return (ChildState::Contested { manager, retry }, None);
        }
        let made = self.create().await;
        if vanished && matches!(made.0, ChildState::Created | ChildState::Updated) {
            self.applier.memory.record_revert(self.key);
        }
        made
    }

    async fn create(&self) -> ChildResult {
        let (target, writer) = (target(self.key), &self.applier.writer);
        match writer.create(target, &self.build_intent()).await {
            Err(WriteError::Stale) => {}
            other => return self.finish(other.map(Arc::new), ChildState::Created, None).await,
        }
        // The name is taken, and the cache does not show by whom: it lacks our labels.
        let meta = match writer.metadata(target).await {
            Ok(Some(meta)) => meta,
            Ok(None) => return (to_failure(WriteError::Stale, target), None),
            Err(error) => return (to_failure(error, target), None),
        };
        let live = Child::of_metadata(meta);
        match ownership(&live, self.stamp) {
            Ownership::Foreign(owner) => (ChildState::Foreign { owner }, Some(Arc::new(live))),
            _ if live.terminating() => (ChildState::Waiting, Some(Arc::new(live))),
            _ if self.applier.is_behind(self.stamp, self.key, &live).await => {
                (fail_as_behind(self.key), Some(Arc::new(live)))
            }
            _ => {
                if let Some(refused) = self.refuse_adoption(&live).await {
                    return refused;
                }
                if self.basis.is_some() {
                    let error = self.restore_labels(&live).await.err();
                    return (to_failure(error.unwrap_or(WriteError::Stale), target), None);
                }
                // After our apply, no field tells that another manager wrote it for our owner.
                let taken = if is_applied_by(&live.metadata, &self.applier.manager) {
                    Ok(live.version().to_owned())
                } else {
                    writer.take_over(target, &live.metadata).await
                };
                self.update_taken(&live, taken, None).await
            }
        }
    }

    /// Brings a child back into the cache without touching its content.
    async fn restore_labels(&self, live: &Child) -> Result<(), WriteError> {
        let Some(operations) = build_label_patch(&self.desired.labels, live) else {
            return Ok(());
        };
        let (target, writer) = (target(self.key), &self.applier.writer);
        let labelled = writer.patch(target, live.version(), operations).await?;
        self.applier.memory.record_revert(self.key);
        // A patch gets its own entry in managedFields, which would keep a label that a later plan drops.
        self.take_fields(&labelled).await.map(drop)
    }

    /// Takes over the fields of exactly this version, and returns the resulting one.
    async fn take_fields(&self, live: &Child) -> Result<String, WriteError> {
        let (target, writer) = (target(self.key), &self.applier.writer);
        let known = match live.with_managed_fields() {
            Some(meta) => Ok(Some(meta)),
            None => writer.metadata(target).await,
        };
        match known {
            // A later version may have another owner.
            Ok(Some(meta)) if meta.resource_version == live.metadata.resource_version => {
                writer.take_over(target, &meta).await
            }
            Ok(_) => Err(WriteError::Stale),
            Err(error) => Err(error),
        }
    }

    async fn take_over(&self, live: Arc<Child>) -> ChildResult {
        let taken = self.take_fields(&live).await;
        let before = self.has_applied(&live).then_some(&live);
        self.update_taken(&live, taken, before).await
    }

    /// Updates the child at the version that the take-over produced.
    async fn update_taken(
        &self,
        live: &Child,
        taken: Result<String, WriteError>,
        before: Option<&Arc<Child>>,
    ) -> ChildResult {
        let (target, writer, intent) = (target(self.key), &self.applier.writer, self.build_intent());
        let answer = match taken {
            Ok(version) => writer.update(target, &intent, live.uid(), &version).await,
            Err(error) => Err(error),
        };
        self.finish(answer.map(Arc::new), ChildState::Updated, before)
            .await
    }

    /// Removes the surplus fields of other managers, and remembers the result. `before` is set if the write reverts another
    /// client's change.
    async fn finish(
        &self,
        mut answer: Result<Arc<Child>, WriteError>,
        state: ChildState,
        before: Option<&Arc<Child>>,
    ) -> ChildResult {
        let (key, memory) = (self.key, &self.applier.memory);
        if let Ok(live) = &answer
            && let Some(operations) = build_trim_patch(self.desired, live)
        {
            let patched = self
                .applier
                .writer
                .patch(target(key), live.version(), operations)
                .await;
            answer = patched.map(Arc::new);
        }
        match answer {
            Ok(live) => {
                let rendering = rendering(self.desired, &live);
                memory.record_write(key, Arc::clone(&live), self.hash, Some(rendering));
                // The watch event may have overtaken the answer.
                if let Ok(Some(cached)) = self.applier.find_cached(key) {
                    memory.share_cached(key, &cached);
                }
                // An apply that changes nothing undoes nothing: the API server has a spelling of its own.
                if before.is_some_and(|before| before.version() != live.version()) {
                    memory.record_revert(key);
                }
                log_write(key, &state);
                (state, Some(live))
            }
            Err(error) => (to_failure(error, target(key)), None),
        }
    }
}

/// Whether the main resource has an `Apply` entry of this manager.
fn is_applied_by(meta: &ObjectMeta, manager: &str) -> bool {
    meta.managed_fields.iter().flatten().any(|entry| {
        entry.manager.as_deref() == Some(manager)
            && entry.operation.as_deref() == Some("Apply")
            && entry.subresource.as_deref().is_none_or(str::is_empty)
    })
}
