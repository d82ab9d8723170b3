//! One running controller: starts a reconcile for each object that the ready queue admits. Waits for the caches, and drains
//! on stop. The supervisor decides when it runs; the queue decides the order.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt, StreamExt, future::BoxFuture};
use kube::{Resource, core::ObjectMeta, runtime::reflector::ObjectRef};
use tokio::{sync::Semaphore, task::coop::consume_budget, time::Instant};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};
use tower::ServiceExt;

use super::{
    queue::{Ran, ReadyQueue},
    workqueue::{RunningQueue, WorkQueue, object_ref},
};
use crate::backoff::{Jitter, doubled};
use crate::cache::{Cached, Handle, Lookup};
use crate::error::{ErrorClass, ReconcileError};
use crate::metrics::Queue;
use crate::outcome::{JITTER, Outcome};
use crate::per_object::PerObject;
use crate::request::{BoxReconcile, Request};
use crate::slot::Slot;

/// Reconciles at once per controller by default; more buys only latency.
pub const CONCURRENCY: u16 = 16;
/// How long running reconciles may go on after the stop, by default.
pub const DRAIN: Duration = Duration::from_secs(25);
/// The requeue of a skipped object. Only a safety net: a change of leadership enqueues every object.
const REQUEUE_SKIPPED: Duration = Duration::from_secs(30);
/// The requeue after a write that was refused in a pause of the term. The end of a term stops the worker instead.
const REQUEUE_FENCED: Duration = Duration::from_secs(5);
/// The first and the longest back-off after an error that the retry layer let through.
const LAST_RESORT: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(300));

/// Called with the namespace (empty for cluster-scoped kinds) and name of a triggered object that has left the cache.
pub type Forget = Arc<dyn Fn(&str, &str) + Send + Sync>;

/// The parts and limits of one controller.
pub struct ControllerSpec<K: Cached + Resource<DynamicType = ()>> {
    /// Unique name, for logs.
    pub name: String,
    /// The cache of the reconciled kind; its watch must be running.
    pub objects: Handle<K>,
    /// Futures that complete when the controller's other caches have synced.
    pub waits: Vec<BoxFuture<'static, ()>>,
    /// The queue of objects to reconcile.
    pub triggers: WorkQueue<K>,
    /// The service that reconciles one object.
    pub stack: BoxReconcile<K>,
    /// Drops the per-object state (attempts, back-off) of a deleted object.
    pub forget: Option<Forget>,
    /// Slots for reconciles; never two for one object. A run that lasts longer than half a second leaves its slot to others,
    /// up to as many again; objects whose runs take more than 5 s hold at most half of the slots.
    pub concurrency: u16,
    /// How long running reconciles may go on after the stop.
    pub drain: Duration,
    /// The longest time between two reconciles of an object, apart from jitter and back-off. `None`: no limit.
    pub resync: Option<Duration>,
    /// Jitter of the requeues.
    pub jitter: Jitter,
}

impl<K: Cached + Resource<DynamicType = ()>> ControllerSpec<K> {
    /// A controller with the default numbers that waits for its own cache only.
    pub fn new(
        name: impl Into<String>,
        objects: Handle<K>,
        triggers: WorkQueue<K>,
        stack: BoxReconcile<K>,
    ) -> Self {
        Self {
            name: name.into(),
            objects,
            waits: Vec::new(),
            triggers,
            stack,
            forget: None,
            concurrency: CONCURRENCY,
            drain: DRAIN,
            resync: None,
            jitter: Jitter::random(),
        }
    }

    /// Delays the start until this cache has synced too.
    #[must_use]
    pub fn wait_for<C: Cached>(mut self, cache: &Handle<C>) -> Self {
        self.waits.push(cache.ready().boxed());
        self
    }
}

/// How a controller ended after its stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ended {
    /// Stopped before its caches were ready.
    BeforeSync,
    /// Every running reconcile finished.
    Drained,
    /// The drain limit passed; the remaining reconciles were cancelled.
    Cancelled,
}

/// Runs a controller until `stop`. Dropping the future cancels each reconcile at its next await. `running` is called when the
/// caches are ready.
pub async fn run_controller<K>(
    spec: ControllerSpec<K>,
    stop: CancellationToken,
    running: impl FnOnce() + Send,
) -> Ended
where
    K: Cached + Resource<DynamicType = ()>,
{
    let ControllerSpec {
        objects, triggers, ..
    } = spec;
    let caches = async {
        objects.ready().await;
        futures::future::join_all(spec.waits).await;
    };
    tokio::select! {
        biased;
        () = stop.cancelled() => return Ended::BeforeSync,
        () = caches => {}
    }
    let store = objects.store();
    if !store.is_running() {
        tracing::warn!(controller = %spec.name, "the watch was stopped before its controller");
        return Ended::BeforeSync;
    }
    // Enqueue every object: an earlier run of this controller leaves no triggers for its interrupted reconciles (the lease
    // was lost) or its timed requeues.
    let queue = triggers.running();
    triggers.push_all(&store);
    let worker = Worker {
        store,
        name: spec.name,
        stack: spec.stack,
        forget: spec.forget,
        resync: spec.resync,
        jitter: spec.jitter,
        counters: queue.counters(),
        queue,
        ready: ReadyQueue::new(spec.concurrency),
        resumed: Arc::new(Semaphore::new(usize::from(spec.concurrency.max(1)))),
        failures: PerObject::default(),
    };
    worker.counters.max_concurrent.set(i64::from(spec.concurrency));
    running();

    // An object that has left the cache needs no await, so a burst of deletions would keep the thread from other tasks.
    let admitted = worker.ready.admit(triggers);
    let admitted = admitted
        .then(|name| consume_budget().map(|()| name))
        .take_until(stop.cancelled());
    // The ready queue limits the concurrency.
    let run = admitted.for_each_concurrent(None, |name| worker.start_reconcile(&name));
    let limit = async {
        stop.cancelled().await;
        tokio::time::sleep(spec.drain).await;
    };
    tokio::select! {
        biased;
        () = run => Ended::Drained,
        () = limit => Ended::Cancelled,
    }
}

