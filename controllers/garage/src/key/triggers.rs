//! Maps a change of a cluster, bucket, grant, namespace or Secret to the keys that it affects. No decision lives here.

use k8s_openapi::api::core::v1::Secret;
use reconcile_kit::{cache::Handle, operator::ControllerBuilder};
use routewright_crds::{GarageBucket, GarageKey, GarageReferenceGrant};

use super::{buckets::resolve_reference, controller::KeyController, record::KeyRecord};
use crate::facts::{
    caches::Caches,
    reference::{cluster_of_key, name_of, namespace_of},
    triggers::{find_relabelled, is_same_cluster},
};

/// Lets the controller of keys follow everything that its plan reads.
pub(crate) fn watch_inputs(
    builder: ControllerBuilder<KeyController>,
    caches: &Caches,
    keys: Handle<GarageKey>,
) -> ControllerBuilder<KeyController> {
    let on_cluster = builder.enqueue_affected(is_same_cluster, |cluster, key| {
        cluster_of_key(key) == (namespace_of(&cluster.metadata), name_of(&cluster.metadata))
    });
    let on_bucket = builder.enqueue_affected(is_same_bucket, |bucket, key| {
        list_buckets(key).any(|named| named == (namespace_of(&bucket.metadata), name_of(&bucket.metadata)))
    });
    let on_grant = builder.enqueue_affected(
        |old: &GarageReferenceGrant, new| old.spec == new.spec,
        |grant, key| list_foreign_namespaces(key).any(|namespace| namespace == namespace_of(&grant.metadata)),
    );
    let queue = builder.queue();
    let on_namespace = move |change: &_| {
        if let Some(concerned) = find_relabelled(change) {
            queue.push_matching(&keys.store(), |key| {
                concerned.is_none_or(|name| name == namespace_of(&key.metadata))
                    && list_foreign_namespaces(key).next().is_some()
            });
        }
    };
    builder
        .owns::<Secret>()
        // A reconcile on a stale cache may have missed a recorded permission.
        .predicate(|old, new| read_trigger(old) != read_trigger(new))
        .watches_cache(&caches.clusters, on_cluster)
        .watches_cache(&caches.buckets, on_bucket)
        .watches_cache(&caches.grants, on_grant)
        .listens(&caches.namespaces, Box::new(on_namespace))
}

/// Leaves out `sweep_after`: each attempt at a creation writes it, and a failed attempt must wait for its back-off.
fn read_trigger(key: &GarageKey) -> KeyRecord {
    KeyRecord {
        sweep_after: None,
        ..KeyRecord::of(key.status.as_ref())
    }
}

fn list_buckets(key: &GarageKey) -> impl Iterator<Item = (&str, &str)> {
    let entries = key.spec.bucket_permissions.iter().flatten();
    entries.filter_map(|entry| Some(resolve_reference(key, entry.bucket_ref.as_ref()?)))
}

/// Lists the namespaces whose grants the key needs.
fn list_foreign_namespaces(key: &GarageKey) -> impl Iterator<Item = &str> {
    let namespaces = list_buckets(key)
        .chain([cluster_of_key(key)])
        .map(|(namespace, _)| namespace);
    namespaces.filter(|namespace| *namespace != namespace_of(&key.metadata))
}

fn is_same_bucket(old: &GarageBucket, new: &GarageBucket) -> bool {
    let identity = |bucket: &GarageBucket| {
        bucket
            .status
            .as_ref()
            .map(|s| (s.bucket_id.clone(), s.global_alias.clone()))
    };
    old.spec.cluster_ref == new.spec.cluster_ref && identity(old) == identity(new)
}
