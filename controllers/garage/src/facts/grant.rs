//! Whether an object may refer to one in another namespace: GarageReferenceGrant, read fail-closed.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::core::{Selector, SelectorExt};
use routewright_crds::GrantFrom;

use super::{
    Grant,
    grant_object::{GrantPart, GrantSpec, GrantTarget},
    lookup::Unseen,
};
use crate::phrases::MAY_NOT_USE;

/// Kinds that an empty `spec.to` covers. A GarageKey must always be listed.
const COVERED_BY_EMPTY_TO: [&str; 2] = ["GarageCluster", "GarageBucket"];

/// A reference from one object to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reference<'a> {
    pub from_kind: &'a str,
    pub from_namespace: &'a str,
    pub to_kind: &'a str,
    pub to_namespace: &'a str,
    pub to_name: &'a str,
}

/// No grant permits a reference. The message names the grant to create.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Denied {
    message: String,
    to_namespace: String,
    /// A grant selects namespaces by label, and the labels were not known.
    labels_unknown: bool,
}

impl Denied {
    fn new(reference: Reference<'_>, labels_unknown: bool) -> Self {
        let Reference {
            from_kind,
            from_namespace,
            to_kind,
            to_namespace,
            to_name,
        } = reference;
        let mut message = format!(
            "{from_kind}s of namespace {from_namespace} {MAY_NOT_USE} {to_kind} {to_namespace}/{to_name}: create a \
             GarageReferenceGrant in namespace {to_namespace} with spec.from \
             [{{kind: {from_kind}, namespace: {from_namespace}}}] and spec.to [{{kind: {to_kind}, name: {to_name}}}]"
        );
        if labels_unknown {
            message += &format!(
                " (a grant there selects namespaces by label, but the labels of namespace {from_namespace} are not known: it \
                 was not found, or this installation may not read namespaces; name it in the grant)"
            );
        }
        Self {
            message,
            to_namespace: to_namespace.to_owned(),
            labels_unknown,
        }
    }

    /// Adds why some grants of the target's namespace cannot be seen.
    #[must_use]
    pub(crate) fn where_unseen(mut self, unseen: Option<Unseen>) -> Self {
        if let Some(unseen) = unseen {
            let there = &self.to_namespace;
            self.message +=
                &format!(" (there may be one: GarageReferenceGrants of namespace {there}: {unseen})");
        }
        self
    }
}

/// Whether `reference` is permitted.
///
/// Within one namespace always. Otherwise some grant in the target's namespace must list the source, by the name of its
/// namespace or by its labels, and cover the target. `namespace_labels` are the labels of the source's namespace;
/// `None`: it was not found, and no selector matches it. Grants of other namespaces are ignored.
pub(crate) fn check<'a>(
    reference: Reference<'_>,
    grants: impl IntoIterator<Item = &'a Grant>,
    namespace_labels: Option<&BTreeMap<String, String>>,
) -> Result<(), Denied> {
    if reference.from_namespace == reference.to_namespace {
        return Ok(());
    }
    let (mut labels_unknown, mut flawed) = (false, Vec::new());
    for GrantSource { grant, from, flaw } in find_sources(reference, grants) {
        let is_listed = match (&from.namespace, &from.namespace_selector, namespace_labels) {
            (Some(namespace), None, _) => namespace == reference.from_namespace,
            (None, Some(selector), Some(labels)) => selects(selector, labels),
            // `None` also stands for labels that were not looked up, so a flawed grant is named without them.
            (None, Some(_), None) if flaw.is_some() => true,
            (None, Some(_), None) => {
                labels_unknown = true;
                false
            }
            // Both or neither.
            _ => false,
        };
        match flaw {
            None if is_listed => return Ok(()),
            Some(flaw) if is_listed => {
                flawed.push((grant.metadata.name.as_deref().unwrap_or_default(), flaw))
            }
            _ => {}
        }
    }
    let mut denied = Denied::new(reference, labels_unknown);
    if let Some((name, (part, flaw))) = flawed.into_iter().min() {
        let entry = match part {
            GrantPart::Whole => String::new(),
            entry => format!("{entry} of "),
        };
        denied.message +=
            &format!(" ({entry}GarageReferenceGrant {name} there permits nothing, because {flaw})");
    }
    Err(denied)
}

/// Whether the grant has an entry for the referenced cluster that consents to the adoption of this bucket.
pub(crate) fn covers_adoption(grant: &Grant, reference: Reference<'_>, id: &str) -> bool {
    let mut targets = grant.spec.list_sound_targets();
    targets.any(|(_, to)| names_target(to, reference) && to.permits_adoption(id))
}

