//! The handle through which controllers ask for verdicts and subscribe to changes. No I/O.

use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
};

use kube::Resource;
use parking_lot::Mutex;
use reconcile_kit::cache::Handle;
use tokio::sync::watch;

use super::{
    cached::{self, Watched},
    confirmations::ServedVerdicts,
    inbox::Inbox,
    readiness::GatedModel,
    refusals::{Refusals, RefusedDocument},
    watches::Caches,
};
use crate::{
    Settings,
    model::Model,
    objects::{AuthenticationFilter, Event, Key, KeyKind, Kind, LimitFilter},
    verdict::{
        Changes, ClassVerdict, Connection, ContextVerdict, DefinitionVerdict, GatewayVerdict,
        ListenerSetVerdict, PolicyVerdict, PortDemand, RouteVerdict, shared::SharedDemand,
    },
};

/// The verdict for an object, if the index can give one.
#[derive(Clone, Debug, PartialEq)]
pub enum Answer<T> {
    /// The object is not found, or this installation does not manage it.
    None,
    /// The verdict depends on this object, which has not been read yet. The caller must not act.
    Pending(Kind, Key),
    /// The current verdict.
    Known(T),
}

/// Callback that receives the objects to reconcile: those that changed, and those whose answer changed or is no longer
/// pending. Runs with no lock held and must return quickly.
pub type ChangeListener = Box<dyn Fn(&Changes) + Send + Sync>;

/// Gives controllers the verdicts of the model. Cheap to clone.
#[derive(Clone)]
pub struct Index(pub(super) Arc<IndexShared>);

pub(super) struct IndexShared {
    pub(super) state: Mutex<GatedModel>,
    listeners: Mutex<Vec<Arc<ChangeListener>>>,
    pub(super) ready: watch::Sender<bool>,
    pub(super) inbox: Inbox,
    /// The caches of those kinds that answers are about; `None` without watches.
    pub(super) caches: Option<Caches>,
    /// Lock this after `state`.
    pub(super) served: Mutex<ServedVerdicts>,
    /// Lock this after `state`.
    refusals: Mutex<Refusals>,
    pub(super) cluster: Arc<OnceLock<String>>,
}

impl Index {
    pub(super) fn new(settings: Settings, cluster: Option<String>, caches: Option<Caches>) -> Self {
        Self(Arc::new(IndexShared {
            state: Mutex::new(GatedModel::new(Model::new(settings))),
            listeners: Mutex::default(),
            ready: watch::Sender::new(false),
            inbox: Inbox::default(),
            caches,
            served: Mutex::default(),
            refusals: Mutex::default(),
            cluster: Arc::new(cluster.map(OnceLock::from).unwrap_or_default()),
        }))
    }

    /// Creates an index from events, without watches: for tests of controllers.
    pub fn from_events(settings: Settings, cluster: &str, events: impl IntoIterator<Item = Event>) -> Self {
        let index = Self::new(settings, Some(cluster.to_owned()), None);
        index.apply_events(events);
        index
    }

    /// Applies more events to an index from [`Index::from_events`].
    pub fn apply_events(&self, events: impl IntoIterator<Item = Event>) {
        self.0.state.lock().apply(events);
        self.publish();
    }

    /// The verdict for a GatewayClass; `None` if it is not found or not ours.
    pub fn class(&self, name: &str) -> Answer<ClassVerdict> {
        let cached = |caches: &Caches| cached_revision(&caches.classes, &Key::cluster(name));
        self.query(Kind::GatewayClass, &Key::cluster(name), cached, |model| {
            model.class(name)
        })
    }

    /// The verdict for a Gateway; `None` if it is not found or its class is not ours.
    pub fn gateway(&self, key: &Key) -> Answer<GatewayVerdict> {
        let cached = |caches: &Caches| cached_revision(&caches.gateways, key);
        self.query(Kind::Gateway, key, cached, |model| model.gateway(key))
    }

