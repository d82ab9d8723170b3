//! The gauge that names each GarageCluster whose Garage has stopped answering. A cluster that answers has no series.

use kube::ResourceExt as _;
use prometheus_client::metrics::{family::Family, gauge::Gauge};
use reconcile_kit::{
    Object as _,
    cache::{Change, Listener},
    metrics::Metrics,
};

use super::{HANDLE_INTERVAL, HandleReason};
use crate::facts::CachedCluster;

type OutageLabels = [(&'static str, String); 3];

fn label_outage(cluster: &CachedCluster) -> Option<OutageLabels> {
    let reason = HandleReason::AdminAPIUnreachable.as_str();
    let ready = cluster.conditions().iter().find(|one| one.type_ == "Ready")?;
    // A cluster that has failed since its first probe has served nothing yet: its Garage may be starting.
    let has_worked = ready.last_transition_time.0 > cluster.creation_timestamp()?.0 + HANDLE_INTERVAL / 2;
    (ready.reason == reason && has_worked).then(|| {
        [
            ("garage_namespace", cluster.namespace().unwrap_or_default()),
            ("garage_cluster", cluster.name_any()),
            ("reason", reason.to_owned()),
        ]
    })
}

/// Registers the gauge.
pub(crate) fn follow_outages(metrics: &Metrics) -> Listener<CachedCluster> {
    let gauge = Family::<OutageLabels, Gauge>::default();
    let help = "1 for each GarageCluster whose Garage does not answer";
    metrics.register(|r| r.register("garage_cluster_unreachable", help, gauge.clone()));
    Box::new(move |change| {
        let (old, new) = match change {
            Change::Applied { old, new } => (old.as_deref().and_then(label_outage), label_outage(new)),
            Change::Deleted { old } => (label_outage(old), None),
            Change::Ready => return,
            Change::Stopped => return gauge.clear(),
        };
        if let Some(labels) = new {
            gauge.get_or_create(&labels).set(1);
        } else if let Some(labels) = old {
            gauge.remove(&labels);
        }
    })
}
