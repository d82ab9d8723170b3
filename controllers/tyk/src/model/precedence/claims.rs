//! Decides between routes, or parents of one route, that claim the same (Tyk, host, path).
//!
//! Tyk renames an API whose host and path another API of the same data plane has, so at most one of them is written.
//! The unit that is lost is one API, never a route: a loss takes no other claim away, and there is no chain reaction.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use crate::{
    objects::Key,
    verdict::{Connection, share_data_plane},
};

/// Identifies the Tyk installation behind a connection. One site may have several data planes.
pub(in crate::model) fn site(connection: &Connection) -> Arc<str> {
    let (url, org) = connection.tyk();
    format!("{url}\n{org}").into()
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(in crate::model) struct ApiAddress {
    pub(in crate::model) site: Arc<str>,
    pub(in crate::model) host: Option<Box<str>>,
    pub(in crate::model) path: Box<str>,
}

/// A route that claims an address through a Gateway. Ordered by precedence: a route that stays, the most specific hostname, the
/// oldest route, its namespace and name, the position of the Gateway in its parentRefs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::model) struct Claimant {
    /// The route is being deleted, and may still have its API at the place.
    pub(in crate::model) deleting: bool,
    /// Above 0 if the route names the host by a wildcard that its listener narrows.
    pub(in crate::model) breadth: usize,
    pub(in crate::model) created: i64,
    pub(in crate::model) route: Key,
    pub(in crate::model) index: usize,
    pub(in crate::model) gateway: Key,
    /// An open-source gateway loads everything that its API has.
    pub(in crate::model) open_source: bool,
    pub(in crate::model) tags: Arc<[String]>,
}

impl Claimant {
    /// Whether some gateway may load APIs of both: a test of pairs, not an equivalence.
    pub(in crate::model) fn shares_data_plane(&self, other: &Self) -> bool {
        self.open_source || other.open_source || share_data_plane(&self.tags, &other.tags)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::model) struct Claim {
    pub(in crate::model) place: Arc<ApiAddress>,
    pub(in crate::model) claimant: Arc<Claimant>,
}

#[derive(Debug)]
struct RankedClaim {
    claimant: Arc<Claimant>,
    lost_to: Option<Arc<Claimant>>,
}

#[derive(Debug, Default)]
pub(in crate::model) struct Claims {
    /// Claims by place, those of a place in order of precedence.
    places: HashMap<Arc<ApiAddress>, Vec<RankedClaim>>,
    unsettled: BTreeSet<Arc<ApiAddress>>,
}

impl Claims {
    /// Replaces claims of one route; [`Claims::settle`] decides.
    pub(in crate::model) fn replace(&mut self, old: &[Claim], new: &[Claim]) {
        let (old, new): (BTreeSet<&Claim>, BTreeSet<&Claim>) = (old.iter().collect(), new.iter().collect());
        for claim in old.difference(&new) {
            if let Some(entries) = self.places.get_mut(&claim.place) {
                entries.retain(|entry| entry.claimant != claim.claimant);
            }
            self.unsettled.insert(Arc::clone(&claim.place));
        }
        for claim in new.difference(&old) {
            let entries = self.places.entry(Arc::clone(&claim.place)).or_default();
            let at = entries.partition_point(|entry| entry.claimant < claim.claimant);
            let entry = RankedClaim {
                claimant: Arc::clone(&claim.claimant),
                lost_to: None,
            };
            // Most addresses have one claim.
            entries.reserve_exact(1);
            entries.insert(at, entry);
            self.unsettled.insert(Arc::clone(&claim.place));
        }
    }

    /// Decides the changed addresses: a claimant wins unless an earlier winner shares its data plane. Returns the routes whose
    /// outcome changed.
    pub(in crate::model) fn settle(&mut self) -> BTreeSet<Key> {
        let mut changed = BTreeSet::new();
        for place in std::mem::take(&mut self.unsettled) {
            let Some(entries) = self.places.get_mut(&place) else {
                continue;
            };
            if entries.is_empty() {
                self.places.remove(&place);
                continue;
            }
            let mut winners: Vec<Arc<Claimant>> = Vec::new();
            for entry in entries {
                let lost_to = winners
                    .iter()
                    .find(|winner| winner.shares_data_plane(&entry.claimant))
                    .cloned();
                if lost_to.is_none() {
                    winners.push(Arc::clone(&entry.claimant));
                }
                if lost_to != entry.lost_to {
                    changed.insert(entry.claimant.route.clone());
                    entry.lost_to = lost_to;
                }
            }
        }
        changed
    }

