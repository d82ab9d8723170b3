//! Finds the entries of a key's Secret that hold URLs of a website. Reads caches and never calls Garage.

use std::sync::Arc;

use super::{
    buckets::{BucketJudge, resolve_reference},
    inputs::{BucketLocator, WantedAccess},
    secret::SecretLayout,
};
use crate::facts::{
    Bucket,
    key::{UrlEntry, WebsiteUrl},
    reference::non_empty,
};

/// The entries that the template asks for. The key works without them.
#[derive(Default)]
pub(super) struct WebsiteEntries {
    /// The name and value of each entry.
    pub found: Vec<(String, String)>,
    /// Says why the Secret lacks an entry.
    pub problem: Option<String>,
}

/// `access` holds the permitted entries of the spec.
pub(super) fn find_website_entries(judge: &BucketJudge<'_>, access: &[WantedAccess]) -> WebsiteEntries {
    let key = judge.key;
    let mut entries = WebsiteEntries::default();
    for UrlEntry { url, name } in &key.extra.url_entries {
        let is_free =
            SecretLayout::of(key).may_add_entry(name) && entries.found.iter().all(|(taken, _)| taken != name);
        let value = match is_free {
            true => find_bucket(judge, access)
                .and_then(|bucket| read_url(bucket.as_deref(), *url))
                .map_err(str::to_owned),
            false => Err(format!(
                "{} is taken or cannot name an entry; choose another",
                url.name_field()
            )),
        };
        match value {
            Ok(value) => entries.found.push((name.clone(), value)),
            Err(why) => {
                entries.problem = Some(format!(
                    "spec.secretTemplate.{} has no effect: {why}",
                    url.switch()
                ))
            }
        }
    }
    entries
}

fn find_bucket(
    BucketJudge { caches, key, .. }: &BucketJudge<'_>,
    access: &[WantedAccess],
) -> Result<Option<Arc<Bucket>>, &'static str> {
    let entries = key.spec.bucket_permissions.as_deref().unwrap_or_default();
    let reference = entries.first().and_then(|entry| entry.bucket_ref.as_ref());
    let reference = reference
        .filter(|_| entries.len() == 1)
        .ok_or("it needs exactly one entry in spec.bucketPermissions, with bucketRef")?;
    // Without a grant, the key learns nothing about the bucket.
    let is_usable = |one: &WantedAccess| !one.is_requested && one.locator != BucketLocator::Held;
    if !access.iter().any(is_usable) {
        return Ok(None);
    }
    let (namespace, name) = resolve_reference(key, reference);
    Ok(caches.buckets.store().get(namespace, name))
}

fn read_url(bucket: Option<&Bucket>, url: WebsiteUrl) -> Result<String, &'static str> {
    let found = match url {
        WebsiteUrl::InGarage => bucket
            .and_then(|bucket| non_empty(&bucket.status.as_ref()?.website_url))
            .ok_or("the GarageBucket has no status.websiteUrl; enable its website and the cluster's web API"),
        WebsiteUrl::Public => bucket
            .and_then(|bucket| bucket.extra.public_url())
            .ok_or("the GarageBucket has no status.websiteExposure.url; set its spec.websiteExposure, and keep its CRD current"),
    };
    found.map(str::to_owned)
}
