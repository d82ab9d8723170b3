//! Finds the hosts that a route has on each port of Tyk, with listener isolation: the most specific listener of a port owns a
//! host. Used with extensions only. Rules play no part here.

use std::collections::{BTreeMap, BTreeSet};

use indexmap::IndexMap;

use super::{
    facts::{GatewayFacts, ListenerFacts},
    host,
    redirect::Entrances,
};
use crate::{
    objects::HttpRoute,
    ranked::{ID_HOSTS, TykPort},
};

/// The most guards of one route, unless its Gateways' own listeners need more. Any team with a ListenerSet can add hostnames,
/// so an excess must not refuse the route.
pub(super) const MAX_GUARDS: usize = 512;

/// The listeners of a route that Tyk serves on one port.
#[derive(Debug, Default)]
pub(super) struct Door<'a> {
    /// Scheme and port of each listener.
    pub(super) entrances: Entrances,
    /// The route's hosts, also on listeners that are invalid.
    pub(super) reach: BTreeSet<Option<String>>,
    /// The hosts of valid listeners, each with the position of the first parent that yields it.
    pub(super) hosts: BTreeMap<Option<String>, usize>,
    /// The valid listeners.
    pub(super) listeners: Vec<&'a ListenerFacts>,
    /// The hostnames of other listeners that the route must not serve. In the order of the listeners, after the guard for ids.
    pub(super) guards: IndexMap<&'a str, Guard>,
}

/// Keeps a route away from one hostname.
#[derive(Debug, Default)]
pub(super) struct Guard {
    /// The route's host that covers the hostname.
    pub(super) host: Option<String>,
    /// The index of a ListenerSet's listener, which grows with the set's youth. `None`: the guard is never dropped.
    set_listener: Option<usize>,
}

/// The doors of a route on one Gateway; `None` is Tyk's main port.
pub(super) type Doors<'a> = BTreeMap<Option<TykPort>, Door<'a>>;

pub(super) fn find_port(listener: &ListenerFacts) -> Option<TykPort> {
    let is_secure = listener.secure;
    listener.tyk_port.map(|number| TykPort { number, is_secure })
}

/// `attached` yields the position of a parent and the index of one of its listeners, in the order of the parents.
pub(super) fn find_doors<'a>(
    route: &HttpRoute,
    gateway: &'a GatewayFacts,
    attached: impl Iterator<Item = (usize, usize)>,
) -> Doors<'a> {
    let mut doors = Doors::new();
    for (parent, listener) in
        attached.filter_map(|(parent, index)| Some((parent, gateway.listeners.get(index)?)))
    {
        let door = doors.entry(find_port(listener)).or_default();
        door.entrances.insert((listener.secure, listener.port));
        let is_valid = listener.broken.is_none();
        door.listeners.extend(is_valid.then_some(listener));
        let siblings = gateway
            .claiming_listeners()
            .filter(|(_, other)| other.port == listener.port);
        let narrower: Vec<(&str, Option<usize>)> = siblings
            .filter_map(|(index, other)| {
                Some((other.hostname.as_deref()?, other.set.as_ref().map(|_| index)))
            })
            .filter(|(name, _)| {
                Some(*name) != listener.hostname.as_deref()
                    && host::covers(listener.hostname.as_deref(), name)
            })
            .collect();
        for host in listener.effective(&route.hostnames) {
            let is_owned = |name: &str| host.as_deref().is_some_and(|host| host::covers(Some(name), host));
            if narrower.iter().any(|(name, _)| is_owned(name)) {
                continue;
            }
            if is_valid {
                if host.is_none() {
                    door.guards.shift_insert(0, ID_HOSTS, Guard::default());
                }
                for &(name, set_listener) in narrower
                    .iter()
                    .filter(|(name, _)| host::covers(host.as_deref(), name))
                {
                    let host = host.clone();
                    door.guards.entry(name).or_insert(Guard { host, set_listener });
                }
                door.hosts.entry(host.clone()).or_insert(parent);
            }
            door.reach.insert(host);
        }
    }
    for Door { hosts, guards, .. } in doors.values_mut() {
        // The route may serve such a host through the other listener.
        guards.retain(|name, _| !hosts.contains_key(&Some((*name).to_owned())));
    }
    doors
}

/// Drops the guards beyond `room`, for the listeners of the youngest ListenerSets on any port. So a tenant cannot displace
/// the guard of an older listener by adding listeners. Returns whether any guard was dropped.
pub(super) fn limit_guards(doors: &mut Doors<'_>, room: &mut usize) -> bool {
    let guards = doors.values().flat_map(|door| door.guards.values());
    let mut listeners: Vec<Option<usize>> = guards.map(|guard| guard.set_listener).collect();
    listeners.sort_unstable();
    let first_dropped = listeners.iter().skip(*room).find_map(|listener| *listener);
    *room = room.saturating_sub(listeners.len());
    let Some(end) = first_dropped else {
        return false;
    };
    for Door { guards, .. } in doors.values_mut() {
        guards.retain(|_, guard| guard.set_listener.is_none_or(|index| index < end));
    }
    true
}