    /// Returns the answer for a ListenerSet; `None` if the set is not found or names none of our Gateways.
    pub fn listener_set(&self, key: &Key) -> Answer<ListenerSetVerdict> {
        let cached = |caches: &Caches| cached_revision(&caches.listener_sets, key);
        self.query(Kind::ListenerSet, key, cached, |model| model.listener_set(key))
    }

    /// Returns the answer for a route; `None` if the route is not found or has none of our Gateways as a parent.
    pub fn route(&self, key: &Key) -> Answer<Arc<RouteVerdict>> {
        let cached = |caches: &Caches| cached_route(caches, key);
        self.query(Kind::of_route(key), key, cached, |model| model.share_route(key))
    }

    /// Returns the answer for a BackendTLSPolicy; `None` unless a route of our Gateways uses its Service.
    pub fn policy(&self, key: &Key) -> Answer<PolicyVerdict> {
        let cached = |caches: &Caches| cached_revision(&caches.policies, key);
        self.query(Kind::BackendTlsPolicy, key, cached, |model| model.policy(key))
    }

    /// The verdict for a TykOasApiDefinition; `None` if it is not found or has no targetRefs.
    pub fn definition(&self, key: &Key) -> Answer<DefinitionVerdict> {
        let cached = |caches: &Caches| cached_revision(&caches.definitions, key);
        let mut answer = self.query(Kind::TykOasApiDefinition, key, cached, |model| {
            model.definition(key)
        });
        if let Answer::Known(verdict) = &mut answer {
            let state = self.0.state.lock();
            self.0.refusals.lock().amend(state.model(), key, verdict);
        }
        answer
    }

    /// Returns an AuthenticationFilter as the model has read it.
    pub(crate) fn filter(&self, key: &Key) -> Answer<AuthenticationFilter> {
        let cached = |caches: &Caches| cached_revision(&caches.filters, key);
        self.query(Kind::AuthenticationFilter, key, cached, |model| model.filter(key))
    }

    pub(crate) fn limit_filter(&self, key: &Key) -> Answer<LimitFilter> {
        let cached = |caches: &Caches| cached_revision(&caches.limit_filters, key);
        self.query(Kind::LimitFilter, key, cached, |model| model.limit_filter(key))
    }

    /// Lists one connection to each Tyk that has APIs with a filter.
    pub(crate) fn list_filter_connections(&self, filter: &Key) -> Vec<Arc<Connection>> {
        self.0.state.lock().model().list_filter_connections(filter)
    }

    /// Lists the filters that some routes name.
    pub(crate) fn list_named_filters(&self, routes: &BTreeSet<Key>) -> BTreeSet<Key> {
        let state = self.0.state.lock();
        let named = routes
            .iter()
            .flat_map(|route| state.model().list_named_filters(route));
        named.collect()
    }

    /// Returns the verdict for an OperatorContext; `None` if no GatewayClass names the context.
    pub(crate) fn context(&self, key: &Key) -> Answer<ContextVerdict> {
        let state = self.0.state.lock();
        match state.pending_on(Kind::OperatorContext, key) {
            Some((kind, key)) => Answer::Pending(kind, key),
            None => state.context(key).cloned().map_or(Answer::None, Answer::Known),
        }
    }

    /// Returns the connections of a class and its data planes; none unless the class is accepted.
    pub(crate) fn class_connections(&self, name: &str) -> Vec<Arc<Connection>> {
        self.0.state.lock().model().class_connections(name)
    }

    /// Whether this installation manages a GatewayClass or a Gateway.
    pub(crate) fn is_ours(&self, kind: Kind, key: &Key) -> bool {
        let state = self.0.state.lock();
        match kind {
            Kind::GatewayClass => state.model().class(&key.name).is_some(),
            _ => state.model().gateway(key).is_some(),
        }
    }

    /// Returns the cluster id for owner keys: the flag's value, or the uid of kube-system once that is known.
    pub fn cluster(&self) -> Option<String> {
        self.0.cluster.get().cloned()
    }

