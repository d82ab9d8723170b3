//! Reads the consent of a cluster's owner that restored objects may take keys and buckets by name. Pure.

use kube::ResourceExt as _;
use routewright_crds::GarageCluster;

/// Lists the namespaces whose GarageKeys may take the key of an earlier object with the same name; `*` stands for all.
const KEYS_ANNOTATION: &str = "routewright.dev/restore-keys";
/// Lists `NAMESPACE/ALIAS` for each unclaimed bucket that a GarageBucket may take; `*` stands for any namespace or alias.
const BUCKETS_ANNOTATION: &str = "routewright.dev/restore-buckets";

fn list_entries<'a>(cluster: &'a GarageCluster, annotation: &str) -> impl Iterator<Item = &'a str> {
    let text = cluster.annotations().get(annotation).map_or("", String::as_str);
    text.split([',', ' ', '\n']).filter(|entry| !entry.is_empty())
}

pub(crate) fn may_restore_keys(cluster: &GarageCluster, namespace: &str) -> bool {
    list_entries(cluster, KEYS_ANNOTATION).any(|entry| entry == "*" || entry == namespace)
}

pub(crate) fn may_restore_bucket(cluster: &GarageCluster, namespace: &str, alias: &str) -> bool {
    let mut entries = list_entries(cluster, BUCKETS_ANNOTATION).filter_map(|entry| entry.split_once('/'));
    entries.any(|entry| ["*", namespace].contains(&entry.0) && ["*", alias].contains(&entry.1))
}

pub(crate) fn has_same_consent(old: &GarageCluster, new: &GarageCluster) -> bool {
    [KEYS_ANNOTATION, BUCKETS_ANNOTATION]
        .iter()
        .all(|annotation| list_entries(old, annotation).eq(list_entries(new, annotation)))
}
