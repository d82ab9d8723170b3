//! Which verdict of each route Tyk has last confirmed. A Gateway or a policy must not promise what a route's older APIs still
//! break, and a reconcile must not keep waiting for Tyk once its verdict is outdated.

use std::{collections::BTreeSet, sync::Arc};

use reconcile_kit::cache::Handle;
use tokio::sync::Notify;

use super::{
    Index,
    cached::{Marker, Watched},
};
use crate::{
    access::filter_policies::list_policies,
    annotation::RecordedIds,
    installation::markers,
    objects::{Key, KeyKind},
    translate::identity,
    verdict::{Connection, RouteVerdict},
};

/// Ends the registration of a reconcile that waits.
struct Waiting<'a>(&'a Index, &'a Key);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.0.served.lock().waiting.remove(self.1);
    }
}

/// A route with APIs whose present verdict Tyk has not confirmed.
struct UnsettledRoute {
    key: Key,
    recorded: RecordedIds,
    confirmed: Option<Arc<RouteVerdict>>,
    present: Option<Arc<RouteVerdict>>,
}

impl UnsettledRoute {
    /// Whether the annotation still records an API in this Tyk that the route no longer wants.
    fn has_unwanted_apis(&self, tyk: &str) -> bool {
        let kept = self
            .present
            .iter()
            .flat_map(|one| one.keep.values().flatten().cloned());
        let written = self.present.iter().flat_map(|one| one.apis.iter().map(identity));
        let policies = self.present.iter().flat_map(|one| list_policies(one));
        let policies = policies.map(|policy| policy.document.id);
        let wanted: BTreeSet<String> = written.chain(kept).chain(policies).collect();
        self.recorded
            .places()
            .any(|(place, ids)| place.tyk == tyk && !ids.is_subset(&wanted))
    }
}

impl Index {
    /// Records that every ready member of its Tyks serves a route as this verdict says; `None` for a route without APIs.
    pub(crate) fn report_confirmed(&self, route: &Key, verdict: Option<&Arc<RouteVerdict>>) {
        let confirmed = &mut self.0.served.lock().confirmed;
        match verdict {
            Some(verdict) => confirmed.insert(route.clone(), Arc::clone(verdict)),
            None => confirmed.remove(route),
        };
    }

    /// Whether Tyk serves the APIs of this verdict.
    pub(crate) fn has_confirmed(&self, route: &Key, verdict: &RouteVerdict) -> bool {
        let served = self.0.served.lock();
        verdict.apis.is_empty()
            || served
                .confirmed
                .get(route)
                .is_some_and(|known| known.has_same_apis(verdict))
    }

    /// Another leader may have changed Tyk since the confirmations.
    pub(crate) fn forget_confirmed(&self) {
        self.0.served.lock().confirmed.clear();
    }

    /// Completes once `is_outdated` holds. Asks after each change of the route, or of the Gateway of a port owner.
    pub(crate) async fn await_outdated(&self, owner: &Key, is_outdated: impl Fn() -> bool) {
        let changed = Arc::new(Notify::new());
        self.0
            .served
            .lock()
            .waiting
            .insert(owner.clone(), Arc::downgrade(&changed));
        let _waiting = Waiting(self, owner);
        while !is_outdated() {
            changed.notified().await;
        }
    }

    /// Returns the ids in the annotation of a route. Any user may have written them.
    pub(crate) fn list_recorded(&self, route: &Key) -> RecordedIds {
        self.read_record(route).unwrap_or_default()
    }

    /// Like [`Self::list_recorded`]; `None` if the cache lacks the route.
    pub(super) fn read_record(&self, route: &Key) -> Option<RecordedIds> {
        fn read<M: Marker>(routes: &Handle<Watched<M>>, route: &Key, name: &str) -> Option<RecordedIds> {
            let cached = routes.store().get(&route.namespace, &route.name)?;
            Some(
                cached
                    .annotation(name)
                    .map(RecordedIds::parse)
                    .unwrap_or_default(),
            )
        }
        let name = markers::annotation(self.0.state.lock().model().controller_name());
        self.0.caches.as_ref().and_then(|caches| match route.kind {
            KeyKind::GrpcRoute => read(&caches.grpc_routes, route, &name),
            _ => read(&caches.routes, route, &name),
        })
    }

    fn list_unsettled_of<M: Marker>(&self, routes: &Handle<Watched<M>>) -> Vec<UnsettledRoute> {
        let routes = routes.store().all();
        let state = self.0.state.lock();
        let served = self.0.served.lock();
        let name = markers::annotation(state.model().controller_name());
        let read = |route: &Arc<Watched<M>>| {
            let (key, annotation) = (route.key(), route.annotation(&name)?);
            let (confirmed, present) = (served.confirmed.get(&key), state.model().share_route(&key));
            let is_settled = confirmed
                .zip(present)
                .is_some_and(|(old, new)| Arc::ptr_eq(old, new) || old.has_same_apis(new));
            (!is_settled).then(|| UnsettledRoute {
                recorded: RecordedIds::parse(annotation),
                confirmed: confirmed.cloned(),
                present: present.cloned(),
                key,
            })
        };
        routes.iter().filter_map(read).collect()
    }

    fn list_unsettled(&self) -> Vec<UnsettledRoute> {
        let Some(caches) = &self.0.caches else {
            return Vec::new();
        };
        let mut routes = self.list_unsettled_of(&caches.routes);
        routes.extend(self.list_unsettled_of(&caches.grpc_routes));
        routes
    }

    /// Finds a route that may still have an API in a Tyk which it no longer wants. With `gateway`, only the routes count that
    /// have this parent, or may have had it.
    pub(crate) fn find_unsettled_route(&self, connection: &Connection, gateway: Option<&Key>) -> Option<Key> {
        let tyk = connection.digest();
        let has_parent =
            |verdict: &Arc<RouteVerdict>| verdict.parents.iter().any(|one| Some(&one.gateway) == gateway);
        let is_concerned = |route: &UnsettledRoute| {
            gateway.is_none()
                || route.present.as_ref().is_some_and(has_parent)
                || route.confirmed.as_ref().is_none_or(has_parent)
        };
        let mut routes = self.list_unsettled().into_iter();
        Some(
            routes
                .find(|route| is_concerned(route) && route.has_unwanted_apis(&tyk))?
                .key,
        )
    }

    /// Whether a route that Tyk has not confirmed yet may still have documents that use the shared APIs of a Gateway.
    pub(crate) fn has_unsettled_user(&self, gateway: &Key) -> bool {
        self.list_unsettled().iter().any(|route| match &route.confirmed {
            Some(old) => {
                let mut users = old.apis.iter().filter(|plan| plan.find_shared_use().is_some());
                old.keep.contains_key(gateway) || users.any(|plan| plan.gateway == *gateway)
            }
            None => !route.recorded.is_empty(),
        })
    }

    /// Finds a route whose APIs may still reach a Service of this BackendTLSPolicy as they did before the policy.
    pub(crate) fn find_route_behind_policy(&self, policy: &Key) -> Option<Key> {
        let mut routes = self.list_unsettled().into_iter();
        let state = self.0.state.lock();
        let found = routes.find(|route| {
            state
                .model()
                .concerns_policy(policy, &route.key, route.confirmed.as_deref())
        })?;
        Some(found.key)
    }
}
