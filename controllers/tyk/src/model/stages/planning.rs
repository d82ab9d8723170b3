//! Drafts one route by itself: its parents, API plans, claims and notices. `acceptance` applies the outcome of the claims.

use std::collections::{BTreeMap, BTreeSet};

use super::bypass_report::describe_closures;
use crate::{
    access::{
        demands::{CLOSED_BY_DEMAND, SOURCE_HIDDEN},
        filter_policies::list_possible_ids,
    },
    annotation::RecordedIds,
    installation::{extension::Extension, markers},
    model::{
        common::{hostname, messages},
        engine::{facts::GatewayFacts, view::View},
        plain::{apis::PlainPlanner, rules::Rules},
        precedence::claims::Claim,
        ranked::{isolation, matches::Matching},
        route::{
            backend::{self, Resolved},
            backend_tls,
            closed_rules::{self, Closing, DroppedRule},
            draft::{Draft, DraftGateway, read_record},
            filter,
            identity_headers::guard_identity,
            limits::RouteLimits,
            parent::{self, DraftParent, ParentRefusal, Parents, attached_parents},
            protection::Protection,
            size::RouteSize,
        },
    },
    objects::{HttpRoute, Key, KeyKind},
    verdict::{ApiPlan, Disposition, Notice},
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
    protection: Protection<'a>,
}

/// Drafts the answer for a route; `None` if no parent is ours.
pub(super) fn draft(view: &View<'_>, route: &HttpRoute) -> Option<Draft> {
    let guarded = guard_identity(view, route);
    let mut draft = draft_guarded(view, &guarded.route)?;
    draft.notices.extend(guarded.notices);
    draft.notices.extend(filter::warn_of_strangers(view, route));
    Some(draft)
}

