//! Decides the conditions of each listener of one Gateway or ListenerSet. Routes play no part here.
//!
//! A check returns a `Fault`, which is a reason with its message, and `judge` picks the fault that each condition shows. The
//! reasons for protocols and conflicts come from `listener_conflicts`, and those for certificates from `listener_certificates`
//! and `client_certificates`.

use reconcile_kit::Condition;

use super::{
    client_certificates::{self, ClientCheck},
    data_planes,
    listener_certificates::{check_certificate_names, judge_certificates},
    listener_conflicts::{
        ListenerOwner, conflict_on_main_port, conflict_with_earlier, conflict_within, protocol_fault,
    },
};
use crate::{
    installation::extension::Extension,
    model::{
        common::{hostname, messages},
        engine::{
            facts::{Abilities, Fault, ListenerFacts, PlaneEntry},
            view::View,
        },
    },
    objects::{
        GATEWAY_GROUP, Gateway, Service,
        gateway::Listener,
        reported::{KEPT, TYK_PORT},
    },
    verdict::ListenerVerdict,
};

/// Why an HTTPS listener admits no GRPCRoute.
pub(in crate::model) const NO_GRPC_OVER_TLS: &str = "a GRPCRoute on HTTPS needs HTTP/2 in Tyk, and spec.gateway.http2 in the OperatorContext of the GatewayClass";

/// A listener with its conditions.
pub(in crate::model) struct JudgedListener {
    pub(in crate::model) verdict: ListenerVerdict,
    pub(in crate::model) facts: ListenerFacts,
    /// The listener is accepted and its references are resolved.
    clean: bool,
    /// The fault outside its owner, in spite of which the listener serves.
    kept_despite: Option<String>,
}

/// The kinds that may attach, and what is wrong with the list of kinds.
fn kinds(view: &View<'_>, listener: &Listener, abilities: Abilities) -> (Vec<&'static str>, Option<Fault>) {
    if protocol_fault(listener).is_some() {
        return (Vec::new(), None);
    }
    let (possible, hint) = match view.settings.extensions.has(Extension::GrpcRoutes) {
        false => (&["HTTPRoute"][..], "only HTTPRoute is"),
        true if listener.protocol == "HTTP" || abilities.has_http2 => (
            &["HTTPRoute", "GRPCRoute"][..],
            "only HTTPRoute and GRPCRoute are",
        ),
        true => (&["HTTPRoute"][..], NO_GRPC_OVER_TLS),
    };
    let is = |(group, kind): &(String, String), name: &str| group == GATEWAY_GROUP && kind == name;
    let other: Vec<String> = listener
        .kinds
        .iter()
        .filter(|kind| !possible.iter().any(|name| is(kind, name)))
        .map(|(group, kind)| {
            if group.is_empty() {
                kind.clone()
            } else {
                format!("{group}/{kind}")
            }
        })
        .collect();
    let is_wanted =
        |name: &&str| listener.kinds.is_empty() || listener.kinds.iter().any(|kind| is(kind, name));
    let fault = (!other.is_empty()).then(|| {
        let message = format!(
            "allowedRoutes.kinds: not supported: {}; {hint}",
            messages::list(other)
        );
        ("InvalidRouteKinds", message)
    });
    (possible.iter().copied().filter(is_wanted).collect(), fault)
}

/// Whether another HTTPS listener of the port can be meant by the same name.
fn overlapping(index: usize, listeners: &[Listener]) -> Option<Condition> {
    let this = listeners.get(index).filter(|this| this.problems.is_empty())?;
    if this.protocol != "HTTPS" {
        return None;
    }
    let others: Vec<String> = listeners
        .iter()
        .enumerate()
        .filter(|(i, other)| {
            *i != index
                && other.problems.is_empty()
                && other.protocol == "HTTPS"
                && other.port == this.port
                && hostname::overlap(this.hostname.as_deref(), other.hostname.as_deref())
        })
        .map(|(_, other)| other.name.clone())
        .collect();
    (!others.is_empty()).then(|| {
        let message = format!(
            "the hostname overlaps with that of listener {}",
            messages::list(others)
        );
        Condition::new("OverlappingTLSConfig", true, "OverlappingHostnames", message)
    })
}

/// The facts about a Gateway that all its listeners share.
pub(in crate::model) struct Surroundings<'a> {
    pub(in crate::model) gateway: &'a Gateway,
    pub(in crate::model) abilities: Abilities,
    /// The Service of the data plane, if it is known and exists.
    pub(in crate::model) service: Option<&'a Service>,
    pub(in crate::model) entry: Option<&'a PlaneEntry>,
    /// Why the Gateway as a whole serves nothing, as reason of Programmed and message.
    pub(in crate::model) unusable: Option<(&'static str, &'a str)>,
    /// Only a context is at fault, so the routes keep their APIs.
    pub(in crate::model) is_held: bool,
}

