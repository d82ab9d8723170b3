//! Decides the action for one child from its plan, the cache and the write memory. Pure: no request, no clock.

use std::sync::Arc;

use serde_json::{Value, json};

use super::{
    compare::{Fingerprint, crosses_list, intent_hash, is_subset, surplus},
    intent::{ADOPT, HASH, Stamp},
    memory::Remembered,
};
use crate::cache::Child;
use crate::children::plan::Desired;
use crate::hex::hex;

/// The action for a wanted child.
#[derive(Clone, Debug)]
pub(super) enum Decision {
    /// The child matches the plan. `compared`: the result is new and worth remembering.
    Unchanged { live: Arc<Child>, compared: bool },
    /// Create it, and only create.
    Create,
    /// Change exactly this object. `outside_edit`: the plan is unchanged, and another client edited one of our fields.
    Update { live: Arc<Child>, outside_edit: bool },
    /// Ours, but written by another field manager: take over its fields first, or dropped keys would never go.
    TakeOver { live: Arc<Child> },
    /// The child has all wanted fields, and a surplus at these JSON pointers.
    Trim {
        live: Arc<Child>,
        #[cfg_attr(
            not(test),
            expect(dead_code, reason = "explains the decision in its Debug output")
        )]
        surplus: Vec<String>,
    },
    /// Written for a later generation of the owner than the one that was planned from: wait for the cache.
    Behind { live: Arc<Child> },
    /// The owner is being deleted: leave the child to the garbage collector.
    Held { live: Option<Arc<Child>> },
    /// Our child is terminating: wait.
    Terminating { live: Arc<Child> },
    /// Not ours: leave alone.
    Foreign { live: Arc<Child>, owner: String },
}

impl Decision {
    /// Returns the object that the decision changes.
    pub(super) fn find_changed(&self) -> Option<&Arc<Child>> {
        match self {
            Self::Update { live, .. } | Self::TakeOver { live } | Self::Trim { live, .. } => Some(live),
            _ => None,
        }
    }

    pub(super) fn is_write(&self) -> bool {
        matches!(self, Self::Create) || self.find_changed().is_some()
    }
}

/// Decides the action for a child whose intent has this `hash`.
pub(super) fn decide_child(
    desired: &Desired,
    hash: Fingerprint,
    stamp: &Stamp,
    cached: Option<&Arc<Child>>,
    known: &Remembered,
) -> Decision {
    let decision = compare(desired, hash, stamp, cached, known);
    if !decision.is_write() {
        return decision;
    }
    let live = decision.find_changed();
    if let Some(live) = live.filter(|live| stamp.is_behind(live)) {
        return Decision::Behind {
            live: Arc::clone(live),
        };
    }
    if stamp.terminating && !desired.options.while_deleting {
        return Decision::Held { live: live.cloned() };
    }
    decision
}

fn compare(
    desired: &Desired,
    hash: Fingerprint,
    stamp: &Stamp,
    cached: Option<&Arc<Child>>,
    known: &Remembered,
) -> Decision {
    // Our last write is newer than the cache until the cache shows it.
    let (live, written) = match (&known.written, cached) {
        (Some(written), _) => (&written.live, Some(written.hash)),
        (None, Some(live)) => (live, None),
        (None, None) => return Decision::Create,
    };
    let live = Arc::clone(live);
    if known.removed.is_some() {
        // We deleted it ourselves, and the cache does not know yet.
        return Decision::Terminating { live };
    }
    match ownership(&live, stamp) {
        Ownership::Foreign(owner) => return Decision::Foreign { live, owner },
        _ if live.terminating() => return Decision::Terminating { live },
        Ownership::Adoptable => {
            return Decision::Update {
                live,
                outside_edit: false,
            };
        }
        Ownership::Ours => {}
    }
    let equal = known
        .equal
        .as_ref()
        .filter(|equal| equal.uid == live.uid() && equal.hash == hash);
    if written == Some(hash) || equal.is_some_and(|equal| equal.version == live.version()) {
        return Decision::Unchanged {
            live,
            compared: false,
        };
    }
    if !live.appliers.iter().any(|manager| **manager == *stamp.manager) {
        return Decision::TakeOver { live };
    }
    let rendering = equal.and_then(|equal| equal.rendering);
    let same_intent = stamp.annotation(&live, HASH) == Some(hex(&hash).as_str());
    let drift = if same_intent {
        find_drift(desired, stamp, &live, rendering)
    } else {
        Drift::Differs
    };
    match drift {
        Drift::None => Decision::Unchanged { live, compared: true },
        Drift::Surplus(surplus) => Decision::Trim { live, surplus },
        Drift::Differs => Decision::Update {
            live,
            outside_edit: same_intent,
        },
    }
}

