//! The work queue of a controller, and the listeners that fill it. The queue is a set, bounded by the number of objects. A
//! trigger names an object and carries no reason. The order of starts and all timers live in `queue`.

use std::{
    any::TypeId,
    collections::{HashMap, HashSet, hash_map::RandomState},
    hash::BuildHasher,
    sync::Arc,
    task::Waker,
};

use indexmap::IndexSet;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{
    Resource,
    core::{ClusterResourceScope, ObjectMeta},
    runtime::reflector::ObjectRef,
};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    cache::{Cached, Change, Listener, Lookup},
    metrics::Queue,
};

/// The most objects that the queue holds while no controller runs.
const IDLE_LIMIT: usize = 1_024;
/// An emptied table keeps room for this many objects. A start enqueues every object, and that room is not needed again.
pub(super) const SPARE_CAPACITY: usize = 64;

/// Builds a queue key, without the uid and resourceVersion that `ObjectRef::from_obj` copies.
pub(super) fn object_ref<K: Resource<DynamicType = ()>>(namespace: Option<&str>, name: &str) -> ObjectRef<K> {
    let mut reference = ObjectRef::new(name);
    reference.namespace = namespace.map(str::to_owned);
    reference
}

/// The triggers of one controller. Cheap to clone: all clones are one set.
pub struct WorkQueue<K: Resource<DynamicType = ()>>(Arc<Mutex<QueueState<K>>>);

struct QueueState<K: Resource<DynamicType = ()>> {
    waiting: IndexSet<ObjectRef<K>>,
    waker: Option<Waker>,
    counts: WaitTracker,
}

/// Measures the wait of each object, from its push to the start of its reconcile.
#[derive(Default)]
struct WaitTracker {
    queue: Queue,
    /// Waits count only while a controller runs, because a start enqueues every object anyway.
    running: bool,
    /// Hashes of the objects that were reconciled and not found gone since: they may have per-object state.
    reconciled: HashSet<u64>,
    /// By hash: two objects with one would be counted as one, which costs less than their names.
    since: HashMap<u64, Instant>,
    hasher: RandomState,
}

impl WaitTracker {
    fn key(&self, namespace: Option<&str>, name: &str) -> u64 {
        self.hasher.hash_one((namespace.unwrap_or_default(), name))
    }

    fn begin_wait(&mut self, namespace: Option<&str>, name: &str) {
        if !self.running {
            return;
        }
        let key = self.key(namespace, name);
        if let std::collections::hash_map::Entry::Vacant(entry) = self.since.entry(key) {
            entry.insert(Instant::now());
            self.queue.adds.inc();
            self.queue.depth.inc();
        }
    }

    fn end_wait(&mut self, namespace: Option<&str>, name: &str) -> Option<Instant> {
        if self.since.is_empty() {
            return None;
        }
        let key = self.key(namespace, name);
        let since = self.since.remove(&key)?;
        if self.since.is_empty() {
            self.since.shrink_to(SPARE_CAPACITY);
        }
        self.queue.depth.dec();
        Some(since)
    }
}

impl<K: Resource<DynamicType = ()>> Clone for WorkQueue<K> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<K: Resource<DynamicType = ()>> Default for WorkQueue<K> {
    fn default() -> Self {
        Self::new(Queue::default())
    }
}

impl<K: Resource<DynamicType = ()>> WorkQueue<K> {
    /// An empty set that is counted by `queue`.
    pub fn new(queue: Queue) -> Self {
        Self(Arc::new(Mutex::new(QueueState {
            waiting: IndexSet::new(),
            waker: None,
            counts: WaitTracker {
                queue,
                ..WaitTracker::default()
            },
        })))
    }

