//! Plans and reports for `tyk-httproute` and `tyk-grpcroute`: translates the model's verdict into documents, and Tyk's answers into status.
//! Sends no request.

use std::{marker::PhantomData, sync::Arc};

use kube::{Resource, ResourceExt};
use reconcile_kit::{
    Controller, End, ErrorClass, Object as _, Outcome, Plan, ReconcileError, Report, Request, StatusField,
    status::{StatusContract, StatusMode},
};

use super::{
    entries::{self, FIELD},
    outcome::SyncResult,
    sync_plan::WantedApis,
};
use crate::{
    Settings,
    annotation::RecordedIds,
    controllers::{
        access::PolicyBoard,
        last_served::{RECONCILED, keep_accepted},
        report::{report_failure, to_note},
    },
    index::{
        Answer, Index, Watched,
        cached::{GrpcMarker, Marker, RouteMarker},
    },
    installation::markers,
    objects::Key,
    translate::Owner,
    verdict::{ParentVerdict, RouteVerdict},
};

/// The status fields that this controller owns. The list of parents is atomic, and other controllers write it too.
pub const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-httproute",
    conditions: &[
        "Accepted",
        "ResolvedRefs",
        "PartiallyInvalid",
        crate::access::demands::AUTHENTICATION,
        crate::access::demands::LIMIT_FILTER,
        crate::model::LIMITED,
        RECONCILED,
    ],
    fields: &[FIELD],
    mode: StatusMode::Patch,
};

/// The desired APIs of a route, and the route's evidence of earlier writes.
#[derive(Clone, Debug, PartialEq)]
pub struct RoutePlan {
    pub(super) owner: Owner,
    /// Empty for a route that is being deleted.
    pub(super) wanted: WantedApis,
    /// The ids in the annotation.
    pub(super) recorded: RecordedIds,
    /// The annotation's digest of the written documents.
    pub(super) recorded_digest: Option<String>,
    /// Status already equals the present verdict.
    pub(super) is_confirmed: bool,
    /// Status reports on the present generation, so any change of the documents comes from another object.
    pub(super) is_observed: bool,
    /// Holds provided that Tyk serves all APIs. Empty for a route that is being deleted or has none of our parents.
    pub(super) verdict: Arc<RouteVerdict>,
}

impl RoutePlan {
    /// Whether the route still has APIs on a Gateway, and nothing shows that Tyk has stopped serving one.
    fn still_serves(&self, gateway: &Key, result: &SyncResult) -> bool {
        let mut wanted = self.wanted.apis.iter().filter(|api| api.gateway == *gateway);
        let has_apis = match self.verdict.keep.get(gateway) {
            Some(kept) => kept.iter().any(|id| result.recorded.has_anywhere(id)),
            None => wanted.any(|api| result.recorded.has_anywhere(&api.id)),
        };
        has_apis && !result.is_unserved(gateway)
    }
}

/// Tyk's answers to a [`RoutePlan`].
#[derive(Debug)]
pub struct RouteDone {
    pub(super) result: SyncResult,
    pub(super) outcome: Outcome,
}

/// A kind of route.
pub trait RouteKind: Marker<Scope = kube::core::NamespaceResourceScope> {
    /// The name of its controller.
    const CONTROLLER: &'static str;
}

impl RouteKind for RouteMarker {
    const CONTROLLER: &'static str = "tyk-httproute";
}

impl RouteKind for GrpcMarker {
    const CONTROLLER: &'static str = "tyk-grpcroute";
}

/// Reconciles the routes of one kind on our Gateways.
pub struct RouteController<M = RouteMarker> {
    index: Index,
    settings: Settings,
    policies: Option<PolicyBoard>,
    kind: PhantomData<M>,
}

impl<M: RouteKind> RouteController<M> {
    /// Creates a controller that takes its verdicts from `index`.
    pub fn new(index: Index, settings: Settings) -> Self {
        Self {
            index,
            settings,
            policies: None,
            kind: PhantomData,
        }
    }

