//! The Deployment of Tyk, and the parts that it shares with that of Redis. Both meet the restricted Pod Security Standard. No
//! Pod template depends on a listener, so a new listener restarts no Pod.

use serde_json::{Map, Value, json};

use super::{
    cache,
    credentials::CONFIG_KEY,
    defaults::{ImageSource, PlaneDefaults},
    metadata::{SharedMetadata, select_pods},
    variables::{APPS_PATH, AUTHORITIES_PATH, list_variables},
};
use crate::{
    data_plane::{
        managed::{CONTROL_PORT, MAIN_PORT},
        tyk_settings::POLICIES_PATH,
    },
    objects::managed::{ContainerSettings, ManagedSettings},
    sync::{GATE_HOST, MARKER_HOST, MARKER_PATH},
    verdict::ManagedPlane,
};

const TYK_IMAGE: &str = "docker.io/tykio/tyk-gateway:v5.14.0";
pub(super) const VALKEY_IMAGE: &str = "docker.io/valkey/valkey:8.1.11-alpine";
/// The user and group of all containers, unless the platform assigns them.
const NONROOT: u32 = 65532;
/// How long a terminating Pod keeps serving by default, while proxies and load balancers learn that it goes.
const DRAIN_SECONDS: u16 = 10;

/// Returns the Deployment of Tyk without its metadata and its number of Pods. A new `revision` replaces its Pods.
pub(super) fn build_tyk(
    shared: &SharedMetadata,
    plane: &ManagedPlane,
    defaults: &PlaneDefaults,
    revision: &str,
    has_cache: bool,
) -> Value {
    let settings = &*plane.settings;
    let name = &shared.names.tyk.name;
    let probe = |host| json!({"path": MARKER_PATH, "port": MAIN_PORT, "httpHeaders": [{"name": "Host", "value": host}]});
    let mut mounts = vec![
        json!({"name": "config", "mountPath": "/etc/tyk", "readOnly": true}),
        json!({"name": "apps", "mountPath": APPS_PATH}),
        json!({"name": "policies", "mountPath": POLICIES_PATH}),
        json!({"name": "tmp", "mountPath": "/tmp"}),
    ];
    let mut volumes = vec![
        json!({"name": "config", "secret": {"secretName": name, "items": [{"key": CONFIG_KEY, "path": CONFIG_KEY}]}}),
        json!({"name": "apps", "emptyDir": {}}),
        json!({"name": "policies", "emptyDir": {}}),
        json!({"name": "tmp", "emptyDir": {}}),
    ];
    if let Some(config_map) = &settings.authorities {
        mounts.push(json!({"name": "authorities", "mountPath": AUTHORITIES_PATH, "readOnly": true}));
        // Optional, because only the namespaces with private backends have one.
        volumes.push(json!({"name": "authorities", "configMap": {"name": config_map, "optional": true}}));
    }
    let drain_seconds = settings.drain_seconds.unwrap_or(DRAIN_SECONDS);
    let container = json!({
        "name": "tyk",
        "args": ["--conf", format!("/etc/tyk/{CONFIG_KEY}")],
        "env": list_variables(&shared.names, plane, defaults.search_domain.as_deref(), has_cache),
        "envFrom": settings.redis_secret.as_ref().map(|name| {
            json!([{"prefix": "TYK_GW_STORAGE_", "secretRef": {"name": name}}])
        }),
        "ports": [{"name": "control", "containerPort": CONTROL_PORT, "protocol": "TCP"}],
        // Only the operator lets a process pass, so the kubelet waits a day before it restarts the container.
        "startupProbe": {"httpGet": probe(GATE_HOST), "periodSeconds": 1, "timeoutSeconds": 5, "failureThreshold": 86_400},
        // A Pod that wakes from a hang still has its marker. The successes give the operator time to update its routes.
        "readinessProbe": {"httpGet": probe(MARKER_HOST), "periodSeconds": 2, "timeoutSeconds": 5, "failureThreshold": 3,
            "successThreshold": 3},
        "livenessProbe": {
            "httpGet": {"path": "/hello", "port": CONTROL_PORT},
            "periodSeconds": 10, "timeoutSeconds": 5, "failureThreshold": 6,
        },
        "lifecycle": {"preStop": {"sleep": {"seconds": drain_seconds}}},
        "volumeMounts": mounts,
    });
    // No limit: one upload beyond it would end the Pod, with every route, on a node that has the memory.
    let resources = json!({"requests": {"cpu": "100m", "memory": "512Mi"}});
    let spread = settings.pod.get("topologySpreadConstraints").cloned();
    let pod = json!({
        // After the drain, Tyk waits up to 30 s for open requests, except those of HTTP/2 without TLS.
        "terminationGracePeriodSeconds": drain_seconds + 35,
        "topologySpreadConstraints": spread.unwrap_or_else(|| spread_over_nodes(name)),
        "initContainers": has_cache.then(|| [build_cache(settings, &defaults.images)]),
        "containers": [complete_container(container, &settings.tyk, (&defaults.images.locate(TYK_IMAGE), resources))],
        "volumes": volumes,
    });
    let pod = merge([pod, defaults.build_dns(&shared.names.tyk.namespace)]);
    let spec = json!({
        "selector": {"matchLabels": select_pods(name)},
        "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 0, "maxSurge": "25%"}},
        "template": {
            "metadata": shared.build_pod_metadata(name, revision),
            "spec": complete_pod(pod, settings, &defaults.images),
        },
    });
    json!({"spec": merge([spec])})
}

fn build_cache(settings: &ManagedSettings, images: &ImageSource) -> Value {
    let defaults = (&*images.locate(VALKEY_IMAGE), Value::Null);
    complete_container(cache::build_container(), &settings.redis, defaults)
}

/// Prefers different nodes for the Pods of one rollout. A second key, such as the zone, would end that on nodes without its label.
fn spread_over_nodes(workload: &str) -> Value {
    json!([{
        "maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "ScheduleAnyway",
        "labelSelector": {"matchLabels": select_pods(workload)}, "matchLabelKeys": ["pod-template-hash"],
    }])
}

/// Adds the image, the resources and the confinement. A change here restarts every generated Redis.
pub(super) fn complete_container(
    own: Value,
    given: &ContainerSettings,
    (image, resources): (&str, Value),
) -> Value {
    let common = json!({
        "image": given.image.as_deref().unwrap_or(image),
        "resources": given.resources.as_ref().unwrap_or(&resources),
        "securityContext": {
            "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]},
        },
    });
    merge([common, own])
}

/// Adds the context's fields and the confinement. A change here restarts every generated Redis.
pub(super) fn complete_pod(own: Value, settings: &ManagedSettings, images: &ImageSource) -> Value {
    let user = Some(NONROOT).filter(|_| !settings.platform_assigns_user);
    let security = json!({
        "runAsNonRoot": true, "runAsUser": user, "runAsGroup": user, "fsGroup": user,
        "seccompProfile": {"type": "RuntimeDefault"},
    });
    let common = json!({
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "imagePullSecrets": images.list_pull_secrets(settings),
        "securityContext": merge([security]),
    });
    merge([settings.pod.clone().into(), common, own])
}

/// Joins the fields of objects; a later one wins. Leaves out nulls and empty lists, which the API server does not store.
pub(super) fn merge<const N: usize>(objects: [Value; N]) -> Value {
    let mut merged = Map::new();
    for object in objects {
        if let Value::Object(fields) = object {
            merged.extend(fields);
        }
    }
    merged.retain(|_, value| !value.is_null() && !value.as_array().is_some_and(Vec::is_empty));
    merged.into()
}
