//! Replaces Tyk's Pods after the generated Redis has lost its data. A running Tyk hides lost certificates behind its cache
//! and fails handshakes when that expires, while a new Pod shows the loss and gets them uploaded at once. Pure.

use reconcile_kit::{Child, Desired};
use serde_json::Value;

/// On Tyk's Deployment, the first run of Redis. On its Pods, the latest run if that is another one.
const ANNOTATION: &str = "routewright.dev/redis-run";
const POD_ANNOTATIONS: &str = "/spec/template/metadata/annotations";

/// The runs of the Redis container that Tyk's Deployment records.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct RedisRuns {
    first: Option<String>,
    later: Option<String>,
}

impl RedisRuns {
    /// Adds the run that is `ready` now to those of the `live` Deployment.
    pub(super) fn update(live: Option<&Child>, ready: Option<String>) -> Self {
        let first = live
            .and_then(|live| live.annotations.get(ANNOTATION))
            .map(str::to_owned);
        let first = first.or_else(|| ready.clone());
        let recorded = || {
            Some(
                live?
                    .rest()
                    .pointer(POD_ANNOTATIONS)?
                    .get(ANNOTATION)?
                    .as_str()?
                    .to_owned(),
            )
        };
        let later = ready.filter(|run| Some(run) != first.as_ref()).or_else(recorded);
        Self { first, later }
    }

    /// Writes the runs into Tyk's Deployment.
    pub(super) fn record(&self, mut deployment: Desired) -> Desired {
        let name = || ANNOTATION.to_owned();
        deployment
            .annotations
            .extend(self.first.clone().map(|run| (name(), run)));
        if let Some(Value::Object(annotations)) = deployment.body.pointer_mut(POD_ANNOTATIONS) {
            annotations.extend(self.later.clone().map(|run| (name(), run.into())));
        }
        deployment
    }
}
