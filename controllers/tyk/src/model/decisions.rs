//! Indexes the matches of all routes by host and path, and derives the decision list of a selector from them.
//!
//! Tyk gives a request to one API only and never falls through. So a selector must list every match that could serve its
//! requests: those of its own place, and then those of lower precedence. Builds no plans.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
};

use super::{claims::Claimant, host};
use crate::{
    objects::Key,
    ranked::{Branch, PathKind, RequestCheck, count_segments},
};

/// The most branches and bytes of checks that the matches with conditions may have at one place.
pub(super) const PLACE_LIMIT: Load = Load {
    branches: 64,
    bytes: 16 << 10,
};
/// The same for the other places that a decision list falls through to.
pub(super) const FALL_THROUGH_LIMIT: Load = Load {
    branches: 128,
    bytes: 16 << 10,
};
/// How many routes write the same guard. More than one, so that a deleted route leaves no gap.
const GUARD_COPIES: usize = 3;

/// The size of some branches.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Load {
    pub(super) branches: usize,
    pub(super) bytes: usize,
}

impl Load {
    /// Adds branches if they fit under `limit`.
    pub(super) fn try_add(&mut self, branches: &[Branch], limit: Self) -> bool {
        let checks = branches.iter().flat_map(|branch| &branch.checks);
        let sum = Self {
            branches: self.branches + branches.len(),
            bytes: self.bytes + checks.map(RequestCheck::estimate_bytes).sum::<usize>(),
        };
        let fits = sum.branches <= limit.branches && sum.bytes <= limit.bytes;
        if fits {
            *self = sum;
        }
        fits
    }
}

/// A host and path on one port of one Tyk.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    site: Arc<str>,
    /// Reversed, so that the hosts under a wildcard are neighbours. Empty for any host.
    host: Box<str>,
    path: Box<str>,
    kind: PathKind,
}

fn reverse(text: &str) -> String {
    text.chars().rev().collect()
}

impl Place {
    pub(super) fn new(site: &Arc<str>, host: Option<&str>, path: &str, kind: PathKind) -> Self {
        Self {
            site: Arc::clone(site),
            host: reverse(host.unwrap_or_default()).into(),
            path: path.into(),
            kind,
        }
    }

    fn with_path(&self, path: &str, kind: PathKind) -> Self {
        Self {
            path: path.into(),
            kind,
            ..self.clone()
        }
    }

    /// Lists the same path on each host that covers this host, the most specific first.
    fn list_wider_hosts(&self) -> Vec<Self> {
        if self.host.is_empty() {
            return Vec::new();
        }
        let wildcards = host::covering_wildcards(&reverse(&self.host));
        let hosts = wildcards
            .iter()
            .map(|wildcard| Some(wildcard.as_str()))
            .chain([None]);
        hosts
            .map(|host| Self::new(&self.site, host, &self.path, self.kind))
            .collect()
    }

    /// Lists this place and those of its host that take all its requests, by precedence.
    fn list_enclosing(&self) -> Vec<Self> {
        let mut places = Vec::new();
        if self.kind == PathKind::Exact {
            places.push(self.clone());
        }
        let mut path = self.path.trim_end_matches('/');
        while let Some((parent, _)) = path.rsplit_once('/') {
            places.push(self.with_path(path, PathKind::Prefix));
            path = parent;
        }
        places.extend([PathKind::Prefix, PathKind::Rest].map(|kind| self.with_path("/", kind)));
        places
    }

    /// Whether this place takes all paths of `other`. Ignores hosts.
    fn encloses(&self, other: &Self) -> bool {
        match self.kind {
            PathKind::Exact => other.kind == PathKind::Exact && other.path == self.path,
            _ => {
                let rest = other.path.strip_prefix(self.path.trim_end_matches('/'));
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            }
        }
    }

