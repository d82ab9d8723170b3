//! Decides the number of Tyk's Pods, and hands that number over to an autoscaler. Pure.

use reconcile_kit::{Child, Desired};
use serde_json::Value;

/// On Tyk's Deployment, the number of Pods that the operator has set.
const ANNOTATION: &str = "routewright.dev/replicas";

/// Writes the number of Pods into Tyk's Deployment. Kubernetes resets a field to 1 when its last manager lets go. So without a
/// `wanted` number, the operator keeps its last one until another client has changed it.
pub(super) fn set_replicas(mut deployment: Desired, wanted: Option<u16>, live: Option<&Child>) -> Desired {
    let wanted = wanted.filter(|number| *number > 0);
    let replicas = wanted.or_else(|| find_own_number(live?));
    if let (Some(number), Some(Value::Object(spec))) = (replicas, deployment.body.get_mut("spec")) {
        spec.insert("replicas".to_owned(), number.into());
        deployment
            .annotations
            .insert(ANNOTATION.to_owned(), number.to_string());
        if wanted.is_none() {
            deployment.options.keep = Some(keep_live_number);
        }
    }
    deployment
}

fn find_own_number(live: &Child) -> Option<u16> {
    let own: u16 = live.annotations.get(ANNOTATION)?.parse().ok()?;
    (live.part("spec").get("replicas")? == own).then_some(own)
}

/// Another client may scale between the plan and its write. The operator then keeps that number in place of its own.
fn keep_live_number(body: &mut Value, live: &Value) {
    let Some(number) = live.pointer("/spec/replicas") else {
        return;
    };
    if let Some(planned) = body.pointer_mut("/spec/replicas") {
        planned.clone_from(number);
    }
    if let Some(Value::Object(annotations)) = body.pointer_mut("/metadata/annotations") {
        annotations.insert(ANNOTATION.to_owned(), number.to_string().into());
    }
}
