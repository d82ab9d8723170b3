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

/// The most guards of one route. Any team with a ListenerSet can add hostnames, so an excess must not refuse the route.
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
    /// The hostnames of other listeners that the route must not serve, each with the route's host that covers it. In the
    /// order of the listeners, after the guard for ids.
    pub(super) guards: IndexMap<&'a str, Option<String>>,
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
            .listeners
            .iter()
            .filter(|other| other.port == listener.port);
        let narrower: Vec<&str> = siblings
            .filter_map(|other| other.hostname.as_deref())
            .filter(|name| {
                Some(*name) != listener.hostname.as_deref()
                    && host::covers(listener.hostname.as_deref(), name)
            })
            .collect();
        for host in listener.effective(&route.hostnames) {
            let is_owned = |name: &&str| host.as_deref().is_some_and(|host| host::covers(Some(name), host));
            if narrower.iter().any(is_owned) {
                continue;
            }
            if is_valid {
                if host.is_none() {
                    door.guards.shift_insert(0, ID_HOSTS, None);
                }
                for name in narrower.iter().filter(|name| host::covers(host.as_deref(), name)) {
                    door.guards.entry(name).or_insert_with(|| host.clone());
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

/// Drops the guards beyond `room`, but never the guard for ids. Returns whether any was dropped.
pub(super) fn limit_guards(doors: &mut Doors<'_>, room: &mut usize) -> bool {
    let mut has_dropped = false;
    for Door { guards, .. } in doors.values_mut() {
        let kept = (*room)
            .max(usize::from(guards.contains_key(ID_HOSTS)))
            .min(guards.len());
        has_dropped |= kept < guards.len();
        guards.truncate(kept);
        *room = room.saturating_sub(kept);
    }
    has_dropped
}
