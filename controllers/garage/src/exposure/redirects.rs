//! Resolves the redirects of a website and its public URL. Each kind of redirect is an HTTPRoute beside the website's own,
//! because the rules of one route hold for all its hostnames and listeners.

use super::{
    blocked::{Blocked, blame_bucket},
    hostname,
    names::MAX_NAME,
    resolved::{Parent, Redirect, Resolved, Via},
    validate::{blame_hostname_list, describe_disallowed, resolve_parent_list},
};
use crate::facts::{Bucket, cluster::port_number, guards::Guards, hostname_labels::NamespaceLimit};

/// Ends the name of the route that redirects other hostnames.
pub const HOSTS_SUFFIX: &str = "-hosts";
/// Ends the name of the route that redirects plain HTTP.
pub const HTTPS_SUFFIX: &str = "-https";
/// Ends the name of the route that tries a change before the website gets it.
pub const PROBE_SUFFIX: &str = "-probe";

const STATUS_CODES: [i32; 5] = [301, 302, 303, 307, 308];
const HOSTS_FIELD: &str = "spec.websiteExposure.redirectHostnames";
const HTTPS_FIELD: &str = "spec.websiteExposure.gateway.httpsRedirect";

/// Adds the URL and the redirects to an exposure that is otherwise complete.
pub(super) fn add_redirects(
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
    let Via::HttpRoute(settings) = &resolved.via else {
        return Ok(resolved);
    };
    let plain = resolve_plain_parents(bucket, &settings.parents)?;
    let status_code = resolve_status_code(bucket)?;
    if !additions.redirect_hostnames.is_empty() {
        resolved.redirects.push(Redirect {
            name: [&resolved.name, HOSTS_SUFFIX].concat(),
            hostnames: additions.redirect_hostnames.clone(),
            // A redirect that keeps the scheme must stay on the listeners that serve its target.
            parents: match is_https {
                true => list_whole_parents(settings.parents.iter().chain(&plain)),
                false => settings.parents.clone(),
            },
            to_hostname: Some(main.to_owned()),
            is_to_https: is_https,
            to_port: port,
            status_code,
        });
    }
    if !plain.is_empty() {
        resolved.redirects.push(Redirect {
            name: [&resolved.name, HTTPS_SUFFIX].concat(),
            hostnames: resolved.hostnames.clone(),
            parents: plain,
            to_hostname: None,
            is_to_https: true,
            to_port: port,
            status_code,
        });
    }
    if let Some(long) = resolved
        .redirects
        .iter()
        .find(|redirect| redirect.name.len() > MAX_NAME)
    {
        let reason = format!(
            "makes the name {}, longer than {MAX_NAME} characters: use a shorter one",
            long.name
        );
        return Err(blame_bucket(bucket, "metadata.name", reason));
    }
    Ok(resolved)
}

fn resolve_status_code(bucket: &Bucket) -> Result<i32, Blocked> {
    let code = bucket.extra.additions().redirect_status_code.unwrap_or(301);
    if STATUS_CODES.contains(&code) {
        return Ok(code);
    }
    let reason = format!("is {code}: write 301, 302, 303, 307 or 308");
    Err(blame_bucket(
        bucket,
        "spec.websiteExposure.redirectStatusCode",
        reason,
    ))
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

/// Returns the listeners for plain HTTP. The website must not attach to one of them, or either route could win there.
fn resolve_plain_parents(bucket: &Bucket, secure: &[Parent]) -> Result<Vec<Parent>, Blocked> {
    let Some(redirect) = &bucket.extra.additions().https_redirect else {
        return Ok(Vec::new());
    };
    if bucket.extra.additions().scheme.as_deref() == Some("http") {
        let reason = "is http, but gateway.httpsRedirect leads to HTTPS: remove one of them";
        return Err(blame_bucket(
            bucket,
            "spec.websiteExposure.scheme",
            reason.to_owned(),
        ));
    }
    let field = format!("{HTTPS_FIELD}.parentRefs");
    let plain = resolve_parent_list(bucket, &field, &redirect.parent_refs)?;
    for (index, parent) in plain.iter().enumerate() {
        if parent.suggests_https() {
            let reason = format!(
                "is {parent}, where HTTPS would redirect to itself: name the HTTP listener here, by its port if its name says https"
            );
            return Err(blame_bucket(bucket, &format!("{field}[{index}]"), reason));
        }
        if !secure.iter().all(|other| other.is_apart_from(parent)) {
            let reason = format!(
                "may share listeners of {} with gateway.parentRefs: name the HTTP listener here and the HTTPS listeners \
                 there, both by sectionName or both by port",
                parent.to_whole()
            );
            return Err(blame_bucket(bucket, &format!("{field}[{index}]"), reason));
        }
    }
    Ok(plain)
}

/// Lists each parent once, without its listener. Another hostname often has an HTTPS listener of its own.
fn list_whole_parents<'a>(parents: impl Iterator<Item = &'a Parent>) -> Vec<Parent> {
    let mut wholes = Vec::new();
    for whole in parents.map(Parent::to_whole) {
        if !wholes.contains(&whole) {
            wholes.push(whole);
        }
    }
    wholes
}
