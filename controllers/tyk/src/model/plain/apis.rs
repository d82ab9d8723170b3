//! Plans the APIs of a route on one Gateway without extensions: one for each host and each path that `rules` has grouped.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::rules::{self, Rules};
use crate::{
    model::{
        common::hostname,
        engine::facts::GatewayFacts,
        precedence::{
            bypasses::Closure,
            claims::{ApiAddress, Claim},
            presences::{Presence, RuleMatch},
        },
        route::{
            backend::Resolved,
            closed_rules::Closing,
            draft::{DraftGateway, certificates},
            parent::{DraftParent, Parents, attached_parents},
            presence::{build_presence, describe_match},
            protection::Protection,
            redirect::Entrances,
            size::RouteSize,
            weights,
        },
    },
    objects::{
        HttpRoute, Key,
        route::{Match, Method},
    },
    openapi::Mount,
    translate::identity_of,
    verdict::{ApiPlan, Spared, Standby, Target, UnplannedLeaf},
};

/// Plans the APIs of one route on one Gateway.
pub(in crate::model) struct PlainPlanner<'a, 'g> {
    pub(in crate::model) route: &'a HttpRoute,
    pub(in crate::model) gateway: &'g GatewayFacts,
    pub(in crate::model) parents: &'a [DraftParent],
    pub(in crate::model) resolved: &'a [Vec<Resolved>],
    pub(in crate::model) closures: Vec<&'a Closure>,
}

