//! Decides which matches of a route share a leaf. Used with extensions only.
//!
//! Tyk's keys, limits and quotas belong to an API id. So the matches of a path share the path's id wherever one API can serve
//! them, and an edit of conditions or backends changes no id.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use super::{
    leaf_group::{GroupMember, LeafGroup},
    leaves::LeafPlanner,
    rule_match::Choice,
};
use crate::{
    model::route::protection::{Protection, share_path},
    objects::route::Method,
    translate::attach,
    verdict::{ApiPlan, BaseDocument},
};

impl<'a> LeafGroup<'a> {
    /// Whether the members agree in everything that Tyk sets for a whole API.
    fn agrees_on_api(&self) -> bool {
        let of_all = |one: &GroupMember<'a>| (one.action.leaf.cors.clone(), one.choice.find_cors().cloned());
        let of_proxied = |one: &GroupMember<'a>| {
            let (prefix, filters) = (one.choice.find_prefix().cloned(), &one.choice.rule.filters);
            (
                one.action.leaf.clone(),
                prefix,
                filters.host.clone(),
                one.action.operation.full_path.clone(),
            )
        };
        self.members.iter().all(|one| one.action.leaf.location.is_none())
            && are_equal(self.members.iter().map(of_all))
            && are_equal(self.members.iter().filter(|one| one.is_proxied()).map(of_proxied))
    }

    /// Whether each method has one operation. Methods outside OpenAPI get only the header changes that all operations share.
    fn agrees_on_operations(&self) -> bool {
        let agrees_on = |method: Method| {
            let mut takers: Vec<&GroupMember<'_>> =
                self.members.iter().filter(|one| one.takes(method)).collect();
            let last = takers.iter().position(|one| one.choice.list_checks().is_empty());
            takers.truncate(last.map_or(takers.len(), |last| last + 1));
            are_equal(takers.into_iter().map(|one| &one.action.operation))
        };
        let serves_others = self
            .members
            .iter()
            .any(|one| !one.choice.has_conditions() && one.has_edits());
        Method::ALL.into_iter().all(agrees_on)
            && (!serves_others || are_equal(self.members.iter().map(|one| &one.action.operation)))
    }

    /// Whether a rewrite reaches the backends that are not the leaf's own.
    fn reaches_backends(&self, planner: LeafPlanner<'_>) -> bool {
        let is_other = |one: &&GroupMember<'_>| {
            one.is_proxied() && self.find_main().is_some_and(|main| !one.has_targets_of(main))
        };
        let has_checks = self
            .members
            .iter()
            .any(|one| !one.choice.list_checks().is_empty());
        let mut others = self.members.iter().filter(is_other);
        others.all(|one| {
            one.count_targets() <= 1 && planner.can_rewrite(one) && !(planner.needs.caches && has_checks)
        })
    }

    fn fits(&self, frame: &ApiPlan, planner: LeafPlanner<'_>) -> bool {
        let conflicts = || {
            planner
                .plan_apis(self, frame)
                .iter()
                .any(|plan| attach::conflict(plan) != Ok(None))
        };
        self.agrees_on_api()
            && self.agrees_on_operations()
            && self.reaches_backends(planner)
            && (frame.base.is_none() || !conflicts())
    }
}

fn are_equal<T: PartialEq>(mut values: impl Iterator<Item = T>) -> bool {
    values
        .next()
        .is_none_or(|first| values.all(|other| other == first))
}

