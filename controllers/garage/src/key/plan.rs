//! Checks the preconditions of a key: spec, grants and cluster. Reads caches and never calls Garage.

use jiff::Timestamp;
use reconcile_kit::Child;
use routewright_crds::{DeletionPolicy, GarageKey};

use super::{
    buckets::BucketJudge,
    decide::KeySituation,
    inputs::{Goal, WantedKey, WantedRequest},
    problem::{KeyProblem, KeyReason},
    record::KeyRecord,
    restored::list_named_buckets,
    secret::{S3Location, SecretLayout},
    step::{KeyEnd, KeyObservations, KeyStep},
    validate::{read_all_buckets, validate_spec},
    website::{WebsiteEntries, find_website_entries},
};
use crate::{
    admin::Credentials,
    connect_only::{Followed, follow, locate_s3},
    facts::{
        Facts, FoundCluster, NotReady,
        foreign_key::is_foreign,
        metadata::namespace_of,
        reference::{build_cluster_reference, cluster_of_key, find_missing_grant},
        restore::may_restore_keys,
    },
    pause::find_pause,
};

/// The result of planning a key.
#[derive(Debug, PartialEq)]
pub(crate) enum KeyPlan {
    /// Another operator manages the object.
    NotOurs,
    /// A precondition fails, and nothing can or must change in Garage.
    Blocked(KeyProblem),
    Work(Box<KeyWork>),
    /// The object is deleted and needs no call to Garage.
    Release,
}

/// The inputs of a run.
#[derive(Debug, PartialEq)]
pub(crate) struct KeyWork {
    /// `None`: the object is deleted and its cluster is gone.
    pub(super) target: Option<Followed>,
    pub(super) wanted: WantedKey,
    pub(super) record: KeyRecord,
    /// The first bucket that the key cannot use.
    pub(super) problem: Option<KeyProblem>,
    pub(super) s3: S3Location,
    /// The credentials that the planned Secret is built from.
    pub(super) credentials: Option<Credentials>,
    /// Why the Secret lacks the URL of the website that the template asks for.
    pub(super) website_problem: Option<String>,
    /// The version of the cached Secret.
    pub(super) secret_version: Option<String>,
}

fn is_retained(key: &GarageKey) -> bool {
    matches!(
        key.spec.deletion_policy,
        Some(DeletionPolicy::Retain | DeletionPolicy::Unknown)
    )
}

/// A deletion with `Retain` writes nothing in Garage, so a pause does not hold it.
fn plan_retained_or_paused(key: &GarageKey, is_deleted: bool) -> Option<KeyPlan> {
    if is_deleted && is_retained(key) {
        return Some(KeyPlan::Release);
    }
    find_pause(key).map(|message| KeyPlan::Blocked(KeyReason::Paused.because(message)))
}

pub(super) fn plan_key(
    judge: &BucketJudge<'_>,
    secret: Option<&Child>,
    cluster_domain: &str,
) -> Result<KeyPlan, NotReady> {
    let key = judge.key;
    if is_foreign(key) {
        return Ok(KeyPlan::NotOurs);
    }
    let (mut wanted, record) = (WantedKey::of(key), KeyRecord::of(key.status.as_ref()));
    let (mut problem, mut s3) = (None, S3Location::default());
    let is_deleted = wanted.goal != Goal::Serve;
    if let Some(plan) = plan_retained_or_paused(key, is_deleted) {
        return Ok(plan);
    }
    // A revoked grant must not block a deletion.
    if !is_deleted {
        let reference = build_cluster_reference("GarageKey", &key.metadata, cluster_of_key(key));
        if let Some(missing) = find_missing_grant(reference, judge.caches)? {
            let denied = KeyReason::GrantDenied.because(missing.message);
            if !missing.is_certain {
                return Ok(KeyPlan::Blocked(denied));
            }
            wanted.goal = Goal::Restrict(denied);
        } else {
            let permitted = judge.judge_entries()?;
            (wanted.access, problem, s3.bucket) = (permitted.access, permitted.problem, permitted.alias);
            add_other_access(judge, &record, &mut wanted)?;
            match validate_spec(key) {
                Ok(rotation) => wanted.rotation = rotation,
                Err(invalid) => wanted.goal = Goal::Restrict(invalid),
            }
        }
        wanted.restore.buckets = list_named_buckets(judge);
        wanted.restore.obstacle = find_obstacle(&wanted, problem.as_ref());
    }
    let layout = SecretLayout::of(key);
    wanted.published = secret.and_then(|secret| layout.read(secret));
    wanted.restore.secret = secret.and_then(|secret| layout.read_restored(secret));
    wanted.witnesses = judge.list_witnesses(&record);
    let website = match wanted.goal {
        Goal::Serve => find_website_entries(judge, &wanted.access),
        _ => WebsiteEntries::default(),
    };
    s3.website = website.found;
    let work = KeyWork {
        website_problem: website.problem,
        target: None,
        wanted,
        record,
        problem,
        s3,
        credentials: None,
        secret_version: secret.map(|secret| secret.version().to_owned()),
    };
    plan_with_cluster(judge, work, cluster_domain)
}

