//! The hostnames that the labels of a Namespace allow its buckets. The limits of the whole installation live in `guards`.

use std::collections::BTreeMap;

use super::guards::is_at_or_below;
use crate::phrases::NOT_ALLOWED;

/// A label `<prefix><suffix>: "true"` allows the suffix and every name below it.
const LABEL_PREFIX: &str = "hostnames.routewright.dev/";

/// The limit of one namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NamespaceLimit {
    /// `--require-hostname-labels` is off.
    Unlimited,
    /// Only these suffixes are allowed. An empty list allows no hostname.
    Suffixes(Vec<String>),
    /// The operator cannot read the Namespace, so no hostname is allowed.
    Unreadable,
}

impl NamespaceLimit {
    /// Reads the labels of a Namespace.
    pub fn from_labels(labels: &BTreeMap<String, String>) -> Self {
        let enabled = labels.iter().filter(|(_, value)| *value == "true");
        let suffixes = enabled.filter_map(|(key, _)| key.strip_prefix(LABEL_PREFIX));
        Self::Suffixes(suffixes.map(str::to_ascii_lowercase).collect())
    }

    /// Returns cause and remedy if the buckets of `namespace` may not use `host`.
    pub(crate) fn find_refusal(&self, namespace: &str, host: &str) -> Option<String> {
        let ask = format!(
            "ask an administrator for the label {LABEL_PREFIX}<domain>=true on Namespace {namespace}"
        );
        let remedy = match self {
            Self::Unlimited => return None,
            Self::Suffixes(suffixes) if is_at_or_below(host, suffixes) => return None,
            Self::Suffixes(suffixes) if suffixes.is_empty() => ask,
            Self::Suffixes(suffixes) => format!("use {} or a name below, or {ask}", suffixes.join(" or ")),
            Self::Unreadable => {
                return Some(format!(
                    "{host:?} cannot be checked, because the operator may not read Namespace {namespace}: \
                     --require-hostname-labels needs the right to list and watch namespaces"
                ));
            }
        };
        Some(format!("{host:?} {NOT_ALLOWED}: {remedy}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_true_label_with_the_prefix_allows_its_suffix() {
        let labels = [
            ("hostnames.routewright.dev/Shop.example.com", "true"),
            ("hostnames.routewright.dev/off.test", "false"),
            ("hostnames.routewright.dev/empty.test", ""),
            ("other.dev/bank.test", "true"),
        ];
        let limit =
            NamespaceLimit::from_labels(&labels.map(|(key, value)| (key.into(), value.into())).into());
        for (host, is_allowed) in [
            ("shop.example.com", true),
            ("WWW.shop.example.com", true),
            ("myshop.example.com", false),
            ("example.com", false),
            ("off.test", false),
            ("empty.test", false),
            ("bank.test", false),
        ] {
            assert_eq!(limit.find_refusal("shop", host).is_none(), is_allowed, "{host}");
        }
    }
}
