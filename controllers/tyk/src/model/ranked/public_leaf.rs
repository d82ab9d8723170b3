//! Lets a leaf with conditions do without a selector, where the route has the path to itself. Used with extensions only.
//!
//! Tyk searches all its APIs at each step from one API to another, so a selector costs more the more APIs there are. The leaf
//! keeps the rank of a leaf: any selector outranks it, even while the route is paused.

use std::{collections::BTreeMap, sync::Arc};

use super::{
    leaves::publish,
    rule_match::{GATE, SIDE_GATE, append},
};
use crate::{
    objects::route::Method,
    translate::{identity, identity_of, needs::DefinitionNeeds},
    verdict::{
        ApiPlan, Target,
        ranked::{Branch, Leaf, RequestCheck, Role, Way},
    },
};

/// Returns the positions of the leaves among a route's APIs, by their ids and by those of their gates.
pub(in crate::model) fn index_leaves(apis: &[ApiPlan]) -> BTreeMap<String, usize> {
    let mut positions = BTreeMap::new();
    for (index, plan) in apis
        .iter()
        .enumerate()
        .filter(|(_, plan)| find_leaf(plan).is_some())
    {
        let gates = [GATE, SIDE_GATE]
            .into_iter()
            .filter_map(|word| identify_gate(plan, word));
        positions.extend(gates.chain([identity(plan)]).map(|id| (id, index)));
    }
    positions
}

fn identify_gate(leaf: &ApiPlan, word: &str) -> Option<String> {
    leaf.find_gating()?;
    let key = append(&leaf.ranked.as_ref()?.key, word);
    Some(identity_of(
        &leaf.route,
        &leaf.gateway,
        leaf.host.as_deref(),
        &key,
    ))
}

/// Gives the gate of a leaf the place of the selector `front`.
fn publish_gate(apis: &mut [ApiPlan], leaf: &ApiPlan, front: &ApiPlan) -> Option<()> {
    let key = append(&leaf.ranked.as_ref()?.key, GATE);
    let gate = apis.iter_mut().find(|plan| {
        (&plan.gateway, &plan.host) == (&leaf.gateway, &leaf.host)
            && plan.ranked.as_ref().is_some_and(|one| *one.key == key)
    })?;
    gate.ranked.as_mut()?.entrance = front.ranked.as_ref()?.entrance.clone();
    gate.certificates.clone_from(&front.certificates);
    Some(())
}

fn find_leaf(plan: &ApiPlan) -> Option<&Leaf> {
    plan.ranked.as_ref()?.role.as_leaf()
}

/// Makes one leaf serve a decision list in place of the selector `front`, if it can. Returns whether it does.
pub(in crate::model) fn try_publish(
    apis: &mut Vec<ApiPlan>,
    leaves: &BTreeMap<String, usize>,
    front: &ApiPlan,
    branches: &[Branch],
) -> bool {
    let (Some((index, mut plan)), Some(ranked)) = (plan_direct(apis, leaves, branches), &front.ranked) else {
        return false;
    };
    if plan.find_gating().is_none() {
        let needs = plan
            .base
            .as_ref()
            .map(|base| DefinitionNeeds::of(&base.document.value()));
        apis.extend(publish(
            &mut plan,
            front,
            ranked.entrance.clone(),
            &needs.unwrap_or_default(),
        ));
    } else if publish_gate(apis, &plan, front).is_none() {
        return false;
    }
    apis.get_mut(index).map(|old| *old = plan).is_some()
}

/// Returns the position of the leaf that can serve all branches, and its plan for that.
fn plan_direct(
    apis: &[ApiPlan],
    leaves: &BTreeMap<String, usize>,
    branches: &[Branch],
) -> Option<(usize, ApiPlan)> {
    let find = |branch: &Branch| {
        let index = *leaves.get(&*branch.target)?;
        Some((index, apis.get(index)?))
    };
    let is_preflight = |branch: &&Branch| {
        branch
            .checks
            .iter()
            .any(|check| matches!(check, RequestCheck::Preflight(_)))
    };
    // A public gate diverts offers of h2c itself, unless it diverts preflights.
    let undiverted = branches.iter().filter(|branch| {
        let plan = find(branch).map(|(_, plan)| plan);
        let plan = plan.filter(|plan| find_leaf(plan).is_some_and(|leaf| leaf.preflight.is_none()));
        plan.and_then(|plan| identify_gate(plan, SIDE_GATE)).as_deref() != Some(&*branch.target)
    });
    let (preflights, actual): (Vec<&Branch>, Vec<&Branch>) = undiverted.partition(is_preflight);
    let first = *actual.first()?;
    let (index, plan) = find(first)?;
    let (mut plan, mut leaf) = (plan.clone(), find_leaf(plan)?.clone());
    let (own, rest) = actual.split_at_checked(leaf.ways.len())?;
    let is_way = |(branch, way): (&&Branch, &Way)| {
        (&branch.target, branch.method, &branch.checks) == (&first.target, way.method, &way.checks)
    };
    let is_answered = |branch: &&Branch| {
        branch.target == first.target
            || leaf
                .preflight
                .as_ref()
                .is_some_and(|one| one.id == *branch.target)
    };
    if own.is_empty() || !own.iter().zip(&leaf.ways).all(is_way) || !preflights.iter().all(is_answered) {
        return None;
    }
    match rest {
        [] => {}
        [last] if last.is_unconditional() => absorb(&mut plan, &mut leaf, find(last)?.1)?,
        _ => return None,
    }
    let is_total = |method: &Method| leaf.list_ways(*method).1;
    let takes_others = leaf
        .ways
        .iter()
        .any(|way| way.method.is_none() && way.checks.is_empty());
    // A miss must reach the rewrite, before which a definition would authenticate or answer, and so would a redirect.
    let is_bare = plan.base.is_none()
        && leaf.cors.is_none()
        && plan
            .operations
            .values()
            .all(|one| one.redirect.is_none() && one.full_path.is_none());
    let has_misses = !plan.operations.keys().all(is_total)
        || (plan.operations.len() == Method::ALL.len() && !takes_others);
    if has_misses && !(is_bare && leaf.keeps_path) {
        return None;
    }
    leaf.rejects_misses = has_misses;
    plan.ranked.as_mut()?.role = Role::Leaf(Arc::new(leaf));
    Some((index, plan))
}

/// Makes a leaf also serve the requests that fall through to another leaf of its route, if the two differ in targets alone.
fn absorb(plan: &mut ApiPlan, leaf: &mut Leaf, other: &ApiPlan) -> Option<()> {
    let settings = Leaf {
        ways: Vec::new(),
        ..leaf.clone()
    };
    let is_shared = |(method, own)| other.operations.get(method) == Some(own);
    let is_alike = plan.base.is_none()
        && other.base.is_none()
        && leaf.keeps_path
        && settings == *find_leaf(other)?
        && plan.operations.iter().all(is_shared)
        && other.operations.values().all(|one| one.redirect.is_none());
    if !is_alike || (plan.targets != other.targets && plan.targets.len() > 1) {
        return None;
    }
    if plan.targets != other.targets {
        let own = plan.targets.pop().unwrap_or_else(Target::unresolved);
        for way in &mut leaf.ways {
            way.target.get_or_insert_with(|| own.clone());
        }
    }
    leaf.ways.push(Way {
        method: None,
        checks: Vec::new(),
        target: None,
    });
    plan.targets.clone_from(&other.targets);
    plan.operations = other.operations.clone();
    Some(())
}
