//! Leaves a served route as it is after a change of its parents, backend or filters, or of the parents of its redirect to HTTPS,
//! until a probe is accepted. Pure.
//!
//! The probe is a copy of the wanted route for one path that no visitor knows. It competes with no other route, and it shows no
//! page although policies that name the website's route do not cover it.

use serde_json::Value;

use super::{
    build::build_body,
    filters::{list_extensions, list_written},
    live::LiveRoute,
    readiness::list_accepting,
    redirects::{HTTPS_SUFFIX, PROBE_SUFFIX},
};
use crate::{
    exposure::site::{
        names::MAX_NAME,
        resolved::{Parent, Resolved, RouteSettings},
    },
    facts::Bucket,
};

const BACKENDS: &str = "/rules/0/backendRefs";

/// Lists the parents that must accept a probe before the live route, and its redirect to HTTPS, may change.
pub(crate) fn list_probed_parents(
    bucket: &Bucket,
    resolved: &Resolved,
    settings: &RouteSettings,
    live: &LiveRoute,
    to_https: Option<&LiveRoute>,
) -> Vec<Parent> {
    if is_written_for(bucket, live) || resolved.name.len() + PROBE_SUFFIX.len() > MAX_NAME {
        return Vec::new();
    }
    let body = build_body(resolved, settings);
    let (spec, wanted) = (live.spec(), body.get("spec").unwrap_or_default());
    // A change of protection waits for nothing.
    if list_extensions(spec) != list_extensions(wanted) {
        return Vec::new();
    }
    let has_other_rule =
        list_written(spec) != list_written(wanted) || spec.pointer(BACKENDS) != wanted.pointer(BACKENDS);
    let mut asked = list_parents_to_ask(&live.object, &settings.parents, has_other_rule);
    if let Some(redirect) = resolved
        .redirects
        .iter()
        .find(|one| one.name.ends_with(HTTPS_SUFFIX))
        && let Some(live) = to_https
        && !is_written_for(bucket, live)
    {
        asked.extend(list_parents_to_ask(&live.object, &redirect.parents, false));
    }
    asked
}

/// A difference then comes from admission or another client, and no probe would end it.
fn is_written_for(bucket: &Bucket, live: &LiveRoute) -> bool {
    live.written_for == bucket.metadata.generation
}

/// Lists the wanted parents whose refusal would take the live route from its visitors.
fn list_parents_to_ask(live: &Value, parents: &[Parent], has_other_rule: bool) -> Vec<Parent> {
    let held = Parent::list(live);
    let serving = Vec::from_iter(list_accepting(live, &held));
    let leaves_one = serving.iter().any(|parent| !parents.contains(parent));
    let asked = parents.iter().filter(|parent| {
        if serving.contains(parent) {
            has_other_rule
        } else {
            leaves_one
        }
    });
    asked.cloned().collect()
}
