//! Finds the routes between which a host and path change hands, so that their changes can share one reload. Compares verdicts,
//! and changes none.

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    model::{common::hostname, stages::recompute::Model},
    objects::{Key, route::Method},
    translate::identity,
    verdict::{
        ApiPlan, RouteVerdict, UnplannedLeaf,
        ranked::{Entrance, PathKind, RequestCheck, Role},
    },
};

/// A host and path on which a route stops serving some requests.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Vacancy {
    /// `None` for any host.
    host: Option<String>,
    path: String,
}

/// The requests that one condition of an API takes.
#[derive(PartialEq)]
struct Requests<'a> {
    /// `None` for an internal API, and without extensions.
    kind: Option<PathKind>,
    method: Option<Method>,
    checks: &'a [RequestCheck],
}

fn list_requests(plan: &ApiPlan) -> Vec<Requests<'_>> {
    let kind = plan.ranked.as_ref().and_then(|ranked| match ranked.entrance {
        Entrance::Public(public) => Some(public.path),
        _ => None,
    });
    let conditions = match plan.ranked.as_ref().map(|ranked| &ranked.role) {
        Some(Role::Guard | Role::ClientGuard(_)) => Vec::new(),
        Some(_) if kind.is_none() => Vec::new(),
        Some(Role::Leaf(leaf)) if !leaf.ways.is_empty() => {
            Vec::from_iter(leaf.ways.iter().map(|way| (way.method, &way.checks[..])))
        }
        Some(Role::Selector(selector)) => {
            Vec::from_iter(selector.branches.iter().map(|one| (one.method, &one.checks[..])))
        }
        _ => vec![(None, &[][..])],
    };
    let build = |(method, checks)| Requests { kind, method, checks };
    conditions.into_iter().map(build).collect()
}

impl Vacancy {
    /// Lists the places where `earlier` took requests that `present` neither serves nor keeps.
    pub(crate) fn list(earlier: &RouteVerdict, present: &RouteVerdict) -> BTreeSet<Self> {
        let mut vacancies = BTreeSet::new();
        for old in &earlier.apis {
            let vacancy = Self {
                host: old.host.clone(),
                path: old.path.clone(),
            };
            let staying = present.apis.iter().filter(|new| vacancy.is_at(new));
            let staying: Vec<_> = staying.flat_map(list_requests).collect();
            let is_served = list_requests(old).iter().all(|one| staying.contains(one));
            if !is_served && !present.keep.values().any(|ids| ids.contains(&identity(old))) {
                vacancies.insert(vacancy);
            }
        }
        vacancies
    }

    /// Whether an API has exactly this host and path.
    pub(crate) fn is_at(&self, plan: &ApiPlan) -> bool {
        self.path == plan.path && self.host == plan.host
    }

    /// Whether an API may get some of the requests.
    fn concerns(&self, plan: &ApiPlan) -> bool {
        (self.path.starts_with(&plan.path) || plan.path.starts_with(&self.path))
            && (self.host == plan.host || hostname::overlap(self.host.as_deref(), plan.host.as_deref()))
    }
}

fn list_unplanned(verdict: &RouteVerdict) -> impl Iterator<Item = &UnplannedLeaf> {
    verdict.unplanned.iter().flat_map(|leaves| &leaves.0)
}

fn has_protection(verdict: &RouteVerdict) -> bool {
    verdict.unplanned.is_some()
        || verdict
            .apis
            .iter()
            .any(|plan| plan.base.is_some() || plan.find_limits().is_some())
        || verdict.parents.iter().any(|parent| parent.has_login)
}

impl Model {
    /// Lists the protected APIs of other routes that may take over from this route, but get no plan because their common Gateway
    /// has no connection. `earlier` is the verdict that Tyk serves, if it is known. A route without protection has no such heir.
    pub(crate) fn list_unplanned_heirs<'a>(
        &'a self,
        route: &Key,
        earlier: Option<&'a RouteVerdict>,
    ) -> Vec<(&'a Key, &'a UnplannedLeaf)> {
        let present = self.answers.routes.get(route).map(|answer| &*answer.verdict);
        let own = || present.into_iter().chain(earlier);
        let parents = own().flat_map(|verdict| &verdict.parents);
        let mut gateways: BTreeSet<&Key> = parents.map(|parent| &parent.gateway).collect();
        gateways.retain(|key| {
            self.answers
                .gateways
                .get(*key)
                .is_some_and(|one| one.facts.connection.is_err())
        });
        if gateways.is_empty() || (earlier.is_some() && !own().any(has_protection)) {
            return Vec::new();
        }
        let guessed = self
            .guess_vacancies(route)
            .into_iter()
            .map(|vacancy| vacancy.host);
        let left = own().flat_map(list_unplanned).map(|leaf| leaf.host.clone());
        let hosts: BTreeSet<Option<String>> = guessed.chain(left).collect();
        let is_heir = |leaf: &UnplannedLeaf| {
            let is_there = |host: &Option<String>| {
                *host == leaf.host || hostname::overlap(host.as_deref(), leaf.host.as_deref())
            };
            leaf.spared.is_some() && gateways.contains(&leaf.gateway) && hosts.iter().any(is_there)
        };
        let others = self.answers.routes.iter().filter(|(other, _)| *other != route);
        let leaves =
            others.flat_map(|(other, answer)| list_unplanned(&answer.verdict).map(move |leaf| (other, leaf)));
        leaves.filter(|(_, leaf)| is_heir(leaf)).collect()
    }

    /// Returns all paths of a route's hostnames, for a route whose earlier APIs are not known.
    pub(crate) fn guess_vacancies(&self, route: &Key) -> BTreeSet<Vacancy> {
        let names = self.store.routes.get(route).map_or(&[][..], |one| &one.hostnames);
        let hosts = names.iter().cloned().map(Some);
        let build = |host| Vacancy {
            host,
            path: "/".to_owned(),
        };
        hosts.chain(names.is_empty().then_some(None)).map(build).collect()
    }

    /// Lists the routes with an API that may get requests of these vacancies.
    pub(crate) fn list_heirs<'a>(
        &'a self,
        vacancies: &'a BTreeSet<Vacancy>,
    ) -> impl Iterator<Item = (&'a Key, &'a Arc<RouteVerdict>)> {
        let is_concerned = |plan: &ApiPlan| vacancies.iter().any(|one| one.concerns(plan));
        let routes = self.answers.routes.iter().take_while(|_| !vacancies.is_empty());
        let verdicts = routes.map(|(key, answer)| (key, &answer.verdict));
        verdicts.filter(move |(_, verdict)| verdict.apis.iter().any(is_concerned))
    }

    pub(crate) fn is_failing(&self, route: &Key) -> bool {
        self.failing.contains_key(route)
    }

    /// Lists the routes that are being deleted, and may still have an API at a place that this route has won.
    pub(crate) fn list_predecessors(&self, route: &Key) -> BTreeSet<&Key> {
        let claims = self.answers.routes.get(route).into_iter();
        let claims = claims.flat_map(|answer| &answer.claims);
        claims.flat_map(|claim| self.claims.list_leaving(claim)).collect()
    }
}
