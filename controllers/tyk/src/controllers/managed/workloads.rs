//! The Deployments of Tyk and Redis. Both meet the restricted Pod Security Standard. No Pod template depends on a listener,
//! so a new listener restarts no Pod.

use serde_json::{Map, Value, json};

use super::{
    credentials::{CONFIG_KEY, Credentials, REDIS_KEY},
    metadata::{Names, SharedMetadata, select_pods},
};
use crate::{
    managed::{AUTH_KEY, CONTROL_PORT, MAIN_PORT},
    objects::managed::{ContainerSettings, ManagedSettings},
    sync::{MARKER_HOST, MARKER_PATH},
    verdict::ManagedPlane,
};

const TYK_IMAGE: &str = "docker.io/tykio/tyk-gateway:v5.14.0";
const REDIS_IMAGE: &str = "docker.io/valkey/valkey:8.1-alpine";
pub(super) const REDIS_PORT: u16 = 6379;
/// The user and group of all containers.
const NONROOT: u32 = 65532;
/// How long a terminating Pod keeps serving, while proxies and load balancers learn that it goes.
const DRAIN_SECONDS: u32 = 10;

/// Every unprivileged port may get a listener later.
const PORT_WHITELIST: &str =
    r#"{"http":{"ranges":[{"from":1024,"to":65535}]},"https":{"ranges":[{"from":1024,"to":65535}]}}"#;

/// Tyk's settings that are the same for every Gateway, without the prefix `TYK_GW_`.
const TYK_SETTINGS: [(&str, &str); 19] = [
    ("APPPATH", "/var/lib/tyk/apps"),
    ("TEMPLATEPATH", "/opt/tyk-gateway/templates"),
    ("PIDFILELOCATION", "/tmp/tyk.pid"),
    ("PORTWHITELIST", PORT_WHITELIST),
    ("ENABLECUSTOMDOMAINS", "true"),
    ("IGNORECANONICALMIMEHEADERKEY", "true"),
    ("HTTPSERVEROPTIONS_ENABLESTRICTROUTES", "true"),
    ("HTTPSERVEROPTIONS_ENABLEPATHPREFIXMATCHING", "true"),
    ("HTTPSERVEROPTIONS_ENABLEPATHSUFFIXMATCHING", "true"),
    ("HTTPSERVEROPTIONS_ENABLEWEBSOCKETS", "true"),
    ("HTTPSERVEROPTIONS_MINVERSION", "771"),
    ("HASHKEYS", "true"),
    // Tyk's default has 32 bits. A key names its own function, so older keys stay valid.
    ("HASHKEYFUNCTION", "sha256"),
    ("ENABLEHASHEDKEYSLISTING", "true"),
    ("POLICIES_POLICYPATH", POLICIES_PATH),
    // With several Pods, the default limiter counts rejected requests too, and so locks a busy client out.
    ("ENABLEFIXEDWINDOWRATELIMITER", "true"),
    // Tyk 5.14 writes a cached key with a quota back to Redis after its deletion.
    ("LOCALSESSIONCACHE_DISABLECACHESESSIONSTATE", "true"),
    ("MAXIDLECONNSPERHOST", "500"),
    ("STORAGE_TYPE", "redis"),
];

/// Variables of the context, each with the default that Tyk would prefer to it.
const DISPLACING: [(&str, &str); 3] = [
    ("TYK_GW_POLICIES_POLICYRECORDNAME", "TYK_GW_POLICIES_POLICYPATH"),
    (
        "TYK_GW_ENABLEREDISROLLINGLIMITER",
        "TYK_GW_ENABLEFIXEDWINDOWRATELIMITER",
    ),
    (
        "TYK_GW_ENABLESENTINELRATELIMITER",
        "TYK_GW_ENABLEFIXEDWINDOWRATELIMITER",
    ),
];

/// Tyk stores policies only in a folder that exists.
const POLICIES_PATH: &str = "/var/lib/tyk/policies";

/// What GRPCRoutes need. The timeouts limit the life of a stream; Tyk's default is two minutes.
const GRPC_SETTINGS: [(&str, &str); 4] = [
    ("HTTPSERVEROPTIONS_ENABLEHTTP2", "true"),
    ("PROXYENABLEHTTP2", "true"),
    ("HTTPSERVEROPTIONS_READTIMEOUT", "3600"),
    ("HTTPSERVEROPTIONS_WRITETIMEOUT", "3600"),
];

/// Where the ConfigMap with further CAs is mounted.
const AUTHORITIES_PATH: &str = "/etc/tyk-ca";

