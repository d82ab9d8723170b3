//! Finds the Tyk that the annotation of a route, a policy or a key names, and tracks the routes that wait for a context to
//! change. `contexts` decides which contexts may be followed.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    annotation::TykPlace,
    client::{TykError, TykErrorClass},
    contexts::{Record, follow_context},
    index::Index,
    objects::Key,
    sync::{Contexts, Fleets},
    verdict::Connection,
};

/// About the time that a bulk deletion of routes takes.
const TIME_TO_LIVE: Duration = Duration::from_secs(2);

type ConnectionResult = Result<Arc<Connection>, TykError>;

/// The way to a recorded Tyk.
pub(super) enum FoundTyk {
    /// A class or the recorded context leads there.
    Present(Arc<Connection>),
    /// The context leads there under a new URL, and the Tyk's contents are recorded under that name now.
    Renamed(Arc<Connection>),
    /// The context cannot be used. The client of this earlier connection outlasts it.
    Recalled(Arc<Connection>),
    /// The same, but the context leads to another Tyk, which may be a mistake.
    Former(Arc<Connection>),
    /// The Tyk has ended with its Gateway.
    Gone,
}

impl FoundTyk {
    pub(super) fn into_connection(self) -> Option<Arc<Connection>> {
        match self {
            Self::Present(found) | Self::Renamed(found) | Self::Recalled(found) | Self::Former(found) => {
                Some(found)
            }
            Self::Gone => None,
        }
    }
}

/// Returns the error of a context that leads to another Tyk than the recorded one.
pub(super) fn moved_error() -> TykError {
    let why = "it leads to another Tyk now (its url or org is another)";
    TykError::new(TykErrorClass::NoConnection, why)
}

pub(super) struct TykFinder {
    index: Index,
    sync: Arc<Fleets>,
    contexts: Arc<dyn Contexts>,
    pub(super) record: Arc<dyn Record>,
    resolved: Mutex<HashMap<Key, (Instant, ConnectionResult)>>,
    /// The waiting routes, by context.
    blocked: Mutex<BTreeMap<Key, BTreeSet<Key>>>,
}

impl TykFinder {
    pub(super) fn new(
        index: Index,
        sync: Arc<Fleets>,
        contexts: Arc<dyn Contexts>,
        record: Arc<dyn Record>,
    ) -> Self {
        Self {
            index,
            sync,
            contexts,
            record,
            resolved: Mutex::default(),
            blocked: Mutex::default(),
        }
    }

    /// Tries the classes, then the recorded context, and then the connection that this process used last. A mistake in a context
    /// must not keep access open. The error is the context's, in words for a tenant.
    pub(super) async fn find_tyk(&self, place: &TykPlace) -> Result<FoundTyk, TykError> {
        let mut led = self.index.connections();
        led.retain(|connection| connection.digest() == place.tyk);
        if let Some(found) = led.into_iter().min_by_key(|found| found.context != place.context) {
            return Ok(FoundTyk::Present(found));
        }
        if self.index.is_plane_gone(&place.context, &place.tyk) {
            return Ok(FoundTyk::Gone);
        }
        let resolved = self.resolve_context(&place.context).await;
        let last = self.sync.recall_connection(&place.tyk);
        match resolved {
            Ok(found) if found.digest() == place.tyk => Ok(FoundTyk::Present(found)),
            Ok(found) if self.sync.is_same_tyk(&found, &place.tyk) => Ok(FoundTyk::Renamed(found)),
            Ok(_) => last.map(FoundTyk::Former).ok_or_else(moved_error),
            Err(error) => last.map(FoundTyk::Recalled).ok_or(error),
        }
    }

    async fn resolve_context(&self, context: &Key) -> ConnectionResult {
        if let Some((at, cached)) = self.resolved.lock().get(context)
            && at.elapsed() < TIME_TO_LIVE
        {
            return cached.clone();
        }
        let found = follow_context(
            &*self.contexts,
            &*self.record,
            self.index.is_context_in_use(context),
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
