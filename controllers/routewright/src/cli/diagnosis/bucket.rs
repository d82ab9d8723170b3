//! Walks from a GarageBucket to its website: cluster, grant, hostnames, the Ingress or HTTPRoute, a request.

use routewright_crds::{RECONCILE_ANNOTATION, RECONCILE_PAUSED};
use routewright_garage::exposure::{class::CLASS_ANNOTATION, condition::CONDITION};
use routewright_tyk::objects::Key;
use serde_json::Value;

use super::{
    chain::{Chain, build_grant_command},
    conditions::{explain_conditions, find_condition},
    link::Link,
    operator::Needed,
    remedies::{build_kubectl, explain_pause},
    route::walk_route,
    traffic::{add_backend, add_probe, build_url},
};
use crate::cli::snapshot::{Fields, kinds};

const IF_NOT_FOUND: &str = "Upload the index document, usually index.html. If it exists, compare spec.webApi.rootDomain with root_domain in Garage's configuration.";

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
    follow_cluster(chain, bucket);
    chain.explain_waiting(Needed::Buckets(namespace));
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
        (true, false) => return,
        (true, true) => chain.add_unreported(
            &subject,
            "Check that Routewright runs and watches this namespace.",
        ),
        (false, _) => add_conditions(chain, &subject, bucket, &exposed),
    }
    chain.explain_waiting(Needed::Exposure(namespace));
    let has_child = find_condition(&exposed, CONDITION)
        .is_some_and(|c| matches!(c.text("reason"), "Exposed" | "NotReady"));
    if has_child {
        follow_child(chain, bucket);
    }
}

/// Adds conditions, and gives a missing grant its command.
pub(super) fn add_conditions(chain: &mut Chain<'_>, subject: &str, object: &Value, conditions: &[Value]) {
    let (kind, namespace) = (object.text("kind"), object.text("metadata.namespace"));
    let cluster = object.at("spec.clusterRef").target(namespace);
    for link in explain_conditions(subject, kind, object, conditions) {
        chain.push(match link.message.contains("may not use GarageCluster") {
            true => link.with_command(build_grant_command(
                kinds::GARAGE_GRANT,
                (&format!("kind: {kind}"), namespace),
                ("kind: GarageCluster", &cluster),
            )),
            false => link,
        });
    }
}

/// Adds the GarageCluster of `spec.clusterRef`, and the grant that lets the object use a cluster in another namespace.
pub(super) fn follow_cluster(chain: &mut Chain<'_>, object: &Value) {
    let namespace = object.text("metadata.namespace");
    let key = object.at("spec.clusterRef").target(namespace);
    if let Some(cluster) = chain.find(
        kinds::GARAGE_CLUSTER,
        &key,
        "Create the GarageCluster. If spec.clusterRef is wrong, create the object again, because that field cannot change.",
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
        chain.explain_waiting(Needed::Clusters(cluster.text("metadata.namespace")));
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
        Some(child) if kind == kinds::INGRESS => walk_ingress(chain, bucket, child),
        Some(child) => walk_route(chain, child, IF_NOT_FOUND),
        None => {}
    }
}

fn walk_ingress(chain: &mut Chain<'_>, bucket: &Value, ingress: &Value) {
    let remedy =
        "Install an ingress controller, and name its class in spec.websiteExposure.ingress.ingressClassName.";
    let first = ingress.items("status.loadBalancer.ingress").first();
    let address = first.map_or("", |entry| entry.text_or("ip", entry.text("hostname")));
    let class = ingress.text("spec.ingressClassName");
    // An address shows that a controller serves the Ingress, whatever its class.
    if address.is_empty() && class.is_empty() && ingress.annotation(CLASS_ANNOTATION).is_empty() {
        let link = Link::broken(
            ingress.title(),
            "IngressClassMissing",
            "the Ingress names no class",
        );
        chain.push(
            link.with_remedy(remedy)
                .with_command(build_kubectl("edit", bucket)),
        );
    } else if address.is_empty()
        && !class.is_empty()
        && let Some(class) = chain.find(kinds::INGRESS_CLASS, &Key::cluster(class), remedy)
    {
        chain.push(Link::ok(
            class.title(),
            format!("controller {}", class.text("spec.controller")),
        ));
    }
    chain.push(match address {
        "" => Link::warning(
            ingress.title(),
            "NoAddress",
            "no ingress controller has published an address",
        )
        .with_remedy("Check that the ingress controller runs and that its Service has an external address."),
        address => Link::ok(
            ingress.title(),
            format!(
                "class {}, address {address}",
                ingress.text_or("spec.ingressClassName", "not set")
            ),
        ),
    });
    let Some(rule) = ingress.items("spec.rules").first() else {
        return;
    };
    if let Some(path) = rule.items("http.paths").first() {
        let service = path
            .at("backend.service")
            .target(ingress.text("metadata.namespace"));
        add_backend(
            chain,
            &service,
            Some("Point spec.websiteExposure.backendRef at the Service of Garage's web port."),
        );
    }
    if !address.is_empty() {
        let (scheme, port) = if ingress.items("spec.tls").is_empty() {
            ("http", 80)
        } else {
            ("https", 443)
        };
        add_probe(
            chain,
            &build_url(scheme, rule.text("host"), port, "/"),
            address,
            IF_NOT_FOUND,
        );
    }
}
