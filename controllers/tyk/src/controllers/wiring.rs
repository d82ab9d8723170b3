//! Registers the controllers of Gateway API on Tyk, and connects the index to their queues. No decision lives here.

use std::{sync::Arc, time::Duration};

use futures::FutureExt;
use parking_lot::Mutex;
use reconcile_kit::{
    ApiKind, Context, Controller, Operator,
    cache::{ApiState, Cached, Change, Handle, Listener, Origin, Scope, Selector},
    operator::ControllerBuilder,
    run::{Unit, WorkQueue, workqueue},
};

use super::{
    access::{AccessPlaces, AccessWiring, PolicyBoard},
    authentication_filter::{self, FilterController, FilterEffects},
    backend_tls::{self, PolicyController},
    certificate_gauge::CertificateGauge,
    connectivity::{self, ConnectionHealth, ContextController, ContextEffects, InstalledSchema},
    definition::{self, AcceptedOwner, DefinitionController},
    gateway::{self, GatewayController},
    gatewayclass::{self, ClassController, InUseFinalizer},
    handover::record_lost,
    handshakes::Handshakes,
    httproute::{self, RouteController, RouteEffects, RouteKind},
    indexed_routes::IndexedRoutes,
    key_sets::KeySetChecker,
    limit_filter::{self, LimitFilterController},
    listenerset::{self, ListenerSetController},
    managed::{self, ManagedController, PlaneGauge},
    memory_gauge::MemoryGauge,
    ports::{self, PortController, PortEffects},
    route_queues::RouteQueues,
    status_gauges::StatusGauges,
    tyk_access::{NewReach, Reach},
    tyk_finder::TykFinder,
    vitals::{Vitals, VitalsMonitor},
};
use crate::{
    Settings,
    contexts::{open_record, with_managed_planes},
    index::{
        Answer, Caches, Feeding, Index, Watched,
        cached::{
            DEFINITIONS, FILTERS, GrpcMarker, LIMIT_FILTERS, Marker, PolicyMarker, SetMarker, WatchedContext,
            WatchedSecret,
        },
        watches::REQUIRED,
    },
    installation::extension::Extension,
    objects::{Key, Kind},
    sync::Fleets,
};

/// Feature of everything but definitions.
pub const FEATURE: &str = "enable-tyk";
/// Feature of definitions.
pub const DEFINITIONS_FEATURE: &str = "enable-tyk-definitions";
/// Name of the unit that feeds the model.
pub const INDEX: &str = "tyk-index";
/// A Gateway's status is written no more often than this: its counts of routes change in bursts.
const GATEWAY_STATUS_INTERVAL: Duration = Duration::from_millis(500);

/// A route's reconcile mostly waits for a reload of Tyk, and concurrent reconciles share one reload. More of them need
/// fewer reloads.
const ROUTE_CONCURRENCY_FACTOR: u16 = 4;

/// The flags that concern Tyk.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// `--enable-tyk`
    pub enabled: bool,
    /// `--enable-tyk-definitions`
    pub definitions: bool,
    /// `--enable-tyk-sessions`
    pub sessions: bool,
    /// `--tyk-controller-name` and `--cluster-domain`
    pub settings: Settings,
    /// `--tyk-cluster-id`
    pub cluster: Option<String>,
    /// The ConfigMap that records where OperatorContexts led. `None` keeps the record in memory. Its namespace is
    /// the operator's, to which managed data planes open their API.
    pub record: Option<Key>,
    /// The defaults of managed data planes.
    pub planes: managed::PlaneDefaults,
    /// The time between two checks of each Tyk and its Redis; `None` checks nothing.
    pub vitals_interval: Option<Duration>,
}

