//! The operator's metric names and traces. No decision of a controller lives here.

mod channel;
mod conventions;
mod over_http;
pub mod traces;

use prometheus_client::metrics::{family::Family, gauge::Gauge};
use reconcile_kit::metrics::Metrics;

/// Registers the metrics of the process, and `build_info`. The chart's alerts and dashboards find the replicas of one
/// installation by that series, so they need no label of a particular scraper.
pub fn export_process_metrics(metrics: &Metrics, namespace: &str, instance: &str) {
    let info = Family::<[(&str, String); 2], Gauge>::default();
    let labels = [
        ("version", env!("CARGO_PKG_VERSION").to_owned()),
        ("installation", format!("{namespace}/{instance}")),
    ];
    info.get_or_create(&labels).set(1);
    metrics.register(|r| {
        r.register(
            "build_info",
            "Always 1; names the version and the installation",
            info,
        );
        r.export_process();
    });
}

/// The names of all metrics of the operator, for documentation and dashboards to be compared with.
pub fn metric_names() -> Vec<String> {
    let metrics = Metrics::new(routewright_crds::MANAGED_BY);
    routewright_garage::controllers::declare_metrics(&metrics);
    routewright_tyk::metrics::TykMeter::new(&metrics);
    routewright_tyk::controllers::certificate_gauge::CertificateGauge::new(&metrics);
    routewright_tyk::controllers::managed::PlaneGauge::new(&metrics);
    routewright_tyk::controllers::memory_gauge::MemoryGauge::new(&metrics);
    routewright_tyk::controllers::status_gauges::StatusGauges::new(&metrics);
    routewright_tyk::controllers::vitals::Vitals::new(&metrics);
    export_process_metrics(&metrics, "", "");
    metrics.names()
}
