//! Drafts one HTTPRoute by itself: its parents, API plans, claims and notices. `finish` applies the outcome of the claims.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use reconcile_kit::Condition;

use super::{
    backend::{self, Resolved},
    claims::{ApiAddress, Claim, Claimant},
    facts::{Attached, DocumentFault, GatewayFacts, ListenerFacts},
    graph::TargetKind,
    host,
    limits::RouteSize,
    parent::{self, DraftParent, ParentRefusal},
    rules::{self, Rules},
    text,
    view::View,
    weights,
};
use crate::{
    annotation::RecordedIds,
    markers,
    objects::{HttpRoute, Key},
    translate,
    verdict::{ApiPlan, BaseDocument, CertificateUse, Mode, Notice, Target},
};

/// The combined draft for all parents that name one Gateway.
#[derive(Debug, Default)]
pub(super) struct DraftGateway {
    /// No rule is supported, or the attached definition cannot be used.
    pub(super) refusal: Option<ParentRefusal>,
    /// Sorted by host and path.
    pub(super) plans: Vec<(ApiPlan, Claim)>,
    /// The hosts and paths that get no plan because the connection is missing.
    pub(super) unplanned: Vec<(Option<String>, String)>,
    /// Paths that have no document, and why.
    pub(super) failed: BTreeMap<String, String>,
    /// Rules by path, for messages.
    pub(super) rules: BTreeMap<String, Vec<usize>>,
    /// Rules that are dropped: index and why.
    pub(super) dropped: Vec<(usize, String)>,
}

/// A route before claims are decided.
#[derive(Debug)]
pub(super) struct Draft {
    pub(super) route: Key,
    pub(super) parents: Vec<DraftParent>,
    pub(super) gateways: BTreeMap<Key, DraftGateway>,
    pub(super) resolved: Condition,
    pub(super) notices: Vec<Notice>,
    pub(super) deleting: bool,
    /// The APIs of a deleting route that may still be in Tyk; empty once our finalizer is removed. `None` if the route is not
    /// being deleted, or if its annotation is missing.
    pub(super) remembers: Option<RecordedIds>,
}

impl Draft {
    pub(super) fn claims(&self) -> Vec<Claim> {
        let plans = self.gateways.values().flat_map(|gateway| &gateway.plans);
        plans
            .filter(|(plan, _)| {
                // An API that is gone from a Tyk blocks no other route there, even while the route waits for another Tyk.
                self.remembers.as_ref().is_none_or(|memory| {
                    memory.has_at_tyk(&plan.connection.digest(), &translate::identity(plan))
                })
            })
            .map(|(_, claim)| claim.clone())
            .collect()
    }
}

/// Drafts the answer for a route; `None` if no parent is ours.
pub(super) fn draft(view: &View<'_>, route: &HttpRoute) -> Option<Draft> {
    let own = &route.meta.key;
    let mut parents: Vec<DraftParent> = Vec::new();
    let mut facts: BTreeMap<Key, &GatewayFacts> = BTreeMap::new();
    for parent in &route.parents {
        let Some(key) = parent.gateway(own) else {
            continue;
        };
        // The same reference twice is one entry.
        if parents.iter().any(|known| known.parent == *parent) {
            continue;
        }
        let Some(gateway) = view.gateway(&key) else {
            continue;
        };
        parents.push(parent::attach(view, route, parent, gateway));
        facts.insert(key, gateway);
    }
    if parents.is_empty() {
        return None;
    }
    let resolved = backend::resolve_all(view, route);
    let attachment = view.attached(TargetKind::Route, own);
    // Group the rules by Gateway and check the route's size before any plan is built.
    let mut size = RouteSize::default();
    let mut wanted: Vec<(Key, &GatewayFacts, Rules<'_>, Base)> = Vec::new();
    for (key, facts) in facts {
        let of = || attached_parents(&parents, &key).map(|(_, parent)| parent);
        if of().next().is_none() {
            continue;
        }
        let listeners: BTreeSet<usize> = of().flat_map(|p| p.listeners.iter().copied()).collect();
        // Whether a rule is served must not depend on which of its listeners happen to be valid.
        let entrances: rules::Entrances = listeners
            .iter()
            .filter_map(|i| facts.listeners.get(*i))
            .map(|l| (l.secure, l.port))
            .collect();
        let reach: BTreeSet<&Option<String>> = of().flat_map(|p| &p.reach).collect();
        let back = |destination: rules::Destination<'_>| redirects_back(facts, &reach, destination);
        let rules = rules::group(route, &entrances, &back);
        let base = base(attachment.or_else(|| view.attached(TargetKind::Gateway, &key)));
        let document = base.as_ref().ok().and_then(Option::as_ref);
        size.add_gateway(reach.len(), &rules, &resolved, document);
        wanted.push((key, facts, rules, base));
    }
    let planner = RoutePlanner {
        view,
        route,
        parents: &parents,
        resolved: &resolved,
        size,
    };
    let mut gateways = BTreeMap::new();
    let mut notices = BTreeSet::new();
    for (key, facts, rules, base) in wanted {
        let draft = planner.plan_gateway(facts, rules, base);
        for (plan, _) in &draft.plans {
            warn_of_reserved_path(&plan.path, &mut notices);
        }
        warn_of_overlapping_hosts(&draft.plans, &mut notices);
        gateways.insert(key, draft);
    }
    Some(Draft {
        route: own.clone(),
        parents,
        gateways,
        resolved: backend::condition(&resolved),
        notices: notices
            .into_iter()
            .map(|(reason, message)| Notice::warning(reason, message))
            .collect(),
        deleting: route.meta.deleting,
        remembers: route.meta.deleting.then(|| remembered(view, route)).flatten(),
    })
}

/// Returns the parents that attach to a Gateway, with their position among the route's parents.
fn attached_parents<'a>(
    parents: &'a [DraftParent],
    gateway: &'a Key,
) -> impl Iterator<Item = (usize, &'a DraftParent)> {
    let parents = parents.iter().enumerate();
    parents.filter(move |(_, parent)| parent.gateway == *gateway && parent.is_attached())
}

