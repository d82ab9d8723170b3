//! Plans the APIs of a group of matches on one host: their leaf, and the APIs in front of it or behind it. Used with extensions
//! only. The plans depend on no other route.

use std::sync::Arc;

use super::{
    actions::Hop,
    gates::{decide_gating, plan_gates},
    hops::HopPlanner,
    leaf_group::{GroupMember, LeafGroup},
    plans::derive_plan,
    rule_match::{ANSWER, Choice, FORWARDER, PREFLIGHT, SIDE_GATE, append},
};
use crate::{
    model::route::weights,
    objects::{
        route::{Cors, Method},
        text::trim_path,
    },
    translate::{identity, identity_of, needs::DefinitionNeeds},
    verdict::{
        ApiPlan, Target,
        ranked::{
            Entrance, Forwarder, Leaf, PathKind, PathShare, Preflights, PublicEntrance, RankedApi, Role,
            Scopes, Transport, Way,
        },
    },
};

/// Plans the leaves of a route on one Gateway.
#[derive(Clone, Copy)]
pub(in crate::model) struct LeafPlanner<'a> {
    pub(in crate::model) needs: &'a DefinitionNeeds,
    pub(in crate::model) hop_port: Option<u16>,
    pub(in crate::model) is_any_case: bool,
}

impl LeafPlanner<'_> {
    /// Whether a rewrite to an absolute URL can lead to a backend of this member.
    pub(in crate::model) fn can_rewrite(&self, member: &GroupMember<'_>) -> bool {
        // Tyk would take a `$` for a captured group.
        let has_sign = |prefix: &String| prefix.contains('$') || member.choice.matched.path.contains('$');
        !self.needs.rewrites
            && member.action.operation.full_path.is_none()
            && !member.choice.find_prefix().is_some_and(has_sign)
    }

    /// Plans the APIs that all members of a group need. `frame` has the route, host, certificates and attached definition.
    pub(in crate::model) fn plan_apis(&self, group: &LeafGroup<'_>, frame: &ApiPlan) -> Vec<ApiPlan> {
        let Some(main) = group.find_main() else {
            return Vec::new();
        };
        let (choice, key) = (&main.choice, append(&group.key, &main.action.label));
        let (mut plan, mut leaf) = self.plan_leaf(group, main, frame);
        let has_carrier = leaf
            .location
            .as_ref()
            .is_some_and(|location| !location.is_scripted);
        let mut plans = Vec::new();
        if let Some(cors) = choice.find_cors().filter(|_| main.action.label.is_empty()) {
            // The way back would hide a request from the check of scopes, and a carrier would divert it again.
            let can_return = !has_carrier && self.needs.scopes == Scopes::None;
            let answer = plan_preflight(cors, &key, frame, can_return.then_some(&leaf));
            let methods = plan.operations.keys().copied().filter(|_| leaf.cors.is_some());
            leaf.preflight = Some(Preflights {
                id: identity(&answer),
                methods: methods.collect(),
            });
            plans.push(answer);
        }
        let mut own = self.choose_entrance(group, choice, &leaf);
        if let Some(gating) = &leaf.gating {
            let entrance = std::mem::replace(&mut own, Entrance::Internal);
            plans.extend(plan_gates(gating, &key, frame, entrance, leaf.preflight.clone()));
        }
        let preflight = if has_carrier { leaf.preflight.take() } else { None };
        plan.ranked = Some(Box::new(RankedApi {
            key: if has_carrier {
                append(&key, ANSWER)
            } else {
                key.clone()
            }
            .into(),
            entrance: Entrance::Internal,
            role: Role::Leaf(Arc::new(leaf)),
        }));
        plan.certificates.clear();
        let path = choice.matched.path.clone();
        if has_carrier {
            let role = Role::QueryCarrier(identity(&plan), preflight);
            plans.push(derive_plan(frame, &key, own, role));
        } else if own != Entrance::Internal {
            plans.extend(publish(&mut plan, frame, own, self.needs));
        }
        for label in main.action.spare_labels.iter().filter(|_| plan.base.is_some()) {
            plans.push(plan_spare(&plan, &append(&group.key, label)));
        }
        let others = plans.into_iter().map(|other| ApiPlan {
            path: if other.base.is_some() {
                other.path
            } else {
                path.clone()
            },
            ..other
        });
        std::iter::once(plan).chain(others).collect()
    }

    fn choose_entrance(&self, group: &LeafGroup<'_>, choice: &Choice<'_>, leaf: &Leaf) -> Entrance {
        if group.needs_selector(leaf.gating.as_ref().is_some_and(|one| one.diverts_h2c)) {
            return Entrance::Internal;
        }
        Entrance::Public(PublicEntrance {
            path: choice.kind(),
            port: choice.port,
            is_any_case: self.is_any_case,
        })
    }

    fn plan_leaf(&self, group: &LeafGroup<'_>, main: &GroupMember<'_>, frame: &ApiPlan) -> (ApiPlan, Leaf) {
        let (mut plan, mut leaf) = (frame.clone(), main.action.leaf.clone());
        let operation = |method: Method| {
            let taker = group.members.iter().find(|one| one.takes(method))?;
            Some((method, taker.action.operation.clone()))
        };
        plan.operations = Method::ALL.into_iter().filter_map(operation).collect();
        plan.targets = self.list_targets(main, frame);
        // A redirect without conditions has neither settings nor targets.
        if let Some(proxied) = group.members.iter().rfind(|one| one.is_proxied()) {
            leaf = proxied.action.leaf.clone();
            plan.prefix = proxied.choice.find_prefix().cloned();
            leaf.protocol = main
                .choice
                .port
                .map(|port| if port.is_secure { "https" } else { "http" });
            // Go's client for HTTP/2 refuses a request with an upgrade.
            leaf.has_websockets =
                leaf.transport != Transport::H2c && group.members.iter().any(|one| one.action.has_websockets);
            leaf.has_verified_clients = main.choice.port.is_some_and(|port| port.verifies_clients);
        }
        if leaf.is_scripted_redirect() {
            // A redirect needs no authentication.
            plan.base = None;
        }
        let is_whole = plan.operations.values().any(|one| one.full_path.is_some());
        leaf.keeps_path = plan.prefix.is_none() && !is_whole && !(self.needs.rewrites && plan.base.is_some());
        plan.path = match leaf.keeps_path && plan.base.is_none() {
            true => main.choice.matched.path.clone(),
            false => trim_path(&main.choice.matched.path),
        };
        leaf.gating = decide_gating(group, frame, self.needs);
        leaf.ways = self.list_ways(group, main, &plan);
        (plan, leaf)
    }

    fn list_ways(&self, group: &LeafGroup<'_>, main: &GroupMember<'_>, plan: &ApiPlan) -> Vec<Way> {
        // Stripping a prefix loses the slash of `/prefix/`. An absolute URL keeps it, but can name one backend only.
        let loses_slash = plan.path != "/" && plan.prefix.as_ref().is_some_and(|prefix| prefix != "/");
        let is_absolute = loses_slash && plan.targets.len() == 1 && self.can_rewrite(main);
        let (is_regex, ..) = main.choice.specificity();
        // A selector alone decides by regular expressions and by chance.
        let is_selected = is_regex || main.choice.actions.len() > 1;
        if (group.is_unconditional() || is_selected) && !is_absolute {
            return Vec::new();
        }
        let way = |one: &GroupMember<'_>| Way {
            method: one.choice.matched.method,
            checks: if is_selected {
                Vec::new()
            } else {
                one.choice.list_checks()
            },
            target: (one.is_proxied() && (is_absolute || !one.has_targets_of(main))).then(|| {
                self.list_targets(one, plan)
                    .pop()
                    .unwrap_or_else(Target::unresolved)
            }),
        };
        group.members.iter().map(way).collect()
    }

    fn list_targets(&self, member: &GroupMember<'_>, frame: &ApiPlan) -> Vec<Target> {
        let (Some(port), false) = (self.hop_port, member.action.hops.is_empty()) else {
            return member.action.targets.clone();
        };
        let host = member.choice.rule.filters.host.as_deref();
        let host = host.map_or_else(|| format!("127.0.0.1:{port}"), str::to_owned);
        let weigh = |hop: &Hop| {
            let path = HopPlanner { member, frame, port }.locate_entry(hop);
            (hop.weight, vec![Some(format!("{host}{path}"))])
        };
        weights::targets(&member.action.hops.iter().map(weigh).collect::<Vec<_>>())
    }

    /// Plans the APIs on the hop port that one member needs.
    pub(in crate::model) fn plan_hops(&self, member: &GroupMember<'_>, frame: &ApiPlan) -> Vec<ApiPlan> {
        let planner = self.hop_port.map(|port| HopPlanner { member, frame, port });
        planner.map(HopPlanner::plan_hops).unwrap_or_default()
    }
}

