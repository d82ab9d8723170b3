//! Plans the APIs of a route on one Gateway with extensions: every match of every rule on every host, each with a claim of its
//! own. Without extensions, `rules` groups the rules by path instead.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    actions::{Action, ActionPlanner},
    backend::Resolved,
    claims::{ApiAddress, Claim, Claimant},
    decisions::{Contribution, Load, PLACE_LIMIT, Place},
    doors::{Door, Doors, Guard},
    draft::{Base, DraftGateway, build_claimant, certificates},
    facts::GatewayFacts,
    fronts::{Offer, derive_plan, name_fronts},
    leaves::{Choice, Companion, name_on_port},
    limits::RouteSize,
    parent::{ParentRefusal, Parents},
    rules, text,
    view::View,
};
use crate::{
    extension::Extension,
    objects::{HttpRoute, route::Method},
    ranked::{Entrance, PathKind, PublicEntrance, Role, TykPort},
    translate::identity_of,
    verdict::{ApiPlan, Connection},
};

/// The rules of a route as they apply on one Gateway.
pub(super) struct Matching<'a> {
    view: &'a View<'a>,
    route: &'a HttpRoute,
    gateway: &'a GatewayFacts,
    doors: Doors<'a>,
    /// The actions of each served rule, by port.
    actions: BTreeMap<usize, BTreeMap<Option<TykPort>, Vec<Action>>>,
    /// The index of each dropped rule, and why.
    pub(super) dropped: Vec<(usize, String)>,
}

impl<'a> Matching<'a> {
    pub(super) fn new(
        view: &'a View<'a>,
        route: &'a HttpRoute,
        gateway: &'a GatewayFacts,
        doors: Doors<'a>,
        resolved: &[Vec<Resolved>],
    ) -> Self {
        let (mut actions, mut dropped) = (BTreeMap::new(), Vec::new());
        for (index, (rule, resolved)) in route.rules.iter().zip(resolved).enumerate() {
            let refusals = rule.list_refusals(view.settings.extensions);
            if !refusals.is_empty() {
                dropped.push((index, text::list(refusals.iter().map(ToString::to_string))));
                continue;
            }
            let by_port = doors.iter().map(|(port, door)| {
                let port = *port;
                let actions = ActionPlanner { view, route, gateway, port, door }.plan_actions(rule, resolved)?;
                for (at, matched) in rule.matches.iter().enumerate() {
                    let choice = Choice { rule, matched, actions: &actions, port };
                    if !Load::default().try_add(&choice.list_branches(|_| Arc::default()), PLACE_LIMIT) {
                        let limit = PLACE_LIMIT.bytes >> 10;
                        return Err(format!("matches[{at}]: its conditions exceed {limit} KiB in Tyk; use fewer or shorter ones"));
                    }
                }
                Ok((port, actions))
            });
            match by_port.collect() {
                Ok(by_port) => _ = actions.insert(index, by_port),
                Err(why) => dropped.push((index, format!("spec.rules[{index}].{why}"))),
            }
        }
        Self {
            view,
            route,
            gateway,
            doors,
            actions,
            dropped,
        }
    }

    pub(super) fn has_rules(&self) -> bool {
        !self.actions.is_empty()
    }

    /// Lists the matches on one port with their positions. Of two equal matches, the first one counts.
    fn list_choices(&self, port: Option<TykPort>) -> Vec<((usize, usize), Choice<'_>)> {
        let (mut choices, mut seen) = (Vec::new(), BTreeSet::new());
        for (index, by_port) in &self.actions {
            let Some((rule, actions)) = self.route.rules.get(*index).zip(by_port.get(&port)) else {
                continue;
            };
            for (at, matched) in rule.matches.iter().enumerate() {
                let choice = Choice {
                    rule,
                    matched,
                    actions,
                    port,
                };
                if seen.insert(choice.name_match()) {
                    choices.push(((*index, at), choice));
                }
            }
        }
        choices
    }

