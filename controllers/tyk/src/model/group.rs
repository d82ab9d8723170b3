//! The matches of a route that share one leaf. Data; `sharing` forms the groups. Used with extensions only.

use super::{actions::Action, choice::Choice};
use crate::objects::route::Method;

/// A match with one of its actions.
#[derive(Clone)]
pub(super) struct GroupMember<'a> {
    pub(super) choice: Choice<'a>,
    pub(super) action: Action,
}

/// The matches of one leaf.
pub(super) struct LeafGroup<'a> {
    /// The key of the leaf, without the label of its action.
    pub(super) key: String,
    /// By precedence. Never empty.
    pub(super) members: Vec<GroupMember<'a>>,
}

impl<'a> GroupMember<'a> {
    pub(super) fn new(choice: Choice<'a>, action: &Action) -> Self {
        let mut action = action.clone();
        // Tyk's CORS answers every OPTIONS request itself, so a match for that method does without.
        if choice.matched.method == Some(Method::Options) {
            action.leaf.cors = None;
        }
        Self { choice, action }
    }

    pub(super) fn is_proxied(&self) -> bool {
        self.action.operation.redirect.is_none()
    }

    pub(super) fn takes(&self, method: Method) -> bool {
        self.choice.matched.method.is_none_or(|only| only == method)
    }

    pub(super) fn has_edits(&self) -> bool {
        let operation = &self.action.operation;
        !(operation.request_headers.is_empty() && operation.response_headers.is_empty())
    }

    pub(super) fn count_targets(&self) -> usize {
        self.action.targets.len().max(self.action.hops.len())
    }

    pub(super) fn has_targets_of(&self, other: &Self) -> bool {
        let (own, theirs) = (&self.action, &other.action);
        self.choice.position == other.choice.position
            || (own.hops.is_empty() && theirs.hops.is_empty() && own.targets == theirs.targets)
    }
}

impl<'a> LeafGroup<'a> {
    /// Whether the leaf takes every request of its path, and needs no selector.
    pub(super) fn is_unconditional(&self) -> bool {
        matches!(&self.members[..], [only] if !only.choice.has_conditions() && only.choice.actions.len() == 1)
    }

    /// Returns the member whose targets are the leaf's own. They get the methods outside OpenAPI.
    pub(super) fn find_main(&self) -> Option<&GroupMember<'a>> {
        let mut members = self.members.iter().rev();
        let main = members.find(|one| one.is_proxied() || !one.choice.has_conditions());
        main.or(self.members.last())
    }
}
