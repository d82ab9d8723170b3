//! Joins Gateway API on Tyk with the framework: what is watched while which APIs are served, which answers wake whom,
//! which layers get which seams. No decision.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use futures::FutureExt;
use reconcile_kit::{
    ApiKind, BoxReconcile, Controller,
    cache::{
        Change, Handle, Listener, Origin, Scope, Selector,
        hub::{Cached, ListenGuard},
    },
    concurrency_limit::ConcurrencyLimit,
    events::KubeEvents,
    owner::KubeOwnerWriter,
    run::{ControllerSpec, WorkQueue, supervisor::Unit, worker::Forget, workqueue::on_change_of_self},
    stack::External,
};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    Settings,
    client::{
        TykError,
        connect::KubeConnector,
        http::{Limits, MayWrite, Pools},
    },
    definition::{self, DefinitionController},
    gateway::{self, GatewayController},
    gatewayclass::{self, ClassController, InUse},
    httproute::{
        Drive, Known, RouteController,
        contexts::KubeContexts,
        markers,
        places::{InMemory, KubeRecord, Record},
        planner,
    },
    index::{
        Caches, Index, WatchedRoute,
        cached::{DEFINITIONS, Marker, Watched, WatchedContext, WatchedSecret},
        watches::REQUIRED,
    },
    metrics::TykMeter,
    objects::Key,
    sync::{self, Actors, Contexts, Drifted, Syncing},
    verdict::Connection,
};
use reconcile_kit::{childless, ground::Ground};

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

/// Kinds whose presence decides when these controllers run. None, and so no request, while the flags are off.
pub fn kinds(options: &Options) -> Vec<(ApiKind, Origin)> {
    let kinds: &[ApiKind] = match (options.enabled, options.definitions) {
        (true, _) => &REQUIRED,
        (false, true) => &[DEFINITIONS],
        (false, false) => &[],
    };
    kinds.iter().map(|kind| (*kind, Origin::Crd)).collect()
}

/// Keeps what the controllers hear through.
pub struct Running {
    _listening: Vec<ListenGuard>,
    _tasks: Vec<AbortOnDropHandle<()>>,
}

/// How routes get to Tyk.
pub struct Reach {
    /// The actors.
    pub sync: Arc<dyn Syncing>,
    /// Where contexts lead that no Gateway leads to.
    pub contexts: Arc<dyn Contexts>,
}

/// Makes the way to Tyk for one process, given whom to tell that something drifted.
pub type NewReach = Arc<dyn Fn(&Ground, Drifted) -> Reach + Send + Sync>;

