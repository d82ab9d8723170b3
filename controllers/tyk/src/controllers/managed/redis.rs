//! The Deployment of the generated Redis. Any change of its Pod template restarts Redis and erases the API keys. So the
//! template of a live Deployment changes only with the credentials and with the context's fields about Redis and Pods. Pure.

use reconcile_kit::Child;
use serde_json::{Map, Value, json};

use super::{
    credentials::{Credentials, REDIS_KEY},
    defaults::ImageSource,
    metadata::{OWN_PREFIX, REDIS_PORT, SharedMetadata, select_pods},
    readiness::find_refusal,
    variables::refer_to_secret,
    workloads::{VALKEY_IMAGE, complete_container, complete_pod},
};
use crate::objects::managed::ManagedSettings;

const DATA_PATH: &str = "/data";
/// How long a Pod without a volume waits for a lost node. Kubernetes' default is 300 s, in which every key is refused.
const LOST_NODE_SECONDS: u32 = 30;

/// The form of the Pod template. A new default needs a new variant, which only new Deployments get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RedisShape {
    /// No writable folder and a moving image tag, as Deployments of earlier versions have it.
    Original,
    /// The data is in memory only.
    InMemory,
    /// The data is in the user's PersistentVolumeClaim.
    Persistent,
}

impl RedisShape {
    fn choose(settings: &ManagedSettings, live_template: Option<&Value>) -> Self {
        let has_data_folder = |template: &Value| {
            let volumes = template.pointer("/spec/volumes").and_then(Value::as_array);
            let mut names = volumes
                .into_iter()
                .flatten()
                .filter_map(|volume| volume.get("name"));
            names.any(|name| name == "data")
        };
        match live_template {
            _ if settings.has_redis_volume() => Self::Persistent,
            Some(template) if !has_data_folder(template) => Self::Original,
            _ => Self::InMemory,
        }
    }

    fn default_image(self) -> &'static str {
        match self {
            Self::Original => "docker.io/valkey/valkey:8.1-alpine",
            Self::InMemory | Self::Persistent => VALKEY_IMAGE,
        }
    }
}

/// Returns the Deployment without its metadata.
pub(super) fn build_redis(
    shared: &SharedMetadata,
    settings: &ManagedSettings,
    credentials: &Credentials,
    images: &ImageSource,
    live: Option<&Child>,
) -> Value {
    let name = &shared.names.redis;
    let live_template = live.and_then(find_used_template);
    let shape = RedisShape::choose(settings, live_template.as_ref());
    let mut metadata = shared.build_pod_metadata(name, &credentials.redis_revision());
    if let Some(template) = &live_template {
        metadata = keep_metadata(&metadata, template);
    }
    json!({"spec": {
        "replicas": 1,
        "selector": {"matchLabels": select_pods(name)},
        "strategy": choose_strategy(shape, live),
        "template": {"metadata": metadata, "spec": build_pod(shared, settings, images, shape)},
    }})
}

/// Two Pods must not write one claim. In every other case the old Pod serves until the new one is ready, so that a missing
/// claim or image takes no route offline.
fn choose_strategy(shape: RedisShape, live: Option<&Child>) -> Value {
    if shape == RedisShape::Persistent && !live.is_some_and(may_run_in_memory) {
        return json!({"type": "Recreate"});
    }
    json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}})
}

/// Whether a Pod of the Deployment may lack the claim.
pub(super) fn may_run_in_memory(live: &Child) -> bool {
    let (spec, status) = (live.part("spec"), live.part("status"));
    let has_claim = spec
        .pointer("/template/spec/volumes/0/persistentVolumeClaim")
        .is_some();
    let is_rolling = spec
        .pointer("/strategy/type")
        .is_some_and(|name| name == "RollingUpdate");
    let observed = status.get("observedGeneration").and_then(Value::as_i64);
    let has_rolled =
        observed >= live.metadata.generation && status.get("replicas") == status.get("updatedReplicas");
    !has_claim || (is_rolling && !has_rolled)
}

/// Returns the Pod template, unless the API server admits no Pod of it. No key exists then, and a new label may be the cure.
pub(super) fn find_used_template(live: &Child) -> Option<Value> {
    let status = live.part("status");
    let has_pod = status.get("replicas").and_then(Value::as_i64) > Some(0);
    let is_used = has_pod || find_refusal(&status).is_none();
    live.part("spec").get("template").filter(|_| is_used).cloned()
}

/// Returns the labels and annotations of the live template, with the operator's own from `planned`.
fn keep_metadata(planned: &Value, live_template: &Value) -> Value {
    let combine = |part: &str| {
        let live = live_template
            .get("metadata")
            .and_then(|metadata| metadata.get(part));
        let mut kept = live.and_then(Value::as_object).cloned().unwrap_or_default();
        let planned = planned.get(part).and_then(Value::as_object);
        let own = planned
            .into_iter()
            .flatten()
            .filter(|(key, _)| key.starts_with(OWN_PREFIX));
        kept.extend(own.map(|(key, value)| (key.clone(), value.clone())));
        kept
    };
    let [labels, annotations]: [Map<String, Value>; 2] = ["labels", "annotations"].map(combine);
    json!({"labels": labels, "annotations": annotations})
}

fn build_pod(
    shared: &SharedMetadata,
    settings: &ManagedSettings,
    images: &ImageSource,
    shape: RedisShape,
) -> Value {
    let volume = match shape {
        RedisShape::Original => None,
        // The entrypoint of some Valkey images refuses a folder that it cannot write.
        RedisShape::InMemory => Some(json!({"name": "data", "emptyDir": {}})),
        RedisShape::Persistent => {
            Some(json!({"name": "data", "persistentVolumeClaim": {"claimName": shared.names.redis}}))
        }
    };
    let storage: &[&str] = match shape {
        RedisShape::Persistent => &["--appendonly", "yes", "--dir", DATA_PATH],
        _ => &["--appendonly", "no"],
    };
    let password = format!("$({REDIS_KEY})");
    // The images of Valkey and Redis both pass arguments that begin with a dash to their server.
    let arguments = [&["--save", ""], storage, &["--requirepass", &password]].concat();
    let container = json!({
        "name": "redis",
        "args": arguments,
        "env": [refer_to_secret(REDIS_KEY, &shared.names, REDIS_KEY)],
        "ports": [{"name": "redis", "containerPort": REDIS_PORT, "protocol": "TCP"}],
        "readinessProbe": {"tcpSocket": {"port": REDIS_PORT}, "periodSeconds": 2},
        "volumeMounts": volume.as_ref().map(|_| json!([{"name": "data", "mountPath": DATA_PATH}])),
    });
    let resources = json!({"requests": {"cpu": "10m", "memory": "32Mi"}});
    let pod = json!({
        "containers": [complete_container(container, &settings.redis, (&images.locate(shape.default_image()), resources))],
        "volumes": volume.as_slice(),
        "tolerations": list_tolerations(settings, shape),
    });
    complete_pod(pod, settings, images)
}

/// Lists the context's tolerations, and those that let a Pod without a volume leave a lost node early.
fn list_tolerations(settings: &ManagedSettings, shape: RedisShape) -> Vec<Value> {
    let given = settings.pod.get("tolerations").and_then(Value::as_array);
    let mut tolerations = given.cloned().unwrap_or_default();
    for key in ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"] {
        let is_given = tolerations
            .iter()
            .any(|one| one.get("key").is_some_and(|given| given == key));
        if shape == RedisShape::InMemory && !is_given {
            tolerations.push(json!({
                "key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": LOST_NODE_SECONDS,
            }));
        }
    }
    tolerations
}