impl Surroundings<'_> {
    /// The ids of kept APIs depend on the port, which a context that cannot be read does not tell.
    fn find_tyk_port(&self, listener: &Listener) -> Result<Option<u16>, String> {
        match listener.last_tyk_port.filter(|_| self.is_held) {
            Some(last) => Ok(Some(last)),
            None => data_planes::find_tyk_port(self.entry, listener),
        }
    }

    /// Returns the message of an accepted listener. A managed data plane knows its ports without a context.
    fn describe_port(&self, tyk_port: Option<u16>) -> String {
        let is_managed = self.entry.is_some_and(|entry| entry.class.managed.is_some());
        let port = tyk_port.filter(|_| !is_managed);
        port.map(|port| format!("{TYK_PORT}{port}")).unwrap_or_default()
    }
}

/// Judges the listeners of a Gateway or ListenerSet, in order.
pub(in crate::model) fn judge_all(
    view: &View<'_>,
    owner: &ListenerOwner<'_>,
    surroundings: &Surroundings<'_>,
) -> Vec<JudgedListener> {
    let indexes = 0..owner.listeners.len();
    indexes
        .filter_map(|index| judge(view, owner, index, surroundings))
        .collect()
}

/// Returns Accepted of a Gateway or ListenerSet that is valid apart from its listeners. `serves`: it has a valid listener.
pub(in crate::model) fn summarise(listeners: &[JudgedListener], serves: bool) -> Condition {
    let describe = |listener: &JudgedListener| {
        let mut conditions = listener.verdict.conditions.iter();
        let why = conditions.find(|c| c.status == false.into() && c.type_ != "Programmed");
        format!("{}: {}", listener.verdict.name, why.map_or("", |c| c.reason))
    };
    let broken: Vec<String> = listeners.iter().filter(|l| !l.clean).map(describe).collect();
    let message = match (serves, broken.is_empty()) {
        (true, true) => return Condition::new("Accepted", true, "Accepted", ""),
        (true, false) => format!("some listeners are not valid: {}", messages::list(broken)),
        (false, true) => "spec.listeners: no listener".to_owned(),
        (false, false) => format!("no listener is valid: {}", messages::list(broken)),
    };
    Condition::new("Accepted", serves, "ListenersNotValid", message)
}

fn judge(
    view: &View<'_>,
    owner: &ListenerOwner<'_>,
    index: usize,
    surroundings: &Surroundings<'_>,
) -> Option<JudgedListener> {
    let listener = owner.listeners.get(index)?;
    let conflict = conflict_with_earlier(listener, owner.earlier.unwrap_or_default());
    let conflict = conflict.or_else(|| conflict_within(index, owner.listeners));
    let tyk_port = surroundings.find_tyk_port(listener);
    let earlier = owner.earlier.filter(|_| matches!(tyk_port, Ok(None)));
    let conflict = conflict.or_else(|| conflict_on_main_port(listener, earlier?));
    let clients = judge_clients(view, owner, listener, surroundings);
    let of_spec = find_own_fault(listener, conflict.as_ref(), tyk_port.as_ref().err());
    let tyk_port = tyk_port.unwrap_or_default();
    let is_in_place = listener.last_tyk_port.is_none_or(|last| tyk_port == Some(last));
    let lost_port = port_fault(listener, surroundings.service);
    let refused = of_spec.clone().or(lost_port.clone()).or(clients.refused.clone());
    // A Service that loses the port withdraws no listener.
    let withdrawn = of_spec
        .or(lost_port
            .clone()
            .filter(|_| !(listener.was_served && is_in_place)))
        .or(clients.refused);
    let (supported_kinds, wrong_kinds) = kinds(view, listener, surroundings.abilities);
    let (certificates, bad_certificates) = judge_certificates(view, owner, listener);
    let only_wrong_kinds = wrong_kinds.clone().filter(|_| supported_kinds.is_empty());
    let broken = withdrawn
        .clone()
        .or_else(|| bad_certificates.clone().filter(|_| certificates.is_empty()))
        .or(only_wrong_kinds);
    let outside = lost_port
        .or(bad_certificates.clone())
        .filter(|_| broken.is_none());
    let kept_despite = outside.map(|(_, why)| format!("{KEPT}{why}"));
    let unresolved = bad_certificates.or(clients.unresolved).or(wrong_kinds);
    let clean = refused.is_none() && unresolved.is_none();

    let names = messages::list(check_certificate_names(listener, owner, &certificates));
    let accepted = report_fault("Accepted", refused, surroundings.describe_port(tyk_port));
    let resolved = report_fault("ResolvedRefs", unresolved, names);
    let programmed = match &broken {
        None => judge_serving(surroundings, listener, kept_despite.as_deref()),
        Some((_, why)) => judge_broken(surroundings, conflict.as_ref(), why),
    };
    let mut conditions = vec![accepted, resolved, programmed];
    conditions.extend(conflict.map(|(reason, message)| Condition::new("Conflicted", true, reason, message)));
    conditions.extend(overlapping(index, owner.listeners));
    Some(JudgedListener {
        facts: ListenerFacts {
            name: listener.name.clone(),
            set: owner.earlier.map(|_| owner.key.clone()),
            port: listener.port,
            tyk_port,
            secure: listener.protocol == "HTTPS",
            hostname: listener.hostname.clone(),
            has_bad_hostname: has_bad_hostname(listener),
            namespaces: listener.namespaces.clone(),
            kinds: supported_kinds.clone(),
            is_accepted: withdrawn.is_none(),
            broken,
            certificates: certificates.clone(),
            authorities: clients.authorities,
            asks_clients: clients.is_asked,
        },
        verdict: ListenerVerdict {
            name: listener.name.clone(),
            supported_kinds: supported_kinds
                .iter()
                .map(|kind| (GATEWAY_GROUP, *kind))
                .collect(),
            attached_routes: 0,
            conditions,
            certificates,
        },
        clean,
        kept_despite,
    })
}

