//! What may stand while a website changes its kind or its Gateway, and while it is to become private.

use serde_json::Value;

use super::{
    Judgement, backends,
    children::{self, Readiness, normal_parent},
    snapshot::{Object, at, condition, list, text},
};

/// Ends the name of the route that tries a change.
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

/// No child, of either kind, is open once the bucket asks for an ExtensionRef or a login.
pub(super) fn judge_protection(bucket: Object<'_>, child: Object<'_>, judgement: &mut Judgement) {
    let is_closed = has_extension(list(child.spec(), "/rules/0/filters"));
    let holds = is_closed || !wants_protection(bucket);
    judgement.check("exposure.private", child, holds, "an ExtensionRef", child.spec());
    let holds = backends::has_login(child) || !backends::wants_login(bucket);
    judgement.check("exposure.private", child, holds, "a login", child.spec());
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

/// Lists the parents that must accept a probe before the route becomes `wanted`: the others if it would leave one that has
/// accepted it, and those that have if its backend or filters change. A change of protection waits for none.
pub(super) fn list_awaited(route: Object<'_>, wanted: &Value) -> Vec<Value> {
    let live = children::normal_route(route);
    let select = |spec: &Value, types: &[&str]| -> Vec<Value> {
        let filters = list(spec, "/rules/0/filters").iter();
        filters
            .filter(|one| types.iter().any(|type_| one["type"] == *type_))
            .cloned()
            .collect()
    };
    let differs = |types: &[&str]| select(&live, types) != select(wanted, types);
    let accepted = list(route.status(), "/parents").iter();
    let accepted =
        accepted.filter(|entry| condition(entry, "Accepted").is_some_and(|found| found["status"] == "True"));
    let mut serving =
        Vec::from_iter(accepted.map(|entry| normal_parent(&entry["parentRef"], route.namespace())));
    serving.retain(|parent| list(&live, "/parentRefs").contains(parent));
    let mut parents = list(wanted, "/parentRefs").to_vec();
    let leaves_one = serving.iter().any(|parent| !parents.contains(parent));
    let has_other_rule = differs(&["ResponseHeaderModifier", "CORS"])
        || at(&live, "/rules/0/backendRefs") != at(wanted, "/rules/0/backendRefs");
    parents.retain(|parent| {
        if serving.contains(parent) {
            has_other_rule
        } else {
            leaves_one
        }
    });
    parents.retain(|_| !differs(&["ExtensionRef"]));
    parents
}

/// The same for the redirect to HTTPS, of which only the parents count.
pub(super) fn list_awaited_plain(redirect: Object<'_>, bucket: Object<'_>) -> Vec<Value> {
    let parents = list(bucket.spec(), "/websiteExposure/gateway/httpsRedirect/parentRefs").iter();
    let mut wanted = children::normal_route(redirect);
    wanted["parentRefs"] = parents
        .map(|parent| normal_parent(parent, bucket.namespace()))
        .collect();
    list_awaited(redirect, &wanted)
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
