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
    model::{
        precedence::presences::Access,
        route::{mixed_paths::share_path, protection::Protection},
    },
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
            && are_equal(self.members.iter().map(|one| one.choice.limits))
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

/// The matches of one port whose leaves are made from one document.
pub(in crate::model) struct DocumentPart<'a> {
    pub(in crate::model) base: Option<Arc<BaseDocument>>,
    pub(in crate::model) choices: Vec<Choice<'a>>,
    /// The matches whose path has its id in another part.
    pub(in crate::model) guests: Vec<Choice<'a>>,
}

/// Splits the matches of one port by the document of their leaves.
///
/// The id of a path stays with the last protected rule there, so that a new rule beside it breaks no key, and so that no id
/// turns from protected to open while another route's selector still leads to it. The closed form of a dropped rule follows that
/// rule, because they may share a leaf.
pub(in crate::model) fn split_by_document<'a>(
    choices: &[Choice<'a>],
    protection: &Protection<'_>,
    is_served: impl Fn(&Choice<'_>) -> bool,
) -> Vec<DocumentPart<'a>> {
    let mut parts: Vec<DocumentPart<'a>> = Vec::new();
    for choice in choices {
        let of_path = choices
            .iter()
            .filter(|other| share_path(other.matched, choice.matched));
        let owner = of_path.min_by_key(|other| {
            let is_protected = protection.find_access(other.position.0) == Access::Protected;
            (
                !is_served(other),
                !is_protected,
                other.specificity(),
                Reverse(other.position),
            )
        });
        let of_owner = protection.find_base(owner.unwrap_or(choice).position.0);
        let base = if is_served(choice) {
            protection.find_base(choice.position.0)
        } else {
            of_owner
        };
        if !parts.iter().any(|part| part.base.as_ref() == base) {
            parts.push(DocumentPart {
                base: base.cloned(),
                choices: Vec::new(),
                guests: Vec::new(),
            });
        }
        for part in parts.iter_mut().filter(|part| part.base.as_ref() == base) {
            let members = if base == of_owner {
                &mut part.choices
            } else {
                &mut part.guests
            };
            members.push(*choice);
        }
    }
    parts
}

/// Groups the matches of one part. `has_own_leaf` tells by its key whether a match has a leaf of its own in Tyk, which keys
/// may name: it keeps that leaf.
pub(in crate::model) fn group<'a>(
    part: &DocumentPart<'a>,
    frame: &ApiPlan,
    planner: LeafPlanner<'_>,
    has_own_leaf: impl Fn(&str) -> bool,
) -> Vec<LeafGroup<'a>> {
    let (mut groups, mut places) = (Vec::new(), BTreeMap::<String, Vec<Choice<'a>>>::new());
    for guest in &part.guests {
        groups.extend(stand_alone(*guest, guest.name_own_leaf()));
    }
    for choice in &part.choices {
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
