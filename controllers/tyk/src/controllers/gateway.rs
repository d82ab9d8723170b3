//! `tyk-gateway`: writes the status of the Gateways of our classes: conditions, addresses, listeners with the number of
//! attached routes. The model decides the status. The controller never touches a Gateway of another class. A Gateway that
//! leaves our classes keeps its last status, as Gateway API allows: the next controller writes its own.

use std::sync::Arc;

use jiff::Timestamp;
use kube::Resource as _;
use reconcile_kit::{
    Condition, Controller, End, Entries, Entry, Limits, Object as _, Outcome, Plan, ReconcileError, Report,
    Request, StatusField,
    status::{StatusContract, StatusMode},
};
use serde_json::{Map, Value, json};

use super::{
    handshakes::Handshakes,
    last_served::{RECONCILED, keep_object_accepted},
    replicas::report_replicas,
    report::{AWAIT_ROUTES, report_without_status, to_note},
    start::await_start,
    vitals::{REDIS_CONNECTED, Vitals},
};
use crate::{
    index::{Answer, Index, WatchedGateway},
    sync::{Fleets, REPLICAS_IN_SYNC},
    verdict::{Connection, GatewayVerdict, ListenerVerdict, PlaneDemand},
};

/// The status fields that this controller owns, including conditions of listeners. Writes use force, because the class
/// assigns the Gateway to us: they replace the values of the API server or an earlier controller. Other conditions stay.
pub const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-gateway",
    conditions: &[
        "Accepted",
        "Programmed",
        "ResolvedRefs",
        "Conflicted",
        "OverlappingTLSConfig",
        crate::model::INSECURE_MODE,
        crate::model::MEMORY_LOW,
        REPLICAS_IN_SYNC,
        RECONCILED,
        REDIS_CONNECTED,
    ],
    fields: &["addresses", "listeners", "attachedListenerSets"],
    mode: StatusMode::Force,
};

/// The limits in the schema of `status.listeners`.
const LISTENER_LIMITS: Limits = Limits {
    entries: 64,
    conditions: 8,
};

pub(super) struct GatewayController {
    pub index: Index,
    pub sync: Arc<Fleets>,
    pub handshakes: Handshakes,
    pub vitals: Vitals,
}

impl Controller for GatewayController {
    type Object = WatchedGateway;
    type Plan = Answer<GatewayVerdict>;
    type Done = ();
    const NAME: &'static str = "tyk-gateway";

    async fn plan(&self, request: &Request<WatchedGateway>) -> Result<Plan<Self::Plan>, ReconcileError> {
        Ok(Plan::new(self.index.gateway(&request.object.key())))
    }

    fn report(&self, object: &WatchedGateway, end: End<'_, Self>) -> Report {
        let End::Settled {
            plan: Answer::Known(gateway),
            ..
        } = end
        else {
            return report_without_status(end);
        };
        let addresses = match gateway.addresses.is_empty() {
            true => StatusField::Clear,
            false => StatusField::Set(format_addresses(gateway)),
        };
        // CRDs older than ListenerSet lack the field, so zero is left out.
        let sets = match gateway.count_attached_sets() {
            0 => StatusField::Clear,
            count => StatusField::Set(json!(count)),
        };
        let kept = object
            .status_field("addresses")
            .filter(|_| gateway.keeps_addresses);
        let mut report = Report::new(Outcome::Done)
            .field("addresses", kept.map_or(addresses, StatusField::Set))
            .field("attachedListenerSets", sets);
        report.conditions = gateway.conditions.clone();
        if gateway.may_stay_accepted {
            keep_object_accepted(&mut report.conditions, object);
        }
        report.notes = gateway.notices.iter().map(to_note).collect();
        let key = object.key();
        let ports = (&key, gateway.ports.find_served());
        let listeners = self
            .handshakes
            .judge_listeners(&mut report, object, ports, &gateway.listeners);
        let connection = self.index.gateway_connection(&key);
        if let Some(connection) = connection.as_ref().filter(|_| gateway.demands_certificates) {
            await_closed_ports(&mut report, object, &self.index, connection);
        }
        report_replicas(&mut report, object, &self.sync, connection.as_slice());
        self.vitals.report_redis(&mut report, &key);
        if matches!(gateway.demand, PlaneDemand::Deploy(_)) {
            await_start(&mut report, object.conditions(), Timestamp::now());
        }
        report.field("listeners", build_listeners(&listeners))
    }
}

/// Withholds Programmed from a new generation while an API from before may let clients pass without a certificate. Later
/// edits of routes cannot open a port, so they do not take Programmed back.
fn await_closed_ports(report: &mut Report, gateway: &WatchedGateway, index: &Index, connection: &Connection) {
    let generation = gateway.meta().generation;
    let mut written = gateway.conditions().iter();
    if written
        .any(|one| one.type_ == "Programmed" && one.status == "True" && one.observed_generation == generation)
    {
        return;
    }
    let mut conditions = report.conditions.iter_mut();
    let programmed = conditions.find(|one| one.type_ == "Programmed" && one.status == true.into());
    if let Some(programmed) = programmed
        && let Some(route) = index.find_unsettled_route(connection, Some(&gateway.key()))
    {
        let message = format!(
            "spec.tls.frontend: clients may still pass without a certificate, until {} has lost its old APIs; if this lasts, see its status",
            route.route_title()
        );
        *programmed = Condition::new("Programmed", false, "Pending", message);
        report.outcome = AWAIT_ROUTES;
    }
}

/// Returns `status.addresses`.
pub fn format_addresses(gateway: &GatewayVerdict) -> Value {
    let format = |(type_, value): &(_, _)| json!({"type": type_, "value": value});
    gateway.addresses.iter().map(format).collect()
}

/// Returns `status.listeners` of a Gateway or ListenerSet.
pub(super) fn build_listeners(listeners: &[ListenerVerdict]) -> StatusField {
    StatusField::Entries(Entries {
        ours: None,
        identity: "name",
        entries: listeners.iter().map(build_listener_entry).collect(),
        limits: LISTENER_LIMITS,
    })
}

/// Returns an entry of `status.listeners`.
pub fn build_listener_entry(verdict: &ListenerVerdict) -> Entry {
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
