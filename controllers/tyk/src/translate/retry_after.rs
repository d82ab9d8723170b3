//! Tells a client with a spent rate or quota when to return, by `errorOverrides`. Such a header is a fixed text, so it names the
//! whole period where the document knows it.

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::{
    api::{Refusal, object},
    edit::JsonMap,
    middleware::find_overrides,
};
use crate::{
    openapi::{find_enabled, read_field},
    verdict::ApiPlan,
};

const RETRY_AFTER: &str = "Retry-After";
/// The seconds for the rate of a SecurityPolicy. The clients of one API may have different policies.
const RATE_SECONDS: i64 = 10;
/// The same for a quota.
const QUOTA_SECONDS: i64 = 600;

pub(super) fn add_retry_after(extension: &mut JsonMap, plan: &ApiPlan) -> Result<(), Refusal> {
    let Some(base) = &plan.base else {
        let rate = plan.find_counted_rate();
        return rate.map_or(Ok(()), |rate| add_rule(extension, 429, "RLT", rate.seconds));
    };
    let jwt = base.filter.as_ref().and_then(|filter| filter.spec.jwt.as_ref());
    let has_policies = jwt.is_none()
        && extension
            .get("server")
            .and_then(|server| find_enabled(server, "authentication"))
            .is_some();
    let periods = list_periods(extension)
        .chain(jwt.and_then(|jwt| jwt.limit).map(|limit| limit.per.into()))
        .chain(has_policies.then_some(RATE_SECONDS));
    if let Some(seconds) = periods.max() {
        add_rule(extension, 429, "RLT", seconds)?;
    }
    if has_policies {
        add_rule(extension, 403, "QEX", QUOTA_SECONDS)?;
    }
    Ok(())
}

/// Lists the seconds of a definition's own rates.
fn list_periods(extension: &JsonMap) -> impl Iterator<Item = i64> {
    let operations = extension
        .get("middleware")
        .and_then(|all| all.get("operations")?.as_object());
    let owners = operations
        .into_iter()
        .flat_map(JsonMap::values)
        .chain(extension.get("upstream"));
    owners.filter_map(|owner| {
        let period = read_field(find_enabled(owner, "rateLimit")?, "per")?.as_str()?;
        Some(period.parse::<SignedDuration>().ok()?.as_secs().max(1))
    })
}

/// Adds a rule for one of Tyk's flags. Its answer is the one that the document gives for the whole status.
fn add_rule(extension: &mut JsonMap, status: u16, flag: &str, seconds: i64) -> Result<(), Refusal> {
    // A rule for the status would come before those that a definition has for its class.
    let own = extension
        .get("errorOverrides")
        .filter(|all| all.get("enabled") == Some(&Value::Bool(true)));
    if own.is_some_and(|all| all.pointer("/value/4xx/0").is_some()) {
        return Ok(());
    }
    let rules = find_overrides(extension, &status.to_string())?;
    let general = rules
        .iter()
        .position(|rule| rule.get("match").is_none_or(Value::is_null));
    let response = general.and_then(|at| rules.get(at)?.get("response")?.as_object());
    let mut response = response.cloned().unwrap_or_default();
    response.entry("statusCode").or_insert(status.into());
    let headers = object(&mut response, "headers")?;
    if !headers.keys().any(|name| name.eq_ignore_ascii_case(RETRY_AFTER)) {
        headers.insert(RETRY_AFTER.to_owned(), seconds.to_string().into());
    }
    rules.insert(
        general.unwrap_or(rules.len()),
        json!({"match": {"flag": flag}, "response": response}),
    );
    Ok(())
}
