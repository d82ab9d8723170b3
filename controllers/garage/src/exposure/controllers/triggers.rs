//! Connects a controller to the changes that both kinds follow. No decision lives here.

use std::sync::Arc;

use reconcile_kit::{
    Child, Operator,
    cache::{Change, Listener},
    operator::ControllerBuilder,
    run::WorkQueue,
};

use super::reconcile::{Exposer, ExposureController};
use crate::{
    exposure::{
        ExposureKind,
        decide::{claims::HostClaims, hazards::is_served_now, memory::ExposureMemory},
        ingress::pace::AddressPace,
        observe::{caches::ExposureCaches, live_site::LiveSite, lookup::ExposureFacts},
        site::condition::{find_condition, recorded_kind},
    },
    facts::{
        Bucket, CachedService,
        caches::Caches,
        metadata::{name_of, namespace_of},
        reference::cluster_of,
        triggers::{follow_services, watch_facts},
    },
};

/// Adds a controller with its memory and its shared triggers.
pub(super) fn add_controller<E: Exposer>(
    operator: Operator,
    caches: &Arc<ExposureCaches>,
    is_enabled: bool,
) -> ControllerBuilder<ExposureController<E>> {
    let (context, garage) = (operator.context(), &caches.garage);
    let (queue, claims) = (context.queue::<ExposureController<E>>(), HostClaims::default());
    let on_claim = claims.follow(E::KIND, garage.buckets.clone(), queue.clone());
    let memory = ExposureMemory {
        claims: Some(claims),
        pace: AddressPace(context.per_object::<ExposureController<E>, _>()),
        kept: context.per_object::<ExposureController<E>, _>(),
    };
    let controller =
        ExposureController::<E>::new(caches.clone(), is_enabled, Arc::new(context.presence), memory);
    let builder = operator
        .listens(caches.children(E::KIND), on_claim)
        .listens(
            caches.children(E::KIND),
            controller.ownerless.follow(queue.clone()),
        )
        .controller(controller)
        .predicate(status_matters)
        .listens(
            &garage.buckets,
            on_replacement(E::KIND, caches.clone(), queue.clone()),
        )
        .listens(caches.children(E::KIND.other()), on_former_gone(queue.clone()))
        .when(is_enabled, |c| {
            c.watches_cache(&garage.services, on_service(garage, queue))
        });
    watch_facts(builder, garage)
}

/// Whether a bucket's status changed in a field that the plan reads, or another client changed a field that we wrote.
fn status_matters(old: &Bucket, new: &Bucket) -> bool {
    fn read_fields(bucket: &Bucket) -> impl PartialEq {
        let status = bucket.status.as_ref();
        (
            status.and_then(|status| status.bucket_id.as_ref()),
            status.and_then(|status| status.global_alias.as_ref()),
            status.and_then(|status| status.website_exposure.as_ref()),
            find_condition(bucket),
            bucket.extra.public_url(),
            &bucket.extra.additions().shown_redirects,
            &bucket.extra.additions().proven_class,
        )
    }
    read_fields(old) != read_fields(new)
}

/// Enqueues the buckets whose backend may be a changed Service. A child that is only kept may have any backend.
fn on_service(caches: &Caches, queue: WorkQueue<Bucket>) -> Listener<CachedService> {
    let buckets = caches.buckets.clone();
    follow_services(caches, move |service| {
        queue.push_matching(&buckets.store(), |bucket| {
            let Some(exposure) = &bucket.spec.website_exposure else {
                return false;
            };
            let is_near = [namespace_of(&bucket.metadata), cluster_of(bucket).0].contains(&service.namespace);
            is_near
                && (exposure
                    .backend_ref
                    .as_ref()
                    .is_some_and(|backend| backend.name == service.name)
                    || service.concerns_cluster(cluster_of(bucket))
                    || !is_served_now(bucket))
        });
    })
}

/// Enqueues a bucket for the controller of `kind` once its child is replaced. The controllers write one status, so each takes
/// the other's write for its own echo.
fn on_replacement(
    kind: ExposureKind,
    facts: Arc<dyn ExposureFacts>,
    queue: WorkQueue<Bucket>,
) -> Listener<Bucket> {
    Box::new(move |change| {
        if let Change::Applied { old: Some(old), new } = change
            && recorded_kind(new) == Some(kind.other())
            && is_served_now(new)
            && !is_served_now(old)
            && LiveSite::observe(kind, new, facts.as_ref()).child.is_some()
        {
            queue.push_name(new.metadata.namespace.as_deref(), name_of(&new.metadata));
        }
    })
}

/// Enqueues the owner of a deleted child of the other kind, whose condition may mention that child.
fn on_former_gone(queue: WorkQueue<Bucket>) -> Listener<Child> {
    Box::new(move |change| {
        if let Change::Deleted { old } = change
            && let Some(owner) = old.controller()
        {
            queue.push_name(old.metadata.namespace.as_deref(), &owner.name);
        }
    })
}
