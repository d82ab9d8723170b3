//! Gathers from the caches what a takeover needs, and hands a restored Secret to its new owner. `takeover` decides.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client, Resource as _,
    api::{Patch, PatchParams},
};
use reconcile_kit::{ErrorClass, ReconcileError};
use routewright_crds::{GarageBucket, GarageKey, PREFIX};
use serde_json::json;

use super::{
    buckets::{BucketJudge, read_bucket_id, resolve_reference},
    inputs::{NamedBucket, REQUEST_PREFIX},
    secret::SecretLayout,
};
use crate::{
    admin::Permissions,
    bucket::key_requests::{BucketRequest, is_key_named, qualify_name},
    facts::{
        metadata::{name_of, namespace_of},
        reference::{cluster_of, cluster_of_key},
    },
};

/// Lists the GarageBuckets that the key names or that name the key, whether or not a grant permits it.
pub(super) fn list_named_buckets(BucketJudge { caches, key, .. }: &BucketJudge<'_>) -> Vec<NamedBucket> {
    let (store, own) = (
        caches.buckets.store(),
        (namespace_of(&key.metadata), name_of(&key.metadata)),
    );
    let find_id =
        |bucket: &GarageBucket| read_bucket_id(bucket).filter(|_| cluster_of(bucket) == cluster_of_key(key));
    let entries = key.spec.bucket_permissions.iter().flatten().filter_map(|entry| {
        let (namespace, name) = resolve_reference(key, entry.bucket_ref.as_ref()?);
        Some(NamedBucket {
            id: find_id(store.get(namespace, name)?.as_ref())?,
            source: format!("{namespace}/{name}"),
            permissions: Permissions::from_fields(entry.read, entry.write, entry.owner),
            aliases: BTreeSet::new(),
        })
    });
    let asking = store.filter(|bucket| is_key_named(bucket, own));
    let requests = asking.iter().filter_map(|bucket| {
        let request = BucketRequest::of(bucket, own);
        Some(NamedBucket {
            id: find_id(bucket)?,
            source: format!("{REQUEST_PREFIX}{}", qualify_name(bucket)),
            permissions: request.permissions.unwrap_or_default(),
            aliases: request.aliases,
        })
    });
    entries.chain(requests).collect()
}

/// Makes the key the controller of its Secret, if the Secret still has this version.
pub(super) async fn adopt_secret(
    client: &Client,
    key: &GarageKey,
    version: &str,
) -> Result<(), ReconcileError> {
    let patch = json!({"metadata": {
        "resourceVersion": version,
        "ownerReferences": [key.controller_owner_ref(&())],
        // The generation of the predecessor would make every plan of this object look outdated.
        "annotations": {format!("{PREFIX}/applied-generation"): null},
    }});
    let params = PatchParams {
        field_manager: Some("routewright-garage-key".to_owned()),
        ..PatchParams::default()
    };
    let secrets: Api<Secret> = Api::namespaced(client.clone(), namespace_of(&key.metadata));
    let answer = secrets
        .patch(SecretLayout::of(key).name(), &params, &Patch::Merge(patch))
        .await;
    match answer.map_err(|error| ReconcileError::from_kube("patch the restored Secret", &error)) {
        // The cache will show the change, and the next reconcile judges it.
        Err(error) if matches!(error.class, ErrorClass::Conflict | ErrorClass::NotFound) => Ok(()),
        answer => answer.map(drop),
    }
}
