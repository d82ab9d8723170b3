//! Walks from a GarageBucket to its website: cluster, grant, hostnames, the Ingress or HTTPRoute, a request.

use routewright_crds::{RECONCILE_ANNOTATION, RECONCILE_PAUSED};
use routewright_garage::{
    bucket::QuotaState,
    exposure::{
        condition::CONDITION,
        redirects::{HOSTS_SUFFIX, HTTPS_SUFFIX, PROBE_SUFFIX},
    },
    phrases::MAY_NOT_USE,
};
use routewright_tyk::objects::Key;
use serde_json::Value;

use super::{
    chain::{Chain, build_grant_command},
    conditions::{explain_conditions, find_condition},
    ingress::walk_ingress,
    link::Link,
    operator::Needed,
    remedies::{build_kubectl, explain_pause},
    route::walk_route,
    visit::Content,
};
use crate::cli::snapshot::{Fields, Snapshot, kinds};

pub(super) fn walk_bucket<'a>(chain: &mut Chain<'a>, bucket: &'a Value) {
    let (subject, namespace) = (bucket.title(), bucket.text("metadata.namespace"));
    let (exposed, own): (Vec<Value>, Vec<Value>) = bucket
        .items("status.conditions")
        .iter()
        .cloned()
        .partition(|c| c.text("type") == CONDITION);
    let is_created = !bucket.text("status.bucketId").is_empty();
    match (own.is_empty(), is_created) {
        (false, _) => add_conditions(chain, &subject, bucket, &own),
        (true, true) => chain.push(Link::ok(&subject, "exists in Garage")),
        (true, false) => chain.add_unreported(
            &subject,
            "Check that Routewright runs with garageBuckets.enabled, or that your Garage operator runs.",
        ),
    }
    add_quota(chain, bucket);
    follow_cluster(chain, bucket);
    chain.add_operator(Needed::Buckets(namespace));
    let subject = format!("Website of {}", bucket.key());
    if bucket.annotation(RECONCILE_ANNOTATION) == RECONCILE_PAUSED {
        if own.iter().any(|c| c.text("reason") == "Paused") {
            return;
        }
        let effect = "Routewright does not update the exposure of this bucket";
        return chain.push(explain_pause(&subject, bucket, "bucket", effect));
    }
    if bucket.at("spec.websiteExposure").is_null() {
        return chain.push(Link::ok(
            subject,
            "not requested (spec.websiteExposure is not set)",
        ));
    }
    match (exposed.is_empty(), is_created) {
        (true, _) if !bucket.at("metadata.deletionTimestamp").is_null() => {
            return chain.push(Link::ok(subject, "offline, because the bucket is being deleted"));
        }
        (true, false) => return,
        (true, true) => chain.add_unreported(
            &subject,
            "Check that Routewright runs and watches this namespace.",
        ),
        (false, _) => add_conditions(chain, &subject, bucket, &exposed),
    }
    chain.add_operator(Needed::Exposure(namespace));
    let has_child = find_condition(&exposed, CONDITION)
        .is_some_and(|c| matches!(c.text("reason"), "Exposed" | "NotReady"));
    if has_child {
        follow_child(chain, bucket);
    }
}

/// Returns the state of a bucket that has used most of a quota.
pub fn judge_quota(bucket: &Value) -> Option<QuotaState> {
    let usage = bucket.at("status.quotaUsage");
    let percent = usage
        .at("sizePercent")
        .as_u64()
        .max(usage.at("objectPercent").as_u64());
    percent.and_then(QuotaState::of)
}

fn add_quota(chain: &mut Chain<'_>, bucket: &Value) {
    if let Some(state) = judge_quota(bucket) {
        let link = Link::warning(
            format!("Quota of {}", bucket.key()),
            state.as_str(),
            state.describe(),
        );
        chain.push(
            link.with_remedy("Raise spec.quotas, or delete objects.")
                .with_command(build_kubectl("edit", bucket)),
        );
    }
}

/// Adds conditions, and gives a missing grant its command.
pub(super) fn add_conditions(chain: &mut Chain<'_>, subject: &str, object: &Value, conditions: &[Value]) {
    let (kind, namespace) = (object.text("kind"), object.text("metadata.namespace"));
    let cluster = object.at("spec.clusterRef").target(namespace);
    for link in explain_conditions(subject, kind, object, conditions) {
        chain.push(
            match link.message.contains(&format!("{MAY_NOT_USE} GarageCluster")) {
                true => link.with_command(build_grant_command(
                    kinds::GARAGE_GRANT,
                    (&format!("kind: {kind}"), namespace),
                    ("kind: GarageCluster", &cluster),
                )),
                false => link,
            },
        );
    }
}