/// The state that the reconciles of one running controller share.
struct Worker<K: Cached + Resource<DynamicType = ()>> {
    name: String,
    store: Lookup<K>,
    stack: BoxReconcile<K>,
    forget: Option<Forget>,
    resync: Option<Duration>,
    jitter: Jitter,
    counters: Queue,
    queue: RunningQueue<K>,
    ready: ReadyQueue<K>,
    /// The permits of reconciles that continue after releasing their slot.
    resumed: Arc<Semaphore>,
    /// Consecutive errors that the retry layer let through.
    failures: PerObject<u32>,
}

impl<K: Cached + Resource<DynamicType = ()>> Worker<K> {
    /// Starts the reconcile of an admitted object. The future requeues the object, and cancels the reconcile when dropped.
    fn start_reconcile(&self, name: &ObjectRef<K>) -> impl Future<Output = ()> + use<'_, K> {
        let Some(object) = self.store.get_in(name.namespace.as_deref(), &name.name) else {
            self.forget_object(name);
            return std::future::ready(()).left_future();
        };
        let slot = self.create_slot(&object);
        let mut request = Request::new(Arc::clone(&object));
        request.slot = slot.clone();
        // The box is Sync but not meant to be shared while it is called: one clone per reconcile.
        let run = self.stack.clone().oneshot(request);
        let started = Instant::now();
        self.queue.record_start(object.meta());
        // A task per reconcile spreads the work over the threads.
        let task = AbortOnDropHandle::new(tokio::spawn(run));
        let finish = task.map(move |joined| {
            // The layers drop the request before the status write, and the slot must last longer.
            drop(slot);
            self.counters.work.observe(started.elapsed().as_secs_f64());
            let result = joined.unwrap_or_else(|join| {
                Err(if join.is_panic() {
                    ReconcileError::new(ErrorClass::Panic, "the reconcile panicked")
                } else {
                    ReconcileError::new(ErrorClass::Shutdown, "the reconcile was cancelled")
                })
            });
            self.requeue_object(object.meta(), &result);
        });
        finish.right_future()
    }

    fn create_slot(&self, object: &Arc<K>) -> Slot {
        let (ready, object) = (self.ready.clone(), Arc::clone(object));
        Slot::new(Arc::clone(&self.resumed), move || {
            let meta = object.meta();
            let name = meta.name.as_deref().unwrap_or_default();
            ready.release_slot(&object_ref(meta.namespace.as_deref(), name));
        })
    }

    fn requeue_object(&self, meta: &ObjectMeta, result: &Result<Outcome, ReconcileError>) {
        let [namespace, name, uid] =
            [&meta.namespace, &meta.name, &meta.uid].map(|text| text.as_deref().unwrap_or_default());
        match result {
            Ok(_) => self.failures.remove(namespace, name),
            Err(error) => tracing::warn!(
                controller = %self.name,
                namespace,
                %name,
                class = error.class.label(),
                "an error passed the stack and is tried again: {error}"
            ),
        }
        if let Ok(Outcome::Failed { retry: Some(_), .. }) | Err(_) = result {
            self.counters.retries.inc();
        }
        let wait = match result {
            Ok(Outcome::Skipped(_)) => Some(REQUEUE_SKIPPED),
            Ok(Outcome::Failed {
                class: ErrorClass::Shutdown,
                retry: None,
            }) => Some(REQUEUE_FENCED),
            Ok(Outcome::Failed { retry, .. }) => retry.or(self.resync),
            Ok(outcome) => outcome.retry().into_iter().chain(self.resync).min(),
            Err(_) => self.failures.update(namespace, name, uid, |count| {
                *count = count.saturating_add(1);
                Some(doubled(LAST_RESORT.0, LAST_RESORT.1, *count - 1))
            }),
        };
        let ran = match result {
            // A back-off answers `RequeueAfter` too.
            Ok(Outcome::RequeueAfter(_) | Outcome::Skipped(_)) => Ran::PutOff,
            Ok(Outcome::Done | Outcome::Waiting { .. } | Outcome::Failed { .. }) | Err(_) => Ran::Worked,
        };
        let wait = wait.map(|wait| self.jitter.around(wait, JITTER));
        self.ready
            .finish_run(&object_ref(meta.namespace.as_deref(), name), ran, wait);
    }

    /// Drops the state of a triggered object that has left the cache.
    fn forget_object(&self, gone: &ObjectRef<K>) {
        let (namespace, name) = (gone.namespace.as_deref(), &gone.name);
        self.queue.record_not_found(namespace, name);
        self.ready.finish_run(gone, Ran::Worked, None);
        self.failures.remove(namespace.unwrap_or_default(), name);
        if let Some(forget) = &self.forget {
            forget(namespace.unwrap_or_default(), name);
        }
    }
}
