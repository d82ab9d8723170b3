//! What each SecurityPolicy has achieved in this process, for the routes and keys that depend on it. Sends no request.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use reconcile_kit::{
    ApiKind, Context,
    cache::{ApiState, Handle, Presence},
};
use routewright_crds::SecurityPolicy;
use tokio::{sync::watch, time::Instant};

use crate::{
    access::{
        jwt::report_jwt_policies,
        policy::{NamedRoute, PolicyState, RouteApi, list_routes},
        record::AccessRecord,
    },
    annotation::TykPlace,
    objects::Key,
    verdict::{Connection, RouteVerdict},
};

/// The longest wait of a route for its policies.
const POLICY_WAIT: Duration = Duration::from_secs(3);

/// A policy in one Tyk.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct PolicyCopy {
    pub(super) place: TykPlace,
    pub(super) id: String,
    /// Every ready Pod has the policy, so Tyk takes keys for it.
    pub(super) is_loaded: bool,
}

/// The result of a policy's last reconcile, as far as keys depend on it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct PolicyResult {
    pub(super) state: PolicyState,
    pub(super) copies: Vec<PolicyCopy>,
}

#[derive(Debug, Default)]
pub(super) struct Posting {
    /// The routes from which the documents in sync were built.
    pub(super) routes: Vec<(Key, NamedRoute)>,
    /// The APIs that are known to belong to these routes.
    pub(super) apis: Vec<RouteApi>,
    /// Since when Tyk has the policy, and not all APIs of its routes.
    pub(super) ahead_since: Option<Instant>,
    pub(super) result: Option<PolicyResult>,
}

#[derive(Clone)]
pub(in crate::controllers) struct PolicyBoard {
    pub(super) policies: Handle<SecurityPolicy>,
    presence: Presence,
    pub(super) postings: watch::Sender<BTreeMap<Key, Posting>>,
}

impl PolicyBoard {
    pub(in crate::controllers) fn new(context: &Context) -> Self {
        Self {
            policies: context.cache(),
            presence: context.presence.clone(),
            postings: watch::Sender::default(),
        }
    }

    pub(super) fn post(&self, policy: &Key, change: impl FnOnce(&mut Posting)) {
        self.postings
            .send_modify(|postings| change(postings.entry(policy.clone()).or_default()));
    }

    pub(super) fn find_result(&self, policy: &Key) -> Option<PolicyResult> {
        self.postings.borrow().get(policy)?.result.clone()
    }

    /// Whether a policy exists; `None` while that is not known.
    pub(in crate::controllers) fn exists(&self, policy: &Key) -> Option<bool> {
        let is_cached = self
            .policies
            .store()
            .get(&policy.namespace, &policy.name)
            .is_some();
        // An object that does not decode is not in the store.
        (is_cached || (self.policies.is_ready() && self.policies.undecodable().is_empty()))
            .then_some(is_cached)
    }

    /// Lists the owners of the policies that were written to a Tyk; `None` while the first list runs. A missing CRD or right must
    /// not keep every new Pod from starting.
    pub(in crate::controllers) fn list_served(
        &self,
        connection: &Connection,
        controller: &str,
    ) -> Option<BTreeSet<Key>> {
        let is_absent = self.presence.get(&ApiKind::of::<SecurityPolicy>()) == ApiState::Absent;
        if !(self.policies.is_ready() || is_absent || self.policies.problem().is_some()) {
            return None;
        }
        let tyk = connection.digest();
        let is_there = |policy: &SecurityPolicy| {
            AccessRecord::of(policy, controller)
                .0
                .iter()
                .any(|entry| entry.place.tyk == tyk)
        };
        let policies = self.policies.store().filter(is_there);
        Some(
            policies
                .iter()
                .map(|policy| Key::of(&**policy).to_policy_owner())
                .collect(),
        )
    }

    /// Waits until the policies of a route have handed its new APIs to sync. The route's job then cannot come in an earlier
    /// batch, whose APIs would reject valid clients.
    pub(in crate::controllers) async fn await_policies(&self, route: &Key, verdict: &RouteVerdict) {
        let names_route = |policy: &SecurityPolicy| {
            policy.metadata.namespace.as_ref() == Some(&route.namespace)
                && list_routes(policy).contains(route)
        };
        let policies = self.policies.store().filter(names_route);
        let is_current = |(key, named): &(Key, NamedRoute)| {
            key == route && matches!(named, NamedRoute::Ours(seen) if seen.has_same_apis(verdict))
        };
        let have_posted = |postings: &BTreeMap<Key, Posting>| {
            let has_posted = |policy: &Arc<SecurityPolicy>| {
                postings
                    .get(&Key::of(&**policy))
                    .is_some_and(|posting| posting.routes.iter().any(is_current))
            };
            policies.iter().all(has_posted)
        };
        let mut postings = self.postings.subscribe();
        drop(tokio::time::timeout(POLICY_WAIT, postings.wait_for(have_posted)).await);
    }

    /// Reports on a route that its tokens lack a SecurityPolicy, unless the policies are unread.
    pub(in crate::controllers) fn check_route(
        &self,
        route: &Key,
        verdict: Arc<RouteVerdict>,
    ) -> Arc<RouteVerdict> {
        let is_absent = self.presence.get(&ApiKind::of::<SecurityPolicy>()) == ApiState::Absent;
        let find = |policy: &Key| {
            self.policies
                .store()
                .get(&policy.namespace, &policy.name)
                .map(|found| list_routes(&found))
        };
        match self.policies.is_ready() || is_absent {
            true => report_jwt_policies(route, &verdict, find).map_or(verdict, Arc::new),
            false => verdict,
        }
    }
}
