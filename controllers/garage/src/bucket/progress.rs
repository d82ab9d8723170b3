//! Decides when a bucket gets `status.observedGeneration`. Pure. Two controllers report on a bucket, and kstatus takes it for
//! ready as soon as that field is current. So a ready bucket gets the field only after the verdict on its exposure.

use reconcile_kit::{
    ConditionStatus, Object as _, Report,
    status::{condition::find, progress::is_observed},
};

use super::plan::READY;
use crate::facts::{Bucket, bucket::EXPOSED};

fn has_current(bucket: &Bucket, type_: &str) -> bool {
    find(bucket.conditions(), type_).is_some_and(|one| one.observed_generation == bucket.metadata.generation)
}

fn awaits_exposure(bucket: &Bucket) -> bool {
    bucket.spec.website_exposure.is_some() && !has_current(bucket, EXPOSED)
}

/// Adds `status.observedGeneration` to a report, unless the bucket would look ready too early.
pub(super) fn add_generation(report: Report, bucket: &Bucket) -> Report {
    let is_ready = report
        .conditions
        .iter()
        .all(|one| one.status == ConditionStatus::True);
    if is_ready && awaits_exposure(bucket) {
        report
    } else {
        report.observing(&bucket.metadata)
    }
}

/// Whether the verdict on the exposure has arrived, for which the last report has withheld the field.
pub(crate) fn is_generation_due(old: &Bucket, new: &Bucket) -> bool {
    awaits_exposure(old) && !awaits_exposure(new) && has_current(new, READY) && !is_observed(new)
}

#[cfg(test)]
mod tests {
    use reconcile_kit::{Condition, Outcome};
    use serde_json::{Value, json};

    use super::*;

    /// A website at generation 2, with each condition at the given generation.
    fn build_site(ready: i64, exposed: i64) -> Bucket {
        let condition = |type_: &str, generation: i64| -> Value {
            json!({"type": type_, "status": "True", "reason": type_, "message": "", "observedGeneration": generation,
                "lastTransitionTime": "2026-01-01T00:00:00Z"})
        };
        serde_json::from_value(json!({
            "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket", "metadata": {"name": "blog", "generation": 2},
            "spec": {"clusterRef": {"name": "garage"}, "websiteExposure": {"ingress": {}}},
            "status": {"observedGeneration": 1, "conditions": [condition(READY, ready), condition(EXPOSED, exposed)]},
        }))
        .unwrap()
    }

    #[test]
    fn a_ready_website_gets_its_generation_only_after_the_verdict_on_its_exposure() {
        for (is_ready, exposed, has_field) in [(true, 1, false), (true, 2, true), (false, 1, true)] {
            let report = Report::new(Outcome::Done).condition(Condition::new(READY, is_ready, "Any", ""));
            let report = add_generation(report, &build_site(1, exposed));
            assert_eq!(!report.fields.is_empty(), has_field, "{is_ready} {exposed}");
        }
        // That verdict triggers a reconcile only if the bucket's own report came first.
        assert!(is_generation_due(&build_site(2, 1), &build_site(2, 2)));
        assert!(!is_generation_due(&build_site(1, 1), &build_site(1, 2)));
    }
}
