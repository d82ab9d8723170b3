//! Wires the description of one controller into a supervised unit: listeners, layers, watches and waits.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt, future::BoxFuture};
use kube::core::ObjectMeta;
use parking_lot::Mutex;
use tower::Layer as _;

use super::{
    context::Context,
    error::StartError,
    manager::Operator,
    pause::PauseLayer,
    presence_trigger::PresenceTrigger,
    recovery::{on_permission, retry_omitted_fields, verify_permission_after_refusal},
};
use crate::cache::{ApiState, Cached, Change, Child, Handle, SourceStatus, WatchGuard};
use crate::children::blocker::Blockers;
use crate::children::caches::ChildCaches;
use crate::children::{Applier, KubeChildWriter, WriteMemory, plan::AdoptionCheck};
use crate::concurrency_limit::ConcurrencyLimit;
use crate::controller::Controller;
use crate::kind::ApiKind;
use crate::layers::labels::OperatorMetadata;
use crate::object::Object;
use crate::owner::{KubeOwnerWriter, OwnerWriter};
use crate::request::BoxReconcile;
use crate::run::workqueue::on_change_of_self;
use crate::run::{ControllerSpec, Supervisor, Unit, WorkQueue, run_controller};
use crate::stack::{Parts, Timeouts};
use crate::status::writer::KubeStatusWriter;
use crate::status::{Reporter, StatusContract, StatusMemory};

/// Concurrent owner patches per usual reconcile. Effects and deletions wait for these patches; a status only reports.
const OWNER_PATCH_FACTOR: u16 = 2;

pub(super) type BuildStack<C> =
    Box<dyn FnOnce(Parts<C>, Arc<dyn OwnerWriter>) -> BoxReconcile<<C as Controller>::Object> + Send>;
type Readiness = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;
type StartWatch = Box<dyn Fn() -> WatchGuard + Send + Sync>;
type SuperviseWatch = Box<dyn FnOnce(&Supervisor, Box<dyn Fn(ApiState) + Send + Sync>) + Send>;
type OnReady = Box<dyn FnOnce(Box<dyn Fn() + Send + Sync>) -> WatchGuard + Send>;
type Predicate<K> = fn(&K, &K) -> bool;

/// A cache that a controller reads, without the type of its objects.
pub(super) struct Dependency {
    kind: ApiKind,
    start: StartWatch,
    supervise: SuperviseWatch,
    synced: Readiness,
    on_ready: OnReady,
}

impl Dependency {
    pub(super) fn new<K: Cached>(kind: ApiKind, cache: &Handle<K>) -> Self {
        let [started, supervised, synced, heard] = std::array::from_fn(|_| cache.clone());
        Self {
            kind,
            on_ready: Box::new(move |notify| {
                heard.listen(Box::new(move |change| {
                    if matches!(change, Change::Ready) {
                        notify();
                    }
                }))
            }),
            start: Box::new(move || started.start()),
            supervise: Box::new(move |supervisor, after| {
                supervisor.supervise_watch(kind, &supervised, after)
            }),
            synced: Arc::new(move || await_synced_or_refused(synced.clone()).boxed()),
        }
    }
}

/// The description of one controller. [`ControllerBuilder`](super::ControllerBuilder) documents the fields.
pub(super) struct Registration<C: Controller> {
    controller: Arc<C>,
    pub objects: Handle<C::Object>,
    pub queue: WorkQueue<C::Object>,
    pub predicate: Option<Predicate<C::Object>>,
    pub memory: WriteMemory,
    pub children: Vec<(ApiKind, Handle<Child>)>,
    pub dependencies: Vec<Dependency>,
    pub listeners: Vec<Box<dyn FnOnce() -> WatchGuard + Send>>,
    pub waits: Vec<Readiness>,
    pub features: Vec<(&'static str, bool)>,
    pub is_enabled: bool,
    pub requires: Vec<ApiKind>,
    pub presence_read: Vec<ApiKind>,
    pub concurrency: u16,
    pub resync: Option<Duration>,
    pub timeouts: Timeouts,
    pub status_interval: Option<Duration>,
    pub is_forced: fn(&ObjectMeta) -> bool,
    pub adoption_check: Option<AdoptionCheck>,
}

impl<C: Controller> Registration<C> {
    pub(super) fn new(controller: C, context: &Context) -> Self {
        Self {
            controller: Arc::new(controller),
            objects: context.cache(),
            queue: context.queue::<C>(),
            predicate: Some(|old, new| old.conditions() != new.conditions()),
            memory: WriteMemory::default(),
            children: Vec::new(),
            dependencies: Vec::new(),
            listeners: Vec::new(),
            waits: Vec::new(),
            features: Vec::new(),
            is_enabled: true,
            requires: Vec::new(),
            presence_read: Vec::new(),
            concurrency: context.concurrency(),
            resync: None,
            timeouts: Timeouts::default(),
            status_interval: None,
            is_forced: |_| false,
            adoption_check: None,
        }
    }

