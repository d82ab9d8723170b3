//! Reads the annotation that pauses a bucket or a key. Each controller's plan decides what a pause holds back.

use std::time::Duration;

use kube::ResourceExt;
use reconcile_kit::Outcome;
use routewright_crds::{RECONCILE_ANNOTATION, RECONCILE_PAUSED};

/// The outcome of a paused object. Removing the annotation triggers a reconcile, so the interval is only a safety net.
pub(crate) const PAUSED_OUTCOME: Outcome = Outcome::Waiting {
    reason: "pause",
    retry: Duration::from_secs(3600),
};

/// Returns the message for the status if the object is paused.
pub(crate) fn find_pause(object: &impl ResourceExt) -> Option<String> {
    let value = object.annotations().get(RECONCILE_ANNOTATION)?;
    let effect = match object.meta().deletion_timestamp {
        Some(_) => "the deletion waits",
        None => "Routewright changes nothing for this object",
    };
    (value == RECONCILE_PAUSED).then(|| {
        format!(
            "paused: {effect}; remove the annotation {RECONCILE_ANNOTATION}: {RECONCILE_PAUSED} to resume"
        )
    })
}
