//! Tells the owner of a deleted website how to bring it back, and records the consent that a tenant needs for that.

use kube::{
    Api, Client, Resource as _,
    api::{ApiResource, DynamicObject, Patch, PatchParams},
};
use reconcile_kit::{ErrorClass, ReconcileError, Report};
use routewright_crds::GarageCluster;
use serde_json::{Map, Value, json};

use super::{
    BlockReason, CONTRACT, Refusal, RefusalReason, UNAVAILABLE_REASON, inputs::recorded_id, ownership::Rivals,
};
use crate::{
    admin::BucketId,
    facts::{
        Bucket,
        caches::Caches,
        metadata::{name_of, namespace_of},
        reference::cluster_of,
        retained::{RETAINED_SITES, RetainedSites},
    },
};

/// The reason of the Warning event.
pub(super) const SITE_OFFLINE: &str = "SiteOffline";
/// The start of the steps.
pub const OFFLINE: &str = "The website is offline, and its bucket stays in Garage. To bring it back";

/// Returns the bucket of a deleted object with an exposure.
fn find_ended_site(bucket: &Bucket) -> Option<&str> {
    bucket.metadata.deletion_timestamp.as_ref()?;
    bucket.spec.website_exposure.as_ref()?;
    recorded_id(bucket)
}

/// Adds the steps to the report of a deletion that waits with its pages. The condition has them too, because events expire.
pub(super) fn add_steps(mut report: Report, bucket: &Bucket) -> Report {
    let (Some(id), Some(ready)) = (find_ended_site(bucket), report.conditions.first_mut()) else {
        return report;
    };
    let is_outage =
        ready.reason == BlockReason::ClusterNotReady.as_str() || ready.reason == UNAVAILABLE_REASON;
    let keeps_pages = ready.reason == RefusalReason::BucketNotEmpty.as_str()
        || (is_outage && !bucket.extra.wants_emptying());
    if !keeps_pages {
        return report;
    }
    let steps = format!(
        "{OFFLINE}, set spec.deletionPolicy: Retain, wait until this object is gone, and apply its manifest with spec.bucketId: {id}"
    );
    ready.message = format!("{}. {steps}", ready.message);
    report.note(true, SITE_OFFLINE, steps)
}

/// Writes [`RetainedSites`].
pub(super) struct Retentions {
    pub client: Client,
    pub caches: Caches,
    pub rivals: Rivals,
}

impl Retentions {
    /// Holds a retained object whose successor would publish its website. Only this object knows that the site is private.
    pub(super) fn find_hold(&self, bucket: &Bucket) -> Result<Option<Refusal>, ReconcileError> {
        if self.rivals.claimed_by(bucket).is_none()
            && let Some(successor) = self.rivals.find_successor(bucket)?
            && successor.is_unprotected()
        {
            let detail = "this object keeps the bucket until that GarageBucket is corrected or deleted";
            return Ok(Some(Refusal::new(
                RefusalReason::SuccessorUnprotected,
                "spec.deletionPolicy",
                detail,
            )));
        }
        Ok(None)
    }

    /// Lets the heir of a released object adopt the bucket, if there is one. Returns the text of the Warning.
    pub(super) async fn pass_on(&self, bucket: &Bucket) -> Result<Option<String>, ReconcileError> {
        let (Some(id), Some(heir)) = (recorded_id(bucket), self.rivals.find_heir(bucket)?) else {
            return Ok(None);
        };
        let own = namespace_of(&bucket.metadata);
        if self.rivals.claimed_by(bucket).is_some() {
            return Ok(None);
        }
        if namespace_of(&heir.object.metadata) == own && cluster_of(bucket).0 != own {
            self.add_entry(bucket, id).await?;
        }
        Ok(Some(format!(
            "The bucket {id} stays in Garage with its objects, because GarageBucket {heir} names it"
        )))
    }

    /// Prepares the return of a website whose object is released. Returns the text of its Warning.
    pub(super) async fn record(&self, bucket: &Bucket) -> Result<Option<String>, ReconcileError> {
        let Some(id) = find_ended_site(bucket).filter(|_| self.rivals.claimed_by(bucket).is_none()) else {
            return Ok(None);
        };
        let is_at_home = cluster_of(bucket).0 == namespace_of(&bucket.metadata);
        let consent = if is_at_home || self.add_entry(bucket, id).await? {
            ""
        } else {
            " ask the owner of the GarageCluster for a grant with bucketIds, and"
        };
        Ok(Some(format!(
            "{OFFLINE},{consent} apply its manifest with spec.bucketId: {id}"
        )))
    }

    /// Returns whether the cluster has the entry. A cluster that cannot take it does not hold the deletion.
    async fn add_entry(&self, bucket: &Bucket, id: &str) -> Result<bool, ReconcileError> {
        let (own, (namespace, name)) = (namespace_of(&bucket.metadata), cluster_of(bucket));
        let cluster = self.caches.clusters.store().get(namespace, name);
        let (Some(cluster), Some(time)) = (cluster, &bucket.metadata.deletion_timestamp) else {
            return Ok(false);
        };
        match self
            .patch(&cluster, cluster.extra.retained.plan_addition(id, own, time.0))
            .await
        {
            Ok(sites) => Ok(sites.find_namespace(id) == Some(own)),
            Err(error)
                if matches!(
                    error.class,
                    ErrorClass::Forbidden
                        | ErrorClass::Invalid
                        | ErrorClass::NotFound
                        | ErrorClass::NotServed
                ) =>
            {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Ends the claims of other namespaces on a bucket that this object is about to adopt.
    pub(super) async fn end_claims(&self, bucket: &Bucket, id: &BucketId) -> Result<(), ReconcileError> {
        let own = namespace_of(&bucket.metadata);
        let clusters = self.caches.clusters.store().filter(|cluster| {
            cluster
                .extra
                .retained
                .find_namespace(id.as_str())
                .is_some_and(|namespace| namespace != own)
        });
        for cluster in clusters {
            if self.rivals.uses_garage_of(bucket, cluster.meta()) {
                self.patch(&cluster, RetainedSites::plan_removal(id.as_str()))
                    .await?;
            }
        }
        Ok(())
    }

    async fn patch(
        &self,
        cluster: &GarageCluster,
        entries: Map<String, Value>,
    ) -> Result<RetainedSites, ReconcileError> {
        let (namespace, name) = (namespace_of(cluster.meta()), name_of(cluster.meta()));
        // Untyped, because the spec in the answer may no longer fit its type.
        let api: Api<DynamicObject> = Api::namespaced_with(
            self.client.clone(),
            namespace,
            &ApiResource::erase::<GarageCluster>(&()),
        );
        let patch = Patch::Merge(json!({"status": {RETAINED_SITES: entries}}));
        let answer = api
            .patch_status(name, &PatchParams::apply(CONTRACT.manager), &patch)
            .await;
        answer
            .map(|cluster| RetainedSites::read(cluster.data.get("status").unwrap_or_default()))
            .map_err(|error| {
                ReconcileError::from_kube(&format!("patch GarageCluster {namespace}/{name}"), &error)
            })
    }
}