    pub(super) fn wire(
        mut self,
        operator: &mut Operator,
        contract: StatusContract,
        build: BuildStack<C>,
    ) -> Result<Unit, StartError> {
        let (kind, context) = (ApiKind::of::<C::Object>(), operator.context());
        let written = operator.share_status(kind, contract)?;
        let features: Vec<_> = self.features.iter().map(|(name, _)| *name).collect();
        if !self.is_enabled {
            return Ok(Unit::new(C::NAME, |_| async {}.boxed())
                .features(&features)
                .enabled(false));
        }
        let trigger = self.build_presence_trigger(operator);
        let parts = self.build_parts(operator, contract, &written, Arc::clone(&trigger));
        context.on_gone::<C>(Arc::new(parts.forget()));
        let most = context.concurrency().saturating_mul(OWNER_PATCH_FACTOR);
        let writer = self.limit_writes(&context, most, KubeOwnerWriter(context.client.clone()));
        let schema = context.presence.schema_changed(kind);
        let (reporter, queue) = (Arc::clone(&parts.reporter), self.queue.clone());
        let omitted = retry_omitted_fields(schema, reporter, self.objects.clone(), queue);
        operator.tasks.push(omitted.boxed());
        let stack = PauseLayer(context.leadership.clone()).layer(build(parts, writer));
        let stack = verify_permission_after_refusal(stack, self.objects.clone());
        operator.listeners.extend(self.attach_listeners(&written));
        let watches = self.resolve_dependencies(operator, &trigger);
        if operator.is_followed(&kind) && !self.requires.contains(&kind) {
            self.requires.push(kind);
        }
        let (forget, drain) = (context.build_forget::<C>(), context.settings.drain);
        let unit = Unit::new(C::NAME, move |start| {
            let spec = ControllerSpec {
                waits: self.waits.iter().map(|ready| ready()).collect(),
                forget: Some(Arc::clone(&forget)),
                concurrency: self.concurrency,
                resync: self.resync,
                drain,
                ..ControllerSpec::new(C::NAME, self.objects.clone(), self.queue.clone(), stack.clone())
            };
            run_controller(spec, start.stop.clone(), move || start.running())
                .map(drop)
                .boxed()
        });
        Ok(unit
            .features(&features)
            .requires(&self.requires)
            .drain(drain)
            .warm(move || watches.iter().map(|start| start()).collect()))
    }

    fn attach_listeners(&mut self, written: &StatusMemory) -> Vec<WatchGuard> {
        let mut guards: Vec<_> = self.listeners.drain(..).map(|attach| attach()).collect();
        // The trigger comes last, so that the reconcile finds every index up to date.
        if let Some(matters) = self.predicate {
            let trigger = written.without_echoes(on_change_of_self(&self.queue, matters));
            guards.push(self.objects.listen(trigger));
        }
        guards.push(
            self.objects
                .listen(on_permission(self.objects.clone(), self.queue.clone())),
        );
        guards
    }

    /// Returns the watches that run as long as the controller's own. The watch of a followed kind runs while it is served.
    fn resolve_dependencies(
        &mut self,
        operator: &mut Operator,
        trigger: &Arc<PresenceTrigger>,
    ) -> Vec<StartWatch> {
        let objects = self.objects.clone();
        let mut watches: Vec<StartWatch> = vec![Box::new(move || objects.start())];
        for dependency in std::mem::take(&mut self.dependencies) {
            let (kind, synced) = (dependency.kind, dependency.synced);
            let [heard, supervised, started] = std::array::from_fn(|_| Arc::clone(trigger));
            let listener = (dependency.on_ready)(Box::new(move || heard.on_synced(kind)));
            operator.listeners.push(listener);
            if !operator.is_followed(&kind) {
                watches.push(dependency.start);
                self.waits.push(synced);
                continue;
            }
            let on_state = move |state| supervised.on_state(kind, state);
            (dependency.supervise)(&operator.supervisor, Box::new(on_state));
            self.waits.push(Arc::new(move || {
                await_absent_or(Arc::clone(&started), kind, Arc::clone(&synced)).boxed()
            }));
        }
        watches
    }

