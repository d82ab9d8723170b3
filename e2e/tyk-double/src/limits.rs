//! The rates and quotas of policies, and the names under which Tyk counts them. A rate counts in fixed windows.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use jiff::Timestamp;
use serde_json::Value;

use crate::{
    document::{flag, text},
    handle::Shared,
    visit::Refusal,
};

pub(crate) const SPENT_RATE: Refusal = (429, "Rate Limit Exceeded");
pub(crate) const SPENT_QUOTA: Refusal = (403, "Quota exceeded");

/// The counters of a stand-in without Redis, each with its end in seconds since 1970.
pub(crate) type Counters = HashMap<String, (i64, i64)>;

/// A limit allows a number of requests in each period.
#[derive(Clone, Copy)]
struct Allowance {
    requests: i64,
    seconds: i64,
}

/// Returns the allowance of each policy; `None` if one of them sets no limit.
fn list_allowances(policies: &[&Value], requests: &str, seconds: &str) -> Option<Vec<Allowance>> {
    let read = |policy: &&Value| {
        let number = |field: &str| policy.get(field).and_then(Value::as_i64).unwrap_or_default();
        let (requests, seconds) = (number(requests), number(seconds));
        (requests > 0).then_some(Allowance { requests, seconds })
    };
    policies.iter().map(read).collect()
}

/// Returns the part of a counter's name that tells the policies of a client apart. Tyk leaves it out if one policy decides about
/// all APIs of the client, unless that policy has the partition `per_api`.
fn name_scope<'a>(policies: &'a [Value], api: &str) -> &'a str {
    let mut deciders = BTreeMap::new();
    for policy in policies {
        let rights = policy.get("access_rights").and_then(Value::as_object);
        deciders.extend(rights.into_iter().flatten().map(|(id, _)| (id.as_str(), policy)));
    }
    let distinct: BTreeSet<&str> = deciders.values().map(|policy| text(policy, "/id")).collect();
    let scoped = deciders
        .get(api)
        .copied()
        .filter(|policy| distinct.len() > 1 || flag(policy, "/partitions/per_api"));
    scoped.map_or("", |policy| text(policy, "/id"))
}

/// Counts a request, and returns the count. A counter without positive `seconds` never ends.
fn count(shared: &Shared, name: String, seconds: i64) -> i64 {
    if let Some(redis) = &shared.settings.redis {
        let count = redis
            .ask(&["INCR", &name])
            .ok()
            .and_then(|count| count.parse().ok());
        if count == Some(1) && seconds > 0 {
            drop(redis.ask(&["EXPIRE", &name, &seconds.to_string()]));
        }
        return count.unwrap_or_default();
    }
    let now = Timestamp::now().as_second();
    let fresh = (
        0,
        if seconds > 0 {
            now.saturating_add(seconds)
        } else {
            i64::MAX
        },
    );
    let mut state = shared.state();
    let counter = state.counters.entry(name).or_insert(fresh);
    if counter.1 <= now {
        *counter = fresh;
    }
    counter.0 += 1;
    counter.0
}

/// Counts a client's request against the most generous rate and quota of its policies for this API.
pub(crate) fn spend(shared: &Shared, client: &str, policies: &[Value], api: &str) -> Result<(), Refusal> {
    let opens = |policy: &&Value| {
        policy
            .get("access_rights")
            .and_then(|rights| rights.get(api))
            .is_some()
    };
    let own: Vec<&Value> = policies.iter().filter(opens).collect();
    let scope = name_scope(policies, api);
    let rates = list_allowances(&own, "rate", "per").into_iter().flatten();
    let rate = rates
        .filter(|rate| rate.seconds > 0)
        .max_by_key(|rate| rate.requests.saturating_mul(1_000_000) / rate.seconds);
    if let Some(Allowance { requests, seconds }) = rate {
        let window = Timestamp::now().as_second() / seconds;
        let name = format!("rate-{scope}-{client}-{}", window * seconds);
        if count(shared, name, seconds) > requests {
            return Err(SPENT_RATE);
        }
    }
    let quotas = list_allowances(&own, "quota_max", "quota_renewal_rate")
        .into_iter()
        .flatten();
    match quotas.max_by_key(|quota| quota.requests) {
        Some(quota) if count(shared, name_quota(scope, client), quota.seconds) > quota.requests => {
            Err(SPENT_QUOTA)
        }
        _ => Ok(()),
    }
}

fn name_quota(scope: &str, client: &str) -> String {
    format!("quota-{scope}-{client}")
}

/// Lets the quotas of a client start anew.
pub(crate) fn reset_quotas(shared: &Shared, client: &str, policies: &[Value]) {
    for scope in policies.iter().map(|policy| text(policy, "/id")).chain([""]) {
        let name = name_quota(scope, client);
        match &shared.settings.redis {
            Some(redis) => drop(redis.ask(&["DEL", &name])),
            None => drop(shared.state().counters.remove(&name)),
        }
    }
}
