//! Who else is about the bucket of an object, among the objects of the same Garage: what the index says, and what this
//! process is about to do and the cache does not show yet.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{ResourceExt, runtime::reflector::ObjectRef};
use reconcile_kit::{
    cache::{Change, Handle, Listener},
    run::WorkQueue,
};
use routewright_crds::{GarageBucket, GarageCluster};

use crate::{
    admin::{BucketId, Endpoint, Place},
    admin_access::admin_spec,
    bucket::RefusalReason,
    claims::{Claims, Key, holder, recorded},
    cluster_ref::follow,
    connect_only::{HandleReason, HandleSpec},
    facts::{Facts, FoundCluster, cluster::availability, reference::cluster_of},
};

/// Answers from caches and memory. Clones share both.
#[derive(Clone)]
pub struct Rivals {
    facts: Arc<dyn Facts>,
    buckets: Handle<GarageBucket>,
    claims: Claims,
    cluster_domain: Arc<str>,
}

impl Rivals {
    /// Of these buckets, by this index of them.
    pub fn new(
        facts: Arc<dyn Facts>,
        buckets: Handle<GarageBucket>,
        claims: Claims,
        cluster_domain: &str,
    ) -> Self {
        Self {
            facts,
            buckets,
            claims,
            cluster_domain: cluster_domain.into(),
        }
    }

    /// The object of the same Garage (`namespace/name`) that has the bucket which this one is about. If this one is being
    /// deleted it has left the bucket to that one for good: that one, deleted a moment later, must not leave it to this one.
    pub fn claimed_by(&self, bucket: &GarageBucket) -> Option<String> {
        if bucket.metadata.deletion_timestamp.is_none() {
            let holder = self.holder(bucket, &|_| false);
            self.claims.wait(bucket, holder.is_some());
            return holder;
        }
        self.claims
            .leaving(bucket, |has_left| self.holder(bucket, has_left))
    }

    fn holder(&self, bucket: &GarageBucket, has_left: &dyn Fn(&GarageBucket) -> bool) -> Option<String> {
        let store = self.buckets.store();
        let others: Vec<Arc<GarageBucket>> = self
            .claims
            .others(bucket)
            .into_iter()
            .filter_map(|(namespace, name)| store.get(&namespace, &name))
            .filter(|other| !has_left(other) && self.same_garage(bucket, other))
            .collect();
        holder(bucket, &others).map(|o| format!("{}/{}", o.namespace().unwrap_or_default(), o.name_any()))
    }

    /// Claims the id right before `bucket` records it. Returns the object that already has the id or is recording it. `None`
    /// means that the id was free and is now reserved until the cache shows the record.
    pub fn take(&self, bucket: &GarageBucket, id: &BucketId) -> Option<String> {
        let store = self.buckets.store();
        let counts = |(namespace, name): &Key| {
            // An object that the cache does not show is gone, or too new to be judged.
            let other = store.get(namespace, name);
            other.is_none_or(|other| self.same_garage(bucket, &other))
        };
        if let Some((namespace, name)) = self.claims.take(bucket, id.as_str(), counts) {
            return Some(format!("{namespace}/{name}"));
        }
        // The index is older than the note above, so a record that came in between is in one of them.
        let holder = self.holder(bucket, &|_| false);
        if holder.is_some() {
            self.claims.untake(bucket);
        }
        holder
    }

    /// Releases the claim after the write that records the id was refused.
    pub fn untake(&self, bucket: &GarageBucket) {
        self.claims.untake(bucket);
    }

    /// Wakes the others that are about the bucket of an object when that one's cluster moves, or is verified or no longer:
    /// its claim counts from then on, or counts no longer.
    pub fn on_cluster(&self, triggers: &WorkQueue<GarageBucket>) -> Listener<GarageCluster> {
        let (rivals, triggers) = (self.clone(), triggers.clone());
        Box::new(move |change| {
            let cluster = match change {
                Change::Applied { old: Some(old), new }
                    if old.spec == new.spec && standing(old) == standing(new) =>
                {
                    return;
                }
                Change::Applied { new, .. } => new,
                Change::Deleted { old } => old,
                Change::Ready | Change::Stopped => return,
            };
            let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
            let of_it = |b: &GarageBucket| cluster_of(b) == (namespace.as_str(), name.as_str());
            for bucket in rivals.buckets.store().filter(of_it) {
                for (namespace, name) in rivals.claims.others(&bucket) {
                    triggers.push(ObjectRef::new(&name).within(&namespace));
                }
            }
        })
    }

