//! The writing side of a cache: applies the events of a watch and notifies the listeners. Sends no request and never waits.

use std::{
    collections::{HashMap, HashSet},
    sync::{Arc, atomic::Ordering},
};

use kube::{Resource, runtime::watcher::Event};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{
    change::Change,
    decode::{DecodeFailure, Decoded},
    health::{Problem, SourceStatus},
    objects::ObjectSet,
    pacing::Pulse,
    store::{Cache, Cached, ObjectName},
};
use crate::error::ErrorClass;

/// After this many consecutive refusals, assume that a permission is missing.
const REFUSALS_MEAN_FORBIDDEN: u32 = 2;

/// Delivers a change to every listener.
pub(super) type Broadcast<'a, K> = &'a dyn Fn(Change<K>);

/// Fills the cache of one start. A `source` is the index of a namespace in the scope.
pub(super) struct StoreWriter<K: Cached> {
    pub(super) cache: Arc<Cache<K>>,
    kind: String,
    ready: watch::Sender<bool>,
    /// The first list, until every namespace is complete.
    first_list: Option<HashMap<ObjectName, Arc<K>>>,
    sources: Vec<SourceProgress>,
    /// Until the relist with this number, a listed object may differ from the cached one of the same resourceVersion.
    trusted_from: u64,
}

#[derive(Clone, Default)]
struct SourceProgress {
    /// The objects of the running list so far.
    seen: HashSet<ObjectName>,
    /// Refusals in a row. A single one may be an API server that has not read all of its rules yet.
    refusals: u32,
    /// The count of relists when the last complete list began.
    relists: u64,
    /// The namespace was refused after its first list, and has not worked since.
    has_lost_permission: bool,
    pulse: Pulse,
}

impl<K: Cached> StoreWriter<K> {
    pub(super) fn new(kind: &str, namespaces: &[Option<String>], ready: watch::Sender<bool>) -> Self {
        let statuses = namespaces.iter().cloned().map(|namespace| SourceStatus {
            namespace,
            ..SourceStatus::default()
        });
        Self {
            cache: Arc::new(Cache {
                store: ObjectSet::new(),
                complete: false.into(),
                sources: Mutex::new(statuses.collect()),
                problem: Mutex::default(),
                undecodable: Mutex::default(),
            }),
            kind: kind.to_owned(),
            ready,
            first_list: Some(HashMap::new()),
            sources: vec![SourceProgress::default(); namespaces.len()],
            trusted_from: 0,
        }
    }

    /// Whether a synced, permitted namespace has not been listed since the relist with this number.
    pub(super) fn is_behind(&self, relists: u64) -> bool {
        let statuses = self.cache.sources.lock();
        let mut all = self.sources.iter().zip(statuses.iter());
        all.any(|(source, status)| status.synced && !status.refused && source.relists < relists)
    }

    /// Makes every listed object count as changed, up to and including the relist with this number.
    pub(super) fn distrust_versions_until(&mut self, relists: u64) {
        self.trusted_from = relists;
    }

    pub(super) fn record_relist(&mut self, source: usize, relists: u64) {
        if let Some(source) = self.sources.get_mut(source) {
            source.relists = relists;
        }
    }

    pub(super) fn set_pulse(&mut self, source: usize, pulse: Pulse) {
        if let Some(source) = self.sources.get_mut(source) {
            source.pulse = pulse;
        }
    }

    /// Opens the watch request that covers this namespace again.
    pub(super) fn reopen(&self, namespace: Option<&str>) {
        let statuses = self.cache.sources.lock();
        for (source, status) in self.sources.iter().zip(statuses.iter()) {
            if status.namespace.is_none() || status.namespace.as_deref() == namespace {
                source.pulse.reopen();
            }
        }
    }