/// The APIs of a route that is being deleted which may still be in a Tyk; `None`: not known.
fn remembered(view: &View<'_>, route: &HttpRoute) -> Option<RecordedIds> {
    let controller = &view.settings.controller_name;
    let finalizer = markers::finalizer(controller);
    if !route.held_by.iter().any(|held| *held == finalizer) {
        return Some(RecordedIds::default());
    }
    let annotation = route.marks.get(&*markers::annotation(controller))?;
    Some(RecordedIds::parse(annotation))
}

/// Whether a redirect leads to a host that the route has on the Gateway, through a listener that takes it: of any route,
/// since listeners do not isolate.
fn redirects_back(
    gateway: &GatewayFacts,
    reach: &BTreeSet<&Option<String>>,
    (secure, port, name): rules::Destination<'_>,
) -> bool {
    let covers = |host: Option<&str>| host.is_none_or(|host| host::intersect(host, name) == Some(name));
    let mut listeners = gateway.listeners.iter();
    reach.iter().any(|host| covers(host.as_deref()))
        && listeners.any(|listener| {
            (listener.secure, listener.port) == (secure, port)
                && !listener.has_bad_hostname
                && covers(listener.hostname.as_deref())
        })
}

/// The attached document that the APIs of a Gateway are made from (`None` without one), or why it cannot be used.
type Base = Result<Option<Arc<BaseDocument>>, ParentRefusal>;

fn base(attached: Option<&Attached>) -> Base {
    let Some(attached) = attached else {
        return Ok(None);
    };
    attached.document.clone().map(Some).map_err(|fault| {
        let (reason, why) = match fault {
            DocumentFault::Unresolved(why) => ("BaseDocumentUnresolved", why),
            DocumentFault::Invalid(why) => ("BaseDocumentInvalid", why),
        };
        let message = format!("TykOasApiDefinition {}: {why}", attached.definition);
        ParentRefusal::keep(reason, message)
    })
}

/// Plans the APIs of one route, Gateway by Gateway.
struct RoutePlanner<'a> {
    view: &'a View<'a>,
    route: &'a HttpRoute,
    parents: &'a [DraftParent],
    resolved: &'a [Vec<Resolved>],
    size: RouteSize,
}

