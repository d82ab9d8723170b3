//! Attaches one parentRef of a route to the listeners of a Gateway. Rules and backends play no part here.

use std::{collections::BTreeSet, sync::Arc};

use reconcile_kit::Condition;

use crate::{
    installation::extension::Extension,
    model::{
        common::messages,
        engine::{
            facts::{GatewayFacts, ListenerFacts, Unusable},
            view::View,
        },
        gateway::{label_selector, listener::NO_GRPC_OVER_TLS},
        precedence::route_kinds::Bid,
    },
    objects::{
        HttpRoute, Key, KeyKind,
        route::{ParentRef, Rule},
    },
    phrases::{NO_LISTENER, UNUSABLE_PARENT},
    verdict::Disposition,
};

/// Why a parent is not accepted.
#[derive(Clone, Debug)]
pub(in crate::model) struct ParentRefusal {
    pub(in crate::model) reason: &'static str,
    pub(in crate::model) message: String,
    pub(in crate::model) disposition: Disposition,
}

const PAUSED: &str = "Paused";

impl ParentRefusal {
    /// Refuses the parent and removes its APIs.
    pub(in crate::model) fn remove(reason: &'static str, message: String) -> Self {
        Self {
            reason,
            message,
            disposition: Disposition::Remove,
        }
    }

    /// Refuses the parent but keeps the APIs that were written earlier.
    pub(in crate::model) fn keep(reason: &'static str, message: String) -> Self {
        Self {
            reason,
            message,
            disposition: Disposition::Keep,
        }
    }

    /// Keeps the APIs of a route that the user has paused.
    pub(in crate::model) fn pause() -> Self {
        let message = format!(
            "Routewright does not create, update or repair the APIs of this route. Remove the annotation {} to resume",
            crate::installation::markers::PAUSE.0
        );
        Self::keep(PAUSED, message)
    }

    /// Keeps the APIs of a route whose Gateway is held; `None` for any other Gateway.
    pub(in crate::model) fn hold(gateway: &GatewayFacts) -> Option<Self> {
        let message = format!(
            "Gateway {} {UNUSABLE_PARENT}: {}",
            gateway.key,
            gateway.hold.as_ref()?
        );
        Some(Self::keep("NoMatchingParent", message))
    }

    /// Turns a hold into a removal, for a route that must lose its APIs even so.
    pub(in crate::model) fn withdraw(self, why: &str) -> Self {
        Self::remove(
            self.reason,
            format!("{}; meanwhile the route is not served: {why}", self.message),
        )
    }

    /// A paused route stays accepted: other controllers would otherwise withdraw its DNS records.
    pub(in crate::model) fn is_accepted(&self) -> bool {
        self.reason == PAUSED
    }

    pub(in crate::model) fn into_condition(self) -> Condition {
        Condition::new("Accepted", self.is_accepted(), self.reason, self.message)
    }
}

/// The parents whose valid listeners yield one host on one port of Tyk, as ascending positions among the route's parents.
pub(in crate::model) type Parents = Arc<[usize]>;

/// A parentRef that names one of our Gateways, or one of its ListenerSets.
#[derive(Debug)]
pub(in crate::model) struct DraftParent {
    pub(in crate::model) parent: ParentRef,
    pub(in crate::model) gateway: Key,
    /// Listeners that admit the route, by index.
    pub(in crate::model) listeners: BTreeSet<usize>,
    /// The route's hosts on those listeners.
    pub(in crate::model) reach: BTreeSet<Option<String>>,
    /// Hosts of the listeners among them that serve.
    pub(in crate::model) hosts: BTreeSet<Option<String>>,
    /// Listeners among them that do not serve, and why.
    pub(in crate::model) unserved: Vec<String>,
    /// See [`GatewayFacts::keeps_accepted`].
    pub(in crate::model) keeps_accepted: bool,
    /// The Gateway's context is missing or invalid.
    pub(in crate::model) is_held: bool,
    /// Refused by attachment.
    pub(in crate::model) refusal: Option<ParentRefusal>,
}

impl DraftParent {
    /// Whether the parent attaches, even if nothing can be written now.
    pub(in crate::model) fn is_attached(&self) -> bool {
        self.refusal
            .as_ref()
            .is_none_or(|refusal| refusal.disposition == Disposition::Keep)
    }
}

