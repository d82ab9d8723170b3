//! Finds the faults of the children that should serve a site, and builds `status.websiteExposure` from them. Pure.

use std::{borrow::Cow, fmt};

use reconcile_kit::{ChildState, Children, ErrorClass, Outcome, StatusField, children::state::SettledChild};
use routewright_crds::WebsiteExposureStatus;
use serde_json::json;

use super::{
    contest::describe_lost_spec,
    fault::{Fault, FaultKind},
    findings::{Findings, Statement, type_and_known_name, type_only},
};
use crate::{
    exposure::{
        ExposureKind,
        decide::fate::{Serving, Surroundings},
        httproute::{live::read_readiness, readiness::Readiness},
        ingress::class::ClassState,
        observe::{live_child::LiveChild, live_site::LiveSite},
        site::{
            condition::LONG_RETRY,
            resolved::{Parent, Via},
        },
    },
    facts::{Bucket, bucket::complete_exposure},
    phrases::{BEING_DELETED, FOREIGN_CHILD, KEEPS_DELETING},
};

/// Names the wait for a Gateway in logs and metrics.
pub(super) const PARENTS: &str = "route parents";

/// The measure for a child.
pub(super) struct Expected<'a> {
    pub bucket: &'a Bucket,
    pub around: &'a Surroundings,
    pub hostnames: &'a [String],
    /// Hostnames that only redirect.
    pub redirected: &'a [String],
    pub url: &'a str,
    /// The class of an Ingress.
    pub class: Option<&'a str>,
    /// The parents of a route.
    pub parents: &'a [Parent],
}

/// A child at the end of a reconcile. Displays as `Kind ns/name`.
pub(super) struct JudgedChild<'a> {
    site: &'a LiveSite,
    name: &'a str,
    state: &'a ChildState,
    live: Option<Cow<'a, LiveChild>>,
}

pub(super) fn judge_served(
    bucket: &Bucket,
    site: &LiveSite,
    serving: &Serving,
    children: &Children,
) -> Findings {
    let Serving { resolved, around, .. } = serving;
    let Some(child) = children.find(&site.kind.api(), &resolved.name) else {
        // A plan that wants a child always settles it.
        return Findings::new(Statement::Silent);
    };
    let (class, parents) = match &resolved.via {
        Via::Ingress(settings) => (settings.class.as_deref(), &[][..]),
        Via::HttpRoute(settings) => (None, settings.parents.as_slice()),
    };
    let expected = Expected {
        bucket,
        around,
        hostnames: &resolved.hostnames,
        redirected: resolved.redirect_hostnames(),
        url: &resolved.url,
        class,
        parents,
    };
    let mut side_routes = children.0.iter().filter(|route| route.name != resolved.name);
    let redirect = side_routes.find_map(|route| {
        let parents = resolved
            .find_redirect(&route.name)
            .map(|wanted| wanted.parents.as_slice());
        JudgedChild::of_settled(site, route).judge_side_route(parents)
    });
    let mut findings = judge_site(&JudgedChild::of_settled(site, child), &expected, redirect);
    findings
        .faults
        .extend(describe_lost_spec(resolved, children).map(|text| FaultKind::Contested.because(text)));
    findings
}

/// Judges a child and its surroundings. `redirect` is the first fault of another route of the site.
pub(super) fn judge_site(
    child: &JudgedChild<'_>,
    expected: &Expected<'_>,
    redirect: Option<Fault>,
) -> Findings {
    let (mut findings, around) = (child.judge(expected), expected.around);
    if findings.statement == Statement::Silent || findings.has_failure() {
        return findings;
    }
    // No ingress controller reports this, and not every Gateway.
    if let Some(dead_end) = &around.dead_end {
        findings
            .faults
            .push(FaultKind::DeadEnd.because(dead_end).waiting_for("backend"));
        findings.warn("BackendMissing", dead_end.clone());
    }
    // A redirect matters only once its target works.
    if findings.faults.is_empty() {
        findings.faults.extend(redirect);
    }
    // On the condition too, so that it is seen for as long as it lasts, and the event is sent once however often the operator starts.
    if !around.shared.is_empty() && !findings.has_failure() {
        let shared = Vec::from_iter(
            around
                .shared
                .iter()
                .map(|one| one.describe(&child.site.namespace)),
        )
        .join(", ");
        findings.warn("HostnameShared", shared.clone());
        findings.remark = Some(shared);
    }
    findings
}

