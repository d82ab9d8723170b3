//! Resolves the public URL of a website, and checks the hostnames that redirect to it. Pure.

use super::validate::{blame_hostname_list, describe_disallowed};
use crate::{
    exposure::{
        httproute::redirects::resolve_redirects,
        site::{
            blocked::{Blocked, blame_bucket},
            hostname,
            resolved::{Parent, Resolved, Via},
        },
    },
    facts::{Bucket, cluster::port_number, guards::Guards, hostname_labels::NamespaceLimit},
};

const HOSTS_FIELD: &str = "spec.websiteExposure.redirectHostnames";

/// Adds the URL and the redirects to an exposure that is otherwise complete.
pub(crate) fn add_redirects(
    mut resolved: Resolved,
    bucket: &Bucket,
    guards: &Guards,
    limit: &NamespaceLimit,
) -> Result<Resolved, Blocked> {
    let additions = bucket.extra.additions();
    let is_https = match (additions.scheme.as_deref(), &resolved.via) {
        _ if additions.https_redirect.is_some() => true,
        (Some(scheme), _) => scheme == "https",
        (None, Via::Ingress(settings)) => settings.tls_secret.is_some(),
        (None, Via::HttpRoute(settings)) => settings.parents.iter().any(Parent::suggests_https),
    };
    let port = additions
        .https_redirect
        .as_ref()
        .and_then(|redirect| redirect.port);
    let port = port.and_then(port_number).filter(|port| *port != 443);
    let main = resolved.hostnames.first().map_or("", String::as_str);
    resolved.url = [if is_https { "https://" } else { "http://" }, main].concat();
    resolved.url.extend(port.map(|port| format!(":{port}")));
    check_hostnames(&resolved, bucket, guards, limit)?;
    if let Via::HttpRoute(settings) = &resolved.via {
        resolved.redirects = resolve_redirects(bucket, &resolved, settings, is_https, port)?;
    }
    Ok(resolved)
}

fn check_hostnames(
    resolved: &Resolved,
    bucket: &Bucket,
    guards: &Guards,
    limit: &NamespaceLimit,
) -> Result<(), Blocked> {
    let listed = &bucket.extra.additions().redirect_hostnames;
    if !listed.is_empty() && matches!(resolved.via, Via::Ingress(_)) {
        let reason = "is not possible with an Ingress, which has no standard way to redirect: remove the field, or use \
                      spec.websiteExposure.gateway";
        return Err(blame_bucket(bucket, HOSTS_FIELD, reason.to_owned()));
    }
    hostname::check_list(listed)
        .map_err(|problem| blame_hostname_list(bucket, HOSTS_FIELD, listed, &problem))?;
    for (index, host) in listed.iter().enumerate() {
        let refusal = if resolved.hostnames.contains(host) {
            Some(format!(
                "{host:?} serves the website itself: list it in only one of hostnames and redirectHostnames"
            ))
        } else if guards.allows_hostname(host) {
            limit.find_refusal(&resolved.namespace, host)
        } else {
            Some(describe_disallowed(host, guards))
        };
        if let Some(reason) = refusal {
            return Err(blame_bucket(bucket, &format!("{HOSTS_FIELD}[{index}]"), reason));
        }
    }
    Ok(())
}