    /// Returns the port APIs of a Gateway; `None` if the Gateway is not found or its class is not ours.
    pub(crate) fn ports(&self, key: &Key) -> Answer<PortDemand> {
        let cached = |caches: &Caches| cached_revision(&caches.gateways, key);
        self.query(Kind::Gateway, key, cached, |model| {
            Some(&model.gateway(key)?.ports)
        })
    }

    /// Returns the shared APIs of a Gateway; `None` if the Gateway is not found or its class is not ours.
    pub(crate) fn shared(&self, key: &Key) -> Answer<SharedDemand> {
        let cached = |caches: &Caches| cached_revision(&caches.gateways, key);
        self.query(Kind::Gateway, key, cached, |model| {
            Some(&model.gateway(key)?.shared)
        })
    }

    /// Returns the shared APIs that belong to the present verdicts of the routes, also while the Gateway waits for a read.
    pub(crate) fn peek_shared(&self, key: &Key) -> Option<SharedDemand> {
        Some(self.0.state.lock().model().gateway(key)?.shared.clone())
    }

    /// Whether the cache or the model has this route, of any controller, or the Gateway of this port owner is ours; `None`
    /// until the routes are known.
    pub fn exists(&self, route: &Key) -> Option<bool> {
        if !*self.0.ready.borrow() {
            return None;
        }
        if let Some(gateway) = route.find_gateway() {
            return Some(self.ports(&gateway) != Answer::None);
        }
        let cached = |caches: &Caches| cached_route(caches, route).is_some();
        if self.0.caches.as_ref().is_some_and(cached) {
            return Some(true);
        }
        let state = self.0.state.lock();
        let unread = state.pending_on(Kind::of_route(route), route).is_some();
        let there = state.model().has(Kind::of_route(route), route);
        (there || !unread).then_some(there)
    }

    /// Returns the Tyk connections of our classes.
    pub fn connections(&self) -> Vec<Arc<Connection>> {
        let state = self.0.state.lock();
        state.model().connections().cloned().collect()
    }

    /// Returns the connection through which the routes of a Gateway are served.
    pub(crate) fn gateway_connection(&self, key: &Key) -> Option<Arc<Connection>> {
        self.0.state.lock().model().gateway_connection(key).cloned()
    }

    /// Lists the routes and Gateways that want or keep APIs in a Tyk, and the routes whose verdict waits for an unread
    /// object; `None` until the routes are known.
    pub(crate) fn list_served(&self, connection: &Connection) -> Option<BTreeSet<Key>> {
        if !*self.0.ready.borrow() {
            return None;
        }
        let state = self.0.state.lock();
        let model = state.model();
        let is_there = |other: &Arc<Connection>| other.tyk() == connection.tyk();
        let routes = model.routes().filter(|(key, verdict)| {
            let mut keeping = verdict
                .keep
                .keys()
                .filter_map(|gateway| model.gateway_connection(gateway));
            verdict.apis.iter().any(|api| is_there(&api.connection))
                || keeping.any(is_there)
                || verdict.is_held
                || state.is_blocked(Kind::of_route(key), key)
        });
        let gateways = model.gateways();
        let gateways = gateways.filter(|(key, _)| model.gateway_connection(key).is_some_and(is_there));
        let owners = gateways.flat_map(|(key, verdict)| {
            let may_have_ports =
                verdict.ports.find_served().is_some() || state.is_blocked(Kind::Gateway, key);
            let shared = (!verdict.shared.list_plans().is_empty()).then(|| key.to_shared_owner());
            may_have_ports
                .then(|| key.to_port_owner())
                .into_iter()
                .chain(shared)
        });
        Some(routes.map(|(key, _)| key.clone()).chain(owners).collect())
    }

    /// Whether a GatewayClass of this installation names an OperatorContext now, readable or not.
    pub(crate) fn is_context_in_use(&self, context: &Key) -> bool {
        self.0.state.lock().model().is_context_in_use(context)
    }

