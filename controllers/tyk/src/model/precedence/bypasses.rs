//! Finds the open rules that get requests which a protected rule matches. One search over the precedence of all matches decides
//! that, whatever their shapes. The stages report such a *bypass*, or close it.
//!
//! The rule of a *stranger*, another namespace without the protected route's consent, counts as open whatever its filters: it
//! gets the clients' credentials.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use super::{
    presences::{HostedMatch, Presence, Presences, Restriction, Safeguard, lies_in},
    sample_requests::{SampleRequest, find_request, read_path_test, takes_paths},
    sample_values::{Effort, TooHard, ValueTest},
};
use crate::{
    model::common::{hostname, maps::set_entry},
    objects::{Key, route::Match},
    verdict::ranked::TykPort,
};

/// Why the open rule gets the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::model) enum BypassCause {
    OtherListener,
    OtherHost,
    EarlierMatch,
}

/// An open rule that gets requests of a protected one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::model) struct Bypass {
    /// The positions of the protected route's parents that are affected.
    pub(in crate::model) parents: Arc<[usize]>,
    pub(in crate::model) rule: usize,
    pub(in crate::model) open_route: Key,
    pub(in crate::model) open_rule: usize,
    pub(in crate::model) safeguard: Safeguard,
    pub(in crate::model) cause: BypassCause,
    pub(in crate::model) is_stranger: bool,
    /// Whether the open rule's listener speaks HTTPS, and its port.
    pub(in crate::model) entrance: (bool, u16),
    /// The host of the request; it may be a wildcard, or any host.
    pub(in crate::model) host: Option<Box<str>>,
    /// `None` if the expressions were too hard to compare.
    pub(in crate::model) request: Option<SampleRequest>,
}

/// One match of a route on one host and port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::model) struct MatchAddress {
    pub(in crate::model) gateway: Key,
    pub(in crate::model) port: Option<TykPort>,
    pub(in crate::model) host: Option<Box<str>>,
    /// The indices of the rule and of the match.
    pub(in crate::model) position: (usize, usize),
}

/// The requests that an open match must answer with 500, because a route of its namespace demands authentication for them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::model) struct Closure {
    pub(in crate::model) open: MatchAddress,
    /// The protected match, without the tests that Tyk cannot add to those of the open one.
    pub(in crate::model) matched: Match,
    /// Its host, if that is narrower than the open one.
    pub(in crate::model) host: Option<Box<str>>,
    pub(in crate::model) protected_route: Key,
    pub(in crate::model) protected_path: Box<str>,
}

impl Closure {
    fn covers(&self, open: HostedMatch<'_>, host: Option<&str>) -> bool {
        let (own, presence) = (&self.open, open.presence);
        let has_host =
            self.host.is_none() || host.is_some_and(|host| hostname::covers(self.host.as_deref(), host));
        (&own.gateway, own.port, &own.host) == (&presence.claimant.gateway, presence.port, &presence.host)
            && own.position == open.rule.position
            && (has_host || !presence.is_ranked)
    }
}

/// The results for one protected route.
#[derive(Debug, Default)]
struct Findings {
    bypasses: Vec<Bypass>,
    /// By the open route.
    closures: BTreeMap<Key, BTreeSet<Closure>>,
}

/// The matches of all routes. A change looks only at the protected routes whose hosts and paths it touches.
#[derive(Debug, Default)]
pub(in crate::model) struct Bypasses {
    routes: BTreeMap<Key, Box<[Arc<Presence>]>>,
    all: Presences,
    protected: Presences,
    /// By the protected route; never empty.
    findings: BTreeMap<Key, Findings>,
    /// The protected routes that close requests of an open one, by the latter.
    closers: BTreeMap<Key, BTreeSet<Key>>,
    unsettled: BTreeSet<Key>,
}

impl Bypasses {
    /// Replaces the presences of one route; [`Bypasses::settle`] decides.
    pub(in crate::model) fn replace(&mut self, route: &Key, new: Box<[Arc<Presence>]>) {
        if self.routes.get(route).map_or(&[][..], |old| old) == &*new {
            return;
        }
        let old = self.routes.remove(route).unwrap_or_default();
        for presence in &old {
            self.unsettle_near(presence);
            self.all.remove(presence);
            self.protected.remove(presence);
        }
        for presence in &new {
            self.all.insert(presence);
            if presence.list_protected().next().is_some() {
                self.protected.insert(presence);
            }
            self.unsettle_near(presence);
        }
        self.routes
            .extend((!new.is_empty()).then(|| (route.clone(), new)));
    }

