//! Gives classes and Gateways the condition that shows the replicas of their Tyks. Sends no request.

use std::sync::Arc;

use reconcile_kit::{Condition, Object, Report};

use crate::{
    sync::{FleetReport, Fleets, REPLICAS_IN_SYNC},
    verdict::Connection,
};

/// Adds the condition of the first Tyk with trouble, or else of the first with several replicas. While a report is missing,
/// the object keeps its condition, so a restart writes nothing.
pub(super) fn report_replicas(
    report: &mut Report,
    object: &impl Object,
    sync: &Fleets,
    connections: &[Arc<Connection>],
) {
    let reports: Vec<FleetReport> = connections.iter().map(|one| sync.report(one)).collect();
    if reports.contains(&FleetReport::Unknown) {
        report.keep_conditions |= object.conditions().iter().any(|c| c.type_ == REPLICAS_IN_SYNC);
        return;
    }
    let conditions = reports.iter().filter_map(FleetReport::to_condition);
    let is_true = |condition: &Condition| condition.status == true.into();
    report.conditions.extend(conditions.min_by_key(is_true));
}
