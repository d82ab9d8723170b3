//! Maps a change of a cluster, bucket, grant, namespace, Service or Secret to the keys that it affects. No decision lives here.

use k8s_openapi::api::core::v1::Secret;
use reconcile_kit::{
    cache::{Change, Handle, Listener},
    operator::ControllerBuilder,
    run::WorkQueue,
};
use routewright_crds::{GarageBucket, GarageKey};

use super::{
    buckets::resolve_reference, controller::KeyController, record::KeyRecord, requests::list_recorded,
};
use crate::{
    bucket::key_requests::{build_key_reference, find_invalid_entry, list_named_keys, qualify_name},
    facts::{
        Bucket, Grant,
        caches::Caches,
        key::CachedKey,
        metadata::{name_of, namespace_of},
        reference::{cluster_of, cluster_of_key, find_missing_grant},
        triggers::{find_relabelled, follow_services, is_same_cluster},
    },
    status_edits::{has_lost_ready, is_edited_in_pause},
};

/// Lets the controller of keys follow everything that its plan reads.
pub(crate) fn watch_inputs(
    builder: ControllerBuilder<KeyController>,
    caches: &Caches,
    keys: Handle<CachedKey>,
) -> ControllerBuilder<KeyController> {
    let on_cluster = builder.enqueue_affected(is_same_cluster, |cluster, key| {
        cluster_of_key(key) == (namespace_of(&cluster.metadata), name_of(&cluster.metadata))
    });
    let on_bucket = builder.enqueue_affected(is_same_bucket, |bucket, key| {
        list_buckets(key).any(|named| named == (namespace_of(&bucket.metadata), name_of(&bucket.metadata)))
            || (key.spec.all_buckets.is_some() && cluster_of_key(key) == cluster_of(bucket))
    });
    // A grant in the key's own namespace admits the requests of other namespaces.
    let on_grant = builder.enqueue_affected(
        |old: &Grant, new| old.spec == new.spec,
        |grant, key| {
            let mut namespaces = list_foreign_namespaces(key).chain([namespace_of(&key.metadata)]);
            namespaces.any(|namespace| namespace == namespace_of(&grant.metadata))
        },
    );
    let (queue, all) = (builder.queue(), keys.clone());
    let on_service = follow_services(caches, move |service| {
        if !service.clusters.is_empty() {
            queue.push_matching(&all.store(), |key| service.concerns_cluster(cluster_of_key(key)));
        }
    });
    let on_request = follow_requests(builder.queue(), caches.clone(), keys.clone());
    let (queue, buckets) = (builder.queue(), caches.buckets.clone());
    let on_namespace = move |change: &_| {
        if let Some(concerned) = find_relabelled(change) {
            let is_there = |metadata: &_| concerned.is_none_or(|name| name == namespace_of(metadata));
            queue.push_matching(&keys.store(), |key| {
                is_there(&key.metadata) && list_foreign_namespaces(key).next().is_some()
            });
            for bucket in buckets.store().filter(|bucket| is_there(&bucket.metadata)) {
                // The new labels may have ended a grant, so every named key is due.
                for (.., (namespace, name)) in list_named_keys(&bucket) {
                    queue.push_name(Some(namespace), name);
                }
                enqueue_keeping_keys(&queue, &keys, &bucket);
            }
        }
    };
    builder
        .owns::<Secret>()
        .predicate(|old, new| {
            // A reconcile on a stale cache may have missed a recorded permission.
            read_trigger(old) != read_trigger(new) || has_lost_ready(old, new) || is_edited_in_pause(old, new)
        })
        .watches_cache(&caches.clusters, on_cluster)
        .watches_cache(&caches.buckets, on_bucket)
        .listens(&caches.buckets, on_request)
        .watches_cache(&caches.grants, on_grant)
        .watches_cache(&caches.services, on_service)
        .listens(&caches.namespaces, Box::new(on_namespace))
}

/// Enqueues the keys that a changed bucket names, or named before the change.
fn follow_requests(queue: WorkQueue<CachedKey>, caches: Caches, keys: Handle<CachedKey>) -> Listener<Bucket> {
    Box::new(move |change| {
        let is_same = |old: &Bucket, new: &Bucket| {
            is_same_bucket(old, new)
                && old.spec.key_permissions == new.spec.key_permissions
                && old.spec.local_aliases == new.spec.local_aliases
        };
        if let Some(bucket) = change.find_changed(is_same) {
            enqueue_permitted_keys(&queue, &caches, bucket);
            enqueue_keeping_keys(&queue, &keys, bucket);
            if let Change::Applied { old: Some(old), .. } = change {
                enqueue_permitted_keys(&queue, &caches, old);
                enqueue_keeping_keys(&queue, &keys, old);
            }
        }
    })
}

/// Skips the keys whose grant is certainly missing, so that a tenant cannot cause calls about foreign keys.
fn enqueue_permitted_keys(queue: &WorkQueue<CachedKey>, caches: &Caches, bucket: &GarageBucket) {
    for (.., key @ (namespace, name)) in list_named_keys(bucket) {
        let reference = build_key_reference(namespace_of(&bucket.metadata), key);
        if !matches!(find_missing_grant(reference, caches), Ok(Some(missing)) if missing.is_certain) {
            queue.push_name(Some(namespace), name);
        }
    }
}

/// Enqueues the keys that keep a recorded request because the bucket has an unusable entry. No entry may name them.
fn enqueue_keeping_keys(queue: &WorkQueue<CachedKey>, keys: &Handle<CachedKey>, bucket: &GarageBucket) {
    if find_invalid_entry(bucket).is_some() {
        let name = qualify_name(bucket);
        queue.push_matching(&keys.store(), |key| {
            list_recorded(&KeyRecord::of(key.status.as_ref()).managed, None).contains_key(name.as_str())
        });
    }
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

fn is_same_bucket(old: &Bucket, new: &Bucket) -> bool {
    let identity = |bucket: &GarageBucket| {
        bucket
            .status
            .as_ref()
            .map(|s| (s.bucket_id.clone(), s.global_alias.clone(), s.website_url.clone()))
    };
    old.spec.cluster_ref == new.spec.cluster_ref
        && identity(old) == identity(new)
        && old.extra.public_url() == new.extra.public_url()
}
