//! The matches that a route has on one host and port, their precedence, and an index of them by host. Data for `bypasses`.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use super::{claims::Claimant, sample_requests::read_path_test, sample_values::ValueTest};
use crate::{
    model::common::hostname,
    objects::{Key, route::Match},
    verdict::ranked::{TykPort, count_segments},
};

/// What a rule does with a request that has no credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::model) enum Access {
    /// It refuses the request, or would if it were not closed.
    Protected,
    /// It passes the request to a backend.
    Open,
    /// It reaches no backend, or is open on purpose.
    Harmless,
}

/// The strictest part of a rule's LimitFilter. A later variant is stricter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::model) enum Restriction {
    None,
    Rate,
    Networks,
}

/// A kind of protection that another rule can bypass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::model) enum Safeguard {
    Credential,
    Limits,
}

/// One match of a rule that has APIs.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::model) struct RuleMatch {
    /// The indices of the rule and of the match.
    pub(in crate::model) position: (usize, usize),
    pub(in crate::model) matched: Match,
    pub(in crate::model) access: Access,
    /// `None` if the match reaches no backend.
    pub(in crate::model) restriction: Option<Restriction>,
    /// A login protects the rule, and any Service may be behind it.
    pub(in crate::model) has_login: bool,
    /// The match may take protected requests of another namespace only with its consent. An ACME challenge needs none.
    pub(in crate::model) needs_consent: bool,
    /// The Services of the rule and of its mirrors.
    pub(in crate::model) services: Box<[Key]>,
}

impl RuleMatch {
    pub(super) fn list_safeguards(&self) -> impl Iterator<Item = Safeguard> {
        let credential = (self.access == Access::Protected).then_some(Safeguard::Credential);
        let limits = (self.restriction > Some(Restriction::None)).then_some(Safeguard::Limits);
        credential.into_iter().chain(limits)
    }

    /// Whether this match admits clients that a safeguard of another one would refuse.
    pub(super) fn lacks(&self, safeguard: Safeguard, of: &Self) -> bool {
        match safeguard {
            Safeguard::Credential => self.access == Access::Open,
            Safeguard::Limits => self.restriction.is_some() && self.restriction < of.restriction,
        }
    }

    /// Whether the path of one match lies in that of the other, as it must if they share a request.
    pub(super) fn is_near(&self, other: &Self) -> bool {
        lies_in(&self.matched.path, &other.matched.path) || lies_in(&other.matched.path, &self.matched.path)
    }
}

/// Whether a path is a folder, or lies below it.
pub(in crate::model) fn lies_in(path: &str, folder: &str) -> bool {
    ValueTest::Below(folder).try_literally(path) == Some(true)
}

/// The matches of a route on one host and one port of a Tyk.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::model) struct Presence {
    pub(in crate::model) site: Arc<str>,
    /// `None` for Tyk's main port.
    pub(in crate::model) port: Option<TykPort>,
    /// Whether a listener of that port speaks HTTPS, and its number.
    pub(in crate::model) entrance: (bool, u16),
    pub(in crate::model) host: Option<Box<str>>,
    /// The hostnames below `host` that belong to other listeners.
    pub(in crate::model) foreign_hosts: Box<[Box<str>]>,
    pub(in crate::model) claimant: Arc<Claimant>,
    /// The positions of the parents that yield the host.
    pub(in crate::model) parents: Arc<[usize]>,
    pub(in crate::model) matches: Arc<[RuleMatch]>,
    /// Otherwise the listener is broken. The matches then take no request, but still say what is protected.
    pub(in crate::model) is_served: bool,
    /// The APIs are planned with extensions.
    pub(in crate::model) is_ranked: bool,
    /// The route demands authentication.
    pub(in crate::model) has_demand: bool,
    /// The namespaces that may take the route's requests: names between commas, or `*`.
    pub(in crate::model) shared_with: Option<Arc<str>>,
}

impl Presence {
    pub(in crate::model) fn list_protected(&self) -> impl Iterator<Item = &RuleMatch> {
        self.matches
            .iter()
            .filter(|one| one.list_safeguards().next().is_some())
    }

    /// Whether the matches are meant for a host, or for every other host under a wildcard.
    pub(super) fn has_host(&self, host: Option<&str>) -> bool {
        let Some(host) = host else {
            return self.host.is_none();
        };
        let mut foreign = self.foreign_hosts.iter();
        hostname::covers(self.host.as_deref(), host)
            && !foreign.any(|name| hostname::covers(Some(name), host))
    }

