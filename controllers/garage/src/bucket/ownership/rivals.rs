//! Narrows the claims on a bucket id to the objects that use the same Garage. The rule of precedence lives in `claims`.

use std::sync::Arc;

use kube::{ResourceExt, core::ObjectMeta};
use reconcile_kit::{
    Object,
    cache::{Handle, Listener},
    run::WorkQueue,
    status::condition::find,
};
use routewright_crds::{GarageBucket, GarageCluster};

use super::claims::{Claims, Key, holder};
use crate::{
    admin::{BucketId, CanonicalEndpoint, Endpoint},
    bucket::{Known, RefusalReason, inputs::recorded_id},
    connect_only::{HandleReason, HandleSpec, admin_access::admin_spec, follow},
    facts::{
        Bucket, CachedCluster, Facts, FoundCluster,
        caches::Caches,
        cluster::check_available,
        metadata::{name_of, namespace_of},
        reference::cluster_of,
    },
};

/// Finds the owner of a bucket in caches and memory. Clones share both.
#[derive(Clone)]
pub(crate) struct Rivals {
    pub(super) facts: Arc<dyn Facts>,
    pub(super) buckets: Handle<Bucket>,
    claims: Claims,
    cluster_domain: Arc<str>,
}

impl Rivals {
    pub(crate) fn new(caches: &Caches, cluster_domain: &str) -> Self {
        Self {
            facts: Arc::new(caches.clone()),
            buckets: caches.buckets.clone(),
            claims: Claims::default(),
            cluster_domain: cluster_domain.into(),
        }
    }

    /// Returns another object (`namespace/name`) that owns this object's bucket. For a deleted object the answer is final,
    /// so that an heir that is deleted a moment later does not hand the bucket back.
    pub(crate) fn claimed_by(&self, bucket: &GarageBucket) -> Option<String> {
        if bucket.metadata.deletion_timestamp.is_none() {
            let holder = self.holder(bucket, &|_| false);
            self.claims.set_waiting(bucket, holder.is_some());
            return holder;
        }
        self.claims
            .choose_heir(bucket, |has_left| self.holder(bucket, has_left))
    }

    /// Lists the other objects that record or want one of this object's ids, in whichever Garage.
    pub(super) fn list_claimants(&self, bucket: &GarageBucket) -> Vec<Arc<Bucket>> {
        let (store, keys) = (self.buckets.store(), self.claims.find_others(bucket));
        keys.iter()
            .filter_map(|(namespace, name)| store.get(namespace, name))
            .collect()
    }

    fn holder(&self, bucket: &GarageBucket, has_left: &dyn Fn(&GarageBucket) -> bool) -> Option<String> {
        let mut others = self.list_claimants(bucket);
        others.retain(|other| !has_left(other) && self.is_same_garage(bucket, other));
        holder(bucket, &others).map(|o| format!("{}/{}", o.namespace().unwrap_or_default(), o.name_any()))
    }

    /// Claims the id right before `bucket` records it. Returns the object that already has the id or is recording it. `None`
    /// means that the id was free and is now reserved until the cache shows the record.
    pub(crate) fn reserve_id(&self, bucket: &GarageBucket, id: &BucketId) -> Option<String> {
        let store = self.buckets.store();
        let counts = |(namespace, name): &Key| {
            // An object that the cache does not show is gone, or too new to be judged.
            let other = store.get(namespace, name);
            other.is_none_or(|other| self.is_same_garage(bucket, &other))
        };
        if let Some((namespace, name)) = self.claims.reserve_id(bucket, id.as_str(), counts) {
            return Some(format!("{namespace}/{name}"));
        }
        // A record enters the index before its reservation ends, so one of the two checks sees it.
        let holder = self.holder(bucket, &|_| false);
        if holder.is_some() {
            self.claims.release_id(bucket);
        }
        holder
    }

    /// Whether an object of another namespace records the same bucket of the same Garage. Needs no index.
    pub(crate) fn is_contested(&self, bucket: &GarageBucket) -> bool {
        let id = recorded_id(bucket);
        let is_rival = |other: &Bucket| {
            recorded_id(other) == id && other.metadata.namespace != bucket.metadata.namespace
        };
        let rivals = self.buckets.store().filter(is_rival);
        rivals.iter().any(|other| self.is_same_garage(bucket, other))
    }