/// Registers the index and the controllers. While the flags are off, they send no request.
pub fn register(mut operator: Operator, options: &Options, reach: NewReach) -> Operator {
    let context = operator.context();
    let (settings, cluster) = (options.settings.clone(), options.cluster.clone());
    let (index, feeding, caches) = Index::of_cluster(&context.hub, context.client.clone(), settings, cluster);
    if options.enabled {
        operator = operator.presence(Origin::Crd, &REQUIRED);
    }
    if options.definitions {
        operator = operator.presence(Origin::Crd, &[DEFINITIONS]);
    }
    operator = operator.unit(build_index_unit(feeding).enabled(options.enabled));
    let has = |extension| options.enabled && options.settings.extensions.has(extension);
    let has_policies = options.enabled && options.settings.has_policies;
    let wiring = Wiring {
        routes: RouteQueues::new(&context, has(Extension::GrpcRoutes), has_policies),
        board: has_policies.then(|| PolicyBoard::new(&context, &index, &options.settings.controller_name)),
        gauges: StatusGauges::new(&context.metrics),
        health: ConnectionHealth::default(),
        handshakes: connect_handshakes(&context, &index, has(Extension::ListenerSets)),
        context,
        options,
        index,
        caches,
    };
    wiring.connect_queues();
    let (effects, places) = wiring.build_route_effects(&reach);
    let sync = Arc::clone(&places.sync);
    operator = wiring.register_classes(operator, &sync);
    operator = wiring.register_gateways(operator, &sync);
    operator = wiring.register_ports(operator, &sync);
    if has(Extension::ListenerSets) {
        operator = wiring.register_listener_sets(operator);
    }
    if has(Extension::BackendTls) {
        operator = wiring.register_policies(operator);
    }
    if options.enabled && options.settings.manages_data_planes {
        operator = wiring.register_data_planes(operator);
    }
    operator = wiring.register_contexts(operator, Arc::clone(&sync));
    if has(Extension::GrpcRoutes) {
        operator = wiring.register_grpc_routes(operator, &effects);
    }
    if let Some(board) = &wiring.board {
        let access = AccessWiring {
            places: &places,
            board,
            has_sessions: options.sessions,
        };
        let routes = wiring.routes.clone();
        let on_policy = routes.follow_policies(&wiring.caches);
        operator = access.register(operator, on_policy, move |changed| routes.enqueue(changed));
        operator = wiring.register_filters(operator, sync);
        operator = wiring.register_limit_filters(operator);
    }
    operator = wiring.register_http_routes(operator, effects, places);
    wiring.register_definitions(operator)
}

/// Followers run the index too, so that a new leader starts with a complete model.
fn build_index_unit(feeding: Feeding) -> Unit {
    let watches = feeding.clone();
    let unit = Unit::new(INDEX, move |start| {
        let feeding = feeding.clone();
        async move { feeding.run(start.stop.clone(), || start.running()).await }.boxed()
    });
    unit.features(&[FEATURE])
        .requires(&REQUIRED)
        .without_lease()
        .warm(move || watches.start())
}

/// Tyk's answers about certificates trigger the status of a Gateway and of its ListenerSets.
fn connect_handshakes(context: &Context, index: &Index, has_sets: bool) -> Handshakes {
    let gateways = context.queue::<GatewayController>();
    let sets = has_sets.then(|| context.queue::<ListenerSetController>());
    let index = index.clone();
    Handshakes::new(move |gateway| {
        enqueue(&gateways, [gateway]);
        if let (Some(sets), Answer::Known(verdict)) = (&sets, index.gateway(gateway)) {
            enqueue(sets, verdict.listener_sets.iter().map(|set| &set.key));
        }
    })
}

struct Wiring<'a> {
    context: Context,
    options: &'a Options,
    index: Index,
    caches: Caches,
    routes: RouteQueues,
    /// `None` without SecurityPolicies.
    board: Option<PolicyBoard>,
    gauges: StatusGauges,
    health: ConnectionHealth,
    handshakes: Handshakes,
}

