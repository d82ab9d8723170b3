//! Decides whether the login that a route names counts as the authentication of a rule on one Gateway. `protection` closes a
//! rule for which it does not.

use super::backend::Resolved;
use crate::{
    installation::markers::{ALLOW_LOGIN_SERVICES, LOGIN_SERVICE},
    model::engine::facts::{Attached, GatewayFacts},
    objects::route::Rule,
    phrases::PAST_LOGIN,
    translate::needs::find_detour,
    verdict::Spared,
};

/// Explains why a rule of a route that names a login is not protected by it.
pub(super) fn refuse_login(
    index: usize,
    rule: &Rule,
    gateway: &GatewayFacts,
    definition: Option<&Attached>,
) -> Option<String> {
    if !rule.leads_to_login {
        return Some(format!(
            "spec.rules[{index}].backendRefs: the route has the annotation {LOGIN_SERVICE} or one like it, and the rule leads \
             {PAST_LOGIN}; write the annotation as NAME:PORT of the login's Service and lead each backend and mirror \
             there, or name an AuthenticationFilter"
        ));
    }
    if gateway.requires_authentication && !gateway.allows_logins {
        let (name, value) = ALLOW_LOGIN_SERVICES;
        return Some(format!(
            "spec.rules[{index}].backendRefs: Gateway {} demands authentication, and Tyk cannot check the route's login; name an \
             AuthenticationFilter, or ask the Gateway's owner to annotate it with {name}={value}",
            gateway.key
        ));
    }
    let attached = definition?;
    let field = find_detour(&attached.document.as_ref().ok()?.document.value())?;
    Some(format!(
        "spec.rules[{index}]: TykOasApiDefinition {} enables {field}, so Tyk could answer without the Service in \
         {LOGIN_SERVICE}; attach a definition without that field to the route",
        attached.definition
    ))
}

/// Returns the documents that may stay for a rule whose `backends` are its login. Each hop has a standby of its own.
pub(super) fn spare_login(backends: &[Resolved]) -> Spared {
    Spared::LeadingTo {
        authorities: backends.iter().flatten().flatten().flatten().cloned().collect(),
        has_hops: true,
    }
}
