//! The input of one reconcile. Holds nothing about its trigger: reconciles are level-based.

use std::sync::Arc;

use kube::core::ObjectMeta;
use parking_lot::Mutex;
use serde_json::{Map, Value};
use tokio::time::Instant;

use crate::error::ReconcileError;
use crate::outcome::Outcome;
use crate::per_object::PerObject;
use crate::slot::Slot;

/// One reconcile of one object, as the cache knew it when it began.
#[derive(Debug)]
pub struct Request<K> {
    /// The object from the cache.
    pub object: Arc<K>,
    /// How many reconciles of this object failed in a row before this one; 0 at first. Set by the Retry layer.
    pub attempt: u32,
    /// When the first of these failures began; `None` at first. Set by the Retry layer.
    pub failing_since: Option<Instant>,
    /// The object carries a deletionTimestamp and our finalizer: undo external effects. Set by the Finalizer layer.
    pub deleting: bool,
    /// Patches of the object by this very reconcile. Clones share them, so that they are known however it ends.
    pub patches: Patches,
    /// The worker slot, for a reconcile that waits long for another system. Set by the worker.
    pub slot: Slot,
}

impl<K> Request<K> {
    /// A first attempt.
    pub fn new(object: Arc<K>) -> Self {
        Self {
            object,
            attempt: 0,
            failing_since: None,
            deleting: false,
            patches: Patches::default(),
            slot: Slot::default(),
        }
    }
}

// By hand: a derive would ask for `K: Clone`.
impl<K> Clone for Request<K> {
    fn clone(&self) -> Self {
        Self {
            object: Arc::clone(&self.object),
            patches: self.patches.clone(),
            slot: self.slot.clone(),
            ..*self
        }
    }
}

/// The owner after the patches of a run. The status write that follows starts from this state, not from the cache.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Patched {
    /// Its resourceVersion.
    pub version: String,
    /// The top-level fields of status that were set.
    pub status: Map<String, Value>,
}

/// The owner after the patches of one reconcile, if it made any. Clones share the value, so outer layers see it even if the
/// layer that patched was dropped or panicked.
#[derive(Clone, Debug, Default)]
pub struct Patches(Arc<Mutex<Option<Patched>>>);

impl Patches {
    /// The owner as it is after the latest patch; `None` if there was none.
    pub fn latest(&self) -> Option<Patched> {
        self.0.lock().clone()
    }

    /// Records a patch that led to `version` and set these `status` fields.
    pub fn note(&self, version: impl Into<String>, status: Map<String, Value>) {
        let mut latest = self.0.lock();
        let now = latest.get_or_insert_default();
        now.version = version.into();
        now.status.extend(status);
    }
}

/// Identifies the object of a request, and the generation that the reconcile plans from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ObjectId<'a> {
    pub namespace: &'a str,
    pub name: &'a str,
    pub uid: &'a str,
    pub generation: Option<i64>,
}

impl<'a> ObjectId<'a> {
    pub(crate) fn of(meta: &'a ObjectMeta) -> Self {
        Self {
            namespace: meta.namespace.as_deref().unwrap_or_default(),
            name: meta.name.as_deref().unwrap_or_default(),
            uid: meta.uid.as_deref().unwrap_or_default(),
            generation: meta.generation,
        }
    }

    pub(crate) fn find<T, R>(self, map: &PerObject<T>, visit: impl FnOnce(&mut T) -> R) -> Option<R> {
        map.with(self.namespace, self.name, self.uid, visit)
    }

    pub(crate) fn update<T: Default, R>(self, map: &PerObject<T>, change: impl FnOnce(&mut T) -> R) -> R {
        map.update(self.namespace, self.name, self.uid, change)
    }
}

/// Whether version `a` is older than `b`. Versions of one server compare as numbers; others only by equality.
pub(crate) fn is_older(a: &str, b: &str) -> bool {
    match (a.parse::<u128>(), b.parse::<u128>()) {
        (Ok(a), Ok(b)) => a < b,
        _ => a != b,
    }
}

/// The whole stack of one controller behind one type: cloneable per reconcile, shareable between tasks.
pub type BoxReconcile<K> = tower::util::BoxCloneSyncService<Request<K>, Outcome, ReconcileError>;
