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
    }
    deployment
}

fn find_own_number(live: &Child) -> Option<u16> {
    let own: u16 = live.annotations.get(ANNOTATION)?.parse().ok()?;
    (live.part("spec").get("replicas")? == own).then_some(own)
}