/// Whether the answer of [`check`] depends on the labels of the source's namespace: a grant for it selects by label and
/// none names it. Namespaces need to be watched only then.
pub(crate) fn depends_on_labels<'a>(
    reference: Reference<'_>,
    grants: impl IntoIterator<Item = &'a Grant>,
) -> bool {
    check(reference, grants, None).is_err_and(|denied| denied.labels_unknown)
}

/// Whether a grant selects namespaces by label, so that these have to be watched.
pub(crate) fn has_selector(grant: &Grant) -> bool {
    grant
        .spec
        .from
        .iter()
        .any(|from| from.namespace_selector.is_some())
}

/// An entry of `spec.from` in a grant that lists the target.
struct GrantSource<'a> {
    grant: &'a Grant,
    from: &'a GrantFrom,
    /// The flaw for which the entry does not permit this reference.
    flaw: Option<(&'a GrantPart, &'a String)>,
}

/// Sources of the right kind in grants that list the target.
fn find_sources<'a>(
    reference: Reference<'_>,
    grants: impl IntoIterator<Item = &'a Grant>,
) -> impl Iterator<Item = GrantSource<'a>> {
    grants
        .into_iter()
        .filter(move |grant| grant.metadata.namespace.as_deref() == Some(reference.to_namespace))
        .filter_map(move |grant| Some((grant, find_cover(&grant.spec, reference)?)))
        .flat_map(|(grant, cover)| {
            grant.spec.from.iter().enumerate().map(move |(index, from)| {
                let parts = [GrantPart::Whole, GrantPart::From(index), cover];
                let flaw = parts.iter().find_map(|part| grant.spec.flaws.get_key_value(part));
                GrantSource { grant, from, flaw }
            })
        })
        .filter(move |source| source.from.kind == reference.from_kind)
}

/// Returns the part of a grant that lists the target, and prefers one without a flaw.
fn find_cover(spec: &GrantSpec, reference: Reference<'_>) -> Option<GrantPart> {
    if spec.targets().is_empty() {
        return COVERED_BY_EMPTY_TO
            .contains(&reference.to_kind)
            .then_some(GrantPart::Whole);
    }
    let naming = spec
        .targets()
        .iter()
        .enumerate()
        .filter(|(_, to)| names_target(to, reference));
    naming
        .map(|(index, _)| GrantPart::To(index))
        .min_by_key(|part| spec.flaws.contains_key(part))
}

fn names_target(to: &GrantTarget, reference: Reference<'_>) -> bool {
    let is_named = |name: &str| name.is_empty() || name == reference.to_name;
    to.kind == reference.to_kind && to.name.as_deref().is_none_or(is_named)
}