    /// Returns the winner that blocks a claim, if any.
    pub(in crate::model) fn lost_to(&self, claim: &Claim) -> Option<&Claimant> {
        let entries = self.places.get(&claim.place)?;
        // Sorted: every route of a cluster may want one place.
        let at = entries
            .binary_search_by(|entry| entry.claimant.cmp(&claim.claimant))
            .ok()?;
        entries.get(at)?.lost_to.as_deref()
    }

    /// Lists the routes that are being deleted, and have lost their place to this claim.
    pub(in crate::model) fn list_leaving<'a>(&'a self, claim: &'a Claim) -> impl Iterator<Item = &'a Key> {
        let last_first = self.places.get(&claim.place).into_iter().flatten().rev();
        let leaving = last_first.take_while(|entry| entry.claimant.deleting);
        let replaced = leaving.filter(|entry| entry.lost_to.as_ref() == Some(&claim.claimant));
        replaced.map(|entry| &entry.claimant.route)
    }

    /// How many places are claimed.
    #[cfg(test)]
    pub(in crate::model) fn len(&self) -> usize {
        self.places.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn claimant() -> impl Strategy<Value = Claimant> {
        (
            any::<bool>(),
            proptest::collection::btree_set("[abc]", 0..3),
            0..4_usize,
        )
            .prop_map(|(open_source, tags, index)| Claimant {
                breadth: 0,
                created: 0,
                route: Key::new("shop", "r"),
                index,
                gateway: Key::new("infra", "g"),
                open_source,
                tags: tags.into_iter().collect(),
                deleting: false,
            })
    }

    /// The gateways that may exist, by their tags (none: not segmented), and whether each loads an API.
    fn loads(claimant: &Claimant, gateway: &[&str]) -> bool {
        claimant.open_source
            || gateway.is_empty()
            || claimant.tags.iter().any(|tag| gateway.contains(&tag.as_str()))
    }

    proptest! {
        #[test]
        fn two_share_a_data_plane_in_both_directions_or_in_none(a in claimant(), b in claimant()) {
            prop_assert_eq!(a.shares_data_plane(&b), b.shares_data_plane(&a));
            prop_assert!(a.shares_data_plane(&a));
        }

        /// Tags on both sides that do not meet are the only way to stay apart.
        #[test]
        fn two_with_tags_share_what_some_segmented_gateway_loads(a in claimant(), b in claimant()) {
            let segmented: [&[&str]; 4] = [&["a"], &["b"], &["c"], &["a", "b", "c"]];
            let single = segmented.iter().take(3).any(|gateway| loads(&a, gateway) && loads(&b, gateway));
            let untagged = a.tags.is_empty() || b.tags.is_empty();
            prop_assert_eq!(a.shares_data_plane(&b), single || untagged || a.open_source || b.open_source);
        }

        /// Of one place: no two winners share a data plane, and each loser shares it with the winner that is named to it,
        /// which comes first.
        #[test]
        fn winners_of_a_place_share_nothing(all in proptest::collection::vec(claimant(), 0..8)) {
            let place = Arc::new(ApiAddress { site: "tyk".into(), host: None, path: "/".into() });
            let wanted: Vec<Claim> = all
                .into_iter()
                .enumerate()
                .map(|(index, claimant)| Claim {
                    place: Arc::clone(&place),
                    claimant: Arc::new(Claimant { index, ..claimant }),
                })
                .collect();
            let mut claims = Claims::default();
            claims.replace(&[], &wanted);
            claims.settle();
            let winners: Vec<&Claim> = wanted.iter().filter(|claim| claims.lost_to(claim).is_none()).collect();
            for claim in &wanted {
                let sharing = winners.iter().filter(|winner| winner.claimant.shares_data_plane(&claim.claimant));
                match claims.lost_to(claim) {
                    None => prop_assert_eq!(sharing.count(), 1),
                    Some(winner) => {
                        prop_assert!(*winner < *claim.claimant);
                        prop_assert!(winner.shares_data_plane(&claim.claimant));
                    }
                }
            }
        }
    }
}