/// Returns the Gateway that a parentRef of `route` leads to, directly or through a ListenerSet.
pub(in crate::model) fn find_gateway(view: &View<'_>, parent: &ParentRef, route: &Key) -> Option<Key> {
    match parent.listener_set(route) {
        Some(set) => view.listener_set(&set)?.gateway.clone(),
        None => parent.gateway(route),
    }
}

/// Names the object that has the listeners of a parent, for messages.
fn name_owner(set: Option<&Key>, gateway: &Key) -> String {
    set.map_or_else(
        || format!("Gateway {gateway}"),
        |set| format!("ListenerSet {set}"),
    )
}

/// Attaches a route to the listeners that one parentRef selects.
pub(in crate::model) fn attach(
    view: &View<'_>,
    route: &HttpRoute,
    parent: &ParentRef,
    gateway: &GatewayFacts,
) -> DraftParent {
    let mut draft = DraftParent {
        parent: parent.clone(),
        gateway: gateway.key.clone(),
        listeners: BTreeSet::new(),
        reach: BTreeSet::new(),
        hosts: BTreeSet::new(),
        unserved: Vec::new(),
        keeps_accepted: gateway.keeps_accepted,
        is_held: gateway.hold.is_some(),
        refusal: None,
    };
    let set = parent.listener_set(&route.meta.key);
    draft.refusal = match select_listeners(parent, set.as_ref(), gateway) {
        Err(why) => Some(ParentRefusal::remove("NoMatchingParent", why)),
        Ok(selected) => {
            // A missing connection is reported first. The listeners still decide which APIs may be kept meanwhile.
            let attached = attach_listeners(view, route, (set.as_ref(), gateway), selected, &mut draft);
            match &gateway.connection {
                Err(Unusable::Environment(why)) if gateway.hold.is_none() => Some(ParentRefusal::keep(
                    "EnvironmentUnresolved",
                    format!("the connection to Tyk cannot be read: {why}"),
                )),
                _ => attached.err(),
            }
        }
    };
    if let (Some(hold), Some(own)) = (ParentRefusal::hold(gateway), &mut draft.refusal) {
        *own = hold.withdraw(&own.message);
    }
    draft
}

/// Returns the bid of an attached parent against routes of the other kind, and refuses the parent if it has lost. A route that
/// cannot be served makes no bid, so that it takes no other route offline.
pub(in crate::model) fn contest(
    view: &View<'_>,
    route: &HttpRoute,
    (position, parent): (usize, &mut DraftParent),
    gateway: &GatewayFacts,
) -> Option<Arc<Bid>> {
    let extensions = view.settings.extensions;
    let is_served = |rule: &Rule| rule.list_refusals(extensions).is_empty();
    let is_bidding = extensions.has(Extension::GrpcRoutes)
        && parent.is_attached()
        && !route.meta.deleting
        && route.problems.is_empty()
        && route.rules.iter().any(is_served);
    if !is_bidding {
        return None;
    }
    if let Some(winner) = view.rival(&gateway.key, &route.meta.key, position) {
        let message = format!(
            "spec.hostnames: {} has an overlapping hostname on the same listener, and comes first (the oldest, then by name); \
             give HTTPRoutes and GRPCRoutes different hostnames or listeners",
            winner.route_title()
        );
        parent.refusal = Some(ParentRefusal::remove("HostnameConflict", message));
    }
    let hosts = parent.listeners.iter().flat_map(|index| {
        let hosts = gateway
            .listeners
            .get(*index)
            .map(|listener| listener.effective(&route.hostnames));
        hosts.into_iter().flatten().map(|host| (*index, host))
    });
    Some(Arc::new(Bid {
        created: route.meta.created,
        route: route.meta.key.clone(),
        parent: position,
        gateway: gateway.key.clone(),
        hosts: hosts.collect(),
    }))
}

/// Listeners with their index in the Gateway.
type Listeners<'a> = Vec<(usize, &'a ListenerFacts)>;