    /// Finds the other places of this host whose paths lie inside of this place.
    fn find_enclosed<'a, T>(&self, places: &'a BTreeMap<Self, T>) -> impl Iterator<Item = &'a Self> {
        let later = places.range((Bound::Excluded(self), Bound::Unbounded));
        let near = later.map(|(place, _)| place).take_while(move |place| {
            (&place.site, &place.host) == (&self.site, &self.host)
                && self.kind != PathKind::Exact
                && place.path.starts_with(&*self.path)
        });
        near.filter(move |place| self.encloses(place))
    }

    /// Finds the places of more specific hosts that share requests with this place.
    fn find_on_narrower_hosts<'a, T>(&self, places: &'a BTreeMap<Self, T>) -> impl Iterator<Item = &'a Self> {
        let suffix = self.host.strip_suffix('*').or(self.host.is_empty().then_some(""));
        // No host character sorts before `+` but `*`, so the range starts behind this host's own places.
        let start = suffix.map(|suffix| {
            Self::new(
                &self.site,
                Some(&reverse(&format!("{suffix}+"))),
                "",
                PathKind::Rest,
            )
        });
        let later = start.into_iter().flat_map(|start| places.range(start..));
        let under = later.map(|(place, _)| place).take_while(move |place| {
            place.site == self.site && suffix.is_some_and(|suffix| place.host.starts_with(suffix))
        });
        under.filter(move |place| self.encloses(place) || place.encloses(self))
    }
}

/// One match of a route on one host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Contribution {
    pub(super) place: Place,
    pub(super) claimant: Arc<Claimant>,
    /// The indices of the rule and of the match.
    pub(super) position: (usize, usize),
    /// A regular expression, a method, the number of headers, the number of query parameters. The greater one comes first.
    pub(super) specificity: (bool, bool, usize, usize),
    /// Empty for a guard.
    pub(super) branches: Vec<Branch>,
}

impl Contribution {
    /// Whether the match needs a selector.
    pub(super) fn is_conditional(&self) -> bool {
        self.branches.iter().any(|branch| !branch.is_unconditional())
    }

    fn age(&self) -> (&Claimant, (usize, usize)) {
        (&self.claimant, self.position)
    }
}

#[derive(Debug)]
struct Admission {
    contribution: Arc<Contribution>,
    is_admitted: bool,
}

/// The decision list of a selector.
#[derive(Debug, Default)]
pub(super) struct DecisionList {
    pub(super) branches: Vec<Branch>,
    /// The list reached [`FALL_THROUGH_LIMIT`], so requests for the matches that it lacks get 404.
    pub(super) is_cut: bool,
}

/// The contributions of all routes.
#[derive(Debug, Default)]
pub(super) struct Decisions {
    /// The oldest contribution of a place comes first.
    places: BTreeMap<Place, Vec<Admission>>,
    /// The routes that have a selector, by place.
    selectors: BTreeMap<Place, BTreeSet<Key>>,
    unsettled: BTreeSet<Place>,
}

impl Decisions {
    /// Replaces the contributions of one route; [`Decisions::settle`] decides.
    pub(super) fn replace(&mut self, old: &[Arc<Contribution>], new: &[Arc<Contribution>]) {
        if old == new {
            return;
        }
        for contribution in old {
            if let Some(entries) = self.places.get_mut(&contribution.place) {
                let start = entries.partition_point(|entry| entry.contribution.age() < contribution.age());
                if entries
                    .get(start)
                    .is_some_and(|entry| entry.contribution.age() == contribution.age())
                {
                    entries.remove(start);
                }
            }
            self.unsettled.insert(contribution.place.clone());
        }
        for contribution in new {
            let entries = self
                .places
                .entry(contribution.place.clone())
                .or_insert_with(|| Vec::with_capacity(1));
            let at = entries.partition_point(|entry| entry.contribution.age() < contribution.age());
            let contribution = Arc::clone(contribution);
            self.unsettled.insert(contribution.place.clone());
            entries.insert(
                at,
                Admission {
                    contribution,
                    is_admitted: true,
                },
            );
        }
    }

