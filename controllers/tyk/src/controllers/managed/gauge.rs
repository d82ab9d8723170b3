//! The gauge that tells whether each Deployment of a data plane has a ready Pod. A scrape reads it from the caches, so it
//! needs no leader. The Gateway's condition cannot tell that: it is False too while old Pods serve through a failed rollout.

use std::{collections::BTreeSet, fmt, sync::Arc};

use jiff::Timestamp;
use kube::{Resource as _, ResourceExt as _};
use parking_lot::Mutex;
use prometheus_client::{
    encoding::{EncodeMetric, MetricEncoder},
    metrics::MetricType,
};
use reconcile_kit::{Child, Context, cache::Handle, metrics::Metrics};

use super::{kinds::DEPLOYMENTS, metadata::Names, readiness::has_ready_pod};
use crate::{
    index::{Answer, Index, WatchedGateway},
    verdict::PlaneDemand,
};

/// The time for a first ready Pod, which may need a new node and its image.
const FIRST_START_SECONDS: i64 = 600;

/// The labels `gateway_namespace`, `gateway` and `program`.
type PlaneLabels = [(&'static str, String); 3];

/// The gauge `tyk_data_plane_up`.
#[derive(Clone, Default)]
pub struct PlaneGauge(Arc<Mutex<Option<PlaneObserver>>>);

impl PlaneGauge {
    /// Registers the gauge, which has no series yet.
    pub fn new(metrics: &Metrics) -> Self {
        let this = Self::default();
        let help = "Whether the Tyk or the Redis of a managed Gateway has a ready Pod";
        metrics.register(|r| r.register("tyk_data_plane_up", help, this.clone()));
        this
    }

    /// Lets each scrape read the caches.
    pub(crate) fn observe(self, context: &Context, index: Index, gateways: Handle<WatchedGateway>) {
        *self.0.lock() = Some(PlaneObserver {
            index,
            gateways,
            deployments: context.children(DEPLOYMENTS),
            started: BTreeSet::new(),
        });
    }
}

impl fmt::Debug for PlaneGauge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PlaneGauge").finish_non_exhaustive()
    }
}

impl EncodeMetric for PlaneGauge {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        let samples = self.0.lock().as_mut().map(PlaneObserver::take_samples);
        for (labels, is_up) in samples.unwrap_or_default() {
            encoder.encode_family(&labels)?.encode_gauge(&i64::from(is_up))?;
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Gauge
    }
}

struct PlaneObserver {
    index: Index,
    gateways: Handle<WatchedGateway>,
    deployments: Handle<Child>,
    /// The programs that have had a ready Pod, by the uid of their Gateway. Replacing their Deployment is no first start.
    started: BTreeSet<(Option<String>, &'static str)>,
}

impl PlaneObserver {
    fn take_samples(&mut self) -> Vec<(PlaneLabels, bool)> {
        let Some(deployments) = self.deployments.store().complete() else {
            return Vec::new();
        };
        let (started, now) = (std::mem::take(&mut self.started), Timestamp::now());
        let mut samples = Vec::new();
        for gateway in self
            .gateways
            .store()
            .filter(|one| one.meta().deletion_timestamp.is_none())
        {
            let key = gateway.key();
            let (names, demand) = (Names::of(&key), self.find_demand(&gateway));
            for (program, name) in [("tyk", &names.tyk.name), ("redis", &names.redis)] {
                let (live, id) = (deployments.get(&key.namespace, name), (gateway.uid(), program));
                let is_expected = match &demand {
                    PlaneDemand::None => false,
                    PlaneDemand::Keep => live.is_some() || started.contains(&id),
                    PlaneDemand::Deploy(plane) => program == "tyk" || plane.settings.redis_secret.is_none(),
                };
                if !is_expected {
                    continue;
                }
                let is_up = live
                    .as_ref()
                    .is_some_and(|live| has_ready_pod(&live.part("status")));
                let metadata = live.as_ref().map_or(gateway.meta(), |live| &live.metadata);
                if is_up || started.contains(&id) {
                    self.started.insert(id);
                } else if may_be_starting(metadata.creation_timestamp.as_ref().map(|time| time.0), now) {
                    continue;
                }
                let labels = [
                    ("gateway_namespace", key.namespace.clone()),
                    ("gateway", key.name.clone()),
                    ("program", program.to_owned()),
                ];
                samples.push((labels, is_up));
            }
        }
        samples
    }

    fn find_demand(&self, gateway: &WatchedGateway) -> PlaneDemand {
        match self.index.gateway(&gateway.key()) {
            Answer::Known(verdict) => verdict.demand,
            Answer::Pending(..) => PlaneDemand::Keep,
            Answer::None => PlaneDemand::None,
        }
    }
}

fn may_be_starting(created: Option<Timestamp>, now: Timestamp) -> bool {
    created.is_some_and(|created| now.duration_since(created).as_secs() < FIRST_START_SECONDS)
}
