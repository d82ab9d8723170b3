//! Explains an empty result: a cluster without the operator's Deployment, or a namespace that does not exist.

use jiff::{SignedDuration, Timestamp};
use routewright_tyk::objects::Key;
use serde_json::Value;

use super::link::Link;
use crate::cli::snapshot::{Fields, Gap, Snapshot, kinds};

/// The Lease of an operator that runs without `--instance`.
const LEASE: &str = "metadata.name=routewright-leader";
/// Far more than a leader leaves between two renewals, so that the clocks may differ.
const MAX_AGE: SignedDuration = SignedDuration::from_secs(60);
const MAX_LEASES: u32 = 20;

/// Whether the holder of a Lease has stopped renewing it. A Lease keeps the name of a holder that hangs or has died.
pub(super) fn is_lease_stale(snapshot: &Snapshot, lease: &Value) -> bool {
    let renewed = lease.text("spec.renewTime").parse::<Timestamp>().ok();
    let lasts = SignedDuration::from_secs(lease.at("spec.leaseDurationSeconds").as_i64().unwrap_or_default());
    let times = snapshot.read_time().zip(renewed);
    times.is_some_and(|(now, renewed)| now.duration_since(renewed) >= MAX_AGE.max(lasts))
}

/// Tells an operator that runs as a plain process from a missing one. Only a Lease can: statuses outlast their writer.
pub fn report_no_deployment(snapshot: &Snapshot) -> Link {
    let leases = snapshot.select(kinds::LEASE, "", ("", LEASE), Some(MAX_LEASES));
    let is_held =
        |lease: &&Value| !lease.text("spec.holderIdentity").is_empty() && !is_lease_stale(snapshot, lease);
    let leader = match &leases {
        Err(gap @ (Gap::Forbidden(_) | Gap::Failed(_))) => format!("the Lease is not checked: {gap}"),
        _ => "no leader".to_owned(),
    };
    let leases = leases.unwrap_or_default();
    match (leases.iter().find(is_held), leases.first()) {
        (Some(lease), _) => {
            let message = format!(
                "no Deployment was found, but a process holds the {}; its flags and its log are not checked",
                lease.title()
            );
            Link::warning("Operator", "NoDeployment", message)
        }
        (None, Some(lease)) => {
            let message = format!(
                "the operator has no Deployment, and its process has stopped renewing the {}",
                lease.title()
            );
            Link::broken("Operator", "NotRunning", message)
                .with_remedy("Start `routewright run` again, or install the chart.")
        }
        (None, None) => Link::broken(
            "Operator",
            "NotInstalled",
            format!("no Deployment of Routewright was found, and {leader}"),
        )
        .with_remedy("Check the cluster and install Routewright, or choose another --context.")
        .with_command("routewright check --pre".to_owned()),
    }
}

/// Returns a warning if a namespace is known not to exist.
pub fn check_namespace(snapshot: &Snapshot, name: &str) -> Option<Link> {
    let is_missing =
        !name.is_empty() && snapshot.get(kinds::NAMESPACE, &Key::cluster(name)) == Err(Gap::NotFound);
    is_missing.then(|| {
        Link::warning(
            format!("Namespace {name}"),
            "NotFound",
            "the namespace does not exist",
        )
        .with_remedy("Correct --namespace, or choose another --context.")
    })
}
