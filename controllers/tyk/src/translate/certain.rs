//! A cheap check that a plan can be translated. Builds no document.

use crate::{
    objects::text::token,
    verdict::{ApiPlan, OperationPlan},
};

/// Whether [`super::translate`] is certain to succeed; on `false` the caller must try it. Without an attached definition and a
/// ReplaceFullPath, only a substitution token can cause a refusal.
pub fn is_surely_translatable(plan: &ApiPlan) -> bool {
    let plain = |operation: &OperationPlan| {
        let edits = [&operation.request_headers, &operation.response_headers];
        let mut set = edits.iter().flat_map(|edit| edit.set.iter().chain(&edit.add));
        operation.full_path.is_none()
            && operation
                .redirect
                .as_ref()
                .is_none_or(|redirect| token(&redirect.location).is_none())
            && set.all(|(name, value)| token(name).is_none() && token(value).is_none())
            && edits
                .iter()
                .flat_map(|edit| &edit.remove)
                .all(|name| token(name).is_none())
    };
    let mut texts = [Some(&plan.path), plan.prefix.as_ref(), plan.host.as_ref()]
        .into_iter()
        .flatten()
        .chain([&plan.connection.org])
        .chain(plan.tags.iter())
        .chain(plan.targets.iter().filter_map(|target| target.authority.as_ref()));
    plan.base.is_none()
        && !plan.operations.is_empty()
        && texts.all(|text| token(text).is_none())
        && plan.operations.values().all(plain)
}
