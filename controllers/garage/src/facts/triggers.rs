//! Maps a change of a cluster, grant or namespace to the buckets that it affects. No decision lives here.

use k8s_openapi::api::core::v1::Namespace;
use kube::{ResourceExt, core::PartialObjectMeta, runtime::reflector::ObjectRef};
use reconcile_kit::{
    cache::{Change, Handle, Listener},
    run::WorkQueue,
};
use routewright_crds::{GarageBucket, GarageCluster, GarageReferenceGrant};

use super::{caches::Caches, reference::cluster_of};

pub(crate) fn enqueue_buckets(
    buckets: &Handle<GarageBucket>,
    queue: &WorkQueue<GarageBucket>,
    is_affected: impl Fn(&GarageBucket) -> bool,
) {
    for bucket in buckets.store().filter(is_affected) {
        queue.push(ObjectRef::from_obj(&*bucket));
    }
}

/// Enqueues the buckets of a cluster that changed in a way that matters.
pub(crate) fn on_cluster(caches: &Caches, queue: &WorkQueue<GarageBucket>) -> Listener<GarageCluster> {
    let (buckets, queue) = (caches.buckets.clone(), queue.clone());
    Box::new(move |change| {
        let cluster = match change {
            Change::Applied { old: Some(old), new } if is_same_for_buckets(old, new) => return,
            Change::Applied { new, .. } => new,
            Change::Deleted { old } => old,
            Change::Ready | Change::Stopped => return,
        };
        let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
        enqueue_buckets(&buckets, &queue, |b| {
            cluster_of(b) == (namespace.as_str(), name.as_str())
        });
    })
}

fn is_same_for_buckets(old: &GarageCluster, new: &GarageCluster) -> bool {
    let phase = |c: &GarageCluster| c.status.as_ref().and_then(|s| s.phase.clone());
    old.spec == new.spec
        && old.metadata.deletion_timestamp == new.metadata.deletion_timestamp
        && old.metadata.uid == new.metadata.uid
        && phase(old) == phase(new)
}

/// Enqueues the buckets of other namespaces whose cluster lives where a grant changed.
pub(crate) fn on_grant(caches: &Caches, queue: &WorkQueue<GarageBucket>) -> Listener<GarageReferenceGrant> {
    let (buckets, queue) = (caches.buckets.clone(), queue.clone());
    Box::new(move |change| {
        let grant = match change {
            Change::Applied { old: Some(old), new } if old.spec == new.spec => return,
            Change::Applied { new, .. } => new,
            Change::Deleted { old } => old,
            Change::Ready | Change::Stopped => return,
        };
        let there = grant.namespace().unwrap_or_default();
        enqueue_buckets(&buckets, &queue, |b| {
            cluster_of(b).0 == there && b.namespace().as_ref() != Some(&there)
        });
    })
}

/// Enqueues the buckets of a namespace whose labels changed, if their cluster lives elsewhere.
pub(crate) fn on_namespace(
    caches: &Caches,
    queue: &WorkQueue<GarageBucket>,
) -> Listener<PartialObjectMeta<Namespace>> {
    let (buckets, queue) = (caches.buckets.clone(), queue.clone());
    Box::new(move |change| {
        let concerned: Option<String> = match change {
            Change::Applied { old: Some(old), new } if old.labels() == new.labels() => return,
            // The first sight of each is covered by the end of the list.
            Change::Applied { old: None, .. } | Change::Stopped => return,
            Change::Applied { new, .. } => Some(new.name_any()),
            Change::Deleted { old } => Some(old.name_any()),
            Change::Ready => None,
        };
        let abroad = |b: &GarageBucket| b.namespace().as_deref() != Some(cluster_of(b).0);
        let here = |b: &GarageBucket| concerned.is_none() || b.namespace() == concerned;
        enqueue_buckets(&buckets, &queue, |b| abroad(b) && here(b));
    })
}