    /// Enqueues an object. While no controller runs, the queue limits the objects that were never reconciled, because a start
    /// enqueues every object.
    pub fn push(&self, reference: ObjectRef<K>) {
        let mut state = self.0.lock();
        if !state.counts.running && state.waiting.len() >= IDLE_LIMIT {
            let key = state.counts.key(reference.namespace.as_deref(), &reference.name);
            if !state.counts.reconciled.contains(&key) {
                return;
            }
        }
        state
            .counts
            .begin_wait(reference.namespace.as_deref(), &reference.name);
        if state.waiting.insert(reference)
            && let Some(waker) = state.waker.take()
        {
            waker.wake();
        }
    }

    /// Enqueues the object with this name; `namespace` is `None` for cluster-scoped kinds.
    pub fn push_name(&self, namespace: Option<&str>, name: &str) {
        self.push(object_ref(namespace, name));
    }

    fn push_object(&self, meta: &ObjectMeta) {
        self.push_name(
            meta.namespace.as_deref(),
            meta.name.as_deref().unwrap_or_default(),
        );
    }

    /// Enqueues every object of the cache: leadership was won, an API appeared or vanished, a setting changed.
    pub fn push_all(&self, objects: &Lookup<K>)
    where
        K: Cached,
    {
        self.push_matching(objects, |_| true);
    }

    /// Enqueues the objects of the cache that match. `is_affected` runs under a lock and must be quick.
    pub fn push_matching(&self, objects: &Lookup<K>, is_affected: impl Fn(&K) -> bool)
    where
        K: Cached,
    {
        for object in objects.filter(is_affected) {
            self.push_object(object.meta());
        }
    }

    /// Counts the queued objects.
    pub fn len(&self) -> usize {
        self.0.lock().waiting.len()
    }

    /// Whether no object is queued.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Marks the queue as running until the guard is dropped. The waiting time of items that are already queued starts now.
    pub(super) fn running(&self) -> RunningQueue<K> {
        let mut state = self.0.lock();
        let QueueState { waiting, counts, .. } = &mut *state;
        counts.running = true;
        for reference in waiting.iter() {
            counts.begin_wait(reference.namespace.as_deref(), &reference.name);
        }
        RunningQueue(self.clone())
    }

    /// Takes all queued objects, in their order, and wakes `waker` when the next one comes.
    pub(super) fn take_all(&self, waker: &Waker) -> IndexSet<ObjectRef<K>> {
        let mut state = self.0.lock();
        state.waker = Some(waker.clone());
        std::mem::take(&mut state.waiting)
    }
}

/// Marks a work queue as running until it is dropped.
pub(super) struct RunningQueue<K: Resource<DynamicType = ()>>(WorkQueue<K>);

impl<K: Resource<DynamicType = ()>> RunningQueue<K> {
    /// The reconcile of this object begins.
    pub(super) fn record_start(&self, meta: &ObjectMeta) {
        let mut state = self.0.0.lock();
        let name = meta.name.as_deref().unwrap_or_default();
        let key = state.counts.key(meta.namespace.as_deref(), name);
        state.counts.reconciled.insert(key);
        if let Some(since) = state.counts.end_wait(meta.namespace.as_deref(), name) {
            let wait = since.elapsed().as_secs_f64();
            state.counts.queue.wait.observe(wait);
        }
    }

    /// Records that a queued object has left the cache.
    pub(super) fn record_not_found(&self, namespace: Option<&str>, name: &str) {
        let mut state = self.0.0.lock();
        let key = state.counts.key(namespace, name);
        state.counts.reconciled.remove(&key);
        state.counts.end_wait(namespace, name);
    }

    pub(super) fn counters(&self) -> Queue {
        self.0.0.lock().counts.queue.clone()
    }
}

impl<K: Resource<DynamicType = ()>> Drop for RunningQueue<K> {
    fn drop(&mut self) {
        let mut state = self.0.0.lock();
        state.counts.running = false;
        state.counts.since = HashMap::new();
        state.counts.queue.depth.set(0);
    }
}

