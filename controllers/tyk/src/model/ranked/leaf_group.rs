//! The matches of a route that share one leaf. Data; `leaf_sharing` forms the groups. Used with extensions only.

use std::sync::Arc;

use super::{actions::Action, rule_match::Choice};
use crate::{objects::route::Method, translate::needs::DefinitionNeeds, verdict::BaseDocument};

/// A match with one of its actions.
#[derive(Clone)]
pub(in crate::model) struct GroupMember<'a> {
    pub(in crate::model) choice: Choice<'a>,
    pub(in crate::model) action: Action,
}

/// The matches of one leaf.
pub(in crate::model) struct LeafGroup<'a> {
    /// The key of the leaf, without the label of its action.
    pub(in crate::model) key: String,
    /// By precedence. Never empty.
    pub(in crate::model) members: Vec<GroupMember<'a>>,
}

/// The leaves that are made from one document.
pub(in crate::model) struct Section<'a> {
    pub(in crate::model) base: Option<Arc<BaseDocument>>,
    pub(in crate::model) needs: DefinitionNeeds,
    pub(in crate::model) groups: Vec<LeafGroup<'a>>,
}

impl<'a> GroupMember<'a> {
    pub(in crate::model) fn new(choice: Choice<'a>, action: &Action) -> Self {
        let mut action = action.clone();
        // Tyk's CORS answers every OPTIONS request itself, so a match for that method does without.
        if choice.matched.method == Some(Method::Options) {
            action.leaf.cors = None;
        }
        Self { choice, action }
    }

    pub(in crate::model) fn is_proxied(&self) -> bool {
        self.action.operation.redirect.is_none()
    }

    pub(in crate::model) fn takes(&self, method: Method) -> bool {
        self.choice.matched.method.is_none_or(|only| only == method)
    }

    pub(in crate::model) fn has_edits(&self) -> bool {
        let operation = &self.action.operation;
        !(operation.request_headers.is_empty() && operation.response_headers.is_empty())
    }

    pub(in crate::model) fn count_targets(&self) -> usize {
        self.action.targets.len().max(self.action.hops.len())
    }

    pub(in crate::model) fn has_targets_of(&self, other: &Self) -> bool {
        let (own, theirs) = (&self.action, &other.action);
        self.choice.position == other.choice.position
            || (own.hops.is_empty() && theirs.hops.is_empty() && own.targets == theirs.targets)
    }
}

impl<'a> LeafGroup<'a> {
    /// Whether the leaf takes every request of its path, and needs no selector.
    pub(in crate::model) fn is_unconditional(&self) -> bool {
        matches!(&self.members[..], [only] if !only.choice.has_conditions() && only.choice.actions.len() == 1)
    }

    /// Whether only a selector can lead to the leaf. A gate diverts either preflights or offers of h2c.
    pub(in crate::model) fn needs_selector(&self, diverts_h2c: bool) -> bool {
        !self.is_unconditional()
            || (diverts_h2c && self.members.iter().any(|one| one.choice.find_cors().is_some()))
    }

    /// Returns the member whose targets are the leaf's own. They get the methods outside OpenAPI.
    pub(in crate::model) fn find_main(&self) -> Option<&GroupMember<'a>> {
        let mut members = self.members.iter().rev();
        let main = members.find(|one| one.is_proxied() || !one.choice.has_conditions());
        main.or(self.members.last())
    }
}