/// A selector that Kubernetes would call invalid selects nothing; an empty one selects everything.
fn selects(selector: &LabelSelector, labels: &BTreeMap<String, String>) -> bool {
    let valid = selector.match_expressions.iter().flatten().all(|requirement| {
        let values = requirement.values.as_deref().unwrap_or_default();
        match requirement.operator.as_str() {
            "In" | "NotIn" => !values.is_empty(),
            _ => values.is_empty(),
        }
    });
    valid && Selector::try_from(selector.clone()).is_ok_and(|selector| selector.matches(labels))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn grant(namespace: &str, spec: Value) -> Grant {
        serde_json::from_value(json!({
            "apiVersion": "garage.rajsingh.info/v1beta1",
            "kind": "GarageReferenceGrant",
            "metadata": { "name": "g", "namespace": namespace },
            "spec": spec,
        }))
        .unwrap()
    }

    const REFERENCE: Reference<'static> = Reference {
        from_kind: "GarageBucket",
        from_namespace: "sites",
        to_kind: "GarageCluster",
        to_namespace: "storage",
        to_name: "garage",
    };

    fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs
            .iter()
            .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
            .collect()
    }

    fn allowed(spec: Value) -> bool {
        allowed_with(spec, Some(&labels(&[("team", "web")])))
    }

    fn allowed_with(spec: Value, namespace_labels: Option<&BTreeMap<String, String>>) -> bool {
        check(REFERENCE, &[grant("storage", spec)], namespace_labels).is_ok()
    }

    #[test]
    fn the_same_namespace_needs_no_grant() {
        let reference = Reference {
            to_namespace: "sites",
            ..REFERENCE
        };
        assert_eq!(check(reference, &[], None), Ok(()));
        assert!(!depends_on_labels(reference, &[]));
    }

    #[test]
    fn another_namespace_needs_a_grant_there() {
        let spec = json!({ "from": [{ "kind": "GarageBucket", "namespace": "sites" }] });
        assert!(allowed(spec.clone()));
        let denied = check(
            REFERENCE,
            &[grant("sites", spec.clone()), grant("other", spec)],
            None,
        )
        .unwrap_err();
        assert_eq!(
            denied.to_string(),
            "GarageBuckets of namespace sites may not use GarageCluster storage/garage: create a \
             GarageReferenceGrant in namespace storage with spec.from [{kind: GarageBucket, namespace: sites}] and \
             spec.to [{kind: GarageCluster, name: garage}]"
        );
    }

    #[test]
    fn kind_and_namespace_of_the_source_must_match() {
        assert!(!allowed(
            json!({ "from": [{ "kind": "GarageKey", "namespace": "sites" }] })
        ));
        assert!(!allowed(
            json!({ "from": [{ "kind": "GarageBucket", "namespace": "site" }] })
        ));
        assert!(!allowed(json!({ "from": [] })));
        assert!(allowed(json!({ "from": [
            { "kind": "GarageKey", "namespace": "other" }, { "kind": "GarageBucket", "namespace": "sites" },
        ] })));
    }

    #[test]
    fn the_target_must_be_covered() {
        let to = |to: Value| json!({ "from": [{ "kind": "GarageBucket", "namespace": "sites" }], "to": to });
        assert!(allowed(to(json!([]))));
        assert!(allowed(to(json!([{ "kind": "GarageCluster" }]))));
        assert!(allowed(to(json!([{ "kind": "GarageCluster", "name": "" }]))));
        assert!(allowed(to(
            json!([{ "kind": "GarageCluster", "name": "x" }, { "kind": "GarageCluster", "name": "garage" }])
        )));
        assert!(!allowed(to(
            json!([{ "kind": "GarageCluster", "name": "other" }])
        )));
        assert!(!allowed(to(
            json!([{ "kind": "GarageBucket", "name": "garage" }])
        )));
    }

    #[test]
    fn an_empty_list_of_targets_covers_clusters_and_buckets_but_no_keys() {
        let all = [grant(
            "storage",
            json!({ "from": [{ "kind": "GarageBucket", "namespace": "sites" }] }),
        )];
        let to = |to_kind| Reference { to_kind, ..REFERENCE };
        assert!(check(to("GarageCluster"), &all, None).is_ok());
        assert!(check(to("GarageBucket"), &all, None).is_ok());
        assert!(check(to("GarageKey"), &all, None).is_err());
    }

    #[test]
    fn selectors_match_the_labels_of_the_namespace() {
        let by =
            |selector: Value| json!({ "from": [{ "kind": "GarageBucket", "namespaceSelector": selector }] });
        let expression = |key: &str, operator: &str, values: Value| {
            by(json!({ "matchExpressions": [{ "key": key, "operator": operator, "values": values }] }))
        };
        assert!(
            allowed(by(json!({}))),
            "an empty selector selects every namespace"
        );
        assert!(allowed(by(json!({ "matchLabels": { "team": "web" } }))));
        assert!(!allowed(by(json!({ "matchLabels": { "team": "data" } }))));
        assert!(!allowed(by(
            json!({ "matchLabels": { "team": "web", "env": "prod" } })
        )));
        assert!(allowed(expression("team", "In", json!(["data", "web"]))));
        assert!(!allowed(expression("team", "NotIn", json!(["data", "web"]))));
        assert!(allowed(expression("env", "NotIn", json!(["prod"]))));
        assert!(allowed(expression("team", "Exists", json!([]))));
        assert!(allowed(expression("env", "DoesNotExist", json!([]))));
        assert!(!allowed(expression("team", "DoesNotExist", json!([]))));
    }

    #[test]
    fn what_cannot_be_understood_permits_nothing() {
        let from = |from: Value| json!({ "from": [from] });
        assert!(!allowed(from(json!({ "kind": "GarageBucket" }))), "neither");
        assert!(
            !allowed(from(
                json!({ "kind": "GarageBucket", "namespace": "sites", "namespaceSelector": {} })
            )),
            "both"
        );
        for bad in [
            json!({ "key": "team", "operator": "NotIn", "values": [] }),
            json!({ "key": "env", "operator": "NotIn" }),
            json!({ "key": "team", "operator": "Exists", "values": ["web"] }),
            json!({ "key": "team", "operator": "Like", "values": [] }),
        ] {
            let selector = json!({ "matchExpressions": [bad] });
            assert!(
                !allowed(from(
                    json!({ "kind": "GarageBucket", "namespaceSelector": selector })
                )),
                "{selector}"
            );
        }
    }

    #[test]
    fn a_field_that_is_not_understood_voids_its_part_and_the_message_names_it() {
        let from = json!({ "kind": "GarageBucket", "namespace": "sites" });
        let to = |to: Value| json!({ "from": [from], "to": [{ "kind": "GarageKey" }, to] });
        let selector =
            json!({ "kind": "GarageBucket", "namespaceSelector": { "matchLabel": { "team": "data" } } });
        for (spec, flaw) in [
            (
                json!({ "from": [from], "too": [] }),
                "spec.too is unknown (nearest known field: to)",
            ),
            (
                to(json!({ "kind": "GarageCluster", "nmae": "x" })),
                "spec.to[1].nmae is unknown (nearest known field: name)",
            ),
            (
                json!({ "from": [selector] }),
                "spec.from[0].namespaceSelector.matchLabel is unknown (nearest known field: matchLabels)",
            ),
            (
                to(json!({ "kind": "GarageCluster", "bucketScope": "Cluster", "bucketIds": [] })),
                "spec.to[1] has bucketIds",
            ),
        ] {
            let flawed = grant("storage", spec);
            for labels in [None, Some(&labels(&[]))] {
                let message = check(REFERENCE, [&flawed], labels).unwrap_err().to_string();
                assert!(
                    message.contains(&format!("g there permits nothing, because {flaw}")),
                    "{message}"
                );
            }
            let sound = grant("storage", json!({ "from": [from] }));
            assert_eq!(check(REFERENCE, [&flawed, &sound], None), Ok(()));
        }
    }

    #[test]
    fn a_void_entry_leaves_the_other_entries_and_widens_nothing() {
        let from = json!({ "kind": "GarageBucket", "namespace": "sites" });
        let stray = json!({ "kind": "GarageBucket", "namespace": "sites", "group": "g" });
        assert!(allowed(json!({ "from": [stray, from] })));
        assert!(!allowed(json!({ "from": vec![&stray; 128] })));
        let adopting = json!({ "kind": "GarageCluster", "bucketScope": "Cluster", "nmae": "other" });
        assert!(!allowed(json!({ "from": [from], "to": [adopting] })));
        let to =
            json!([adopting, { "kind": "GarageBucket", "bucketIds": ["a"] }, { "kind": "GarageCluster" }]);
        let mixed = grant("storage", json!({ "from": [from], "to": to }));
        assert_eq!(check(REFERENCE, [&mixed], None), Ok(()));
        assert!(!covers_adoption(&mixed, REFERENCE, "a"));
        let denied = check(
            Reference {
                to_kind: "GarageBucket",
                ..REFERENCE
            },
            [&mixed],
            None,
        )
        .unwrap_err();
        assert!(denied.message.contains("spec.to[1] has bucketScope or bucketIds"));
    }

    #[test]
    fn only_a_remark_in_the_spec_voids_nothing() {
        let from = json!([{ "kind": "GarageBucket", "namespace": "sites" }]);
        for (name, value, with_and_without_to) in [
            ("description", json!("for the sites"), [true, true]),
            ("ticket", json!("OPS-1"), [true, false]),
            ("name", json!("other"), [false, false]),
            ("To", json!("other"), [false, false]),
            ("targets", json!([{ "kind": "GarageKey" }]), [false, false]),
            ("enabled", json!(false), [false, false]),
        ] {
            let found = [json!([{ "kind": "GarageCluster" }]), Value::Null]
                .map(|to| allowed(json!({ "from": from, "to": to, name: value })));
            assert_eq!(found, with_and_without_to, "{name}");
        }
    }

    #[test]
    fn an_unknown_namespace_is_selected_by_nothing_and_the_message_says_so() {
        let by_label = [grant(
            "storage",
            json!({ "from": [{ "kind": "GarageBucket", "namespaceSelector": {} }] }),
        )];
        let denied = check(REFERENCE, &by_label, None).unwrap_err();
        assert!(
            denied
                .to_string()
                .contains("but the labels of namespace sites are not known"),
            "{denied}"
        );
    }

    #[test]
    fn labels_matter_only_while_a_selector_could_decide() {
        let named = grant(
            "storage",
            json!({ "from": [{ "kind": "GarageBucket", "namespace": "sites" }] }),
        );
        let by_label = grant(
            "storage",
            json!({ "from": [{ "kind": "GarageBucket", "namespaceSelector": {} }] }),
        );
        let for_keys = grant(
            "storage",
            json!({ "from": [{ "kind": "GarageKey", "namespaceSelector": {} }] }),
        );
        assert!(depends_on_labels(REFERENCE, [&by_label]));
        assert!(!depends_on_labels(REFERENCE, [&by_label, &named]));
        assert!(!depends_on_labels(REFERENCE, [&for_keys]));
        assert!(!depends_on_labels(REFERENCE, []));
    }
}