    /// Adds the leaves and their checks to the route's size, before any plan is built.
    pub(super) fn add_size(&self, size: &mut RouteSize, base: &Base) {
        for (port, door) in &self.doors {
            for (_, choice) in self.list_choices(*port) {
                let copies = door.reach.len()
                    * (1 + usize::from(
                        choice.rule.filters.host.is_some() || choice.rule.filters.redirect.is_some(),
                    ));
                let checks = choice
                    .list_branches(|_| Arc::default())
                    .into_iter()
                    .flat_map(|branch| branch.checks);
                let checks: usize = checks.map(|check| check.estimate_bytes()).sum();
                size.add_bytes(checks * Method::ALL.len() * door.reach.len());
                for action in choice.actions {
                    let bytes =
                        rules::estimate_leaf(&choice.matched.path, &action.operation, &action.targets);
                    size.add_apis(copies, bytes, base.as_ref().ok().and_then(Option::as_ref));
                }
            }
        }
    }

    pub(super) fn plan_gateway(&self, base: Base) -> DraftGateway {
        let mut draft = DraftGateway {
            dropped: self.dropped.clone(),
            taken: self
                .doors
                .values()
                .flat_map(|door| &door.taken)
                .cloned()
                .collect(),
            is_ranked: true,
            ..DraftGateway::default()
        };
        let reachable = self
            .gateway
            .connection
            .as_ref()
            .ok()
            .zip(self.gateway.site.as_ref());
        if reachable.is_some() {
            draft.refusal = base.as_ref().err().cloned();
        }
        for (port, door) in &self.doors {
            let Some((connection, site)) = reachable else {
                self.list_unplanned(&mut draft, *port, door);
                continue;
            };
            let site = port.map_or_else(
                || Arc::clone(site),
                |port| format!("{site}\n{}", port.number).into(),
            );
            let frame = ApiPlan {
                base: base.clone().unwrap_or_default(),
                ..self.build_frame(connection)
            };
            self.plan_door(&mut draft, (*port, door), &site, &frame);
        }
        if let (Ok(_), Some(refusal)) = (&base, draft.refusal.clone()) {
            // A conflict shows only in a plan, and changes what all matches keep.
            return self.plan_gateway(Err(refusal));
        }
        draft
            .plans
            .sort_by(|(a, ..), (b, ..)| (&a.host, &a.path).cmp(&(&b.host, &b.path)));
        draft
    }

    /// Lists the APIs that may have been written earlier, and must stay while the connection is missing.
    fn list_unplanned(&self, draft: &mut DraftGateway, port: Option<TykPort>, door: &Door<'_>) {
        let mut keys = Vec::new();
        for (_, choice) in self.list_choices(port) {
            keys.extend(choice.list_keys());
            keys.extend(name_fronts(&choice.name_place()));
        }
        for (host, parents) in &door.hosts {
            let parents = Parents::from(parents.as_slice());
            let ids = keys.iter().map(|key| self.identify(host.as_deref(), key));
            draft
                .unplanned
                .extend(ids.map(|id| (Arc::clone(&parents), id, None)));
        }
        for (name, guard) in &door.guards {
            let id = self.identify(Some(name), &name_guard(port));
            draft
                .unplanned
                .push((guard.parents.iter().copied().collect(), id, None));
        }
    }

    fn identify(&self, host: Option<&str>, key: &str) -> String {
        identity_of(&self.route.meta.key, &self.gateway.key, host, key)
    }

    fn build_frame(&self, connection: &Arc<Connection>) -> ApiPlan {
        ApiPlan {
            route: self.route.meta.key.clone(),
            gateway: self.gateway.key.clone(),
            connection: Arc::clone(connection),
            host: None,
            path: "/".to_owned(),
            tags: self.gateway.tags.to_vec(),
            certificates: Vec::new(),
            targets: Vec::new(),
            prefix: None,
            operations: Default::default(),
            base: None,
            ranked: None,
        }
    }

    fn build_entrance(&self, path: PathKind, port: Option<TykPort>) -> PublicEntrance {
        let is_any_case = self.view.settings.extensions.has(Extension::HostCase);
        PublicEntrance {
            path,
            port,
            is_any_case,
        }
    }