impl Wiring<'_> {
    fn connect_queues(&self) {
        let classes = self.context.queue::<ClassController>();
        let gateways = self.context.queue::<GatewayController>();
        let ports = self.context.queue::<PortController>();
        let routes = self.routes.clone();
        let definitions = self.context.queue::<DefinitionController>();
        self.index
            .listen(self.gauges.follow_index(self.index.clone(), self.caches.clone()));
        let certificates = CertificateGauge::new(&self.context.metrics);
        self.index
            .listen(certificates.follow_index(self.index.clone(), self.caches.clone()));
        self.index
            .listen(MemoryGauge::new(&self.context.metrics).follow_index(self.index.clone()));
        self.index.listen(Box::new(move |changes| {
            changes
                .classes
                .iter()
                .for_each(|name| classes.push_name(None, name));
            enqueue(&gateways, &changes.gateways);
            enqueue(&ports, &changes.gateways);
            routes.enqueue(&changes.routes);
            enqueue(&definitions, &changes.definitions);
        }));
    }

    /// Adds the settings of a controller that the index triggers.
    fn attach_to_index<C: Controller>(
        &self,
        builder: ControllerBuilder<C>,
        objects: &Handle<C::Object>,
    ) -> ControllerBuilder<C> {
        let index = self.index.clone();
        builder
            .enabled_by(FEATURE, self.options.enabled)
            .requires(&REQUIRED)
            .objects(objects)
            .triggered_by_index()
            .waits_for(move || index.ready().boxed())
    }

    fn register_classes(&self, operator: Operator, sync: &Arc<Fleets>) -> Operator {
        let builder = operator.controller(ClassController {
            index: self.index.clone(),
            health: self.health.clone(),
            sync: Arc::clone(sync),
        });
        self.attach_to_index(builder, &self.caches.classes)
            .effects(InUseFinalizer)
            .status(gatewayclass::CONTRACT)
    }

    fn register_contexts(&self, operator: Operator, sync: Arc<Fleets>) -> Operator {
        let (effects, health) = (self.build_context_effects(sync), self.health.clone());
        let builder = operator.controller(ContextController(self.index.clone()));
        let builder = self.attach_to_index(builder, &self.caches.contexts);
        let on_crd = builder.enqueue_affected(|_, _| false, |_, _| true);
        // The index names only the contexts whose verdict changes, and each generation needs its status.
        builder
            .predicate(|_, _| false)
            .listens(&effects.schema.crd, on_crd)
            .waits_for(move || clear_health(&health))
            .effects(effects)
            .status(connectivity::CONTRACT)
    }

    /// Connects the probes: the index and sync trigger them, and they trigger the classes.
    fn build_context_effects(&self, sync: Arc<Fleets>) -> ContextEffects {
        let [changed, doubted] = std::array::from_fn(|_| self.context.queue::<ContextController>());
        self.index
            .listen(Box::new(move |changes| enqueue(&changed, &changes.contexts)));
        let health = self.health.clone();
        sync.listen_to_links(Box::new(move |link, is_up| {
            enqueue(&doubted, &health.record_hint(link, is_up))
        }));
        let (queue, classes) = (
            self.context.queue::<ClassController>(),
            self.caches.classes.clone(),
        );
        ContextEffects {
            sync,
            health: self.health.clone(),
            schema: InstalledSchema::new(&self.context),
            enqueue_classes: Box::new(move || queue.push_all(&classes.store())),
        }
    }

    fn register_gateways(&self, mut operator: Operator, sync: &Arc<Fleets>) -> Operator {
        let vitals = Vitals::new(&self.context.metrics);
        if let Some(interval) = self.options.vitals_interval.filter(|_| self.options.enabled) {
            let monitor = VitalsMonitor::new(&vitals, &self.index, &self.caches, sync);
            let queue = self.context.queue::<GatewayController>();
            operator = operator.task(monitor.run(interval, move |gateway| enqueue(&queue, [gateway])));
        }
        let builder = operator.controller(GatewayController {
            index: self.index.clone(),
            sync: Arc::clone(sync),
            handshakes: self.handshakes.clone(),
            vitals,
        });
        self.attach_to_index(builder, &self.caches.gateways)
            .status_interval(GATEWAY_STATUS_INTERVAL)
            .status(gateway::CONTRACT)
    }

    fn register_ports(&self, operator: Operator, sync: &Arc<Fleets>) -> Operator {
        let (index, name) = (self.index.clone(), self.options.settings.controller_name.clone());
        let effects = PortEffects::new(index.clone(), Arc::clone(sync), self.handshakes.clone(), name);
        self.attach_to_index(
            operator.controller(PortController(index.clone())),
            &self.caches.gateways,
        )
        .waits_for(move || {
            let index = index.clone();
            async move { index.catch_up().await }
        })
        .effects(effects)
        .status(ports::CONTRACT)
    }

    /// Follows the presence of an optional kind: without its CRD its controller waits, and the others run.
    fn follow_optional<M: Marker>(&self, operator: Operator) -> Operator {
        operator.presence(Origin::Crd, &[M::API]).task(report_served(
            M::API,
            M::KIND,
            self.context.clone(),
            self.index.clone(),
        ))
    }

    fn register_listener_sets(&self, operator: Operator) -> Operator {
        let queue = self.context.queue::<ListenerSetController>();
        self.index
            .listen(Box::new(move |changes| enqueue(&queue, &changes.listener_sets)));
        let operator = self.follow_optional::<SetMarker>(operator);
        let builder = operator.controller(ListenerSetController(self.index.clone(), self.handshakes.clone()));
        self.attach_to_index(builder, &self.caches.listener_sets)
            .status_interval(GATEWAY_STATUS_INTERVAL)
            .status(listenerset::CONTRACT)
    }

    fn register_policies(&self, operator: Operator) -> Operator {
        let queue = self.context.queue::<PolicyController>();
        self.index
            .listen(Box::new(move |changes| enqueue(&queue, &changes.policies)));
        let operator = self.follow_optional::<PolicyMarker>(operator);
        let builder = operator.controller(PolicyController {
            index: self.index.clone(),
            controller_name: self.options.settings.controller_name.clone(),
        });
        self.attach_to_index(builder, &self.caches.policies)
            .status(backend_tls::CONTRACT)
    }

    fn register_filters(&self, operator: Operator, sync: Arc<Fleets>) -> Operator {
        let (queue, filters) = (self.context.queue::<FilterController>(), &self.caches.filters);
        let index = self.index.clone();
        self.index.listen(Box::new(move |changes| {
            enqueue(
                &queue,
                changes.filters.union(&index.list_named_filters(&changes.routes)),
            );
        }));
        let effects = FilterEffects {
            index: self.index.clone(),
            checker: KeySetChecker::new(sync),
        };
        let report =
            authentication_filter::report_readable(self.context.clone(), filters.clone(), self.index.clone());
        let operator = operator.presence(Origin::Crd, &[FILTERS]).task(report);
        self.attach_to_index(operator.controller(FilterController(self.index.clone())), filters)
            .effects(effects)
            .status(authentication_filter::CONTRACT)
    }

    fn register_limit_filters(&self, operator: Operator) -> Operator {
        let (index, filters) = (&self.index, &self.caches.limit_filters);
        let queue = self.context.queue::<LimitFilterController>();
        index.listen(Box::new(move |changes| enqueue(&queue, &changes.limit_filters)));
        let report =
            authentication_filter::report_readable(self.context.clone(), filters.clone(), index.clone());
        let operator = operator.presence(Origin::Crd, &[LIMIT_FILTERS]).task(report);
        self.attach_to_index(operator.controller(LimitFilterController(index.clone())), filters)
            .status(limit_filter::CONTRACT)
    }

    fn register_data_planes(&self, operator: Operator) -> Operator {
        let gateways = self.caches.gateways.clone();
        PlaneGauge::new(&self.context.metrics).observe(&self.context, self.index.clone(), gateways);
        let queue = self.context.queue::<ManagedController>();
        let pods = managed::watch_pods(&self.context);
        let on_pod = workqueue::map(&queue, managed::find_gateway);
        self.index
            .listen(Box::new(move |changes| enqueue(&queue, &changes.gateways)));
        let namespace = self.options.record.as_ref().map(|key| key.namespace.clone());
        let controller = ManagedController::new(
            &self.context,
            self.index.clone(),
            namespace,
            self.options.planes.clone(),
        );
        let builder = self.attach_to_index(operator.controller(controller), &self.caches.gateways);
        let kinds = managed::OWNED.into_iter();
        let owning = kinds.fold(builder, |all, kind| all.owns_kind(kind, |_, _| true));
        owning.watches_cache(&pods, on_pod).status(managed::CONTRACT)
    }

    /// Begins the controller of one kind of route.
    fn describe_routes<M: RouteKind>(
        &self,
        operator: Operator,
        routes: &Handle<Watched<M>>,
    ) -> ControllerBuilder<RouteController<M>> {
        let settings = &self.options.settings;
        let controller =
            RouteController::new(self.index.clone(), settings.clone()).with_policies(self.board.clone());
        let count = self.gauges.follow_routes(settings.controller_name.clone());
        self.attach_to_index(operator.controller(controller), routes)
            .listens(routes, count)
            .concurrency(
                self.context
                    .concurrency()
                    .saturating_mul(ROUTE_CONCURRENCY_FACTOR),
            )
    }

    /// This controller runs whenever the index does, so it begins the term of the sync for both kinds.
    fn register_http_routes(
        &self,
        operator: Operator,
        effects: Arc<RouteEffects>,
        places: AccessPlaces,
    ) -> Operator {
        let queues = self.routes.clone();
        let caches = self.caches.clone();
        let operator = operator.task(record_lost(
            Arc::clone(&places.sync),
            Arc::clone(&places.finder.record),
        ));
        let builder = self.describe_routes(operator, &self.caches.routes);
        self.watch_contexts(builder, &effects)
            .waits_for(move || begin_term(places.clone(), queues.clone(), caches.clone()))
            .shared_effects(effects)
            .status(httproute::CONTRACT)
    }

    fn register_grpc_routes(&self, operator: Operator, effects: &Arc<RouteEffects>) -> Operator {
        let (operator, index) = (self.follow_optional::<GrpcMarker>(operator), self.index.clone());
        self.describe_routes(operator, &self.caches.grpc_routes)
            .waits_for(move || {
                let index = index.clone();
                async move { index.catch_up().await }
            })
            .shared_effects(Arc::clone(effects))
            .status(httproute::CONTRACT)
    }

    fn register_definitions(&self, operator: Operator) -> Operator {
        operator
            .controller(DefinitionController {
                index: self.options.enabled.then(|| self.index.clone()),
                presence: self.context.presence.clone(),
            })
            .enabled_by(DEFINITIONS_FEATURE, self.options.definitions)
            .objects(&self.caches.definitions)
            .predicate(|old, new| new.differs(old))
            .watches_presence(&REQUIRED)
            .effects(AcceptedOwner(self.context.client.clone()))
            .status(definition::CONTRACT)
    }

    fn build_route_effects(&self, reach: &NewReach) -> (Arc<RouteEffects>, AccessPlaces) {
        let (context, name) = (&self.context, &self.options.settings.controller_name);
        let routes = self.routes.clone();
        let Reach { sync, contexts } = reach(context, Arc::new(move |route| routes.enqueue([route])));
        sync.set_routes(Arc::new(IndexedRoutes {
            index: self.index.clone(),
            controller: name.clone(),
            board: self.board.clone(),
        }));
        let (classes, gateways) = (
            context.queue::<ClassController>(),
            context.queue::<GatewayController>(),
        );
        let caches = self.caches.clone();
        sync.listen_to_reports(Box::new(move || {
            classes.push_all(&caches.classes.store());
            gateways.push_all(&caches.gateways.store());
        }));
        let record = open_record(&context.client, self.options.record.clone());
        let record = with_managed_planes(record, self.options.settings.manages_data_planes);
        let events = Arc::new(context.events::<RouteController>());
        let places = AccessPlaces {
            index: self.index.clone(),
            sync: sync.clone(),
            finder: Arc::new(TykFinder::new(
                self.index.clone(),
                sync.clone(),
                contexts.clone(),
                record.clone(),
            )),
            controller: name.clone(),
        };
        let effects = RouteEffects::new(sync.clone(), contexts, record, self.index.clone(), events, name);
        let effects = Arc::new(
            effects
                .with_handshakes(self.handshakes.clone())
                .with_policies(self.board.clone()),
        );
        if self.options.enabled {
            self.follow_classes(Arc::clone(&effects), Arc::clone(&sync));
        }
        (effects, places)
    }

    /// A changed class can unblock routes, and can lead to a Tyk that still holds the APIs of deleted routes.
    /// A Tyk without routes needs its marker, so every new connection is announced.
    fn follow_classes(&self, effects: Arc<RouteEffects>, sync: Arc<Fleets>) {
        let (index, routes) = (self.index.clone(), self.routes.clone());
        let swept = Mutex::new(Vec::new());
        self.index.listen(Box::new(move |changes| {
            if !changes.classes.is_empty() {
                routes.enqueue(&effects.unblock_routes(|_| true));
            } else if changes.contexts.is_empty() && changes.gateways.is_empty() {
                return;
            }
            let (current, mut swept) = (index.connections(), swept.lock());
            for connection in current.iter().filter(|one| !swept.contains(*one)) {
                sync.sweep(connection);
            }
            *swept = current;
        }));
    }

    /// A changed OperatorContext or Secret can unblock routes.
    fn watch_contexts(
        &self,
        builder: ControllerBuilder<RouteController>,
        effects: &Arc<RouteEffects>,
    ) -> ControllerBuilder<RouteController> {
        let (hub, all) = (&self.context.hub, Selector::default());
        let on_context = self.enqueue_blocked(effects, |_, new: &WatchedContext, key| new.key() == *key);
        let on_secret = self.enqueue_blocked(effects, |index, new: &WatchedSecret, key| {
            index.secret_of(key) == Some(new.key())
        });
        builder
            .listens(&hub.typed(&Scope::All, &all), on_context)
            .listens(&hub.metadata_as(&Scope::All, &all), on_secret)
    }

    /// Enqueues the routes that wait for a context which the changed object `affects`.
    fn enqueue_blocked<K: Cached>(
        &self,
        effects: &Arc<RouteEffects>,
        affects: fn(&Index, &K, &Key) -> bool,
    ) -> Listener<K> {
        let (effects, routes) = (Arc::clone(effects), self.routes.clone());
        let index = self.index.clone();
        Box::new(move |change| {
            if let Change::Applied { new, .. } = change {
                routes.enqueue(&effects.unblock_routes(|key| affects(&index, new, key)));
            }
        })
    }
}

