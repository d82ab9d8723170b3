//! `tyk-gateway`: writes the status of the Gateways of our classes: conditions, addresses, listeners with the number of
//! attached routes. The model decides the status. The controller never touches a Gateway of another class. A Gateway that
//! leaves our classes keeps its last status, as Gateway API allows: the next controller writes its own.

use reconcile_kit::{
    Controller, End, Entries, Entry, Limits, Note, Outcome, Plan, ReconcileError, Report, Request,
    StatusField,
    status::{StatusContract, StatusMode},
};
use serde_json::{Map, Value, json};

use crate::{
    gatewayclass::{Found, report_without_status},
    index::{Index, WatchedGateway},
    verdict::{GatewayVerdict, ListenerVerdict},
};

/// What is ours in the status of a Gateway, in its listeners' conditions too. With force: the class says that it is ours,
/// and what the API server or an earlier controller left there is replaced. Other conditions stay.
pub const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-gateway",
    conditions: &[
        "Accepted",
        "Programmed",
        "ResolvedRefs",
        "Conflicted",
        "OverlappingTLSConfig",
    ],
    fields: &["addresses", "listeners"],
    mode: StatusMode::Force,
};

/// What the schema of `status.listeners` takes.
const LISTENER_LIMITS: Limits = Limits {
    entries: 64,
    conditions: 8,
};

/// The controller.
pub struct GatewayController(pub Index);

impl Controller for GatewayController {
    type Object = WatchedGateway;
    type Plan = Found<GatewayVerdict>;
    type Done = ();
    const NAME: &'static str = "tyk-gateway";

    async fn plan(&self, request: &Request<WatchedGateway>) -> Result<Plan<Self::Plan>, ReconcileError> {
        Ok(Plan::new(self.0.gateway(&request.object.key()).into()))
    }

    fn report(&self, _: &WatchedGateway, end: End<'_, Self>) -> Report {
        let End::Settled {
            plan: Found::Known(gateway),
            ..
        } = end
        else {
            return report_without_status(end);
        };
        let addresses: Vec<Value> = gateway
            .addresses
            .iter()
            .map(|(type_, value)| json!({"type": type_, "value": value}))
            .collect();
        let addresses = if addresses.is_empty() {
            StatusField::Clear
        } else {
            StatusField::Set(Value::Array(addresses))
        };
        let listeners = Entries {
            ours: None,
            identity: "name",
            entries: gateway.listeners.iter().map(listener).collect(),
            limits: LISTENER_LIMITS,
        };
        let mut report = Report::new(Outcome::Done)
            .field("addresses", addresses)
            .field("listeners", StatusField::Entries(listeners));
        report.conditions = gateway.conditions.clone();
        report.notes = gateway.notices.iter().map(note).collect();
        report
    }
}

/// A notice of the model as an event.
pub(super) fn note(notice: &crate::verdict::Notice) -> Note {
    Note {
        warning: notice.warning,
        reason: notice.reason.into(),
        message: notice.message.clone(),
    }
}

fn listener(verdict: &ListenerVerdict) -> Entry {
    let kinds: Vec<Value> = verdict
        .supported_kinds
        .iter()
        .map(|(group, kind)| json!({"group": group, "kind": kind}))
        .collect();
    let rest = Map::from_iter([
        ("attachedRoutes".to_owned(), json!(verdict.attached_routes)),
        ("supportedKinds".to_owned(), Value::Array(kinds)),
    ]);
    Entry {
        identity: json!(verdict.name),
        rest,
        conditions: verdict.conditions.clone(),
    }
}