impl<'a> PlainPlanner<'a, '_> {
    /// Returns the hosts that the route has through the Gateway, whether or not their listeners are valid.
    fn find_reach(&self) -> BTreeSet<&Option<String>> {
        let parents = attached_parents(self.parents, &self.gateway.key);
        parents.flat_map(|(_, parent)| &parent.reach).collect()
    }

    /// Decides which rules are served.
    pub(in crate::model) fn group_rules(&self, closing: Closing<'_>) -> Rules<'a> {
        // Whether a rule is served must not depend on which of its listeners happen to be valid.
        let attached =
            attached_parents(self.parents, &self.gateway.key).flat_map(|(_, parent)| &parent.listeners);
        let listeners = attached.filter_map(|index| self.gateway.listeners.get(*index));
        let entrances: Entrances = listeners.map(|l| (l.secure, l.port)).collect();
        let reach = self.find_reach();
        let back = |destination: rules::Destination<'_>| redirects_back(self.gateway, &reach, destination);
        rules::group(self.route, &entrances, &back, closing)
    }

    /// Adds the APIs to the route's size, before any plan is built.
    pub(in crate::model) fn add_size(
        &self,
        size: &mut RouteSize,
        rules: &Rules<'_>,
        protection: &Protection<'_>,
    ) {
        let hosts = self.find_reach().len();
        for (path, group) in &rules.groups {
            let targets = group.backends.and_then(|rule| self.resolved.get(rule));
            let targets = targets.map_or(0, |targets| bytes_of_targets(path, group, targets));
            let base = group.rules.first().and_then(|rule| protection.find_base(*rule));
            size.add_apis(hosts, group.bytes(path).saturating_add(targets));
            let replacement = group.prefix.as_deref();
            size.add_document(hosts, base, Mount { path, replacement });
        }
    }

    /// Whether a closure concerns the API of a host and path. One API serves a path, so all of it answers 500.
    fn is_closed(&self, host: Option<&str>, path: &str) -> bool {
        self.closures.iter().any(|closure| {
            let (rule, at) = closure.open.position;
            let open = self.route.rules.get(rule).and_then(|rule| rule.matches.get(at));
            closure.open.host.as_deref() == host && open.is_some_and(|open| open.path == path)
        })
    }

    fn describe_matches(&self, rules: &Rules<'_>, protection: &Protection<'_>) -> Arc<[RuleMatch]> {
        let mut matches = Vec::new();
        for (path, group) in &rules.groups {
            let whole = Match {
                path: (*path).to_owned(),
                ..Match::default()
            };
            for index in group.rules.iter().copied() {
                let served = self
                    .route
                    .rules
                    .get(index)
                    .filter(|_| rules.served.contains(&index));
                let own = served
                    .into_iter()
                    .flat_map(|rule| rule.matches.iter().enumerate());
                let own = own.filter(|(_, one)| one.path == *path);
                matches.extend(
                    own.map(|(at, one)| describe_match(self.route, protection, (index, at), one, true)),
                );
                if served.is_none() {
                    matches.push(describe_match(self.route, protection, (index, 0), &whole, false));
                }
            }
            // The API also takes the other methods, and answers 404.
            if group.operations.len() < Method::ALL.len() {
                matches.push(describe_match(
                    self.route,
                    protection,
                    (usize::MAX, 0),
                    &whole,
                    false,
                ));
            }
        }
        matches.into()
    }

    fn list_presences(
        &self,
        hosts: &[(&Option<String>, Parents)],
        matches: &Arc<[RuleMatch]>,
    ) -> Vec<Arc<Presence>> {
        let attached =
            attached_parents(self.parents, &self.gateway.key).flat_map(|(_, parent)| &parent.listeners);
        let listeners = attached.filter_map(|index| self.gateway.listeners.get(*index));
        let entrance = listeners
            .map(|one| (one.secure, one.port))
            .min()
            .unwrap_or_default();
        let presences = hosts.iter().map(|(host, parents)| Presence {
            entrance,
            ..build_presence(
                self.route,
                self.gateway,
                host.as_deref(),
                Arc::clone(parents),
                matches,
            )
        });
        presences.map(Arc::new).collect()
    }

    /// Lists the APIs of a path that may have been written earlier, and must stay while the connection is missing.
    fn list_unplanned(
        &self,
        draft: &mut DraftGateway,
        hosts: &[(&Option<String>, Parents)],
        path: &str,
        spared: Option<&Spared>,
    ) {
        for (host, parents) in hosts {
            let leaf = UnplannedLeaf {
                id: identity_of(&self.route.meta.key, &self.gateway.key, host.as_deref(), path),
                gateway: self.gateway.key.clone(),
                port: None,
                host: (*host).clone(),
                path: path.to_owned(),
                spared: self
                    .is_closed(host.as_deref(), path)
                    .then_some(Spared::Nothing)
                    .or_else(|| spared.cloned()),
                others: Vec::new(),
            };
            draft.unplanned.push((Arc::clone(parents), leaf.id.clone(), None));
            draft.leaves.push((leaf, Arc::clone(parents)));
        }
    }

    pub(in crate::model) fn plan_gateway(
        &self,
        rules: Rules<'_>,
        protection: &Protection<'_>,
    ) -> DraftGateway {
        let Self { route, gateway, .. } = *self;
        let mut draft = DraftGateway::default();
        let hosts = list_hosts(self.parents, &gateway.key);
        draft.presences = self.list_presences(&hosts, &self.describe_matches(&rules, protection));
        let Rules { groups, dropped, .. } = rules;
        draft.dropped = dropped;
        let listeners: BTreeSet<usize> = attached_parents(self.parents, &gateway.key)
            .flat_map(|(_, parent)| parent.listeners.iter().copied())
            .collect();
        let (Ok(connection), Some(site)) = (&gateway.connection, &gateway.site) else {
            for (path, group) in &groups {
                let spared = group.rules.iter().find_map(|rule| protection.find_spared(*rule));
                self.list_unplanned(&mut draft, &hosts, path, spared);
            }
            return draft;
        };
        let valid = listeners
            .iter()
            .filter_map(|i| gateway.listeners.get(*i))
            .filter(|l| l.broken.is_none());
        let certificates = certificates(route, valid);
        draft.refusal.clone_from(&protection.refusal);
        let claimants = Vec::from_iter(draft.presences.iter().map(|one| Arc::clone(&one.claimant)));
        for (path, group) in &groups {
            let first_rule = group.rules.first();
            let plan = ApiPlan {
                route: route.meta.key.clone(),
                gateway: gateway.key.clone(),
                connection: Arc::clone(connection),
                host: None,
                path: (*path).to_owned(),
                tags: Arc::clone(&gateway.tags),
                observation: gateway.observation,
                address_source: gateway.address_source,
                certificates: Vec::new(),
                client_certificate: None,
                targets: targets(route, group.backends, self.resolved),
                prefix: group.prefix.clone(),
                operations: group.operations.clone().into(),
                base: first_rule.and_then(|rule| protection.find_base(*rule)).cloned(),
                ranked: None,
            };
            if draft.refusal.is_none() {
                draft.check_translation(&plan, path);
            }
            for ((host, parents), claimant) in hosts.iter().zip(&claimants) {
                let mut plan = plan.clone();
                plan.host = (*host).clone();
                let own = host.as_ref().and_then(|host| certificates.get(host));
                plan.certificates = own.cloned().unwrap_or_default();
                if self.is_closed(host.as_deref(), path) {
                    plan = Standby::of(&plan, Spared::Nothing).plan;
                }
                let place = Arc::new(ApiAddress {
                    site: Arc::clone(site),
                    host: host.as_deref().map(Into::into),
                    path: (*path).into(),
                });
                let claimant = Arc::clone(claimant);
                draft
                    .plans
                    .push((plan, Claim { place, claimant }, Arc::clone(parents)));
            }
            draft.rules.insert(plan.path, group.rules.clone());
        }
        self.add_standbys(&mut draft, protection);
        draft
            .plans
            .sort_by(|(a, ..), (b, ..)| (&a.host, &a.path).cmp(&(&b.host, &b.path)));
        draft
    }

    /// Plans a standby for each API of a draft that may only be kept.
    fn add_standbys(&self, draft: &mut DraftGateway, protection: &Protection<'_>) {
        if draft.refusal.is_none() && draft.failed.is_empty() {
            return;
        }
        for (plan, claim, parents) in &draft.plans {
            let mut rules = draft.rules.get(&plan.path).into_iter().flatten();
            let closed = self
                .is_closed(plan.host.as_deref(), &plan.path)
                .then_some(&Spared::Nothing);
            if let Some(spared) = closed.or_else(|| rules.find_map(|rule| protection.find_spared(*rule))) {
                let standby = Standby::of(plan, spared.clone());
                draft.standbys.push((standby, claim.clone(), Arc::clone(parents)));
            }
        }
    }
}

