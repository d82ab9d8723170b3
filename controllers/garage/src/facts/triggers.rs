//! Maps a change of a cluster, grant, namespace or Service to the buckets that it affects. No decision lives here.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Namespace;
use kube::{Resource as _, ResourceExt, core::PartialObjectMeta};
use reconcile_kit::{
    Controller,
    cache::{Change, Listener},
    operator::ControllerBuilder,
};
use routewright_crds::{GarageBucket, GarageCluster};

use super::{
    Bucket, CachedCluster, Facts as _, Grant,
    caches::Caches,
    metadata::{name_of, namespace_of},
    reference::cluster_of,
    service::{CachedService, is_service_of},
};

/// Lets a controller of buckets follow their clusters, the grants, and the labels of namespaces.
pub(crate) fn watch_facts<C: Controller<Object = Bucket>>(
    builder: ControllerBuilder<C>,
    caches: &Caches,
) -> ControllerBuilder<C> {
    let on_cluster = builder.enqueue_affected(is_same_cluster, |cluster, bucket| {
        cluster_of(bucket) == (namespace_of(&cluster.metadata), name_of(&cluster.metadata))
    });
    let on_grant = builder.enqueue_affected(
        |old: &Grant, new| old.spec == new.spec,
        |grant, bucket| is_abroad(bucket) && cluster_of(bucket).0 == namespace_of(&grant.metadata),
    );
    let (buckets, queue) = (caches.buckets.clone(), builder.queue());
    let is_guarded = caches.guards().requires_hostname_labels;
    let on_namespace = move |change: &Change<PartialObjectMeta<Namespace>>| {
        let Some(concerned) = find_relabelled(change) else {
            return;
        };
        let is_there = |bucket: &Bucket| concerned.is_none_or(|name| name == namespace_of(&bucket.metadata));
        queue.push_matching(&buckets.store(), |bucket| {
            (is_guarded || is_abroad(bucket)) && is_there(bucket)
        });
    };
    builder
        .watches_cache(&caches.clusters, on_cluster)
        .watches_cache(&caches.grants, on_grant)
        .listens(&caches.namespaces, Box::new(on_namespace))
}

/// A Service that has appeared, gone or changed its shape.
pub(crate) struct ServiceChange<'a> {
    pub namespace: &'a str,
    pub name: &'a str,
    /// The clusters that name or imply the Service.
    pub clusters: Vec<Arc<CachedCluster>>,
}

impl ServiceChange<'_> {
    pub(crate) fn concerns_cluster(&self, cluster: (&str, &str)) -> bool {
        (self.clusters.iter()).any(|one| cluster == (namespace_of(&one.metadata), name_of(&one.metadata)))
    }
}

pub(crate) fn follow_services(
    caches: &Caches,
    notify: impl Fn(&ServiceChange<'_>) + Send + Sync + 'static,
) -> Listener<CachedService> {
    let (clusters, domain) = (caches.clusters.clone(), caches.cluster_domain().to_owned());
    Box::new(move |change| {
        if let Some(service) = change.find_changed(|old, new| old.shape == new.shape) {
            let (namespace, name) = (namespace_of(service.meta()), name_of(service.meta()));
            let clusters = clusters
                .store()
                .filter(|cluster| is_service_of(cluster, namespace, name, &domain));
            notify(&ServiceChange {
                namespace,
                name,
                clusters,
            });
        }
    })
}

/// Lets a bucket that waits for an adoption follow `status.retainedSites` of its cluster.
pub(crate) fn watch_retained<C: Controller<Object = Bucket>>(
    builder: ControllerBuilder<C>,
    caches: &Caches,
) -> ControllerBuilder<C> {
    let on_retained = builder.enqueue_affected(
        |old: &CachedCluster, new| old.extra.retained == new.extra.retained,
        |cluster, bucket| {
            bucket
                .spec
                .bucket_id
                .as_ref()
                .is_some_and(|id| cluster.extra.retained.find_namespace(id).is_some())
        },
    );
    builder.listens(&caches.clusters, on_retained)
}

/// Returns the namespace whose labels changed, or `Some(None)` if those of any namespace may have changed.
pub(crate) fn find_relabelled(change: &Change<PartialObjectMeta<Namespace>>) -> Option<Option<&str>> {
    match change {
        Change::Applied { old: Some(old), new } if old.labels() == new.labels() => None,
        // The first sight of each is covered by the end of the list.
        Change::Applied { old: None, .. } | Change::Stopped => None,
        Change::Applied { new: changed, .. } | Change::Deleted { old: changed } => {
            Some(Some(name_of(&changed.metadata)))
        }
        Change::Ready => Some(None),
    }
}

/// Whether two versions of a cluster are the same for its buckets and keys.
pub(crate) fn is_same_cluster(old: &CachedCluster, new: &CachedCluster) -> bool {
    let phase = |c: &GarageCluster| c.status.as_ref().and_then(|s| s.phase.clone());
    old.spec == new.spec
        && old.extra.is_https == new.extra.is_https
        && old.metadata.deletion_timestamp == new.metadata.deletion_timestamp
        && old.metadata.uid == new.metadata.uid
        && phase(old) == phase(new)
        && super::restore::has_same_consent(old, new)
}

/// Whether the bucket's cluster lives in another namespace.
fn is_abroad(bucket: &GarageBucket) -> bool {
    cluster_of(bucket).0 != namespace_of(&bucket.metadata)
}
