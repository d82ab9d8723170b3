//! Decides whether two rules of one route may share a path although they are protected differently. `protection` closes a rule
//! that may not.

use std::cmp::Reverse;

use crate::{
    model::precedence::sample_requests::may_share_request,
    objects::route::{Match, Rule},
    phrases::{ENABLE_EXTENSION, MEANT_TO_BE_OPEN},
};

/// Whether two matches differ at most in method, headers and query.
pub(in crate::model) fn share_path(one: &Match, other: &Match) -> bool {
    fn describe(matched: &Match) -> (&str, bool, Option<&String>) {
        let refinement = matched.refinement.as_deref();
        let is_exact = refinement.is_some_and(|found| found.is_exact);
        (
            &matched.path,
            is_exact,
            refinement.and_then(|found| found.regex.as_ref()),
        )
    }
    describe(one) == describe(other)
}

/// Two rules with different protection, each with its index.
pub(super) struct RulePair<'a> {
    pub(super) own: (usize, &'a Rule),
    pub(super) other: (usize, &'a Rule),
}

impl RulePair<'_> {
    /// Returns the path of the first own match that shares it with a match of the other rule, and stands to that as `holds` says.
    fn find_path(&self, holds: impl Fn(&Match, &Match) -> bool) -> Option<&str> {
        let ((_, own), (_, other)) = (self.own, self.other);
        let mut matches = own.matches.iter();
        let found = matches
            .find(|own| (other.matches.iter()).any(|theirs| share_path(own, theirs) && holds(own, theirs)))?;
        Some(&found.path)
    }

    /// Explains that neither rule can be served. Without extensions, one API has a whole path, and so one authentication.
    pub(super) fn find_clash(&self, is_ranked: bool) -> Option<String> {
        let ((index, _), (at, _)) = (self.own, self.other);
        let path = self.find_path(|own, theirs| !is_ranked || own == theirs)?;
        let remedy = if is_ranked {
            "different paths, methods or headers"
        } else {
            &format!("different paths, or {ENABLE_EXTENSION} precedence")
        };
        Some(format!(
            "spec.rules[{index}].filters: spec.rules[{at}] has path {path} too, and another authentication; give both rules the \
             same AuthenticationFilter, or {remedy}"
        ))
    }

    /// Returns a path on which the own rule gets requests that the other one matches.
    pub(super) fn find_taken_path(&self) -> Option<&str> {
        let ((index, _), (at, _)) = (self.own, self.other);
        self.find_path(|own, theirs| {
            (own.specificity(), Reverse(index)) > (theirs.specificity(), Reverse(at))
                && may_share_request(own, theirs)
        })
    }

    /// Explains that the own rule, which has no filter, would get requests of the protected other one. Tools for canaries add
    /// such rules.
    pub(super) fn find_theft(&self) -> Option<String> {
        let ((index, _), (at, _)) = (self.own, self.other);
        let path = self.find_taken_path()?;
        Some(format!(
            "spec.rules[{index}].filters: the rule has no authentication, and would get requests for path {path} that \
             spec.rules[{at}] protects; give it an AuthenticationFilter, with anonymous if it is {MEANT_TO_BE_OPEN}"
        ))
    }
}
