//! Resolves the redirects of a website. Each kind of redirect is an HTTPRoute beside the website's own,
//! because the rules of one route hold for all its hostnames and listeners.

use super::settings::resolve_parent_list;
use crate::{
    exposure::site::{
        blocked::{Blocked, blame_bucket},
        names::MAX_NAME,
        resolved::{Parent, Redirect, Resolved, RouteSettings},
    },
    facts::Bucket,
};

/// Ends the name of the route that redirects other hostnames.
pub const HOSTS_SUFFIX: &str = "-hosts";
/// Ends the name of the route that redirects plain HTTP.
pub const HTTPS_SUFFIX: &str = "-https";
/// Ends the name of the route that tries a change before the website gets it.
pub const PROBE_SUFFIX: &str = "-probe";

const STATUS_CODES: [i32; 5] = [301, 302, 303, 307, 308];
const HTTPS_FIELD: &str = "spec.websiteExposure.gateway.httpsRedirect";

/// Lists the redirects to a website whose URL has this scheme and port.
pub(crate) fn resolve_redirects(
    bucket: &Bucket,
    resolved: &Resolved,
    settings: &RouteSettings,
    is_https: bool,
    port: Option<u16>,
) -> Result<Vec<Redirect>, Blocked> {
    let (additions, mut redirects) = (bucket.extra.additions(), Vec::new());
    let main = resolved.hostnames.first().map_or("", String::as_str);
    let plain = resolve_plain_parents(bucket, &settings.parents)?;
    let status_code = resolve_status_code(bucket)?;
    if !additions.redirect_hostnames.is_empty() {
        redirects.push(Redirect {
            name: [&resolved.name, HOSTS_SUFFIX].concat(),
            hostnames: additions.redirect_hostnames.clone(),
            // A redirect that keeps the scheme must stay on the listeners that serve its target.
            parents: if is_https {
                list_whole_parents(settings.parents.iter().chain(&plain))
            } else {
                settings.parents.clone()
            },
            to_hostname: Some(main.to_owned()),
            is_to_https: is_https,
            to_port: port,
            status_code,
        });
    }
    if !plain.is_empty() {
        redirects.push(Redirect {
            name: [&resolved.name, HTTPS_SUFFIX].concat(),
            hostnames: resolved.hostnames.clone(),
            parents: plain,
            to_hostname: None,
            is_to_https: true,
            to_port: port,
            status_code,
        });
    }
    if let Some(long) = redirects.iter().find(|redirect| redirect.name.len() > MAX_NAME) {
        let reason = format!(
            "makes the name {}, longer than {MAX_NAME} characters: use a shorter one",
            long.name
        );
        return Err(blame_bucket(bucket, "metadata.name", reason));
    }
    Ok(redirects)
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
