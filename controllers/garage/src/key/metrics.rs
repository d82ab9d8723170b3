//! The metrics of keys. No label holds a name or an id.

use prometheus_client::metrics::{counter::Counter, family::Family, gauge::Gauge};
use reconcile_kit::{
    Object as _,
    cache::{Change, Listener},
    metrics::Metrics,
    status::condition::find,
};
use routewright_crds::GarageKey;

use super::{problem::KeyReason, report::READY, step::KeyChange};

type KeyLabel = [(&'static str, &'static str); 1];

/// Counts keys by the reason of their condition, and changes of keys.
#[derive(Clone, Debug, Default)]
pub struct KeyMeter {
    keys: Family<KeyLabel, Gauge>,
    changes: Family<KeyLabel, Counter>,
    left: Counter,
}

impl KeyMeter {
    /// Registers the metrics with every known series at 0.
    pub fn new(metrics: &Metrics) -> Self {
        let meter = Self::default();
        metrics.register(|registrar| {
            registrar.register(
                "garage_keys",
                "GarageKeys by the reason of their condition Ready",
                meter.keys.clone(),
            );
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
        meter.reset_keys();
        meter
    }

    fn reset_keys(&self) {
        self.keys.clear();
        for reason in KeyReason::ALL {
            self.keys.get_or_create(&[("reason", reason.as_str())]).set(0);
        }
    }

    pub(super) fn count_change(&self, change: KeyChange) {
        self.changes.get_or_create(&[("change", change.as_str())]).inc();
    }

    /// The API server refuses the event `LeftInGarage` in a namespace that is being deleted.
    pub(super) fn count_left(&self) {
        self.left.inc();
    }

    /// Returns a listener that updates the gauge from the changes of a key cache.
    pub(crate) fn follow(&self) -> Listener<GarageKey> {
        let meter = self.clone();
        Box::new(move |change| {
            let (old, new) = match change {
                Change::Applied { old, new } => (old.as_ref(), Some(new)),
                Change::Deleted { old } => (Some(old), None),
                Change::Ready => return,
                Change::Stopped => return meter.reset_keys(),
            };
            for (key, step) in [(old, -1), (new, 1)] {
                if let Some(key) = key {
                    meter
                        .keys
                        .get_or_create(&[("reason", find_reason(key))])
                        .inc_by(step);
                }
            }
        })
    }
}

/// A reason that another controller wrote must not become a label.
fn find_reason(key: &GarageKey) -> &'static str {
    find(key.conditions(), READY).map_or("Pending", |ready| {
        let mut known = KeyReason::ALL.into_iter().map(KeyReason::as_str);
        known.find(|reason| *reason == ready.reason).unwrap_or("Other")
    })
}
