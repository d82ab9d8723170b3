//! Tells a route that Tyk rejects its valid tokens, because their SecurityPolicy is missing or does not name the route.

use std::collections::BTreeMap;

use reconcile_kit::Condition;

use super::{authentication::list_jwt_policies, policy::find_jwt_policy};
use crate::{objects::Key, verdict::RouteVerdict};

fn find_fault(
    route: &Key,
    verdict: &RouteVerdict,
    find_routes: impl Fn(&Key) -> Option<Vec<Key>>,
) -> Option<String> {
    let bases = verdict.apis.iter().filter_map(|api| api.base.as_deref());
    let documents: BTreeMap<&Key, _> = bases.map(|base| (&base.definition, &base.document)).collect();
    documents.into_iter().find_map(|(definition, document)| {
        let document = document.value();
        let named = list_jwt_policies(&document).into_iter().filter_map(find_jwt_policy);
        named.filter(|policy| policy.namespace == route.namespace).find_map(|policy| {
            let why = match find_routes(&policy) {
                Some(routes) if routes.contains(route) => return None,
                Some(_) => "does not name this route; add the route to its access_rights_array",
                None => "does not exist; create it",
            };
            Some(format!("TykOasApiDefinition {definition}, spec.jwtAuth.defaultPoliciesRef: Tyk rejects valid tokens, because SecurityPolicy {policy} {why}"))
        })
    })
}

/// Returns the verdict with such a fault in each `ResolvedRefs` that has no other; `None` without a fault. `find_routes` returns
/// the routes of a policy that exists.
pub fn report_jwt_policies(
    route: &Key,
    verdict: &RouteVerdict,
    find_routes: impl Fn(&Key) -> Option<Vec<Key>>,
) -> Option<RouteVerdict> {
    let message = find_fault(route, verdict, find_routes)?;
    let mut verdict = verdict.clone();
    let parents = verdict.parents.iter_mut();
    let conditions = parents.flat_map(|parent| &mut parent.conditions);
    for resolved in conditions.filter(|one| one.type_ == "ResolvedRefs" && one.status == true.into()) {
        *resolved = Condition::new("ResolvedRefs", false, "PolicyNotFound", message.clone());
    }
    Some(verdict)
}
