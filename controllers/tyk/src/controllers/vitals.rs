//! Asks each Tyk whether it serves and reaches its Redis, for a gauge and a condition of its Gateways. Leaves out what
//! `managed` learns from the Pods. Only the leader asks.

use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};

use futures::future::join_all;
use jiff::Timestamp;
use parking_lot::Mutex;
use prometheus_client::{
    encoding::{EncodeMetric, MetricEncoder},
    metrics::MetricType,
};
use reconcile_kit::{Condition, ConditionStatus, Object as _, Report, cache::Handle, metrics::Metrics};

use super::start::find_age;
use crate::{
    index::{Answer, Caches, Index, WatchedGateway},
    objects::{Key, managed::DATA_PLANE_READY},
    sync::{Fleets, Pulse},
    verdict::{Connection, PlaneDemand},
};

/// The type of the condition that a Gateway has while its Tyk lacks Redis.
pub const REDIS_CONNECTED: &str = "routewright.dev/RedisConnected";
/// The time between two checks in the operator. Tyk checks its Redis as often.
pub const INTERVAL: Duration = Duration::from_secs(10);
/// The time that Tyk gets to connect to a generated Redis that has become ready.
const RECONNECT: Duration = Duration::from_secs(60);
/// The schema of a Gateway allows eight conditions, and the controller of data planes writes one.
const MAX_CONDITIONS: usize = 7;

/// The last pulse of each Gateway, and the gauge `tyk_gateway_reachable`.
#[derive(Clone, Debug, Default)]
pub struct Vitals(Arc<Mutex<BTreeMap<Key, Pulse>>>);

impl Vitals {
    /// Registers the gauge, which has no series yet.
    pub fn new(metrics: &Metrics) -> Self {
        let this = Self::default();
        let help = "Whether the Tyk of a Gateway answers, and whether it reaches its Redis";
        metrics.register(|r| r.register("tyk_gateway_reachable", help, this.clone()));
        this
    }

    /// Adds the condition if the Gateway's Tyk lacks Redis.
    pub(super) fn report_redis(&self, report: &mut Report, gateway: &Key) {
        if lacks_redis(&self.0.lock(), gateway) && report.conditions.len() < MAX_CONDITIONS {
            let message = "Tyk cannot reach its Redis, so it refuses valid keys; start Redis, or correct Tyk's settings for its storage";
            report.conditions.push(Condition::new(
                REDIS_CONNECTED,
                false,
                "RedisUnreachable",
                message,
            ));
        }
    }
}

fn lacks_redis(pulses: &BTreeMap<Key, Pulse>, gateway: &Key) -> bool {
    pulses
        .get(gateway)
        .is_some_and(|pulse| pulse.redis == Some(false))
}

impl EncodeMetric for Vitals {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        for (key, pulse) in self.0.lock().iter() {
            for (program, is_up) in [("tyk", pulse.tyk), ("redis", pulse.redis)] {
                let labels = [
                    ("gateway_namespace", &*key.namespace),
                    ("gateway", &*key.name),
                    ("program", program),
                ];
                if let Some(is_up) = is_up {
                    encoder.encode_family(&labels)?.encode_gauge(&i64::from(is_up))?;
                }
            }
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Gauge
    }
}

struct MonitoredGateway {
    key: Key,
    connection: Arc<Connection>,
    is_managed: bool,
}

pub(super) struct VitalsMonitor {
    vitals: Vitals,
    index: Index,
    gateways: Handle<WatchedGateway>,
    sync: Arc<Fleets>,
}

impl VitalsMonitor {
    pub(super) fn new(vitals: &Vitals, index: &Index, caches: &Caches, sync: &Arc<Fleets>) -> Self {
        Self {
            vitals: vitals.clone(),
            index: index.clone(),
            gateways: caches.gateways.clone(),
            sync: Arc::clone(sync),
        }
    }

    /// Never ends. Calls `notify` for each Gateway whose condition changes.
    pub(super) async fn run(self, interval: Duration, notify: impl Fn(&Key)) {
        loop {
            tokio::time::sleep(interval).await;
            let new = self.take_pulses().await;
            let old = std::mem::replace(&mut *self.vitals.0.lock(), new.clone());
            let keys = old.keys().chain(new.keys());
            keys.filter(|key| lacks_redis(&old, key) != lacks_redis(&new, key))
                .for_each(&notify);
        }
    }

    fn select_gateway(&self, gateway: &WatchedGateway) -> Option<MonitoredGateway> {
        let key = gateway.key();
        let ready_for = find_age(
            gateway.conditions(),
            DATA_PLANE_READY,
            ConditionStatus::True,
            Timestamp::now(),
        );
        let Answer::Known(verdict) = self.index.gateway(&key) else {
            return None;
        };
        let is_managed = match &verdict.demand {
            PlaneDemand::None => false,
            PlaneDemand::Deploy(plane)
                if plane.settings.redis_secret.is_some() || ready_for >= Some(RECONNECT) =>
            {
                true
            }
            PlaneDemand::Deploy(_) | PlaneDemand::Keep => return None,
        };
        Some(MonitoredGateway {
            connection: self.index.gateway_connection(&key)?,
            key,
            is_managed,
        })
    }

    /// Asks once for all Gateways of one context.
    async fn take_pulses(&self) -> BTreeMap<Key, Pulse> {
        let all = self.gateways.store().filter(|_| true);
        let gateways: Vec<_> = all.iter().filter_map(|one| self.select_gateway(one)).collect();
        let connections: BTreeMap<_, _> = gateways
            .iter()
            .map(|one| (&one.connection.context, &one.connection))
            .collect();
        let answers = join_all(connections.values().map(|one| self.sync.take_pulse(one))).await;
        let answers: BTreeMap<_, _> = connections.into_keys().zip(answers).collect();
        let pulses = gateways.iter().filter_map(|one| {
            let mut pulse = *answers.get(&one.connection.context)?;
            pulse.tyk = pulse.tyk.filter(|_| !one.is_managed);
            Some((one.key.clone(), pulse))
        });
        pulses.collect()
    }
}