fn draft_guarded(view: &View<'_>, route: &HttpRoute) -> Option<Draft> {
    let own = &route.meta.key;
    if own.kind == KeyKind::GrpcRoute && !view.settings.extensions.has(Extension::GrpcRoutes) {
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
        room_for_guards: isolation::MAX_GUARDS,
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
    let unenforced = backend_tls::find_unenforced(view, &policies);
    let (mut notices, mut closer) = (std::mem::take(&mut planner.notices), new_planner());
    for Arrangement {
        gateway,
        rules,
        protection,
    } in wanted
    {
        let mut draft = planner.draft_gateway(gateway, rules, &protection);
        draft.hold(gateway, backend::has_denied(&resolved));
        draft.forbid_keeping(unenforced);
        let draft = closer
            .close_gateway(gateway, &draft, &protection)
            .unwrap_or(draft);
        add_warnings(gateway, &draft, &protection, &mut notices);
        if protection.has_open_rule() {
            notices.extend(warn_of_demands(view, route, gateway, draft.is_ranked));
        }
        gateways.insert(gateway.key.clone(), draft);
    }
    let warn = |(reason, message)| Notice::warning(reason, message);
    Some(Draft {
        parents,
        gateways,
        resolved: filter::report_unresolved(view, route)
            .unwrap_or_else(|| backend::condition(route, &resolved)),
        bids,
        policies: policies.iter().map(|policy| policy.meta.key.clone()).collect(),
        has_h2c: backend::has_h2c(view, route),
        notices: notices.into_iter().map(warn).collect(),
        deleting: route.meta.deleting,
        remembers: route.meta.deleting.then(|| remembered(view, route)).flatten(),
    })
}

/// Lists the warnings of a route with open rules: demands that close some of their requests, and one that has no effect.
fn warn_of_demands(
    view: &View<'_>,
    route: &HttpRoute,
    gateway: &GatewayFacts,
    is_ranked: bool,
) -> Vec<(&'static str, String)> {
    let closures = describe_closures(&view.closures(&route.meta.key, &gateway.key), is_ranked);
    let closed = closures
        .into_iter()
        .map(|rule| (CLOSED_BY_DEMAND, rule.describe()));
    closed.chain(warn_of_stray_demand(view, route, gateway)).collect()
}

fn add_warnings(
    facts: &GatewayFacts,
    draft: &DraftGateway,
    protection: &Protection<'_>,
    notices: &mut BTreeSet<(&'static str, String)>,
) {
    notices.extend(protection.warn_of_removal().map(|one| (one.reason, one.message)));
    let hidden = draft.demands.iter().filter(|one| one.reason == SOURCE_HIDDEN);
    notices.extend(hidden.map(|one| (one.reason, one.message.clone())));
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

/// Warns a route with an open rule of a demand on an object where it has no effect.
fn warn_of_stray_demand(
    view: &View<'_>,
    route: &HttpRoute,
    gateway: &GatewayFacts,
) -> Option<(&'static str, String)> {
    let own = &route.meta.key;
    let sets = route
        .parents
        .iter()
        .filter_map(|parent| view.listener_set(&parent.listener_set(own)?));
    let sets = sets.filter(|set| set.has_stray_demand);
    let namespaces = [&own.namespace, &gateway.key.namespace].into_iter();
    let namespaces =
        namespaces.filter(|name| view.namespace(name).is_some_and(|found| found.has_stray_demand));
    let carrier = (sets.map(|set| format!("ListenerSet {}", set.meta.key)))
        .chain(namespaces.map(|name| format!("Namespace {name}")))
        .chain(gateway.stray_demand.clone())
        .next()?;
    let message = format!(
        "the route has an open rule, and {} has no effect on {carrier}; put it on the route or on Gateway {}",
        markers::REQUIRE_AUTHENTICATION,
        gateway.key
    );
    Some(("DemandIgnored", message))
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
            let is_paused = self.decide_pause(gateway);
            let protection = Protection::decide(self.view, self.route, gateway, self.resolved, is_paused);
            let closing = Closing {
                rules: &protection.closings,
                has_definition: heeds_definitions && protection.definition.is_some(),
                is_route_refused: false,
            };
            let rules = self.arrange_rules(gateway, &protection, closing);
            wanted.push(Arrangement {
                gateway,
                rules,
                protection,
            });
        }
        wanted
    }

    /// Replaces a draft that removes the route's APIs by one whose protected matches answer 500. These APIs need no definition.
    fn close_gateway(
        &mut self,
        gateway: &'a GatewayFacts,
        refused: &DraftGateway,
        protection: &Protection<'_>,
    ) -> Option<DraftGateway> {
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
            rules: &protection.closings,
            has_definition: protection.definition.is_some(),
            is_route_refused: true,
        };
        let protection = protection.without_documents();
        let rules = self.arrange_rules(gateway, &protection, closing);
        if !rules.has_apis() || self.size.excess().is_some() {
            return None;
        }
        let draft = self.plan_rules(gateway, rules, &protection);
        closed_rules::note_route(&mut refusal.message);
        draft.failed.is_empty().then(|| draft.close_all(refusal))
    }

    /// Decides which rules are served on a Gateway, and adds their APIs to the route's size.
    fn arrange_rules(
        &mut self,
        gateway: &'a GatewayFacts,
        protection: &Protection<'_>,
        closing: Closing<'_>,
    ) -> Arranged<'a> {
        if self.view.settings.extensions.has(Extension::Precedence) {
            let parents = attached_parents(self.parents, &gateway.key);
            let attached =
                parents.flat_map(|(at, parent)| parent.listeners.iter().map(move |index| (at, *index)));
            let mut doors = isolation::find_doors(self.route, gateway, &attached.collect());
            if isolation::limit_guards(&mut doors, &mut self.room_for_guards) {
                let message = format!(
                    "spec.hostnames: the route covers the hostnames of more than {} other listeners, so it serves the \
                     unmatched requests for the youngest of them; name its hosts",
                    isolation::MAX_GUARDS
                );
                self.notices.insert(("IsolationIncomplete", message));
            }
            let matching = Matching::new(self.view, self.route, gateway, doors, self.resolved, closing)
                .with_definition(protection.definition);
            matching.add_size(&mut self.size, protection);
            return Arranged::ByMatch(matching);
        }
        let planner = self.build_plain_planner(gateway);
        let rules = planner.group_rules(closing);
        planner.add_size(&mut self.size, &rules, protection);
        Arranged::ByPath(rules)
    }

    fn build_plain_planner<'g>(&self, gateway: &'g GatewayFacts) -> PlainPlanner<'a, 'g> {
        PlainPlanner {
            route: self.route,
            gateway,
            parents: self.parents,
            resolved: self.resolved,
            closures: self.view.closures(&self.route.meta.key, &gateway.key),
        }
    }

    fn draft_gateway(
        &self,
        gateway: &GatewayFacts,
        rules: Arranged<'_>,
        protection: &Protection<'_>,
    ) -> DraftGateway {
        if let Some(why) = self.unsupported(&rules) {
            return DraftGateway {
                refusal: Some(ParentRefusal::remove("UnsupportedValue", why)),
                ..DraftGateway::default()
            };
        }
        let mut draft = self.plan_rules(gateway, rules, protection);
        let (view, route) = (self.view, self.route);
        draft.demands.extend(protection.report(route, &draft.dropped));
        draft
            .demands
            .extend(RouteLimits { view, route, gateway }.report(&draft.dropped));
        draft.has_login = (0..self.route.rules.len()).any(|rule| protection.has_login(rule));
        let closures = self.view.closures(&self.route.meta.key, &gateway.key);
        draft
            .dropped
            .extend(describe_closures(&closures, draft.is_ranked));
        // Kept APIs need the policies of their filters.
        for id in list_possible_ids(self.route) {
            let parents = attached_parents(self.parents, &gateway.key).map(|(position, _)| position);
            draft.unplanned.push((parents.collect(), id, None));
        }
        draft
    }

    fn plan_rules(
        &self,
        gateway: &GatewayFacts,
        rules: Arranged<'_>,
        protection: &Protection<'_>,
    ) -> DraftGateway {
        match rules {
            Arranged::ByPath(rules) => self.build_plain_planner(gateway).plan_gateway(rules, protection),
            Arranged::ByMatch(matching) => matching.plan_gateway(protection),
        }
    }

    /// Why nothing of the route can be served.
    fn unsupported(&self, rules: &Arranged<'_>) -> Option<String> {
        if !self.route.problems.is_empty() {
            return Some(messages::list(
                self.route.problems.iter().map(ToString::to_string),
            ));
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
            (false, false) => Some(messages::list(dropped.iter().map(DroppedRule::describe))),
        }
    }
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
                hostname::overlap(Some(wild), Some(host)) && hostname::intersect(wild, host) == Some(**host)
            })
            .map(|host| (*host).to_owned())
            .collect();
        if !covered.is_empty() {
            notices.insert((
                "OverlappingHosts",
                format!(
                    "host {wild} covers {}: Tyk Gateway does not prefer the more specific host; give them different paths, or \
                     different data planes",
                    messages::list(covered)
                ),
            ));
        }
    }
}