/// Returns the first sign that the rest of a restore has not arrived.
fn find_obstacle(wanted: &WantedKey, problem: Option<&KeyProblem>) -> Option<KeyProblem> {
    if let Goal::Restrict(problem) = &wanted.goal {
        return Some(problem.clone());
    }
    problem.cloned().or_else(|| {
        let held = wanted.requests.iter().find(|request| request.id.is_none())?;
        let message = format!(
            "{} names this key and is not ready; see its condition Ready",
            held.name_source()
        );
        Some(KeyReason::BucketNotReady.because(message))
    })
}

/// Completes the work with the way to Garage.
fn plan_with_cluster(
    judge: &BucketJudge<'_>,
    mut work: KeyWork,
    cluster_domain: &str,
) -> Result<KeyPlan, NotReady> {
    let (key, facts, wanted) = (judge.key, judge.caches, &mut work.wanted);
    let is_deleted = key.metadata.deletion_timestamp.is_some();
    let (namespace, name) = cluster_of_key(key);
    let found = facts.cluster(namespace, name)?;
    let name_cluster =
        |reason: KeyReason, why: &str| reason.because(format!("GarageCluster {namespace}/{name}: {why}"));
    if let (Goal::Serve, FoundCluster::Found(_), Err(why)) = (&wanted.goal, &found, found.require_available())
    {
        wanted.goal = Goal::Restrict(name_cluster(KeyReason::ClusterNotReady, &why));
    }
    if let FoundCluster::Found(cluster) = &found {
        wanted.restore.has_consent = may_restore_keys(cluster, namespace_of(&key.metadata));
    }
    if let Some(plan) = plan_without_garage(wanted, &work.record, found.require_available().is_ok()) {
        return Ok(plan);
    }
    let block = |reason: KeyReason, why: &str| {
        Ok(KeyPlan::Blocked(match &wanted.goal {
            Goal::Restrict(problem) => problem.clone(),
            _ => name_cluster(reason, why),
        }))
    };
    let cluster = match (&found, found.require_available()) {
        (FoundCluster::Unseen(why), _) => return block(KeyReason::ClusterNotVisible, &why.to_string()),
        (FoundCluster::Missing, _) if is_deleted => return Ok(KeyPlan::Work(Box::new(work))),
        (FoundCluster::NotServed, _) if is_deleted && facts.clusters_are_gone() => {
            return Ok(KeyPlan::Work(Box::new(work)));
        }
        // Deleting and revoking do not wait for the phase.
        (FoundCluster::Found(cluster), _) => cluster,
        (_, available) => return block(KeyReason::ClusterNotReady, &available.err().unwrap_or_default()),
    };
    let target = match follow(cluster, &|namespace, name| facts.cluster(namespace, name))? {
        Ok(followed) => followed,
        Err(broken) => return block(KeyReason::ClusterNotReady, &broken.message),
    };
    match locate_s3(cluster, &target.cluster, cluster_domain) {
        Some(found) => work.s3.address = found,
        None if wanted.goal == Goal::Serve => {
            let why = "spec.connectTo.s3ApiEndpoint: must be an http or https URL without password and query";
            return block(KeyReason::ClusterNotReady, why);
        }
        None => {}
    }
    work.target = Some(target);
    Ok(KeyPlan::Work(Box::new(work)))
}

/// Adds the permitted requests of buckets and `spec.allBuckets`.
fn add_other_access(
    judge: &BucketJudge<'_>,
    record: &KeyRecord,
    wanted: &mut WantedKey,
) -> Result<(), NotReady> {
    wanted.requests = judge.judge_requests(&record.managed)?;
    wanted
        .access
        .extend(wanted.requests.iter().filter_map(WantedRequest::to_access));
    wanted.all_buckets = read_all_buckets(judge.key).unwrap_or_default();
    Ok(())
}

/// An object with nothing to delete or revoke does not wait for a cluster or a token.
fn plan_without_garage(wanted: &WantedKey, record: &KeyRecord, is_running: bool) -> Option<KeyPlan> {
    match wanted.goal {
        Goal::Serve => return None,
        // Only the effects know the id of an import that is not recorded, and the keys that the status forgot.
        Goal::Delete => {
            let has_trace =
                wanted.is_imported || record.keys().next().is_some() || record.sweep_after.is_some();
            return (!has_trace && !is_running).then_some(KeyPlan::Release);
        }
        // Only the effects know the time.
        Goal::Restrict(_) if record.overlap_ends_at.is_some() => return None,
        Goal::Restrict(_) | Goal::Release => {}
    }
    let observed = &KeyObservations::default();
    let KeyStep::End(end) = (KeySituation {
        wanted,
        record,
        observed,
        now: Timestamp::MIN,
    })
    .next_step() else {
        return None;
    };
    Some(match *end {
        KeyEnd::Refused(problem) => KeyPlan::Blocked(problem),
        _ => KeyPlan::Release,
    })
}
