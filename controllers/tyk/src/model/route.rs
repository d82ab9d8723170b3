//! Drafts one route by itself: its parents, API plans, claims and notices. `finish` applies the outcome of the claims.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    backend::{self, Resolved},
    claims::{ApiAddress, Claim},
    closing::{self, Closing},
    doors,
    draft::{Base, Draft, DraftGateway, build_claimant, certificates, read_record},
    facts::{Attached, DocumentFault, GatewayFacts},
    graph::TargetKind,
    host,
    limits::RouteSize,
    matching::Matching,
    parent::{self, DraftParent, ParentRefusal, Parents},
    redirect::Entrances,
    rules::{self, Rules},
    text,
    view::View,
    weights,
};
use crate::{
    annotation::RecordedIds,
    extension::Extension,
    markers,
    objects::{HttpRoute, Key},
    translate::identity_of,
    verdict::{ApiPlan, Disposition, Notice, Target},
};

/// The rules of a route on one Gateway, before any plan is built.
enum Arranged<'a> {
    /// Without extensions.
    ByPath(Rules<'a>),
    ByMatch(Matching<'a>),
}

impl Arranged<'_> {
    fn has_apis(&self) -> bool {
        match self {
            Self::ByPath(rules) => !rules.groups.is_empty(),
            Self::ByMatch(matching) => matching.has_rules(),
        }
    }
}

/// A Gateway that the route attaches to, with the route's rules there.
struct Arrangement<'a> {
    gateway: &'a GatewayFacts,
    rules: Arranged<'a>,
    base: Base,
}

/// Drafts the answer for a route; `None` if no parent is ours.
pub(super) fn draft(view: &View<'_>, route: &HttpRoute) -> Option<Draft> {
    let own = &route.meta.key;
    if own.is_grpc && !view.settings.extensions.has(Extension::GrpcRoutes) {
        return None;
    }
    let (mut parents, mut bids) = (Vec::<DraftParent>::new(), Vec::new());
    let mut facts: BTreeMap<Key, &GatewayFacts> = BTreeMap::new();
    for parent in &route.parents {
        let Some(key) = parent::find_gateway(view, parent, own) else {
            continue;
        };
        // The same reference twice is one entry.
        if parents.iter().any(|known| known.parent == *parent) {
            continue;
        }
        let Some(gateway) = view.gateway(&key) else {
            continue;
        };
        let mut attached = parent::attach(view, route, parent, gateway);
        let entry = (parents.len(), &mut attached);
        bids.extend(parent::contest(view, route, entry, gateway));
        parents.push(attached);
        facts.insert(key, gateway);
    }
    if parents.is_empty() {
        return None;
    }
    let resolved = backend::resolve_all(view, route);
    let new_planner = || RoutePlanner {
        view,
        route,
        parents: &parents,
        resolved: &resolved,
        size: RouteSize::default(),
        room_for_guards: doors::MAX_GUARDS,
        notices: BTreeSet::new(),
    };
    // Arrange the rules by Gateway and check the route's size before any plan is built.
    let mut planner = new_planner();
    let mut wanted = planner.arrange_gateways(&facts, true);
    if planner.size.excess().is_some() {
        // The APIs for dropped rules must not take the served rules offline.
        planner = new_planner();
        wanted = planner.arrange_gateways(&facts, false);
    }
    let (mut gateways, policies) = (BTreeMap::new(), backend::list_policies(view, route));
    let mut notices = std::mem::take(&mut planner.notices);
    let mut closer = new_planner();
    for Arrangement { gateway, rules, base } in wanted {
        let mut draft = planner.draft_gateway(gateway, rules, base);
        draft.forbid_keeping(policies.first());
        let draft = closer.close_gateway(gateway, &draft).unwrap_or(draft);
        add_warnings(gateway, &draft, &mut notices);
        gateways.insert(gateway.key.clone(), draft);
    }
    let warn = |(reason, message)| Notice::warning(reason, message);
    Some(Draft {
        parents,
        gateways,
        resolved: backend::condition(route, &resolved),
        bids,
        policies,
        notices: notices.into_iter().map(warn).collect(),
        deleting: route.meta.deleting,
        remembers: route.meta.deleting.then(|| remembered(view, route)).flatten(),
    })
}

