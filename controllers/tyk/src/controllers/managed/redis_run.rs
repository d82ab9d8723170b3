//! Notices that the generated Redis has lost its data, by the run that Tyk's Deployment records. Pure.

use reconcile_kit::{Child, Desired};

/// On Tyk's Deployment, the last run of Redis that was ready.
const ANNOTATION: &str = "routewright.dev/redis-run";
/// Earlier versions kept the first run in the annotation, and a later one here.
const EARLIER_POINTER: &str = "/template/metadata/annotations/routewright.dev~1redis-run";

/// The run of a Redis with a volume, whose data outlives each container.
pub(super) const PERSISTENT_RUN: &str = "volume";

/// The runs of Redis. A run is one life of its data.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct RedisRuns {
    recorded: Option<String>,
    ready: Option<String>,
}

impl RedisRuns {
    /// Compares the run that is `ready` now with the one that Tyk's `live` Deployment records.
    pub(super) fn compare(live: Option<&Child>, ready: Option<String>) -> Self {
        let recorded = live.and_then(|live| {
            let spec = live.part("spec");
            let later = spec.pointer(EARLIER_POINTER).and_then(|run| run.as_str());
            later.or(live.annotations.get(ANNOTATION)).map(str::to_owned)
        });
        Self { recorded, ready }
    }

    pub(super) fn has_lost_data(&self) -> bool {
        self.recorded.is_some() && self.ready.is_some() && self.recorded != self.ready
    }

    pub(super) fn find_last(&self) -> Option<&String> {
        self.ready.as_ref().or(self.recorded.as_ref())
    }

    /// Writes the last run into Tyk's Deployment. No Pod is replaced by that.
    pub(super) fn record(&self, mut deployment: Desired) -> Desired {
        if let Some(run) = self.find_last() {
            deployment.annotations.insert(ANNOTATION.to_owned(), run.clone());
        }
        deployment
    }
}
