//! Registers the two exposure controllers. No decision lives here.

use std::sync::Arc;

use reconcile_kit::{Context, Operator, cache::Origin};

use super::{
    ExposureKind,
    caches::{Caches, on_class, on_cluster, on_grant, on_namespace, status_matters},
    metrics::Exposures,
    pace::AddressPace,
    plan::{Exposer, ExposureController, HttpRouteExposer, IngressExposer},
    status::CONTRACT,
};

/// Registers both controllers. A controller whose flag is off still runs, and names the flag on buckets that need it.
pub fn register(mut operator: Operator, caches: &Caches, ingress: bool, gateway_api: bool) -> Operator {
    let context = operator.context();
    if ingress {
        operator = operator.presence(Origin::Builtin, &[ExposureKind::Ingress.api()]);
    }
    if gateway_api {
        operator = operator.presence(Origin::Crd, &[ExposureKind::HttpRoute.api()]);
    }
    let queues = vec![
        context.queue::<ExposureController<IngressExposer>>(),
        context.queue::<ExposureController<HttpRouteExposer>>(),
    ];
    operator = operator
        .listens(&caches.buckets, Exposures::new(&context.metrics).follow())
        .listens(&caches.buckets, caches.shared.follow(queues));
    operator = register_kind::<IngressExposer>(operator, caches, ingress);
    register_kind::<HttpRouteExposer>(operator, caches, gateway_api)
}

fn register_kind<E: Exposer>(operator: Operator, caches: &Caches, is_enabled: bool) -> Operator {
    let context = operator.context();
    let queue = context.queue::<ExposureController<E>>();
    operator
        .controller(build_controller::<E>(&context, caches, is_enabled))
        .feature(E::FEATURE, is_enabled)
        .predicate(status_matters)
        .when(is_enabled, |c| c.owns_kind(E::KIND.api(), |_, _| true))
        .when(
            E::KIND == ExposureKind::Ingress && caches.watches_classes(),
            |c| c.watches_cache(&caches.classes, on_class(caches, &queue)),
        )
        .watches_cache(&caches.clusters, on_cluster(caches, &queue))
        .watches_cache(&caches.grants, on_grant(caches, &queue))
        .listens(&caches.namespaces, on_namespace(caches, &queue))
        .status(CONTRACT)
}

fn build_controller<E: Exposer>(
    context: &Context,
    caches: &Caches,
    is_enabled: bool,
) -> ExposureController<E> {
    let pace = AddressPace(context.per_object::<ExposureController<E>, _>());
    ExposureController::new(
        Arc::new(caches.clone()),
        is_enabled,
        Arc::new(context.presence.clone()),
        pace,
    )
}
