//! Remembers the documents that Tyk has refused, so that the status of their definitions can say so. The model cannot know.

use std::{collections::BTreeMap, sync::Arc};

use reconcile_kit::Condition;

use crate::{
    model::Model,
    objects::Key,
    verdict::{BaseDocument, Changes, DefinitionVerdict},
};

/// Tyk's refusal of an API that is made from a definition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RefusedDocument {
    pub(crate) base: Arc<BaseDocument>,
    pub(crate) answer: String,
}

/// By route.
#[derive(Default)]
pub(super) struct Refusals(BTreeMap<Key, RefusedDocument>);

impl Refusals {
    pub(super) fn record(&mut self, route: &Key, refused: Option<RefusedDocument>) -> Changes {
        let mut changes = Changes::default();
        if self.0.get(route) != refused.as_ref() {
            let old = self.0.remove(route);
            changes
                .definitions
                .extend(old.iter().chain(&refused).map(|one| one.base.definition.clone()));
            self.0.extend(refused.map(|refused| (route.clone(), refused)));
        }
        changes
    }

    /// Withdraws the acceptance of a definition while a route still wants the refused document.
    pub(super) fn amend(&self, model: &Model, definition: &Key, verdict: &mut DefinitionVerdict) {
        let mut own = self
            .0
            .iter()
            .filter(|(_, refused)| refused.base.definition == *definition);
        let current = own.find(|(route, refused)| {
            let mut plans = model.route(route).into_iter().flat_map(|verdict| &verdict.apis);
            // The document of a filter has the filter's name, which a definition may have too.
            plans.any(|plan| plan.base.as_ref() == Some(&refused.base))
                && model
                    .list_definitions_of(route)
                    .iter()
                    .any(|one| one.definition == *definition)
        });
        if let Some((route, refused)) = current
            && verdict.condition.status == true.into()
        {
            let message = format!(
                "Tyk refuses the document for {}, so this version of it has no effect; correct the document: {}",
                route.route_title(),
                refused.answer
            );
            verdict.condition = Condition::new("Accepted", false, "DocumentInvalid", message);
        }
    }
}
