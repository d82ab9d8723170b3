//! Registers the controllers of Gateway API on Tyk, and connects the index to their queues. No decision lives here.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::FutureExt;
use parking_lot::Mutex;
use reconcile_kit::{
    Context, Controller, Operator,
    cache::{Change, Handle, Listener, Origin, Scope, Selector, hub::Cached},
    operator::ControllerBuilder,
    run::{Unit, WorkQueue},
};

use crate::{
    Settings,
    client::{
        TykError,
        connect::KubeConnector,
        http::{Limits, MayWrite, Pools},
    },
    definition::{self, AcceptedOwner, DefinitionController},
    gateway::{self, GatewayController},
    gatewayclass::{self, ClassController, InUse},
    httproute::{
        Drive, RouteController,
        contexts::KubeContexts,
        places::{InMemory, KubeRecord, Record},
        planner,
    },
    index::{
        Caches, Feeding, Index,
        cached::{DEFINITIONS, WatchedContext, WatchedSecret},
        watches::REQUIRED,
    },
    metrics::TykMeter,
    objects::Key,
    sync::{self, Actors, Contexts, Drifted, Syncing},
};

/// Feature of everything but definitions.
pub const FEATURE: &str = "enable-tyk";
/// Feature of definitions.
pub const DEFINITIONS_FEATURE: &str = "enable-tyk-definitions";
/// Name of the unit that feeds the model.
pub const INDEX: &str = "tyk-index";
/// A Gateway's status is written no more often than this: its counts of routes change in bursts.
const PACE: Duration = Duration::from_millis(500);

/// A reconcile of a route waits for a reload of Tyk nearly all of its time, and those that wait together share one: so
/// many times more of them at once than of others, or a thousand routes would need a thousand sixteenths of reloads. Each
/// holds its documents meanwhile.
const WAITING: u16 = 4;

/// What the operator is started with, as far as Tyk is concerned.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// `--enable-tyk`
    pub enabled: bool,
    /// `--enable-tyk-definitions`
    pub definitions: bool,
    /// `--tyk-controller-name` and `--cluster-domain`
    pub settings: Settings,
    /// `--tyk-cluster-id`
    pub cluster: Option<String>,
    /// The ConfigMap that records where OperatorContexts led; `None`: it is known as long as the process runs.
    pub record: Option<Key>,
}

/// How routes get to Tyk.
pub struct Reach {
    /// The actors.
    pub sync: Arc<dyn Syncing>,
    /// Where contexts lead that no Gateway leads to.
    pub contexts: Arc<dyn Contexts>,
}

/// Makes the way to Tyk for one process, given whom to tell that something drifted.
pub type NewReach = Arc<dyn Fn(&Context, Drifted) -> Reach + Send + Sync>;

/// The way to Tyk by HTTP, with what contexts and Secrets of the cluster say. `extra_ca`: PEM certificates that are trusted
/// besides the system's.
///
/// # Errors
/// The certificates cannot be used.
pub fn by_http(extra_ca: Option<&[u8]>, meter: TykMeter) -> Result<NewReach, TykError> {
    // Connections are shared by everything that is made here.
    let pools = Arc::new(Pools::new(extra_ca, Limits::default())?);
    Ok(Arc::new(move |context: &Context, drifted: Drifted| {
        let lease = context.leadership.clone();
        let may_write = move || lease.may_act();
        reach(
            &context.client,
            Arc::clone(&pools),
            Arc::new(may_write),
            drifted,
            meter.clone(),
        )
    }))
}

/// The way to Tyk of any process that may write while `may_write`.
pub fn reach(
    client: &kube::Client,
    pools: Arc<Pools>,
    may_write: MayWrite,
    drifted: Drifted,
    meter: TykMeter,
) -> Reach {
    let connector = KubeConnector::new(client.clone(), pools, Arc::clone(&may_write), meter.clone());
    let settings = sync::SyncSettings {
        meter,
        ..sync::SyncSettings::default()
    };
    Reach {
        sync: Arc::new(Actors::new(Arc::new(connector), drifted, may_write, settings)),
        contexts: Arc::new(KubeContexts(client.clone())),
    }
}

/// Registers the index and the four controllers. While the flags are off, they send no request.
pub fn register(mut operator: Operator, options: &Options, reach: NewReach) -> Operator {
    let context = operator.context();
    let (settings, cluster) = (options.settings.clone(), options.cluster.clone());
    let (index, feeding, caches) = Index::of_cluster(&context.hub, context.client.clone(), settings, cluster);
    if options.enabled {
        operator = operator.presence(Origin::Crd, &REQUIRED);
    }
    if options.definitions {
        let task = enqueue_definitions_on_presence(context.clone(), caches.clone());
        operator = operator.presence(Origin::Crd, &[DEFINITIONS]).task(task);
    }
    operator = operator.unit(build_index_unit(feeding).enabled(options.enabled));
    let wiring = Wiring {
        context,
        options,
        index,
        caches,
    };
    wiring.connect_queues();
    operator = wiring.register_classes(operator);
    operator = wiring.register_gateways(operator);
    operator = wiring.register_routes(operator, &reach);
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

struct Wiring<'a> {
    context: Context,
    options: &'a Options,
    index: Index,
    caches: Caches,
}

