//! Lets a host and path pass from one route to another without a gap: waits a moment for an heir, and names the partners of
//! the route's jobs. `sync` puts the partners into one batch.

use std::{collections::BTreeSet, time::Duration};

use tokio::time::{Instant, sleep};

use super::{
    controller::RoutePlan,
    sync_plan::{SyncPlan, plan_sync},
};
use crate::{
    annotation::RecordedIds,
    index::{Index, Succession},
    objects::Key,
    verdict::{Connection, partner::Partner},
};

/// How long a route goes on serving what it gives up while no other route wants that. A tool that removes a path from one route
/// and adds it to another needs two requests.
const LINGER: Duration = Duration::from_secs(1);
/// How long a route keeps its APIs for an heir whose writes fail.
const FAILING_HEIR: Duration = Duration::from_secs(30);

fn list_removed(sync_plan: &SyncPlan) -> BTreeSet<&str> {
    let of_tasks = sync_plan.tasks.iter().flat_map(|task| &task.remove);
    let of_leftovers = sync_plan.leftovers.iter().flat_map(|leftover| &leftover.remove);
    of_tasks.chain(of_leftovers).map(String::as_str).collect()
}

pub(super) fn find(index: &Index, plan: &RoutePlan, sync_plan: &SyncPlan) -> Succession {
    index.find_succession(&plan.owner.route, &plan.verdict, &list_removed(sync_plan))
}

/// A plan that removes nothing, because the requests for a protected path would go to a shorter path in place of its heir.
pub(super) struct Deferral {
    pub(super) plan: RoutePlan,
    pub(super) heir: Key,
}

/// Plans the work of a route. Puts off its removals while its heir cannot be written, which ends with the fault of their Gateway.
pub(super) fn plan_work(
    index: &Index,
    plan: &RoutePlan,
    known: &RecordedIds,
) -> (SyncPlan, Option<Box<Deferral>>) {
    let sync_plan = plan_sync(&plan.wanted, known.clone());
    match defer_removals(index, plan, &sync_plan) {
        Some(deferral) => (plan_sync(&deferral.plan.wanted, known.clone()), Some(deferral)),
        None => (sync_plan, None),
    }
}

fn defer_removals(index: &Index, plan: &RoutePlan, sync_plan: &SyncPlan) -> Option<Box<Deferral>> {
    // A route all of whose Gateways serve it has no heir that waits for a connection.
    if plan.verdict.keep.is_empty() && !plan.verdict.apis.is_empty() {
        return None;
    }
    let removed = list_removed(sync_plan);
    if removed.is_empty() {
        return None;
    }
    let heir = index.find_unserved_heir(&plan.owner.route)?;
    let mut plan = plan.clone();
    plan.wanted.keep.extend(removed.into_iter().map(str::to_owned));
    Some(Box::new(Deferral { plan, heir }))
}

/// Whether a further edit ends the wait for an heir, so that a withdrawal which is undone at once never reaches Tyk. A stream of
/// edits must not put the removal off.
pub(super) fn may_start_over(failing_since: Option<Instant>) -> bool {
    failing_since.is_none_or(|since| since.elapsed() < LINGER)
}

/// Gives another route the time to claim a vacancy.
pub(super) async fn linger(index: &Index, plan: &RoutePlan, sync_plan: &SyncPlan) -> Succession {
    sleep(LINGER).await;
    find(index, plan, sync_plan)
}

/// Leaves out the heirs that Tyk does not take, once the route has failed for too long. They must not block a withdrawal.
pub(super) fn drop_failing(
    index: &Index,
    mut partners: Vec<Partner>,
    failing_since: Option<Instant>,
) -> Vec<Partner> {
    if failing_since.is_some_and(|since| since.elapsed() >= FAILING_HEIR) {
        partners.retain(|partner| !index.is_failing(&partner.route));
    }
    partners
}

/// Returns the partners of a job for one Tyk.
pub(super) fn select(partners: &[Partner], connection: &Connection) -> Vec<Partner> {
    let is_there = |partner: &&Partner| {
        let mut apis = partner.wanted.iter().flat_map(|wanted| &wanted.apis);
        partner.wanted.is_none() || apis.any(|api| api.connection.tyk() == connection.tyk())
    };
    partners.iter().filter(is_there).cloned().collect()
}

/// Completes when an heir wants something else, so that the job waits for a change that never comes.
pub(super) async fn await_outdated(index: &Index, partners: &[Partner]) {
    if partners.is_empty() {
        return std::future::pending().await;
    }
    while partners.iter().all(|partner| index.is_current(partner)) {
        Box::pin(sleep(LINGER)).await;
    }
}
