//! What each SecurityPolicy has achieved in this process, for the routes and keys that depend on it. Sends no request.

use std::{
    borrow::Cow,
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

use super::cached::CachedPolicy;
use crate::{
    access::{
        jwt::{FindJwtPolicy, JwtPolicy, report_jwt_policies},
        last_valid::find_valid,
        policy::{NamedRoute, PolicyState, RouteApi, list_routes},
        record::AccessRecord,
    },
    annotation::TykPlace,
    index::{Answer, Index},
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

/// The result of a policy's last reconcile, as far as keys and routes depend on it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct PolicyResult {
    pub(super) state: PolicyState,
    pub(super) copies: Vec<PolicyCopy>,
    /// A Tyk refuses the policy, or has a foreign one with its id.
    pub(super) is_unstored: bool,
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

/// Returns what the cluster has under the name of a route; `None` while that is not known.
pub(super) fn find_named_route(index: &Index, route: &Key) -> Option<NamedRoute> {
    Some(match index.route(route) {
        Answer::Known(verdict) => NamedRoute::Ours(verdict),
        Answer::Pending(..) => return None,
        Answer::None if index.exists(route)? => NamedRoute::Foreign,
        Answer::None => NamedRoute::Missing,
    })
}

/// Lists the routes whose changes concern a policy: those of its spec, and those of the last valid one.
pub(super) fn list_followed(policy: &SecurityPolicy, controller: &str) -> Vec<Key> {
    let mut routes = list_routes(policy);
    if let Some(Cow::Owned(earlier)) = find_valid(policy, controller) {
        routes.extend(list_routes(&earlier));
    }
    routes
}

#[derive(Clone)]
pub(in crate::controllers) struct PolicyBoard {
    index: Index,
    controller: String,
    pub(super) policies: Handle<CachedPolicy>,
    presence: Presence,
    pub(super) postings: watch::Sender<BTreeMap<Key, Posting>>,
}

impl PolicyBoard {
    pub(in crate::controllers) fn new(context: &Context, index: &Index, controller: &str) -> Self {
        Self {
            index: index.clone(),
            controller: controller.to_owned(),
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
        let is_there = |policy: &CachedPolicy| {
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
        let names_route = |policy: &CachedPolicy| {
            policy.metadata.namespace.as_ref() == Some(&route.namespace)
                && find_valid(policy, &self.controller)
                    .is_some_and(|valid| list_routes(&valid).contains(route))
        };
        let policies = self.policies.store().filter(names_route);
        let is_current = |(key, named): &(Key, NamedRoute)| {
            key == route && matches!(named, NamedRoute::Ours(seen) if seen.has_same_apis(verdict))
        };
        let have_posted = |postings: &BTreeMap<Key, Posting>| {
            let has_posted = |policy: &Arc<CachedPolicy>| {
                postings
                    .get(&Key::of(&**policy))
                    .is_some_and(|posting| posting.routes.iter().any(is_current))
            };
            policies.iter().all(has_posted)
        };
        let mut postings = self.postings.subscribe();
        drop(tokio::time::timeout(POLICY_WAIT, postings.wait_for(have_posted)).await);
    }

    /// Decides anew, because the posted result is older than the verdict of the route that asks.
    fn assess(&self, name: &Key) -> JwtPolicy {
        let found = self.policies.store().get(&name.namespace, &name.name);
        let Some(policy) = found.filter(|policy| policy.metadata.deletion_timestamp.is_none()) else {
            return JwtPolicy::Missing;
        };
        let Some(valid) = find_valid(&policy, &self.controller) else {
            return JwtPolicy::Invalid;
        };
        if self.find_result(name).is_some_and(|result| result.is_unstored) {
            return JwtPolicy::Unstored;
        }
        let known = self
            .postings
            .borrow()
            .get(name)
            .map(|posting| posting.apis.clone());
        let find_route = |route: &Key| find_named_route(&self.index, route).unwrap_or(NamedRoute::Missing);
        JwtPolicy::assess(&valid, find_route, &known.unwrap_or_default())
    }

    /// Reports on a route that Tyk rejects its valid tokens. Without a board, or while the policies are unread, only the route's
    /// documents count.
    pub(in crate::controllers) fn check_route(
        board: Option<&Self>,
        route: &Key,
        verdict: Arc<RouteVerdict>,
    ) -> Arc<RouteVerdict> {
        let board = board.filter(|board| {
            board.policies.is_ready()
                || board.presence.get(&ApiKind::of::<SecurityPolicy>()) == ApiState::Absent
        });
        let assess = board.map(|board| |policy: &Key| board.assess(policy));
        let find = assess.as_ref().map(|assess| assess as FindJwtPolicy<'_>);
        report_jwt_policies(route, &verdict, find).map_or(verdict, Arc::new)
    }
}
