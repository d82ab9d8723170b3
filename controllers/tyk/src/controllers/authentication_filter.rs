//! `tyk-authenticationfilter`: writes the conditions Accepted and KeysAvailable of AuthenticationFilters. The routes that name a
//! filter write its documents, so this controller changes nothing in Tyk and needs no finalizer.

use std::time::Duration;

use kube::Resource as _;
use reconcile_kit::{
    Condition, Context, Controller, Effects, End, ErrorClass, Outcome, OwnerPatch, Plan, ReconcileError,
    Report, Request, Undone,
    cache::{ApiState, Handle},
    status::{
        StatusContract, StatusMode,
        progress::{OBSERVED_GENERATION, RECONCILING},
    },
};

use tokio::time::Instant;

use super::{
    key_sets::KeySetChecker,
    report::{note_unknown, report_without_status, to_note},
};
use crate::{
    access::key_sets::{KEYS_AVAILABLE, KeySource, report_checks},
    index::{
        Answer, Index,
        cached::{Marker, Watched, WatchedFilter},
    },
    model::{judge_filter, warn_of_filter},
    objects::AuthenticationFilter,
};

/// The status fields that this controller owns.
pub(super) const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-authenticationfilter",
    conditions: &["Accepted", KEYS_AVAILABLE, RECONCILING],
    fields: &[OBSERVED_GENERATION],
    mode: StatusMode::Apply,
};

/// The time between two looks at a watch that has not listed its objects yet.
const FIRST_LIST_POLL: Duration = Duration::from_secs(1);

pub(super) struct FilterController(pub Index);

impl Controller for FilterController {
    type Object = WatchedFilter;
    type Plan = Answer<AuthenticationFilter>;
    type Done = KeyReport;
    const NAME: &'static str = "tyk-authenticationfilter";

    async fn plan(&self, request: &Request<WatchedFilter>) -> Result<Plan<Self::Plan>, ReconcileError> {
        Ok(Plan::new(self.0.filter(&request.object.key())))
    }

    fn report(&self, watched: &WatchedFilter, end: End<'_, Self>) -> Report {
        match end {
            End::Settled {
                plan: Answer::Known(filter),
                done,
                ..
            } => {
                let mut report = Report::new(Outcome::Done.no_later_than(done.next_check))
                    .condition(judge_filter(filter))
                    .with_reconciling();
                report.notes.extend(warn_of_filter(filter).as_ref().map(to_note));
                let report = note_unknown(report, watched.unknown_fields(), true);
                let keys = done.condition.iter().cloned();
                keys.fold(report, Report::condition).observing(watched.meta())
            }
            end => report_without_status(end),
        }
    }
}

/// What Tyk says about the keys of a filter.
#[derive(Debug, Default)]
pub(super) struct KeyReport {
    /// `None` unless some Tyk checks JWTs with the filter.
    condition: Option<Condition>,
    next_check: Option<Duration>,
}

/// Asks each Tyk that uses a filter about its keys.
pub(super) struct FilterEffects {
    pub index: Index,
    pub checker: KeySetChecker,
}

impl Effects<FilterController> for FilterEffects {
    fn finalizer(&self) -> Option<&str> {
        None
    }

    async fn perform(
        &self,
        _: &Request<WatchedFilter>,
        plan: &Answer<AuthenticationFilter>,
        _: &OwnerPatch,
    ) -> Result<KeyReport, ReconcileError> {
        let Answer::Known(filter) = plan else {
            return Ok(KeyReport::default());
        };
        let mut checks = Vec::new();
        if let Some(source) = filter.spec.jwt.as_ref().map(KeySource::of) {
            for connection in self.index.list_filter_connections(&filter.meta.key) {
                checks.push(self.checker.check(&connection, &source).await);
            }
        }
        let next = checks.iter().map(|timed| timed.next).min();
        Ok(KeyReport {
            condition: report_checks(&Vec::from_iter(checks.iter().map(|timed| timed.check))),
            next_check: next.map(|next| next.saturating_duration_since(Instant::now())),
        })
    }

    async fn undo(
        &self,
        _: &Request<WatchedFilter>,
        _: &Answer<AuthenticationFilter>,
        _: &OwnerPatch,
    ) -> Result<Undone<KeyReport>, ReconcileError> {
        Ok(Undone::Released)
    }
}

/// Tells the index whether a list of filters will come. An installation with its own RBAC may lack the right to list them. That
/// closes the rules that name a filter, and must not stop all other routes.
pub(super) async fn report_readable<M: Marker>(context: Context, filters: Handle<Watched<M>>, index: Index) {
    let mut changed = context.presence.changed();
    let mut reported = None;
    loop {
        let state = context.presence.get(&M::API);
        let is_awaited = state == ApiState::Served && !filters.is_ready();
        let is_forbidden = is_awaited
            && filters
                .problem()
                .is_some_and(|problem| problem.class == ErrorClass::Forbidden);
        let is_readable = state == ApiState::Served && !is_forbidden;
        if state != ApiState::Unknown && reported.replace(is_readable) != Some(is_readable) {
            index.report_served(M::KIND, is_readable);
        }
        tokio::select! {
            biased;
            result = changed.changed() => if result.is_err() { return },
            () = tokio::time::sleep(FIRST_LIST_POLL), if is_awaited => {}
        }
    }
}
