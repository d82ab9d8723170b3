//! Plans the APIs of a route on one Gateway with extensions: every match of every rule on every host, each with a claim of its
//! own. Without extensions, `plain` groups the rules by path instead.

mod offers;
mod protected;
mod unplanned;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    actions::{Action, ActionPlanner},
    guards::{offer_guard, offer_server_name, plan_client_guard},
    isolation::{Door, Doors},
    kept_apis::Kept,
    leaf_group::{LeafGroup, Section},
    leaf_sharing::{self, split_by_document},
    leaves::LeafPlanner,
    mirrors,
    plans::{build_frame, derive_plan},
    rule_match::{Choice, FORWARDER, append},
    sessions::SessionPods,
};
use crate::{
    annotation::RecordedIds,
    installation::extension::Extension,
    model::{
        engine::{
            facts::{Attached, GatewayFacts},
            view::View,
        },
        plain::rules,
        precedence::{
            bypasses::Closure,
            claims::{ApiAddress, Claim, Claimant},
            decision_lists::{Contribution, Load, PLACE_LIMIT},
            place::Place,
        },
        route::{
            backend::Resolved,
            closed_rules::{self, Closing, DroppedRule},
            draft::{DraftGateway, Offer, build_claimant, certificates, read_record},
            limits::RouteLimits,
            parent::Parents,
            protection::Protection,
            size::RouteSize,
        },
    },
    objects::{
        HttpRoute,
        route::{Match, Method, Rule},
    },
    translate::{identity_of, needs::DefinitionNeeds},
    verdict::{
        ApiPlan, KeptCertificates, Spared,
        ranked::{Branch, Entrance, PathKind, PublicEntrance, Role, TykPort},
    },
};

type ActionsByPort = BTreeMap<Option<TykPort>, Vec<Action>>;

/// The rules of a route as they apply on one Gateway.
pub(in crate::model) struct Matching<'a> {
    view: &'a View<'a>,
    route: &'a HttpRoute,
    gateway: &'a GatewayFacts,
    doors: Doors<'a>,
    /// The actions of each rule that gets APIs.
    actions: BTreeMap<usize, ActionsByPort>,
    /// The rules that answer 500 in place of dropped ones.
    closed: BTreeMap<usize, Rule>,
    pub(in crate::model) dropped: Vec<DroppedRule>,
    needs: DefinitionNeeds,
    /// The APIs that the route has in Tyk.
    record: RecordedIds,
    closures: Vec<&'a Closure>,
}

/// One host of a door.
struct HostPlan<'a> {
    frame: ApiPlan,
    site: &'a Arc<str>,
    parents: Parents,
    claimant: Arc<Claimant>,
    protection: &'a Protection<'a>,
    /// Whether a plan can be translated does not depend on its host, so only the first host's plans are tried.
    is_first: bool,
}

impl HostPlan<'_> {
    fn claim(&self, choice: &Choice<'_>) -> Claim {
        let place = ApiAddress {
            site: Arc::clone(self.site),
            host: self.frame.host.as_deref().map(Into::into),
            path: choice.name_match().into(),
        };
        Claim {
            place: Arc::new(place),
            claimant: Arc::clone(&self.claimant),
        }
    }
}

impl<'a> Matching<'a> {
    pub(in crate::model) fn new(
        view: &'a View<'a>,
        route: &'a HttpRoute,
        gateway: &'a GatewayFacts,
        doors: Doors<'a>,
        resolved: &[Vec<Resolved>],
        closing: Closing<'_>,
    ) -> Self {
        let mut matching = Self {
            view,
            route,
            gateway,
            doors,
            actions: BTreeMap::new(),
            closed: BTreeMap::new(),
            dropped: Vec::new(),
            needs: DefinitionNeeds::default(),
            record: read_record(view.settings, route).unwrap_or_default(),
            closures: view.closures(&route.meta.key, &gateway.key),
        };
        if !closing.is_route_refused {
            matching.serve_rules(resolved, closing);
        }
        matching.close_rules(closing);
        let hidden = super::hidden_matches::list_hidden(route, |rule| {
            matching.actions.contains_key(&rule) && !matching.closed.contains_key(&rule)
        });
        matching.dropped.extend(hidden);
        matching
    }