fn enqueue<'a, K: reconcile_kit::Object>(queue: &WorkQueue<K>, keys: impl IntoIterator<Item = &'a Key>) {
    for key in keys {
        queue.push_name(Some(&key.namespace), &key.name);
    }
}

/// Runs before each start of the route controller. A Tyk that no route leads to can still hold the APIs of a deleted route.
async fn begin_term(places: AccessPlaces, queues: RouteQueues, caches: Caches) {
    let AccessPlaces {
        index, sync, finder, ..
    } = places;
    let record = Arc::clone(&finder.record);
    sync.begin_term();
    index.forget_confirmed();
    // Their controllers may have started first, and the new term knows nothing of those jobs.
    queues.enqueue_other_kinds(&caches);
    let handover = record.read_handover().await;
    sync.recall_deleted(handover.deleted);
    sync.recall_lost(handover.lost);
    index.catch_up().await;
    for connection in &index.connections() {
        sync.sweep(connection);
    }
}

/// Without this report the index would wait for a list that never comes.
async fn report_served(api: ApiKind, kind: Kind, context: Context, index: Index) {
    let mut changed = context.presence.changed();
    loop {
        match context.presence.get(&api) {
            ApiState::Unknown => {}
            state => index.report_served(kind, state == ApiState::Served),
        }
        if changed.changed().await.is_err() {
            return;
        }
    }
}

fn clear_health(health: &ConnectionHealth) -> std::future::Ready<()> {
    health.clear();
    std::future::ready(())
}
