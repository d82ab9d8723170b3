//! The gauge of the share of its memory limit that a managed Gateway needs for its routes. Followers report it too.

use std::{collections::BTreeMap, sync::atomic::AtomicU64};

use prometheus_client::metrics::{family::Family, gauge::Gauge};
use reconcile_kit::metrics::Metrics;

use crate::{
    index::{Answer, ChangeListener, Index},
    objects::Key,
};

/// The labels `gateway_namespace`, `gateway` and `costliest_namespace`.
type MemoryLabels = [(&'static str, String); 3];

/// The gauge `tyk_memory_estimate_ratio`.
#[derive(Debug)]
pub struct MemoryGauge(Family<MemoryLabels, Gauge<f64, AtomicU64>>);

impl MemoryGauge {
    /// Registers the gauge.
    pub fn new(metrics: &Metrics) -> Self {
        let gauge = Family::default();
        metrics.register(|r| {
            r.register(
                "tyk_memory_estimate_ratio",
                "Estimated share of its memory limit that a Pod of a managed Gateway needs for the routes",
                gauge.clone(),
            );
        });
        Self(gauge)
    }

    /// Returns the listener that keeps the gauge up to date.
    pub(super) fn follow_index(self, index: Index) -> ChangeListener {
        let Self(gauge) = self;
        let shown = parking_lot::Mutex::new(BTreeMap::<Key, MemoryLabels>::new());
        Box::new(move |changes| {
            let mut shown = shown.lock();
            for key in &changes.gateways {
                let estimate = match index.gateway(key) {
                    Answer::Known(verdict) => verdict.memory,
                    Answer::None => None,
                    Answer::Pending(..) => continue,
                };
                let old = shown.remove(key);
                if let Some(estimate) = estimate {
                    let labels = [
                        ("gateway_namespace", key.namespace.clone()),
                        ("gateway", key.name.clone()),
                        ("costliest_namespace", estimate.costliest),
                    ];
                    gauge
                        .get_or_create(&labels)
                        .set(estimate.needed as f64 / estimate.limit.max(1) as f64);
                    shown.insert(key.clone(), labels);
                }
                if let Some(old) = old.filter(|old| shown.get(key) != Some(old)) {
                    gauge.remove(&old);
                }
            }
        })
    }
}
