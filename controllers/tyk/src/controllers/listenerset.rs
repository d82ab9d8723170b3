//! `tyk-listenerset`: writes the status of the ListenerSets that name one of our Gateways. The model decides the status. A set
//! whose Gateway is deleted or leaves our classes keeps its last status, like a Gateway that leaves them.

use reconcile_kit::{
    Controller, End, Outcome, Plan, ReconcileError, Report, Request, status::StatusContract,
};

use super::{
    gateway, handshakes::Handshakes, last_served::keep_object_accepted, report::report_without_status,
};
use crate::{
    index::{Answer, Index, WatchedListenerSet},
    verdict::{ListenerSetVerdict, PortDemand},
};

/// The status fields that this controller owns. The conditions are those of a Gateway.
pub(super) const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-listenerset",
    fields: &["listeners"],
    ..gateway::CONTRACT
};

pub(super) struct ListenerSetController(pub Index, pub Handshakes);

impl Controller for ListenerSetController {
    type Object = WatchedListenerSet;
    type Plan = Answer<ListenerSetVerdict>;
    type Done = ();
    const NAME: &'static str = "tyk-listenerset";

    async fn plan(&self, request: &Request<WatchedListenerSet>) -> Result<Plan<Self::Plan>, ReconcileError> {
        Ok(Plan::new(self.0.listener_set(&request.object.key())))
    }

    fn report(&self, object: &WatchedListenerSet, end: End<'_, Self>) -> Report {
        let End::Settled {
            plan: Answer::Known(set),
            ..
        } = end
        else {
            return report_without_status(end);
        };
        let mut report = Report::new(Outcome::Done);
        report.conditions = set.conditions.clone();
        if set.conditions.iter().any(|one| one.reason == "ParentNotAccepted")
            && matches!(self.0.gateway(&set.gateway), Answer::Known(gateway) if gateway.may_stay_accepted)
        {
            keep_object_accepted(&mut report.conditions, object);
        }
        let demand = match self.0.ports(&set.gateway) {
            Answer::Known(demand) => demand,
            Answer::None | Answer::Pending(..) => PortDemand::None,
        };
        let ports = (&set.gateway, demand.find_served());
        let listeners = self.1.judge_listeners(&mut report, object, ports, &set.listeners);
        report.field("listeners", gateway::build_listeners(&listeners))
    }
}