/// Adds the GarageCluster of `spec.clusterRef`, and the grant that lets the object use a cluster in another namespace.
pub(super) fn follow_cluster(chain: &mut Chain<'_>, object: &Value) {
    let namespace = object.text("metadata.namespace");
    let key = object.at("spec.clusterRef").target(namespace);
    if let Some(cluster) = chain.find(
        kinds::GARAGE_CLUSTER,
        &key,
        "Create the GarageCluster. To correct spec.clusterRef, delete the object and create it again, because that field cannot change.",
    ) {
        walk_cluster(chain, cluster);
    }
    // The operator checks the grant before it exposes or creates anything. A tenant may rarely read the grant itself.
    let conditions = object.items("status.conditions");
    let is_denied = conditions
        .iter()
        .any(|c| c.text("message").contains("GarageReferenceGrant"));
    let has_passed = conditions.iter().any(|c| {
        matches!(
            c.text("reason"),
            "BucketReady" | "KeyReady" | "Exposed" | "NotReady"
        )
    });
    if key.namespace != namespace && has_passed && !is_denied {
        chain.push(Link::ok(
            "Grant",
            format!("namespace {namespace} may use GarageCluster {key}"),
        ));
    }
}

pub(super) fn walk_cluster(chain: &mut Chain<'_>, cluster: &Value) {
    let is_handle = !cluster.at("spec.connectTo").is_null();
    match (cluster.items("status.conditions"), cluster.text("status.phase")) {
        ([_, ..], _) => chain.add_status(cluster),
        ([], "Running") => chain.push(Link::ok(cluster.title(), "Running")),
        ([], "") if is_handle => chain.add_unreported(
            &cluster.title(),
            "Check that Routewright runs with garageBuckets.enabled.",
        ),
        ([], _) => {
            let message = format!("status.phase is {}", cluster.text_or("status.phase", "not set"));
            let remedy = "Check the operator that runs this Garage. Routewright itself needs spec.connectTo to use an existing Garage.";
            chain.push(Link::broken(cluster.title(), "NotRunning", message).with_remedy(remedy));
        }
    }
    if is_handle {
        chain.add_operator(Needed::Clusters(cluster.text("metadata.namespace")));
    }
}

fn follow_child<'a>(chain: &mut Chain<'a>, bucket: &'a Value) {
    let exposure = bucket.at("status.websiteExposure");
    let hostnames: Vec<_> = exposure
        .items("hostnames")
        .iter()
        .filter_map(Value::as_str)
        .collect();
    if !hostnames.is_empty() {
        chain.push(Link::ok("Hostnames", hostnames.join(", ")));
    }
    let kind = if exposure.text("type") == kinds::INGRESS.name {
        kinds::INGRESS
    } else {
        kinds::ROUTE
    };
    let key = Key::new(bucket.text("metadata.namespace"), exposure.text("name"));
    if key.name.is_empty() {
        return;
    }
    match chain.find(
        kind,
        &key,
        "Check that Routewright runs: it creates this object again within seconds.",
    ) {
        Some(child) if kind == kinds::INGRESS => walk_ingress(chain, child, Some(bucket)),
        Some(child) => walk_route(chain, child, Content::of_child(child)),
        None => {}
    }
    if kind == kinds::ROUTE && chain.request.is_none() {
        for (suffix, field) in [
            (HOSTS_SUFFIX, "redirectHostnames"),
            (HTTPS_SUFFIX, "gateway.httpsRedirect"),
            (PROBE_SUFFIX, "gateway"),
        ] {
            let key = Key::new(&key.namespace, format!("{}{suffix}", key.name));
            if !bucket.at("spec.websiteExposure").at(field).is_null()
                && let Ok(route) = chain.snapshot.get(kinds::ROUTE, &key)
            {
                walk_route(chain, route, Content::Website);
            }
        }
    }
}

/// Returns the bucket that an Ingress or HTTPRoute was generated for.
pub(super) fn find_owning_bucket<'a>(snapshot: &'a Snapshot, child: &Value) -> Option<&'a Value> {
    let mut owners = child.items("metadata.ownerReferences").iter();
    let owner = owners.find(|owner| owner.text("kind") == kinds::BUCKET.name)?;
    let bucket = snapshot.get(kinds::BUCKET, &owner.target(child.text("metadata.namespace")));
    bucket
        .ok()
        .filter(|bucket| bucket.text("status.websiteExposure.name") == child.text("metadata.name"))
}