    /// Whether this Tyk was the managed data plane of a Gateway that has none now. False while that is not known.
    pub(crate) fn is_plane_gone(&self, context: &Key, tyk: &str) -> bool {
        let is_ready = *self.0.ready.borrow();
        is_ready && self.0.state.lock().model().is_plane_gone(context, tyk)
    }

    /// The Secret that a context names.
    pub(crate) fn secret_of(&self, context: &Key) -> Option<Key> {
        self.0.state.lock().model().secret_of(context)
    }

    /// Reports the Gateways through which a route could not be served; see [`crate::model::Input::Failing`].
    pub(crate) fn report_failing(&self, route: &Key, gateways: BTreeSet<Key>) {
        let changes = self.0.state.lock().fail(route, gateways);
        self.notify_listeners(&changes);
    }

    /// Reports whether Tyk has refused the document of a route's definition.
    pub(crate) fn report_refused(&self, route: &Key, refused: Option<RefusedDocument>) {
        let changes = self.0.refusals.lock().record(route, refused);
        self.notify_listeners(&changes);
    }

    /// Registers a listener for changes.
    pub fn listen(&self, listener: ChangeListener) {
        self.0.listeners.lock().push(Arc::new(listener));
    }

    /// Completes when every cache is synced and every referenced Secret and ConfigMap has been requested.
    pub fn ready(&self) -> impl Future<Output = ()> + Send + 'static {
        let mut ready = self.0.ready.subscribe();
        async move {
            if ready.wait_for(|ready| *ready).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Completes when answers can be given and none is older than the caches were at the call. A new leader waits for this:
    /// an older answer would undo the last leader's writes to Tyk.
    pub(crate) async fn catch_up(&self) {
        if self.0.caches.is_some() {
            self.0.inbox.flush().await;
        }
    }

    pub(super) fn publish(&self) {
        let changes = self.0.state.lock().publish();
        self.0.ready.send_replace(true);
        self.notify_listeners(&changes);
    }

    fn notify_listeners(&self, changes: &Changes) {
        if *changes == Changes::default() {
            return;
        }
        self.0.served.lock().wake(changes);
        let listeners = self.0.listeners.lock().clone();
        listeners.iter().for_each(|listener| listener(changes));
    }

    /// Returns a verdict only if it matches the cached object. If the cache is ahead, the model soon catches up and notifies.
    fn query<T: Clone>(
        &self,
        kind: Kind,
        key: &Key,
        cached: impl Fn(&Caches) -> Option<(String, i64)>,
        answer: impl Fn(&Model) -> Option<&T>,
    ) -> Answer<T> {
        let state = self.0.state.lock();
        if let Some((kind, key)) = state.pending_on(kind, key) {
            return Answer::Pending(kind, key);
        }
        let model = state.model();
        if let Some(caches) = &self.0.caches {
            let cached = cached(caches);
            let cached = cached
                .as_ref()
                .map(|(uid, generation)| (uid.as_str(), *generation));
            if cached != model.revision(kind, key) {
                return Answer::Pending(kind, key.clone());
            }
        }
        answer(model).cloned().map_or(Answer::None, Answer::Known)
    }
}

fn cached_route(caches: &Caches, key: &Key) -> Option<(String, i64)> {
    match key.kind {
        KeyKind::GrpcRoute => cached_revision(&caches.grpc_routes, key),
        _ => cached_revision(&caches.routes, key),
    }
}

/// uid and generation of an object as its cache shows it.
fn cached_revision<M: cached::Marker>(handle: &Handle<Watched<M>>, key: &Key) -> Option<(String, i64)> {
    let store = handle.store();
    let object = if key.namespace.is_empty() {
        store.get_cluster(&key.name)
    } else {
        store.get(&key.namespace, &key.name)
    }?;
    let meta = object.meta();
    Some((
        meta.uid.clone().unwrap_or_default(),
        meta.generation.unwrap_or_default(),
    ))
}
