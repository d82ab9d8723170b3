//! Describes one controller: its children, watches, effects and status. `registration` wires the description.

use std::{sync::Arc, time::Duration};

use futures::FutureExt;
use kube::{
    Resource,
    core::{NamespaceResourceScope, ObjectMeta},
    runtime::reflector::ObjectRef,
};

use super::{
    manager::Operator,
    registration::{BuildStack, Dependency, Registration},
};
use crate::cache::{Cached, Change, Child, Handle, Listener};
use crate::children::plan::AdoptionCheck;
use crate::controller::{Controller, Effects};
use crate::kind::ApiKind;
use crate::run::workqueue::{WorkQueue, map, on_change_of_owned};
use crate::stack::Timeouts;
use crate::status::StatusContract;

/// Marks a [`ControllerBuilder`] without [`effects`](ControllerBuilder::effects).
#[derive(Debug)]
pub struct NoEffects;

/// Describes one controller. The builder holds the operator until `status` completes the registration.
///
/// This registration compiles:
///
/// ```
/// # use reconcile_kit::prelude::*;
/// fn register<C: Controller<Done = u8>>(operator: Operator, c: C, effects: impl Effects<C>) -> Operator {
///     operator.controller(c).effects(effects).status(StatusContract::apply("status", &["Ready"]))
/// }
/// ```
///
/// A controller that reports on effects does not compile without them:
///
/// ```compile_fail
/// # use reconcile_kit::prelude::*;
/// fn register<C: Controller<Done = u8>>(operator: Operator, c: C, effects: impl Effects<C>) -> Operator {
///     operator.controller(c).status(StatusContract::apply("status", &["Ready"]))
/// }
/// ```
#[must_use = "status() completes the registration"]
pub struct ControllerBuilder<C: Controller, E = NoEffects> {
    operator: Operator,
    registration: Registration<C>,
    effects: E,
}

impl Operator {
    /// Begins the registration of a controller. The controller reconciles an object when its spec, metadata or
    /// conditions change, except by the controller's own status write.
    pub fn controller<C: Controller>(self, controller: C) -> ControllerBuilder<C> {
        ControllerBuilder {
            registration: Registration::new(controller, &self.context),
            operator: self,
            effects: NoEffects,
        }
    }
}

impl<C: Controller<Object: Resource<Scope = NamespaceResourceScope>>, E> ControllerBuilder<C, E> {
    /// Lets plans contain children of kind `K`, and reconciles the owner when a child changes.
    ///
    /// The call adds a watch that selects the operator's labels, the memory of writes that the cache does not show yet,
    /// and a watch on each foreign object that blocks a child. Owner and child must be namespaced.
    pub fn owns<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(self) -> Self {
        self.owns_kind(ApiKind::of::<K>(), |_, _| true)
    }

    /// Like [`owns`](Self::owns), for a namespaced kind that needs no Rust type. An update of a child triggers a reconcile
    /// only if `matters(old, new)`. A creation or a deletion always does.
    pub fn owns_kind(mut self, kind: ApiKind, matters: fn(&Child, &Child) -> bool) -> Self {
        let (cache, own) = (self.operator.context.children(kind), &mut self.registration);
        own.children.push((kind, cache.clone()));
        own.dependencies.push(Dependency::new(kind, &cache));
        let (remember, enqueue) = (own.memory.follow(kind), on_change_of_owned(&own.queue));
        let listener: Listener<Child> = Box::new(move |change| {
            // The memory comes first: the triggered reconcile reads it.
            remember(change);
            if !matches!(change, Change::Applied { old: Some(old), new } if !matters(old, new)) {
                enqueue(change);
            }
        });
        self.listens(&cache, listener)
    }
}

impl<C: Controller, E> ControllerBuilder<C, E> {
    /// Caches a kind that plans read through [`Context::cache`](super::Context::cache). When an object of that kind
    /// changes, the controller reconciles the objects that `affected` names for its old and its new state.
    pub fn watches<K>(
        self,
        affected: impl Fn(&K) -> Vec<ObjectRef<C::Object>> + Send + Sync + 'static,
    ) -> Self
    where
        K: Cached + Resource<DynamicType = (), Scope: 'static>,
    {
        let (cache, listener) = (
            self.operator.context.cache(),
            map(&self.registration.queue, affected),
        );
        self.watches_cache(&cache, listener)
    }

    /// Like [`watches`](Self::watches), with any cache. The listener fills the [`queue`](Self::queue).
    pub fn watches_cache<K: Cached + Resource<DynamicType = ()>>(
        mut self,
        cache: &Handle<K>,
        listener: Listener<K>,
    ) -> Self {
        self.registration
            .dependencies
            .push(Dependency::new(ApiKind::of::<K>(), cache));
        self.listens(cache, listener)
    }

    /// Builds a listener for another kind. Unless `is_same(old, new)`, a change enqueues each object that it `affects`.
    /// Call [`objects`](Self::objects) first, if at all.
    pub fn enqueue_affected<K: Cached>(
        &self,
        is_same: fn(&K, &K) -> bool,
        affects: fn(&K, &C::Object) -> bool,
    ) -> Listener<K> {
        let (objects, queue) = (self.registration.objects.clone(), self.queue());
        Box::new(move |change| {
            if let Some(changed) = change.find_changed(is_same) {
                queue.push_matching(&objects.store(), |object| affects(changed, object));
            }
        })
    }

    /// Returns the controller's work queue, for a listener to fill.
    pub fn queue(&self) -> WorkQueue<C::Object> {
        self.registration.queue.clone()
    }

    /// Reconciles all objects when one of these kinds comes or goes, for plans that read
    /// [`Context::presence`](super::Context::presence). Owned, watched and required kinds need no such call.
    pub fn watches_presence(mut self, kinds: &[ApiKind]) -> Self {
        self.registration.presence_read.extend(kinds);
        self
    }

