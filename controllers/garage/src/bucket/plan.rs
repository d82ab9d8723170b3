//! Checks the preconditions of a bucket: spec, grant and cluster. Reads caches and never calls Garage.

use kube::ResourceExt;
use routewright_crds::{GarageBucket, GarageCluster};

use super::{
    End, Known, Phase, Refusal, RefusalReason, WantedBucket,
    decide::next_step,
    step::{Observed, Step},
};
use crate::{
    admin::BucketId,
    connect_only::{Followed, follow},
    facts::{
        Bucket, Facts, FoundCluster, NotReady, Unseen,
        cluster::{self, Unavailable},
        metadata::namespace_of,
        reference::{build_grant_reference, cluster_of, find_missing_grant, may_adopt},
    },
    pause::find_pause,
    phrases::NOT_ALLOWED,
};

/// The finalizer of another operator for this API group. That operator manages each object that carries it.
pub const FOREIGN_FINALIZER: &str = "garagebucket.garage.rajsingh.info/finalizer";

pub(super) const READY: &str = "Ready";

/// The result of planning a bucket.
#[derive(Clone, Debug, PartialEq)]
pub enum BucketPlan {
    /// Another operator manages the object.
    NotOurs,
    /// A precondition fails; the text names cause and remedy.
    Blocked(BlockReason, String),
    /// Run the state machine.
    Work(Box<Work>),
    /// The object is deleted and needs no call to Garage.
    Release,
    /// The object is deleted and its cluster is gone, as the text explains. The bucket stays in Garage.
    Abandon(String),
}

reconcile_kit::named_enum! {
    /// A failed precondition. The bucket in Garage stays unchanged.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum BlockReason {
        /// The spec cannot be acted upon.
        InvalidSpec,
        /// No grant lets this bucket use its cluster.
        GrantDenied,
        /// No grant lets this object adopt the bucket in `spec.bucketId`.
        BucketScopeDenied,
        /// The cluster is missing, not Running, or its Admin API cannot be used.
        ClusterNotReady,
        /// The cluster may exist, and this installation cannot see it.
        ClusterNotVisible,
        /// An annotation pauses the object.
        Paused,
    }
}

impl BlockReason {
    /// Returns the phase of a bucket that is not being deleted; `None` keeps the phase.
    pub(super) fn phase(self, recorded: bool) -> Option<Phase> {
        match self {
            Self::InvalidSpec | Self::GrantDenied | Self::BucketScopeDenied => Some(Phase::Failed),
            // An outage or a pause does not change the bucket in Garage.
            Self::ClusterNotReady | Self::ClusterNotVisible | Self::Paused if recorded => None,
            Self::ClusterNotReady | Self::ClusterNotVisible | Self::Paused => Some(Phase::Pending),
        }
    }
}

/// The inputs of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Work {
    /// The cluster whose spec locates the Admin API.
    pub target: Followed,
    /// The desired state.
    pub wanted: WantedBucket,
    /// The records of earlier runs.
    pub known: Known,
    /// The first entry about a key that is not in effect. The controller adds it.
    pub unserved: Option<super::UnservedEntry>,
}

pub(super) fn is_foreign(bucket: &GarageBucket) -> bool {
    bucket
        .finalizers()
        .iter()
        .any(|finalizer| finalizer == FOREIGN_FINALIZER)
}