    fn serve_rules(&mut self, resolved: &[Vec<Resolved>], closing: Closing<'_>) {
        for (index, (rule, resolved)) in self.route.rules.iter().zip(resolved).enumerate() {
            if let Some(why) = closing.refuse_rule(index, rule, self.view.settings.extensions) {
                self.dropped.push(DroppedRule::new(index, why));
                continue;
            }
            match self.plan_rule(index, rule, resolved) {
                Ok(by_port) => _ = self.actions.insert(index, by_port),
                Err(why) => self
                    .dropped
                    .push(DroppedRule::new(index, format!("spec.rules[{index}].{why}"))),
            }
        }
    }

    fn close_rules(&mut self, closing: Closing<'_>) {
        let rules = self.route.rules.iter().enumerate();
        let (served, others): (Vec<_>, Vec<_>) =
            rules.partition(|(index, _)| self.actions.contains_key(index));
        let served: Vec<&Match> = served.iter().flat_map(|(_, rule)| &rule.matches).collect();
        for (index, rule) in others {
            let mut candidates = closing.list_closed_rules(index, rule, &served).into_iter();
            let planned = candidates.find_map(|one| Some((self.plan_rule(index, &one, &[]).ok()?, one)));
            if let Some((by_port, closed)) = planned {
                self.actions.insert(index, by_port);
                self.closed.insert(index, closed);
                closed_rules::note_rule(&mut self.dropped, index);
            }
        }
    }

    /// Returns the actions of a rule, or why it is dropped, beginning with a field path inside the rule.
    fn plan_rule(&self, index: usize, rule: &Rule, resolved: &[Resolved]) -> Result<ActionsByPort, String> {
        let Self {
            view, route, gateway, ..
        } = *self;
        let mut by_port = ActionsByPort::new();
        for (port, door) in &self.doors {
            let port = *port;
            let actions = ActionPlanner {
                view,
                route,
                gateway,
                port,
                door,
            }
            .plan_actions(rule, resolved)?;
            for (at, matched) in rule.matches.iter().enumerate() {
                let choice = Choice {
                    position: (index, at),
                    rule,
                    matched,
                    actions: &actions,
                    limits: None,
                    port,
                };
                if !Load::default().try_add(&list_nameless_branches(&choice), PLACE_LIMIT) {
                    let limit = PLACE_LIMIT.bytes >> 10;
                    return Err(format!(
                        "matches[{at}]: its conditions exceed {limit} KiB in Tyk; use fewer or shorter ones"
                    ));
                }
            }
            by_port.insert(port, actions);
        }
        Ok(by_port)
    }

    /// Takes the attached definition into account, also for a route that is paused.
    pub(in crate::model) fn with_definition(mut self, attached: Option<&Attached>) -> Self {
        self.needs = match attached.map(|attached| &attached.document) {
            None => DefinitionNeeds::default(),
            Some(Ok(base)) => DefinitionNeeds::of(&base.document.value()),
            Some(Err(_)) => DefinitionNeeds::of_unknown(),
        };
        self
    }

    pub(in crate::model) fn has_rules(&self) -> bool {
        !self.actions.is_empty()
    }

    /// Whether some API does more than answer 500 in place of a dropped rule.
    pub(in crate::model) fn is_serving(&self) -> bool {
        self.actions.len() > self.closed.len()
    }

