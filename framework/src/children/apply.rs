//! The [`Applier`]: its parts, the removal of a child, and the checks that all writes share. Decisions belong to `decide`,
//! requests to `writer`.

use std::sync::Arc;

use kube::{Client, core::ObjectMeta};

use super::{
    basis::Basis,
    blocker::Blockers,
    caches::{ChildCache, ChildLookup},
    decide::{Ownership, ownership},
    intent::Stamp,
    memory::{ChildKey, WriteMemory},
    state::{ChildState, Children, SettledChild},
    writer::{ChildWriter, KubeChildWriter, WriteError},
};
use crate::api::Target;
use crate::cache::Child;
use crate::error::ErrorClass;
use crate::kind::ApiKind;
use crate::metrics::Metrics;
use crate::request::ObjectId;

/// Applies and removes the children of one controller.
#[derive(Clone)]
pub struct Applier {
    /// The field manager. It must never change.
    pub manager: Arc<str>,
    /// Prefix of our annotations on children, e.g. `example.org` for `example.org/applied-hash`.
    pub prefix: Arc<str>,
    /// The watch caches.
    pub cache: Arc<dyn ChildCache>,
    /// Sends the requests.
    pub writer: Arc<dyn ChildWriter>,
    /// The writes that the cache does not show yet.
    pub memory: WriteMemory,
    /// Counts the result for each child.
    pub metrics: Metrics,
    /// Watches on foreign objects; without them only the slow retry notices that one went.
    pub blockers: Option<Blockers>,
}

impl Applier {
    /// Creates an applier that writes as field manager `manager`, and watches no foreign object.
    pub fn new(
        client: Client,
        manager: &str,
        prefix: &str,
        cache: Arc<dyn ChildCache>,
        metrics: &Metrics,
    ) -> Self {
        Self {
            manager: manager.into(),
            prefix: prefix.into(),
            cache,
            writer: Arc::new(KubeChildWriter::new(client, manager)),
            memory: WriteMemory::default(),
            metrics: metrics.clone(),
            blockers: None,
        }
    }

    /// Drops the state about the children of a deleted owner.
    pub fn forget(&self, namespace: &str, owner: &str) {
        self.memory.forget_owner(namespace, owner);
        if let Some(blockers) = &self.blockers {
            blockers.keep_wanted(namespace, owner, |_| false);
        }
    }

    /// Drops the memory and the watches of children that the plan no longer names. A held plan (`None`) says nothing about
    /// names, so it only ends the watches.
    pub(crate) fn keep_planned(&self, owner: &ObjectMeta, planned: Option<&Children>) {
        let ObjectId { namespace, name, .. } = ObjectId::of(owner);
        let is_planned =
            |kind: &ApiKind, name: &str| planned.is_some_and(|all| all.find(kind, name).is_some());
        if let Some(Children(all)) = planned {
            self.memory.keep_planned(namespace, name, all.len(), is_planned);
        }
        if let Some(blockers) = &self.blockers {
            blockers.keep_wanted(namespace, name, |key| is_planned(&key.kind, &key.name));
        }
    }

    /// Returns the cached child, or the failure if its kind has no complete cache.
    pub(super) fn find_cached(&self, key: &ChildKey) -> Result<Option<Arc<Child>>, ChildState> {
        let kind = &key.kind;
        match self.cache.child(kind, &key.namespace, &key.name) {
            ChildLookup::Present(child) => Ok(Some(child)),
            ChildLookup::Absent => Ok(None),
            ChildLookup::Unwatched => Err(ChildState::Failed(
                ErrorClass::Invalid,
                format!(
                    "the operator has no watch of {kind}, so it can own none: register one with the caches of the controller"
                ),
            )),
            ChildLookup::NotReady => {
                let text = match self.cache.problem(kind) {
                    Some(problem) => format!("the cache of {kind} is not complete yet: {problem}"),
                    None => format!("the cache of {kind} is not complete yet"),
                };
                Err(ChildState::Failed(ErrorClass::NotReady, text))
            }
        }
    }

