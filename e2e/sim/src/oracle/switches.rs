//! What may stand while a website changes its kind or its Gateway, and while it is to become private.

use serde_json::Value;

use super::{
    Judgement,
    children::{self, Readiness, normal_parent},
    snapshot::{Object, at, condition, list, text},
};

/// Ends the name of the route that tries new parents.
pub(crate) const PROBE: &str = "-probe";

pub(super) fn list_filters<'a>(bucket: Object<'a>) -> &'a [Value] {
    list(bucket.spec(), "/websiteExposure/gateway/filters")
}

fn has_extension(filters: &[Value]) -> bool {
    filters.iter().any(|filter| filter["type"] == "ExtensionRef")
}

pub(super) fn wants_protection(bucket: Object<'_>) -> bool {
    has_extension(list_filters(bucket))
}

/// No child, of either kind, is open once the spec has an ExtensionRef.
pub(super) fn judge_protection(bucket: Object<'_>, child: Object<'_>, judgement: &mut Judgement) {
    let is_closed = has_extension(list(child.spec(), "/rules/0/filters"));
    let holds = is_closed || !wants_protection(bucket);
    judgement.check("exposure.private", child, holds, "an ExtensionRef", child.spec());
}

/// Whether the child of the former kind may still stand.
pub(super) fn awaits_new_kind(bucket: Object<'_>) -> bool {
    let is_true = |type_| {
        bucket.condition(type_).is_some_and(|found| {
            found["status"] == "True" && found["observedGeneration"] == bucket.generation()
        })
    };
    at(bucket.spec(), "/website/enabled") == true && (!is_true("WebsiteExposed") || is_true("Reconciling"))
}

/// A child that stays for the sake of its visitors is named in the condition.
pub(super) fn judge_mentioned(bucket: Object<'_>, child: Object<'_>, judgement: &mut Judgement) {
    let found = bucket.condition("WebsiteExposed").unwrap_or(&Value::Null);
    if found["observedGeneration"] != bucket.generation() {
        return judgement.skip("exposure: the condition is kept while the cluster is away");
    }
    let words = format!(
        "{} {}/{} goes on serving",
        child.kind(),
        child.namespace(),
        child.name()
    );
    let message = text(found, "/message").unwrap_or_default();
    judgement.check(
        "exposure.switch",
        bucket,
        message.contains(&words),
        &words,
        message,
    );
}

/// Lists the new parents of a route that would leave a parent which has accepted it.
pub(super) fn list_awaited(bucket: Object<'_>, route: Object<'_>) -> Vec<Value> {
    let normalise = |parents: &[Value]| -> Vec<Value> {
        parents
            .iter()
            .map(|parent| normal_parent(parent, route.namespace()))
            .collect()
    };
    let held = normalise(list(route.spec(), "/parentRefs"));
    let wanted = normalise(list(bucket.spec(), "/websiteExposure/gateway/parentRefs"));
    let leaves_one = list(route.status(), "/parents").iter().any(|entry| {
        let parent = normal_parent(&entry["parentRef"], route.namespace());
        let is_accepted = condition(entry, "Accepted").is_some_and(|found| found["status"] == "True");
        is_accepted && held.contains(&parent) && !wanted.contains(&parent)
    });
    wanted
        .into_iter()
        .filter(|parent| leaves_one && !held.contains(parent))
        .collect()
}

/// A probe stands exactly while parents are awaited. It has only those, and they have not all accepted it.
pub(super) fn judge_probe(
    bucket: Object<'_>,
    probe: Option<Object<'_>>,
    awaited: &[Value],
    judgement: &mut Judgement,
) {
    let parents = probe.map_or(&[][..], |probe| list(probe.spec(), "/parentRefs"));
    let holds =
        parents == awaited && probe.is_none_or(|probe| children::readiness(probe) != Readiness::Ready);
    let expected = format!("a probe that waits for {awaited:?}, or none without such parents");
    judgement.check("exposure.probe", bucket, holds, expected, format!("{parents:?}"));
}
