//! Finds the APIs that a match has in Tyk while they are only kept: the route is paused, or its definition is broken. Used with
//! extensions only.
//!
//! Which APIs were written depends on the definition and on the operator's version, so the route's annotation decides.

use std::sync::Arc;

use super::{
    actions::{label_slice, list_slices},
    mirrors,
    plans::derive_plan,
    rule_match::{ANSWER, Choice, FORWARDER, GATE, LIMITER, PREFLIGHT, SIDE_GATE, append},
    sessions::NEW_SESSIONS,
};
use crate::{
    translate::needs::DefinitionNeeds,
    verdict::{
        ApiPlan, Spared, Standby,
        ranked::{Branch, Entrance, Forwarder, Preflights, RequestCheck, Role},
    },
};

/// Begins the labels of the leaves that format 2 has for an allowed origin.
const FOR_ORIGIN: &str = "cors";

/// The APIs of one match.
pub(in crate::model) struct Kept<'a> {
    pub(in crate::model) choice: Choice<'a>,
    /// The key of its leaf.
    pub(in crate::model) key: String,
    /// The label and the checks of each leaf for actual requests, without regard to origins.
    slices: Vec<(String, Vec<RequestCheck>)>,
    has_preflight: bool,
    /// The last word in the key of the API that requests enter: that of a gate, or none.
    entry: &'static str,
    /// The origins that have leaves of their own.
    origins: Option<RequestCheck>,
}

impl<'a> Kept<'a> {
    /// `is_recorded` tells by its key whether the route has an API.
    pub(in crate::model) fn recall(choice: Choice<'a>, is_recorded: impl Fn(&str) -> bool) -> Self {
        let (is_regex, ..) = choice.specificity();
        let key = Some(choice.name_own_leaf()).filter(|own| is_regex || is_recorded(own));
        let key = key.unwrap_or_else(|| choice.name_place());
        let has = |word: &str| is_recorded(&append(&key, word));
        let cors = choice.find_cors();
        // A user may have removed the annotation, and no request must reach a list past its gate.
        let has_gate = has(GATE)
            || choice
                .limits
                .is_some_and(|limits| limits.has_networks() || !has(""));
        Self {
            slices: match has(&label_slice(0)) {
                true => list_slices(choice.rule),
                false => vec![Default::default()],
            },
            has_preflight: cors.is_some() && has(PREFLIGHT),
            entry: if has_gate { GATE } else { "" },
            origins: cors
                .filter(|_| has(FOR_ORIGIN))
                .map(|cors| RequestCheck::Origin(cors.origins.clone())),
            choice,
            key,
        }
    }

    pub(in crate::model) fn is_conditional(&self) -> bool {
        self.choice.has_conditions() || self.slices.len() > 1 || self.origins.is_some()
    }

    /// Lists the label and the checks of each leaf for actual requests.
    fn list_leaves(&self) -> Vec<(String, Vec<RequestCheck>)> {
        let for_origin = |origins: &RequestCheck| {
            let origins = origins.clone();
            let slices = self.slices.iter();
            slices.map(move |(label, checks)| {
                (
                    format!("{FOR_ORIGIN}{label}"),
                    [&checks[..], std::slice::from_ref(&origins)].concat(),
                )
            })
        };
        self.origins
            .iter()
            .flat_map(for_origin)
            .chain(self.slices.clone())
            .collect()
    }

    pub(in crate::model) fn list_leaf_keys(&self) -> impl Iterator<Item = String> {
        let leaves = self.list_leaves().into_iter();
        leaves.map(|(label, _)| append(&self.key, &label))
    }

    /// Plans an internal leaf without backends.
    pub(in crate::model) fn plan_leaf(&self, frame: &ApiPlan, key: &str) -> ApiPlan {
        ApiPlan {
            path: self.choice.matched.path.clone(),
            ..derive_plan(frame, key, Entrance::Internal, Role::Leaf(Arc::default()))
        }
    }

