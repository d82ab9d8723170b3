//! A gauge of website exposures by kind and reason.

use prometheus_client::encoding::EncodeLabelSet;
use reconcile_kit::{cache::Listener, metrics::Metrics};

use crate::{
    exposure::{
        ExposureKind,
        site::{
            condition::{Reason, find_condition},
            selection::Selection,
        },
    },
    facts::{
        Bucket,
        gauge::{OTHER, ObjectGauge, PENDING},
    },
};

/// Labels of the gauge.
#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct Label {
    /// `Ingress` or `HTTPRoute`.
    kind: &'static str,
    /// Reason of the condition; `Pending` if the condition is still absent, `Other` if Routewright does not define the
    /// reason.
    reason: &'static str,
}

/// Registers the gauge `exposures`.
pub fn count_exposures(metrics: &Metrics) -> Listener<Bucket> {
    let mut series = Vec::new();
    for kind in [ExposureKind::Ingress, ExposureKind::HttpRoute].map(ExposureKind::as_str) {
        let reasons = Reason::ALL.into_iter().map(Reason::as_str).chain([PENDING]);
        series.extend(reasons.map(|reason| Label { kind, reason }));
    }
    let gauge = ObjectGauge {
        name: "exposures",
        help: "Website exposures by kind and reason of their condition",
        series,
    };
    gauge.follow(metrics, find_series)
}

/// Returns the series that counts a bucket, if the bucket asks for exactly one kind and is not being deleted.
fn find_series(bucket: &Bucket) -> Option<Label> {
    let kind = (Selection::of(bucket).kind).filter(|_| bucket.metadata.deletion_timestamp.is_none())?;
    let reason = find_condition(bucket).map_or(PENDING, |live| {
        Reason::parse(&live.reason).map_or(OTHER, Reason::as_str)
    });
    Some(Label {
        kind: kind.as_str(),
        reason,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exposure::condition::CONDITION;
    use reconcile_kit::cache::Change;
    use serde_json::{Value, from_value, json};
    use std::sync::Arc;

    fn bucket(exposure: Value, reason: Option<&str>) -> Arc<Bucket> {
        let conditions: Vec<Value> = reason
            .iter()
            .map(|reason| {
                json!({"type": CONDITION, "status": "False", "reason": reason, "message": "",
                    "lastTransitionTime": "2026-01-01T00:00:00Z"})
            })
            .collect();
        Arc::new(
            from_value(json!({
                "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket",
                "metadata": {"name": "blog", "namespace": "sites"},
                "spec": {"clusterRef": {"name": "garage"}, "websiteExposure": exposure},
                "status": {"conditions": conditions},
            }))
            .unwrap(),
        )
    }

    #[test]
    fn a_bucket_is_counted_where_its_condition_is_and_nowhere_else() {
        let metrics = Metrics::new("op");
        let follow = count_exposures(&metrics);
        let counted = |kind: &str, reason: &str| {
            let series = format!("op_exposures{{kind=\"{kind}\",reason=\"{reason}\"}} ");
            let text = metrics.encode();
            let line = text
                .lines()
                .find_map(|line| line.strip_prefix(&series).map(str::to_owned));
            line.map(|value| value.parse::<i64>().unwrap())
        };
        let (ingress, route) = (
            json!({"ingress": {}}),
            json!({"gateway": {"parentRefs": [{"name": "public"}]}}),
        );
        // Every series is there from the start.
        assert_eq!(counted("HTTPRoute", "GatewayAPIUnavailable"), Some(0));

        let steps = [
            bucket(json!(null), None),
            bucket(ingress.clone(), None),
            bucket(ingress.clone(), Some("Exposed")),
            bucket(route.clone(), Some("Exposed")),
            bucket(route, Some("NotReady")),
            bucket(ingress, Some("by-another-client-42")),
        ];
        let places = [
            None,
            Some(("Ingress", "Pending")),
            Some(("Ingress", "Exposed")),
            Some(("HTTPRoute", "Exposed")),
            Some(("HTTPRoute", "NotReady")),
            Some(("Ingress", "Other")),
        ];
        let mut old = None;
        for (new, place) in steps.iter().zip(places) {
            follow(&Change::Applied {
                old: old.replace(Arc::clone(new)),
                new: Arc::clone(new),
            });
            let all: i64 = metrics
                .encode()
                .lines()
                .filter(|line| line.starts_with("op_exposures{"))
                .map(|line| line.rsplit(' ').next().unwrap().parse::<i64>().unwrap())
                .sum();
            assert_eq!(all, i64::from(place.is_some()));
            if let Some((kind, reason)) = place {
                assert_eq!(counted(kind, reason), Some(1), "{kind} {reason}");
            }
        }
        follow(&Change::Deleted { old: old.unwrap() });
        assert_eq!(counted("Ingress", "Other"), Some(0));
        follow(&Change::Stopped);
        assert_eq!(counted("Ingress", "Other"), None);
    }
}
