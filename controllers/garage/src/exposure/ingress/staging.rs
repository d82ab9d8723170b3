//! Leaves a served Ingress as it is while its spec names an IngressClass, a Service or a port that does not exist. Pure.

use super::{
    class::{ClassState, IngressClasses},
    live::LiveIngress,
};
use crate::{
    exposure::site::{
        blocked::{Blocked, blame_bucket},
        resolved::{Backend, IngressSettings},
    },
    facts::Bucket,
};

/// Fails if the wanted class would take a served Ingress from its controller.
pub(crate) fn check_class_kept(
    bucket: &Bucket,
    live: &LiveIngress,
    settings: &IngressSettings,
    classes: &IngressClasses,
) -> Result<(), Blocked> {
    let ClassState::Missing(wanted) = ClassState::of(None, settings.class.as_deref(), classes) else {
        return Ok(());
    };
    let proven = bucket.extra.additions().proven_class.as_ref();
    let is_served = ClassState::of(Some(live), None, classes) == ClassState::Fine
        || proven.is_some_and(|proven| *proven != wanted);
    if !is_served {
        return Ok(());
    }
    let reason = format!(
        "is {wanted}, and there is no such IngressClass: correct the name, or install its controller"
    );
    Err(blame_bucket(
        bucket,
        "spec.websiteExposure.ingress.ingressClassName",
        reason,
    ))
}

/// Fails if the wanted backend is a `dead_end`, and that of the live Ingress `works`.
pub(crate) fn check_backend_kept(
    bucket: &Bucket,
    live: &LiveIngress,
    dead_end: Option<&str>,
    works: impl Fn(&Backend) -> bool,
) -> Result<(), Blocked> {
    if let Some(dead_end) = dead_end
        && live.backend.as_ref().is_some_and(works)
    {
        let reason = format!("leads nowhere, because {dead_end}");
        return Err(blame_bucket(bucket, "spec.websiteExposure", reason));
    }
    Ok(())
}