/// A listener for the controller's own kind: anything but an echo of a status write. Compares generation, labels,
/// annotations, deletionTimestamp, finalizers and ownerReferences, then asks `matters` (old, new) about the rest, e.g. status
/// fields that other controllers write. Deletes count too, so that per-object state is dropped.
pub fn on_change_of_self<K>(triggers: &WorkQueue<K>, matters: fn(&K, &K) -> bool) -> Listener<K>
where
    K: Resource<DynamicType = ()> + Send + Sync + 'static,
{
    let triggers = triggers.clone();
    Box::new(move |change| match change {
        Change::Applied { old: None, new } => triggers.push_object(new.meta()),
        Change::Applied { old: Some(old), new } => {
            if has_relevant_change(old.meta(), new.meta()) || matters(old, new) {
                triggers.push_object(new.meta());
            }
        }
        Change::Deleted { old } => triggers.push_object(old.meta()),
        Change::Ready | Change::Stopped => {}
    })
}

fn has_relevant_change(old: &ObjectMeta, new: &ObjectMeta) -> bool {
    // Kinds without a generation (none today) count every change as one.
    new.generation.is_none()
        || old.generation != new.generation
        || old.labels != new.labels
        || old.annotations != new.annotations
        || old.deletion_timestamp != new.deletion_timestamp
        || old.finalizers != new.finalizers
        || old.owner_references != new.owner_references
}

/// A listener for a child kind: enqueues the controller owner, before and after, if it is a `K` of any version.
pub fn on_change_of_child<K, C>(triggers: &WorkQueue<K>) -> Listener<C>
where
    K: Resource<DynamicType = (), Scope: 'static> + Send + Sync + 'static,
    C: Resource + Send + Sync + 'static,
{
    map(triggers, |child: &C| {
        owner_of::<K>(child.meta()).into_iter().collect()
    })
}

/// Like [`on_change_of_child`], and also for the owner of a fenced child.
pub(crate) fn on_change_of_owned<K>(triggers: &WorkQueue<K>) -> Listener<crate::cache::Child>
where
    K: Resource<DynamicType = (), Scope: 'static> + Send + Sync + 'static,
{
    map(triggers, |child: &crate::cache::Child| {
        let owner = child.controller().filter(|owner| is_a::<K>(owner));
        Vec::from_iter(owner.and_then(|owner| refer_to(owner, &child.metadata)))
    })
}

/// The controller owner, if it is a `K` of any version.
pub fn owner_of<K>(child: &ObjectMeta) -> Option<ObjectRef<K>>
where
    K: Resource<DynamicType = (), Scope: 'static>,
{
    let owner = child
        .owner_references
        .as_deref()?
        .iter()
        .find(|o| o.controller == Some(true) && is_a::<K>(o))?;
    refer_to(owner, child)
}

fn refer_to<K>(owner: &OwnerReference, child: &ObjectMeta) -> Option<ObjectRef<K>>
where
    K: Resource<DynamicType = (), Scope: 'static>,
{
    let reference = ObjectRef::new(&owner.name);
    if TypeId::of::<K::Scope>() == TypeId::of::<ClusterResourceScope>() {
        Some(reference)
    } else {
        Some(reference.within(child.namespace.as_deref()?))
    }
}

fn is_a<K: Resource<DynamicType = ()>>(owner: &OwnerReference) -> bool {
    let group = owner.api_version.rsplit_once('/').map_or("", |(group, _)| group);
    owner.kind == K::kind(&()) && group == K::group(&())
}

