//! Decides which requests of GarageBuckets a key serves. Reads caches and never calls Garage.

use std::collections::BTreeMap;

use reconcile_kit::cache::Found;
use routewright_crds::GarageBucket;

use super::{
    buckets::{BucketJudge, EntryVerdict},
    inputs::{BucketLocator, REQUEST_PREFIX, WantedRequest},
    record::ManagedAccess,
};
use crate::{
    admin::BucketId,
    bucket::key_requests::{
        BucketRequest, KeyName, MOST_REQUESTS, build_key_reference, find_invalid_entry, is_key_named,
        qualify_name,
    },
    facts::{
        NotReady,
        caches::BUCKETS,
        metadata::{name_of, namespace_of},
        reference::find_missing_grant,
    },
};

impl BucketJudge<'_> {
    /// Returns the permitted requests, the oldest bucket first. A refused request is the bucket's problem, not the key's.
    pub(super) fn judge_requests(&self, managed: &ManagedAccess) -> Result<Vec<WantedRequest>, NotReady> {
        let key = self.name_key();
        let mut buckets = self
            .caches
            .buckets
            .store()
            .filter(|bucket| is_key_named(bucket, key));
        let mut requests = Vec::new();
        // A bucket that cannot be seen keeps the recorded part of its request.
        let recorded = list_recorded(managed, None);
        for (&bucket, request) in &recorded {
            let (namespace, name) = bucket.split_once('/').unwrap_or_default();
            match self.caches.buckets.find(namespace, name) {
                Found::Present(found)
                    if !is_key_named(&found, key) && find_invalid_entry(&found).is_some() =>
                {
                    buckets.push(found);
                }
                Found::Present(_) | Found::Absent => {}
                Found::Unknown if self.caches.is_served(&BUCKETS)? => return Err(NotReady(BUCKETS.kind)),
                _ if self.judge_grant(namespace)? == Some(false) => {}
                _ => requests.push(WantedRequest {
                    bucket: bucket.to_owned(),
                    id: None,
                    request: request.clone(),
                }),
            }
        }
        buckets
            .sort_by_cached_key(|bucket| (bucket.metadata.creation_timestamp.clone(), qualify_name(bucket)));
        for bucket in &buckets {
            if requests.len() >= MOST_REQUESTS {
                break;
            }
            // A held request without a record keeps nothing, and must not take the place of a permitted one.
            let counts = |one: &WantedRequest| one.id.is_some() || recorded.contains_key(one.bucket.as_str());
            requests.extend(self.judge_request(bucket, managed)?.filter(counts));
        }
        Ok(requests)
    }

    fn name_key(&self) -> KeyName<'_> {
        (namespace_of(&self.key.metadata), name_of(&self.key.metadata))
    }

    /// Whether buckets of this namespace may name the key. `None`: a grant may exist and cannot be seen.
    fn judge_grant(&self, namespace: &str) -> Result<Option<bool>, NotReady> {
        let missing = find_missing_grant(build_key_reference(namespace, self.name_key()), self.caches)?;
        Ok(missing.map_or(Some(true), |missing| missing.is_certain.then_some(false)))
    }

    fn judge_request(
        &self,
        bucket: &GarageBucket,
        managed: &ManagedAccess,
    ) -> Result<Option<WantedRequest>, NotReady> {
        let id = match self.judge_grant(namespace_of(&bucket.metadata))? {
            Some(false) => return Ok(None),
            None => None,
            Some(true) => match self.judge_bucket("", bucket)? {
                EntryVerdict::Refused(_) => return Ok(None),
                EntryVerdict::Usable(BucketLocator::Id(id), _) => Some(id),
                _ => None,
            },
        };
        let (name, mut request) = (qualify_name(bucket), BucketRequest::of(bucket, self.name_key()));
        // An unusable entry may be meant for this key, so the recorded request stays in effect, also through a rotation.
        if find_invalid_entry(bucket).is_some()
            && let Some(earlier) = list_recorded(managed, id.as_ref()).remove(name.as_str())
        {
            request = request.keep(earlier);
        }
        Ok(Some(WantedRequest {
            bucket: name,
            id,
            request,
        }))
    }
}

/// Rebuilds the requests from the record, by `namespace/name` of the bucket. With `only`, leaves out the records of an
/// earlier bucket of the same name.
pub(super) fn list_recorded<'a>(
    managed: &'a ManagedAccess,
    only: Option<&BucketId>,
) -> BTreeMap<&'a str, BucketRequest> {
    let counts = |id: &BucketId| only.is_none_or(|only| only == id);
    let mut requests = BTreeMap::<_, BucketRequest>::new();
    for (source, permissions) in managed
        .buckets
        .iter()
        .filter(|(id, _)| counts(id))
        .flat_map(|(_, sources)| sources)
    {
        if let Some(bucket) = source.strip_prefix(REQUEST_PREFIX) {
            requests.entry(bucket).or_default().permissions = Some(*permissions);
        }
    }
    for recorded in managed.aliases.iter().filter(|recorded| counts(&recorded.id)) {
        if let Some(bucket) = recorded.source.strip_prefix(REQUEST_PREFIX) {
            requests
                .entry(bucket)
                .or_default()
                .aliases
                .insert(recorded.alias.clone());
        }
    }
    requests
}