fn find_own_fault(listener: &Listener, conflict: Option<&Fault>, of_port: Option<&String>) -> Option<Fault> {
    let problem = listener.problems.first();
    problem
        .map(|problem| ("UnsupportedValue", problem.to_string()))
        .or(conflict.cloned())
        .or_else(|| protocol_fault(listener))
        .or_else(|| of_port.map(|why| ("PortUnavailable", why.clone())))
}

/// Returns Programmed of a listener that serves nothing.
fn judge_broken(around: &Surroundings<'_>, conflict: Option<&Fault>, why: &str) -> Condition {
    let conflict = conflict.map(|(reason, why)| (*reason, why.as_str()));
    let (reason, why) = around.unusable.or(conflict).unwrap_or(("Invalid", why));
    Condition::new("Programmed", false, reason, why)
}

/// Returns Programmed of any other listener. A second fault that withdraws nothing must not erase the note that it is kept.
fn judge_serving(around: &Surroundings<'_>, listener: &Listener, kept: Option<&str>) -> Condition {
    let (reason, message) = match (around.unusable, kept) {
        (None, None) => return Condition::new("Programmed", true, "Programmed", ""),
        (None, Some(kept)) => ("Invalid", kept.to_owned()),
        (Some((reason, why)), Some(kept)) if around.is_held || reason == "Pending" => {
            (reason, format!("{kept}; {why}"))
        }
        (Some((reason, why)), None) if around.is_held && listener.was_served => {
            (reason, format!("{KEPT}{why}"))
        }
        (Some((reason, why)), _) => (reason, why.to_owned()),
    };
    Condition::new("Programmed", false, reason, message)
}

/// Takes Programmed from a Gateway or ListenerSet while one of its listeners serves in spite of a fault.
pub(in crate::model) fn report_kept(listeners: &[JudgedListener], programmed: &mut Condition) {
    let kept = listeners
        .iter()
        .find_map(|one| Some((&one.verdict.name, one.kept_despite.as_ref()?)));
    if let Some((name, why)) = kept.filter(|_| programmed.status == true.into()) {
        *programmed = Condition::new("Programmed", false, "Invalid", format!("listener {name}: {why}"));
    }
}

/// Returns a condition whose reason is its type while nothing is wrong.
pub(in crate::model) fn report_fault(type_: &'static str, fault: Option<Fault>, remark: String) -> Condition {
    match fault {
        None => Condition::new(type_, true, type_, remark),
        Some((reason, message)) => Condition::new(type_, false, reason, message),
    }
}

fn judge_clients(
    view: &View<'_>,
    owner: &ListenerOwner<'_>,
    listener: &Listener,
    around: &Surroundings<'_>,
) -> ClientCheck {
    let others = owner
        .listeners
        .iter()
        .chain(owner.earlier.into_iter().flatten().copied());
    client_certificates::judge_clients(view, (around.gateway, around.entry), listener, others)
}

fn has_bad_hostname(listener: &Listener) -> bool {
    let mut problems = listener.problems.iter();
    listener.hostname.is_none() && problems.any(|problem| problem.path.ends_with(".hostname"))
}

fn port_fault(listener: &Listener, service: Option<&Service>) -> Option<Fault> {
    let service = service.filter(|service| !service.ports.is_empty() || service.other_ports)?;
    let exposed = service.ports.iter().any(|port| port.port == listener.port);
    (!exposed).then(|| {
        let ports = messages::list(service.ports.iter().map(|port| port.port.to_string()));
        let ports = if ports.is_empty() { "none of TCP" } else { &ports };
        let message = format!(
            "port {} is not a port of Service {} of the data plane; it has: {ports}",
            listener.port, service.key
        );
        ("PortUnavailable", message)
    })
}
