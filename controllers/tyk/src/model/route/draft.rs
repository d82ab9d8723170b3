//! The draft of a route before its claims are decided. Data, and the checks that both planners apply to it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use reconcile_kit::Condition;

use super::{
    closed_rules::DroppedRule,
    parent::{DraftParent, ParentRefusal, Parents},
};
use crate::{
    Settings,
    annotation::RecordedIds,
    model::{
        common::messages,
        engine::facts::{GatewayFacts, ListenerFacts},
        precedence::{
            claims::{Claim, Claimant},
            decision_lists::Contribution,
            presences::Presence,
            route_kinds::Bid,
        },
    },
    objects::{HttpRoute, Key},
    translate,
    verdict::{
        ApiPlan, CertificateUse, Disposition, KeptCertificates, Mode, Notice, Spared, Standby, UnplannedLeaf,
    },
};

/// The combined draft for all parents that name one Gateway.
#[derive(Debug, Default)]
pub(in crate::model) struct DraftGateway {
    /// No rule is supported, or the attached definition cannot be used. With `Disposition::Serve`, every plan answers 500.
    pub(in crate::model) refusal: Option<ParentRefusal>,
    /// Sorted by host and path.
    pub(in crate::model) plans: Vec<(ApiPlan, Claim, Parents)>,
    /// The parents and ids of APIs that get no plan now, but stay while a parent keeps them and their claim is not lost.
    pub(in crate::model) unplanned: Vec<(Parents, String, Option<Claim>)>,
    /// The present certificates of those APIs.
    pub(in crate::model) kept_certificates: Vec<KeptCertificates>,
    /// The replacements for kept APIs that must not stay open.
    pub(in crate::model) standbys: Vec<(Standby, Claim, Parents)>,
    /// The kept APIs that serve rules, while the Gateway has no connection and so gets no standbys.
    pub(in crate::model) leaves: Vec<(UnplannedLeaf, Parents)>,
    /// The conditions that tell what each rule demands.
    pub(in crate::model) demands: Vec<Condition>,
    /// A login protects a rule.
    pub(in crate::model) has_login: bool,
    /// The route's matches on each host and port.
    pub(in crate::model) presences: Vec<Arc<Presence>>,
    /// The APIs that make a port demand client certificates, or answer for a closure. They claim nothing, and are written for
    /// kept APIs too.
    pub(in crate::model) guards: Vec<(ApiPlan, Parents)>,
    /// The route's contributions to decision lists; empty without extensions.
    pub(in crate::model) offers: Vec<Offer>,
    /// The hosts that a more specific listener takes from a parent; empty without extensions.
    pub(in crate::model) taken: BTreeSet<TakenHost>,
    /// Planned with extensions: a claim is a match, which may have several APIs.
    pub(in crate::model) is_ranked: bool,
    /// Why a claim has no document, by the claim's path.
    pub(in crate::model) failed: BTreeMap<String, String>,
    /// Rules by path, for messages.
    pub(in crate::model) rules: BTreeMap<String, Vec<usize>>,
    pub(in crate::model) dropped: Vec<DroppedRule>,
}

/// A host that a parent does not serve, because it belongs to a listener that the parent does not attach to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::model) struct TakenHost {
    /// The parent's position.
    pub(in crate::model) parent: usize,
    pub(in crate::model) host: Option<String>,
    /// The listener's port.
    pub(in crate::model) port: u16,
}

/// A contribution that a route makes if it wins the claim.
#[derive(Debug)]
pub(in crate::model) struct Offer {
    pub(in crate::model) contribution: Arc<Contribution>,
    /// For a guard, the parents of the wider hosts that it protects against.
    pub(in crate::model) parents: Parents,
    /// `None` for a guard.
    pub(in crate::model) claim: Option<Claim>,
    /// A guard, the selector without its list, or the forwarder of a kept match. Otherwise `None`.
    pub(in crate::model) front: Option<ApiPlan>,
}

/// A route before claims are decided.
#[derive(Debug)]
pub(in crate::model) struct Draft {
    pub(in crate::model) parents: Vec<DraftParent>,
    pub(in crate::model) gateways: BTreeMap<Key, DraftGateway>,
    pub(in crate::model) resolved: Condition,
    pub(in crate::model) bids: Vec<Arc<Bid>>,
    /// The BackendTLSPolicies of its backends.
    pub(in crate::model) policies: BTreeSet<Key>,
    /// A backend speaks HTTP/2 without TLS.
    pub(in crate::model) has_h2c: bool,
    pub(in crate::model) notices: Vec<Notice>,
    pub(in crate::model) deleting: bool,
    /// The APIs of a deleting route that may still be in Tyk; empty once our finalizer is removed. `None` if the route is not
    /// being deleted, or if its annotation is missing.
    pub(in crate::model) remembers: Option<RecordedIds>,
}

impl Draft {
    pub(in crate::model) fn has_protected(&self) -> bool {
        let mut presences = self.gateways.values().flat_map(|gateway| &gateway.presences);
        presences.any(|one| one.list_protected().next().is_some())
    }

    /// Lists the presences on the Gateways where the route has APIs.
    pub(in crate::model) fn list_presences(&self) -> Box<[Arc<Presence>]> {
        let present = self.gateways.values().filter(|gateway| {
            let refusal = gateway.refusal.as_ref();
            !self.deleting && refusal.is_none_or(|refusal| refusal.disposition != Disposition::Remove)
        });
        present.flat_map(|gateway| gateway.presences.clone()).collect()
    }