    /// Listens to a cache that another part of the operator starts. The controller does not wait for that cache.
    pub fn listens<K: Cached>(mut self, cache: &Handle<K>, listener: Listener<K>) -> Self {
        let cache = cache.clone();
        self.registration
            .listeners
            .push(Box::new(move || cache.listen(listener)));
        self
    }

    /// Reconciles the objects of this cache instead of all objects in the operator's scope.
    pub fn objects(mut self, cache: &Handle<C::Object>) -> Self {
        self.registration.objects = cache.clone();
        self
    }

    /// Decides by `matters(old, new)` whether another client's change of the status triggers a reconcile. By default,
    /// any change of the conditions does.
    pub fn predicate(mut self, matters: fn(&C::Object, &C::Object) -> bool) -> Self {
        self.registration.predicate = Some(matters);
        self
    }

    /// Leaves the triggers for the reconciled kind to an index, which must enqueue deleted objects too.
    pub fn triggered_by_index(mut self) -> Self {
        self.registration.predicate = None;
        self
    }

    /// Declares a feature that [`Controller::requirements`] can name. An undeclared feature counts as disabled.
    pub fn feature(mut self, name: &'static str, is_enabled: bool) -> Self {
        self.registration.features.push((name, is_enabled));
        self
    }

    /// Declares a feature without which the controller watches nothing, and shows as `Disabled` in `/readyz?verbose`.
    pub fn enabled_by(mut self, feature: &'static str, is_enabled: bool) -> Self {
        self.registration.is_enabled &= is_enabled;
        self.feature(feature, is_enabled)
    }

    /// Runs the controller only while the API server serves these kinds. They must be in [`Operator::presence`].
    pub fn requires(mut self, kinds: &[ApiKind]) -> Self {
        self.registration.requires.extend(kinds);
        self
    }

    /// Delays each start of the controller until a future from `ready` completes.
    pub fn waits_for<F: Future<Output = ()> + Send + 'static>(
        mut self,
        ready: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self {
        self.registration.waits.push(Arc::new(move || ready().boxed()));
        self
    }

    /// Overrides the operator's number of concurrent reconciles. A higher number suits reconciles that wait for an
    /// external system: status writes keep the operator's number, and owner patches get twice that number.
    pub fn concurrency(mut self, concurrency: u16) -> Self {
        self.registration.concurrency = concurrency;
        self
    }

    /// Reconciles each object again at the latest about `period` after its last reconcile. Default: only after a change.
    pub fn resync(mut self, period: Duration) -> Self {
        self.registration.resync = Some(period);
        self
    }

    /// Sets the time limit for plan, children and effects together. Default: 60 s.
    pub fn timeout(mut self, limit: Duration) -> Self {
        self.registration.timeouts = Timeouts::new(limit);
        self
    }

    /// Writes the status of one object at most once per `interval`, for values that change in bursts.
    pub fn status_interval(mut self, interval: Duration) -> Self {
        self.registration.status_interval = Some(interval);
        self
    }

    /// Forces the status of the objects that `is_forced` selects, if the contract's mode is `Apply`. For a status that
    /// another operator may own on some objects only.
    pub fn force_status_if(mut self, is_forced: fn(&ObjectMeta) -> bool) -> Self {
        self.registration.is_forced = is_forced;
        self
    }

    /// Adopts an object only if `check` agrees. Each attempt then costs one read of the whole object.
    pub fn adopt_if(mut self, check: AdoptionCheck) -> Self {
        self.registration.adoption_check = Some(check);
        self
    }

    /// Applies `configure` if `condition` holds.
    pub fn when(self, condition: bool, configure: impl FnOnce(Self) -> Self) -> Self {
        if condition { configure(self) } else { self }
    }

    fn register(self, contract: StatusContract, build: BuildStack<C>) -> Operator {
        let Self {
            mut operator,
            registration,
            ..
        } = self;
        operator.names.push(C::NAME);
        operator.units.push(Box::new(move |operator| {
            registration.wire(operator, contract, build)
        }));
        operator
    }
}

impl<C: Controller> ControllerBuilder<C> {
    /// Adds the calls to an external system, and their finalizer.
    pub fn effects<E: Effects<C>>(self, effects: E) -> ControllerBuilder<C, Arc<E>> {
        self.shared_effects(Arc::new(effects))
    }

    /// Like [`effects`](Self::effects), for a value that listeners use too.
    pub fn shared_effects<E: Effects<C>>(self, effects: Arc<E>) -> ControllerBuilder<C, Arc<E>> {
        ControllerBuilder {
            operator: self.operator,
            registration: self.registration,
            effects,
        }
    }
}

impl<C: Controller<Done = ()>> ControllerBuilder<C> {
    /// Declares the controller's part of the status, and completes the registration.
    pub fn status(self, contract: StatusContract) -> Operator {
        self.register(contract, Box::new(|parts, _| parts.stack()))
    }
}

impl<C: Controller, E: Effects<C>> ControllerBuilder<C, Arc<E>> {
    /// Declares the controller's part of the status, and completes the registration.
    pub fn status(self, contract: StatusContract) -> Operator {
        // Weak, because the effects can hold the context.
        let (effects, weak) = (Arc::clone(&self.effects), Arc::downgrade(&self.effects));
        self.operator
            .context
            .on_gone::<C>(Arc::new(move |namespace, name| {
                if let Some(effects) = weak.upgrade() {
                    effects.on_gone(namespace, name);
                }
            }));
        self.register(
            contract,
            Box::new(|parts, writer| parts.stack_with(effects, writer)),
        )
    }
}