/// A listener for a kind that objects of `K` refer to: enqueues the objects that `refers` names, before and after.
pub fn map<K, C>(
    triggers: &WorkQueue<K>,
    refers: impl Fn(&C) -> Vec<ObjectRef<K>> + Send + Sync + 'static,
) -> Listener<C>
where
    K: Resource<DynamicType = ()> + Send + Sync + 'static,
    C: Send + Sync + 'static,
{
    let triggers = triggers.clone();
    Box::new(move |change| {
        let (old, new) = match change {
            Change::Applied { old, new } => (old.as_ref(), Some(new)),
            Change::Deleted { old } => (Some(old), None),
            Change::Ready | Change::Stopped => (None, None),
        };
        for object in [old, new].into_iter().flatten() {
            for reference in refers(object) {
                triggers.push(reference);
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;
    use k8s_openapi::api::{
        core::v1::Namespace,
        networking::v1::{Ingress, IngressClass},
    };

    use super::*;
    use crate::run::queue::ReadyQueue;

    fn ingress(name: &str, generation: i64) -> Ingress {
        Ingress {
            metadata: ObjectMeta {
                name: Some(name.to_owned()),
                namespace: Some("ns".to_owned()),
                generation: Some(generation),
                ..ObjectMeta::default()
            },
            ..Ingress::default()
        }
    }

    fn taken(triggers: &WorkQueue<Ingress>) -> Vec<String> {
        let mut names: Vec<_> = triggers
            .take_all(Waker::noop())
            .into_iter()
            .map(|r| r.name)
            .collect();
        names.sort();
        names
    }

    #[tokio::test]
    async fn an_object_triggered_twice_is_taken_once_and_nothing_is_lost_with_a_dropped_stream() {
        let triggers = WorkQueue::<Ingress>::default();
        for name in ["a", "b", "a", "c", "b"] {
            triggers.push_name(Some("ns"), name);
        }
        assert_eq!(triggers.len(), 3);
        drop(ReadyQueue::new(1).admit(triggers.clone()));
        assert_eq!(taken(&triggers), ["a", "b", "c"]);
        triggers.push_name(Some("ns"), "a");
        assert_eq!(taken(&triggers), ["a"]);
    }

    #[tokio::test]
    async fn an_object_waits_from_its_push_to_its_reconcile_and_only_while_a_controller_takes() {
        let triggers = WorkQueue::<Ingress>::default();
        let depth = |running: &RunningQueue<Ingress>| running.counters().depth.get();
        // given: an item pushed while no controller reads the queue, e.g. on a follower
        triggers.push_name(Some("ns"), "a");
        let running = triggers.running();
        assert_eq!(depth(&running), 1);
        triggers.push_name(Some("ns"), "a");
        triggers.push_name(Some("ns"), "b");
        assert_eq!(depth(&running), 2);
        // when: kube's scheduler has taken them, then: they still wait
        assert_eq!(taken(&triggers), ["a", "b"]);
        assert_eq!(depth(&running), 2);
        // when: one begins and the other one is not there, then: none waits, and one has waited
        running.record_start(&ingress("a", 1).metadata);
        running.record_not_found(Some("ns"), "b");
        assert_eq!(depth(&running), 0);
        assert_eq!(running.counters().adds.get(), 2);
        // a retry by timer was never pushed
        running.record_start(&ingress("a", 1).metadata);
        assert_eq!(depth(&running), 0);
        // and: what was not begun when the controller ends is no queue
        triggers.push_name(Some("ns"), "c");
        drop(running);
        assert_eq!(triggers.running().counters().depth.get(), 1);
    }

    #[tokio::test]
    async fn a_follower_notes_no_more_objects_than_it_must() {
        let triggers = WorkQueue::<Ingress>::default();
        let running = triggers.running();
        running.record_start(&ingress("mine", 1).metadata);
        drop(running);
        // weeks of objects that come and go
        for n in 0..50_000 {
            triggers.push_name(Some("ns"), &format!("other{n}"));
        }
        triggers.push_name(Some("ns"), "mine");
        assert_eq!(triggers.len(), IDLE_LIMIT + 1);
        assert!(taken(&triggers).contains(&"mine".to_owned()));
    }

    #[tokio::test]
    async fn a_push_wakes_the_stream_that_waits() {
        let triggers = WorkQueue::<Ingress>::default();
        let mut stream = ReadyQueue::new(1).admit(triggers.clone());
        let waiting = tokio::spawn(async move { stream.next().await.map(|r| r.name) });
        tokio::task::yield_now().await;
        triggers.push_name(Some("ns"), "late");
        assert_eq!(waiting.await.unwrap().as_deref(), Some("late"));
    }

    #[tokio::test]
    async fn a_status_echo_is_no_trigger_but_what_matters_is() {
        fn ingress_ips(old: &Ingress, new: &Ingress) -> bool {
            old.status != new.status
        }
        let triggers = WorkQueue::<Ingress>::default();
        let (plain, with_status) = (
            on_change_of_self(&triggers, |_, _| false),
            on_change_of_self(&triggers, ingress_ips),
        );
        let old = Arc::new(ingress("a", 1));
        let mut echo = ingress("a", 1);
        echo.metadata.resource_version = Some("2".to_owned());
        echo.status = Some(Default::default());
        let change = Change::Applied {
            old: Some(Arc::clone(&old)),
            new: Arc::new(echo),
        };
        plain(&change);
        assert_eq!(taken(&triggers), Vec::<String>::new());
        with_status(&change);
        assert_eq!(taken(&triggers), ["a"]);

        for edit in [
            |i: &mut Ingress| i.metadata.generation = Some(2),
            |i: &mut Ingress| i.metadata.labels = Some([("a".to_owned(), "b".to_owned())].into()),
            |i: &mut Ingress| i.metadata.annotations = Some([("a".to_owned(), "b".to_owned())].into()),
            |i: &mut Ingress| i.metadata.finalizers = Some(vec!["f".to_owned()]),
            |i: &mut Ingress| i.metadata.owner_references = Some(vec![OwnerReference::default()]),
        ] {
            let mut new = ingress("a", 1);
            edit(&mut new);
            plain(&Change::Applied {
                old: Some(Arc::clone(&old)),
                new: Arc::new(new),
            });
            assert_eq!(taken(&triggers), ["a"]);
        }
        plain(&Change::Deleted { old });
        assert_eq!(taken(&triggers), ["a"]);
    }

    #[tokio::test]
    async fn a_child_triggers_its_controller_of_any_version_and_no_other_owner() {
        let owner = |api_version: &str, kind: &str, controller: bool| OwnerReference {
            api_version: api_version.to_owned(),
            kind: kind.to_owned(),
            name: "owner".to_owned(),
            controller: Some(controller),
            ..OwnerReference::default()
        };
        let child = |owner: OwnerReference| ObjectMeta {
            name: Some("child".to_owned()),
            namespace: Some("ns".to_owned()),
            owner_references: Some(vec![owner]),
            ..ObjectMeta::default()
        };
        let named = |meta: &ObjectMeta| owner_of::<Ingress>(meta).map(|r| (r.namespace, r.name));
        let wanted = Some((Some("ns".to_owned()), "owner".to_owned()));
        assert_eq!(
            named(&child(owner("networking.k8s.io/v1", "Ingress", true))),
            wanted
        );
        assert_eq!(
            named(&child(owner("networking.k8s.io/v1beta1", "Ingress", true))),
            wanted
        );
        assert_eq!(
            named(&child(owner("networking.k8s.io/v1", "Ingress", false))),
            None
        );
        assert_eq!(named(&child(owner("extensions/v1", "Ingress", true))), None);
        assert_eq!(named(&child(owner("v1", "Ingress", true))), None);
        // cluster-scoped owners have no namespace, and the core group no slash
        let of_class = child(owner("networking.k8s.io/v1", "IngressClass", true));
        assert_eq!(owner_of::<IngressClass>(&of_class).unwrap().namespace, None);
        assert!(owner_of::<Namespace>(&child(owner("v1", "Namespace", true))).is_some());
    }
}