fn add_warnings(facts: &GatewayFacts, draft: &DraftGateway, notices: &mut BTreeSet<(&'static str, String)>) {
    // Tyk answers none of its own paths on a port that it opens for a listener.
    if facts
        .claiming_listeners()
        .any(|(_, listener)| listener.tyk_port.is_none())
    {
        for (plan, ..) in &draft.plans {
            warn_of_reserved_path(&plan.path, notices);
        }
    }
    if !draft.is_ranked {
        warn_of_overlapping_hosts(&draft.plans, notices);
    }
}

/// Returns the parents that attach to a Gateway, with their position among the route's parents.
fn attached_parents<'a>(
    parents: &'a [DraftParent],
    gateway: &'a Key,
) -> impl Iterator<Item = (usize, &'a DraftParent)> {
    let parents = parents.iter().enumerate();
    parents.filter(move |(_, parent)| parent.gateway == *gateway && parent.is_attached())
}

/// Lists the hosts that the valid listeners of a Gateway yield without isolation, each with its parents.
fn list_hosts<'a>(parents: &'a [DraftParent], gateway: &'a Key) -> Vec<(&'a Option<String>, Parents)> {
    let mut hosts: BTreeMap<&Option<String>, Vec<usize>> = BTreeMap::new();
    for (position, parent) in attached_parents(parents, gateway) {
        for host in &parent.hosts {
            hosts.entry(host).or_default().push(position);
        }
    }
    let hosts = hosts.into_iter();
    hosts.map(|(host, parents)| (host, parents.into())).collect()
}

/// The APIs of a route that is being deleted which may still be in a Tyk; `None`: not known.
fn remembered(view: &View<'_>, route: &HttpRoute) -> Option<RecordedIds> {
    let controller = &view.settings.controller_name;
    let finalizer = markers::finalizer(controller);
    if !route.held_by.iter().any(|held| *held == finalizer) {
        return Some(RecordedIds::default());
    }
    read_record(view.settings, route)
}

/// Whether a redirect leads to a host that the route has on the Gateway, through a listener that takes it: of any route,
/// since listeners do not isolate.
fn redirects_back(
    gateway: &GatewayFacts,
    reach: &BTreeSet<&Option<String>>,
    (secure, port, name): rules::Destination<'_>,
) -> bool {
    let covers = |host: Option<&str>| host::covers(host, name);
    let mut listeners = gateway.listeners.iter();
    reach.iter().any(|host| covers(host.as_deref()))
        && listeners.any(|listener| {
            (listener.secure, listener.port) == (secure, port)
                && !listener.has_bad_hostname
                && covers(listener.hostname.as_deref())
        })
}

fn base(attached: Option<&Attached>) -> Base {
    let Some(attached) = attached else {
        return Ok(None);
    };
    attached.document.clone().map(Some).map_err(|fault| {
        let message = |why| format!("TykOasApiDefinition {}: {why}", attached.definition);
        match fault {
            DocumentFault::Unresolved(why) => ParentRefusal::keep("BaseDocumentUnresolved", message(why)),
            DocumentFault::Invalid(why) => ParentRefusal::keep("BaseDocumentInvalid", message(why)),
        }
    })
}

/// Plans the APIs of one route, Gateway by Gateway.
struct RoutePlanner<'a> {
    view: &'a View<'a>,
    route: &'a HttpRoute,
    parents: &'a [DraftParent],
    resolved: &'a [Vec<Resolved>],
    size: RouteSize,
    room_for_guards: usize,
    notices: BTreeSet<(&'static str, String)>,
}

impl<'a> RoutePlanner<'a> {
    /// Whether the route pauses on a Gateway. Adds a notice if the route asks for a pause that does not apply.
    fn decide_pause(&mut self, gateway: &GatewayFacts) -> bool {
        let why = if !self.route.is_paused {
            return false;
        } else if !gateway.allows_pause {
            let (key, (name, value)) = (&gateway.key, markers::ALLOW_PAUSE);
            format!("Gateway {key} does not allow a pause; ask its owner to annotate it with {name}={value}")
        } else if backend::has_denied(self.resolved) {
            "a backend has no ReferenceGrant; see the condition ResolvedRefs".to_owned()
        } else if !backend::list_policies(self.view, self.route).is_empty() {
            // The kept APIs may be older than the policy, and send plain text.
            "a backend has a BackendTLSPolicy".to_owned()
        } else {
            return true;
        };
        let message = format!("the annotation {} has no effect: {why}", markers::PAUSE.0);
        self.notices.insert(("PauseIgnored", message));
        false
    }