    fn plan_door(
        &self,
        draft: &mut DraftGateway,
        (port, door): (Option<TykPort>, &Door<'_>),
        site: &Arc<str>,
        frame: &ApiPlan,
    ) {
        let certificates = certificates(self.route, door.listeners.iter().copied());
        let choices = self.list_choices(port);
        let is_closed = draft.refusal.as_ref().is_some_and(ParentRefusal::is_closing);
        let hop_port = self.gateway.abilities.hop_port.filter(|_| !is_closed);
        for (number, (host, parents)) in door.hosts.iter().enumerate() {
            let parents = Parents::from(parents.as_slice());
            let claimant = build_claimant(self.route, self.gateway, frame.connection.mode, &parents);
            let mut frame = ApiPlan {
                host: host.clone(),
                ..frame.clone()
            };
            frame.certificates = host
                .as_ref()
                .and_then(|host| certificates.get(host).cloned())
                .unwrap_or_default();
            for (position, choice) in &choices {
                let (key, public) = (choice.name_match(), self.build_entrance(choice.kind(), port));
                let place = ApiAddress {
                    site: Arc::clone(site),
                    host: host.as_deref().map(Into::into),
                    path: key.as_str().into(),
                };
                let claim = Claim {
                    place: Arc::new(place),
                    claimant: Arc::clone(&claimant),
                };
                for mut plan in choice.plan_apis(&frame, public, hop_port) {
                    if is_closed {
                        plan.targets.clear();
                    }
                    if number == 0 && draft.refusal.is_none() {
                        draft.check_translation(&plan, &key, self.view.settings);
                    }
                    draft.plans.push((plan, claim.clone(), Arc::clone(&parents)));
                }
                let is_kept = draft.refusal.is_some() && !is_closed;
                if is_kept {
                    // Without the definition, the plans lack the forwarders that it needed.
                    let keep = |key: String| {
                        (
                            Arc::clone(&parents),
                            self.identify(host.as_deref(), &key),
                            Some(claim.clone()),
                        )
                    };
                    draft.unplanned.extend(choice.list_keys().into_iter().map(keep));
                }
                draft.rules.insert(key, vec![position.0]);
                let contribution = Arc::new(Contribution {
                    place: Place::new(site, host.as_deref(), &choice.matched.path, choice.kind()),
                    claimant: Arc::clone(&claimant),
                    position: *position,
                    specificity: choice.specificity(),
                    branches: choice.list_branches(|key| self.identify(host.as_deref(), key).into()),
                });
                let front = self.plan_front(choice, &frame, &contribution, is_kept);
                draft.offers.push(Offer {
                    contribution,
                    parents: Arc::clone(&parents),
                    claim: Some(claim),
                    front,
                });
            }
            for (name, guard) in door.guards.iter().filter(|(_, guard)| guard.host == *host) {
                draft
                    .offers
                    .push(offer_guard((name, guard), &frame, port, site, &claimant));
            }
        }
    }

    /// Plans the public API of a match that is written even while the route's leaves are only kept.
    fn plan_front(
        &self,
        choice: &Choice<'_>,
        frame: &ApiPlan,
        contribution: &Contribution,
        is_kept: bool,
    ) -> Option<ApiPlan> {
        let (key, role) = if contribution.is_conditional() {
            (choice.name_place(), Role::Selector(String::new(), Vec::new()))
        } else if is_kept {
            // The kept leaf may be missing, or have no rank yet. Its requests must not fall through to an open route.
            let key = choice.name_match();
            let leaf = self.identify(frame.host.as_deref(), &key);
            (Companion::Forwarder.name(&key), Role::Forwarder(leaf))
        } else {
            return None;
        };
        let entrance = Entrance::Public(self.build_entrance(choice.kind(), choice.port));
        let path = choice.matched.path.clone();
        Some(ApiPlan {
            path,
            ..derive_plan(frame, &key, entrance, role)
        })
    }
}

fn offer_guard(
    (host, Guard { parents, .. }): (&str, &Guard),
    frame: &ApiPlan,
    port: Option<TykPort>,
    site: &Arc<str>,
    claimant: &Arc<Claimant>,
) -> Offer {
    // Another spelling of the host must not get past the guard.
    let entrance = Entrance::Public(PublicEntrance {
        path: PathKind::Rest,
        port,
        is_any_case: true,
    });
    let mut guard = derive_plan(frame, &name_guard(port), entrance, Role::Guard);
    (guard.host, guard.certificates) = (Some(host.to_owned()), Vec::new());
    let contribution = Arc::new(Contribution {
        place: Place::new(site, Some(host), "/", PathKind::Rest),
        claimant: Arc::clone(claimant),
        position: (0, 0),
        specificity: Default::default(),
        branches: Vec::new(),
    });
    Offer {
        contribution,
        parents: parents.iter().copied().collect(),
        claim: None,
        front: Some(guard),
    }
}

fn name_guard(port: Option<TykPort>) -> String {
    name_on_port("guard", port)
}
