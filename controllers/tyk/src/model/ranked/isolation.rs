//! Finds the hosts that a route has on each port of Tyk, with listener isolation: the most specific listener of a port owns a
//! host. Used with extensions only. Rules play no part here.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use indexmap::IndexMap;

use crate::{
    model::{
        common::hostname,
        engine::facts::{GatewayFacts, ListenerFacts},
        route::{draft::TakenHost, redirect::Entrances},
    },
    objects::HttpRoute,
    verdict::ranked::{ID_HOSTS, TykPort},
};

/// The most guards of one route, unless its Gateways' own listeners need more. Any team with a ListenerSet can add hostnames,
/// so an excess must not refuse the route.
pub(in crate::model) const MAX_GUARDS: usize = 512;

/// The listeners of a route that Tyk serves on one port.
#[derive(Debug, Default)]
pub(in crate::model) struct Door<'a> {
    /// Scheme and port of each listener.
    pub(in crate::model) entrances: Entrances,
    /// The route's hosts, also on listeners that are invalid.
    pub(in crate::model) reach: BTreeSet<Option<String>>,
    /// The hosts of valid listeners, each with the positions of the parents that yield it.
    pub(in crate::model) hosts: BTreeMap<Option<String>, Vec<usize>>,
    /// The positions of the parents that have a listener here, valid or not.
    pub(in crate::model) parents: Vec<usize>,
    pub(in crate::model) taken: BTreeSet<TakenHost>,
    /// The valid listeners.
    pub(in crate::model) listeners: Vec<&'a ListenerFacts>,
    /// The hostnames of other listeners that the route must not serve. In the order of the listeners, after the guard for ids.
    pub(in crate::model) guards: IndexMap<&'a str, Guard>,
}

/// Keeps a route away from one hostname.
#[derive(Debug, Default)]
pub(in crate::model) struct Guard {
    /// The route's host that covers the hostname.
    pub(in crate::model) host: Option<String>,
    /// The positions of the parents that yield any such host.
    pub(in crate::model) parents: BTreeSet<usize>,
    /// The index of a ListenerSet's listener, which grows with the set's youth. `None`: the guard is never dropped.
    set_listener: Option<usize>,
}

/// The doors of a route on one Gateway; `None` is Tyk's main port.
pub(in crate::model) type Doors<'a> = BTreeMap<Option<TykPort>, Door<'a>>;

pub(in crate::model) fn find_port(listener: &ListenerFacts) -> Option<TykPort> {
    listener.tyk_port.map(|number| TykPort {
        number,
        is_secure: listener.secure,
        verifies_clients: listener.authorities.is_some(),
        asks_clients: listener.asks_clients,
    })
}

/// A listener that has a more specific hostname than another one on its port.
struct NarrowerListener<'a> {
    hostname: &'a str,
    index: usize,
    is_of_set: bool,
}

fn list_narrower<'a>(gateway: &'a GatewayFacts, own: &ListenerFacts) -> Vec<NarrowerListener<'a>> {
    let wide = own.hostname.as_deref();
    let siblings = gateway
        .claiming_listeners()
        .filter(|(_, other)| other.port == own.port);
    siblings
        .filter_map(|(index, other)| {
            Some(NarrowerListener {
                hostname: other.hostname.as_deref()?,
                index,
                is_of_set: other.set.is_some(),
            })
        })
        .filter(|other| Some(other.hostname) != wide && hostname::covers(wide, other.hostname))
        .collect()
}

/// Whether the next wider listener that serves takes the place of a broken one, for a parent that attaches to both. A listener
/// that waits for its certificate then takes no host offline, and still keeps other routes away.
fn is_stood_in_for(
    gateway: &GatewayFacts,
    broken: &ListenerFacts,
    is_attached: impl Fn(usize) -> bool,
) -> bool {
    let is_claiming = broken.set.is_none() || broken.is_accepted;
    // The field that is not understood might protect the host.
    let is_understood = !matches!(broken.broken, Some(("UnsupportedValue", _)));
    let Some(hostname) = broken.hostname.as_ref().filter(|_| is_claiming && is_understood) else {
        return false;
    };
    let is_wider = |other: &ListenerFacts| {
        other.port == broken.port
            && !other.has_bad_hostname
            && other.hostname != broken.hostname
            && hostname::covers(other.hostname.as_deref(), hostname)
    };
    let mut wider: Vec<_> = gateway
        .claiming_listeners()
        .filter(|(_, other)| is_wider(other))
        .collect();
    wider.sort_by_key(|(_, other)| std::cmp::Reverse(other.hostname.as_ref().map(String::len)));
    let mut own = wider.into_iter().take_while(|(index, _)| is_attached(*index));
    own.any(|(_, other)| {
        other.broken.is_none() && find_port(other) == find_port(broken) && other.secure == broken.secure
    })
}

impl<'a> Door<'a> {
    /// Returns the CAs of the clients that may connect. The listeners of a port agree on them.
    pub(in crate::model) fn find_authorities(&self) -> Option<&'a Arc<[String]>> {
        self.listeners.first()?.authorities.as_ref()
    }

    /// Adds a host that a parent serves, and a guard for each narrower hostname that the host covers.
    fn add_host(&mut self, host: &Option<String>, parent: usize, narrower: &[NarrowerListener<'a>]) {
        if host.is_none() {
            let mut guard = self.guards.shift_remove(ID_HOSTS).unwrap_or_default();
            guard.parents.insert(parent);
            self.guards.shift_insert(0, ID_HOSTS, guard);
        }
        let is_covered = |other: &&NarrowerListener<'_>| hostname::covers(host.as_deref(), other.hostname);
        for other in narrower.iter().filter(is_covered) {
            let guard = self.guards.entry(other.hostname).or_insert_with(|| Guard {
                host: host.clone(),
                parents: BTreeSet::new(),
                set_listener: other.is_of_set.then_some(other.index),
            });
            guard.parents.insert(parent);
        }
        self.hosts.entry(host.clone()).or_default().push(parent);
    }
}

/// `attached` has pairs of the position of a parent and the index of one of its listeners.
pub(in crate::model) fn find_doors<'a>(
    route: &HttpRoute,
    gateway: &'a GatewayFacts,
    attached: &BTreeSet<(usize, usize)>,
) -> Doors<'a> {
    let mut doors = Doors::new();
    let listeners = attached
        .iter()
        .filter_map(|(parent, index)| Some((*parent, gateway.listeners.get(*index)?)));
    for (parent, listener) in listeners {
        let door = doors.entry(find_port(listener)).or_default();
        door.entrances.insert((listener.secure, listener.port));
        door.parents.push(parent);
        door.parents.dedup();
        let is_valid = listener.broken.is_none();
        door.listeners.extend(is_valid.then_some(listener));
        let narrower = list_narrower(gateway, listener);
        for host in listener.effective(&route.hostnames) {
            let is_owner = |other: &&NarrowerListener<'_>| {
                host.as_deref()
                    .is_some_and(|host| hostname::covers(Some(other.hostname), host))
            };
            let mut owners = narrower.iter().filter(is_owner).peekable();
            if owners.peek().is_none() {
                if is_valid || is_stood_in_for(gateway, listener, |index| attached.contains(&(parent, index)))
                {
                    door.add_host(&host, parent, &narrower);
                }
                door.reach.insert(host);
            } else if !owners.any(|owner| attached.contains(&(parent, owner.index))) {
                let port = listener.port;
                door.taken.insert(TakenHost { parent, host, port });
            }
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
pub(in crate::model) fn limit_guards(doors: &mut Doors<'_>, room: &mut usize) -> bool {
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