/// Plans the API for the preflights of the leaf with this key. Other requests return to that leaf if it is given.
fn plan_preflight(cors: &Arc<Cors>, key: &str, frame: &ApiPlan, leaf: Option<&Leaf>) -> ApiPlan {
    let back = leaf.map(|leaf| {
        let entry = append(key, if leaf.gating.is_some() { SIDE_GATE } else { "" });
        identity_of(&frame.route, &frame.gateway, frame.host.as_deref(), &entry)
    });
    let role = Role::Preflight(Arc::clone(cors), back);
    derive_plan(frame, &append(key, PREFLIGHT), Entrance::Internal, role)
}

/// Plans a leaf that nothing leads to, for a backend without weight. A key for all ids of the route then survives a new weight.
fn plan_spare(leaf: &ApiPlan, key: &str) -> ApiPlan {
    ApiPlan {
        base: leaf.base.clone(),
        operations: leaf.operations.clone(),
        ..derive_plan(leaf, key, Entrance::Internal, Role::Leaf(Arc::default()))
    }
}

/// Returns the share of a leaf that strips its prefix behind a public entrance, or `None` if a forwarder is cheaper: Tyk
/// compiles the template of a public listen path again for each operation with middleware.
fn find_stripping_share(plan: &ApiPlan, leaf: &Leaf, entrance: &Entrance) -> Option<PathShare> {
    let first = plan.operations.values().next()?;
    let is_bare = plan.operations.len() == Method::ALL.len()
        && plan.operations.values().all(|one| one == first)
        && first.full_path.is_none()
        && first.redirect.is_none()
        && leaf.cors.is_none()
        && leaf.preflight.is_none();
    if !is_bare || !matches!(entrance, Entrance::Public(public) if public.path == PathKind::Prefix) {
        return None;
    }
    if leaf.ways.is_empty() {
        return Some(PathShare::Whole);
    }
    let only_keeps_slash = leaf
        .ways
        .iter()
        .all(|way| way.checks.is_empty() && way.target.as_slice() == plan.targets);
    // Tyk decodes the whole path if it cannot strip the prefix as it was sent. Clients do not escape these characters.
    let is_never_escaped = plan
        .path
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "/-._".contains(c));
    // A shortcut would authenticate under another id.
    (only_keeps_slash && is_never_escaped && plan.base.is_none()).then_some(PathShare::Remainder)
}

