//! Registers the controllers of buckets, keys and clusters, and the watches that they share with exposure. No decision lives here.

use std::sync::Arc;

use reconcile_kit::{
    Context, ErrorClass, Operator, PerObject, ReconcileError,
    cache::{Listener, Origin},
    metrics::Metrics,
    operator::ControllerBuilder,
};
use tokio::sync::Notify;

use crate::{
    admin::AdminHttp,
    admin_access::{Access, HttpAccess},
    bucket::{
        self, BucketController, BucketEffects, KeyCheck, OldAliases, on_alias_move, on_alias_release,
        ownership::Rivals, progress::is_generation_due,
    },
    connect_only::{self, ClusterController, HandleReason, Probe, on_target, outages::follow_outages},
    exposure,
    facts::{
        CachedCluster,
        bucket::Bucket,
        caches::{BUCKETS, CLUSTERS, Caches, GRANTS, KEYS},
        gauge::count_by_reason,
        guards::Guards,
        triggers::{watch_facts, watch_retained},
    },
    key::{
        self, Clock, KeyController, KeyEffects,
        metrics::{KeyMeter, count_keys},
    },
    spec_warnings::warn_of_flaws,
    status_edits::{has_lost_ready, is_edited_in_pause},
};

/// The feature that enables the controllers of buckets and clusters.
pub const FEATURE: &str = "enable-garage-buckets";
/// The feature that enables the controllers of keys and clusters.
pub const KEYS_FEATURE: &str = "enable-garage-keys";

/// The settings of this crate's controllers.
pub struct Options {
    /// `--enable-ingress`
    pub ingress: bool,
    /// `--enable-gateway-api`
    pub gateway_api: bool,
    /// `--enable-garage-buckets`
    pub buckets: bool,
    /// `--enable-garage-keys`
    pub keys: bool,
    /// Replaces the system clock for rotation and expiry.
    pub clock: Option<Clock>,
    /// `--cluster-domain`
    pub cluster_domain: String,
    /// The `--allowed-*` flags.
    pub guards: Guards,
    /// Creates the clients of Garage's Admin API.
    pub access: Arc<dyn Access>,
}

/// Reaches Garage over HTTP. `extra_ca` holds PEM certificates to trust in addition to the system's.
///
/// # Errors
/// The certificates cannot be used.
pub fn connect_by_http(
    context: &Context,
    cluster_domain: &str,
    extra_ca: Option<&[u8]>,
) -> Result<Arc<dyn Access>, ReconcileError> {
    let http = AdminHttp::new(extra_ca)
        .map_err(|error| ReconcileError::new(ErrorClass::Invalid, format!("--extra-ca-file: {error}")))?;
    let (client, leadership) = (context.client.clone(), context.leadership.clone());
    // A call must not wait for the end of a pause, because the search for unanswered creations counts from its start. It is
    // refused without ending the term, and its reconcile is retried.
    let may_write = Arc::new(move || leadership.may_continue() && leadership.is_leader());
    Ok(Arc::new(HttpAccess::new(client, http, cluster_domain, may_write)))
}

/// Registers all controllers. Without its flag, the controller of keys is absent and needs no right.
pub fn register(mut operator: Operator, options: &Options) -> Operator {
    let caches = Caches::new(&operator.context(), &options.cluster_domain).guarded(options.guards.clone());
    operator = register_warnings(operator, &caches, options)
        .presence(Origin::Crd, &[BUCKETS, CLUSTERS, GRANTS])
        .task(follow_namespaces(caches.clone()));
    operator = exposure::controllers::register(operator, &caches, options.ingress, options.gateway_api);
    operator = register_gauges(operator, &caches, options);
    operator = register_buckets(operator, &caches, options);
    if options.keys {
        operator = register_keys(operator.presence(Origin::Crd, &[KEYS]), &caches, options);
    }
    register_clusters(operator, &caches, options)
}

/// The controllers of buckets and clusters name their unknown fields themselves.
fn register_warnings(mut operator: Operator, caches: &Caches, options: &Options) -> Operator {
    let context = operator.context();
    if !options.buckets {
        operator = operator.task(warn_of_flaws(&context, caches.buckets.clone()));
    }
    if !options.buckets && !options.keys {
        operator = operator.task(warn_of_flaws(&context, caches.clusters.clone()));
    }
    operator.task(warn_of_flaws(&context, caches.grants.clone()))
}

/// Counts buckets and clusters only where Routewright writes their condition `Ready`.
fn register_gauges(mut operator: Operator, caches: &Caches, options: &Options) -> Operator {
    let metrics = operator.context().metrics;
    if options.buckets {
        operator = operator
            .listens(&caches.buckets, bucket::metrics::count_buckets(&metrics))
            .listens(&caches.buckets, bucket::metrics::count_full_buckets(&metrics));
    }
    if options.buckets || options.keys {
        operator = operator
            .listens(&caches.clusters, count_clusters(&metrics))
            .listens(&caches.clusters, follow_outages(&metrics));
    }
    operator
}