    fn find_definition(&self, gateway: &GatewayFacts) -> Option<&'a Attached> {
        let own = self.view.attached(TargetKind::Route, &self.route.meta.key);
        own.or_else(|| self.view.attached(TargetKind::Gateway, &gateway.key))
    }

    /// Arranges the rules on each Gateway that admits the route. `heeds_definitions`: a definition closes dropped rules.
    fn arrange_gateways(
        &mut self,
        gateways: &BTreeMap<Key, &'a GatewayFacts>,
        heeds_definitions: bool,
    ) -> Vec<Arrangement<'a>> {
        let mut wanted = Vec::new();
        for gateway in gateways.values().copied() {
            if attached_parents(self.parents, &gateway.key).next().is_none() {
                continue;
            }
            let definition = self.find_definition(gateway);
            let base = match self.decide_pause(gateway) {
                true => Err(ParentRefusal::pause()),
                false => base(definition),
            };
            let closing = Closing {
                has_definition: heeds_definitions && definition.is_some(),
                is_route_refused: false,
            };
            let rules = self.arrange_rules(gateway, &base, definition, closing);
            wanted.push(Arrangement { gateway, rules, base });
        }
        wanted
    }

    /// Replaces a draft that removes the route's APIs by one whose protected matches answer 500. These APIs need no definition.
    fn close_gateway(&mut self, gateway: &'a GatewayFacts, refused: &DraftGateway) -> Option<DraftGateway> {
        let refusal = refused.refusal.as_ref();
        let mut refusal = refusal
            .filter(|one| one.disposition == Disposition::Remove)?
            .clone();
        // Without its refused hostnames, the route would take every host.
        let mut problems = self.route.problems.iter();
        if self.route.hostnames.is_empty() && problems.any(|one| one.path.starts_with("spec.hostnames")) {
            return None;
        }
        let closing = Closing {
            has_definition: self.find_definition(gateway).is_some(),
            is_route_refused: true,
        };
        let rules = self.arrange_rules(gateway, &Ok(None), None, closing);
        if !rules.has_apis() || self.size.excess().is_some() {
            return None;
        }
        let draft = self.plan_rules(gateway, rules, Ok(None));
        refusal.disposition = Disposition::Serve;
        closing::note_route(&mut refusal.message);
        draft.failed.is_empty().then_some(DraftGateway {
            refusal: Some(refusal),
            ..draft
        })
    }

    /// Decides which rules are served on a Gateway, and adds their APIs to the route's size.
    fn arrange_rules(
        &mut self,
        gateway: &'a GatewayFacts,
        base: &Base,
        definition: Option<&Attached>,
        closing: Closing,
    ) -> Arranged<'a> {
        let parents = || attached_parents(self.parents, &gateway.key);
        let attached =
            || parents().flat_map(|(at, parent)| parent.listeners.iter().map(move |index| (at, *index)));
        if self.view.settings.extensions.has(Extension::Precedence) {
            let mut doors = doors::find_doors(self.route, gateway, &attached().collect());
            if doors::limit_guards(&mut doors, &mut self.room_for_guards) {
                let message = format!(
                    "spec.hostnames: the route covers the hostnames of more than {} other listeners, so it serves the \
                     unmatched requests for the youngest of them; name its hosts",
                    doors::MAX_GUARDS
                );
                self.notices.insert(("IsolationIncomplete", message));
            }
            let matching = Matching::new(self.view, self.route, gateway, doors, self.resolved, closing)
                .with_definition(definition);
            matching.add_size(&mut self.size, base);
            return Arranged::ByMatch(matching);
        }
        // Whether a rule is served must not depend on which of its listeners happen to be valid.
        let listeners = attached().filter_map(|(_, index)| gateway.listeners.get(index));
        let entrances: Entrances = listeners.map(|l| (l.secure, l.port)).collect();
        let reach: BTreeSet<&Option<String>> = parents().flat_map(|(_, parent)| &parent.reach).collect();
        let back = |destination: rules::Destination<'_>| redirects_back(gateway, &reach, destination);
        let rules = rules::group(self.route, &entrances, &back, closing);
        let document = base.as_ref().ok().and_then(Option::as_ref);
        self.size
            .add_gateway(reach.len(), &rules, self.resolved, document);
        Arranged::ByPath(rules)
    }

    fn draft_gateway(&self, gateway: &GatewayFacts, rules: Arranged<'_>, base: Base) -> DraftGateway {
        if let Some(why) = self.unsupported(&rules) {
            return DraftGateway {
                refusal: Some(ParentRefusal::remove("UnsupportedValue", why)),
                ..DraftGateway::default()
            };
        }
        self.plan_rules(gateway, rules, base)
    }

    fn plan_rules(&self, gateway: &GatewayFacts, rules: Arranged<'_>, base: Base) -> DraftGateway {
        match rules {
            Arranged::ByPath(rules) => self.plan_gateway(gateway, rules, base),
            Arranged::ByMatch(matching) => matching.plan_gateway(base),
        }
    }

    /// Why nothing of the route can be served.
    fn unsupported(&self, rules: &Arranged<'_>) -> Option<String> {
        if !self.route.problems.is_empty() {
            return Some(text::list(self.route.problems.iter().map(ToString::to_string)));
        }
        if let Some(excess) = self.size.excess().filter(|_| rules.has_apis()) {
            return Some(excess);
        }
        let (is_serving, dropped) = match rules {
            Arranged::ByPath(rules) => (rules.is_serving(), &rules.dropped),
            Arranged::ByMatch(matching) => (matching.is_serving(), &matching.dropped),
        };
        match (is_serving, dropped.is_empty()) {
            (true, _) => None,
            (false, true) => Some("spec.rules: there is no rule".to_owned()),
            (false, false) => Some(text::list(dropped.iter().map(|(_, why)| why.clone()))),
        }
    }

    fn plan_gateway(&self, gateway: &GatewayFacts, rules: Rules<'_>, base: Base) -> DraftGateway {
        let route = self.route;
        let mut draft = DraftGateway::default();
        let Rules { groups, dropped, .. } = rules;
        draft.dropped = dropped;
        let hosts = list_hosts(self.parents, &gateway.key);
        let listeners: BTreeSet<usize> = attached_parents(self.parents, &gateway.key)
            .flat_map(|(_, parent)| parent.listeners.iter().copied())
            .collect();
        let (Ok(connection), Some(site)) = (&gateway.connection, &gateway.site) else {
            let identify = |host: &Option<String>, path| {
                identity_of(&route.meta.key, &gateway.key, host.as_deref(), path)
            };
            draft.unplanned = hosts
                .iter()
                .flat_map(|(host, parents)| {
                    groups
                        .keys()
                        .map(|path| (Arc::clone(parents), identify(host, path), None))
                })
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
        let claimant = |(host, parents): &(&Option<String>, Parents)| {
            build_claimant(route, gateway, connection.mode, host.as_deref(), parents)
        };
        let claimants: Vec<_> = hosts.iter().map(claimant).collect();
        for (path, group) in &groups {
            let plan = ApiPlan {
                route: route.meta.key.clone(),
                gateway: gateway.key.clone(),
                connection: Arc::clone(connection),
                host: None,
                path: (*path).to_owned(),
                tags: gateway.tags.to_vec(),
                certificates: Vec::new(),
                client_certificate: None,
                targets: targets(route, group.backends, self.resolved),
                prefix: group.prefix.clone(),
                operations: group.operations.clone().into(),
                base: base.clone(),
                ranked: None,
            };
            if draft.refusal.is_none() {
                draft.check_translation(&plan, path);
            }
            for ((host, parents), claimant) in hosts.iter().zip(&claimants) {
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
                draft
                    .plans
                    .push((plan, Claim { place, claimant }, Arc::clone(parents)));
            }
            draft.rules.insert(plan.path, group.rules.clone());
        }
        draft
            .plans
            .sort_by(|(a, ..), (b, ..)| (&a.host, &a.path).cmp(&(&b.host, &b.path)));
        draft
    }
}

fn targets(route: &HttpRoute, rule: Option<usize>, resolved: &[Vec<Resolved>]) -> Vec<Target> {
    let Some((rule, resolved)) = rule.and_then(|i| Some((route.rules.get(i)?, resolved.get(i)?))) else {
        return Vec::new();
    };
    weights::targets_of(rule.backends.iter().zip(resolved))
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
fn warn_of_overlapping_hosts(
    plans: &[(ApiPlan, Claim, Parents)],
    notices: &mut BTreeSet<(&'static str, String)>,
) {
    let hosts: BTreeSet<&str> = plans
        .iter()
        .filter_map(|(plan, ..)| plan.host.as_deref())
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
