//! Finds the entry of a key's Secret that holds the URL of a website. Reads caches and never calls Garage.

use reconcile_kit::cache::Found;

use super::{
    buckets::{BucketJudge, resolve_reference},
    inputs::{BucketLocator, WantedAccess},
    secret::SecretLayout,
};
use crate::facts::{
    NotReady,
    caches::KEYS,
    reference::{name_of, namespace_of, non_empty},
};

/// The name and value of the entry, or the reason why the Secret lacks it. The key works without it.
pub(super) type WebsiteEntry = Result<(String, String), &'static str>;

/// Returns `None` unless the template asks for the entry. `access` holds the permitted entries of the spec.
pub(super) fn find_website_entry(
    BucketJudge { caches, key, .. }: &BucketJudge<'_>,
    access: &[WantedAccess],
) -> Result<Option<WebsiteEntry>, NotReady> {
    if key.spec.secret_template.is_none() {
        return Ok(None);
    }
    let meta = &key.metadata;
    let name = match caches
        .key_remainders
        .0
        .find(namespace_of(meta), name_of(meta))
        .or_last()
    {
        Found::Present(remainder) => remainder.website_entry.clone(),
        // The key exists, so this cache lags.
        _ => return Err(NotReady(KEYS.kind)),
    };
    Ok(name.map(|name| {
        if !SecretLayout::of(key).may_add_entry(&name) {
            return Err("websiteUrlKey is taken or cannot name an entry; choose another");
        }
        let entries = key.spec.bucket_permissions.as_deref().unwrap_or_default();
        let reference = entries.first().and_then(|entry| entry.bucket_ref.as_ref());
        let reference = reference
            .filter(|_| entries.len() == 1)
            .ok_or("it needs exactly one entry in spec.bucketPermissions, with bucketRef")?;
        // Without a grant, the key learns nothing about the bucket.
        let is_usable = |one: &WantedAccess| !one.is_requested && one.locator != BucketLocator::Held;
        let (namespace, bucket) = resolve_reference(key, reference);
        let bucket = caches
            .buckets
            .store()
            .get(namespace, bucket)
            .filter(|_| access.iter().any(is_usable));
        let url = bucket
            .as_ref()
            .and_then(|bucket| non_empty(&bucket.status.as_ref()?.website_url));
        let url = url.ok_or(
            "the GarageBucket has no status.websiteUrl; enable its website and the cluster's web API",
        )?;
        Ok((name, url.to_owned()))
    }))
}
