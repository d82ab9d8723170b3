//! Indexes the matches of all routes by host and path, and derives the decision list of a selector from them.
//!
//! Tyk gives a request to one API only and never falls through. So a selector must list every match that could serve its
//! requests: those of its own place, and then those of lower precedence. Builds no plans.
//!
//! The matches of one place are sorted by the `specificity` that `ranked::rule_match` gives them, and then by their [`Claimant`].

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    claims::Claimant,
    place::Place,
    presences::{Access, Restriction},
    server_names::ServerNames,
};
use crate::{
    model::common::maps::set_entry,
    objects::{
        Key,
        pattern::{Beginning, PathPattern},
    },
    verdict::ranked::{Branch, PathKind, RequestCheck, count_segments},
};

/// The most branches and bytes of checks that the matches with conditions may have at one place.
pub(in crate::model) const PLACE_LIMIT: Load = Load {
    branches: 64,
    bytes: 16 << 10,
};
/// The same for the other places that a decision list falls through to.
pub(in crate::model) const FALL_THROUGH_LIMIT: Load = Load {
    branches: 128,
    bytes: 16 << 10,
};
/// How many routes write the same guard. More than one, so that a deleted route leaves no gap.
const GUARD_COPIES: usize = 3;
/// How many routes write the same selector. Each copy lists the matches of all routes, so a copy for each would cost their square.
const SELECTOR_COPIES: usize = 6;

/// The size of some branches.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::model) struct Load {
    pub(in crate::model) branches: usize,
    pub(in crate::model) bytes: usize,
}

impl Load {
    /// Adds branches if they fit under `limit`.
    pub(in crate::model) fn try_add(&mut self, branches: &[Branch], limit: Self) -> bool {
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

/// One match of a route on one host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::model) struct Contribution {
    pub(in crate::model) place: Place,
    pub(in crate::model) claimant: Arc<Claimant>,
    /// The indices of the rule and of the match.
    pub(in crate::model) position: (usize, usize),
    /// A regular expression, a method, the number of headers, the number of query parameters. The greater one comes first.
    pub(in crate::model) specificity: (bool, bool, usize, usize),
    /// Empty for a guard.
    pub(in crate::model) branches: Vec<Branch>,
    /// The match takes only some requests of its place, or spreads them over several leaves.
    pub(in crate::model) is_conditional: bool,
    /// Its leaf is reached through a selector, unless the route has the place to itself.
    pub(in crate::model) has_selector: bool,
    /// It is no match, and only offers the API with the literal name of its host.
    pub(in crate::model) is_server_name: bool,
    /// It closes some requests of the match at `position`, and comes right before that. The number tells such closures apart.
    pub(in crate::model) closure: Option<u8>,
    pub(in crate::model) access: Access,
    pub(in crate::model) restriction: Option<Restriction>,
    pub(in crate::model) pattern: Option<Box<PathPattern>>,
}

impl Contribution {
    fn list_checks(&self) -> impl Iterator<Item = &RequestCheck> {
        self.branches.iter().flat_map(|branch| &branch.checks)
    }

    /// Whether a method outside OpenAPI would escape this match's protection by going to `last`, in the same namespace.
    fn is_evaded_by(&self, last: &Self) -> bool {
        let is_weaker = (self.access == Access::Protected && last.access == Access::Open)
            || (last.restriction.is_some() && last.restriction < self.restriction);
        is_weaker
            && self.claimant.route.namespace == last.claimant.route.namespace
            && self.branches.iter().any(|branch| branch.method.is_none())
    }

    /// Returns the regular expression of a match that has a selector for that expression alone, above the place's other APIs.
    pub(in crate::model) fn find_confinement(&self) -> Option<&PathPattern> {
        self.pattern.as_deref().filter(|pattern| pattern.listen.is_some())
    }

    /// Lists the prefixes that take the requests of an expression for any case, as its author spells them.
    pub(in crate::model) fn list_hiding_places(&self) -> Vec<Place> {
        let pattern = self
            .pattern
            .as_ref()
            .filter(|pattern| pattern.beginning.is_empty());
        pattern.map_or_else(Vec::new, |pattern| {
            self.place
                .list_prefixes_above(&Beginning::of(&pattern.regex).text)
        })
    }

    fn age(&self) -> (&Claimant, (usize, usize), u8) {
        (&self.claimant, self.position, self.closure.unwrap_or(u8::MAX))
    }
}

#[derive(Debug)]
struct Admission {
    contribution: Arc<Contribution>,
    is_admitted: bool,
}

/// What the selector of a place does to the requests that it passes on to other matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::model) struct Passage {
    /// Requests go on to the matches of other places.
    falls_through: bool,
    /// The selector has context variables.
    pub(in crate::model) reads_forms: bool,
}