    /// Whether any other object records or pins this id, in whichever Garage.
    pub(crate) fn is_named_by_another(&self, bucket: &GarageBucket, id: &BucketId) -> bool {
        let is_rival = |other: &Bucket| {
            other.metadata.uid != bucket.metadata.uid
                && [recorded_id(other), other.spec.bucket_id.as_deref()].contains(&Some(id.as_str()))
        };
        !self.buckets.store().filter(is_rival).is_empty()
    }

    /// Lists the reservations of the other objects that have not recorded a bucket yet, if this object is about to adopt one.
    pub(crate) fn list_reservations(&self, bucket: &GarageBucket) -> Vec<String> {
        if bucket.spec.bucket_id.is_none() || recorded_id(bucket).is_some() {
            return Vec::new();
        }
        // An object that adopts the same bucket may have recorded its reservation too.
        let unbound = self
            .buckets
            .store()
            .filter(|other| other.spec.bucket_id != bucket.spec.bucket_id && recorded_id(other).is_none());
        unbound
            .iter()
            .filter_map(|other| Known::recall(other).reservation)
            .collect()
    }

    /// Releases the claim after the write that records the id was refused.
    pub(crate) fn release_id(&self, bucket: &GarageBucket) {
        self.claims.release_id(bucket);
    }

    /// Maintains the claims, and requeues the rivals of a bucket whose claim changes.
    pub(crate) fn on_bucket(&self, queue: &WorkQueue<Bucket>) -> Listener<Bucket> {
        self.claims.listener(queue)
    }

    /// Requeues the rivals of a cluster's buckets when its spec or verification changes: both decide whether claims count.
    pub(crate) fn on_cluster(&self, queue: &WorkQueue<Bucket>) -> Listener<CachedCluster> {
        let (rivals, queue) = (self.clone(), queue.clone());
        Box::new(move |change| {
            let is_same = |old: &CachedCluster, new: &CachedCluster| {
                old.spec == new.spec && verify_cluster(old) == verify_cluster(new)
            };
            let Some(cluster) = change.find_changed(is_same) else {
                return;
            };
            let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
            let of_it = |b: &Bucket| cluster_of(b) == (namespace.as_str(), name.as_str());
            for bucket in rivals.buckets.store().filter(of_it) {
                for (namespace, name) in rivals.claims.find_others(&bucket) {
                    queue.push_name(Some(&namespace), &name);
                }
            }
        })
    }

    /// Whether a claim of `other` is about the Garage of `bucket`. Two clusters may be handles of one Garage; a copy of a
    /// Garage under another address has the same ids and is another one. A claim from another cluster counts only where
    /// that cluster is verified: its Admin API took its token at the address that its spec names now. A cluster that
    /// leads nowhere, or to an address that it may not use, takes no bucket from another object. While the verification is
    /// unsettled, an object that does not have the bucket does not take it.
    fn is_same_garage(&self, bucket: &GarageBucket, other: &GarageBucket) -> bool {
        if cluster_of(bucket) == cluster_of(other) {
            return true;
        }
        let enough = match is_acting_owner(bucket) && !self.claims.is_waiting(bucket) {
            true => Verification::Verified,
            false => Verification::Unsettled,
        };
        match (
            self.locate_garage(cluster_of(bucket), Verification::Refuted),
            self.locate_garage(cluster_of(other), enough),
        ) {
            (Some(own), Some(other)) => own == other,
            _ => false,
        }
    }

    /// Whether the bucket's cluster and this cluster lead to the same Admin API.
    pub(crate) fn uses_garage_of(&self, bucket: &GarageBucket, cluster: &ObjectMeta) -> bool {
        let own = self.locate_garage(cluster_of(bucket), Verification::Refuted);
        own.is_some()
            && own == self.locate_garage((namespace_of(cluster), name_of(cluster)), Verification::Refuted)
    }

