//! The annotation in which a policy keeps its last valid spec. Tyk holds a policy in the files of its Pods, so a refused edit
//! would otherwise leave nothing to give to a new Pod. The annotation is checked like a spec: any user may have written it.

use std::borrow::Cow;

use kube::ResourceExt as _;
use routewright_crds::{SecurityPolicy, tyk_access::SecurityPolicySpec};
use serde::{Deserialize, Serialize};

use super::policy::check_policy;
use crate::installation::markers::qualify_name;

/// A date further ahead than this many milliseconds is not from the clock of an operator.
const MAX_LEAD: i64 = 60_000;

/// Returns the name of the annotation of an installation.
pub fn name_annotation(controller: &str) -> Cow<'static, str> {
    qualify_name("routewright.dev/tyk-policy", controller)
}

/// The content of the annotation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LastValid {
    /// The name of the policy, so that a copy of its manifest inherits nothing.
    name: String,
    /// When the rate last changed, in milliseconds since 1970.
    pub rate_changed_at: i64,
    spec: SecurityPolicySpec,
}

impl LastValid {
    fn of(policy: &SecurityPolicy, controller: &str) -> Option<Self> {
        let text = policy.annotations().get(&*name_annotation(controller))?;
        let found: Self = serde_json::from_str(text).ok()?;
        (found.name == policy.name_any()).then_some(found)
    }

    /// Describes a valid policy at the time `now`. The date stays while the rate does, and rises otherwise.
    pub fn renew(policy: &SecurityPolicy, controller: &str, now: i64) -> Self {
        let mut spec = policy.spec.clone();
        for entry in spec.access_rights_array.iter_mut().flatten() {
            (entry.namespace, entry.versions) = (None, None);
        }
        let earlier = Self::of(policy, controller).filter(|old| old.rate_changed_at <= now + MAX_LEAD);
        let rate_changed_at = match earlier {
            Some(old) if (old.spec.rate, old.spec.per) == (spec.rate, spec.per) => old.rate_changed_at,
            Some(old) => now.max(old.rate_changed_at + 1),
            None => now,
        };
        Self {
            name: policy.name_any(),
            rate_changed_at,
            spec,
        }
    }

    /// Returns the annotation's value.
    pub fn format(&self) -> Option<String> {
        serde_json::to_string(self).ok()
    }
}

/// Returns the policy as Tyk is to have it: with its own spec, or else with the last valid one. `None` without either.
pub fn find_valid<'a>(policy: &'a SecurityPolicy, controller: &str) -> Option<Cow<'a, SecurityPolicy>> {
    if check_policy(policy).is_empty() {
        return Some(Cow::Borrowed(policy));
    }
    let mut earlier = policy.clone();
    earlier.spec = LastValid::of(policy, controller)?.spec;
    check_policy(&earlier).is_empty().then_some(Cow::Owned(earlier))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::CONTROLLER_NAME;

    const NOW: i64 = 1_800_000_000_000;

    fn build(name: &str, spec: Value, stored: Option<String>) -> SecurityPolicy {
        let annotations = stored.map(|text| json!({"routewright.dev/tyk-policy": text}));
        let metadata = json!({"namespace": "shop", "name": name, "annotations": annotations});
        serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap()
    }

    fn store(spec: Value, at: i64) -> Option<String> {
        LastValid::renew(&build("gold", spec, None), CONTROLLER_NAME, at).format()
    }

    #[test]
    fn the_date_rises_with_the_rate_alone_even_if_the_clock_does_not() {
        for (stored_at, spec, wanted) in [
            (NOW - 5, json!({"rate": 5, "per": 1, "quota_max": 9}), NOW - 5),
            (NOW - 5, json!({"rate": 5, "per": 2}), NOW),
            (NOW + 5, json!({"rate": 4, "per": 1}), NOW + 6),
            (i64::MAX, json!({"rate": 5, "per": 1}), NOW),
        ] {
            let policy = build("gold", spec, store(json!({"rate": 5, "per": 1}), stored_at));
            assert_eq!(
                LastValid::renew(&policy, CONTROLLER_NAME, NOW).rate_changed_at,
                wanted
            );
        }
    }

    #[test]
    fn a_refused_spec_gives_way_only_to_a_valid_one_of_the_same_policy() {
        let valid = store(json!({"rate": 5, "per": 1}), NOW);
        let forged = store(
            json!({"rate": 5, "per": 1, "meta_data": {"a": "$secret_env.a"}}),
            NOW,
        );
        for (name, stored, wanted) in [
            ("gold", valid.clone(), Some(5)),
            ("copy", valid, None),
            ("gold", forged, None),
            ("gold", Some("{".to_owned()), None),
        ] {
            let policy = build(name, json!({"rate": 7}), stored);
            assert_eq!(
                find_valid(&policy, CONTROLLER_NAME).and_then(|found| found.spec.rate),
                wanted
            );
        }
    }
}
