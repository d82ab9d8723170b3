//! The Pods of the data planes, as far as they explain why a Deployment is not ready.

use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodStatus};
use kube::{Resource, ResourceExt as _, core::ObjectMeta, runtime::reflector::ObjectRef};
use reconcile_kit::{
    Context,
    cache::{Handle, Scope, Selector},
};
use serde::Deserialize;

use super::metadata::{GATEWAY_ANNOTATION, WORKLOAD_LABEL};
use crate::index::WatchedGateway;

/// A container that is not ready after this many restarts is in a crash loop, also between two back-offs.
const CRASH_LOOP_RESTARTS: i32 = 2;

/// A cached Pod without its spec.
#[derive(Clone, Debug, Deserialize, Resource)]
#[resource(inherit = Pod)]
pub(crate) struct PlanePod {
    metadata: ObjectMeta,
    #[serde(default)]
    status: PodStatus,
}

/// Why a Pod does not run. The texts name no Pod and no time, so that a retry of the kubelet causes no status write.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PodFault {
    /// The image cannot be pulled.
    Image(String),
    /// The kubelet cannot create the container, with its message.
    Config(String),
    /// The container keeps ending, with its last exit code and the kubelet's reason.
    Crash(i32, String),
    /// No node takes the Pod, with the scheduler's message.
    Unschedulable(String),
}

/// Returns the cache of the Pods that have the label of a data plane.
pub(crate) fn watch_pods(context: &Context) -> Handle<PlanePod> {
    context.hub.typed(&Scope::All, &Selector::labels(WORKLOAD_LABEL))
}

/// Returns the Gateway of a Pod.
pub(crate) fn find_gateway(pod: &PlanePod) -> Vec<ObjectRef<WatchedGateway>> {
    let named = pod.annotations().get(GATEWAY_ANNOTATION).zip(pod.namespace());
    let reference = named.map(|(name, namespace)| ObjectRef::new(name).within(&namespace));
    reference.into_iter().collect()
}

impl PlanePod {
    /// Whether the Pod belongs to a Deployment and is not terminating.
    pub(super) fn belongs_to(&self, namespace: &str, workload: &str) -> bool {
        self.metadata.namespace.as_deref() == Some(namespace)
            && self
                .labels()
                .get(WORKLOAD_LABEL)
                .is_some_and(|name| name == workload)
            && self.metadata.deletion_timestamp.is_none()
    }

    /// Names the run of a ready Redis container; the name changes with the Pod and with each restart.
    pub(super) fn name_redis_run(&self) -> Option<String> {
        let mut containers = self.status.container_statuses.iter().flatten();
        let ready = containers.find(|container| container.name == "redis" && container.ready)?;
        Some(format!("{}.{}", self.uid()?, ready.restart_count))
    }

    pub(super) fn find_fault(&self) -> Option<PodFault> {
        let mut containers = self.status.container_statuses.iter().flatten();
        containers.find_map(find_container_fault).or_else(|| {
            let mut conditions = self.status.conditions.iter().flatten();
            let refusal = conditions.find(|one| one.reason.as_deref() == Some("Unschedulable"))?;
            Some(PodFault::Unschedulable(
                refusal.message.clone().unwrap_or_default(),
            ))
        })
    }
}

fn find_container_fault(container: &ContainerStatus) -> Option<PodFault> {
    let waiting = container.state.as_ref().and_then(|state| state.waiting.as_ref());
    match waiting.and_then(|waiting| waiting.reason.as_deref()) {
        Some("ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull" | "InvalidImageName") => {
            Some(PodFault::Image(container.image.clone()))
        }
        Some("CreateContainerConfigError" | "CreateContainerError") => {
            Some(PodFault::Config(waiting?.message.clone().unwrap_or_default()))
        }
        reason => {
            let is_looping = reason == Some("CrashLoopBackOff")
                || (!container.ready && container.restart_count >= CRASH_LOOP_RESTARTS);
            let states = [&container.state, &container.last_state].into_iter().flatten();
            let end = states.filter_map(|state| state.terminated.as_ref()).next()?;
            is_looping.then(|| PodFault::Crash(end.exit_code, end.reason.clone().unwrap_or_default()))
        }
    }
}