    fn unsettle_near(&mut self, changed: &Presence) {
        for other in self.protected.list_overlapping(changed) {
            let (route, mut theirs) = (&other.claimant.route, other.list_protected());
            if !self.unsettled.contains(route)
                && theirs.any(|one| changed.matches.iter().any(|own| own.is_near(one)))
            {
                self.unsettled.insert(route.clone());
            }
        }
    }

    /// Searches again for the unsettled routes. Returns the routes whose bypasses or closures have changed.
    pub(in crate::model) fn settle(&mut self) -> BTreeSet<Key> {
        let mut changed = BTreeSet::new();
        // A closure may end the bypass of a third route. No closure depends on another, so the second round is the last.
        while !self.unsettled.is_empty() {
            let mut closed = BTreeSet::new();
            for route in std::mem::take(&mut self.unsettled) {
                let new = self.search_route(&route);
                let old = self.findings.remove(&route).unwrap_or_default();
                changed.extend((old.bypasses != new.bypasses).then(|| route.clone()));
                for open in old.closures.keys().chain(new.closures.keys()) {
                    closed.extend((old.closures.get(open) != new.closures.get(open)).then(|| open.clone()));
                    self.set_closer(open, &route, new.closures.contains_key(open));
                }
                let is_empty = new.bypasses.is_empty() && new.closures.is_empty();
                self.findings.extend((!is_empty).then_some((route, new)));
            }
            for open in &closed {
                for presence in self.routes.get(open).cloned().unwrap_or_default() {
                    self.unsettle_near(&presence);
                }
            }
            changed.extend(closed);
        }
        changed
    }

    fn search_route(&self, route: &Key) -> Findings {
        let mut search = BypassSearch {
            index: self,
            findings: Findings::default(),
            effort: Effort::default(),
            known: HashMap::new(),
            closures: HashMap::new(),
        };
        for presence in self.routes.get(route).into_iter().flatten() {
            search.visit(presence);
        }
        search.findings
    }

    fn set_closer(&mut self, open: &Key, protected: &Key, closes: bool) {
        let mut closers = self.closers.remove(open).unwrap_or_default();
        closers.remove(protected);
        closers.extend(closes.then(|| protected.clone()));
        set_entry(
            &mut self.closers,
            open.clone(),
            (!closers.is_empty()).then_some(closers),
        );
    }

    pub(in crate::model) fn has_protected(&self) -> bool {
        !self.protected.is_empty()
    }

    /// Drops the open routes, once no protected one is left.
    pub(in crate::model) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Lists the bypasses of a protected route that stay open.
    pub(in crate::model) fn list_bypasses(&self, route: &Key) -> &[Bypass] {
        self.findings.get(route).map_or(&[], |found| &found.bypasses)
    }

    /// Lists the requests that an open route must close.
    pub(in crate::model) fn list_closures(&self, route: &Key) -> Vec<&Closure> {
        let closers = self.closers.get(route).into_iter().flatten();
        let closures = closers.filter_map(|closer| self.findings.get(closer)?.closures.get(route));
        closures.flatten().collect()
    }

    /// Counts the entries of all maps.
    #[cfg(test)]
    pub(in crate::model) fn len(&self) -> usize {
        self.routes.len() + self.all.len() + self.protected.len() + self.findings.len() + self.closers.len()
    }
}

type SearchResult = Result<Option<SampleRequest>, TooHard>;

/// The search for one protected route.
struct BypassSearch<'a> {
    index: &'a Bypasses,
    findings: Findings,
    effort: Effort,
    /// The results by their matches, which the hosts of a route share.
    known: HashMap<Vec<&'a Match>, SearchResult>,
    /// The closures of each open route that the search has met.
    closures: HashMap<&'a Key, Vec<&'a Closure>>,
}

