//! Decides between an HTTPRoute and a GRPCRoute that share a hostname on a listener: Gateway API accepts only the older one.
//! Used with `grpc-routes` only.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::objects::{Key, KeyKind};

/// The hosts that one parent of a route wants. Ordered by precedence.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::model) struct Bid {
    pub(in crate::model) created: i64,
    pub(in crate::model) route: Key,
    /// The parent's position.
    pub(in crate::model) parent: usize,
    pub(in crate::model) gateway: Key,
    /// Each host with the index of its listener; `None` is any host.
    pub(in crate::model) hosts: Vec<(usize, Option<String>)>,
}

/// One host that one kind of route wants on one listener.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Stake {
    gateway: Key,
    listener: usize,
    kind: KeyKind,
    /// Backwards and without a wildcard's star, so that all hosts under a wildcard begin with it. Empty for any host.
    host: String,
}

fn reverse(host: Option<&str>) -> String {
    host.unwrap_or_default()
        .trim_start_matches('*')
        .chars()
        .rev()
        .collect()
}

impl Bid {
    fn list_stakes(&self, kind: KeyKind) -> impl Iterator<Item = Stake> {
        self.hosts.iter().map(move |(listener, host)| Stake {
            gateway: self.gateway.clone(),
            listener: *listener,
            kind,
            host: reverse(host.as_deref()),
        })
    }

    fn name_parent(&self) -> (Key, Key, usize) {
        (self.gateway.clone(), self.route.clone(), self.parent)
    }
}

/// The bids of all routes. A change looks only at the younger bids of the other kind that it overlaps.
#[derive(Debug, Default)]
pub(in crate::model) struct Rivals {
    /// `None` only marks the start of a range.
    stakes: BTreeSet<(Stake, Option<Arc<Bid>>)>,
    /// The winner, by the Gateway, the route and the position of a parent that lost.
    losses: BTreeMap<(Key, Key, usize), Key>,
    unsettled: BTreeSet<Arc<Bid>>,
    /// The routes whose outcome has changed since the last settling.
    changed: BTreeSet<Key>,
}

impl Rivals {
    /// Lists the bids of the other kind that overlap this one.
    fn list_opponents(&self, bid: &Bid) -> BTreeSet<Arc<Bid>> {
        let mut opponents = BTreeSet::new();
        let other_kind = match bid.route.kind {
            KeyKind::GrpcRoute => KeyKind::Plain,
            _ => KeyKind::GrpcRoute,
        };
        for stake in bid.list_stakes(other_kind) {
            let wider = stake
                .host
                .match_indices('.')
                .filter_map(|(at, _)| stake.host.get(..=at));
            for host in wider.chain(["", &stake.host]) {
                let is_wide = host == stake.host && (host.is_empty() || host.ends_with('.'));
                let first = Stake {
                    host: host.to_owned(),
                    ..stake.clone()
                };
                let overlaps = |(other, _): &&(Stake, _)| {
                    (&other.gateway, other.listener, other.kind)
                        == (&stake.gateway, stake.listener, stake.kind)
                        && (other.host == host || (is_wide && other.host.starts_with(host)))
                };
                let found = self.stakes.range((first, None)..).take_while(overlaps);
                opponents.extend(found.filter_map(|(_, bid)| bid.clone()));
            }
        }
        opponents
    }

    fn unsettle_younger(&mut self, bid: &Arc<Bid>) {
        self.unsettled
            .append(&mut self.list_opponents(bid).split_off(bid));
    }

    /// Replaces the bids of one route; [`Rivals::settle`] decides.
    pub(in crate::model) fn replace(&mut self, old: &[Arc<Bid>], new: &[Arc<Bid>]) {
        if old == new {
            return;
        }
        for bid in old {
            for stake in bid.list_stakes(bid.route.kind) {
                self.stakes.remove(&(stake, Some(Arc::clone(bid))));
            }
            self.unsettled.remove(bid);
            self.changed
                .extend(self.losses.remove(&bid.name_parent()).map(|_| bid.route.clone()));
            self.unsettle_younger(bid);
        }
        for bid in new {
            let stakes = bid.list_stakes(bid.route.kind);
            self.stakes
                .extend(stakes.map(|stake| (stake, Some(Arc::clone(bid)))));
            self.unsettled.insert(Arc::clone(bid));
            self.unsettle_younger(bid);
        }
    }

    /// Decides the unsettled bids, the oldest first. Returns the routes whose outcome changed.
    pub(in crate::model) fn settle(&mut self) -> BTreeSet<Key> {
        while let Some(bid) = self.unsettled.pop_first() {
            let opponents = self.list_opponents(&bid);
            // A parent that loses takes no host from any other route.
            let mut older = opponents.range::<Arc<Bid>, _>(..&bid);
            let winner = older.find(|other| !self.losses.contains_key(&other.name_parent()));
            let winner = winner.map(|winner| winner.route.clone());
            let before = match &winner {
                Some(winner) => self.losses.insert(bid.name_parent(), winner.clone()),
                None => self.losses.remove(&bid.name_parent()),
            };
            if before.is_some() != winner.is_some() {
                self.unsettle_younger(&bid);
            }
            self.changed.extend((before != winner).then(|| bid.route.clone()));
        }
        std::mem::take(&mut self.changed)
    }

    /// Returns the route that a parent has lost to.
    pub(in crate::model) fn find_winner(&self, gateway: &Key, route: &Key, parent: usize) -> Option<&Key> {
        self.losses.get(&(gateway.clone(), route.clone(), parent))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bid(created: i64, kind: KeyKind, host: Option<&str>) -> [Arc<Bid>; 1] {
        [Arc::new(Bid {
            created,
            route: Key::of_kind(kind, "n", created.to_string()),
            parent: 0,
            gateway: Key::new("n", "edge"),
            hosts: vec![(0, host.map(str::to_owned))],
        })]
    }

    #[test]
    fn two_bids_are_opponents_exactly_if_their_hosts_meet() {
        let names = ["a.b", "xa.b", "b", "c.a.b", "*.b", "*.a.b", "*.xb", "a.c"];
        let hosts: Vec<_> = names.into_iter().map(Some).chain([None]).collect();
        for (one, other) in hosts
            .iter()
            .flat_map(|one| hosts.iter().map(move |other| (*one, *other)))
        {
            let mut rivals = Rivals::default();
            rivals.replace(&[], &bid(1, KeyKind::Plain, one));
            rivals.replace(&[], &bid(2, KeyKind::GrpcRoute, other));
            let meet = one == other || crate::model::common::hostname::overlap(one, other);
            assert_eq!(rivals.settle().len(), usize::from(meet), "{one:?} {other:?}");
        }
    }

    #[test]
    fn a_change_unsettles_only_the_bids_that_it_overlaps() {
        let mut rivals = Rivals::default();
        for n in 1..1_000 {
            let kind = if n % 2 == 0 {
                KeyKind::GrpcRoute
            } else {
                KeyKind::Plain
            };
            rivals.replace(&[], &bid(n, kind, Some(&format!("h{n}.example.com"))));
        }
        assert!(rivals.settle().is_empty());
        rivals.replace(&[], &bid(0, KeyKind::Plain, Some("h2.example.com")));
        assert_eq!(rivals.unsettled.len(), 2);
        assert_eq!(
            Vec::from_iter(rivals.settle()),
            [Key::of_kind(KeyKind::GrpcRoute, "n", "2")]
        );
    }
}