    pub(in crate::model) fn claims(&self) -> Vec<Claim> {
        let plans = self.gateways.values().flat_map(|gateway| &gateway.plans);
        plans
            .filter(|(plan, ..)| {
                // An API that is gone from a Tyk blocks no other route there, even while the route waits for another Tyk.
                self.remembers.as_ref().is_none_or(|memory| {
                    memory.has_at_tyk(&plan.connection.digest(), &translate::identity(plan))
                })
            })
            .map(|(_, claim, _)| claim.clone())
            .collect()
    }
}

/// Certificates by host: those of every HTTPS listener that yields it, as far as they are for the host. Tyk would serve any
/// other for the names in it alone.
pub(in crate::model) fn certificates<'a>(
    route: &HttpRoute,
    listeners: impl Iterator<Item = &'a ListenerFacts>,
) -> BTreeMap<String, Vec<CertificateUse>> {
    let mut found: BTreeMap<String, BTreeSet<&CertificateUse>> = BTreeMap::new();
    for listener in listeners.filter(|l| !l.certificates.is_empty()) {
        for host in listener.effective(&route.hostnames).into_iter().flatten() {
            let fitting = listener
                .certificates
                .iter()
                .filter(|used| used.certificate.is_for(&host));
            let fitting: Vec<&CertificateUse> = fitting.collect();
            found.entry(host).or_default().extend(fitting);
        }
    }
    found
        .into_iter()
        .map(|(host, uses)| (host, uses.into_iter().cloned().collect()))
        .collect()
}

impl DraftGateway {
    /// Applies the hold of a Gateway. The APIs stay, unless the route cannot be served or a backend has lost its grant.
    pub(in crate::model) fn hold(&mut self, gateway: &GatewayFacts, has_denied_backend: bool) {
        let Some(hold) = ParentRefusal::hold(gateway) else {
            return;
        };
        self.refusal = Some(match &self.refusal {
            Some(own) if own.disposition == Disposition::Remove => hold.withdraw(&own.message),
            _ if has_denied_backend => hold.withdraw("a backend has no ReferenceGrant"),
            // A pause asks for no more than the hold does.
            Some(own) if own.is_accepted() && gateway.keeps_accepted => own.clone(),
            _ => hold,
        });
    }

    /// Makes every API of the draft answer 500. Without a connection there are no plans, so Tyk's documents stay and are closed.
    pub(in crate::model) fn close_all(mut self, mut refusal: ParentRefusal) -> Self {
        refusal.disposition = if self.leaves.is_empty() {
            Disposition::Serve
        } else {
            Disposition::Keep
        };
        for (leaf, _) in &mut self.leaves {
            leaf.spared = Some(Spared::Nothing);
        }
        self.refusal = Some(refusal);
        self
    }

    /// Removes the APIs that a refusal would keep, if a backend has a policy that is not accepted yet: they may send plain text.
    pub(in crate::model) fn forbid_keeping(&mut self, policy: Option<&Key>) {
        if let (Some(refusal), Some(policy)) = (&mut self.refusal, policy)
            && refusal.disposition == Disposition::Keep
        {
            refusal.disposition = Disposition::Remove;
            refusal.message += &format!(
                "; meanwhile the route is not served, because a backend has BackendTLSPolicy {policy}"
            );
        }
    }

    /// Records under `key` why a plan has no document. Needs no host, so it also works while no listener serves. Decoding
    /// refuses the same values with a field path; this check makes sure that every accepted route has its documents.
    pub(in crate::model) fn check_translation(&mut self, plan: &ApiPlan, key: &str) {
        let judged = translate::attach::conflict(plan).and_then(|conflict| match conflict {
            None if !translate::is_surely_translatable(plan) => translate::translate(plan).map(|_| None),
            conflict => Ok(conflict),
        });
        match judged {
            Ok(None) => {}
            Ok(Some(why)) => {
                self.refusal = Some(ParentRefusal::keep(
                    "AttachmentConflict",
                    messages::cut(why, 4_000),
                ))
            }
            Err(refusal) => {
                self.failed.insert(key.to_owned(), refusal.to_string());
            }
        }
    }
}

/// Reads the ids in a route's annotation; `None` without the annotation, or if the route has no use for it.
pub(in crate::model) fn read_record(settings: &Settings, route: &HttpRoute) -> Option<RecordedIds> {
    let own = crate::installation::markers::annotation(&settings.controller_name);
    let (_, annotation) = route.marks.iter().find(|(name, _)| *name == own)?;
    Some(RecordedIds::parse(annotation))
}

/// Builds the claimant of a host. It ranks by the first of its `parents`.
pub(in crate::model) fn build_claimant(
    route: &HttpRoute,
    gateway: &GatewayFacts,
    mode: Mode,
    host: Option<&str>,
    parents: &[usize],
) -> Arc<Claimant> {
    Arc::new(Claimant {
        breadth: host.map_or(0, |host| {
            crate::model::common::hostname::measure_breadth(&route.hostnames, host)
        }),
        created: route.meta.created,
        route: route.meta.key.clone(),
        index: parents.first().copied().unwrap_or_default(),
        gateway: gateway.key.clone(),
        open_source: mode == Mode::OpenSource,
        tags: Arc::clone(&gateway.tags),
        deleting: route.meta.deleting,
    })
}