    /// Admits the contributions of the changed places, the oldest first. Returns the routes whose selectors may have changed.
    pub(super) fn settle(&mut self) -> BTreeSet<Key> {
        let (changed, mut affected) = (std::mem::take(&mut self.unsettled), BTreeSet::new());
        for place in &changed {
            let (mut load, mut owners) = (Load::default(), BTreeSet::new());
            let entries = self
                .places
                .get_mut(place)
                .map(Vec::as_mut_slice)
                .unwrap_or_default();
            let mut guards: BTreeMap<Arc<[String]>, usize> = BTreeMap::new();
            for entry in entries.iter_mut() {
                let Claimant { route, tags, .. } = &*entry.contribution.claimant;
                let is_admitted = if place.kind == PathKind::Rest {
                    let copies = guards.entry(Arc::clone(tags)).or_default();
                    *copies += 1;
                    *copies <= GUARD_COPIES
                } else if entry.contribution.is_conditional() {
                    let fits = load.try_add(&entry.contribution.branches, PLACE_LIMIT);
                    owners.extend(fits.then(|| route.clone()));
                    fits
                } else {
                    true
                };
                if std::mem::replace(&mut entry.is_admitted, is_admitted) != is_admitted {
                    affected.insert(route.clone());
                }
            }
            if entries.is_empty() {
                self.places.remove(place);
            }
            super::store::set_entry(
                &mut self.selectors,
                place.clone(),
                (!owners.is_empty()).then_some(owners),
            );
        }
        for place in &changed {
            // A selector of a shorter path never gets the requests of this place, so it does not list them.
            let readers = std::iter::once(place)
                .chain(place.find_enclosed(&self.selectors))
                .chain(place.find_on_narrower_hosts(&self.selectors));
            affected.extend(
                readers
                    .filter_map(|reader| self.selectors.get(reader))
                    .flatten()
                    .cloned(),
            );
        }
        affected
    }

    /// Whether a contribution fits under [`PLACE_LIMIT`], or is one of the first copies of its guard.
    pub(super) fn is_admitted(&self, contribution: &Contribution) -> bool {
        let entries = self
            .places
            .get(&contribution.place)
            .map_or(&[][..], Vec::as_slice);
        let at = entries.partition_point(|entry| entry.contribution.age() < contribution.age());
        entries.get(at).is_some_and(|entry| entry.is_admitted)
    }

    /// Builds the decision list for the requests that reach `place` on the data plane of `viewer`. The checks of other places
    /// get at most `room` bytes.
    pub(super) fn build_list(&self, place: &Place, viewer: &Claimant, room: usize) -> DecisionList {
        let limit = Load {
            bytes: room.min(FALL_THROUGH_LIMIT.bytes),
            ..FALL_THROUGH_LIMIT
        };
        let (mut list, mut load) = (DecisionList::default(), Load::default());
        for on_host in std::iter::once(place.clone()).chain(place.list_wider_hosts()) {
            // Longer paths of the selector's own host outrank the selector. Those of a wider host do not.
            let inside = (on_host.host != place.host).then(|| on_host.find_enclosed(&self.places));
            let mut sources: Vec<Place> = inside
                .into_iter()
                .flatten()
                .take(FALL_THROUGH_LIMIT.branches + 1)
                .cloned()
                .collect();
            if sources.len() > FALL_THROUGH_LIMIT.branches {
                list.is_cut = true;
                return list;
            }
            sources.sort_by_key(|source| std::cmp::Reverse((count_segments(&source.path), source.kind)));
            sources.extend(on_host.list_enclosing());
            for source in sources {
                for contribution in self.list_by_precedence(&source, viewer) {
                    let branches = narrow_branches(contribution, place);
                    list.is_cut = source != *place && !load.try_add(&branches, limit);
                    if list.is_cut {
                        return list;
                    }
                    let is_final = branches.last().is_none_or(Branch::is_unconditional);
                    list.branches.extend(branches);
                    if is_final {
                        return list;
                    }
                }
            }
        }
        list
    }

    fn list_by_precedence(&self, place: &Place, viewer: &Claimant) -> Vec<&Contribution> {
        let entries = self.places.get(place).into_iter().flatten();
        let admitted = entries
            .filter(|entry| entry.is_admitted)
            .map(|entry| &*entry.contribution);
        let mut found: Vec<&Contribution> = admitted
            .filter(|one| one.claimant.shares_data_plane(viewer))
            .collect();
        // The sort is stable, so age decides among equals.
        found.sort_by_key(|one| std::cmp::Reverse(one.specificity));
        found
    }

    /// Counts the places in use.
    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.places.len() + self.selectors.len()
    }
}

/// Adds a check of the path to the branches of a contribution that takes only some of the requests of `place`.
fn narrow_branches(contribution: &Contribution, place: &Place) -> Vec<Branch> {
    let (own, mut branches) = (&contribution.place, contribution.branches.clone());
    // A regular expression already implies the path of its place.
    let (is_regex, ..) = contribution.specificity;
    if !own.encloses(place) && !is_regex {
        for branch in &mut branches {
            branch
                .checks
                .push(RequestCheck::Path(own.kind, own.path.to_string()));
        }
    }
    branches
}
