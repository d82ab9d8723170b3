//! Refuses the forms that Tyk may have damaged in an API that passes claims as headers.
//!
//! Claims need context variables, for which Tyk parses a form. It cuts one above 10 MiB, and loses a chunked one whose type has
//! parameters. With a `Content-Length` the request to the backend then fails. Without one, the backend would take the rest for
//! the whole, and no middleware can tell. So every form needs a length. Only the triggers of a rewrite can depend on the type.

use serde_json::{Value, json};

use super::{
    api::Refusal,
    edit::{JsonMap, find_operation},
    rewrite::match_url,
    triggers::{build_trigger, is_capturing, match_variable},
    upstream::format_url,
};
use crate::{
    objects::route::Method,
    verdict::{ApiPlan, Target},
};

const FORM: &str = r"(?i)^application/x-www-form-urlencoded\s*(?:;|$)";

pub(super) fn refuse_damaged_forms(extension: &mut JsonMap, plan: &ApiPlan) -> Result<(), Refusal> {
    if !plan.refuses_damaged_forms() {
        return Ok(());
    }
    let leaf = plan.ranked.as_ref().and_then(|ranked| ranked.role.as_leaf());
    let nowhere = format_url(
        &Target::unresolved(),
        leaf.map(|leaf| leaf.transport).unwrap_or_default(),
        "/",
    );
    for method in [Method::Patch, Method::Post, Method::Put] {
        if plan
            .operations
            .get(&method)
            .is_none_or(|one| one.redirect.is_some())
        {
            continue;
        }
        let rewrite = find_operation(extension, method)?
            .entry("urlRewrite")
            .or_insert_with(|| json!({"enabled": true, "pattern": match_url(), "rewriteTo": "$1"}));
        let triggers = list_triggers(rewrite, &nowhere);
        if let Some(rewrite) = rewrite.as_object_mut() {
            rewrite.insert("triggers".to_owned(), triggers.into());
        }
    }
    Ok(())
}

/// No rule can test that a header is missing. So requests with a length take their usual way first, and the refusal follows.
fn list_triggers(rewrite: &Value, nowhere: &str) -> Vec<Value> {
    let own = rewrite
        .get("triggers")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    let (mut triggers, deciding): (Vec<Value>, Vec<Value>) = own.cloned().partition(is_capturing);
    let fallback = build_trigger(Vec::new(), read_target(rewrite));
    let has_length = match_variable("headers_Content_Length", ".");
    triggers.extend(
        deciding
            .iter()
            .chain([&fallback])
            .map(|trigger| narrow(trigger, &has_length)),
    );
    triggers.push(build_trigger(
        vec![match_variable("headers_Content_Type", FORM)],
        nowhere,
    ));
    triggers.extend(deciding);
    triggers
}

fn read_target(trigger: &Value) -> &str {
    trigger
        .get("rewriteTo")
        .and_then(Value::as_str)
        .unwrap_or_default()
}

/// Returns a trigger with one more rule.
fn narrow(trigger: &Value, rule: &Value) -> Value {
    let rules = trigger
        .get("rules")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    build_trigger(rules.chain([rule]).cloned().collect(), read_target(trigger))
}