/// Splits the matches of one port by the document of their leaves. The served rules of a path agree on it, and the stand-in for a
/// dropped rule follows them, because they may share its leaf.
pub(in crate::model) fn split_by_document<'a>(
    choices: &[Choice<'a>],
    protection: &Protection<'_>,
    is_served: impl Fn(&Choice<'_>) -> bool,
) -> Vec<(Option<Arc<BaseDocument>>, Vec<Choice<'a>>)> {
    let mut parts: Vec<(Option<Arc<BaseDocument>>, Vec<Choice<'a>>)> = Vec::new();
    for choice in choices {
        let of_path = choices
            .iter()
            .filter(|other| share_path(other.matched, choice.matched));
        let leader = of_path.min_by_key(|other| !is_served(other)).unwrap_or(choice);
        let base = protection.find_base(leader.position.0);
        match parts.iter_mut().find(|(known, _)| known.as_ref() == base) {
            Some((_, members)) => members.push(*choice),
            None => parts.push((base.cloned(), vec![*choice])),
        }
    }
    parts
}

/// Groups the matches of one port. `has_own_leaf` tells by its key whether a match has a leaf of its own in Tyk, which keys
/// may name: it keeps that leaf.
pub(in crate::model) fn group<'a>(
    choices: &[Choice<'a>],
    frame: &ApiPlan,
    planner: LeafPlanner<'_>,
    has_own_leaf: impl Fn(&str) -> bool,
) -> Vec<LeafGroup<'a>> {
    let (mut groups, mut places) = (Vec::new(), BTreeMap::<String, Vec<Choice<'a>>>::new());
    for choice in choices {
        let (is_regex, ..) = choice.specificity();
        match is_regex || (choice.has_conditions() && has_own_leaf(&choice.name_match())) {
            true => groups.extend(stand_alone(*choice, choice.name_match())),
            false => places.entry(choice.name_place()).or_default().push(*choice),
        }
    }
    for (place, mut choices) in places {
        choices.sort_by_key(|choice| Reverse(choice.specificity()));
        let Some(last) = choices.last().copied() else {
            continue;
        };
        let shared = match last.actions {
            [_] => vec![share(place, &choices, frame, planner)],
            _ => stand_alone(last, place),
        };
        let members = || shared.iter().flat_map(|group| &group.members);
        choices.retain(|choice| members().all(|member| member.choice.position != choice.position));
        groups.extend(
            choices
                .iter()
                .flat_map(|choice| stand_alone(*choice, choice.name_match())),
        );
        groups.extend(shared);
    }
    groups
}

fn stand_alone(choice: Choice<'_>, key: String) -> Vec<LeafGroup<'_>> {
    let group = |action| LeafGroup {
        key: key.clone(),
        members: vec![GroupMember::new(choice, action)],
    };
    choice.actions.iter().map(group).collect()
}

/// Returns the largest group that it finds around the last match. With a definition, rules that differ in filters or weights do
/// those behind the hop port, so that one API still authenticates.
fn share<'a>(
    key: String,
    choices: &[Choice<'a>],
    frame: &ApiPlan,
    planner: LeafPlanner<'_>,
) -> LeafGroup<'a> {
    let member = |choice: &Choice<'a>| match choice.actions {
        [action] => Some(GroupMember::new(*choice, action)),
        _ => None,
    };
    let mut members: Vec<GroupMember<'a>> = choices.iter().filter_map(member).collect();
    let direct = gather(&key, &members, frame, planner);
    if direct.members.len() == members.len() || frame.base.is_none() || planner.hop_port.is_none() {
        return direct;
    }
    let last = members.len() - 1;
    for (index, one) in members.iter_mut().enumerate() {
        let is_bare = !one.has_edits()
            && one.action.leaf.timeout.is_none()
            && (index == last || one.count_targets() <= 1);
        if one.is_proxied() && !is_bare {
            one.action.move_to_hops();
        }
    }
    let behind_hops = gather(&key, &members, frame, planner);
    if behind_hops.members.len() > direct.members.len() {
        behind_hops
    } else {
        direct
    }
}

/// Takes all members if they fit, and else the last one with each that fits to those before.
fn gather<'a>(
    key: &str,
    members: &[GroupMember<'a>],
    frame: &ApiPlan,
    planner: LeafPlanner<'_>,
) -> LeafGroup<'a> {
    let mut group = LeafGroup {
        key: key.to_owned(),
        members: members.to_vec(),
    };
    if members.len() == 1 || group.fits(frame, planner) {
        return group;
    }
    group.members.clear();
    for member in members.iter().rev() {
        group.members.insert(0, member.clone());
        if group.members.len() > 1 && !group.fits(frame, planner) {
            group.members.remove(0);
        }
    }
    group
}
