//! Reads which exposure a bucket asks for, and whether the bucket is set aside. Looks at no other object.

use std::collections::BTreeMap;

use kube::ResourceExt as _;
use routewright_crds::{
    BackendReference, GarageBucket, GatewayExposure, IngressExposure, RECONCILE_ANNOTATION, RECONCILE_PAUSED,
};

use super::blocked::{Blocked, blame_bucket};
use crate::{exposure::ExposureKind, facts::reference::non_empty};

/// The exposure that a bucket asks for.
pub struct Selection<'a> {
    /// The kind, if the spec names exactly one; also for a bucket that is set aside.
    pub(crate) kind: Option<ExposureKind>,
    /// The exposure to resolve, or the reason why the bucket has none.
    pub(crate) wanted: Result<WantedExposure<'a>, Blocked>,
}

/// A `spec.websiteExposure` with exactly one kind.
pub(crate) struct WantedExposure<'a> {
    pub via: WantedVia<'a>,
    pub hostnames: &'a [String],
    pub backend: Option<&'a BackendReference>,
    pub labels: &'a Option<BTreeMap<String, String>>,
    pub annotations: &'a Option<BTreeMap<String, String>>,
}

#[derive(Clone, Copy)]
pub(crate) enum WantedVia<'a> {
    Ingress(&'a IngressExposure),
    Gateway(&'a GatewayExposure),
}

impl WantedVia<'_> {
    pub(crate) fn kind(self) -> ExposureKind {
        match self {
            Self::Ingress(_) => ExposureKind::Ingress,
            Self::Gateway(_) => ExposureKind::HttpRoute,
        }
    }
}

impl<'a> Selection<'a> {
    /// Reads the bucket without allocating.
    pub fn of(bucket: &'a GarageBucket) -> Self {
        let wanted = read_spec(bucket);
        Self {
            kind: wanted.as_ref().ok().map(|wanted| wanted.via.kind()),
            wanted: find_set_aside(bucket).map_or(wanted, Err),
        }
    }

    /// Returns the kind whose controller writes the bucket's condition and status.
    pub fn reporter(&self) -> ExposureKind {
        self.kind.unwrap_or(ExposureKind::Ingress)
    }
}

fn read_spec(bucket: &GarageBucket) -> Result<WantedExposure<'_>, Blocked> {
    let exposure = bucket.spec.website_exposure.as_ref().ok_or(Blocked::Unset)?;
    let (via, labels, annotations) = match (&exposure.ingress, &exposure.gateway) {
        (Some(ingress), None) => (WantedVia::Ingress(ingress), &ingress.labels, &ingress.annotations),
        (None, Some(gateway)) => (WantedVia::Gateway(gateway), &gateway.labels, &gateway.annotations),
        // Admission refuses these two; an older schema does not.
        (Some(_), Some(_)) => return Err(Blocked::Ambiguous { both: true }),
        (None, None) => return Err(Blocked::Ambiguous { both: false }),
    };
    Ok(WantedExposure {
        via,
        hostnames: exposure.hostnames.as_deref().unwrap_or_default(),
        backend: exposure.backend_ref.as_deref(),
        labels,
        annotations,
    })
}

/// Why the spec does not count, if so: the bucket has no bucket in Garage yet, is paused, or is being deleted.
fn find_set_aside(bucket: &GarageBucket) -> Option<Blocked> {
    let status = bucket.status.as_ref();
    if status.and_then(|status| non_empty(&status.bucket_id)).is_none() {
        return Some(Blocked::NoBucket);
    }
    // A bucket that was never exposed has nothing to pause, and gets no condition.
    let exposed_before = status.is_some_and(|status| status.website_exposure.is_some());
    let concerned = bucket.spec.website_exposure.is_some() || exposed_before;
    let annotation = bucket.annotations().get(RECONCILE_ANNOTATION);
    if annotation.is_some_and(|value| value == RECONCILE_PAUSED) && concerned {
        return Some(Blocked::Paused);
    }
    bucket.metadata.deletion_timestamp.as_ref()?;
    if bucket.finalizers().iter().any(|name| name == "orphan") {
        return Some(Blocked::Orphaning);
    }
    Some(Blocked::Deleting)
}

/// Blames a field below `ingress` or `gateway`.
pub(crate) fn blame_section(
    bucket: &GarageBucket,
    via: WantedVia<'_>,
    part: &str,
    reason: String,
) -> Blocked {
    let section = match via {
        WantedVia::Ingress(_) => "ingress",
        WantedVia::Gateway(_) => "gateway",
    };
    blame_bucket(bucket, &format!("spec.websiteExposure.{section}.{part}"), reason)
}