    fn build_presence_trigger(&self, operator: &mut Operator) -> Arc<PresenceTrigger> {
        let (queue, objects) = (self.queue.clone(), self.objects.clone());
        let trigger = Arc::new(PresenceTrigger {
            presence: operator.context.presence.clone(),
            enqueue_all: Box::new(move || queue.push_all(&objects.store())),
            uncached: Mutex::new(self.presence_read.iter().copied().collect()),
            handled: Mutex::default(),
        });
        operator
            .tasks
            .push(Arc::clone(&trigger).follow_uncached().boxed());
        trigger
    }

    fn build_parts(
        &self,
        operator: &Operator,
        contract: StatusContract,
        written: &StatusMemory,
        trigger: Arc<PresenceTrigger>,
    ) -> Parts<C> {
        let followed: Vec<_> = operator.followed.iter().map(|(kind, _)| *kind).collect();
        let cached: Vec<_> = self.dependencies.iter().map(|cache| cache.kind).collect();
        let presence = Arc::new(move |kind: &ApiKind| {
            if !followed.contains(kind) {
                return ApiState::Served;
            }
            // Before the read, so that no later change is missed.
            if !cached.contains(kind) {
                trigger.uncached.lock().insert(*kind);
            }
            trigger.presence.get(kind)
        });
        let (context, settings) = (&operator.context, &operator.context.settings);
        let (manager, queue) = (context.manager::<C>(), self.queue.clone());
        let enqueue = Arc::new(move |namespace: &str, owner: &str| queue.push_name(Some(namespace), owner));
        let caches = Arc::new(ChildCaches::new(self.children.clone()));
        let client = context.client.clone();
        let writer = KubeChildWriter::new(client.clone(), &manager).checking_adoptions(self.adoption_check);
        let applier = Applier {
            writer: Arc::new(writer),
            memory: self.memory.clone(),
            blockers: Some(Blockers::new(context.watch_client.clone(), enqueue)),
            ..Applier::new(client, &manager, &settings.domain, caches, &context.metrics)
        };
        let writer = self.limit_writes(
            context,
            context.concurrency(),
            KubeStatusWriter(context.client.clone()),
        );
        let mut reporter = Reporter::new(contract, writer, Arc::new(context.events::<C>()))
            .sharing(written)
            .forcing(self.is_forced);
        if let Some(interval) = self.status_interval {
            reporter = reporter.paced(interval);
        }
        let enabled = self.features.iter().filter(|(_, is_enabled)| *is_enabled);
        Parts {
            controller: Arc::clone(&self.controller),
            features: enabled.map(|(name, _)| *name).collect(),
            presence,
            metadata: Arc::new(OperatorMetadata::standard(
                &settings.name,
                &settings.instance,
                C::NAME,
            )),
            applier: Arc::new(applier),
            reporter: Arc::new(reporter),
            lease: Arc::new(context.leadership.clone()),
            metrics: context.metrics.clone(),
            backoff: Default::default(),
            timeouts: self.timeouts,
        }
    }

    /// Limits a writer of a controller that has more reconciles than usual. Each writer has its own limit, so status writes
    /// that hang do not hold up an effect.
    fn limit_writes<W>(&self, context: &Context, most: u16, writer: W) -> Arc<ConcurrencyLimit<W>> {
        let permits = if self.concurrency > context.concurrency() {
            most
        } else {
            u16::MAX
        };
        Arc::new(ConcurrencyLimit::new(writer, permits))
    }
}

/// A missing permission must not keep the controller from starting: its reports name the permission.
async fn await_synced_or_refused<K: Cached>(cache: Handle<K>) {
    let is_settled = |source: &SourceStatus| source.synced || source.refusal().is_some();
    loop {
        let sources = cache.sources();
        if !sources.is_empty() && sources.iter().all(is_settled) {
            return;
        }
        if tokio::time::timeout(Duration::from_millis(200), cache.ready())
            .await
            .is_ok()
        {
            return;
        }
    }
}

/// Completes when the kind is known to be absent, or is served and `synced`.
async fn await_absent_or(trigger: Arc<PresenceTrigger>, kind: ApiKind, synced: Readiness) {
    let mut changed = trigger.presence.changed();
    let state = loop {
        let state = trigger.presence.get(&kind);
        if state == ApiState::Absent {
            break state;
        }
        tokio::select! {
            () = synced(), if state == ApiState::Served => break state,
            _ = changed.changed() => {}
        }
    };
    trigger.record_state(kind, state);
}
