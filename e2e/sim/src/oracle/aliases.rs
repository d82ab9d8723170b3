//! A host leads to its own bucket, or nowhere: the operator frees no alias that a child depends on, and keeps no child whose
//! alias is lost.

use serde_json::Value;

use super::{
    Judgement,
    exposure::{Kind, find_root, own_child},
    hosts::garage_alias,
    snapshot::{Flags, GarageBucket, Object, World, list, text, texts},
};

/// The hosts that a child sends to Garage.
fn list_sent_hosts(child: Object<'_>) -> Vec<String> {
    let spec = child.spec();
    let mut hosts = texts(spec, "/hostnames");
    hosts.extend(
        list(spec, "/rules")
            .iter()
            .filter_map(|rule| text(rule, "/host"))
            .map(str::to_owned),
    );
    if let Some(rewritten) = text(spec, "/rules/0/filters/0/urlRewrite/hostname") {
        hosts = vec![rewritten.to_owned()];
    }
    hosts
}

/// Whether a child sends Garage a host that means this alias under some root domain.
fn asks_for(child: Object<'_>, alias: &str) -> bool {
    list_sent_hosts(child)
        .iter()
        .any(|host| format!("{host}.").starts_with(&format!("{alias}.")))
}

/// Names the child that depends on an alias of the bucket with this id. Only a child that the status records counts,
/// because the operator may have no right to see another one.
pub(crate) fn find_dependent(buckets: &[Value], children: &[Value], id: &str, alias: &str) -> Option<String> {
    let is_owner = |bucket: Object<'_>, child: Object<'_>| {
        text(bucket.status(), "/bucketId") == Some(id)
            && text(bucket.status(), "/websiteExposure/type") == text(child.0, "/kind")
            && text(bucket.status(), "/websiteExposure/name") == Some(child.name())
            && child.controller().and_then(|owner| text(owner, "/uid")) == Some(bucket.uid())
    };
    let mut asking = children
        .iter()
        .map(Object)
        .filter(|child| asks_for(*child, alias));
    let found = asking.find(|child| buckets.iter().any(|bucket| is_owner(Object(bucket), *child)));
    found.map(|child| child.to_string())
}

/// Judges the children of a bucket that the operator has compared with Garage.
pub(super) fn judge(
    world: &World<'_>,
    flags: &Flags,
    bucket: Object<'_>,
    held: &[GarageBucket],
    judgement: &mut Judgement,
) {
    let reason = bucket.condition("Ready").and_then(|ready| text(ready, "/reason"));
    if !matches!(reason, Some("BucketReady" | "BucketLost")) {
        return;
    }
    let own = held
        .iter()
        .find(|one| Some(one.id.as_str()) == text(bucket.status(), "/bucketId"));
    let aliases = own.map_or(&[][..], |own| &own.aliases);
    let kinds = Kind::ALL.into_iter().filter(|kind| kind.is_enabled(flags));
    for child in kinds.filter_map(|kind| own_child(world, bucket, kind)) {
        if child.is_deleting() || child.label("app.kubernetes.io/managed-by") != Some("routewright") {
            judgement.skip("aliases: the child is being deleted, or has lost its label");
            continue;
        }
        let is_own = |host: &String| {
            find_root(world, bucket).is_none_or(|root| aliases.contains(&garage_alias(host, &root)))
        };
        let leads_home =
            aliases.iter().any(|alias| asks_for(child, alias)) && list_sent_hosts(child).iter().all(is_own);
        judgement.check(
            "exposure.own-bucket",
            child,
            leads_home,
            format!("a host for one of {aliases:?}, or no child"),
            child.spec(),
        );
    }
}
