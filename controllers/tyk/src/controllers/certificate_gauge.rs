//! The gauge of the time at which each certificate of a Gateway's listeners ends. Followers report it too.

use std::collections::BTreeMap;

use prometheus_client::metrics::{family::Family, gauge::Gauge};
use reconcile_kit::metrics::Metrics;

use crate::{
    index::{Answer, ChangeListener, Index},
    objects::Key,
    verdict::GatewayVerdict,
};

/// The labels `gateway_namespace`, `gateway` and `secret`.
type ExpiryLabels = [(&'static str, String); 3];

/// The gauge `tyk_certificate_expiry_timestamp_seconds`.
#[derive(Debug)]
pub struct CertificateGauge(Family<ExpiryLabels, Gauge>);

impl CertificateGauge {
    /// Registers the gauge.
    pub fn new(metrics: &Metrics) -> Self {
        let gauge = Family::default();
        metrics.register(|r| {
            r.register(
                "tyk_certificate_expiry_timestamp_seconds",
                "Time at which a certificate of a Gateway's listeners ends",
                gauge.clone(),
            );
        });
        Self(gauge)
    }

    /// Returns the listener that keeps the gauge up to date.
    pub(super) fn follow_index(self, index: Index) -> ChangeListener {
        let Self(gauge) = self;
        let shown = parking_lot::Mutex::new(BTreeMap::<Key, BTreeMap<ExpiryLabels, i64>>::new());
        Box::new(move |changes| {
            let mut shown = shown.lock();
            for key in &changes.gateways {
                let ends = match index.gateway(key) {
                    Answer::Known(verdict) => list_ends(key, &verdict),
                    Answer::None => BTreeMap::new(),
                    Answer::Pending(..) => continue,
                };
                let old = shown.remove(key).unwrap_or_default();
                for labels in old.keys().filter(|labels| !ends.contains_key(*labels)) {
                    gauge.remove(labels);
                }
                for (labels, end) in &ends {
                    gauge.get_or_create(labels).set(*end);
                }
                if !ends.is_empty() {
                    shown.insert(key.clone(), ends);
                }
            }
        })
    }
}

fn list_ends(gateway: &Key, verdict: &GatewayVerdict) -> BTreeMap<ExpiryLabels, i64> {
    let of_sets = verdict.listener_sets.iter().flat_map(|set| &set.listeners);
    let certificates = verdict
        .listeners
        .iter()
        .chain(of_sets)
        .flat_map(|one| &one.certificates);
    let ends = certificates.filter_map(|used| {
        let labels = [
            ("gateway_namespace", gateway.namespace.clone()),
            ("gateway", gateway.name.clone()),
            ("secret", used.secret.to_string()),
        ];
        Some((labels, used.certificate.expires?.as_second()))
    });
    ends.collect()
}
