//! Label selectors on Namespaces and Gateways.

use std::collections::BTreeMap;

use crate::{
    model::engine::view::View,
    objects::gateway::{AllowedNamespaces, LabelSelector},
};

/// Whether labels satisfy a selector. An operator that is not known satisfies nothing.
pub(in crate::model) fn matches(selector: &LabelSelector, labels: &BTreeMap<String, String>) -> bool {
    selector
        .labels
        .iter()
        .all(|(key, value)| labels.get(key) == Some(value))
        && selector.expressions.iter().all(|(key, operator, values)| {
            let value = labels.get(key);
            match operator.as_str() {
                "In" => value.is_some_and(|value| values.contains(value)),
                "NotIn" => value.is_none_or(|value| !values.contains(value)),
                "Exists" => value.is_some(),
                "DoesNotExist" => value.is_none(),
                _ => false,
            }
        })
}

/// Whether the labels of a Namespace satisfy a selector.
pub(in crate::model) fn matches_namespace(
    view: &View<'_>,
    selector: &LabelSelector,
    namespace: &str,
) -> bool {
    match view.namespace(namespace) {
        Some(found) => matches(selector, &found.labels),
        // Every Namespace has this label, even one that is not seen yet or not among the manifests.
        None => {
            let name = ("kubernetes.io/metadata.name".to_owned(), namespace.to_owned());
            matches(selector, &BTreeMap::from([name]))
        }
    }
}

/// Whether `allowedRoutes` or `allowedListeners` of an object in namespace `own` admits a namespace.
pub(in crate::model) fn admits(
    view: &View<'_>,
    allowed: &AllowedNamespaces,
    own: &str,
    namespace: &str,
) -> bool {
    match allowed {
        AllowedNamespaces::Same => namespace == own,
        AllowedNamespaces::All => true,
        AllowedNamespaces::Selector(selector) => matches_namespace(view, selector, namespace),
        AllowedNamespaces::Unknown(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_four_operators() {
        let labels = BTreeMap::from([("team".to_owned(), "red".to_owned())]);
        for (key, operator, values, yes) in [
            ("team", "In", vec!["red", "blue"], true),
            ("team", "In", vec!["blue"], false),
            ("zone", "In", vec!["red"], false),
            ("team", "NotIn", vec!["blue"], true),
            ("team", "NotIn", vec!["red"], false),
            ("zone", "NotIn", vec!["red"], true),
            ("team", "Exists", vec![], true),
            ("zone", "Exists", vec![], false),
            ("zone", "DoesNotExist", vec![], true),
            ("team", "DoesNotExist", vec![], false),
            ("team", "Near", vec!["red"], false),
        ] {
            let selector = LabelSelector {
                expressions: vec![(
                    key.to_owned(),
                    operator.to_owned(),
                    values.into_iter().map(str::to_owned).collect(),
                )],
                ..LabelSelector::default()
            };
            assert_eq!(matches(&selector, &labels), yes, "{selector:?}");
        }
        assert!(matches(&LabelSelector::default(), &labels));
        let red = LabelSelector {
            labels: labels.clone(),
            ..LabelSelector::default()
        };
        assert!(matches(&red, &labels));
        assert!(!matches(&red, &BTreeMap::new()));
    }
}
