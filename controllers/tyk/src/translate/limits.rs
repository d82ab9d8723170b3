//! Writes the networks and the rate of a LimitFilter.
//!
//! Tyk counts across APIs, or for each address, only under a session. So the gate adds a fixed JWT, the *ticket*, and the next API
//! authenticates it under a policy that has the rate. Tyk builds that session anew whenever Redis has lost it.

use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde_json::json;
use sha2::Sha256;

use super::{
    api::{EXTENSION, REQUEST_HEADERS, Refusal, object},
    edit::{JsonMap, enable_variables, find_global, set_header},
    grpc,
};
use crate::{
    objects::{Key, KeyKind, digest::hash_fields, limit_filter::RuleLimits},
    openapi::read_field,
    verdict::ApiPlan,
};

/// Begins the id of each policy that a route has for a filter.
pub(crate) const FILTER_POLICY: &str = "routewright-filter-";
/// The name of the security scheme for tickets. It authenticates no client.
pub(crate) const TICKET_SCHEME: &str = "routewright-rate";
/// The root key with the digest of the networks that apply to a document's requests.
pub(crate) const NETWORKS: &str = "x-routewright-networks";
const TICKET_HEADER: &str = "X-Routewright-Rate";

/// Returns Tyk's id of the policy that a route has for a LimitFilter.
pub(crate) fn identify_rate_policy(route: &Key, filter: &str) -> String {
    let fields = [route.owner_kind(), &route.namespace, &route.name, filter, "rate"];
    format!("{FILTER_POLICY}{}", hash_fields(fields, 10))
}

/// All tenants share Tyk's sessions and counters, so this name depends on the credential for Tyk.
pub(crate) fn name_subject(plan: &ApiPlan, policy: &str) -> String {
    hash_fields([plan.connection.fingerprint.0.as_str(), policy], 16)
}

/// All tickets have one key, so that a request which has passed an old gate is valid in a new leaf.
fn derive_key(plan: &ApiPlan) -> String {
    hash_fields([plan.connection.fingerprint.0.as_str(), "ticket"], 16)
}

pub(super) fn add_ticket(
    extension: &mut JsonMap,
    plan: &ApiPlan,
    limits: &RuleLimits,
) -> Result<(), Refusal> {
    let policy = identify_rate_policy(&plan.route, &limits.filter.name);
    let parts = [
        json!({"alg": "HS256"}),
        json!({"sub": name_subject(plan, &policy), "scope": TICKET_SCHEME}),
    ];
    let signed = parts
        .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    let key = Hmac::<Sha256>::new_from_slice(derive_key(plan).as_bytes())
        .map_err(|error| Refusal::Base(error.to_string()))?;
    let signature = URL_SAFE_NO_PAD.encode(key.chain_update(&signed).finalize().into_bytes());
    set_header(
        find_global(extension, REQUEST_HEADERS)?,
        TICKET_HEADER,
        &format!("{signed}.{signature}"),
    );
    Ok(())
}

/// Applies the limits of a leaf or a limiter. A leaf repeats the lists of its limiter, for a selector that is not updated yet.
pub(super) fn apply_limits(root: &mut JsonMap, plan: &ApiPlan) -> Result<(), Refusal> {
    let Some(limits) = plan.find_limits() else {
        return Ok(());
    };
    root.extend(
        limits
            .digest_networks()
            .map(|digest| (NETWORKS.to_owned(), digest.into())),
    );
    let extension = object(root, EXTENSION)?;
    let theirs = extension
        .get("server")
        .and_then(|server| read_field(server, "ipAccessControl"));
    if limits.has_networks() && theirs.is_none() {
        let lists = object(object(extension, "server")?, "ipAccessControl")?;
        lists.insert("enabled".to_owned(), true.into());
        for (name, networks) in [("allow", &limits.allow), ("block", &limits.deny)] {
            lists.extend((!networks.is_empty()).then(|| (name.to_owned(), json!(networks))));
        }
    }
    if plan.route.kind == KeyKind::GrpcRoute {
        grpc::word_refusals(extension)?;
    }
    let Some(rate) = plan.find_counted_rate() else {
        return Ok(());
    };
    if rate.is_per_address {
        enable_variables(extension)?;
    }
    demand_ticket(
        root,
        plan,
        &identify_rate_policy(&plan.route, &limits.filter.name),
    )
}

fn demand_ticket(root: &mut JsonMap, plan: &ApiPlan, policy: &str) -> Result<(), Refusal> {
    let declared = json!({TICKET_SCHEME: {"type": "http", "scheme": "bearer", "bearerFormat": "JWT"}});
    object(root, "components")?.insert("securitySchemes".to_owned(), declared);
    root.insert("security".to_owned(), json!([{TICKET_SCHEME: []}]));
    let authentication = json!({
        "enabled": true,
        "stripAuthorizationData": true,
        // The session of a deleted route leaves Redis after this time.
        "customKeyLifetime": {"enabled": true, "value": "1h"},
        "securitySchemes": {TICKET_SCHEME: {
            "enabled": true,
            "header": {"enabled": true, "name": TICKET_HEADER},
            "signingMethod": "hmac",
            "source": STANDARD.encode(derive_key(plan)),
            "identityBaseField": "sub",
            "subjectClaims": ["sub"],
            "defaultPolicies": [policy],
            // Only the policy of a scope names its counter already for the request that begins the session.
            "scopes": {"claimName": "scope", "claims": ["scope"], "scopeToPolicyMapping": [{"scope": TICKET_SCHEME, "policyId": policy}]},
            "idpClientIdMappingDisabled": true,
        }},
    });
    object(object(root, EXTENSION)?, "server")?.insert("authentication".to_owned(), authentication);
    Ok(())
}