    /// Lists the matches on one port. Of two equal matches, the first one counts.
    fn list_choices(&self, port: Option<TykPort>) -> Vec<Choice<'_>> {
        let (mut choices, mut seen) = (self.list_all_choices(port), BTreeSet::new());
        choices.retain(|choice| seen.insert(choice.name_match()));
        choices
    }

    fn list_all_choices(&self, port: Option<TykPort>) -> Vec<Choice<'_>> {
        let (view, route, gateway) = (self.view, self.route, self.gateway);
        let mut choices = Vec::new();
        for (index, by_port) in &self.actions {
            let Some((rule, actions)) = self.route.rules.get(*index).zip(by_port.get(&port)) else {
                continue;
            };
            let rule = self.closed.get(index).unwrap_or(rule);
            for (at, matched) in rule.matches.iter().enumerate() {
                choices.push(Choice {
                    position: (*index, at),
                    rule,
                    matched,
                    actions,
                    limits: RouteLimits { view, route, gateway }.find(rule),
                    port,
                });
            }
        }
        choices
    }

    /// Adds the leaves and their checks to the route's size, before any plan is built.
    pub(in crate::model) fn add_size(&self, size: &mut RouteSize, protection: &Protection<'_>) {
        for (port, door) in &self.doors {
            let hosts = door.reach.len();
            if port.is_some_and(TykPort::has_client_guard) {
                let authorities = door.find_authorities().into_iter().flat_map(|all| all.iter());
                size.add_apis(1, authorities.map(String::len).sum());
            }
            for choice in self.list_choices(*port) {
                let checks = list_nameless_branches(&choice)
                    .into_iter()
                    .flat_map(|branch| branch.checks);
                let checks: usize = checks.map(|check| check.estimate_bytes()).sum();
                size.add_bytes(checks * Method::ALL.len() * hosts);
                let estimate =
                    |operation, targets| rules::estimate_leaf(&choice.matched.path, operation, targets);
                let document = protection.find_base(choice.position.0);
                for action in choice.actions {
                    let copies = hosts * (1 + usize::from(choice.rule.filters.redirect.is_some()));
                    size.add_apis(copies, estimate(&action.operation, &action.targets));
                    if let Some(limits) = choice.limits {
                        size.add_apis(
                            2 * hosts,
                            limits.allow.iter().chain(&limits.deny).map(String::len).sum(),
                        );
                    }
                    size.add_document(copies, document, choice.mount());
                    for hop in &action.hops {
                        size.add_bytes(estimate(&hop.operation, &hop.targets) * hosts);
                        if let Some(bytes) = hop.sessions.as_ref().map(SessionPods::estimate_bytes) {
                            size.add_apis(hosts, bytes);
                        }
                    }
                    // One API for each backend, or one more for a changed Host.
                    let more = action
                        .hops
                        .len()
                        .saturating_sub(usize::from(choice.rule.filters.host.is_none()));
                    size.add_apis(more * hosts, 0);
                    // By the spec, so that a mirror's Service cannot take the route over its limit by appearing.
                    let carriers = mirrors::list_words(choice.rule).len();
                    size.add_apis(carriers * hosts, mirrors::MIRROR_BYTES);
                    for mirror in &action.mirrors {
                        let scripts = action.hops.len() * mirrors::MIRROR_BYTES / action.mirrors.len();
                        size.add_bytes((scripts + estimate(&action.operation, &mirror.targets)) * hosts);
                    }
                }
            }
        }
    }

    pub(in crate::model) fn plan_gateway(&self, protection: &Protection<'_>) -> DraftGateway {
        let mut draft = DraftGateway {
            dropped: self.dropped.clone(),
            taken: self
                .doors
                .values()
                .flat_map(|door| &door.taken)
                .cloned()
                .collect(),
            is_ranked: true,
            presences: self.list_presences(protection),
            ..DraftGateway::default()
        };
        let reachable = self
            .gateway
            .connection
            .as_ref()
            .ok()
            .zip(self.gateway.site.as_ref());
        if reachable.is_some() {
            draft.refusal.clone_from(&protection.refusal);
        }
        for (port, door) in &self.doors {
            let Some((connection, site)) = reachable else {
                self.list_unplanned(&mut draft, *port, door, protection);
                continue;
            };
            let site = port.map_or_else(
                || Arc::clone(site),
                |port| format!("{site}\n{}", port.number).into(),
            );
            let frame = build_frame(&self.route.meta.key, self.gateway, connection);
            draft
                .guards
                .extend(plan_client_guard(self.route, (*port, door), &frame));
            self.plan_door(&mut draft, (*port, door), &site, &frame, protection);
        }
        if protection.refusal.is_none() && draft.refusal.is_some() {
            // A conflict shows only in a plan, and changes what all matches keep.
            let mut refused = protection.clone();
            refused.refusal = draft.refusal;
            return self.plan_gateway(&refused);
        }
        draft
            .plans
            .sort_by(|(a, ..), (b, ..)| (&a.host, &a.path).cmp(&(&b.host, &b.path)));
        draft
    }

    fn identify(&self, host: Option<&str>, key: &str) -> String {
        identity_of(&self.route.meta.key, &self.gateway.key, host, key)
    }

    /// Whether the route has the API with this key on some host of a door.
    fn is_recorded(&self, door: &Door<'_>, key: &str) -> bool {
        !self.record.is_empty()
            && door
                .reach
                .iter()
                .any(|host| self.record.has_anywhere(&self.identify(host.as_deref(), key)))
    }

    fn recall<'c>(&self, choice: Choice<'c>, door: &Door<'_>) -> Kept<'c> {
        Kept::recall(choice, |key| self.is_recorded(door, key))
    }

    fn build_entrance(&self, path: PathKind, port: Option<TykPort>) -> PublicEntrance {
        let is_any_case = self.view.settings.extensions.has(Extension::HostCase);
        PublicEntrance {
            path,
            port,
            is_any_case,
        }
    }

    fn build_planner<'n>(&self, needs: &'n DefinitionNeeds) -> LeafPlanner<'n> {
        LeafPlanner {
            needs,
            hop_port: self.gateway.abilities.hop_port,
            is_any_case: self.view.settings.extensions.has(Extension::HostCase),
        }
    }

    /// Groups the matches of one port into leaves.
    fn group_leaves<'c>(
        &self,
        choices: &[Choice<'c>],
        door: &Door<'_>,
        frame: &ApiPlan,
        protection: &Protection<'_>,
    ) -> Vec<Section<'c>> {
        let is_served = |choice: &Choice<'_>| !self.closed.contains_key(&choice.position.0);
        let mut sections = Vec::new();
        for part in split_by_document(choices, protection, is_served) {
            let base = part.base.clone();
            let needs = base
                .as_ref()
                .map(|base| DefinitionNeeds::of(&base.document.value()));
            let needs = needs.unwrap_or_default();
            // Keys name the ids that a route with a definition has, and a route that is being deleted claims the places of its ids.
            let keeps_ids = base.is_some() || self.route.meta.deleting;
            let frame = ApiPlan {
                base,
                ..frame.clone()
            };
            let has_own_leaf = |key: &str| keeps_ids && self.is_recorded(door, key);
            let groups = leaf_sharing::group(&part, &frame, self.build_planner(&needs), has_own_leaf);
            sections.push(Section {
                base: frame.base,
                needs,
                groups,
            });
        }
        sections
    }

    fn plan_door(
        &self,
        draft: &mut DraftGateway,
        (port, door): (Option<TykPort>, &Door<'_>),
        site: &Arc<str>,
        frame: &ApiPlan,
        protection: &Protection<'_>,
    ) {
        // On a port that demands client certificates, only the guard has those of the listeners.
        let open = door
            .listeners
            .iter()
            .filter(|listener| listener.authorities.is_none());
        let certificates = certificates(self.route, open.copied());
        let choices = self.list_choices(port);
        let (sections, kept) = match draft.refusal {
            None => (self.group_leaves(&choices, door, frame, protection), Vec::new()),
            Some(_) => (
                Vec::new(),
                choices.iter().map(|choice| self.recall(*choice, door)).collect(),
            ),
        };
        for (number, (host, parents)) in door.hosts.iter().enumerate() {
            let mut frame = ApiPlan {
                host: host.clone(),
                ..frame.clone()
            };
            frame.certificates = host
                .as_ref()
                .and_then(|host| certificates.get(host).cloned())
                .unwrap_or_default();
            let mut on_host = HostPlan {
                claimant: build_claimant(
                    self.route,
                    self.gateway,
                    frame.connection.mode,
                    host.as_deref(),
                    parents,
                ),
                frame,
                site,
                protection,
                parents: parents.as_slice().into(),
                is_first: number == 0,
            };
            for section in &sections {
                on_host.frame.base.clone_from(&section.base);
                for group in &section.groups {
                    self.plan_group(draft, group, &on_host, self.build_planner(&section.needs));
                }
            }
            for kept in &kept {
                self.plan_kept(
                    draft,
                    kept,
                    &on_host,
                    protection.find_spared(kept.choice.position.0),
                );
            }
            self.plan_closures(draft, &choices, &on_host);
            for guard in door.guards.iter().filter(|(_, guard)| guard.host == *host) {
                let offer = offer_guard((guard.0, guard.1), &on_host.frame, port, site, &on_host.claimant);
                draft.offers.push(offer);
            }
            if self.view.settings.extensions.has(Extension::HostCase) {
                let HostPlan {
                    frame,
                    claimant,
                    parents,
                    ..
                } = &on_host;
                draft
                    .offers
                    .extend(offer_server_name(frame, port, site, claimant, parents));
            }
        }
    }

    fn plan_group(
        &self,
        draft: &mut DraftGateway,
        group: &LeafGroup<'_>,
        host: &HostPlan<'_>,
        planner: LeafPlanner<'_>,
    ) {
        let shared = planner.plan_apis(group, &host.frame);
        let diverts_h2c = shared
            .iter()
            .filter_map(ApiPlan::find_gating)
            .any(|one| one.diverts_h2c);
        for (index, member) in group.members.iter().enumerate() {
            let (choice, hops) = (&member.choice, planner.plan_hops(member, &host.frame));
            let claim = host.claim(choice);
            for plan in shared.iter().filter(|_| index == 0).chain(&hops) {
                if host.is_first && draft.refusal.is_none() {
                    draft.check_translation(plan, &claim.place.path);
                }
            }
            let plans = shared.iter().cloned().chain(hops);
            draft
                .plans
                .extend(plans.map(|plan| (plan, claim.clone(), Arc::clone(&host.parents))));
            if member.action.label.is_empty() {
                let identify = |key: &str| self.identify(host.frame.host.as_deref(), key).into();
                let branches = choice.list_branches(&group.key, planner.needs, diverts_h2c, identify);
                let is_conditional = choice.has_conditions() || choice.actions.len() > 1;
                let front = group.needs_selector(diverts_h2c).then_some(Front::Selector);
                self.offer(draft, host, (choice, claim), (branches, is_conditional), front);
            }
        }
    }

    /// Keeps the APIs of a match, and plans the public API that is written even so.
    fn plan_kept(
        &self,
        draft: &mut DraftGateway,
        kept: &Kept<'_>,
        host: &HostPlan<'_>,
        spared: Option<&Spared>,
    ) {
        let identify = |key: &str| self.identify(host.frame.host.as_deref(), key);
        let (choice, claim) = (&kept.choice, host.claim(&kept.choice));
        let keep = |key: String| (Arc::clone(&host.parents), identify(&key), Some(claim.clone()));
        draft.unplanned.extend(kept.list_keys().into_iter().map(keep));
        let ids = kept.list_keys().into_iter().map(|key| identify(&key));
        draft
            .kept_certificates
            .extend(KeptCertificates::of(&host.frame, ids));
        // This plan is never written. It makes the claim.
        let leaf = kept.plan_leaf(&host.frame, &kept.key);
        draft.plans.push((leaf, claim.clone(), Arc::clone(&host.parents)));
        let standbys = spared.map(|spared| kept.plan_standbys(&host.frame, spared));
        for standby in standbys.into_iter().flatten() {
            draft
                .standbys
                .push((standby, claim.clone(), Arc::clone(&host.parents)));
        }
        let branches = kept.list_branches(&self.needs, |key| identify(key).into());
        let front = match kept.is_conditional() {
            true => Front::Selector,
            // The kept leaf may be missing, or have no rank yet. Its requests must not fall through to an open route.
            false => Front::Forwarder(Role::Forwarder(
                kept.build_forwarder(&self.needs, identify).into(),
            )),
        };
        self.offer(
            draft,
            host,
            (choice, claim),
            (branches, kept.is_conditional()),
            Some(front),
        );
    }
}

/// The public API that a match needs besides those of its leaf.
enum Front {
    Selector,
    Forwarder(Role),
}

/// Lists the branches of a match, to measure them.
fn list_nameless_branches(choice: &Choice<'_>) -> Vec<Branch> {
    choice.list_branches("", &DefinitionNeeds::default(), false, |_| Arc::default())
}