/// How a live object differs from an intent.
enum Drift {
    None,
    /// Only by extra fields at these JSON pointers.
    Surplus(Vec<String>),
    Differs,
}

/// Ignores tolerated differences. `known` is the API server's rendering of the same intent.
fn find_drift(desired: &Desired, stamp: &Stamp, live: &Child, known: Option<Fingerprint>) -> Drift {
    let has_label = |(key, value): (&String, &String)| live.labels.get(key) == Some(value);
    // Our hash replaces a planned annotation with the same key.
    let has_annotation = |(key, value): (&String, &String)| {
        live.annotations.get(key) == Some(value) || stamp.is_key(key, HASH)
    };
    let owned = live.controller().is_some_and(|o| {
        o.name == stamp.owner.name && o.kind == stamp.owner.kind && o.api_version == stamp.owner.api_version
    });
    if !owned || !desired.labels.iter().all(has_label) || !desired.annotations.iter().all(has_annotation) {
        return Drift::Differs;
    }
    let rest = apply_tolerance(desired, live);
    let surplus = if is_subset(&desired.body, &rest) {
        surplus_of(desired, &rest)
    } else {
        // The empty pointer means the whole object.
        Vec::from([String::new()])
    };
    if surplus.is_empty() || known.is_some_and(|known| known == hash_of(rest.clone())) {
        Drift::None
    } else if surplus.iter().any(|at| at.is_empty() || crosses_list(&rest, at)) {
        // An apply replaces lists as a whole, and keeps in them what is tolerated.
        Drift::Differs
    } else {
        Drift::Surplus(surplus)
    }
}

fn apply_tolerance(desired: &Desired, live: &Child) -> Value {
    let mut rest = live.rest();
    if let Some(tolerate) = desired.options.tolerate {
        tolerate(&mut rest, &desired.body);
    }
    rest
}

fn surplus_of(desired: &Desired, rest: &Value) -> Vec<String> {
    let whole = desired.options.whole.iter();
    whole.flat_map(|at| surplus(&desired.body, rest, at)).collect()
}

fn hash_of(mut rest: Value) -> Fingerprint {
    if let Some(map) = rest.as_object_mut() {
        map.remove("status");
    }
    intent_hash(&rest)
}

/// Hash of the object without metadata and status, tolerated differences aside: the API server's spelling of an intent, if
/// it is the answer to a write of it.
pub(super) fn rendering(desired: &Desired, live: &Child) -> Fingerprint {
    hash_of(apply_tolerance(desired, live))
}

/// Builds the JSON patch that removes the surplus below the `whole` pointers, if there is any.
pub(super) fn build_trim_patch(desired: &Desired, live: &Child) -> Option<Vec<Value>> {
    if desired.options.whole.is_empty() {
        return None;
    }
    let rest = apply_tolerance(desired, live);
    let mut operations: Vec<Value> = Vec::new();
    for part in desired.options.whole {
        for at in surplus(&desired.body, &rest, part) {
            // Indices of a list are those of the live object, what is tolerated included: its part goes as a whole.
            let kept = crosses_list(&rest, &at).then(|| merge_kept_parts(desired, live));
            let operation = match kept.as_ref().and_then(|body| body.pointer(part)) {
                Some(value) => json!({"op": "replace", "path": part, "value": value}),
                None => json!({"op": "remove", "path": at}),
            };
            if !operations.contains(&operation) {
                operations.push(operation);
            }
        }
    }
    (!operations.is_empty()).then_some(operations)
}

/// Returns the desired body plus the live parts that the options keep.
fn merge_kept_parts(desired: &Desired, live: &Child) -> Value {
    let mut body = desired.body.clone();
    if let Some(keep) = desired.options.keep {
        keep(&mut body, &live.rest());
    }
    body
}

/// The relation of an object to our owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ownership {
    /// Its controller is our owner.
    Ours,
    /// The object has no controller, and its annotation names our owner's uid.
    Adoptable,
    /// The object has another owner, or no owner.
    Foreign(String),
}

pub(super) fn ownership(live: &Child, stamp: &Stamp) -> Ownership {
    Ownership::of(live, &stamp.owner.uid, &stamp.prefix)
}

