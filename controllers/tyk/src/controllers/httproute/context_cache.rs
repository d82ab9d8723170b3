//! Caches the connections of the contexts that annotations name, and tracks the routes that wait for a context to change.
//! `contexts` decides which contexts may be followed.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    client::TykError,
    contexts::{Record, follow_context},
    index::Index,
    objects::Key,
    sync::Contexts,
    verdict::Connection,
};

/// About the time that a bulk deletion of routes takes.
const TIME_TO_LIVE: Duration = Duration::from_secs(2);

pub(super) type ConnectionResult = Result<Arc<Connection>, TykError>;

pub(super) struct ContextCache {
    contexts: Arc<dyn Contexts>,
    pub(super) record: Arc<dyn Record>,
    resolved: Mutex<HashMap<Key, (Instant, ConnectionResult)>>,
    /// The waiting routes, by context.
    blocked: Mutex<BTreeMap<Key, BTreeSet<Key>>>,
}

impl ContextCache {
    pub(super) fn new(contexts: Arc<dyn Contexts>, record: Arc<dyn Record>) -> Self {
        Self {
            contexts,
            record,
            resolved: Mutex::default(),
            blocked: Mutex::default(),
        }
    }

    pub(super) async fn resolve_context(&self, context: &Key, index: &Index) -> ConnectionResult {
        if let Some((at, cached)) = self.resolved.lock().get(context)
            && at.elapsed() < TIME_TO_LIVE
        {
            return cached.clone();
        }
        let found = follow_context(
            &*self.contexts,
            &*self.record,
            index.is_context_in_use(context),
            context,
        )
        .await;
        let found = found.map_err(|error| error.describe_for_tenant(context));
        let mut resolved = self.resolved.lock();
        resolved.retain(|_, (at, _)| at.elapsed() < TIME_TO_LIVE);
        resolved.insert(context.clone(), (Instant::now(), found.clone()));
        found
    }

    /// Replaces the contexts that a route waits for.
    pub(super) fn set_blockers(&self, route: &Key, contexts: &BTreeSet<Key>) {
        let mut blocked = self.blocked.lock();
        blocked.retain(|_, routes| {
            routes.remove(route);
            !routes.is_empty()
        });
        for context in contexts {
            blocked.entry(context.clone()).or_default().insert(route.clone());
        }
    }

    /// Evicts the changed contexts that routes wait for, and returns those routes. `has_changed` runs without a lock.
    pub(super) fn evict_blockers(&self, has_changed: impl Fn(&Key) -> bool) -> BTreeSet<Key> {
        let mut changed: BTreeSet<Key> = self.blocked.lock().keys().cloned().collect();
        changed.retain(has_changed);
        self.resolved.lock().retain(|key, _| !changed.contains(key));
        let blocked = self.blocked.lock();
        let routes = changed.iter().filter_map(|context| blocked.get(context));
        routes.flatten().cloned().collect()
    }
}
