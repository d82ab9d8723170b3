//! `routewright cleanup --garage`: removes the operator's finalizer from GarageBuckets and GarageKeys. Never calls Garage.

use kube::{
    Client, Resource, ResourceExt,
    api::{Api, ListParams, Patch},
    core::{DynamicObject, NamespaceResourceScope, ObjectList, Request},
};
use reconcile_kit::{ErrorClass, error::classify, pruned::Pruned};
use routewright_crds::{GarageBucket, GarageKey};
use routewright_garage::{bucket, key};
use serde_json::json;

use super::objects::{PAGE, PAUSE, TRIES, patch_params};

/// Removes the finalizer from the GarageBuckets of these namespaces, or of all if the list is empty. Returns their number.
///
/// # Errors
/// The error of the last retry.
pub async fn release_buckets(client: &Client, namespaces: &[&str]) -> Result<usize, kube::Error> {
    release_objects::<GarageBucket>(client, namespaces, bucket::FINALIZER).await
}

/// Like [`release_buckets`], for GarageKeys. The keys stay valid in Garage, and their Secrets stay.
///
/// # Errors
/// The error of the last retry.
pub async fn release_keys(client: &Client, namespaces: &[&str]) -> Result<usize, kube::Error> {
    release_objects::<GarageKey>(client, namespaces, key::FINALIZER).await
}

async fn release_objects<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(
    client: &Client,
    namespaces: &[&str],
    finalizer: &str,
) -> Result<usize, kube::Error> {
    let mut scopes: Vec<Api<K>> = Vec::new();
    scopes.extend(namespaces.iter().map(|n| Api::namespaced(client.clone(), n)));
    if scopes.is_empty() {
        scopes.push(Api::all(client.clone()));
    }
    let mut freed = 0;
    for scope in scopes {
        let mut tries = 0;
        loop {
            tries += 1;
            let before = freed;
            match release_once(client, &scope, finalizer, &mut freed).await {
                Ok(()) => break,
                // No such kind: nothing can hold a finalizer.
                Err(error) if classify(&error).0 == ErrorClass::NotServed => break,
                // A pass that made progress is always retried.
                Err(error) if freed == before && tries >= TRIES => return Err(error),
                Err(_) => tokio::time::sleep(PAUSE).await,
            }
        }
    }
    Ok(freed)
}

/// Visits every bucket once. A conflict fails the pass at its end.
async fn release_once<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(
    client: &Client,
    scope: &Api<K>,
    finalizer: &str,
    freed: &mut usize,
) -> Result<(), kube::Error> {
    let mut page = ListParams::default().limit(PAGE);
    let mut conflict = None;
    loop {
        // Metadata only: a bucket that does not decode holds its finalizer too.
        let list = Request::new(scope.resource_url()).list_metadata(&page);
        let buckets: ObjectList<Pruned<DynamicObject>> =
            client.request(list.map_err(kube::Error::BuildRequest)?).await?;
        for Pruned(bucket) in &buckets.items {
            if !bucket.finalizers().iter().any(|f| f == finalizer) {
                continue;
            }
            let rest: Vec<&String> = bucket.finalizers().iter().filter(|f| *f != finalizer).collect();
            // Send the version that was read, so that the patch cannot drop another controller's finalizer.
            let patch =
                json!({"metadata": {"resourceVersion": bucket.resource_version(), "finalizers": rest}});
            let namespace = bucket.namespace().unwrap_or_default();
            let api: Api<K> = Api::namespaced(client.clone(), &namespace);
            let request = Request::new(api.resource_url())
                .patch_metadata(&bucket.name_any(), &patch_params(), &Patch::Merge(&patch))
                .map_err(kube::Error::BuildRequest)?;
            match client.request_text(request).await {
                Ok(_) => *freed += 1,
                Err(error) => match classify(&error).0 {
                    ErrorClass::NotFound => {}
                    // Another client changed this bucket. Retry it later, so that the remaining buckets do not wait.
                    ErrorClass::Conflict => conflict = Some(error),
                    _ => return Err(error),
                },
            }
        }
        match buckets.metadata.continue_ {
            Some(token) if !token.is_empty() => page = page.continue_token(&token),
            _ => return conflict.map_or(Ok(()), Err),
        }
    }
}
