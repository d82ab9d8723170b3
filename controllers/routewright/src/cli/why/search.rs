//! Finds the object that a name stands for, or the nearest ones. Pure.

use routewright_tyk::objects::Key;
use serde_json::Value;

use super::target::{list_kinds, refuse_kind};
use crate::cli::{
    failure::Failure,
    nearest::measure_typo,
    snapshot::{Fields, Gap, ObjectKind, Snapshot, kinds},
};

const MAX_SUGGESTIONS: usize = 3;

/// Returns an object as an argument of `why`.
fn spell(object: &Value) -> String {
    format!("{}/{}", object.text("kind").to_lowercase(), object.key())
}

/// Returns a question that names the objects with a similar name, also in other namespaces; empty without any.
fn suggest(snapshot: &Snapshot, among: impl Iterator<Item = ObjectKind>, key: &Key) -> String {
    let list = |kind| match snapshot.list(kind, "") {
        Err(Gap::Forbidden(_)) => snapshot.list(kind, &key.namespace).unwrap_or_default(),
        all => all.unwrap_or_default(),
    };
    let mut near: Vec<_> = among
        .flat_map(list)
        .filter_map(|object| {
            // People know the name of a bucket better than that of its Ingress or HTTPRoute.
            let owners = object
                .items("metadata.ownerReferences")
                .iter()
                .map(|owner| owner.text("name"));
            let names = owners.chain([object.text("metadata.name")]);
            let distance = names.filter_map(|name| measure_typo(&key.name, name)).min()?;
            let is_elsewhere = object.text("metadata.namespace") != key.namespace;
            Some((distance, is_elsewhere, spell(object)))
        })
        .collect();
    near.sort();
    let names: Vec<_> = near
        .into_iter()
        .take(MAX_SUGGESTIONS)
        .map(|(.., name)| name)
        .collect();
    match names.is_empty() {
        true => String::new(),
        false => format!("; did you mean {}?", names.join(" or ")),
    }
}

/// Returns one object of a kind. `cluster` names the cluster in a failure.
pub(super) fn find_object<'a>(
    snapshot: &'a Snapshot,
    kind: ObjectKind,
    key: &Key,
    cluster: &str,
) -> Result<&'a Value, Failure> {
    let subject = format!("{} {key}", kind.name);
    snapshot.get(kind, key).map_err(|gap| match gap {
        Gap::NotFound => {
            let flags = match kind.is_namespaced {
                true => "the name, --namespace and --context",
                false => "the name and --context",
            };
            let hint = suggest(snapshot, [kind].into_iter(), key);
            Failure::not_found(format!(
                "{subject} does not exist in {cluster}; check {flags}{hint}"
            ))
        }
        Gap::NotServed => Failure::not_found(format!(
            "{subject} does not exist: {cluster} has no CRD {}",
            kind.crd_name()
        )),
        gap => Failure::no_access(format!("cannot read {subject}: {gap}")),
    })
}

/// Returns the only object with a namespace and name, of whichever kind.
pub(super) fn find_named<'a>(snapshot: &'a Snapshot, key: &Key, cluster: &str) -> Result<&'a Value, Failure> {
    let all = || {
        list_kinds()
            .map(|(kind, _)| kind)
            .filter(|kind| kind.is_namespaced)
    };
    let replies: Vec<_> = all().map(|kind| snapshot.get(kind, key)).collect();
    let found: Vec<&Value> = replies.iter().flatten().copied().collect();
    if let [only] = found[..]
        && snapshot.is_complete()
    {
        return Ok(only);
    }
    if !found.is_empty() || !snapshot.is_complete() {
        let names: Vec<_> = found.into_iter().map(spell).collect();
        return Err(Failure::usage(format!(
            "several objects are named {key}; choose {}",
            names.join(" or ")
        )));
    }
    let is_absent = |reply: &Result<&Value, Gap>| matches!(reply, Err(Gap::NotFound));
    if !replies.iter().any(is_absent)
        && let Some(Err(gap)) = replies.iter().find(|reply| **reply != Err(Gap::NotServed))
    {
        return Err(Failure::no_access(format!("cannot read {key}: {gap}")));
    }
    let hint = suggest(snapshot, all(), key);
    if snapshot.get(kinds::NAMESPACE, &Key::cluster(&key.namespace)) == Err(Gap::NotFound) {
        let mut failure = refuse_kind(&key.namespace);
        failure.message = format!("{}{hint}", failure.message);
        return Err(failure);
    }
    Err(Failure::not_found(format!(
        "no bucket, route or other object that you may read is named {key} in {cluster}{hint}"
    )))
}