    /// Whether a claim of `other` is about the Garage of `bucket`. Two clusters may be handles of one Garage; a copy of a
    /// Garage under another address has the same ids and is another one. A claim from another cluster counts only where
    /// that cluster is verified: its Admin API took its token at the address that its spec names now. A cluster that
    /// leads nowhere, or to an address that it may not use, takes no bucket from anybody. While that is being found out, an
    /// object that does not have the bucket does not take it.
    fn same_garage(&self, bucket: &GarageBucket, other: &GarageBucket) -> bool {
        if cluster_of(bucket) == cluster_of(other) {
            return true;
        }
        let enough = match has_it(bucket) && !self.claims.waits(bucket) {
            true => Standing::Verified,
            false => Standing::Unsettled,
        };
        match (self.place(bucket, Standing::Refuted), self.place(other, enough)) {
            (Some(own), Some(other)) => own == other,
            _ => false,
        }
    }

    /// Where the Admin API of a bucket's cluster is, if the cluster stands as well as this.
    fn place(&self, bucket: &GarageBucket, enough: Standing) -> Option<Place> {
        let (namespace, name) = cluster_of(bucket);
        let FoundCluster::Found(cluster) = self.facts.cluster(namespace, name).ok()? else {
            return None;
        };
        let followed = follow(&cluster, &|ns, name| self.facts.cluster(ns, name))
            .ok()?
            .ok()?;
        if standing(&cluster) < enough || standing(&followed.cluster) < enough {
            return None;
        }
        let endpoint = admin_spec(&followed.cluster, &self.cluster_domain).endpoint?;
        let endpoint = Endpoint::parse(&endpoint).ok()?;
        Some(endpoint.place(&self.cluster_domain))
    }
}

/// Whether the object acts on the bucket that it records: it does, unless it was told last that another one has it.
fn has_it(bucket: &GarageBucket) -> bool {
    let ready = ready(bucket.status.as_ref().and_then(|s| s.conditions.as_deref()));
    let claimed = RefusalReason::BucketClaimed.as_str();
    recorded(bucket).is_some() && ready.is_none_or(|c| c.reason != claimed)
}

fn ready(conditions: Option<&[Condition]>) -> Option<&Condition> {
    conditions.unwrap_or_default().iter().find(|c| c.type_ == "Ready")
}

/// What is known of the address that a cluster's spec names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Standing {
    /// Its Admin API refuses the token at that address, or the cluster has no token.
    Refuted,
    /// It has not answered since the spec was changed, or does not answer now.
    Unsettled,
    /// The cluster is Running, and a handle by its spec of now.
    Verified,
}

fn standing(cluster: &GarageCluster) -> Standing {
    let running = availability(cluster).is_ok();
    if HandleSpec::of(cluster).is_none() {
        return match running {
            true => Standing::Verified,
            false => Standing::Refuted,
        };
    }
    let ready = ready(cluster.status.as_ref().and_then(|s| s.conditions.as_deref()));
    let current = ready
        .and_then(|c| c.observed_generation)
        .is_none_or(|of| Some(of) == cluster.metadata.generation);
    let silent = ready.is_some_and(|c| c.reason == HandleReason::AdminAPIUnreachable.as_str());
    match (running, current) {
        (true, true) => Standing::Verified,
        (true, false) => Standing::Unsettled,
        (false, _) if silent && cluster.metadata.deletion_timestamp.is_none() => Standing::Unsettled,
        (false, _) => Standing::Refuted,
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
            (cluster(handle(), "Running", Some(2)), Standing::Verified),
            (cluster(handle(), "Running", None), Standing::Verified),
            (cluster(handle(), "Running", Some(1)), Standing::Unsettled),
            (cluster(handle(), "Pending", Some(2)), Standing::Refuted),
            // The Service of a cluster with tiers is its own, whatever else changes.
            (
                cluster(json!({ "storage": {} }), "Running", Some(1)),
                Standing::Verified,
            ),
            (
                cluster(json!({ "storage": {} }), "Failed", None),
                Standing::Refuted,
            ),
        ] {
            assert_eq!(standing(&cluster), expected, "{cluster:?}");
        }
    }
}