impl RoutePlanner<'_> {
    /// Why nothing of the route can be served.
    fn unsupported(&self, rules: &Rules<'_>) -> Option<String> {
        if !self.route.problems.is_empty() {
            return Some(text::list(self.route.problems.iter().map(ToString::to_string)));
        }
        if rules.groups.is_empty() {
            return Some(if rules.dropped.is_empty() {
                "spec.rules: there is no rule".to_owned()
            } else {
                text::list(rules.dropped.iter().map(|(_, why)| why.clone()))
            });
        }
        self.size.excess()
    }

    fn plan_gateway(&self, gateway: &GatewayFacts, rules: Rules<'_>, base: Base) -> DraftGateway {
        let route = self.route;
        let mut draft = DraftGateway::default();
        if let Some(why) = self.unsupported(&rules) {
            draft.refusal = Some(ParentRefusal::remove("UnsupportedValue", why));
            return draft;
        }
        let Rules { groups, dropped } = rules;
        draft.dropped = dropped;
        // Each host with the first parent that serves it: that is its place among the route's parents.
        let mut hosts: BTreeMap<&Option<String>, usize> = BTreeMap::new();
        let mut listeners: BTreeSet<usize> = BTreeSet::new();
        for (index, parent) in attached_parents(self.parents, &gateway.key) {
            listeners.extend(&parent.listeners);
            for host in &parent.hosts {
                hosts.entry(host).or_insert(index);
            }
        }
        let (Ok(connection), Some(site)) = (&gateway.connection, &gateway.site) else {
            draft.unplanned = hosts
                .keys()
                .flat_map(|host| groups.keys().map(|path| ((*host).clone(), (*path).to_owned())))
                .collect();
            return draft;
        };
        let valid = listeners
            .iter()
            .filter_map(|i| gateway.listeners.get(*i))
            .filter(|l| l.broken.is_none());
        let certificates = certificates(route, valid);
        draft.refusal = base.as_ref().err().cloned();
        let base = base.unwrap_or_default();
        let mut claimants = BTreeMap::new();
        for (path, group) in &groups {
            let plan = ApiPlan {
                route: route.meta.key.clone(),
                gateway: gateway.key.clone(),
                connection: Arc::clone(connection),
                host: None,
                path: (*path).to_owned(),
                tags: gateway.tags.to_vec(),
                certificates: Vec::new(),
                targets: targets(route, group.backends, self.resolved),
                prefix: group.prefix.clone(),
                operations: group.operations.clone().into(),
                base: base.clone(),
            };
            if draft.refusal.is_none() {
                self.check_translation(&plan, &mut draft);
            }
            for (host, index) in &hosts {
                let claimant = claimants
                    .entry(*index)
                    .or_insert_with(|| self.claimant(gateway, connection.mode, *index));
                let mut plan = plan.clone();
                plan.host = (*host).clone();
                plan.certificates = host
                    .as_ref()
                    .and_then(|host| certificates.get(host).cloned())
                    .unwrap_or_default();
                let place = Arc::new(ApiAddress {
                    site: Arc::clone(site),
                    host: host.as_deref().map(Into::into),
                    path: (*path).into(),
                });
                let claimant = Arc::clone(claimant);
                draft.plans.push((plan, Claim { place, claimant }));
            }
            draft.rules.insert(plan.path, group.rules.clone());
        }
        draft
            .plans
            .sort_by(|(a, _), (b, _)| (&a.host, &a.path).cmp(&(&b.host, &b.path)));
        draft
    }

    fn claimant(&self, gateway: &GatewayFacts, mode: Mode, index: usize) -> Arc<Claimant> {
        let meta = &self.route.meta;
        Arc::new(Claimant {
            created: meta.created,
            route: meta.key.clone(),
            index,
            gateway: gateway.key.clone(),
            open_source: mode == Mode::OpenSource,
            tags: Arc::clone(&gateway.tags),
            deleting: meta.deleting,
        })
    }

    /// Records in `draft` why a plan has no document. Needs no host, so it also works while no listener serves. Decoding
    /// refuses the same values with a field path; this check makes sure that every accepted route has its documents.
    fn check_translation(&self, plan: &ApiPlan, draft: &mut DraftGateway) {
        let judged = translate::attach::conflict(plan).and_then(|conflict| match conflict {
            None if !translate::is_surely_translatable(plan) => {
                translate::translate(plan, self.view.settings).map(|_| None)
            }
            conflict => Ok(conflict),
        });
        match judged {
            Ok(None) => {}
            Ok(Some(why)) => {
                draft.refusal = Some(ParentRefusal::keep("AttachmentConflict", text::cut(why, 4_000)))
            }
            Err(refusal) => {
                draft.failed.insert(plan.path.clone(), refusal.to_string());
            }
        }
    }
}

/// Certificates by host: those of every HTTPS listener that yields it, as far as they are for the host. Tyk would serve any
/// other for the names in it alone.
fn certificates<'a>(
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

fn targets(route: &HttpRoute, rule: Option<usize>, resolved: &[Vec<Resolved>]) -> Vec<Target> {
    let Some((rule, resolved)) = rule.and_then(|i| Some((route.rules.get(i)?, resolved.get(i)?))) else {
        return Vec::new();
    };
    let backends: Vec<(u32, Vec<Option<String>>)> = rule
        .backends
        .iter()
        .zip(resolved)
        .map(|(backend, result)| {
            let authorities = result.as_ref().map_or_else(|_| vec![None], Clone::clone);
            (backend.weight, authorities)
        })
        .collect();
    weights::targets(&backends)
}

/// Paths that a Tyk Gateway answers itself, unless it has a control port of its own.
fn warn_of_reserved_path(path: &str, notices: &mut BTreeSet<(&'static str, String)>) {
    if matches!(path, "/hello" | "/ready" | "/tyk") || path.starts_with("/tyk/") {
        notices.insert((
            "ReservedPath",
            format!("path {path}: Tyk Gateway answers this itself, unless control_api_port is set"),
        ));
    }
}

/// A wildcard host and one that it covers: Tyk looks at the path first, and does not rank hosts.
fn warn_of_overlapping_hosts(plans: &[(ApiPlan, Claim)], notices: &mut BTreeSet<(&'static str, String)>) {
    let hosts: BTreeSet<&str> = plans
        .iter()
        .filter_map(|(plan, _)| plan.host.as_deref())
        .collect();
    for wild in hosts.iter().filter(|host| host.starts_with('*')) {
        let covered: Vec<String> = hosts
            .iter()
            .filter(|host| {
                host::overlap(Some(wild), Some(host)) && host::intersect(wild, host) == Some(**host)
            })
            .map(|host| (*host).to_owned())
            .collect();
        if !covered.is_empty() {
            notices.insert((
                "OverlappingHosts",
                format!(
                    "host {wild} covers {}: Tyk Gateway does not prefer the more specific host; give them different paths, or \
                     different data planes",
                    text::list(covered)
                ),
            ));
        }
    }
}
