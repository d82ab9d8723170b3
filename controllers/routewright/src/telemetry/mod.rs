//! The operator's metric names and traces. No decision of a controller lives here.

pub mod traces;

use reconcile_kit::metrics::Metrics;

/// The names of all metrics of the operator, for documentation and dashboards to be compared with.
pub fn metric_names() -> Vec<String> {
    let metrics = Metrics::new(routewright_crds::MANAGED_BY);
    routewright_garage::exposure::metrics::Exposures::new(&metrics);
    routewright_garage::key::metrics::KeyMeter::new(&metrics);
    routewright_tyk::metrics::TykMeter::new(&metrics);
    metrics.names()
}
