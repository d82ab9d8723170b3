//! The public face of one watch: start it, listen to it, read its cache.

use std::{fmt::Debug, sync::Arc};

use super::{
    change::{Change, Listener, notify},
    health::{Problem, SourceStatus, Undecodable, WatchStatus},
    store::{Cached, Coverage, Found, Lookup},
    watch::SharedWatch,
    watch_loop::spawn_loops,
};

/// One watch and its cache. Cheap to clone; lives as long as the hub, started and stopped in between.
#[derive(Clone)]
pub struct Handle<K: Cached>(pub(super) Arc<SharedWatch<K>>);

impl<K: Cached> Debug for Handle<K> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Handle").field(&self.0.label.kind).finish()
    }
}

/// Keeps a watch running, or a listener registered, until it is dropped.
#[must_use = "the watch or the listener ends when this is dropped"]
pub struct WatchGuard(Option<Box<dyn FnOnce() + Send + Sync>>);

impl Drop for WatchGuard {
    fn drop(&mut self) {
        if let Some(stop) = self.0.take() {
            stop();
        }
    }
}

impl<K: Cached> Handle<K> {
    /// Starts the watch unless it runs, and keeps it running until the guard is dropped.
    pub fn start(&self) -> WatchGuard {
        let mut users = self.0.users.lock();
        users.count += 1;
        if users.count == 1 {
            users.task = Some(spawn_loops(Arc::clone(&self.0)));
        }
        self.on_drop(SharedWatch::remove_user)
    }

    fn on_drop(&self, undo: impl FnOnce(&SharedWatch<K>) + Send + Sync + 'static) -> WatchGuard {
        let weak = Arc::downgrade(&self.0);
        WatchGuard(Some(Box::new(move || {
            if let Some(shared) = weak.upgrade() {
                undo(&shared);
            }
        })))
    }

    /// The cache as it is now.
    pub fn store(&self) -> Lookup<K> {
        Lookup {
            cache: self.0.cache.load_full(),
            scope: Arc::clone(&self.0.scope),
        }
    }

    /// Looks up an object; `namespace` is empty for cluster-scoped kinds. Unlike [`Handle::is_ready`] followed by a read,
    /// this cannot race with a stop.
    pub fn find(&self, namespace: &str, name: &str) -> Found<K> {
        self.store().find(namespace, name)
    }

    /// Looks up a cluster-scoped object.
    pub fn find_cluster(&self, name: &str) -> Found<K> {
        self.find("", name)
    }

    /// Returns how far the cache covers this namespace.
    pub fn coverage(&self, namespace: &str) -> Coverage {
        self.store().coverage(namespace)
    }

    /// Returns the health of each namespace; empty if the watch is stopped.
    pub fn sources(&self) -> Vec<SourceStatus> {
        let cache = self.0.cache.load_full();
        cache.map(|c| c.sources.lock().clone()).unwrap_or_default()
    }

    /// The first full list is in the store. With `Scope::Namespaces` the namespaces that the API server refuses are left
    /// out, as long as there is another one: see [`Handle::coverage`].
    pub fn is_ready(&self) -> bool {
        *self.0.ready.borrow()
    }

    /// Completes when the first full list is in the store, of whichever start. Does not borrow the handle.
    pub fn ready(&self) -> impl Future<Output = ()> + Send + 'static {
        let mut ready = self.0.ready.subscribe();
        // A watch that can no longer be started never becomes ready.
        async move {
            if ready.wait_for(|r| *r).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Adds a listener. The listener first receives the present state (`Applied` for each object, and `Ready` if the cache
    /// has synced), then every change. `Ready` comes again when a refused namespace is permitted. The listener runs with
    /// a lock held: it must be quick and must not start, stop or listen to the same watch. It may query the watch freely.
    pub fn listen(&self, listener: Listener<K>) -> WatchGuard {
        let mut gate = self.0.gate.lock();
        if let Some(store) = self.store().complete() {
            for new in store.all() {
                notify(&listener, &Change::Applied { old: None, new });
            }
            notify(&listener, &Change::Ready);
        }
        let id = gate.listeners.last_key_value().map_or(0, |(last, _)| last + 1);
        gate.listeners.insert(id, listener);
        self.on_drop(move |shared| {
            let removed = shared.gate.lock().listeners.remove(&id);
            // Outside of the lock: the listener may own a guard of this watch.
            drop(removed);
        })
    }

    /// Begins a new list, unless the watch is stopped. Listeners hear of every object, even at the same resourceVersion.
    pub fn refresh(&self) {
        if let Some(writer) = &mut self.0.gate.lock().writer {
            self.0.relists.send_modify(|count| *count += 1);
            writer.distrust_versions_until(*self.0.relists.borrow());
        }
    }

    /// Finds out whether the watch of a namespace is still permitted. The API server checks that only when a request begins.
    pub(crate) fn verify_permission(&self, namespace: Option<&str>) {
        if let Some(writer) = &self.0.gate.lock().writer {
            writer.reopen(namespace);
        }
    }

    /// Returns the current failure of the watch.
    pub fn problem(&self) -> Option<Problem> {
        self.0.cache.load_full()?.problem.lock().clone()
    }

    /// Objects that do not fit their type. The store keeps their last decodable versions.
    pub fn undecodable(&self) -> Vec<Undecodable> {
        let Some(cache) = self.0.cache.load_full() else {
            return Vec::new();
        };
        let mut all: Vec<_> = cache
            .undecodable
            .lock()
            .iter()
            .map(|(key, bad)| Undecodable {
                namespace: key.namespace.clone(),
                name: key.name.clone(),
                error: bad.error.clone(),
            })
            .collect();
        all.sort_by(|a, b| (&a.namespace, &a.name).cmp(&(&b.namespace, &b.name)));
        all
    }

    /// Returns the health and size of the watch.
    pub fn status(&self) -> WatchStatus {
        let cache = self.0.cache.load_full();
        WatchStatus {
            kind: self.0.label.kind.clone(),
            selector: self.0.label.selector.clone(),
            running: cache.is_some(),
            ready: self.is_ready(),
            objects: self.store().len(),
            undecodable: cache.map_or(0, |c| c.undecodable.lock().len()),
            problem: self.problem(),
        }
    }

    /// `Ingress.networking.k8s.io/v1`.
    pub fn kind(&self) -> &str {
        &self.0.label.kind
    }
}
