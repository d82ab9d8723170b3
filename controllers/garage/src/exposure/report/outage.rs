//! Judges the live children of a website while its GarageCluster is away, and nothing can be resolved. Pure.

use reconcile_kit::{ChildState, Children, Object as _, StatusField};

use super::{
    blocked::{choose_retry, reports_kept_child},
    fault::FaultKind,
    findings::Findings,
    served::{Expected, JudgedChild, judge_site},
};
use crate::{
    exposure::{
        decide::fate::{Blockage, Surroundings},
        httproute::{
            live::LiveRoute,
            redirects::{HOSTS_SUFFIX, HTTPS_SUFFIX},
        },
        observe::{live_child::LiveChild, live_site::LiveSite},
        site::{
            condition::{FIELD, Reason, find_condition},
            resolved::Parent,
        },
    },
    facts::Bucket,
};

/// Returns the findings if the children have a fault or have lost one. Otherwise the block alone is reported.
pub(super) fn judge_outage(
    bucket: &Bucket,
    site: &LiveSite,
    blockage: &Blockage,
    children: &Children,
) -> Option<Findings> {
    let (around, last) = (blockage.outage.as_ref()?, find_condition(bucket)?);
    if !site.is_recorded || site.check_visible().is_err() {
        return None;
    }
    let is_spec_seen = last.observed_generation == bucket.metadata.generation;
    let mut findings = match find_whole_child(bucket, site, children, is_spec_seen) {
        Ok(live) => judge_as_they_are(bucket, site, live, around),
        Err(loss) => Findings::of_fault(FaultKind::Failed.because(loss), Some(strip_block(bucket))),
    };
    // Only children that were planned from the present spec can make the website exposed.
    let is_current = is_spec_seen
        && site.probe.is_none()
        && !findings.has_failure()
        && reports_kept_child(bucket, site, children);
    if findings.faults.is_empty() && (last.reason == Reason::Exposed.as_str() || !is_current) {
        return None;
    }
    if !is_current {
        findings
            .faults
            .push(FaultKind::Outage.because(blockage.blocked.to_string()));
    }
    findings.outcome = choose_retry(&blockage.blocked);
    Some(findings)
}

/// Returns the child, or names the part of the site that is lost.
fn find_whole_child<'a>(
    bucket: &Bucket,
    site: &'a LiveSite,
    children: &Children,
    is_spec_seen: bool,
) -> Result<&'a LiveChild, String> {
    let removal = children.find(&site.kind.api(), &site.name);
    let is_removed =
        removal.is_some_and(|child| matches!(child.state, ChildState::Removed | ChildState::Absent));
    let live = match &site.child {
        Some(live) if !is_removed => live,
        _ => return Err(format!("{site} does not exist")),
    };
    if live.backend().is_none() {
        return Err(format!("{site} has no backend"));
    }
    let additions = bucket.extra.additions();
    if is_spec_seen && !additions.redirect_hostnames.is_empty() && site.hosts_redirect.is_none() {
        return Err(format!("{site}{HOSTS_SUFFIX} does not exist"));
    }
    if is_spec_seen && additions.https_redirect.is_some() && site.https_redirect.is_none() {
        return Err(format!("{site}{HTTPS_SUFFIX} does not exist"));
    }
    Ok(live)
}

/// Measures each child against its own spec.
fn judge_as_they_are(bucket: &Bucket, site: &LiveSite, live: &LiveChild, around: &Surroundings) -> Findings {
    let expected = Expected {
        bucket,
        around,
        hostnames: live.hostnames(),
        redirected: site
            .hosts_redirect
            .as_ref()
            .map(LiveChild::hostnames)
            .unwrap_or_default(),
        url: bucket.extra.public_url().unwrap_or_default(),
        class: None,
        parents: &list_parents(live),
    };
    let mut redirects = site.hosts_redirect.iter().chain(&site.https_redirect);
    let redirect = redirects
        .find_map(|route| JudgedChild::of_live(site, route).judge_side_route(Some(&list_parents(route))));
    judge_site(&JudgedChild::of_live(site, live), &expected, redirect)
}

fn list_parents(live: &LiveChild) -> Vec<Parent> {
    live.as_route().map(LiveRoute::list_parents).unwrap_or_default()
}

/// The URL stays in the status, because the Secrets of keys hold it.
fn strip_block(bucket: &Bucket) -> StatusField {
    let mut block = bucket.status_field(FIELD).unwrap_or_default();
    if let Some(fields) = block.as_object_mut() {
        fields.retain(|name, _| !["parents", "addresses"].contains(&name.as_str()));
    }
    StatusField::Set(block)
}
