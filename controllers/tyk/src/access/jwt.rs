//! Tells a route that Tyk does not treat its valid tokens as its definition and their SecurityPolicies say.

use reconcile_kit::Condition;
use routewright_crds::SecurityPolicy;
use serde_json::Value;

use super::{
    AccessFault,
    admission::Admitted,
    authentication::list_jwt_policies,
    policy::{NamedRoute, PolicyState, RouteApi, find_jwt_policy, grant, list_planned, list_routes},
    schemes::{SchemeKind, Schemes, read_list, read_text},
};
use crate::{
    objects::Key,
    verdict::{BaseDocument, RouteVerdict},
};

const REJECTED: &str = "TokensRejected";

/// What a SecurityPolicy does for tokens.
#[derive(Clone, Debug)]
pub enum JwtPolicy {
    /// It does not exist.
    Missing,
    /// It has no valid spec.
    Invalid,
    /// Tyk does not store it.
    Unstored,
    /// Tyk gets it.
    Valid {
        /// The routes of its entries.
        named: Vec<Key>,
        /// Its effect.
        state: PolicyState,
    },
}

impl JwtPolicy {
    /// Decides as the controller of a valid policy does. `known` are the APIs that this controller has last found.
    pub fn assess(
        policy: &SecurityPolicy,
        find_route: impl Fn(&Key) -> NamedRoute,
        known: &[RouteApi],
    ) -> Self {
        let named = list_routes(policy);
        let routes: Vec<_> = named
            .iter()
            .map(|route| (route.clone(), find_route(route)))
            .collect();
        let mut apis = list_planned(&routes);
        let is_kept = |old: &&RouteApi| !apis.iter().any(|api| api.route == old.route);
        let kept: Vec<RouteApi> = known.iter().filter(is_kept).cloned().collect();
        apis.extend(kept);
        let state = PolicyState::of(policy, Some(&grant(policy, &routes, &apis)));
        Self::Valid { named, state }
    }

    /// Explains why the policy does not let the tokens of a route in.
    fn judge(&self, route: &Key) -> Option<(&'static str, &'static str)> {
        Some(match self {
            Self::Missing => ("PolicyNotFound", "does not exist; create it"),
            Self::Invalid => (REJECTED, "has an invalid spec; see its status"),
            Self::Unstored => (REJECTED, "could not be stored in Tyk; see its status"),
            Self::Valid { named, .. } if !named.contains(route) => (
                "PolicyNotFound",
                "does not name this route; add the route to its access_rights_array",
            ),
            Self::Valid { state, .. } if !(state.is_jwt && state.routes.contains(route)) => {
                (REJECTED, "leaves this route out; see its status")
            }
            Self::Valid { state, .. } if state.is_inactive => (
                REJECTED,
                "rejects every client; see its active, state and is_inactive",
            ),
            Self::Valid { .. } => return None,
        })
    }
}

/// Looks a SecurityPolicy up.
pub type FindJwtPolicy<'a> = &'a dyn Fn(&Key) -> JwtPolicy;

fn has(scheme: &Value, field: &str) -> bool {
    !(read_text(scheme, field).is_empty() && read_list(scheme, field).is_empty())
}

/// Explains why a scheme passes no token, whichever policies exist. `named` are the policies of the document.
fn judge_scheme(scheme: &Value, named: &[String]) -> Option<String> {
    // Without keys of its own, Tyk takes the key and the rights from a stored session.
    if !(has(scheme, "source") || has(scheme, "jwksURIs")) {
        return None;
    }
    let by_claim = ["policyFieldName", "basePolicyClaims", "clientBaseField"];
    (named.is_empty() && !by_claim.into_iter().any(|field| has(scheme, field))).then(|| {
        "spec.jwtAuth.defaultPoliciesRef: Tyk rejects valid tokens, because they get no policy; name a SecurityPolicy".to_owned()
    })
}

fn judge_named(
    route: &Key,
    document: &Value,
    named: &[String],
    find: FindJwtPolicy<'_>,
) -> Option<AccessFault> {
    let defaults = list_jwt_policies(document);
    let mut first = None;
    for id in named {
        let Some(policy) = find_jwt_policy(id).filter(|policy| policy.namespace == route.namespace) else {
            continue;
        };
        let found = find(&policy);
        if let Some((reason, why)) = found.judge(route) {
            let message = format!(
                "spec.jwtAuth.defaultPoliciesRef: Tyk rejects valid tokens, because SecurityPolicy {policy} {why}"
            );
            return Some(AccessFault::new(reason, message));
        }
        if let JwtPolicy::Valid { state, .. } = found
            && defaults.contains(&id.as_str())
        {
            let (other, limits) = first.get_or_insert((policy.clone(), state.limits));
            if *limits != state.limits {
                let field = "spec.jwtAuth.defaultPoliciesRef";
                return Some(AccessFault::of_overlap(field, [&*other, &policy], route));
            }
        }
    }
    None
}

fn judge_document(route: &Key, base: &BaseDocument, find: Option<FindJwtPolicy<'_>>) -> Option<AccessFault> {
    let document = base.document.value();
    let Admitted::Tokens(named) = Admitted::of(&document) else {
        return None;
    };
    let scheme = Schemes::of(&document).find_active(SchemeKind::Jwt)?;
    let fault = match judge_scheme(scheme.settings, &named) {
        Some(why) => AccessFault::new(REJECTED, why),
        None => judge_named(route, &document, &named, find?)?,
    };
    let message = format!("TykOasApiDefinition {}, {}", base.definition, fault.message);
    Some(AccessFault { message, ..fault })
}

/// Returns the verdict with such a fault in each `ResolvedRefs` that has no other; `None` without a fault. Without `find`, only
/// the documents are judged.
pub fn report_jwt_policies(
    route: &Key,
    verdict: &RouteVerdict,
    find: Option<FindJwtPolicy<'_>>,
) -> Option<RouteVerdict> {
    let mut bases = Vec::new();
    for base in verdict.apis.iter().filter_map(|api| api.base.as_ref()) {
        if !bases.contains(&base) {
            bases.push(base);
        }
    }
    let fault = bases
        .into_iter()
        .find_map(|base| judge_document(route, base, find))?;
    let mut verdict = verdict.clone();
    let parents = verdict.parents.iter_mut();
    let conditions = parents.flat_map(|parent| &mut parent.conditions);
    for resolved in conditions.filter(|one| one.type_ == "ResolvedRefs" && one.status == true.into()) {
        *resolved = Condition::new("ResolvedRefs", false, fault.reason, fault.message.clone());
    }
    Some(verdict)
}