    /// Tells the listeners if a namespace that works had lost its permission. No event of an object reports that.
    pub(super) fn announce_permission(&mut self, source: usize, notify: Broadcast<'_, K>) {
        let source = self.sources.get_mut(source);
        if source.is_some_and(|source| std::mem::take(&mut source.has_lost_permission))
            && self.first_list.is_none()
        {
            notify(Change::Ready);
        }
    }

    /// Records the health of one namespace and logs each change.
    pub(super) fn set_problem(&mut self, source: usize, problem: Option<Problem>) {
        let mut sources = self.cache.sources.lock();
        let (Some(this), Some(status)) = (self.sources.get_mut(source), sources.get_mut(source)) else {
            return;
        };
        this.refusals = match &problem {
            Some(problem) if problem.class == ErrorClass::Forbidden => this.refusals.saturating_add(1),
            _ => 0,
        };
        status.refused = this.refusals >= REFUSALS_MEAN_FORBIDDEN;
        this.has_lost_permission |= status.synced && this.refusals > 0;
        if status.problem == problem {
            return;
        }
        let namespace = status.namespace.as_deref();
        match &problem {
            Some(problem) => tracing::warn!(
                kind = %self.kind,
                namespace,
                class = problem.class.label(),
                "the watch fails and is tried again: {}",
                problem.message
            ),
            None => tracing::info!(kind = %self.kind, namespace, "the watch works again"),
        }
        status.problem = problem;
        // A problem that should pass comes first: a refusal is in the way of its own namespace only.
        let problems = || sources.iter().filter(|s| s.problem.is_some());
        let passing = problems().find(|s| s.refusal().is_none());
        let urgent = passing.or_else(|| problems().next());
        *self.cache.problem.lock() = urgent.and_then(|s| s.problem.clone());
    }

    pub(super) fn apply_event(&mut self, source: usize, event: Event<Decoded<K>>, notify: Broadcast<'_, K>) {
        let Some(SourceProgress { seen, relists, .. }) = self.sources.get_mut(source) else {
            return;
        };
        match event {
            Event::Init => *seen = HashSet::new(),
            Event::InitApply(object) => {
                seen.insert(ObjectName::of(object.meta()));
                let is_distrusted = *relists < self.trusted_from;
                self.upsert_object(object, is_distrusted, notify);
            }
            Event::Apply(object) => self.upsert_object(object, false, notify),
            Event::Delete(object) => self.remove_object(&ObjectName::of(object.meta()), notify),
            Event::InitDone => {
                let seen = std::mem::take(seen);
                self.finish_list(source, &seen, notify);
            }
        }
    }

    /// Removes the objects that a complete list did not show. A relist compares each object as it arrives, so the store is
    /// never held twice.
    fn finish_list(&mut self, source: usize, seen: &HashSet<ObjectName>, notify: Broadcast<'_, K>) {
        let Some(before) = self.cache.sources.lock().get(source).cloned() else {
            return;
        };
        let is_gone = |key: &ObjectName| {
            (before.namespace.is_none() || key.namespace == before.namespace) && !seen.contains(key)
        };
        let mut gone: Vec<_> = self.cache.undecodable.lock().keys().cloned().collect();
        gone.retain(is_gone);
        match &self.first_list {
            Some(first) => gone.extend(first.keys().filter(|key| is_gone(key)).cloned()),
            None => {
                let stored = self
                    .cache
                    .store
                    .filter(|old| is_gone(&ObjectName::of(old.meta())));
                gone.extend(stored.iter().map(|old| ObjectName::of(old.meta())));
            }
        }
        for key in gone {
            self.remove_object(&key, notify);
        }
        if let Some(status) = self.cache.sources.lock().get_mut(source) {
            status.synced = true;
        }
        if self.first_list.is_some() {
            self.publish_if_listed(notify);
        } else if !before.synced {
            // The namespace was refused until now, so lookups in it have new results.
            notify(Change::Ready);
        }
    }