/// Gives an internal leaf a public entrance, and returns the API that it needs beside it, if any. `front` has the certificates.
///
/// The operations of a definition need a literal listen path, which cannot carry a rank. Tyk's keys name the id of the API that
/// authenticates, so the leaf keeps its id. The other API always has the id of a forwarder, so that one replaces the other.
pub(in crate::model) fn publish(
    plan: &mut ApiPlan,
    front: &ApiPlan,
    entrance: Entrance,
    needs: &DefinitionNeeds,
) -> Option<ApiPlan> {
    let (has_base, leaf_id) = (plan.base.is_some(), || identity(plan));
    let RankedApi {
        key,
        role: Role::Leaf(leaf),
        ..
    } = plan.ranked.as_deref()?
    else {
        return None;
    };
    // The public copy for preflights would authenticate under another id.
    let is_rankable = !has_base || (needs.can_be_public && leaf.preflight.is_none());
    let share = if leaf.keeps_path {
        Some(PathShare::Whole)
    } else {
        find_stripping_share(plan, leaf, &entrance)
    };
    let Some(share) = share.filter(|_| is_rankable) else {
        let forwarder = Forwarder {
            leaf: leaf_id(),
            preflight: leaf.preflight.clone(),
            versioning: needs.versioning.clone(),
        };
        return Some(derive_plan(
            front,
            &append(key, FORWARDER),
            entrance,
            Role::Forwarder(forwarder.into()),
        ));
    };
    let copy = |leaf: Arc<Leaf>| ApiPlan {
        certificates: front.certificates.clone(),
        ranked: Some(Box::new(RankedApi {
            key: append(key, FORWARDER).into(),
            entrance: entrance.clone(),
            role: Role::Leaf(leaf),
        })),
        ..plan.clone()
    };
    if leaf.preflight.is_some() {
        // A public API diverts every request with a preflight's header, each time. So a copy is public, and the way back ends here.
        return Some(copy(Arc::clone(leaf)));
    }
    let shortcut = (share == PathShare::Remainder).then(|| {
        copy(Arc::new(Leaf {
            share: PathShare::Shortcut,
            ways: Vec::new(),
            ..Leaf::clone(leaf)
        }))
    });
    let ranked = plan.ranked.as_mut()?;
    ranked.entrance = entrance;
    if let (Role::Leaf(leaf), true) = (&mut ranked.role, shortcut.is_some()) {
        Arc::make_mut(leaf).share = share;
    }
    plan.certificates.clone_from(&front.certificates);
    shortcut
}