    pub(in crate::controllers) fn with_policies(self, policies: Option<PolicyBoard>) -> Self {
        Self { policies, ..self }
    }

    fn build_plan(&self, route: &Watched<M>, deleting: bool) -> Result<RoutePlan, ReconcileError> {
        let key = route.key();
        let cluster = self
            .index
            .cluster()
            .ok_or_else(|| ReconcileError::new(ErrorClass::NotReady, "the cluster's id is not known yet"))?;
        let verdict = match deleting {
            // A route that is being deleted needs no verdict.
            true => None,
            false => match self.index.route(&key) {
                Answer::None => None,
                Answer::Known(verdict) => Some(verdict),
                Answer::Pending(kind, of) => {
                    let message = format!("{kind:?} {of} has not been read yet");
                    return Err(ReconcileError::new(ErrorClass::NotReady, message));
                }
            },
        };
        let controller = self.settings.controller_name.clone();
        let owner = Owner {
            cluster,
            controller: controller.clone(),
            uid: route.uid().unwrap_or_default(),
            // Sync keeps the owner, so it shares the model's copy of the name.
            route: verdict
                .as_ref()
                .and_then(|verdict| verdict.apis.first())
                .map(|api| api.route.clone())
                .filter(|own| *own == key)
                .unwrap_or(key),
        };
        let annotation = route.annotation(&markers::annotation(&controller));
        let (status, generation) = (route.status_field(FIELD), route.meta().generation);
        let verdict =
            PolicyBoard::check_route(self.policies.as_ref(), &owner.route, verdict.unwrap_or_default());
        Ok(RoutePlan {
            owner,
            wanted: WantedApis::of(&verdict),
            recorded: annotation.map(RecordedIds::parse).unwrap_or_default(),
            recorded_digest: annotation.and_then(RecordedIds::parse_digest),
            is_confirmed: entries::is_confirmed(status.as_ref(), &controller, &verdict.parents, generation),
            is_observed: entries::is_observed(status.as_ref(), &controller, generation),
            verdict,
        })
    }
}

impl<M: RouteKind> Controller for RouteController<M> {
    type Object = Watched<M>;
    type Plan = RoutePlan;
    type Done = RouteDone;
    const NAME: &'static str = M::CONTROLLER;

    async fn plan(&self, request: &Request<Watched<M>>) -> Result<Plan<RoutePlan>, ReconcileError> {
        let deleting = request.deleting || request.object.meta().deletion_timestamp.is_some();
        self.build_plan(&request.object, deleting).map(Plan::new)
    }

    fn report(&self, route: &Watched<M>, end: End<'_, Self>) -> Report {
        let (plan, RouteDone { result, outcome }) = match end {
            End::Settled { plan, done, .. } => (plan, done),
            End::Held(_) => return Report::untouched(Outcome::Done),
            End::Failed(error) => return report_failure(error),
        };
        let controller = &plan.owner.controller;
        let mut report = if route.meta().deletion_timestamp.is_some() {
            // A route that is being deleted needs no status; an event reports what blocks the deletion.
            Report::untouched(outcome.clone())
        } else {
            let judge = |verdict: &ParentVerdict| {
                let mut conditions = result.conditions(verdict);
                if verdict.may_stay_accepted && plan.still_serves(&verdict.gateway, result) {
                    let status = route.status_field(FIELD);
                    let live = entries::list_conditions(status.as_ref(), controller, &verdict.parent);
                    keep_accepted(&mut conditions, live, route.meta().generation);
                }
                (verdict.parent.clone(), conditions)
            };
            let entries =
                entries::build_entries(controller, plan.verdict.parents.iter().map(judge).collect());
            Report::new(outcome.clone()).field(FIELD, StatusField::Entries(entries))
        };
        let notes = result.notes(&markers::annotation(controller));
        report.notes = plan.verdict.notices.iter().map(to_note).chain(notes).collect();
        report
    }
}