/// Lists the hosts that the valid listeners of a Gateway yield without isolation, each with its parents.
fn list_hosts<'a>(parents: &'a [DraftParent], gateway: &'a Key) -> Vec<(&'a Option<String>, Parents)> {
    let mut hosts: BTreeMap<&Option<String>, Vec<usize>> = BTreeMap::new();
    for (position, parent) in attached_parents(parents, gateway) {
        for host in &parent.hosts {
            hosts.entry(host).or_default().push(position);
        }
    }
    let hosts = hosts.into_iter();
    hosts.map(|(host, parents)| (host, parents.into())).collect()
}

/// Whether a redirect leads to a host that the route has on the Gateway, through a listener that takes it: of any route,
/// since listeners do not isolate.
fn redirects_back(
    gateway: &GatewayFacts,
    reach: &BTreeSet<&Option<String>>,
    (secure, port, name): rules::Destination<'_>,
) -> bool {
    let covers = |host: Option<&str>| hostname::covers(host, name);
    let mut listeners = gateway.listeners.iter();
    reach.iter().any(|host| covers(host.as_deref()))
        && listeners.any(|listener| {
            (listener.secure, listener.port) == (secure, port)
                && !listener.has_bad_hostname
                && covers(listener.hostname.as_deref())
        })
}

fn targets(route: &HttpRoute, rule: Option<usize>, resolved: &[Vec<Resolved>]) -> Vec<Target> {
    let Some((rule, resolved)) = rule.and_then(|i| Some((route.rules.get(i)?, resolved.get(i)?))) else {
        return Vec::new();
    };
    weights::targets_of(rule.backends.iter().zip(resolved))
}

/// About how many bytes the targets of a path take in its document.
fn bytes_of_targets(path: &str, group: &rules::Group<'_>, backends: &[Resolved]) -> usize {
    /// Braces, keys and the weight.
    const FRAME: usize = 40;
    let path = group.prefix.as_deref().unwrap_or(path).len();
    let targets = backends.iter().flatten().flatten();
    targets
        .map(|authority| authority.as_ref().map_or(0, String::len) + path + FRAME)
        .sum()
}