impl<'a> BypassSearch<'a> {
    fn visit(&mut self, presence: &'a Arc<Presence>) {
        let mut neighbours = self.index.all.list_overlapping(presence);
        neighbours.retain(|other| other.is_served);
        for rule in presence.list_protected() {
            let near = neighbours.iter().flat_map(|presence| {
                let near = presence.matches.iter().filter(|other| other.is_near(rule));
                near.map(|rule| HostedMatch { presence, rule })
            });
            let near: Vec<HostedMatch<'a>> = near.collect();
            for safeguard in rule.list_safeguards() {
                let protected = HostedMatch { presence, rule };
                for open in near.iter().copied() {
                    if open.rule.lacks(safeguard, rule) || is_stranger(protected, open, safeguard) {
                        self.compare(protected, open, safeguard, &near);
                    }
                }
            }
        }
    }

    fn compare(
        &mut self,
        protected: HostedMatch<'a>,
        open: HostedMatch<'a>,
        safeguard: Safeguard,
        near: &[HostedMatch<'a>],
    ) {
        let host = narrow_host(protected.presence.host.as_deref(), open.presence.host.as_deref());
        let Some(cause) = find_cause(protected, open, safeguard, host) else {
            return;
        };
        let theirs = &open.presence.claimant.route;
        let closes = safeguard == Safeguard::Credential && may_close(protected, open);
        if !closes && self.is_reported(protected, safeguard, theirs) {
            return;
        }
        let earlier = near.iter().filter(|other| takes_first(**other, open, host));
        let mut earlier: Vec<&Match> = earlier.map(|other| &other.rule.matched).collect();
        let is_stranger = is_stranger(protected, open, safeguard);
        if !closes && !is_stranger {
            let (index, known) = (self.index, self.closures.entry(theirs));
            let closures = known
                .or_insert_with(|| index.list_closures(theirs))
                .iter()
                .copied();
            earlier.extend(
                closures
                    .filter(|one| one.covers(open, host))
                    .map(|one| &one.matched),
            );
        }
        let result = self.search([&protected.rule.matched, &open.rule.matched], earlier);
        if result == Ok(None) {
            return;
        }
        if closes {
            let closures = self.findings.closures.entry(theirs.clone()).or_default();
            closures.insert(build_closure(protected, open, host));
            return;
        }
        self.findings.bypasses.push(Bypass {
            parents: Arc::clone(&protected.presence.parents),
            rule: protected.rule.position.0,
            open_route: theirs.clone(),
            open_rule: open.rule.position.0,
            safeguard,
            cause,
            is_stranger,
            entrance: open.presence.entrance,
            host: host.map(Into::into),
            request: result.unwrap_or_default(),
        });
    }

    /// One request for each protected rule and open route is enough, and a message names only the first few.
    fn is_reported(&self, protected: HostedMatch<'_>, safeguard: Safeguard, open_route: &Key) -> bool {
        const MOST_ROUTES: usize = 4;
        let known = self
            .findings
            .bypasses
            .iter()
            .filter(|one| one.safeguard == safeguard);
        let mut known = known
            .filter(|one| one.rule == protected.rule.position.0 && one.parents == protected.presence.parents);
        known.clone().count() >= MOST_ROUTES || known.any(|one| one.open_route == *open_route)
    }

    fn search(&mut self, wanted: [&'a Match; 2], unwanted: Vec<&'a Match>) -> SearchResult {
        if unwanted.iter().any(|one| wanted.contains(one)) {
            return Ok(None);
        }
        let result = self.known.entry([&wanted[..], &unwanted].concat());
        result
            .or_insert_with(|| find_request(wanted, &unwanted, &mut self.effort))
            .clone()
    }
}

/// Whether a match gets the requests for `host` that it shares with an open one.
fn takes_first(other: HostedMatch<'_>, open: HostedMatch<'_>, host: Option<&str>) -> bool {
    let (own, theirs) = (other.presence, open.presence);
    own.port == theirs.port
        && own.claimant.shares_data_plane(&theirs.claimant)
        && own.has_host(host)
        && other.precedes(open)
}

/// A rate alone makes no host private.
fn is_stranger(protected: HostedMatch<'_>, open: HostedMatch<'_>, safeguard: Safeguard) -> bool {
    (safeguard == Safeguard::Credential || protected.rule.restriction == Some(Restriction::Networks))
        && protected.presence.is_stranger(open)
}

/// A demand reaches no further than its namespace.
fn may_close(protected: HostedMatch<'_>, open: HostedMatch<'_>) -> bool {
    let [own, theirs] = [protected, open].map(|one| &one.presence.claimant.route.namespace);
    protected.presence.has_demand && own == theirs
}

/// Returns the narrower of two hosts that overlap.
fn narrow_host<'a>(one: Option<&'a str>, other: Option<&'a str>) -> Option<&'a str> {
    match (one, other) {
        (Some(one), Some(other)) => hostname::intersect(one, other),
        _ => one.or(other),
    }
}

/// Says why an open match could get requests of a protected one for `host`; `None` if it cannot, or if that is meant.
fn find_cause(
    protected: HostedMatch<'_>,
    open: HostedMatch<'_>,
    safeguard: Safeguard,
    host: Option<&str>,
) -> Option<BypassCause> {
    let (own, theirs) = (protected.presence, open.presence);
    let is_stranger = is_stranger(protected, open, safeguard);
    if !theirs.has_host(host)
        || (!is_stranger
            && own.host == theirs.host
            && is_carved_out(&open.rule.matched, &protected.rule.matched))
    {
        return None;
    }
    if own.port != theirs.port || !own.has_host(host) {
        let may_be_behind =
            protected.rule.has_login && own.claimant.route.namespace == theirs.claimant.route.namespace;
        let shares_service = may_be_behind
            || open
                .rule
                .services
                .iter()
                .any(|one| protected.rule.services.contains(one));
        // A client with a certificate is not anonymous.
        let is_public =
            safeguard == Safeguard::Limits || theirs.port.is_none_or(|port| !port.verifies_clients);
        let is_way_around = open.rule.lacks(safeguard, protected.rule) && shares_service && is_public;
        // A client that mistakes the scheme sends its credential there. A redirect to HTTPS has no Service.
        let takes_host =
            is_stranger && own.host.is_some() && own.host == theirs.host && !open.rule.services.is_empty();
        return (own.claimant.gateway == theirs.claimant.gateway && (is_way_around || takes_host))
            .then_some(BypassCause::OtherListener);
    }
    if own.is_served && protected.precedes(open) {
        return None;
    }
    Some(if own.host == theirs.host {
        BypassCause::EarlierMatch
    } else {
        BypassCause::OtherHost
    })
}

/// Whether an open match is a longer literal path below a protected prefix. That is the usual way to open a single path.
fn is_carved_out(open: &Match, protected: &Match) -> bool {
    matches!(read_path_test(protected), ValueTest::Below(_))
        && !matches!(read_path_test(open), ValueTest::Matches(_))
        && open.path.len() > protected.path.len()
        && lies_in(&open.path, &protected.path)
}

fn build_closure(protected: HostedMatch<'_>, open: HostedMatch<'_>, host: Option<&str>) -> Closure {
    Closure {
        open: MatchAddress {
            gateway: open.presence.claimant.gateway.clone(),
            port: open.presence.port,
            host: open.presence.host.clone(),
            position: open.rule.position,
        },
        matched: if open.presence.is_ranked {
            widen(&protected.rule.matched, &open.rule.matched)
        } else {
            open.rule.matched.clone()
        },
        host: host
            .filter(|host| Some(*host) != open.presence.host.as_deref())
            .map(Into::into),
        protected_route: protected.presence.claimant.route.clone(),
        protected_path: protected.rule.matched.path.as_str().into(),
    }
}

/// Tyk takes one test of the path, and one of each header or parameter. That of the open match counts, unless the protected
/// path lies inside it.
fn widen(protected: &Match, open: &Match) -> Match {
    let mut wide = protected.clone();
    let Some(theirs) = open.refinement.as_deref() else {
        return wide;
    };
    let own = Arc::make_mut(wide.refinement.get_or_insert_default());
    own.headers
        .retain(|one| theirs.headers.iter().all(|other| other.name != one.name));
    own.query
        .retain(|one| theirs.query.iter().all(|other| other.name != one.name));
    if theirs.regex.is_some() && !takes_paths(open, protected) {
        (own.is_exact, own.regex) = (false, None);
        wide.path.clone_from(&open.path);
    }
    wide
}