    /// Plans a standby for each leaf. The match's forwarder or selector is written anyway, and leads to them.
    pub(in crate::model) fn plan_standbys(&self, frame: &ApiPlan, spared: &Spared) -> Vec<Standby> {
        let keys = self.list_leaf_keys().chain(self.list_judged_hops(spared));
        let plans = keys.map(|key| self.plan_leaf(frame, &key));
        plans.map(|plan| Standby::of(&plan, spared.clone())).collect()
    }

    /// Lists the keys of all APIs that the match may have.
    pub(in crate::model) fn list_keys(&self) -> Vec<String> {
        let mut keys = Vec::new();
        keys.extend(self.has_preflight.then(|| append(&self.key, PREFLIGHT)));
        keys.extend(
            self.origins
                .iter()
                .map(|_| append(&self.key, &format!("{FOR_ORIGIN}{PREFLIGHT}"))),
        );
        for (label, _) in self.list_leaves() {
            let key = append(&self.key, &label);
            if self.entry == GATE {
                keys.extend([GATE, SIDE_GATE, LIMITER].map(|word| append(&key, word)));
            }
            keys.extend([append(&key, FORWARDER), append(&key, ANSWER), key]);
        }
        keys.extend(self.list_hop_keys());
        keys
    }

    fn list_hop_keys(&self) -> Vec<String> {
        let mut keys = Vec::new();
        for (label, _) in self.list_leaves() {
            let backends = (0..self.choice.rule.backends.len()).map(Some).chain([None]);
            keys.extend(
                backends
                    .clone()
                    .map(|backend| self.choice.name_hop(&label, backend)),
            );
            let mut words = mirrors::list_words(self.choice.rule);
            words.extend(self.choice.rule.session.iter().map(|_| NEW_SESSIONS.to_owned()));
            if !self.choice.rule.filters.mirrors.is_empty() {
                words.extend(backends.map(mirrors::name_original));
            }
            keys.extend(words.iter().map(|word| self.choice.name_helper(&label, word)));
        }
        keys
    }

    /// Lists the keys of the hops that need a standby. A leaf does not show whether its hop leads to a login.
    pub(in crate::model) fn list_judged_hops(&self, spared: &Spared) -> Vec<String> {
        match spared {
            Spared::LeadingTo { .. } => self.list_hop_keys(),
            Spared::Listed(_, Some(rest)) => self.list_judged_hops(rest),
            _ => Vec::new(),
        }
    }

    /// Lists the branches of the match. `identify` gives the id for a key.
    pub(in crate::model) fn list_branches(
        &self,
        needs: &DefinitionNeeds,
        identify: impl Fn(&str) -> Arc<str>,
    ) -> Vec<Branch> {
        let (choice, identify) = (&self.choice, |word: &str| identify(&append(&self.key, word)));
        let mut branches = Vec::new();
        if let Some(origins) = self.origins.as_ref().filter(|_| self.has_preflight) {
            let allowed = identify(&format!("{FOR_ORIGIN}{PREFLIGHT}"));
            branches.push(choice.build_preflight(std::slice::from_ref(origins), allowed));
        }
        branches.extend(match self.has_preflight {
            true => Some(choice.build_preflight(&[], identify(PREFLIGHT))),
            false => choice.find_own_preflight(needs, identify(self.entry)),
        });
        let scopes = needs.scopes_at(&choice.matched.path);
        let leaves = self.list_leaves().into_iter();
        branches.extend(leaves.map(|(label, checks)| {
            choice.build_branch(&checks, identify(append(&label, self.entry).trim_start()), scopes)
        }));
        branches
    }

    /// Builds the forwarder of a match without conditions.
    pub(in crate::model) fn build_forwarder(
        &self,
        needs: &DefinitionNeeds,
        identify: impl Fn(&str) -> String,
    ) -> Forwarder {
        Forwarder {
            leaf: identify(&append(&self.key, self.entry)),
            preflight: self.has_preflight.then(|| Preflights {
                id: identify(&append(&self.key, PREFLIGHT)),
                methods: Vec::new(),
            }),
            versioning: needs.versioning.clone(),
        }
    }
}
