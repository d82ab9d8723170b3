//! Names the routes whose changes belong into the same reload as that of one route: those that take over its requests, and those
//! whose place it takes.

use std::{collections::BTreeSet, sync::Arc};

use super::Index;
use crate::{
    model::Vacancy,
    objects::Key,
    translate::identity,
    verdict::{RouteVerdict, partner::Partner},
};

/// The other routes that one change concerns.
#[derive(Debug, Default)]
pub(crate) struct Succession {
    pub(crate) partners: Vec<Partner>,
    /// The route gives up a host and path that no other route wants yet.
    pub(crate) lacks_heir: bool,
}

impl Index {
    /// Compares the verdict that a route is about to write with the one that Tyk serves. `removed` has the ids that go.
    pub(crate) fn find_succession(
        &self,
        route: &Key,
        verdict: &RouteVerdict,
        removed: &BTreeSet<&str>,
    ) -> Succession {
        // Without watches, no change leads to the reconcile of a partner.
        if self.0.caches.is_none() {
            return Succession::default();
        }
        let state = self.0.state.lock();
        let (model, served) = (state.model(), self.0.served.lock());
        let earlier = served.confirmed.get(route);
        let mut vacancies = earlier.map_or_else(BTreeSet::new, |earlier| Vacancy::list(earlier, verdict));
        let mut open = vacancies.clone();
        let plans = earlier.iter().flat_map(|earlier| &earlier.apis);
        let known = plans.filter(|plan| !removed.is_empty() && removed.contains(&*identity(plan)));
        if known.count() < removed.len() {
            vacancies.extend(model.guess_vacancies(route));
        }
        let mut partners = Vec::new();
        for (heir, wanted) in model.list_heirs(&vacancies).filter(|(heir, _)| *heir != route) {
            let confirmed = served.confirmed.get(heir);
            if confirmed.is_some_and(|old| Arc::ptr_eq(old, wanted) || old.has_same_apis(wanted)) {
                continue;
            }
            open.retain(|vacancy| !wanted.apis.iter().any(|plan| vacancy.is_at(plan)));
            partners.push(Partner {
                route: heir.clone(),
                wanted: Some(Arc::clone(wanted)),
            });
        }
        if !verdict.apis.is_empty() {
            partners.extend(model.list_predecessors(route).into_iter().map(|route| Partner {
                route: route.clone(),
                wanted: None,
            }));
        }
        Succession {
            partners,
            lacks_heir: !open.is_empty(),
        }
    }

    /// Finds a route that may take a protected path from this one, and cannot get an API for it yet.
    pub(crate) fn find_unserved_heir(&self, route: &Key) -> Option<Key> {
        let heirs: Vec<(Key, String)> = {
            let state = self.0.state.lock();
            let earlier = self.0.served.lock().confirmed.get(route).cloned();
            let heirs = state.model().list_unplanned_heirs(route, earlier.as_deref());
            heirs
                .into_iter()
                .map(|(heir, leaf)| (heir.clone(), leaf.id.clone()))
                .collect()
        };
        let unserved = heirs.into_iter().find(|(heir, id)| {
            self.read_record(heir)
                .is_some_and(|recorded| !recorded.has_anywhere(id))
        });
        unserved.map(|(heir, _)| heir)
    }

    /// Whether the last reconcile of a route could not write some of its APIs.
    pub(crate) fn is_failing(&self, route: &Key) -> bool {
        self.0.state.lock().model().is_failing(route)
    }

    /// Whether an heir still wants the APIs that it wanted. A route that is being deleted never changes its mind.
    pub(crate) fn is_current(&self, partner: &Partner) -> bool {
        let state = self.0.state.lock();
        let present = state.model().route(&partner.route);
        let is_same = |wanted: &Arc<RouteVerdict>| present.is_some_and(|one| one.has_same_apis(wanted));
        partner.wanted.as_ref().is_none_or(is_same)
    }
}
