//! Judges the SecurityPolicies and TykSessions of the input. Reads no Secret and no clock. Pure.

use std::collections::BTreeMap;

use routewright_crds::{SecurityPolicy, TykSession};
use routewright_tyk::{
    access::{
        AccessFault, build_ready,
        jwt::{JwtPolicy, report_jwt_policies},
        policy::{self, NamedRoute, PolicyState},
        session,
    },
    objects::Key,
    verdict::RouteVerdict,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::status::format_conditions;
use crate::cli::snapshot::{Fields, ObjectKind, kinds};

/// The objects of both kinds.
#[derive(Debug, Default)]
pub(super) struct AccessObjects {
    policies: BTreeMap<Key, SecurityPolicy>,
    sessions: BTreeMap<Key, TykSession>,
}

/// The result for one object.
pub(super) struct AccessVerdict {
    pub(super) kind: ObjectKind,
    pub(super) key: Key,
    /// `None` for an object that is left to Tyk Operator.
    pub(super) status: Option<Value>,
    pub(super) is_refused: bool,
}

impl AccessVerdict {
    fn new(
        kind: ObjectKind,
        object: &impl kube::Resource,
        faults: Option<&[AccessFault]>,
        success: &str,
    ) -> Self {
        let generation = object.meta().generation.unwrap_or(1);
        let format =
            |faults| json!({"conditions": format_conditions([&build_ready(faults, success)], generation)});
        Self {
            kind,
            key: Key::of(object),
            status: faults.map(format),
            is_refused: faults.is_some_and(|faults| !faults.is_empty()),
        }
    }
}

fn insert<K: kube::Resource + for<'a> Deserialize<'a>>(
    all: &mut BTreeMap<Key, K>,
    value: &Value,
) -> Result<String, String> {
    // The decoder's own message can quote a value.
    let mut object = K::deserialize(value).map_err(|_| format!("{}: does not fit its CRD", value.title()))?;
    object
        .meta_mut()
        .namespace
        .get_or_insert_with(|| "default".to_owned());
    let key = Key::of(&object);
    all.insert(key.clone(), object);
    Ok(key.to_string())
}

impl AccessObjects {
    /// Returns the name of the object; `None` for another kind.
    pub(super) fn add_object(&mut self, value: &Value) -> Option<Result<String, String>> {
        let is = |kind: ObjectKind| {
            value.text("apiVersion") == kind.api_version && value.text("kind") == kind.name
        };
        if is(kinds::SECURITY_POLICY) {
            return Some(insert(&mut self.policies, value));
        }
        is(kinds::SESSION).then(|| insert(&mut self.sessions, value))
    }

    /// Returns the changed verdict of a route whose valid tokens Tyk would reject.
    pub(super) fn check_route(
        &self,
        route: &Key,
        verdict: &RouteVerdict,
        find_route: impl Fn(&Key) -> NamedRoute,
    ) -> Option<RouteVerdict> {
        let assess = |name: &Key| match self.policies.get(name) {
            None => JwtPolicy::Missing,
            Some(found) if policy::check_policy(found).is_empty() => {
                JwtPolicy::assess(found, &find_route, &[])
            }
            Some(_) => JwtPolicy::Invalid,
        };
        report_jwt_policies(route, verdict, Some(&assess))
    }

    /// Judges all objects, the policies first.
    pub(super) fn judge(&self, find_route: impl Fn(&Key) -> NamedRoute) -> Vec<AccessVerdict> {
        let mut verdicts = Vec::new();
        let mut states = BTreeMap::new();
        for (key, object) in &self.policies {
            let name = |route: Key| match route.namespace == key.namespace {
                true => (route.clone(), find_route(&route)),
                false => (route, NamedRoute::Missing),
            };
            let routes: Vec<_> = policy::list_routes(object).into_iter().map(name).collect();
            let granted = policy::grant(object, &routes, &policy::list_planned(&routes));
            let of_spec = policy::check_policy(object);
            let faults = if of_spec.is_empty() {
                &granted.faults
            } else {
                &of_spec
            };
            let state = PolicyState {
                is_claimed: policy::is_claimed(object, &routes),
                is_ready: faults.is_empty(),
                ..PolicyState::of(object, Some(&granted))
            };
            let faults = state.is_claimed.then_some(faults.as_slice());
            states.insert(key, state);
            verdicts.push(AccessVerdict::new(
                kinds::SECURITY_POLICY,
                object,
                faults,
                "each of its routes is served and protected",
            ));
        }
        for object in self.sessions.values() {
            let look_up = |name: Key| (name.clone(), states.get(&name).cloned());
            let policies: Vec<_> = session::list_policies(object).into_iter().map(look_up).collect();
            let of_spec = session::check_session(object);
            let faults = if of_spec.is_empty() {
                session::judge_policies(&policies)
            } else {
                of_spec
            };
            let faults = session::is_session_claimed(object, &policies).then_some(faults.as_slice());
            verdicts.push(AccessVerdict::new(
                kinds::SESSION,
                object,
                faults,
                "its policies are ready; its Secret and its end are not judged",
            ));
        }
        verdicts
    }
}