impl<'a> JudgedChild<'a> {
    pub(super) fn of_settled(site: &'a LiveSite, settled: &'a SettledChild) -> Self {
        Self {
            site,
            name: &settled.name,
            state: &settled.state,
            live: site.refresh(settled),
        }
    }

    /// Takes a child that the plan has left alone.
    pub(super) fn of_live(site: &'a LiveSite, live: &'a LiveChild) -> Self {
        let state = if live.object.terminating() {
            &ChildState::Waiting
        } else {
            &ChildState::Unchanged
        };
        Self {
            site,
            name: live.name(),
            state,
            live: Some(Cow::Borrowed(live)),
        }
    }

    fn judge(&self, expected: &Expected<'_>) -> Findings {
        match self.state {
            ChildState::Contested { .. } if self.live.is_none() => {
                let text = format!(
                    "another client {KEEPS_DELETING} {self}, or removing its labels; it is restored every 5 minutes: find and stop that client"
                );
                Findings::of_fault(FaultKind::Unready.because(text), Some(type_only(self.site)))
            }
            ChildState::Unchanged
            | ChildState::Created
            | ChildState::Updated
            | ChildState::Contested { .. } => match self.site.kind {
                ExposureKind::Ingress => self.judge_class(expected),
                ExposureKind::HttpRoute => self.judge_parents(expected),
            },
            ChildState::Foreign { owner } => Findings {
                outcome: Some(Outcome::RequeueAfter(LONG_RETRY)),
                ..Findings::of_fault(self.blame_owner(owner), Some(type_only(self.site)))
            },
            ChildState::Waiting => {
                let readiness =
                    (self.site.kind == ExposureKind::HttpRoute).then(|| self.ask_parents(expected.parents));
                let block = self.build_block(expected, readiness.as_ref(), None);
                Findings::of_fault(
                    self.blame_finalizers().waiting_for("terminating child"),
                    Some(block),
                )
            }
            ChildState::Failed(class, message) => {
                let block = (*class == ErrorClass::Forbidden)
                    .then(|| type_and_known_name(self.site, self.live.is_some()));
                Findings::of_fault(FaultKind::Failed.because(message), block)
            }
            ChildState::Absent | ChildState::Removed | ChildState::Held(_) | ChildState::Deferred(_) => {
                Findings::new(Statement::Silent)
            }
        }
    }

    /// Returns the fault of a redirect or a probe. The route has no `parents` if it is unwanted.
    pub(super) fn judge_side_route(&self, parents: Option<&[Parent]>) -> Option<Fault> {
        let fault = match (self.state, parents) {
            (ChildState::Failed(_, message), _) => FaultKind::Failed.because(message),
            (_, None) => return None,
            (ChildState::Foreign { owner }, _) => self.blame_owner(owner),
            (ChildState::Waiting, _) => self.blame_finalizers(),
            (_, Some(parents)) => self.blame_parents(&self.ask_parents(parents), "")?,
        };
        Some(fault.waiting_for(PARENTS))
    }

    fn judge_class(&self, expected: &Expected<'_>) -> Findings {
        let state = ClassState::of(
            self.find_steady().and_then(LiveChild::as_ingress),
            expected.class,
            &expected.around.classes,
        );
        let proof = self
            .live
            .as_deref()
            .and_then(|live| state.find_proof(live.as_ingress()?, expected.bucket));
        let changed = self.describe_changed_hosts(expected);
        let mut findings = Findings::new(Statement::Judged);
        findings.block = Some(self.build_block(expected, None, proof));
        if proof.is_some() || state == ClassState::Fine {
            findings.summary = format!("{self}{changed}");
            return findings;
        }
        findings.summary = format!("{self}; {state}{changed}");
        if state.is_certain() {
            let why = format!("{self}: {state}");
            findings.warn("IngressClassMissing", why.clone());
            findings.unserved = Some(why);
        }
        findings
    }