/// Checks the preconditions. `claimed_by` names another object that owns the bucket.
pub fn plan(bucket: &Bucket, facts: &dyn Facts, claimed_by: Option<String>) -> Result<BucketPlan, NotReady> {
    if is_foreign(bucket) {
        return Ok(BucketPlan::NotOurs);
    }
    let deleting = bucket.metadata.deletion_timestamp.is_some();
    let (namespace, name) = cluster_of(bucket);
    let known = Known {
        claimed_by,
        ..Known::recall(bucket)
    };
    // A retained, claimed or never created bucket needs no call to Garage, so it does not wait for a cluster or a token.
    if deleting
        && next_step(&WantedBucket::of(bucket, None), &known, &Observed::default()) == Step::End(End::Gone)
    {
        return Ok(BucketPlan::Release);
    }
    if let Some(blocked) = check_object(bucket, facts)? {
        return Ok(blocked);
    }
    let meanwhile = match (deleting, &known.bucket_id) {
        (true, _) => {
            "; until then the bucket in Garage is not removed. Or set spec.deletionPolicy: Retain, which leaves it there"
        }
        (false, Some(_)) => "; the bucket in Garage stays as it is meanwhile",
        (false, None) => "",
    };
    let describe = |why: &str| format!("GarageCluster {namespace}/{name}: {why}");
    let blocked = |reason, why: &str| Ok(BucketPlan::Blocked(reason, describe(why)));
    let not_ready = |why: &str| blocked(BlockReason::ClusterNotReady, why);
    let unseen = |why: &Unseen| blocked(BlockReason::ClusterNotVisible, &format!("{why}{meanwhile}"));
    let found = facts.cluster(namespace, name);
    // An invisible namespace may hold a grant.
    if let Ok(FoundCluster::Unseen(why)) = &found
        && why.hides_grants(facts.unseen_grants(namespace).as_ref())
    {
        return unseen(why);
    }
    // A revoked grant must not block a deletion.
    if !deleting && let Some(blocked) = check_grants(bucket, &known, facts)? {
        return Ok(blocked);
    }
    let cluster = match found? {
        FoundCluster::Found(cluster) => cluster,
        FoundCluster::Unseen(why) => return unseen(&why),
        missing @ (FoundCluster::Missing | FoundCluster::NotServed) => {
            let (why, gone) = match missing {
                FoundCluster::NotServed => (
                    "the API server does not serve GarageCluster v1beta2; install its CRD",
                    facts.clusters_are_gone(),
                ),
                _ => ("not found; create it or correct spec.clusterRef", true),
            };
            if deleting && gone {
                return Ok(BucketPlan::Abandon(describe(why)));
            }
            return not_ready(why);
        }
    };
    if !deleting && let Err(why) = cluster::check_available(&cluster) {
        let state = match why {
            Unavailable::Deleting => "is being deleted".to_owned(),
            Unavailable::NotRunning => describe_phase(&cluster),
        };
        return not_ready(&format!("{state}{meanwhile}"));
    }
    let target = match follow(&cluster, &|ns, name| facts.cluster(ns, name))? {
        Ok(followed) => followed,
        Err(broken) => return not_ready(&broken.message),
    };
    let mut wanted = WantedBucket::of(bucket, find_web_root(&cluster).as_deref());
    wanted.is_https = !deleting && wanted.website.is_some() && cluster.extra.is_https;
    Ok(plan_work(target, wanted, known))
}

/// Returns the refusal that a bucket gets whatever Garage holds.
pub fn find_own_fault(bucket: &Bucket) -> Option<Refusal> {
    let mut wanted = WantedBucket::of(bucket, None);
    // The installation decides whether the fields about keys are supported.
    wanted.unsupported = None;
    let known = Known {
        shows_hazard: false,
        ..Known::of(bucket)
    };
    if let Step::End(End::Refuse(refusal)) = next_step(&wanted, &known, &Observed::default()) {
        return Some(refusal);
    }
    wanted.rules.find_fault().map(|message| Refusal {
        reason: RefusalReason::InvalidRules,
        field: "spec",
        message: message.clone(),
    })
}

