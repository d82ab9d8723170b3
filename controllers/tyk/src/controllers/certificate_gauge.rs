//! The gauges of the certificates of a Gateway's listeners: when each ends, and which listeners lack theirs. Followers report
//! them too.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use prometheus_client::metrics::{family::Family, gauge::Gauge};
use reconcile_kit::{Object as _, metrics::Metrics};
use serde_json::Value;

use crate::{
    index::{Answer, Caches, ChangeListener, Index},
    objects::{Key, reported::was_resolved},
    verdict::{GatewayVerdict, ListenerVerdict},
};

type SeriesLabels = Vec<(&'static str, String)>;
type GatewaySeries = BTreeMap<SeriesLabels, i64>;

/// A gauge whose series each belong to one Gateway.
#[derive(Debug, Default)]
struct GatewayGauge {
    family: Family<SeriesLabels, Gauge>,
    shown: Mutex<BTreeMap<Key, GatewaySeries>>,
}

impl GatewayGauge {
    fn new(metrics: &Metrics, name: &str, help: &str) -> Self {
        let this = Self::default();
        metrics.register(|r| r.register(name, help, this.family.clone()));
        this
    }

    fn replace_series(&self, gateway: &Key, series: GatewaySeries) {
        let mut shown = self.shown.lock();
        let old = shown.remove(gateway).unwrap_or_default();
        for labels in old.keys().filter(|labels| !series.contains_key(*labels)) {
            self.family.remove(labels);
        }
        for (labels, value) in &series {
            self.family.get_or_create(labels).set(*value);
        }
        if !series.is_empty() {
            shown.insert(gateway.clone(), series);
        }
    }
}

/// The gauges `tyk_certificate_expiry_timestamp_seconds` and `tyk_certificate_faults`.
#[derive(Debug)]
pub struct CertificateGauge {
    ends: GatewayGauge,
    faults: GatewayGauge,
}

impl CertificateGauge {
    /// Registers the gauges.
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            ends: GatewayGauge::new(
                metrics,
                "tyk_certificate_expiry_timestamp_seconds",
                "Time at which a certificate of a Gateway's listeners ends",
            ),
            faults: GatewayGauge::new(
                metrics,
                "tyk_certificate_faults",
                "Listeners whose certificateRefs cannot be used",
            ),
        }
    }

    /// Returns the listener that keeps the gauges up to date.
    pub(super) fn follow_index(self, index: Index, caches: Caches) -> ChangeListener {
        Box::new(move |changes| {
            for key in &changes.gateways {
                let (ends, faults) = match index.gateway(key) {
                    Answer::Known(verdict) => (list_ends(key, &verdict), list_faults(key, &verdict, &caches)),
                    Answer::None => Default::default(),
                    Answer::Pending(..) => continue,
                };
                self.ends.replace_series(key, ends);
                self.faults.replace_series(key, faults);
            }
        })
    }
}

/// Returns the label `state` of a listener whose certificates are at fault. Only such a listener costs a read of the status.
fn classify_fault(
    listener: &ListenerVerdict,
    read_status: impl FnOnce() -> Option<Value>,
) -> Option<&'static str> {
    let resolved = listener
        .conditions
        .iter()
        .find(|one| one.type_ == "ResolvedRefs")?;
    match resolved.reason {
        "InvalidCertificateRef" | "RefNotPermitted" if listener.certificates.is_empty() => {
            let is_lost = was_resolved(read_status().as_ref(), &listener.name);
            Some(if is_lost { "lost" } else { "awaited" })
        }
        "InvalidCertificateRef" => Some("invalid"),
        _ => None,
    }
}

/// Returns `status.listeners` of a ListenerSet, or else of the Gateway.
fn read_listeners(caches: &Caches, gateway: &Key, set: Option<&Key>) -> Option<Value> {
    let owner = set.unwrap_or(gateway);
    match set {
        Some(_) => caches
            .listener_sets
            .store()
            .get(&owner.namespace, &owner.name)?
            .status_field("listeners"),
        None => caches
            .gateways
            .store()
            .get(&owner.namespace, &owner.name)?
            .status_field("listeners"),
    }
}

fn list_faults(gateway: &Key, verdict: &GatewayVerdict, caches: &Caches) -> GatewaySeries {
    let sets = verdict.listener_sets.iter();
    let of_sets = sets.flat_map(|set| set.listeners.iter().map(|one| (Some(&set.key), one)));
    let listeners = verdict.listeners.iter().map(|one| (None, one)).chain(of_sets);
    let faults = listeners.filter_map(|(set, listener)| {
        let state = classify_fault(listener, || read_listeners(caches, gateway, set))?;
        let labels = vec![
            ("gateway_namespace", gateway.namespace.clone()),
            ("gateway", gateway.name.clone()),
            ("listener_set", set.map(Key::to_string).unwrap_or_default()),
            ("listener", listener.name.clone()),
            ("state", state.to_owned()),
        ];
        Some((labels, 1))
    });
    faults.collect()
}

fn list_ends(gateway: &Key, verdict: &GatewayVerdict) -> GatewaySeries {
    let of_sets = verdict.listener_sets.iter().flat_map(|set| &set.listeners);
    let certificates = verdict
        .listeners
        .iter()
        .chain(of_sets)
        .flat_map(|one| &one.certificates);
    let ends = certificates.filter_map(|used| {
        let labels = vec![
            ("gateway_namespace", gateway.namespace.clone()),
            ("gateway", gateway.name.clone()),
            ("secret", used.secret.to_string()),
        ];
        Some((labels, used.certificate.expires?.as_second()))
    });
    ends.collect()
}
