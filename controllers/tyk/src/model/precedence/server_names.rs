//! Decides which route writes the API with a host's literal name. Builds no plans.
//!
//! Unless a domain of the port equals the server name, Tyk compiles every pattern of the port for a handshake. With few hosts that
//! costs less than their APIs would.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{claims::Claimant, place::Place};
use crate::objects::Key;

/// The most hosts of a port that do without such APIs.
const FEW_HOSTS: usize = 10;

/// One port of the gateways that have the same tags.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TaggedPort {
    site: Arc<str>,
    tags: Arc<[String]>,
}

impl TaggedPort {
    fn of(place: &Place, claimant: &Claimant) -> Self {
        Self {
            site: Arc::clone(&place.site),
            tags: Arc::clone(&claimant.tags),
        }
    }
}

/// The routes of each host. The first one writes the API.
type Hosts = BTreeMap<Box<str>, Vec<Arc<Claimant>>>;

/// The hosts of all HTTPS ports.
#[derive(Debug, Default)]
pub(super) struct ServerNames {
    ports: BTreeMap<TaggedPort, Hosts>,
    affected: BTreeSet<Key>,
}

fn find_writer(routes: &[Arc<Claimant>]) -> Option<Key> {
    routes.first().map(|claimant| claimant.route.clone())
}

impl ServerNames {
    pub(super) fn add(&mut self, place: &Place, claimant: &Arc<Claimant>) {
        self.change(place, claimant, |routes| {
            let at = routes.partition_point(|other| other < claimant);
            routes.reserve_exact(1);
            routes.insert(at, Arc::clone(claimant));
        });
    }

    pub(super) fn remove(&mut self, place: &Place, claimant: &Arc<Claimant>) {
        self.change(place, claimant, |routes| routes.retain(|other| other != claimant));
    }

    fn change(&mut self, place: &Place, claimant: &Claimant, edit: impl FnOnce(&mut Vec<Arc<Claimant>>)) {
        let port = TaggedPort::of(place, claimant);
        let hosts = self.ports.entry(port.clone()).or_default();
        let had_many = hosts.len() > FEW_HOSTS;
        let routes = hosts.entry(place.host.clone()).or_default();
        let old = find_writer(routes);
        edit(routes);
        let new = find_writer(routes);
        if new.is_none() {
            hosts.remove(&place.host);
        }
        if had_many != (hosts.len() > FEW_HOSTS) {
            self.affected
                .extend(hosts.values().filter_map(|routes| find_writer(routes)));
        }
        if had_many && old != new {
            self.affected.extend(old.into_iter().chain(new));
        }
        if hosts.is_empty() {
            self.ports.remove(&port);
        }
    }

    /// Returns the routes that may have gained or lost an API since the last call.
    pub(super) fn settle(&mut self) -> BTreeSet<Key> {
        std::mem::take(&mut self.affected)
    }

    pub(super) fn is_writer(&self, place: &Place, claimant: &Arc<Claimant>) -> bool {
        let hosts = self.ports.get(&TaggedPort::of(place, claimant));
        let routes = hosts
            .filter(|hosts| hosts.len() > FEW_HOSTS)
            .and_then(|hosts| hosts.get(&place.host));
        routes.and_then(|routes| routes.first()) == Some(claimant)
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.ports.len()
    }
}