    fn judge_parents(&self, expected: &Expected<'_>) -> Findings {
        let (readiness, changed) = (
            self.ask_parents(expected.parents),
            self.describe_changed_hosts(expected),
        );
        Findings {
            faults: Vec::from_iter(self.blame_parents(&readiness, &changed)),
            summary: format!("{self}{changed}"),
            block: Some(self.build_block(expected, Some(&readiness), None)),
            ..Findings::new(Statement::Judged)
        }
    }

    fn ask_parents(&self, parents: &[Parent]) -> Readiness {
        read_readiness(self.live.as_deref().and_then(LiveChild::as_route), parents)
    }

    /// A contested object changes back and forth: the condition names that, and the other fields follow neither side.
    fn find_steady(&self) -> Option<&LiveChild> {
        match self.state {
            ChildState::Contested { .. } => None,
            _ => self.live.as_deref(),
        }
    }

    /// Of a child without hostnames, only the metadata is known.
    fn find_hostnames(&self) -> Option<&[String]> {
        Some(self.find_steady()?.hostnames()).filter(|list| !list.is_empty())
    }

    fn build_block(
        &self,
        expected: &Expected<'_>,
        readiness: Option<&Readiness>,
        proven_class: Option<&str>,
    ) -> StatusField {
        let ingress = self.live.as_deref().and_then(LiveChild::as_ingress);
        let addresses =
            (expected.around.held_addresses.as_ref()).or(ingress.map(|ingress| &ingress.addresses));
        let block = WebsiteExposureStatus {
            type_: Some(self.site.kind.as_str().to_owned()),
            name: Some(self.name.to_owned()),
            hostnames: Some(self.find_hostnames().unwrap_or(expected.hostnames).to_vec()),
            addresses: addresses.filter(|list| !list.is_empty()).cloned(),
            parents: readiness.map(Readiness::status),
        };
        let url = Some(expected.url).filter(|url| !url.is_empty());
        StatusField::Set(complete_exposure(
            json!(block),
            url,
            expected.redirected,
            proven_class,
        ))
    }

    /// Returns the suffix for a message when the live object has other hostnames than those that were applied; empty if it has not.
    /// Admission may change an object while it is written, and nothing is written again over that.
    fn describe_changed_hosts(&self, expected: &Expected<'_>) -> String {
        let wanted = expected.hostnames;
        let live = self.find_hostnames().unwrap_or(wanted);
        if live.len() == wanted.len() && wanted.iter().all(|host| live.contains(host)) {
            return String::new();
        }
        format!(
            "; it serves {} in place of {}: an admission webhook or policy, or another client, changes its hostnames",
            live.join(", "),
            wanted.join(", ")
        )
    }

    fn blame_parents(&self, readiness: &Readiness, suffix: &str) -> Option<Fault> {
        if readiness.ready() {
            return None;
        }
        let text = format!("{self}: {}{suffix}", readiness.message());
        Some(FaultKind::Unready.because(text).waiting_for(PARENTS))
    }

    fn blame_owner(&self, owner: &str) -> Fault {
        FaultKind::Failed.because(format!(
            "{self} exists and {FOREIGN_CHILD} (controlled by {owner}), so it is left alone: delete or \
             rename it, or, if it has no controller, hand it over with the annotation routewright.dev/adopt set to \
             the bucket's uid"
        ))
    }

    fn blame_finalizers(&self) -> Fault {
        let list = self
            .live
            .as_ref()
            .and_then(|live| live.object.metadata.finalizers.as_deref());
        let finalizers = match list.unwrap_or_default() {
            [] => "a finalizer".to_owned(),
            [one] => format!("the finalizer {one}"),
            more => format!("the finalizers {}", more.join(", ")),
        };
        FaultKind::Unready.because(format!(
            "{self} {BEING_DELETED} and held back by {finalizers}: it is created anew once it is gone"
        ))
    }
}

impl fmt::Display for JudgedChild<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {}/{}",
            self.site.kind.as_str(),
            self.site.namespace,
            self.name
        )
    }
}
