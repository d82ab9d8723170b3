//! `tyk-limitfilter`: writes the condition Accepted of LimitFilters. The routes that name a filter write its documents.

use kube::Resource as _;
use reconcile_kit::{
    Controller, End, Outcome, Plan, ReconcileError, Report, Request,
    status::{
        StatusContract, StatusMode,
        progress::{OBSERVED_GENERATION, RECONCILING},
    },
};

use super::report::{note_unknown, report_without_status};
use crate::{
    index::{Answer, Index, cached::WatchedLimitFilter},
    model::judge_limit_filter,
    objects::LimitFilter,
};

/// The status fields that this controller owns.
pub(super) const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-limitfilter",
    conditions: &["Accepted", RECONCILING],
    fields: &[OBSERVED_GENERATION],
    mode: StatusMode::Apply,
};

pub(super) struct LimitFilterController(pub Index);

impl Controller for LimitFilterController {
    type Object = WatchedLimitFilter;
    type Plan = Answer<LimitFilter>;
    type Done = ();
    const NAME: &'static str = "tyk-limitfilter";

    async fn plan(&self, request: &Request<WatchedLimitFilter>) -> Result<Plan<Self::Plan>, ReconcileError> {
        Ok(Plan::new(self.0.limit_filter(&request.object.key())))
    }

    fn report(&self, watched: &WatchedLimitFilter, end: End<'_, Self>) -> Report {
        match end {
            End::Settled {
                plan: Answer::Known(filter),
                ..
            } => {
                let report = Report::new(Outcome::Done)
                    .condition(judge_limit_filter(filter))
                    .with_reconciling();
                note_unknown(report, watched.unknown_fields(), true).observing(watched.meta())
            }
            end => report_without_status(end),
        }
    }
}
