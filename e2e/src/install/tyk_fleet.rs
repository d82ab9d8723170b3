//! Turns the Tyk of [`crate::install::tyk`] into several Pods that wait for the readiness marker, and lists them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, api::ListParams};
use serde_json::{Value, json};

use crate::base::error::Result;
use crate::cluster::Cluster;
use crate::install::tyk::{CONTROL, NAME, Tyk, Which};
use crate::install::tyk_chart;

/// The port of a Pod for plain HTTP.
pub const POD_PORT: u16 = 8000;

/// Returns [`POD_PORT`], or the one port that the Pods of Tyk's chart have.
pub fn choose_pod_port(tyk: &Tyk) -> u16 {
    tyk.chart.as_ref().map_or(POD_PORT, |_| CONTROL)
}

/// Gives the Deployment replicas that wait for the marker, and that serve until the Service has let them go.
///
/// # Errors
/// When the API server refuses.
pub fn use_marker(
    cluster: &Cluster,
    tyk: &Tyk,
    (class, controller): (&str, &str),
    replicas: usize,
) -> Result<()> {
    tyk.class_with(class, controller, json!({"gateway": {"readinessMarker": true}}))?;
    if let Some(chart) = &tyk.chart {
        return tyk_chart::use_sample_values(cluster, chart, &tyk.namespace, replicas);
    }
    let (main, others): (&str, &[&str]) = match tyk.which {
        Which::Double => ("double", &[]),
        Which::Real { .. } => ("gateway", &["plain", "redis"]),
    };
    // As long as a managed Pod waits by default.
    let delay = json!({"preStop": {"sleep": {"seconds": 10}}});
    let probe = |host| json!({"scheme": "HTTP", "path": "/routewright-ready", "port": POD_PORT, "httpHeaders": [{"name": "Host", "value": host}]});
    let mut containers: Vec<Value> = vec![json!({"name": main, "lifecycle": delay,
        "startupProbe": {"httpGet": probe("routewright_started"), "periodSeconds": 1, "failureThreshold": 86_400},
        "readinessProbe": {"httpGet": probe("routewright_ready"), "periodSeconds": 2, "successThreshold": 5}})];
    containers.extend(
        others
            .iter()
            .map(|name| json!({"name": name, "lifecycle": delay})),
    );
    let patch = json!({"spec": {
        "replicas": replicas,
        "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 0, "maxSurge": 2}},
        "template": {"spec": {"terminationGracePeriodSeconds": 12, "containers": containers}}}});
    let patch = patch.to_string();
    cluster
        .kubectl(["-n", &tyk.namespace, "patch", "deployment", NAME, "-p", &patch])
        .map(drop)
}

/// Returns the address of each Pod that has one, and whether the Pod is ready and stays.
///
/// # Errors
/// When the API server refuses.
pub async fn list_pods(cluster: &Cluster, tyk: &Tyk) -> Result<BTreeMap<String, (IpAddr, bool)>> {
    let api: Api<Pod> = Api::namespaced(cluster.client().await?, &tyk.namespace);
    let list = api
        .list(&ListParams::default().labels("app.kubernetes.io/name=tyk"))
        .await?;
    let pods = list.into_iter().filter_map(|pod| {
        let status = pod.status?;
        let mut conditions = status.conditions.iter().flatten();
        let is_ready = conditions.find(|one| one.type_ == "Ready")?.status == "True";
        let stays = pod.metadata.deletion_timestamp.is_none();
        Some((
            pod.metadata.name?,
            (status.pod_ip?.parse().ok()?, is_ready && stays),
        ))
    });
    Ok(pods.collect())
}