impl Wiring<'_> {
    fn connect_queues(&self) {
        let classes = self.context.queue::<ClassController>();
        let gateways = self.context.queue::<GatewayController>();
        let routes = self.context.queue::<RouteController>();
        let definitions = self.context.queue::<DefinitionController>();
        self.index.listen(Box::new(move |changes| {
            changes
                .classes
                .iter()
                .for_each(|name| classes.push_name(None, name));
            enqueue(&gateways, &changes.gateways);
            enqueue(&routes, &changes.routes);
            enqueue(&definitions, &changes.definitions);
        }));
    }

    /// Adds the settings of a controller that the index triggers.
    fn drive<C: Controller>(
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

    fn register_classes(&self, operator: Operator) -> Operator {
        let builder = operator.controller(ClassController(self.index.clone()));
        self.drive(builder, &self.caches.classes)
            .effects(InUse)
            .status(gatewayclass::CONTRACT)
    }

    fn register_gateways(&self, operator: Operator) -> Operator {
        let builder = operator.controller(GatewayController(self.index.clone()));
        self.drive(builder, &self.caches.gateways)
            .status_interval(PACE)
            .status(gateway::CONTRACT)
    }

    fn register_routes(&self, operator: Operator, reach: &NewReach) -> Operator {
        let (index, hub, all) = (self.index.clone(), &self.context.hub, Selector::default());
        let controller = RouteController::new(Arc::new(index.clone()), self.options.settings.clone());
        let (drive, sync) = self.build_route_effects(reach);
        let on_context = self.enqueue_blocked(&drive, |d, c: &WatchedContext| d.blocked_by_context(&c.key()));
        let on_secret = self.enqueue_blocked(&drive, |d, s: &WatchedSecret| d.blocked_by_secret(&s.key()));
        self.drive(operator.controller(controller), &self.caches.routes)
            .listens(&hub.typed(&Scope::All, &all), on_context)
            .listens(&hub.metadata_as(&Scope::All, &all), on_secret)
            .waits_for(move || sweep_at_start(index.clone(), Arc::clone(&sync)))
            .concurrency(self.context.concurrency().saturating_mul(WAITING))
            .shared_effects(drive)
            .status(planner::CONTRACT)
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
            .effects(AcceptedOwner(self.context.client.clone()))
            .status(definition::CONTRACT)
    }

    fn build_route_effects(&self, reach: &NewReach) -> (Arc<Drive>, Arc<dyn Syncing>) {
        let (context, name) = (&self.context, &self.options.settings.controller_name);
        let queue = context.queue::<RouteController>();
        let Reach { sync, contexts } = reach(context, Arc::new(move |route| enqueue(&queue, [route])));
        sync.ask(Arc::new(planner::Present {
            index: self.index.clone(),
            controller: name.clone(),
        }));
        let record: Arc<dyn Record> = match &self.options.record {
            Some(key) => Arc::new(KubeRecord::new(context.client.clone(), key.clone())),
            None => Arc::new(InMemory::default()),
        };
        let (index, events) = (
            Arc::new(self.index.clone()),
            Arc::new(context.events::<RouteController>()),
        );
        let drive = Arc::new(Drive::new(sync.clone(), contexts, record, index, events, name));
        self.follow_classes(Arc::clone(&drive), Arc::clone(&sync));
        (drive, sync)
    }

    /// A changed class can unblock routes, and can lead to a Tyk that still holds the APIs of deleted routes.
    fn follow_classes(&self, drive: Arc<Drive>, sync: Arc<dyn Syncing>) {
        let (index, queue) = (self.index.clone(), self.context.queue::<RouteController>());
        let swept = Mutex::new(Vec::new());
        self.index.listen(Box::new(move |changes| {
            if changes.classes.is_empty() {
                return;
            }
            enqueue(&queue, &drive.blocked());
            let (current, mut swept) = (index.connections(), swept.lock());
            for connection in current.iter().filter(|one| !swept.contains(*one)) {
                sync.sweep(connection);
            }
            *swept = current;
        }));
    }

    /// Enqueues the routes whose access to Tyk depends on the changed object.
    fn enqueue_blocked<K: Cached>(
        &self,
        drive: &Arc<Drive>,
        find: fn(&Drive, &K) -> BTreeSet<Key>,
    ) -> Listener<K> {
        let (drive, queue) = (Arc::clone(drive), self.context.queue::<RouteController>());
        Box::new(move |change| {
            if let Change::Applied { new, .. } = change {
                enqueue(&queue, &find(&drive, new));
            }
        })
    }
}

fn enqueue<'a, K: reconcile_kit::Object>(queue: &WorkQueue<K>, keys: impl IntoIterator<Item = &'a Key>) {
    for key in keys {
        queue.push_name(Some(&key.namespace), &key.name);
    }
}

/// A Tyk that no route leads to can still hold the APIs of a deleted route.
async fn sweep_at_start(index: Index, sync: Arc<dyn Syncing>) {
    index.catch_up().await;
    for connection in &index.connections() {
        sync.sweep(connection);
    }
}

/// The condition of a definition names the missing CRDs.
async fn enqueue_definitions_on_presence(context: Context, caches: Caches) {
    let (queue, mut changed) = (
        context.queue::<DefinitionController>(),
        context.presence.changed(),
    );
    while changed.changed().await.is_ok() {
        queue.push_all(&caches.definitions.store());
    }
}
