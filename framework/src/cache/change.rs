//! The changes of a cache and their listeners. Knows nothing of work queues.

use std::{panic::AssertUnwindSafe, sync::Arc};

/// A change that listeners receive. Between two `Ready` of one start, no change is delivered twice. After a change of
/// the kind's CRD, each object is delivered again, with an `old` that has no resourceVersion and no generation.
#[derive(Debug)]
pub enum Change<K> {
    /// An object is new (`old` is `None`) or differs by resourceVersion. Under a new uid it is a `Deleted` first.
    Applied {
        /// The previous version.
        old: Option<Arc<K>>,
        /// The current version.
        new: Arc<K>,
    },
    /// An object is gone, or left the selector.
    Deleted {
        /// The last cached version.
        old: Arc<K>,
    },
    /// The first full list is in the store and was delivered, or a refused namespace is permitted again.
    Ready,
    /// The watch was stopped and its store dropped. Listeners must draw no conclusions about the objects.
    Stopped,
}

impl<K> Change<K> {
    /// Returns the new or the deleted object. Returns `None` for an update that `is_same(old, new)` calls irrelevant.
    pub fn find_changed(&self, is_same: impl FnOnce(&K, &K) -> bool) -> Option<&K> {
        match self {
            Self::Applied { old: Some(old), new } => (!is_same(old, new)).then_some(new),
            Self::Applied { new: object, .. } | Self::Deleted { old: object } => Some(object),
            Self::Ready | Self::Stopped => None,
        }
    }
}

/// A callback that receives changes, see [`Handle::listen`](super::Handle::listen).
pub type Listener<K> = Box<dyn Fn(&Change<K>) + Send + Sync>;

/// Calls one listener. Its panic must not end the watch for the other listeners.
pub(super) fn notify<K>(listener: &Listener<K>, change: &Change<K>) {
    if std::panic::catch_unwind(AssertUnwindSafe(|| listener(change))).is_err() {
        tracing::error!("a listener of a watch panicked");
    }
}
