//! Builds the policies that filters need: for the JWTs of an AuthenticationFilter, and for the rate of a LimitFilter.
//!
//! Such a policy belongs to the route that names the filter. It is one more document in the route's job, so Tyk loads both in one
//! reload, and the route's finalizer removes both.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::policy::{AFTER_EXPIRY, COUNTER_NAME, POLICY, POLICY_ID, build_right};
use crate::{
    objects::{HttpRoute, Key, digest::hash_fields},
    translate::{
        OasApi, identity,
        limits::{FILTER_POLICY, identify_rate_policy, name_subject},
    },
    verdict::{ApiPlan, RouteVerdict},
};

/// Returns Tyk's id of the policy that a route has for an AuthenticationFilter.
pub(super) fn identify_policy(route: &Key, filter: &str) -> String {
    let fields = [route.owner_kind(), &route.namespace, &route.name, filter];
    format!("{FILTER_POLICY}{}", hash_fields(fields, 10))
}

/// Lists the policies that a route may have, by the ids that sync and the route's annotation use.
pub(crate) fn list_possible_ids(route: &HttpRoute) -> impl Iterator<Item = String> {
    let key = &route.meta.key;
    let ids = route.rules.iter().flat_map(move |rule| {
        let of_tokens = rule
            .filters
            .authentication
            .iter()
            .map(move |name| identify_policy(key, name));
        of_tokens.chain(
            rule.filters
                .limit
                .iter()
                .map(move |name| identify_rate_policy(key, name)),
        )
    });
    ids.map(|id| format!("{POLICY_ID}{id}"))
}

/// The policy that a route has for one filter in one Tyk.
#[derive(Debug)]
pub struct FilterPolicy<'a> {
    /// The first API that uses the policy.
    pub plan: &'a ApiPlan,
    /// The filter's kind.
    pub kind: &'static str,
    /// The filter.
    pub filter: &'a Key,
    /// The policy, as sync takes it.
    pub document: OasApi,
}

/// The fields in which the policies of filters differ.
struct PolicyTerms<'a> {
    kind: &'static str,
    filter: &'a Key,
    id: String,
    /// -1 for no limit.
    requests: i64,
    seconds: i64,
    /// Tyk's default limiter keeps a subject's old rate until this text sorts later.
    revision: i64,
    /// The name under which Tyk counts; empty for the subject.
    counter: String,
}

fn find_token_terms(plan: &ApiPlan) -> Option<PolicyTerms<'_>> {
    let filter = plan.base.as_ref()?.filter.as_deref()?;
    let (meta, limit) = (&filter.meta, filter.spec.jwt.as_ref()?.limit);
    Some(PolicyTerms {
        kind: "AuthenticationFilter",
        filter: &meta.key,
        id: identify_policy(&plan.route, &meta.key.name),
        requests: limit.map_or(-1, |limit| limit.rate.into()),
        seconds: limit.map_or(-1, |limit| limit.per.into()),
        // Other policies count in milliseconds.
        revision: meta.created.saturating_mul(1_000).saturating_add(meta.generation),
        // A subject has one session for all tenants, which may still hold another policy's name for its counter.
        counter: String::new(),
    })
}

fn find_rate_terms(plan: &ApiPlan) -> Option<PolicyTerms<'_>> {
    let (rate, filter) = (plan.find_counted_rate()?, &plan.find_limits()?.filter);
    let id = identify_rate_policy(&plan.route, &filter.name);
    let address = if rate.is_per_address {
        "-$tyk_context.remote_addr"
    } else {
        ""
    };
    // Another rate starts another counter, whichever limiter Tyk uses. Tyk's log shows the name.
    let counter = hash_fields(
        [
            name_subject(plan, &id),
            format!("{}/{}", rate.requests, rate.seconds),
        ],
        8,
    );
    Some(PolicyTerms {
        kind: "LimitFilter",
        filter,
        id,
        requests: rate.requests.into(),
        seconds: rate.seconds,
        revision: 1,
        counter: format!("{counter}{address}"),
    })
}

fn build_policy<'a>(
    terms: PolicyTerms<'a>,
    plan: &'a ApiPlan,
    rights: Map<String, Value>,
) -> FilterPolicy<'a> {
    let document = json!({POLICY: {
        "id": terms.id,
        "name": format!("{} {} of {}", terms.kind, terms.filter.name, plan.route.route_title()),
        "org_id": plan.connection.org,
        "active": true,
        "access_rights": rights,
        // Without this, Tyk counts a subject's requests over all policies of one period.
        "partitions": {"per_api": true},
        "rate": terms.requests,
        "per": terms.seconds,
        "quota_max": -1,
        "quota_renewal_rate": -1,
        "last_updated": terms.revision.to_string(),
        AFTER_EXPIRY: "delete",
        "meta_data": {COUNTER_NAME: terms.counter},
    }});
    let id = format!("{POLICY_ID}{}", terms.id);
    FilterPolicy {
        plan,
        kind: terms.kind,
        filter: terms.filter,
        document: OasApi { id, document },
    }
}

/// Lists the policies that the APIs of a route need.
pub fn list_policies(verdict: &RouteVerdict) -> Vec<FilterPolicy<'_>> {
    let mut found = BTreeMap::new();
    for plan in &verdict.apis {
        let Some(terms) = find_token_terms(plan).or_else(|| find_rate_terms(plan)) else {
            continue;
        };
        let place = (plan.connection.tyk(), terms.kind, terms.filter);
        let (.., rights) = found.entry(place).or_insert_with(|| (terms, plan, Map::new()));
        rights.extend([build_right(&identity(plan))]);
    }
    found
        .into_values()
        .map(|(terms, plan, rights)| build_policy(terms, plan, rights))
        .collect()
}