/// The decision list of a selector.
#[derive(Debug, Default)]
pub(in crate::model) struct DecisionList {
    pub(in crate::model) branches: Vec<Branch>,
    /// The list reached [`FALL_THROUGH_LIMIT`], so requests for the matches that it lacks get 404.
    pub(in crate::model) is_cut: bool,
    /// The last branch is open, and a protected match of its namespace comes first for any method.
    pub(in crate::model) refuses_other_methods: bool,
}

/// The contributions of all routes.
#[derive(Debug, Default)]
pub(in crate::model) struct Decisions {
    /// The oldest contribution of a place comes first.
    places: BTreeMap<Place, Vec<Admission>>,
    /// The routes that have a selector, by place.
    selectors: BTreeMap<Place, BTreeSet<Key>>,
    /// The places whose selector gets requests that its conditions do not select.
    passages: BTreeMap<Place, Passage>,
    unsettled: BTreeSet<Place>,
    names: ServerNames,
}

impl Decisions {
    /// Replaces the contributions of one route; [`Decisions::settle`] decides.
    pub(in crate::model) fn replace(&mut self, old: &[Arc<Contribution>], new: &[Arc<Contribution>]) {
        if old == new {
            return;
        }
        for contribution in old {
            if contribution.is_server_name {
                self.names.remove(&contribution.place, &contribution.claimant);
                continue;
            }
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
            if contribution.is_server_name {
                self.names.add(&contribution.place, &contribution.claimant);
                continue;
            }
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
    pub(in crate::model) fn settle(&mut self) -> BTreeSet<Key> {
        let (changed, mut affected) = (std::mem::take(&mut self.unsettled), self.names.settle());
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
                } else {
                    !entry.contribution.is_conditional
                        || entry.contribution.closure.is_some()
                        || load.try_add(&entry.contribution.branches, PLACE_LIMIT)
                };
                owners.extend((is_admitted && entry.contribution.has_selector).then(|| route.clone()));
                if std::mem::replace(&mut entry.is_admitted, is_admitted) != is_admitted {
                    affected.insert(route.clone());
                }
            }
            if entries.is_empty() {
                self.places.remove(place);
            }
            set_entry(
                &mut self.selectors,
                place.clone(),
                (!owners.is_empty()).then_some(owners),
            );
        }
        for place in &changed {
            self.update_passage(place, &mut affected);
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
            let root = place.to_root();
            let hidden = (self.list_admitted(&root)).filter(|one| one.list_hiding_places().contains(place));
            affected.extend(hidden.map(|one| one.claimant.route.clone()));
        }
        affected
    }

    fn list_admitted(&self, place: &Place) -> impl Iterator<Item = &Contribution> + Clone {
        let entries = self.places.get(place).into_iter().flatten();
        entries
            .filter(|entry| entry.is_admitted)
            .map(|entry| &*entry.contribution)
    }

    /// Records the passage of a place. If it changed, adds the routes whose requests pass there to `affected`.
    fn update_passage(&mut self, place: &Place, affected: &mut BTreeSet<Key>) {
        let all = self
            .list_admitted(place)
            .filter(|one| one.find_confinement().is_none());
        let new = all.clone().any(|one| one.has_selector).then(|| Passage {
            falls_through: all.clone().all(|one| one.is_conditional),
            reads_forms: all
                .clone()
                .flat_map(Contribution::list_checks)
                .any(RequestCheck::needs_variables),
        });
        drop(all);
        let old = self.passages.get(place).copied();
        if old == new {
            return;
        }
        set_entry(&mut self.passages, place.clone(), new);
        let mut reached = vec![place.clone()];
        if old.iter().chain(&new).any(|passage| passage.falls_through) {
            reached.extend(place.list_enclosing());
            for wider in place.list_wider_hosts() {
                reached.extend(wider.list_enclosing());
                reached.extend(wider.find_enclosed(&self.places).cloned());
            }
        }
        let owners = reached.iter().flat_map(|place| self.list_admitted(place));
        affected.extend(owners.map(|one| one.claimant.route.clone()));
    }

    /// Lists the passages that requests for the matches of a place may take, with or without that of the place itself.
    pub(in crate::model) fn list_passages<'a>(
        &'a self,
        place: &'a Place,
        with_own: bool,
    ) -> impl Iterator<Item = Passage> {
        let others = place
            .find_enclosed(&self.passages)
            .chain(place.find_on_narrower_hosts(&self.passages));
        let others = others.filter_map(move |other| {
            let passage = self.passages.get(other).filter(|passage| passage.falls_through)?;
            Some(Passage {
                // A selector tests the path for a place that takes only some of its requests.
                reads_forms: passage.reads_forms || !place.encloses(other),
                ..*passage
            })
        });
        self.passages
            .get(place)
            .filter(|_| with_own)
            .copied()
            .into_iter()
            .chain(others)
    }

    /// Whether a contribution fits under [`PLACE_LIMIT`], or is one of the first copies of its API.
    pub(in crate::model) fn is_admitted(&self, contribution: &Contribution) -> bool {
        if contribution.is_server_name {
            return self.names.is_writer(&contribution.place, &contribution.claimant);
        }
        let entries = self
            .places
            .get(&contribution.place)
            .map_or(&[][..], Vec::as_slice);
        let at = entries.partition_point(|entry| entry.contribution.age() < contribution.age());
        entries.get(at).is_some_and(|entry| entry.is_admitted)
    }

    /// Whether the route of a contribution is among the oldest ones that need its selector, and so writes a copy.
    pub(in crate::model) fn writes_selector(&self, own: &Contribution) -> bool {
        let alike = self.list_admitted(&own.place).filter(|other| {
            other.has_selector
                && other.claimant.tags == own.claimant.tags
                && other.find_confinement() == own.find_confinement()
        });
        let older = alike
            .map(|other| &other.claimant.route)
            .take_while(|route| **route != own.claimant.route);
        older.collect::<BTreeSet<_>>().len() < SELECTOR_COPIES
    }

    /// Builds the decision list for the requests that reach the selector of `own`. The checks of other places
    /// get at most `room` bytes.
    pub(in crate::model) fn build_list(&self, own: &Contribution, room: usize) -> DecisionList {
        let (place, confinement) = (&own.place, own.find_confinement());
        let beginning = confinement.map_or(&*place.path, |pattern| &pattern.beginning);
        // Without a confinement, the selectors of the place's expressions have taken their requests.
        let is_reached = |one: &&Contribution| {
            one.pattern
                .as_ref()
                .is_none_or(|pattern| pattern.may_match(beginning))
                && (confinement.is_some() || one.place != *place || one.find_confinement().is_none())
        };
        let limit = Load {
            bytes: room.min(FALL_THROUGH_LIMIT.bytes),
            ..FALL_THROUGH_LIMIT
        };
        let (mut list, mut load) = (DecisionList::default(), Load::default());
        let mut passed = Vec::new();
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
                for contribution in self
                    .list_by_precedence(&source, &own.claimant)
                    .into_iter()
                    .filter(is_reached)
                {
                    let branches = narrow_branches(contribution, place, confinement);
                    list.is_cut = source != *place && !load.try_add(&branches, limit);
                    if list.is_cut {
                        return list;
                    }
                    let is_final = branches.last().is_none_or(Branch::is_unconditional);
                    passed.push(contribution);
                    list.branches.extend(branches);
                    if is_final {
                        list.refuses_other_methods = passed.iter().any(|one| one.is_evaded_by(contribution));
                        return list;
                    }
                }
            }
        }
        list
    }

    /// Lists the matches of a place that share a data plane with `viewer`, in the order in which they get requests.
    pub(in crate::model) fn list_by_precedence(
        &self,
        place: &Place,
        viewer: &Claimant,
    ) -> Vec<&Contribution> {
        let mut found: Vec<&Contribution> = self
            .list_admitted(place)
            .filter(|one| one.claimant.shares_data_plane(viewer))
            .collect();
        // The sort is stable, so age decides among equals.
        found.sort_by_key(|one| std::cmp::Reverse(one.specificity));
        found
    }

    /// Counts the places in use.
    #[cfg(test)]
    pub(in crate::model) fn len(&self) -> usize {
        self.places.len() + self.selectors.len() + self.passages.len() + self.names.len()
    }
}

/// Adds a check of the path to the branches of a contribution that takes only some of the requests of `place`, and
/// drops the check that the selector's listen path has made.
fn narrow_branches(
    contribution: &Contribution,
    place: &Place,
    confinement: Option<&PathPattern>,
) -> Vec<Branch> {
    let (own, mut branches) = (&contribution.place, contribution.branches.clone());
    if let Some(made) = confinement.map(|pattern| RequestCheck::PathRegex(pattern.regex.clone())) {
        branches
            .iter_mut()
            .for_each(|branch| branch.checks.retain(|check| *check != made));
    }
    // A regular expression already implies the path of its place.
    if !own.encloses(place) && contribution.pattern.is_none() {
        for branch in &mut branches {
            // Tyk takes one check of the path. A closure then covers its whole place.
            branch
                .checks
                .retain(|check| !matches!(check, RequestCheck::PathRegex(_)));
            branch
                .checks
                .push(RequestCheck::Path(own.kind, own.path.to_string()));
        }
    }
    branches
}
