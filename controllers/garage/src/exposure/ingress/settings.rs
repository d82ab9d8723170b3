//! Checks and resolves `spec.websiteExposure.ingress`. Pure.

use routewright_crds::{GarageBucket, IngressExposure};

use super::live::CLASS_ANNOTATION;
use crate::{
    exposure::site::{
        blocked::{Blocked, blame_bucket},
        hostname::Hostnames,
        names::is_subdomain,
        resolved::IngressSettings,
        selection::{WantedVia, blame_section},
    },
    facts::reference::non_empty,
};

/// Checks the names in the settings of an Ingress.
pub(crate) fn check_ingress_names(bucket: &GarageBucket, ingress: &IngressExposure) -> Result<(), Blocked> {
    let invalid = |part, reason| Err(blame_section(bucket, WantedVia::Ingress(ingress), part, reason));
    for (part, name) in [
        ("ingressClassName", &ingress.ingress_class_name),
        ("tlsSecretName", &ingress.tls_secret_name),
    ] {
        if let Some(name) = non_empty(name).filter(|name| !is_subdomain(name)) {
            let reason = format!("{name:?} is no name: use lower-case letters, digits, '-' and '.'");
            return invalid(part, reason);
        }
    }
    let annotated = ingress
        .annotations
        .as_ref()
        .and_then(|all| all.get(CLASS_ANNOTATION));
    if let (Some(annotated), Some(class)) = (annotated, non_empty(&ingress.ingress_class_name))
        && annotated != class
    {
        let reason =
            format!("{CLASS_ANNOTATION} is {annotated}, and ingressClassName is {class}: remove one of them");
        return invalid("annotations", reason);
    }
    Ok(())
}

pub(crate) fn resolve_ingress(
    bucket: &GarageBucket,
    ingress: &IngressExposure,
    hostnames: &Hostnames,
    alias: &str,
) -> Result<IngressSettings, Blocked> {
    if let Some((index, host)) = hostnames.first_to_rewrite() {
        return Err(blame_unresolved_host(bucket, hostnames, index, host, alias));
    }
    Ok(IngressSettings {
        class: non_empty(&ingress.ingress_class_name).map(str::to_owned),
        tls_secret: non_empty(&ingress.tls_secret_name).map(str::to_owned),
    })
}

/// An Ingress cannot rewrite the Host, so a hostname that Garage would resolve to something else is refused.
fn blame_unresolved_host(
    bucket: &GarageBucket,
    hostnames: &Hostnames,
    index: usize,
    host: &str,
    alias: &str,
) -> Blocked {
    let alternatives = match &hostnames.canonical {
        // A bare alias with dots may be a name under the root domain, which Garage resolves to something else.
        Some(canonical) if !alias.contains('.') => format!("{canonical} or {alias}"),
        Some(canonical) => canonical.clone(),
        None => alias.to_owned(),
    };
    blame_bucket(
        bucket,
        &format!("spec.websiteExposure.hostnames[{index}]"),
        format!(
            "{host:?} is not resolved to this bucket by Garage, and an Ingress cannot rewrite it: use {alternatives}, \
             or spec.websiteExposure.gateway, or make the hostname the bucket's spec.globalAlias"
        ),
    )
}
