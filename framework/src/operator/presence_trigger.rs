//! Enqueues all objects of one controller when a kind comes or goes, once per change. Starts no watch.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use parking_lot::Mutex;

use crate::cache::{ApiState, Presence};
use crate::kind::ApiKind;

pub(super) struct PresenceTrigger {
    pub presence: Presence,
    pub enqueue_all: Box<dyn Fn() + Send + Sync>,
    /// The kinds that plans or requirements ask about, and that have no cache to wait for.
    pub uncached: Mutex<BTreeSet<ApiKind>>,
    /// The last state of each kind that all objects were enqueued for.
    pub handled: Mutex<HashMap<ApiKind, ApiState>>,
}

impl PresenceTrigger {
    /// Returns whether the state is new. A start enqueues all objects by itself, so it only records its states.
    pub(super) fn record_state(&self, kind: ApiKind, state: ApiState) -> bool {
        self.handled
            .lock()
            .insert(kind, state)
            .unwrap_or(ApiState::Unknown)
            != state
    }

    pub(super) fn on_state(&self, kind: ApiKind, state: ApiState) {
        if self.record_state(kind, state) {
            (self.enqueue_all)();
        }
    }

    /// A cache that syncs late also proves objects absent, and no event reports that.
    pub(super) fn on_synced(&self, kind: ApiKind) {
        if self.presence.get(&kind) == ApiState::Served {
            self.record_state(kind, ApiState::Served);
        }
        (self.enqueue_all)();
    }

    /// Follows the uncached kinds. The supervisor reports the other ones once their caches have synced.
    pub(super) fn follow_uncached(self: Arc<Self>) -> impl Future<Output = ()> {
        let mut changed = self.presence.changed();
        async move {
            while changed.changed().await.is_ok() {
                for kind in self.uncached.lock().iter() {
                    self.on_state(*kind, self.presence.get(kind));
                }
            }
        }
    }
}
