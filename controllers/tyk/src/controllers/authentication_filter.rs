//! `tyk-authenticationfilter`: writes the condition Accepted of AuthenticationFilters. The routes that name a filter write its
//! documents, so this controller calls no Tyk and needs no finalizer.

use std::time::Duration;

use kube::Resource as _;
use reconcile_kit::{
    Context, Controller, End, ErrorClass, Outcome, Plan, ReconcileError, Report, Request,
    cache::{ApiState, Handle},
    status::{
        StatusContract, StatusMode,
        progress::{OBSERVED_GENERATION, RECONCILING},
    },
};

use super::report::report_without_status;
use crate::{
    index::{
        Answer, Index,
        cached::{FILTERS, WatchedFilter},
    },
    model::judge_filter,
    objects::{AuthenticationFilter, Kind},
};

/// The status fields that this controller owns.
pub(super) const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-authenticationfilter",
    conditions: &["Accepted", RECONCILING],
    fields: &[OBSERVED_GENERATION],
    mode: StatusMode::Apply,
};

/// The time between two looks at a watch that has not listed its objects yet.
const FIRST_LIST_POLL: Duration = Duration::from_secs(1);

pub(super) struct FilterController(pub Index);

impl Controller for FilterController {
    type Object = WatchedFilter;
    type Plan = Answer<AuthenticationFilter>;
    type Done = ();
    const NAME: &'static str = "tyk-authenticationfilter";

    async fn plan(&self, request: &Request<WatchedFilter>) -> Result<Plan<Self::Plan>, ReconcileError> {
        Ok(Plan::new(self.0.filter(&request.object.key())))
    }

    fn report(&self, watched: &WatchedFilter, end: End<'_, Self>) -> Report {
        match end {
            End::Settled {
                plan: Answer::Known(filter),
                ..
            } => Report::new(Outcome::Done)
                .condition(judge_filter(filter))
                .with_reconciling()
                .observing(watched.meta()),
            end => report_without_status(end),
        }
    }
}

/// Tells the index whether a list of filters will come. An installation with its own RBAC may lack the right to list them. That
/// closes the rules that name a filter, and must not stop all other routes.
pub(super) async fn report_readable(context: Context, filters: Handle<WatchedFilter>, index: Index) {
    let mut changed = context.presence.changed();
    let mut reported = None;
    loop {
        let state = context.presence.get(&FILTERS);
        let is_awaited = state == ApiState::Served && !filters.is_ready();
        let is_forbidden = is_awaited
            && filters
                .problem()
                .is_some_and(|problem| problem.class == ErrorClass::Forbidden);
        let is_readable = state == ApiState::Served && !is_forbidden;
        if state != ApiState::Unknown && reported.replace(is_readable) != Some(is_readable) {
            index.report_served(Kind::AuthenticationFilter, is_readable);
        }
        tokio::select! {
            biased;
            result = changed.changed() => if result.is_err() { return },
            () = tokio::time::sleep(FIRST_LIST_POLL), if is_awaited => {}
        }
    }
}
