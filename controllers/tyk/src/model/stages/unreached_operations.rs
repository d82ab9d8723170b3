//! Tells a route which operations of its definition have middleware that the route's requests miss. Reads the finished plans.

use std::collections::BTreeMap;

use crate::{
    model::common::messages,
    objects::route::Method,
    openapi::Mount,
    verdict::{ApiPlan, Notice},
};

pub(super) struct UnreachedOperations {
    /// The sentence for the condition about limits.
    pub(super) sentence: String,
    pub(super) notice: Option<Notice>,
}

pub(super) fn find_unreached(plans: &[&ApiPlan]) -> Option<UnreachedOperations> {
    let base = plans
        .iter()
        .filter_map(|plan| plan.base.as_ref())
        .find(|base| base.contract.is_some())?;
    let mut mounts: BTreeMap<Method, Vec<Mount<'_>>> = BTreeMap::new();
    for plan in plans.iter().filter(|plan| plan.base.is_some()) {
        for (method, _) in plan.operations.iter().filter(|(_, one)| one.redirect.is_none()) {
            let known = mounts.entry(*method).or_default();
            if !known.contains(&plan.mount()) {
                known.push(plan.mount());
            }
        }
    }
    if mounts.is_empty() {
        return None;
    }
    let contract = base.contract.as_ref()?;
    let unreached = contract.list_unreached(&mounts);
    let is_expected = unreached.first()?.is_expected;
    let remedy = if contract.has_whole_paths() {
        "match these paths in the route, or correct spec.openAPI.basePath"
    } else {
        "match their methods, and set spec.openAPI if the document has whole paths"
    };
    let message = format!(
        "requests miss the checks of {} of TykOasApiDefinition {}: {} ({remedy})",
        messages::count(unreached.len(), "operation"),
        base.definition,
        // A semicolon separates the limits.
        messages::list_of(3, unreached.into_iter().map(|one| one.description)).replace("; ", ", ")
    );
    let notice = Notice::warning("UnreachedOperations", message);
    Some(UnreachedOperations {
        sentence: format!("{}: {}", notice.reason, notice.message),
        notice: (!is_expected).then_some(notice),
    })
}