impl Ownership {
    /// Judges a live object for the owner with this uid. `prefix` is the operator's domain.
    pub fn of(live: &Child, uid: &str, prefix: &str) -> Self {
        match live.controller() {
            Some(owner) if owner.uid == uid => Self::Ours,
            Some(owner) => Self::Foreign(format!("{} {}", owner.kind, owner.name)),
            None if live.annotations.get(&format!("{prefix}/{ADOPT}")) == Some(uid) => Self::Adoptable,
            None => Self::Foreign("no object".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::children::intent::{Intent, hash_desired};
    use crate::children::plan::ApplyOptions;
    use crate::kind::ApiKind;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
    use std::collections::BTreeMap;

    const KIND: ApiKind = ApiKind::new("networking.k8s.io", "v1", "Ingress", "ingresses");

    fn stamp() -> Stamp {
        Stamp {
            kind: ApiKind::new("g", "v1", "Owner", "owners"),
            owner: OwnerReference {
                api_version: "g/v1".into(),
                kind: "Owner".into(),
                name: "o".into(),
                uid: "owner-uid".into(),
                controller: Some(true),
                block_owner_deletion: None,
            },
            generation: Some(3),
            terminating: false,
            prefix: "kit".into(),
            manager: "kit-c".into(),
        }
    }
    fn desired() -> Desired {
        Desired {
            kind: KIND,
            namespace: "ns".into(),
            name: "n".into(),
            labels: BTreeMap::from([("l".into(), "1".into())]),
            annotations: BTreeMap::new(),
            body: json!({"spec": {"a": [1, 2]}}),
            options: ApplyOptions::default(),
        }
    }
    /// As the server would return it after our apply, changed by `edit`.
    fn live(edit: impl FnOnce(&mut Value)) -> Arc<Child> {
        let mut object = Intent::new(&desired(), &stamp()).body;
        object["metadata"]["uid"] = json!("u");
        object["metadata"]["resourceVersion"] = json!("5");
        object["metadata"]["managedFields"] = json!([{"manager": "kit-c", "operation": "Apply"}]);
        edit(&mut object);
        Arc::new(Child::from_value(object).unwrap())
    }
    fn decide(cached: Option<&Arc<Child>>, known: &Remembered) -> Decision {
        decide_child(
            &desired(),
            hash_desired(&desired(), &stamp()),
            &stamp(),
            cached,
            known,
        )
    }
    fn name(decision: &Decision) -> String {
        let text = format!("{decision:?}");
        text.split([' ', '{']).next().unwrap_or_default().to_owned()
    }

    #[test]
    fn each_state_of_the_cache_has_its_decision() {
        let none = Remembered::default();
        let case = |edit: fn(&mut Value)| decide(Some(&live(edit)), &none);
        assert!(matches!(decide(None, &none), Decision::Create));
        assert!(matches!(case(|_| {}), Decision::Unchanged { compared: true, .. }));
        assert!(matches!(
            case(|o| o["spec"]["a"] = json!([1])),
            Decision::Update {
                outside_edit: true,
                ..
            }
        ));
        assert!(matches!(
            case(|o| o["metadata"]["labels"] = json!({})),
            Decision::Update {
                outside_edit: true,
                ..
            }
        ));
        assert!(matches!(
            case(|o| o["metadata"]["annotations"]["kit/applied-hash"] = json!("old")),
            Decision::Update {
                outside_edit: false,
                ..
            }
        ));
        assert!(matches!(
            case(|o| o["metadata"]["labels"]["user"] = json!("x")),
            Decision::Unchanged { .. }
        ));
        assert_eq!(
            name(&case(
                |o| o["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z")
            )),
            "Terminating"
        );
        assert_eq!(
            name(&case(|o| o["metadata"]["managedFields"] = json!([]))),
            "TakeOver"
        );
    }

    #[test]
    fn what_is_not_ours_is_left_alone_and_its_owner_named() {
        let none = Remembered::default();
        let case = |edit: fn(&mut Value)| match decide(Some(&live(edit)), &none) {
            Decision::Foreign { owner, .. } => owner,
            other => panic!("{other:?}"),
        };
        assert_eq!(
            case(|o| o["metadata"]["ownerReferences"][0]["uid"] = json!("x")),
            "Owner o"
        );
        assert_eq!(
            case(|o| o["metadata"]["ownerReferences"] = json!([])),
            "no object"
        );
        assert_eq!(
            case(|o| {
                o["metadata"]["ownerReferences"] = json!([]);
                o["metadata"]["annotations"]["kit/adopt"] = json!("another-uid");
            }),
            "no object"
        );
        let adopted = live(|o| {
            o["metadata"]["ownerReferences"] = json!([]);
            o["metadata"]["annotations"]["kit/adopt"] = json!("owner-uid");
        });
        assert!(matches!(
            decide(Some(&adopted), &none),
            Decision::Update {
                outside_edit: false,
                ..
            }
        ));
        let controlled = live(|o| {
            o["metadata"]["ownerReferences"][0]["uid"] = json!("x");
            o["metadata"]["annotations"]["kit/adopt"] = json!("owner-uid");
        });
        assert_eq!(
            name(&decide(Some(&controlled), &none)),
            "Foreign",
            "an owner beats the annotation"
        );
    }

    #[test]
    fn an_intent_of_an_older_generation_changes_nothing_and_of_the_same_or_a_later_one_does() {
        let applied = |generation: &str, owner: &str| {
            live(|o| {
                o["spec"]["a"] = json!([1]);
                o["metadata"]["annotations"]["kit/applied-generation"] = json!(generation);
                o["metadata"]["ownerReferences"][0]["uid"] = json!(owner);
            })
        };
        for (generation, behind) in [("2", false), ("3", false), ("4", true), ("odd", false)] {
            let live = applied(generation, "owner-uid");
            assert_eq!(stamp().is_behind(&live), behind, "{generation}");
            let expected = if behind { "Behind" } else { "Update" };
            assert_eq!(
                name(&decide(Some(&live), &Remembered::default())),
                expected,
                "{generation}"
            );
        }
        assert!(!stamp().is_behind(&applied("4", "another-owner")));
        let body = Intent::new(&desired(), &stamp()).body_with(&[("uid", "u")]);
        assert_eq!(body["metadata"]["annotations"]["kit/applied-generation"], "3");
        let standing = live(|o| o["metadata"]["annotations"]["kit/applied-generation"] = json!("9"));
        let decision = decide(Some(&standing), &Remembered::default());
        assert_eq!(name(&decision), "Unchanged", "no write is no step back");
    }

    #[test]
    fn a_child_of_an_owner_that_goes_is_neither_made_nor_changed() {
        let stamp = Stamp {
            terminating: true,
            ..stamp()
        };
        let decide = |desired: &Desired, cached: Option<&Arc<Child>>| {
            let hash = hash_desired(desired, &stamp);
            name(&decide_child(
                desired,
                hash,
                &stamp,
                cached,
                &Remembered::default(),
            ))
        };
        let mut desired = desired();
        let edited = live(|o| o["spec"]["a"] = json!([1]));
        assert_eq!(decide(&desired, None), "Held");
        assert_eq!(decide(&desired, Some(&edited)), "Held");
        assert_eq!(decide(&desired, Some(&live(|_| {}))), "Unchanged");
        desired.options.while_deleting = true;
        assert_eq!(decide(&desired, None), "Create");
        assert_eq!(decide(&desired, Some(&edited)), "Update");
    }

    #[test]
    fn only_more_than_wanted_is_taken_away_alone_and_what_else_differs_by_an_apply_first() {
        let mut desired = desired();
        desired.options.whole = &["/spec/a", "/spec/b", "/spec/c"];
        desired.body = json!({"spec": {"a": [{"x": 1}], "b": {"y": 1}}});
        let stood = |edit: fn(&mut Value)| {
            live(|o| {
                let body = Intent::new(&desired, &stamp()).body;
                o["spec"] = body["spec"].clone();
                o["metadata"]["annotations"] = body["metadata"]["annotations"].clone();
                edit(o);
            })
        };
        let decide = |edit: fn(&mut Value)| {
            let hash = hash_desired(&desired, &stamp());
            decide_child(
                &desired,
                hash,
                &stamp(),
                Some(&stood(edit)),
                &Remembered::default(),
            )
        };
        assert_eq!(name(&decide(|o| o["spec"]["theirs"] = json!(1))), "Unchanged");
        let Decision::Trim { surplus, .. } = decide(|o| {
            o["spec"]["b"]["z"] = json!(1);
            o["spec"]["c"] = json!({"catch": "all"});
        }) else {
            panic!()
        };
        assert_eq!(surplus, ["/spec/b/z", "/spec/c"]);
        assert_eq!(name(&decide(|o| o["spec"]["a"][0]["z"] = json!(1))), "Update");
        assert_eq!(name(&decide(|o| o["spec"]["c"] = json!([]))), "Unchanged");
        let left = stood(|o| {
            o["spec"]["a"][0]["z"] = json!(1);
            o["spec"]["c"] = json!({"catch": "all"});
        });
        assert_eq!(
            build_trim_patch(&desired, &left),
            Some(vec![
                json!({"op": "replace", "path": "/spec/a", "value": [{"x": 1}]}),
                json!({"op": "remove", "path": "/spec/c"}),
            ])
        );
        assert_eq!(build_trim_patch(&desired, &stood(|_| {})), None);
    }

    #[test]
    fn the_servers_own_spelling_of_an_intent_is_no_edit() {
        let hash = hash_desired(&desired(), &stamp());
        let spelled = |status: i32| {
            live(|o| {
                o["spec"]["a"] = json!(["1", "2"]);
                o["status"] = json!({"seen": status});
                o["metadata"]["resourceVersion"] = json!(status.to_string());
            })
        };
        let equal = super::super::memory::Equal {
            uid: "u".into(),
            version: "0".into(),
            hash,
            rendering: Some(rendering(&desired(), &spelled(7))),
        };
        let mut known = Remembered::default();
        known.equal = Some(Arc::new(equal));
        assert_eq!(name(&decide(Some(&spelled(8)), &known)), "Unchanged");
        assert_eq!(name(&decide(Some(&spelled(8)), &Remembered::default())), "Update");
        let edited = live(|o| o["spec"]["a"] = json!(["1", "3"]));
        assert_eq!(name(&decide(Some(&edited), &known)), "Update");
    }

    #[tokio::test]
    async fn our_own_write_counts_before_the_cache_shows_it() {
        let memory = super::super::WriteMemory::default();
        let key = super::super::memory::ChildKey {
            kind: KIND,
            namespace: "ns".into(),
            name: "n".into(),
            owner: "o".into(),
        };
        let hash = hash_desired(&desired(), &stamp());
        memory.record_write(&key, live(|_| {}), hash, None);
        let stale = live(|o| {
            o["metadata"]["resourceVersion"] = json!("4");
            o["spec"]["a"] = json!([]);
        });
        assert!(matches!(
            decide(None, &memory.recall(&key, None)),
            Decision::Unchanged { compared: false, .. }
        ));
        let known = memory.recall(&key, Some(&stale));
        assert!(matches!(
            decide(Some(&stale), &known),
            Decision::Unchanged { compared: false, .. }
        ));
    }

    #[test]
    fn what_is_kept_is_applied_too_and_only_to_the_version_that_has_it() {
        // Given a child whose list others may add to, and whose additions are kept
        let mut desired = desired();
        desired.options.keep = Some(|body, live| {
            let theirs: Vec<Value> = live["spec"]["a"].as_array().cloned().unwrap_or_default();
            if let Some(list) = body["spec"]["a"].as_array_mut() {
                let more: Vec<Value> = theirs.into_iter().filter(|item| !list.contains(item)).collect();
                list.extend(more);
            }
        });
        let intent = || Intent::new(&desired, &stamp());
        // When nothing was added, then the intent is what it was
        let same = intent().keeping(&desired, &live(|_| {}));
        assert_eq!(same.body, intent().body);
        // When something was, then it is in the body, and the intent is still the same one
        let kept = intent().keeping(&desired, &live(|o| o["spec"]["a"] = json!([9, 1, 2])));
        assert_eq!(kept.body["spec"]["a"], json!([1, 2, 9]));
        assert_eq!(kept.body["metadata"], intent().body["metadata"]);
    }

    #[test]
    fn the_streamed_hash_is_the_hash_of_the_body_and_never_changes() {
        assert_eq!(
            hex(&hash_desired(&desired(), &stamp())),
            "976686e689945c95636be44a2557b8a1"
        );
        let mut desired = desired();
        desired.labels.clear();
        desired.annotations.insert("a".into(), "b".into());
        for body in [
            json!(null),
            json!({"a": 1.5, "data": {}, "kind": "X", "l": [true], "metadata": 1, "z": null}),
        ] {
            desired.body = body;
            let mut body = Intent::new(&desired, &stamp()).body;
            body["metadata"]["annotations"]
                .as_object_mut()
                .unwrap()
                .remove("kit/applied-hash");
            assert_eq!(hash_desired(&desired, &stamp()), intent_hash(&body));
        }
    }

    #[test]
    fn a_body_has_no_empty_maps_in_metadata_and_no_uid() {
        let mut bare = desired();
        bare.labels.clear();
        let body = Intent::new(&bare, &stamp()).body;
        assert!(body["metadata"].get("labels").is_none());
        assert!(body["metadata"].get("uid").is_none() && body["metadata"].get("resourceVersion").is_none());
        assert_eq!(
            body["metadata"]["ownerReferences"][0].get("blockOwnerDeletion"),
            None
        );
    }
}
