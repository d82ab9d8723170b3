//! Tells which definitions apply to a route, and what is wrong with them. Needs no connection to Tyk, and recomputes nothing.

use crate::{
    model::{
        engine::{
            facts::{Attached, DocumentFault},
            graph::TargetKind,
        },
        stages::recompute::Model,
    },
    objects::Key,
};

/// The definition that gives a route its document on one or more of its Gateways.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AppliedDefinition {
    /// The TykOasApiDefinition.
    pub definition: Key,
    /// The field, the cause and the remedy, if the document cannot be used.
    pub fault: Option<String>,
    /// The fault is a slip, which closes the route whatever Tyk holds.
    pub has_slip: bool,
    /// The document could be read, and demands a credential.
    pub asks_authentication: bool,
}

fn describe(attached: &Attached) -> AppliedDefinition {
    let fault = attached.document.as_ref().err();
    AppliedDefinition {
        definition: attached.definition.clone(),
        fault: fault.map(|fault| match fault {
            DocumentFault::Unresolved(why) | DocumentFault::Invalid(why) | DocumentFault::Slip(why) => {
                why.clone()
            }
        }),
        has_slip: matches!(fault, Some(DocumentFault::Slip(_))),
        asks_authentication: attached.asks_authentication,
    }
}

impl Model {
    /// Lists the route's own definition, or else those of its Gateways. A route that is not ours has none.
    pub fn list_definitions_of(&self, route: &Key) -> Vec<AppliedDefinition> {
        let find = |target, key: &Key| self.answers.attached.get(&(target, key.clone()));
        let parents = self.route(route).into_iter().flat_map(|verdict| &verdict.parents);
        let mut applied: Vec<_> = parents
            .filter_map(|parent| {
                find(TargetKind::Route, route).or_else(|| find(TargetKind::Gateway, &parent.gateway))
            })
            .map(describe)
            .collect();
        applied.sort();
        applied.dedup();
        applied
    }
}