/// Returns the Deployment of Tyk without its metadata.
pub(super) fn build_tyk(shared: &SharedMetadata, plane: &ManagedPlane, credentials: &Credentials) -> Value {
    let settings = &*plane.settings;
    let name = &shared.names.tyk.name;
    let marker = json!({
        "path": MARKER_PATH, "port": MAIN_PORT,
        "httpHeaders": [{"name": "Host", "value": MARKER_HOST}],
    });
    let mut mounts = vec![
        json!({"name": "config", "mountPath": "/etc/tyk", "readOnly": true}),
        json!({"name": "apps", "mountPath": "/var/lib/tyk/apps"}),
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
    let container = json!({
        "name": "tyk",
        "args": ["--conf", format!("/etc/tyk/{CONFIG_KEY}")],
        "env": list_variables(&shared.names, plane),
        "envFrom": settings.redis_secret.as_ref().map(|name| {
            json!([{"prefix": "TYK_GW_STORAGE_", "secretRef": {"name": name}}])
        }),
        "ports": [{"name": "control", "containerPort": CONTROL_PORT, "protocol": "TCP"}],
        "readinessProbe": {"httpGet": marker, "periodSeconds": 2, "timeoutSeconds": 5, "failureThreshold": 3},
        "livenessProbe": {
            "httpGet": {"path": "/hello", "port": CONTROL_PORT},
            "periodSeconds": 10, "timeoutSeconds": 5, "failureThreshold": 6,
        },
        "lifecycle": {"preStop": {"sleep": {"seconds": DRAIN_SECONDS}}},
        "volumeMounts": mounts,
    });
    let defaults = (TYK_IMAGE, json!({"requests": {"cpu": "100m", "memory": "256Mi"}}));
    let pod = json!({
        // Tyk waits up to 30 s for open requests.
        "terminationGracePeriodSeconds": DRAIN_SECONDS + 35,
        "containers": [complete_container(container, &settings.tyk, defaults)],
        "volumes": volumes,
    });
    let spec = json!({
        "replicas": settings.replicas,
        "selector": {"matchLabels": select_pods(name)},
        "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 0, "maxSurge": "25%"}},
        "template": {
            "metadata": shared.build_pod_metadata(name, &credentials.tyk_revision()),
            "spec": complete_pod(pod, settings),
        },
    });
    json!({"spec": merge([spec])})
}

/// Returns the Deployment of a Redis that keeps its data in memory only.
pub(super) fn build_redis(
    shared: &SharedMetadata,
    settings: &ManagedSettings,
    credentials: &Credentials,
) -> Value {
    let name = &shared.names.redis;
    let container = json!({
        "name": "redis",
        // The images of Valkey and Redis both pass arguments that begin with a dash to their server.
        "args": ["--save", "", "--appendonly", "no", "--requirepass", format!("$({REDIS_KEY})")],
        "env": [refer_to_secret(REDIS_KEY, &shared.names, REDIS_KEY)],
        "ports": [{"name": "redis", "containerPort": REDIS_PORT, "protocol": "TCP"}],
        "readinessProbe": {"tcpSocket": {"port": REDIS_PORT}, "periodSeconds": 2},
    });
    let defaults = (REDIS_IMAGE, json!({"requests": {"cpu": "10m", "memory": "32Mi"}}));
    let pod = json!({"containers": [complete_container(container, &settings.redis, defaults)]});
    json!({"spec": {
        "replicas": 1,
        "selector": {"matchLabels": select_pods(name)},
        // Two Pods would each hold a part of the keys.
        "strategy": {"type": "Recreate"},
        "template": {
            "metadata": shared.build_pod_metadata(name, &credentials.redis_revision()),
            "spec": complete_pod(pod, settings),
        },
    }})
}

fn refer_to_secret(variable: &str, names: &Names, key: &str) -> Value {
    json!({"name": variable, "valueFrom": {"secretKeyRef": {"name": names.tyk.name, "key": key}}})
}

/// Lists Tyk's variables. Those of the context come last, and replace a default of the same name or purpose.
fn list_variables(names: &Names, plane: &ManagedPlane) -> Vec<Value> {
    let settings = &*plane.settings;
    let set = |name: &str, value: &str| json!({"name": format!("TYK_GW_{name}"), "value": value});
    let mut variables = vec![
        set("LISTENPORT", &MAIN_PORT.to_string()),
        set("CONTROLAPIPORT", &CONTROL_PORT.to_string()),
        set("ENABLEJSVM", &settings.runs_scripts.to_string()),
        refer_to_secret("TYK_GW_SECRET", names, AUTH_KEY),
    ];
    variables.extend(TYK_SETTINGS.map(|(name, value)| set(name, value)));
    if plane.serves_grpc {
        variables.extend(GRPC_SETTINGS.map(|(name, value)| set(name, value)));
    }
    if settings.authorities.is_some() {
        variables
            .push(json!({"name": "SSL_CERT_DIR", "value": format!("{AUTHORITIES_PATH}:/etc/ssl/certs")}));
    }
    if settings.redis_secret.is_none() {
        let address = format!("{}.{}.svc:{REDIS_PORT}", names.redis, names.tyk.namespace);
        variables.push(set("STORAGE_ADDRS", &address));
        variables.push(refer_to_secret("TYK_GW_STORAGE_PASSWORD", names, REDIS_KEY));
    }
    variables.retain(|default| {
        let name = default.get("name").and_then(Value::as_str).unwrap_or_default();
        !settings
            .env
            .iter()
            .any(|(given, _)| given == name || DISPLACING.contains(&(given.as_str(), name)))
    });
    variables.extend(settings.env.iter().map(|(_, variable)| variable.clone()));
    variables
}

fn complete_container(own: Value, given: &ContainerSettings, (image, resources): (&str, Value)) -> Value {
    let common = json!({
        "image": given.image.as_deref().unwrap_or(image),
        "resources": given.resources.as_ref().unwrap_or(&resources),
        "securityContext": {
            "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]},
        },
    });
    merge([common, own])
}

fn complete_pod(own: Value, settings: &ManagedSettings) -> Value {
    let common = json!({
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "securityContext": {
            "runAsNonRoot": true, "runAsUser": NONROOT, "runAsGroup": NONROOT, "fsGroup": NONROOT,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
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