    /// Returns the Admin API of a cluster, if the cluster's verification reaches `enough`.
    pub(super) fn locate_garage(
        &self,
        (namespace, name): (&str, &str),
        enough: Verification,
    ) -> Option<CanonicalEndpoint> {
        let FoundCluster::Found(cluster) = self.facts.cluster(namespace, name).ok()? else {
            return None;
        };
        let followed = follow(&cluster, &|ns, name| self.facts.cluster(ns, name))
            .ok()?
            .ok()?;
        if verify_cluster(&cluster) < enough || verify_cluster(&followed.cluster) < enough {
            return None;
        }
        self.find_endpoint(&followed.cluster)
    }

    /// Returns the address of the Admin API in a cluster's spec.
    pub(crate) fn find_endpoint(&self, cluster: &GarageCluster) -> Option<CanonicalEndpoint> {
        let endpoint = admin_spec(cluster, &self.cluster_domain).endpoint?;
        let endpoint = Endpoint::parse(&endpoint).ok()?;
        Some(endpoint.canonicalize(&self.cluster_domain))
    }
}

/// Whether the object records a bucket and its status names no other owner.
fn is_acting_owner(bucket: &GarageBucket) -> bool {
    let ready = find(bucket.conditions(), "Ready");
    let claimed = RefusalReason::BucketClaimed.as_str();
    recorded_id(bucket).is_some() && ready.is_none_or(|c| c.reason != claimed)
}

/// The evidence that a cluster may use the address in its spec.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verification {
    /// Its Admin API refuses the token at that address, or the cluster has no token.
    Refuted,
    /// The Admin API has not answered since the spec changed, or does not answer now.
    Unsettled,
    /// The cluster is Running; for a handle, at its current generation.
    Verified,
}

fn verify_cluster(cluster: &GarageCluster) -> Verification {
    let running = check_available(cluster).is_ok();
    if HandleSpec::of(cluster).is_none() {
        return match running {
            true => Verification::Verified,
            false => Verification::Refuted,
        };
    }
    let ready = find(cluster.conditions(), "Ready");
    let current = ready
        .and_then(|c| c.observed_generation)
        .is_none_or(|of| Some(of) == cluster.metadata.generation);
    let silent = ready.is_some_and(|c| c.reason == HandleReason::AdminAPIUnreachable.as_str());
    match (running, current) {
        (true, true) => Verification::Verified,
        (true, false) => Verification::Unsettled,
        (false, _) if silent && cluster.metadata.deletion_timestamp.is_none() => Verification::Unsettled,
        (false, _) => Verification::Refuted,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn a_handle_is_verified_for_the_spec_that_was_probed() {
        let cluster = |spec: Value, phase: &str, of: Option<i64>| -> GarageCluster {
            let mut conditions = Vec::new();
            if let Some(of) = of {
                conditions.push(json!({
                    "type": "Ready", "status": "True", "reason": "AdminAPIReachable", "message": "",
                    "observedGeneration": of, "lastTransitionTime": "2026-01-01T00:00:00Z",
                }));
            }
            serde_json::from_value(json!({
                "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
                "metadata": { "name": "nas", "namespace": "team", "generation": 2 },
                "spec": spec, "status": { "phase": phase, "conditions": conditions },
            }))
            .unwrap()
        };
        let handle = || json!({ "connectTo": { "adminApiEndpoint": "http://garage.example.com:3903" } });
        for (cluster, expected) in [
            (cluster(handle(), "Running", Some(2)), Verification::Verified),
            (cluster(handle(), "Running", None), Verification::Verified),
            (cluster(handle(), "Running", Some(1)), Verification::Unsettled),
            (cluster(handle(), "Pending", Some(2)), Verification::Refuted),
            // The Service of a cluster with tiers is its own, whatever else changes.
            (
                cluster(json!({ "storage": {} }), "Running", Some(1)),
                Verification::Verified,
            ),
            (
                cluster(json!({ "storage": {} }), "Failed", None),
                Verification::Refuted,
            ),
        ] {
            assert_eq!(verify_cluster(&cluster), expected, "{cluster:?}");
        }
    }
}
