//! The parts that all controllers of an operator share. Nothing here starts a watch or a task.

use std::{
    any::{Any, TypeId},
    collections::HashMap,
    sync::Arc,
    time::Duration,
};

use kube::{Client, Resource};
use parking_lot::Mutex;

use crate::cache::{Cached, Child, Handle, Presence, Scope, Selector, WatchHub};
use crate::controller::Controller;
use crate::events::KubeEvents;
use crate::kind::ApiKind;
use crate::metrics::Metrics;
use crate::per_object::PerObject;
use crate::run::worker::Forget;
use crate::run::{Leadership, WorkQueue};

/// The settings of the process. [`OperatorBuilder`](super::OperatorBuilder) documents each.
#[derive(Debug)]
pub(super) struct Settings {
    pub name: String,
    pub domain: String,
    pub instance: String,
    pub pod: Option<String>,
    pub scope: Scope,
    pub concurrency: u16,
    pub drain: Duration,
}

/// The parts of one controller that can be requested before its registration.
#[derive(Default)]
pub(super) struct Reserved {
    queue: Option<Box<dyn Any + Send>>,
    states: Arc<Mutex<Vec<Forget>>>,
}

/// The clients, caches and counters that controllers and effects are built from. Cheap to clone.
#[derive(Clone)]
pub struct Context {
    /// The client for reads and writes. It refuses writes while this process does not lead.
    pub client: Client,
    /// The shared watches, for a cache with its own scope or selector.
    pub hub: WatchHub,
    /// The state of the kinds in [`Operator::presence`](super::Operator::presence). Other kinds are `Unknown` here.
    pub presence: Presence,
    /// Ask [`Leadership::may_act`] before each write to an external system.
    pub leadership: Leadership,
    /// The registry behind `/metrics`.
    pub metrics: Metrics,
    pub(super) watch_client: Client,
    pub(super) settings: Arc<Settings>,
    pub(super) reserved: Arc<Mutex<HashMap<TypeId, Reserved>>>,
}

impl Context {
    /// Returns the namespaces that the operator watches.
    pub fn scope(&self) -> &Scope {
        &self.settings.scope
    }

    /// Returns the default number of concurrent reconciles per controller.
    pub fn concurrency(&self) -> u16 {
        self.settings.concurrency
    }

    /// Returns the cache of a kind. It fills once a controller reconciles or
    /// [`watches`](super::ControllerBuilder::watches) the kind.
    pub fn cache<K: Cached + Resource<DynamicType = (), Scope: 'static>>(&self) -> Handle<K> {
        let is_namespaced = TypeId::of::<K::Scope>() != TypeId::of::<kube::core::ClusterResourceScope>();
        let scope = if is_namespaced { self.scope() } else { &Scope::All };
        self.hub.typed(scope, &Selector::default())
    }

    /// Returns the cache of this installation's children of a kind. It fills once a controller
    /// [`owns`](super::ControllerBuilder::owns) the kind.
    pub fn children(&self, kind: ApiKind) -> Handle<Child> {
        let Settings {
            name,
            instance,
            scope,
            ..
        } = self.settings.as_ref();
        let labels = format!("app.kubernetes.io/managed-by={name},app.kubernetes.io/instance={instance}");
        self.hub.children(kind, scope, &Selector::labels(labels))
    }

    /// Returns the work queue of a controller, for triggers from any source.
    pub fn queue<C: Controller>(&self) -> WorkQueue<C::Object> {
        let mut reserved = self.reserved.lock();
        let slot = &mut reserved.entry(TypeId::of::<C>()).or_default().queue;
        let known = slot.as_ref().and_then(|queue| queue.downcast_ref()).cloned();
        known.unwrap_or_else(|| {
            let queue = WorkQueue::new(self.metrics.queue(C::NAME));
            *slot = Some(Box::new(queue.clone()));
            queue
        })
    }

    /// Creates a map for the objects of a controller. A value is dropped when the watch reports its object deleted.
    pub fn per_object<C: Controller, T: Send + 'static>(&self) -> PerObject<T> {
        let state = PerObject::default();
        let shared = state.clone();
        self.on_gone::<C>(Arc::new(move |namespace, name| shared.remove(namespace, name)));
        state
    }

    /// Returns a publisher of events in the name of a controller.
    pub fn events<C: Controller>(&self) -> KubeEvents {
        KubeEvents::new(
            self.client.clone(),
            &self.manager::<C>(),
            self.settings.pod.clone(),
        )
    }

    /// Returns the field manager of a controller's children and owner patches.
    pub(super) fn manager<C: Controller>(&self) -> String {
        format!("{}-{}", self.settings.name, C::NAME)
    }

    pub(super) fn on_gone<C: Controller>(&self, forget: Forget) {
        self.find_states::<C>().lock().push(forget);
    }

    /// Returns the function that drops all state about an object of a controller.
    pub(super) fn build_forget<C: Controller>(&self) -> Forget {
        let states = self.find_states::<C>();
        Arc::new(move |namespace, name| states.lock().iter().for_each(|forget| forget(namespace, name)))
    }

    fn find_states<C: Controller>(&self) -> Arc<Mutex<Vec<Forget>>> {
        let mut reserved = self.reserved.lock();
        Arc::clone(&reserved.entry(TypeId::of::<C>()).or_default().states)
    }
}