/// Selects listeners by sectionName and port, or explains why none matches.
fn select_listeners<'a>(
    parent: &ParentRef,
    set: Option<&Key>,
    gateway: &'a GatewayFacts,
) -> Result<Listeners<'a>, String> {
    let GatewayFacts { key, listeners, .. } = gateway;
    if let Err(Unusable::Unreadable(why)) = &gateway.connection {
        return Err(format!("Gateway {key} {UNUSABLE_PARENT}: {why}"));
    }
    // A reference to the Gateway never selects the listeners of its ListenerSets.
    let listeners = listeners
        .iter()
        .enumerate()
        .filter(|(_, l)| l.set.as_ref() == set);
    if listeners.clone().next().is_none() {
        return Err(match set {
            Some(set) => format!("ListenerSet {set} {NO_LISTENER} to Gateway {key}; see its conditions"),
            None => format!("Gateway {key} has no listeners"),
        });
    }
    let is_selected = |(_, l): &(usize, &ListenerFacts)| {
        parent.section_name.as_ref().is_none_or(|s| *s == l.name)
            && parent.port.is_none_or(|port| port == l.port)
    };
    let selected: Listeners<'_> = listeners.clone().filter(is_selected).collect();
    if !selected.is_empty() {
        return Ok(selected);
    }
    let asked = [
        parent.section_name.as_ref().map(|s| format!("sectionName {s}")),
        parent.port.map(|port| format!("port {port}")),
    ];
    let asked = asked.into_iter().flatten().collect::<Vec<_>>().join(" and ");
    let have = messages::list(listeners.map(|(_, l)| format!("{} (port {})", l.name, l.port)));
    Err(format!(
        "{} has no listener for {asked}; it has: {have}",
        name_owner(set, key)
    ))
}

/// Adds the listeners that admit the route and share a hostname with it to `draft`.
fn attach_listeners(
    view: &View<'_>,
    route: &HttpRoute,
    (set, gateway): (Option<&Key>, &GatewayFacts),
    selected: Listeners<'_>,
    draft: &mut DraftParent,
) -> Result<(), ParentRefusal> {
    let name = name_owner(set, &draft.gateway);
    let (own, namespace) = (
        &set.unwrap_or(&draft.gateway).namespace,
        &route.meta.key.namespace,
    );
    let kind = route.meta.key.owner_kind();
    let (admitting, others): (Vec<_>, Vec<_>) = selected.into_iter().partition(|(_, l)| {
        l.kinds.contains(&kind) && label_selector::admits(view, &l.namespaces, own, namespace)
    });
    if admitting.is_empty() {
        let against = others.iter().map(|(_, l)| {
            let why = match &l.broken {
                Some(("UnsupportedProtocol", why)) => why,
                _ if route.meta.key.kind == KeyKind::GrpcRoute
                    && l.secure
                    && !gateway.abilities.has_http2 =>
                {
                    NO_GRPC_OVER_TLS
                }
                _ if !l.kinds.contains(&kind) => "allowedRoutes.kinds names others",
                _ => "allowedRoutes.namespaces names others",
            };
            format!("listener {}: {why}", l.name)
        });
        let message = format!(
            "no listener of {name} admits {} of namespace {}: {}",
            if route.meta.key.kind == KeyKind::GrpcRoute {
                "a GRPCRoute"
            } else {
                "an HTTPRoute"
            },
            route.meta.key.namespace,
            messages::list(against)
        );
        return Err(ParentRefusal::remove("NotAllowedByListeners", message));
    }
    for (index, listener) in &admitting {
        let hosts = listener.effective(&route.hostnames);
        if hosts.is_empty() {
            continue;
        }
        draft.listeners.insert(*index);
        draft.reach.extend(hosts.iter().cloned());
        match &listener.broken {
            None => draft.hosts.extend(hosts),
            Some((reason, _)) => draft.unserved.push(format!(
                "listener {} of {name} serves nothing: {reason}",
                listener.name
            )),
        }
    }
    if draft.listeners.is_empty() {
        let have = messages::list(admitting.iter().filter_map(|(_, l)| match &l.hostname {
            None if l.has_bad_hostname => Some(format!("what is no hostname, on listener {}", l.name)),
            hostname => hostname.clone(),
        }));
        let message = format!("spec.hostnames: none goes with a listener of {name}; they have: {have}");
        return Err(ParentRefusal::remove("NoMatchingListenerHostname", message));
    }
    Ok(())
}

/// Returns the parents that attach to a Gateway, with their position among the route's parents.
pub(in crate::model) fn attached_parents<'a>(
    parents: &'a [DraftParent],
    gateway: &'a Key,
) -> impl Iterator<Item = (usize, &'a DraftParent)> {
    let parents = parents.iter().enumerate();
    parents.filter(move |(_, parent)| parent.gateway == *gateway && parent.is_attached())
}