fn count_clusters(metrics: &Metrics) -> Listener<CachedCluster> {
    let help = "GarageClusters by the reason of their condition Ready";
    count_by_reason(
        metrics,
        "garage_clusters",
        help,
        HandleReason::ALL.map(HandleReason::as_str).into(),
    )
}

/// Registers every metric of this crate without a controller, so that the names can be listed.
pub fn declare_metrics(metrics: &Metrics) {
    drop(exposure::metrics::count_exposures(metrics));
    drop(bucket::metrics::count_buckets(metrics));
    drop(bucket::metrics::count_full_buckets(metrics));
    drop(count_clusters(metrics));
    drop(follow_outages(metrics));
    drop(count_keys(metrics));
    KeyMeter::new(metrics);
}

fn register_keys(operator: Operator, caches: &Caches, options: &Options) -> Operator {
    let context = operator.context();
    let (keys, meter) = (context.cache(), KeyMeter::new(&context.metrics));
    let controller = KeyController::new(&context, caches, &options.cluster_domain);
    let (access, clock) = (options.access.clone(), options.clock.clone());
    let effects = KeyEffects::new(&context, &controller, access, meter.clone(), clock);
    let builder = operator
        .listens(&keys, count_keys(&context.metrics))
        .controller(controller);
    key::triggers::watch_inputs(builder, caches, keys)
        .enabled_by(KEYS_FEATURE, true)
        .effects(effects)
        .status(key::CONTRACT)
}

fn register_buckets(operator: Operator, caches: &Caches, options: &Options) -> Operator {
    let context = operator.context();
    let rivals = Rivals::new(caches, &options.cluster_domain);
    let new_reservations = context.per_object::<BucketController, _>();
    let builder = add_bucket_controller(operator, caches, &rivals, &new_reservations, options);
    let builder = watch_retained(builder, caches);
    let queue = builder.queue();
    watch_facts(watch_aliases(builder, caches), caches)
        .enabled_by(FEATURE, options.buckets)
        .predicate(needs_reconcile)
        .listens(&caches.buckets, rivals.on_bucket(&queue))
        .listens(&caches.clusters, rivals.on_cluster(&queue))
        .effects(BucketEffects::new(
            &context,
            caches,
            options.access.clone(),
            rivals,
            new_reservations,
        ))
        .status(bucket::CONTRACT)
}

fn watch_aliases(
    builder: ControllerBuilder<BucketController>,
    caches: &Caches,
) -> ControllerBuilder<BucketController> {
    let (buckets, queue) = (&caches.buckets, builder.queue());
    builder
        .listens(buckets, on_alias_move(queue.clone()))
        .listens(buckets, on_alias_release(buckets.clone(), queue))
}

fn needs_reconcile(old: &Bucket, new: &Bucket) -> bool {
    has_lost_ready(old, new) || is_edited_in_pause(old, new) || is_generation_due(old, new)
}

fn add_bucket_controller(
    operator: Operator,
    caches: &Caches,
    rivals: &Rivals,
    new_reservations: &PerObject<String>,
    options: &Options,
) -> ControllerBuilder<BucketController> {
    let context = operator.context();
    let keys = options.keys.then(|| KeyCheck::new(&context, caches));
    let old_aliases = OldAliases {
        users: exposure::controllers::view_children(&context, caches),
        buckets: caches.buckets.clone(),
        renames: context.per_object::<BucketController, _>(),
    };
    let controller = BucketController::new(
        caches.clone(),
        rivals.clone(),
        keys.clone(),
        old_aliases,
        new_reservations.clone(),
    );
    KeyCheck::watch_keys(keys.as_ref(), operator.controller(controller))
}

fn register_clusters(operator: Operator, caches: &Caches, options: &Options) -> Operator {
    let controller = ClusterController(Arc::new(caches.clone()));
    let builder = operator.controller(controller);
    let on_target = on_target(&builder);
    let feature = if options.keys { KEYS_FEATURE } else { FEATURE };
    builder
        .enabled_by(feature, options.buckets || options.keys)
        .predicate(has_lost_ready)
        .listens(&caches.clusters, on_target)
        .effects(Probe {
            access: options.access.clone(),
            cluster_domain: options.cluster_domain.clone(),
        })
        .status(connect_only::CONTRACT)
}

/// Watches the labels of namespaces only while a grant or the guard of hostnames needs them.
async fn follow_namespaces(caches: Caches) {
    let changed = Arc::new(Notify::new());
    let notify = Arc::clone(&changed);
    let _listener = caches.grants.listen(Box::new(move |_| notify.notify_one()));
    let mut watch = None;
    loop {
        if caches.wants_namespaces() != watch.is_some() {
            watch = watch.is_none().then(|| caches.namespaces.start());
        }
        changed.notified().await;
    }
}