    pub(super) async fn remove_child(
        &self,
        stamp: &Stamp,
        key: ChildKey,
        mut verify: bool,
        basis: Option<Basis>,
    ) -> SettledChild {
        if let Some(blockers) = &self.blockers {
            blockers.release(&key);
        }
        let cached = match self.find_cached(&key) {
            Ok(cached) => cached,
            // Without a cache of this kind, nothing is removed blindly.
            Err(failed) if verify => return self.fail_removal(&key, failed, None),
            Err(failed) => return settled(key, failed, None),
        };
        let known = self.memory.recall(&key, cached.as_deref());
        if known.removed.is_some() {
            let state = cached
                .as_ref()
                .map_or(ChildState::Absent, |_| ChildState::Removed);
            return settled(key, state, cached);
        }
        // A child also leaves the cache when another client strips its labels.
        verify |= known.vanished.is_some() || known.is_unremoved;
        // Our last write is newer than the cache until the cache shows it.
        let live = match known.written.map(|written| written.live).or(cached) {
            None if verify => match self.writer.metadata(target(&key)).await {
                Ok(found) => {
                    self.memory.forget(&key);
                    found.map(|metadata| Arc::new(Child::of_metadata(metadata)))
                }
                Err(error) => return self.fail_removal(&key, to_failure(error, target(&key)), None),
            },
            live => live,
        };
        let Some(live) = live else {
            self.memory.forget(&key);
            return settled(key, ChildState::Absent, None);
        };
        if ownership(&live, stamp) != Ownership::Ours {
            // The object of this name is foreign, so we must not remove it.
            return settled(key, ChildState::Absent, None);
        }
        if live.terminating() {
            return settled(key, ChildState::Removed, Some(live));
        }
        if basis.is_some_and(|basis| basis.is_outdated(Some(&live))) {
            return self.fail_removal(&key, to_failure(WriteError::Stale, target(&key)), Some(live));
        }
        if self.is_behind(stamp, &key, &live).await {
            return self.fail_removal(&key, fail_as_behind(&key), Some(live));
        }
        match self.writer.delete(target(&key), live.uid(), live.version()).await {
            Ok(()) => {
                self.memory.record_removal(&key, live.uid());
                log_write(&key, &ChildState::Removed);
                settled(key, ChildState::Removed, None)
            }
            // If the child was replaced, the event of its successor triggers the next reconcile.
            Err(error) => self.fail_removal(&key, to_failure(error, target(&key)), Some(live)),
        }
    }

    /// Reports a failed removal and remembers it: the next plan may no longer ask to verify.
    fn fail_removal(&self, key: &ChildKey, failed: ChildState, live: Option<Arc<Child>>) -> SettledChild {
        self.memory.record_unremoved(key);
        settled(key.clone(), failed, live)
    }

    /// Whether the child was written for a later generation of its owner than the planned one. Any client can edit the
    /// annotation that claims this, so the API server has to confirm it.
    pub(super) async fn is_behind(&self, stamp: &Stamp, key: &ChildKey, live: &Child) -> bool {
        if !stamp.is_behind(live) {
            return false;
        }
        let owner = Target {
            kind: &stamp.kind,
            namespace: &key.namespace,
            name: &stamp.owner.name,
        };
        match self.writer.owner(owner).await {
            Ok(Some(newest)) => {
                newest.uid.as_ref() != Some(&stamp.owner.uid) || newest.generation > stamp.generation
            }
            // The owner is gone, or the API server does not answer.
            Ok(None) | Err(_) => true,
        }
    }
}

pub(super) fn fail_as_behind(key: &ChildKey) -> ChildState {
    let target = target(key);
    let text =
        format!("{target} was written for a later generation of its owner than the one that the cache shows");
    ChildState::Failed(ErrorClass::NotReady, text)
}

pub(super) fn target(key: &ChildKey) -> Target<'_> {
    Target {
        kind: &key.kind,
        namespace: &key.namespace,
        name: &key.name,
    }
}

pub(super) fn settled(key: ChildKey, state: ChildState, live: Option<Arc<Child>>) -> SettledChild {
    SettledChild {
        kind: key.kind,
        namespace: key.namespace,
        name: key.name,
        state,
        live,
    }
}

pub(super) fn to_failure(error: WriteError, target: Target<'_>) -> ChildState {
    let WriteError::Failed(error) = error else {
        let text = format!("{target} was changed or replaced meanwhile");
        return ChildState::Failed(ErrorClass::Conflict, text);
    };
    // The detail may differ between attempts, so it goes only to the log.
    if let Some(detail) = &error.detail {
        tracing::info!(
            kind = target.kind.kind,
            namespace = target.namespace,
            name = target.name,
            "the cause of the error: {detail}"
        );
    }
    ChildState::Failed(error.class, error.message)
}

pub(super) fn log_write(key: &ChildKey, state: &ChildState) {
    let ChildKey { namespace, name, .. } = key;
    tracing::info!(kind = key.kind.kind, namespace, name, "child {}", state.label());
}