/// Returns the plan of an object that may not use its cluster, or not adopt its bucket. A recorded bucket stays bound.
fn check_grants(
    bucket: &GarageBucket,
    known: &Known,
    facts: &dyn Facts,
) -> Result<Option<BucketPlan>, NotReady> {
    if let Some(missing) = find_missing_grant(build_grant_reference(bucket), facts)? {
        return Ok(Some(BucketPlan::Blocked(
            BlockReason::GrantDenied,
            missing.message,
        )));
    }
    // The state machine refuses a malformed id.
    let id = bucket.spec.bucket_id.as_deref().and_then(BucketId::parse);
    let Some(id) = id.filter(|_| known.bucket_id.is_none()) else {
        return Ok(None);
    };
    if may_adopt(bucket, id.as_str(), facts)? {
        return Ok(None);
    }
    let (own, (namespace, name)) = (namespace_of(&bucket.metadata), cluster_of(bucket));
    let message = format!(
        "spec.bucketId: GarageBuckets of namespace {own} may not adopt this bucket of GarageCluster {namespace}/{name}: \
         create a GarageReferenceGrant in namespace {namespace} with spec.from [{{kind: GarageBucket, namespace: {own}}}] \
         and spec.to [{{kind: GarageCluster, name: {name}, bucketIds: [{id}]}}]"
    );
    Ok(Some(BucketPlan::Blocked(BlockReason::BucketScopeDenied, message)))
}

fn plan_work(target: Followed, wanted: WantedBucket, known: Known) -> BucketPlan {
    BucketPlan::Work(Box::new(Work {
        target,
        wanted,
        known,
        unserved: None,
    }))
}

/// The exposure controllers report an unusable root domain; here it only omits the website's URL.
fn find_web_root(cluster: &GarageCluster) -> Option<String> {
    let root = cluster::root_domain(cluster).ok()??;
    cluster::web_enabled(&cluster.spec).then(|| root.as_str().to_owned())
}

/// Returns the plan of an object that is paused or has an unusable spec. The spec does not block a deletion.
fn check_object(bucket: &GarageBucket, facts: &dyn Facts) -> Result<Option<BucketPlan>, NotReady> {
    if let Some(message) = find_pause(bucket) {
        return Ok(Some(BucketPlan::Blocked(BlockReason::Paused, message)));
    }
    if bucket.metadata.deletion_timestamp.is_some() {
        return Ok(None);
    }
    let problem = find_spec_problem(bucket, facts)?;
    Ok(problem.map(|message| BucketPlan::Blocked(BlockReason::InvalidSpec, message)))
}

fn find_spec_problem(bucket: &GarageBucket, facts: &dyn Facts) -> Result<Option<String>, NotReady> {
    if bucket.spec.cluster_ref.kube_config_secret_ref.is_some() {
        return Ok(Some(
            "spec.clusterRef.kubeConfigSecretRef: is not supported; remove it".to_owned(),
        ));
    }
    let (field, alias) = match bucket.spec.global_alias.as_deref() {
        None | Some("") => ("metadata.name", bucket.name_any()),
        Some(alias) => ("spec.globalAlias", alias.to_owned()),
    };
    if !facts.guards().allows_alias(&alias) {
        return Ok(Some(format!(
            "{field}: the alias {alias:?} is a hostname for Garage's web API and {NOT_ALLOWED}: set a \
             spec.globalAlias without '.', or {} or a name below",
            facts.guards().hostname_suffixes.join(" or ")
        )));
    }
    if !alias.contains('.') {
        return Ok(None);
    }
    let namespace = bucket.namespace().unwrap_or_default();
    let refusal = facts
        .namespace_limit(&namespace)?
        .find_refusal(&namespace, &alias);
    Ok(
        refusal
            .map(|why| format!("{field}: an alias with '.' is a hostname for Garage's web API, and {why}")),
    )
}

/// Repeats the phase and the reason of a cluster, but not its message, which may vary.
fn describe_phase(cluster: &GarageCluster) -> String {
    let phase = cluster::phase(cluster).unwrap_or("not set");
    let status = cluster.status.as_ref();
    let conditions = status.and_then(|s| s.conditions.as_deref()).unwrap_or_default();
    let why = conditions
        .iter()
        .find(|c| c.type_ == READY && c.status == "False" && !c.reason.is_empty())
        .map(|c| format!(" ({}, see its condition Ready)", c.reason))
        .unwrap_or_default();
    format!("status.phase is {phase}{why}; waiting for Running")
}
