//! The watches of Gateway API on Tyk, and the translation of their events into messages. Never touches the model.
//!
//! Only the EndpointSlices of headless Services matter, since every other Service is reached by its name. Kubernetes labels
//! the slices that it creates for them. Slices that a user or another controller manages may lack the label, so they are
//! watched too. GRPCRoutes and sessions reach the Pods of any Service, so their extensions watch all slices.

use std::sync::{Arc, OnceLock};

use k8s_openapi::{
    api::core::v1::Namespace, apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{ResourceExt, core::PartialObjectMeta};
use reconcile_kit::{
    ApiKind,
    cache::{Cached, Change, Handle, Scope, Selector, WatchGuard, WatchHub},
};

use super::{
    cached::{
        self, CLASSES, CONTEXTS, DEFINITIONS, GATEWAYS, GRANTS, Marker, ROUTES, Watched, WatchedClass,
        WatchedConfigMap, WatchedContext, WatchedDefinition, WatchedFilter, WatchedGateway, WatchedGrant,
        WatchedGrpcRoute, WatchedLimitFilter, WatchedListenerSet, WatchedPolicy, WatchedRoute, WatchedSecret,
        WatchedService, WatchedSlice,
    },
    inbox::{Inbox, Message},
};
use crate::{
    Settings,
    installation::extension::Extension,
    objects::{self, Key, Kind, Object},
};

/// Kinds that must be served: while one is not, nothing is concluded from the others.
pub const REQUIRED: [ApiKind; 6] = [CLASSES, GATEWAYS, ROUTES, GRANTS, CONTEXTS, DEFINITIONS];

/// The CRDs whose bundle-version is checked.
const BUNDLE: [ApiKind; 4] = [CLASSES, GATEWAYS, ROUTES, GRANTS];

/// Set by Kubernetes on EndpointSlices of headless Services.
const HEADLESS: &str = "service.kubernetes.io/headless";
/// Selects the slices that Kubernetes does not manage and that [`HEADLESS`] does not select.
const MANUAL: &str =
    "!service.kubernetes.io/headless,endpointslice.kubernetes.io/managed-by!=endpointslice-controller.k8s.io";

/// Annotation of Gateway API's CRDs.
const BUNDLE_VERSION: &str = "gateway.networking.k8s.io/bundle-version";
/// The namespace whose uid identifies the cluster.
const CLUSTER: &str = "kube-system";

/// The watches that feed the model, each with a listener that writes to the inbox.
pub(super) struct Watches {
    /// The kind of each watch of objects; messages refer to a watch by its position.
    pub(super) kinds: Vec<Kind>,
    /// The name of each watched CRD, also by position.
    pub(super) crds: Vec<String>,
    secrets: Handle<WatchedSecret>,
    config_maps: Handle<WatchedConfigMap>,
    inbox: Inbox,
    starters: Vec<Box<dyn Fn() -> WatchGuard + Send + Sync>>,
    /// One for each of `kinds`.
    refreshers: Vec<Box<dyn Fn() + Send + Sync>>,
    listeners: Vec<WatchGuard>,
}

/// Caches of the kinds that controllers write to.
#[derive(Clone, Debug)]
pub struct Caches {
    /// GatewayClasses
    pub classes: Handle<WatchedClass>,
    /// Gateways
    pub gateways: Handle<WatchedGateway>,
    /// ListenerSets; watched only while `listener-sets` is enabled and the kind is served.
    pub listener_sets: Handle<WatchedListenerSet>,
    /// HTTPRoutes
    pub routes: Handle<WatchedRoute>,
    /// GRPCRoutes; watched only while `grpc-routes` is enabled and the kind is served.
    pub grpc_routes: Handle<WatchedGrpcRoute>,
    /// BackendTLSPolicies; watched only while `backend-tls` is enabled and the kind is served.
    pub policies: Handle<WatchedPolicy>,
    /// TykOasApiDefinitions
    pub definitions: Handle<WatchedDefinition>,
    /// AuthenticationFilters; watched only while policies are enabled and the kind is served.
    pub filters: Handle<WatchedFilter>,
    /// LimitFilters; watched on the same terms.
    pub limit_filters: Handle<WatchedLimitFilter>,
    /// OperatorContexts
    pub contexts: Handle<WatchedContext>,
}

impl Caches {
    /// Gets the handles from a hub, without starting the watches.
    pub fn new(hub: &WatchHub) -> Self {
        let (scope, all) = (Scope::All, Selector::default());
        Self {
            classes: hub.typed(&scope, &all),
            gateways: hub.typed(&scope, &all),
            listener_sets: hub.typed(&scope, &all),
            routes: hub.typed(&scope, &all),
            grpc_routes: hub.typed(&scope, &all),
            policies: hub.typed(&scope, &all),
            definitions: hub.typed(&scope, &all),
            filters: hub.typed(&scope, &all),
            limit_filters: hub.typed(&scope, &all),
            contexts: hub.typed(&scope, &all),
        }
    }
}

impl Watches {
    /// Registers the watches in the order in which they start. An empty `cluster` receives the uid of kube-system.
    pub(super) fn new(
        hub: &WatchHub,
        own: &Caches,
        inbox: &Inbox,
        cluster: &Arc<OnceLock<String>>,
        settings: &Settings,
    ) -> Self {
        let extensions = settings.extensions;
        let (scope, all) = (Scope::All, Selector::default());
        let mut watches = Self {
            kinds: Vec::new(),
            crds: Vec::new(),
            secrets: hub.metadata_as(&scope, &all),
            config_maps: hub.metadata_as(&scope, &all),
            inbox: inbox.clone(),
            starters: Vec::new(),
            refreshers: Vec::new(),
            listeners: Vec::new(),
        };
        watches.watch(own.classes.clone());
        watches.watch(own.gateways.clone());
        watches.watch(own.routes.clone());
        watches.watch(own.definitions.clone());
        watches.watch(hub.typed::<WatchedGrant>(&scope, &all));
        watches.watch(own.contexts.clone());
        watches.watch(hub.typed::<WatchedService>(&scope, &all));
        watches.watch(watches.secrets.clone());
        watches.watch(watches.config_maps.clone());
        watches.watch_namespaces(hub.metadata(&scope, &all), Arc::clone(cluster));
        if extensions.reaches_pods() {
            watches.watch(hub.typed::<WatchedSlice>(&scope, &all));
        } else {
            for labels in [HEADLESS, MANUAL] {
                watches.watch(hub.typed::<WatchedSlice>(&scope, &Selector::labels(labels)));
            }
        }
        for kind in BUNDLE {
            watches.watch_crd(hub, format!("{}.{}", kind.plural, kind.group));
        }
        if extensions.has(Extension::ListenerSets) {
            watches.add_optional(own.listener_sets.clone());
        }
        if extensions.has(Extension::GrpcRoutes) {
            watches.add_optional(own.grpc_routes.clone());
        }
        if extensions.has(Extension::BackendTls) {
            watches.add_optional(own.policies.clone());
        }
        if settings.has_policies {
            watches.add_optional(own.filters.clone());
            watches.add_optional(own.limit_filters.clone());
        }
        watches
    }

    /// Listens to a watch without starting it: the controller of an optional kind runs the watch while the kind is served.
    fn add_optional<M: Marker>(&mut self, handle: Handle<Watched<M>>) {
        self.watch(handle);
        self.starters.pop();
    }

    pub(super) fn start(&self) -> Vec<WatchGuard> {
        self.starters.iter().map(|start| start()).collect()
    }

    /// Has a watch list its objects again, and send each one anew.
    pub(super) fn refresh(&self, source: usize) {
        if let Some(refresh) = self.refreshers.get(source) {
            refresh();
        }
    }

    /// Adds a watch of objects, and returns its position.
    fn add_source<K: Cached>(&mut self, kind: Kind, handle: Handle<K>) -> usize {
        self.kinds.push(kind);
        self.refreshers.push(Box::new(move || handle.refresh()));
        self.kinds.len() - 1
    }

    /// Returns the resourceVersion in the watched metadata of a Secret or ConfigMap.
    pub(super) fn content_version(&self, kind: Kind, key: &Key) -> Option<String> {
        let (namespace, name) = (&key.namespace, &key.name);
        match kind {
            Kind::Secret => self.secrets.store().get(namespace, name)?.resource_version(),
            Kind::ConfigMap => self.config_maps.store().get(namespace, name)?.resource_version(),
            _ => None,
        }
    }

    fn listen<K: Cached>(
        &mut self,
        handle: Handle<K>,
        message: impl Fn(&Change<K>) -> Option<Message> + Send + Sync + 'static,
    ) {
        let inbox = self.inbox.clone();
        let listener = handle.listen(Box::new(move |change| {
            if let Some(message) = message(change) {
                inbox.push(message);
            }
        }));
        self.listeners.push(listener);
        self.starters.push(Box::new(move || handle.start()));
    }

    fn watch<M: Marker>(&mut self, handle: Handle<Watched<M>>) {
        let source = self.add_source(M::KIND, handle.clone());
        let contents = cached::is_read_on_demand(M::KIND);
        self.listen(handle, move |change| match change {
            Change::Applied { new, .. } if contents => Some(Message::Announced(M::KIND, new.key())),
            Change::Deleted { old } if contents => Some(Message::Announced(M::KIND, old.key())),
            Change::Applied { old, new } => Some(Message::Seen {
                source,
                key: new.key(),
                content: new.take_content()?,
                // The verdict of a LimitFilter also follows kubectl's annotation, which the cache drops.
                reconcile: M::KIND == Kind::LimitFilter
                    || (cached::has_own_status(M::KIND) && old.as_ref().is_none_or(|old| new.differs(old))),
            }),
            Change::Deleted { old } => Some(Message::Gone(source, old.key())),
            Change::Ready => Some(Message::Ready(source)),
            Change::Stopped => Some(Message::Stopped(source)),
        });
    }

    fn watch_namespaces(
        &mut self,
        handle: Handle<PartialObjectMeta<Namespace>>,
        cluster: Arc<OnceLock<String>>,
    ) {
        let source = self.add_source(Kind::Namespace, handle.clone());
        self.listen(handle, move |change| match change {
            Change::Applied { new, .. } => {
                let name = new.name_any();
                if name == CLUSTER
                    && let Some(uid) = new.uid()
                {
                    cluster.get_or_init(|| uid);
                }
                let mut labels = new.labels().clone();
                labels.insert("kubernetes.io/metadata.name".to_owned(), name.clone());
                let key = Key::cluster(name);
                let mut marks = new.annotations().iter().chain(new.labels());
                let namespace = objects::Namespace {
                    key: key.clone(),
                    labels,
                    has_stray_demand: marks.any(|(name, value)| objects::is_demand(name, value)),
                };
                Some(Message::Seen {
                    source,
                    key,
                    content: Ok(Box::new(Object::Namespace(namespace))),
                    reconcile: false,
                })
            }
            Change::Deleted { old } => Some(Message::Gone(source, Key::cluster(old.name_any()))),
            Change::Ready => Some(Message::Ready(source)),
            Change::Stopped => Some(Message::Stopped(source)),
        });
    }

    fn watch_crd(&mut self, hub: &WatchHub, name: String) {
        // Presence uses the same selector, so both share one watch.
        let selector = Selector::fields(format!("metadata.name={name}"));
        let handle = hub.metadata::<CustomResourceDefinition>(&Scope::All, &selector);
        let at = self.crds.len();
        self.crds.push(name);
        self.listen(handle, move |change| {
            Some(match change {
                Change::Applied { new, .. } => {
                    Message::Crd(at, Some(new.annotations().get(BUNDLE_VERSION).cloned()))
                }
                Change::Deleted { .. } => Message::Crd(at, None),
                Change::Ready => Message::CrdReady(at),
                Change::Stopped => Message::CrdStopped(at),
            })
        });
    }
}