    /// Whether a match belongs to another namespace, and lacks the consent of this route.
    pub(super) fn is_stranger(&self, other: HostedMatch<'_>) -> bool {
        let theirs = &other.presence.claimant.route.namespace;
        let mut named = self
            .shared_with
            .iter()
            .flat_map(|list| list.split(','))
            .map(str::trim);
        other.rule.needs_consent
            && *theirs != self.claimant.route.namespace
            && !named.any(|name| name == "*" || name == theirs)
    }

    fn order(&self) -> (&Claimant, Option<TykPort>) {
        (&self.claimant, self.port)
    }
}

/// A match with its host.
#[derive(Clone, Copy, Debug)]
pub(super) struct HostedMatch<'a> {
    pub(super) presence: &'a Arc<Presence>,
    pub(super) rule: &'a RuleMatch,
}

impl HostedMatch<'_> {
    /// Whether this match surely gets a request that both match on one port.
    pub(super) fn precedes(self, other: Self) -> bool {
        if self.presence.is_ranked {
            return self.rank() > other.rank();
        }
        // Without extensions, Tyk knows only whether an API has a host, and the length of its path. One route has a whole path.
        let [own, theirs] =
            [self, other].map(|one| (one.presence.host.is_some(), one.rule.matched.path.len()));
        if own != theirs || self.presence.host != other.presence.host {
            return own > theirs;
        }
        self.presence.claimant < other.presence.claimant
    }

    /// The precedence of Gateway API, as `translate::entrance` and the decision lists enforce it.
    fn rank(&self) -> impl Ord {
        let (host, matched) = (self.presence.host.as_deref(), &self.rule.matched);
        (
            host.map_or(0, |host| host.split('.').filter(|label| *label != "*").count()),
            matches!(read_path_test(matched), ValueTest::Equals(_)),
            count_segments(&matched.path),
            matched.specificity(),
            Reverse((&*self.presence.claimant, self.rule.position)),
        )
    }
}

/// A Tyk, and a host backwards and without the star of a wildcard. All hosts under a wildcard then begin with it.
type HostKey = (Arc<str>, Box<str>);

fn locate(presence: &Presence) -> HostKey {
    let host = presence.host.as_deref().unwrap_or_default();
    let backwards: String = host.trim_start_matches('*').chars().rev().collect();
    (Arc::clone(&presence.site), backwards.into())
}

/// Presences by host. Their order does not depend on the order of changes.
#[derive(Debug, Default)]
pub(super) struct Presences(BTreeMap<HostKey, Vec<Arc<Presence>>>);

impl Presences {
    pub(super) fn insert(&mut self, presence: &Arc<Presence>) {
        let known = self.0.entry(locate(presence)).or_default();
        let at = known.partition_point(|other| other.order() < presence.order());
        // Most hosts have one or two.
        known.reserve_exact(1);
        known.insert(at, Arc::clone(presence));
    }

    pub(super) fn remove(&mut self, presence: &Arc<Presence>) {
        let key = locate(presence);
        if let Some(known) = self.0.get_mut(&key) {
            known.retain(|other| !Arc::ptr_eq(other, presence));
            if known.is_empty() {
                self.0.remove(&key);
            }
        }
    }

    /// Lists the presences whose host shares a request with that of `own`, on any port of its Tyk.
    pub(super) fn list_overlapping(&self, own: &Presence) -> Vec<&Arc<Presence>> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let (site, host) = locate(own);
        let wider = host.match_indices('.').filter_map(|(at, _)| host.get(..=at));
        let wider = wider.chain([""]).filter(|other| **other != *host);
        let wider = wider.filter_map(|other| self.0.get(&(Arc::clone(&site), other.into())));
        let is_wide = host.is_empty() || host.ends_with('.');
        let later = self.0.range((Arc::clone(&site), host.clone())..);
        let inside = later.map_while(|((other_site, other), found)| {
            let is_inside = *other == host || (is_wide && other.starts_with(&*host));
            (*other_site == site && is_inside).then_some(found)
        });
        let all = inside.chain(wider).flatten();
        all.filter(|other| other.claimant.shares_data_plane(&own.claimant))
            .collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }
}