/// The way to Tyk by HTTP, with what contexts and Secrets of the cluster say. `extra_ca`: PEM certificates that are trusted
/// besides the system's.
///
/// # Errors
/// The certificates cannot be used.
pub fn by_http(extra_ca: Option<&[u8]>, meter: TykMeter) -> Result<NewReach, TykError> {
    // Connections are shared by everything that is made here.
    let pools = Arc::new(Pools::new(extra_ca, Limits::default())?);
    Ok(Arc::new(move |ground: &Ground, drifted: Drifted| {
        let lease = Arc::clone(&ground.lease);
        let may_write = move || lease.held();
        reach(
            &ground.client,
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
    let settings = sync::Settings {
        meter,
        ..sync::Settings::default()
    };
    Reach {
        sync: Arc::new(Actors::new(Arc::new(connector), drifted, may_write, settings)),
        contexts: Arc::new(KubeContexts(client.clone())),
    }
}

/// Puts the controllers under supervision. `reach` is the way to Tyk; tests have another one.
pub fn add(ground: &Ground, options: &Options, reach: NewReach) -> Running {
    let mut running = Running {
        _listening: Vec::new(),
        _tasks: Vec::new(),
    };
    if !options.enabled {
        // Told in /readyz?verbose; nothing is looked at.
        let names = [
            INDEX,
            ClassController::NAME,
            GatewayController::NAME,
            RouteController::NAME,
        ];
        for name in names {
            ground.supervisor.add(off(name, FEATURE));
        }
        if options.definitions {
            let caches = Caches::new(&ground.hub);
            definitions(ground, &caches, None, &mut running);
        } else {
            ground
                .supervisor
                .add(off(DefinitionController::NAME, DEFINITIONS_FEATURE));
        }
        return running;
    }
    let (index, feeding, caches) = Index::of_cluster(
        &ground.hub,
        ground.client.clone(),
        options.settings.clone(),
        options.cluster.clone(),
    );
    let starts = feeding.clone();
    ground.supervisor.add(
        Unit::new(INDEX, move |start| {
            let feeding = feeding.clone();
            async move {
                let stop = start.stop.clone();
                feeding.run(stop, || start.running()).await;
            }
            .boxed()
        })
        .features(&[FEATURE])
        .requires(&REQUIRED)
        // Followers keep the model warm.
        .without_lease()
        .warm(move || starts.start()),
    );

    let triggers = WorkQueue::new(ground.metrics.queue(ClassController::NAME));
    let wake = triggers.clone();
    index.listen(Box::new(move |changes| {
        changes.classes.iter().for_each(|name| wake.push_name(None, name));
    }));
    let external = External {
        effects: Arc::new(InUse),
        finalizer: gatewayclass::FINALIZER.into(),
        // It comes and goes with Gateways: the effects put it on.
        wanted: (|_| false) as fn(&_) -> bool,
        writer: Arc::new(KubeOwnerWriter(ground.client.clone())),
        manager: gatewayclass::CONTRACT.manager,
    };
    let (parts, forget) = childless::parts(
        ground,
        ClassController(index.clone()),
        gatewayclass::CONTRACT,
        None,
    );
    let stack = parts.stack_with(external);
    let unit = unit(
        ground,
        ClassController::NAME,
        &caches.classes,
        triggers,
        stack,
        forget,
        Some(&index),
    );
    ground
        .supervisor
        .add(unit.features(&[FEATURE]).requires(&REQUIRED));

    let triggers = WorkQueue::new(ground.metrics.queue(GatewayController::NAME));
    index.listen(wake_named(&triggers, |changes| &changes.gateways));
    let (parts, forget) = childless::parts(
        ground,
        GatewayController(index.clone()),
        gateway::CONTRACT,
        Some(PACE),
    );
    let unit = self::unit(
        ground,
        GatewayController::NAME,
        &caches.gateways,
        triggers,
        parts.stack(),
        forget,
        Some(&index),
    );
    ground
        .supervisor
        .add(unit.features(&[FEATURE]).requires(&REQUIRED));

    routes(ground, &caches, &index, options, reach, &mut running);

    if options.definitions {
        definitions(ground, &caches, Some(&index), &mut running);
    } else {
        ground
            .supervisor
            .add(off(DefinitionController::NAME, DEFINITIONS_FEATURE));
    }
    running
}

fn routes(
    ground: &Ground,
    caches: &Caches,
    index: &Index,
    options: &Options,
    reach: NewReach,
    running: &mut Running,
) {
    let triggers = WorkQueue::new(ground.metrics.queue(RouteController::NAME));
    index.listen(wake_named(&triggers, |changes| &changes.routes));
    let wake = triggers.clone();
    let drifted: Drifted = Arc::new(move |key| wake.push_name(Some(&key.namespace), &key.name));
    let Reach { sync, contexts } = reach(ground, drifted);
    sync.ask(Arc::new(planner::Present {
        index: index.clone(),
        controller: options.settings.controller_name.clone(),
    }));
    let (swept, sweeping) = (index.clone(), Arc::clone(&sync));
    let known: Arc<dyn Known> = Arc::new(index.clone());
    let events = KubeEvents::new(
        ground.client.clone(),
        planner::CONTRACT.manager,
        ground.pod.clone(),
    );
    let record: Arc<dyn Record> = match &options.record {
        Some(key) => Arc::new(KubeRecord::new(ground.client.clone(), key.clone())),
        None => Arc::new(InMemory::default()),
    };
    let (known_too, events) = (Arc::clone(&known), Arc::new(events));
    let drive = Arc::new(Drive::new(sync, contexts, record, known_too, events));
    // What waits for a way to Tyk waits for one of these.
    let (scope, all) = (Scope::All, Selector::default());
    let contexts = ground.hub.typed::<WatchedContext>(&scope, &all);
    let secrets = ground.hub.metadata_as::<WatchedSecret>(&scope, &all);
    running._listening.extend([
        contexts.listen(wake_blocked(
            &drive,
            &triggers,
            |drive, context: &WatchedContext| drive.blocked_by_context(&context.key()),
        )),
        secrets.listen(wake_blocked(
            &drive,
            &triggers,
            |drive, secret: &WatchedSecret| drive.blocked_by_secret(&secret.key()),
        )),
    ]);
    let (blocked, wake) = (Arc::clone(&drive), triggers.clone());
    let (led, sync) = (swept.clone(), Arc::clone(&sweeping));
    let before: Mutex<Vec<Arc<Connection>>> = Mutex::new(Vec::new());
    index.listen(Box::new(move |changes| {
        if changes.classes.is_empty() {
            return;
        }
        for route in blocked.blocked() {
            wake.push_name(Some(&route.namespace), &route.name);
        }
        // A Tyk may hold APIs of routes that went while no class led to it.
        let now = led.connections();
        let mut before = before.lock().unwrap_or_else(PoisonError::into_inner);
        for connection in now.iter().filter(|one| !before.contains(one)) {
            sync.sweep(connection);
        }
        *before = now;
    }));
    let external = External {
        effects: Arc::clone(&drive),
        finalizer: markers::finalizer(&options.settings.controller_name).into(),
        // It comes with the memory, in one patch: the effects put it on.
        wanted: (|_| false) as fn(&_) -> bool,
        writer: Arc::new(ConcurrencyLimit::new(
            KubeOwnerWriter(ground.client.clone()),
            ground.concurrency,
        )),
        manager: planner::CONTRACT.manager,
    };
    let planner = RouteController::new(known, options.settings.clone());
    let (parts, forget) = childless::parts(ground, planner, planner::CONTRACT, None);
    let forget: Forget = Arc::new(move |namespace: &str, name: &str| {
        forget(namespace, name);
        drive.forget(&Key::new(namespace, name));
    });
    let adjust = move |spec: &mut ControllerSpec<WatchedRoute>| {
        let (index, sync) = (swept.clone(), Arc::clone(&sweeping));
        let begins = async move {
            index.catch_up().await;
            // Also a Tyk that no route leads to may have what a route left there.
            index
                .connections()
                .iter()
                .for_each(|connection| sync.sweep(connection));
        };
        spec.waits = vec![begins.boxed()];
        spec.concurrency = spec.concurrency.saturating_mul(WAITING);
    };
    let warm = caches.routes.clone();
    let (stack, objects) = (parts.stack_with(external), &caches.routes);
    let unit = ground
        .unit(RouteController::NAME, objects, triggers, stack, forget, adjust)
        .warm(move || vec![warm.start()]);
    ground
        .supervisor
        .add(unit.features(&[FEATURE]).requires(&REQUIRED));
}

/// Wakes the routes that wait for a way to Tyk that an object is a part of.
fn wake_blocked<K: Cached>(
    drive: &Arc<Drive>,
    triggers: &WorkQueue<WatchedRoute>,
    waiting: fn(&Drive, &K) -> std::collections::BTreeSet<Key>,
) -> Listener<K> {
    let (drive, triggers) = (Arc::clone(drive), triggers.clone());
    Box::new(move |change| {
        if let Change::Applied { new, .. } = change {
            for route in waiting(&drive, new) {
                triggers.push_name(Some(&route.namespace), &route.name);
            }
        }
    })
}

fn definitions(ground: &Ground, caches: &Caches, index: Option<&Index>, running: &mut Running) {
    let triggers = WorkQueue::new(ground.metrics.queue(DefinitionController::NAME));
    let objects = caches.definitions.clone();
    // What changes while there is no answer is looked at too: then that is what has to be said.
    running
        ._listening
        .push(objects.listen(on_change_of_self(&triggers, |old, new| new.differs(old))));
    if let Some(index) = index {
        index.listen(wake_named(&triggers, |changes| &changes.definitions));
    }
    let (all, wake, mut changed) = (objects.clone(), triggers.clone(), ground.presence.changed());
    running
        ._tasks
        .push(AbortOnDropHandle::new(tokio::spawn(async move {
            while changed.changed().await.is_ok() {
                wake.push_all(&all.store());
            }
        })));
    let planner = DefinitionController {
        client: ground.client.clone(),
        index: index.cloned(),
        presence: ground.presence.clone(),
    };
    let (parts, forget) = childless::parts(ground, planner, definition::CONTRACT, None);
    let unit = unit(
        ground,
        DefinitionController::NAME,
        &objects,
        triggers,
        parts.stack(),
        forget,
        None,
    );
    ground
        .supervisor
        .add(unit.features(&[DEFINITIONS_FEATURE]).requires(&[DEFINITIONS]));
}

/// Wakes the objects that a change names.
pub(super) fn wake_named<M: Marker>(
    triggers: &WorkQueue<Watched<M>>,
    named: fn(&crate::verdict::Changes) -> &std::collections::BTreeSet<Key>,
) -> crate::index::Told {
    let triggers = triggers.clone();
    Box::new(move |changes| {
        for key in named(changes) {
            triggers.push_name(Some(&key.namespace), &key.name);
        }
    })
}

/// A unit that never runs.
fn off(name: &'static str, feature: &'static str) -> Unit {
    Unit::new(name, |_| std::future::ready(()).boxed())
        .features(match feature {
            FEATURE => &[FEATURE],
            _ => &[DEFINITIONS_FEATURE],
        })
        .enabled(false)
}

/// A unit that reconciles what `triggers` name; it starts when the index can answer, if there is one to wait for.
pub(super) fn unit<K: Cached + kube::Resource<DynamicType = ()>>(
    ground: &Ground,
    name: &'static str,
    objects: &Handle<K>,
    triggers: WorkQueue<K>,
    stack: BoxReconcile<K>,
    forget: Forget,
    index: Option<&Index>,
) -> Unit {
    let (warm, index) = (objects.clone(), index.cloned());
    let adjust = move |spec: &mut ControllerSpec<K>| {
        if let Some(index) = &index {
            spec.waits = vec![index.ready().boxed()];
        }
    };
    ground
        .unit(name, objects, triggers, stack, forget, adjust)
        .warm(move || vec![warm.start()])
}
