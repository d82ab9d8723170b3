//! Derives the condition of a data plane from its children and Pods: the first fault, with its remedy. Pure.

use reconcile_kit::{ChildState, Children, Condition, ErrorClass, children::state::SettledChild};
use serde_json::Value;

use super::{kinds::DEPLOYMENTS, pods::PodFault};
use crate::objects::managed::DATA_PLANE_READY;

/// A Deployment of the data plane, and the fault of its Pods.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Workload {
    pub name: String,
    pub program: PlaneProgram,
    pub fault: Option<PodFault>,
}

/// The program that a Deployment runs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum PlaneProgram {
    Tyk,
    Redis,
}

/// A reason and a message.
type Cause = (&'static str, String);

/// Returns the condition; `None` after a passing error of the API server, which says nothing about the Pods.
pub(super) fn judge(children: &Children, workloads: &[Workload]) -> Option<Condition> {
    let is_passing = |child: &SettledChild| match child.state {
        ChildState::Failed(class, _) => !matches!(class, ErrorClass::Forbidden | ErrorClass::Invalid),
        _ => false,
    };
    if children.0.iter().any(is_passing) {
        return None;
    }
    let statuses = workloads.iter().map(|workload| {
        let child = children.find(&DEPLOYMENTS, &workload.name);
        let live = child.and_then(|child| child.live.as_ref());
        (workload, live.map(|live| live.part("status")).unwrap_or_default())
    });
    let statuses: Vec<(&Workload, Value)> = statuses.collect();
    let cause = explain_children(children)
        .or_else(|| {
            statuses
                .iter()
                .find_map(|(one, status)| explain_pods(one, status))
        })
        .or_else(|| {
            statuses
                .iter()
                .find_map(|(one, status)| explain_wait(one, status))
        });
    Some(match cause {
        Some((reason, message)) => Condition::new(DATA_PLANE_READY, false, reason, message),
        None => Condition::new(DATA_PLANE_READY, true, "Ready", ""),
    })
}

fn explain_children(children: &Children) -> Option<Cause> {
    let (reason, problem) = children.problem()?;
    let (reason, remedy) = match reason {
        "NameTaken" => (reason, "; delete that object, or give the Gateway another name"),
        "Contested" if problem.starts_with("Deployment ") => (
            reason,
            "; if that client scales Tyk, set spec.managed.replicas of the OperatorContext to 0 (chart: tyk.managed.replicas), or else stop it",
        ),
        "Contested" => (reason, "; stop that client"),
        "Failed" => (
            "ObjectRefused",
            "; check the quotas and policies of the namespace, spec.infrastructure, and spec.managed of the OperatorContext",
        ),
        _ => ("Starting", ""),
    };
    Some((reason, format!("{problem}{remedy}")))
}

pub(super) fn has_ready_pod(status: &Value) -> bool {
    status.get("readyReplicas").and_then(Value::as_i64) > Some(0)
}

/// Returns why the API server refuses the Pods of a Deployment, without the random name of the Pod.
pub(super) fn find_refusal(status: &Value) -> Option<&str> {
    let has = |condition: &Value, field, text| condition.get(field).and_then(Value::as_str) == Some(text);
    let mut conditions = status.get("conditions")?.as_array()?.iter();
    let failure = conditions.find(|one| has(one, "type", "ReplicaFailure") && has(one, "status", "True"))?;
    let message = failure.get("message")?.as_str()?;
    Some(
        message
            .split_once("is forbidden: ")
            .map_or(message, |(_, why)| why),
    )
}

fn explain_pods(Workload { name, program, fault }: &Workload, status: &Value) -> Option<Cause> {
    let field = match program {
        PlaneProgram::Tyk => "spec.managed",
        PlaneProgram::Redis => "spec.managed.redis",
    };
    let context = "of the class's OperatorContext";
    let (reason, cause) = match (find_refusal(status), fault) {
        (Some(why), _) => (
            "PodsRefused",
            format!(
                "the API server refuses its Pods: {why}; change that quota or policy, {field}.resources or \
                 spec.managed.platformAssignsUser of the OperatorContext"
            ),
        ),
        (None, Some(PodFault::Image(image))) => (
            "ImageUnavailable",
            format!(
                "the image {image} cannot be pulled; correct {field}.image or spec.managed.pod.imagePullSecrets {context}"
            ),
        ),
        (None, Some(PodFault::Config(why))) => (
            "ContainerNotCreated",
            format!(
                "a container cannot be created: {why}; create the missing object, or correct spec.managed {context}"
            ),
        ),
        (None, Some(PodFault::Crash(code, why))) => (
            "CrashLoop",
            format!(
                "a container keeps ending with exit code {code} ({why}); read `kubectl logs --previous` of its Pod, and \
                 correct {field} {context}"
            ),
        ),
        // A further Pod of Tyk may wait for a new node as a matter of course.
        (None, Some(PodFault::Unschedulable(why)))
            if !has_ready_pod(status) || *program == PlaneProgram::Redis =>
        {
            (
                "Unschedulable",
                format!(
                    "no node takes its Pods: {why}; add capacity or the missing volume claim, or change {field}.resources or \
                 spec.managed.pod of the OperatorContext"
                ),
            )
        }
        (None, _) => return None,
    };
    let serving = if has_ready_pod(status) {
        ". The ready Pods keep serving"
    } else {
        ""
    };
    Some((reason, format!("Deployment {name}: {cause}{serving}")))
}

fn explain_wait(workload: &Workload, status: &Value) -> Option<Cause> {
    // Only the operator makes a Pod of Tyk ready. It never connects to Redis.
    let advice = match workload.program {
        PlaneProgram::Tyk => ", and check that the operator can reach them",
        PlaneProgram::Redis => ". Until then, Tyk refuses requests that need a key",
    };
    let message = format!(
        "Deployment {} has no ready Pod yet; if this lasts, read the events of its Pods{advice}",
        workload.name
    );
    (!has_ready_pod(status)).then_some(("Starting", message))
}
