//! The metrics of keys. No label holds a name or an id.

use prometheus_client::metrics::{counter::Counter, family::Family};
use reconcile_kit::{cache::Listener, metrics::Metrics};

use super::{problem::KeyReason, step::KeyChange};
use crate::facts::{gauge::count_by_reason, key::CachedKey};

/// Registers the gauge of keys by reason.
pub(crate) fn count_keys(metrics: &Metrics) -> Listener<CachedKey> {
    let help = "GarageKeys by the reason of their condition Ready";
    count_by_reason(
        metrics,
        "garage_keys",
        help,
        KeyReason::ALL.map(KeyReason::as_str).into(),
    )
}

/// Counts changes of keys.
#[derive(Clone, Debug, Default)]
pub struct KeyMeter {
    changes: Family<[(&'static str, &'static str); 1], Counter>,
    left: Counter,
}

impl KeyMeter {
    /// Registers the metrics with every known series at 0.
    pub fn new(metrics: &Metrics) -> Self {
        let meter = Self::default();
        metrics.register(|registrar| {
            registrar.register(
                "garage_key_changes",
                "New current keys of GarageKeys by cause",
                meter.changes.clone(),
            );
            registrar.register(
                "garage_keys_left",
                "Keys that may have stayed valid in Garage when their GarageKey went",
                meter.left.clone(),
            );
        });
        for change in KeyChange::ALL {
            meter
                .changes
                .get_or_create(&[("change", change.as_str())])
                .inc_by(0);
        }
        meter
    }

    pub(super) fn count_change(&self, change: KeyChange) {
        self.changes.get_or_create(&[("change", change.as_str())]).inc();
    }

    /// The API server refuses the event `LeftInGarage` in a namespace that is being deleted.
    pub(super) fn count_left(&self) {
        self.left.inc();
    }
}
