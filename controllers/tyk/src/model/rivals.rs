//! Decides between an HTTPRoute and a GRPCRoute that share a hostname on a listener: Gateway API accepts only the older one.
//! Used with `grpc-routes` only.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::host;
use crate::objects::Key;

/// The hosts that one parent of a route wants. Ordered by precedence.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Bid {
    pub(super) created: i64,
    pub(super) route: Key,
    /// The parent's position.
    pub(super) parent: usize,
    pub(super) gateway: Key,
    /// Each host with the index of its listener; `None` is any host.
    pub(super) hosts: Vec<(usize, Option<String>)>,
}

/// The bids on one Gateway.
#[derive(Debug, Default)]
struct Contest {
    bids: BTreeSet<Arc<Bid>>,
    /// The number of bids of GRPCRoutes. Without any, no route loses.
    grpc_bids: usize,
    /// The winner, by the route and the position of a parent that lost.
    losses: BTreeMap<(Key, usize), Key>,
}

/// The first route that has each host, for one kind of route on one listener.
#[derive(Default)]
struct HostHolders<'a>(BTreeMap<Option<&'a str>, &'a Key>);

impl<'a> HostHolders<'a> {
    fn find_overlapping(&self, wanted: Option<&'a str>) -> Option<&'a Key> {
        let Some(name) = wanted.filter(|name| !name.starts_with('*')) else {
            let mut all = self.0.iter();
            let found = all.find(|(held, _)| **held == wanted || host::overlap(**held, wanted));
            return found.map(|(_, route)| *route);
        };
        // A wildcard sorts before every name.
        let wide = self
            .0
            .iter()
            .take_while(|(held, _)| held.is_none_or(|held| held.starts_with('*')));
        let mut covering = wide
            .filter(|(held, _)| host::covers(**held, name))
            .map(|(_, route)| route);
        self.0.get(&wanted).or_else(|| covering.next()).copied()
    }
}

impl Contest {
    /// A parent that loses takes no host from any other route.
    fn find_losses(&self) -> BTreeMap<(Key, usize), Key> {
        let mut holders: BTreeMap<(bool, usize), HostHolders<'_>> = BTreeMap::new();
        let mut losses = BTreeMap::new();
        for bid in self.bids.iter().take_while(|_| self.grpc_bids > 0) {
            let winner = bid.hosts.iter().find_map(|(listener, host)| {
                holders
                    .get(&(!bid.route.is_grpc, *listener))?
                    .find_overlapping(host.as_deref())
            });
            if let Some(winner) = winner {
                losses.insert((bid.route.clone(), bid.parent), winner.clone());
                continue;
            }
            for (listener, host) in &bid.hosts {
                let own = holders.entry((bid.route.is_grpc, *listener)).or_default();
                own.0.entry(host.as_deref()).or_insert(&bid.route);
            }
        }
        losses
    }
}

/// The bids of all routes.
#[derive(Debug, Default)]
pub(super) struct Rivals {
    contests: BTreeMap<Key, Contest>,
    unsettled: BTreeSet<Key>,
}

impl Rivals {
    /// Replaces the bids of one route; [`Rivals::settle`] decides.
    pub(super) fn replace(&mut self, old: &[Arc<Bid>], new: &[Arc<Bid>]) {
        if old == new {
            return;
        }
        for bid in old {
            let contest = self.contests.entry(bid.gateway.clone()).or_default();
            contest.grpc_bids -= usize::from(contest.bids.remove(bid) && bid.route.is_grpc);
        }
        for bid in new {
            let contest = self.contests.entry(bid.gateway.clone()).or_default();
            contest.grpc_bids += usize::from(contest.bids.insert(Arc::clone(bid)) && bid.route.is_grpc);
        }
        self.unsettled
            .extend(old.iter().chain(new).map(|bid| bid.gateway.clone()));
    }

    /// Decides the changed Gateways. Returns the routes whose outcome changed.
    pub(super) fn settle(&mut self) -> BTreeSet<Key> {
        let mut changed = BTreeSet::new();
        for gateway in std::mem::take(&mut self.unsettled) {
            let Some(contest) = self.contests.get_mut(&gateway) else {
                continue;
            };
            let new = contest.find_losses();
            let old = std::mem::replace(&mut contest.losses, new);
            let all = old.keys().chain(contest.losses.keys());
            let differing = all.filter(|parent| old.get(*parent) != contest.losses.get(*parent));
            changed.extend(differing.map(|(route, _)| route.clone()));
            if contest.bids.is_empty() {
                self.contests.remove(&gateway);
            }
        }
        changed
    }

    /// Returns the route that a parent has lost to.
    pub(super) fn find_winner(&self, gateway: &Key, route: &Key, parent: usize) -> Option<&Key> {
        self.contests.get(gateway)?.losses.get(&(route.clone(), parent))
    }
}