    /// Whether every namespace is listed or refused. Refusals alone prove nothing, so one list is required.
    fn is_listed(&self) -> bool {
        let sources = self.cache.sources.lock();
        (sources.is_empty() || sources.iter().any(|s| s.synced))
            && sources.iter().all(|s| s.synced || s.refusal().is_some())
    }

    /// Moves a complete first list into the store in one step, then notifies the listeners.
    pub(super) fn publish_if_listed(&mut self, notify: Broadcast<'_, K>) {
        if self.first_list.is_none() || !self.is_listed() {
            return;
        }
        let listed = self.first_list.take().unwrap_or_default();
        self.cache.store.insert_all(listed.into_values());
        for new in self.cache.store.filter(|_| true) {
            notify(Change::Applied { old: None, new });
        }
        self.cache.complete.store(true, Ordering::Release);
        self.ready.send_replace(true);
        notify(Change::Ready);
    }

    fn upsert_object(&mut self, object: Decoded<K>, is_distrusted: bool, notify: Broadcast<'_, K>) {
        let key = ObjectName::of(object.meta());
        let mut object = match object {
            Decoded::Good(object) => object,
            Decoded::Bad(failure) => return self.mark_undecodable(&key, failure, notify),
        };
        object.meta_mut().managed_fields = None;
        if let Some(first) = &mut self.first_list {
            self.cache.undecodable.lock().remove(&key);
            first.insert(key, Arc::new(object));
            return;
        }
        let mut old = self.get_stored(&key);
        if let Some(old) = old.take_if(|old| old.meta().uid != object.meta().uid) {
            notify(Change::Deleted { old });
        }
        if let Some(old) = old.as_mut().filter(|_| is_distrusted) {
            // Listeners also skip a change by these two fields.
            let meta = Arc::make_mut(old).meta_mut();
            (meta.resource_version, meta.generation) = (None, None);
        }
        let version = &object.meta().resource_version;
        let has_changed = old.as_ref().is_none_or(|o| o.meta().resource_version != *version);
        let new = has_changed.then(|| Arc::new(object));
        if let Some(new) = &new {
            self.cache.store.insert_all([Arc::clone(new)]);
        }
        // After the write: a reader in between must not find the object absent.
        self.cache.undecodable.lock().remove(&key);
        if let Some(new) = new {
            notify(Change::Applied { old, new });
        }
    }

    /// Marks an object as undecodable. Its last good version stays, unless that has another uid.
    fn mark_undecodable(&mut self, key: &ObjectName, failure: Box<DecodeFailure>, notify: Broadcast<'_, K>) {
        let DecodeFailure { metadata, error } = (*failure).clone();
        // Before the eviction: a reader in between must not find the object absent.
        let known = self.cache.undecodable.lock().insert(key.clone(), failure);
        if known.is_none_or(|known| known.metadata.resource_version != metadata.resource_version) {
            tracing::warn!(
                kind = %self.kind,
                namespace = key.namespace.as_deref().unwrap_or_default(),
                name = %key.name,
                "an object does not fit its type and is left out: {error}"
            );
        }
        self.evict_if(key, |old| old.meta().uid != metadata.uid, notify);
    }

    fn remove_object(&mut self, key: &ObjectName, notify: Broadcast<'_, K>) {
        self.cache.undecodable.lock().remove(key);
        self.evict_if(key, |_| true, notify);
    }

    fn evict_if(&mut self, key: &ObjectName, is_gone: impl Fn(&K) -> bool, notify: Broadcast<'_, K>) {
        if let Some(first) = &mut self.first_list {
            if first.get(key).is_some_and(|old| is_gone(old)) {
                first.remove(key);
            }
        } else if let Some(old) = self.get_stored(key).filter(|old| is_gone(old)) {
            self.cache.store.remove(key.namespace.as_deref(), &key.name);
            notify(Change::Deleted { old });
        }
    }

    fn get_stored(&self, key: &ObjectName) -> Option<Arc<K>> {
        self.cache.store.get(key.namespace.as_deref(), &key.name)
    }
}
