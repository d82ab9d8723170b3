//! One match of a route with the actions of its rule: its keys, its rank among the matches of a path,
//! and its branches in a decision list. Used with extensions only.

use std::{fmt::Write as _, sync::Arc};

use super::actions::Action;
use crate::{
    objects::{
        digest::hash_fields,
        limit_filter::RuleLimits,
        pattern::PathPattern,
        route::{Cors, Match, Method, PathRewrite, Refinement, Rule, ValueMatch},
    },
    openapi::Mount,
    translate::needs::DefinitionNeeds,
    verdict::ranked::{Branch, MAX_LISTEN_PATTERN, PathKind, RequestCheck, Scopes, TykPort},
};

/// The length of a digest in a key or a hop's path.
pub(in crate::model) const DIGEST_BYTES: usize = 12;

/// The last word in the keys of the APIs that belong to a leaf.
pub(in crate::model) const FORWARDER: &str = "forwarder";
pub(in crate::model) const ANSWER: &str = "answer";
pub(in crate::model) const PREFLIGHT: &str = "preflight";
pub(in crate::model) const GATE: &str = "gate";
pub(in crate::model) const SIDE_GATE: &str = "side-gate";
pub(in crate::model) const LIMITER: &str = "limiter";

/// A match with the actions of its rule, on one port of Tyk.
#[derive(Clone, Copy)]
pub(in crate::model) struct Choice<'a> {
    /// The indices of the rule and of the match.
    pub(in crate::model) position: (usize, usize),
    pub(in crate::model) rule: &'a Rule,
    pub(in crate::model) matched: &'a Match,
    pub(in crate::model) actions: &'a [Action],
    pub(in crate::model) limits: Option<&'a Arc<RuleLimits>>,
    pub(in crate::model) port: Option<TykPort>,
}

impl Choice<'_> {
    pub(in crate::model) fn kind(&self) -> PathKind {
        match self.matched.refinement.as_ref().is_some_and(|one| one.is_exact) {
            true => PathKind::Exact,
            false => PathKind::Prefix,
        }
    }

    /// Returns the key of the path and port. A plain prefix on the main port is its own key.
    pub(in crate::model) fn name_place(&self) -> String {
        let sign = if self.kind() == PathKind::Exact { "=" } else { "" };
        name_on_port(&format!("{sign}{}", self.matched.path), self.port)
    }

    /// Returns the key of the match: two matches with equal keys take the same requests.
    pub(in crate::model) fn name_match(&self) -> String {
        let mut key = self.name_place();
        if let Some(method) = self.matched.method {
            let _ = write!(key, " {}", method.as_str());
        }
        if self.has_checks()
            && let Some(Refinement {
                regex,
                headers,
                query,
                ..
            }) = self.matched.refinement.as_deref()
        {
            let lists = [("header", headers), ("query", query)];
            let values = lists.into_iter().flat_map(|(kind, list)| {
                list.iter()
                    .flat_map(move |one| [kind, &one.name, if one.is_regex { "~" } else { "=" }, &one.value])
            });
            let regex = regex.iter().flat_map(|regex| ["path", regex]);
            let _ = write!(key, " {}", hash_fields(regex.chain(values), DIGEST_BYTES));
        }
        key
    }

    /// Returns the key of a leaf that the match has for itself, beside the one for its path.
    pub(in crate::model) fn name_own_leaf(&self) -> String {
        append(
            &self.name_match(),
            if self.has_conditions() { "" } else { "rest" },
        )
    }

    fn has_checks(&self) -> bool {
        let (is_regex, _, headers, query) = self.specificity();
        is_regex || headers + query > 0
    }

    pub(in crate::model) fn list_checks(&self) -> Vec<RequestCheck> {
        let Some(refinement) = &self.matched.refinement else {
            return Vec::new();
        };
        let regex = refinement.regex.iter().cloned().map(RequestCheck::PathRegex);
        let headers = refinement.headers.iter().cloned().map(RequestCheck::Header);
        regex
            .chain(headers)
            .chain(refinement.query.iter().cloned().map(RequestCheck::Query))
            .collect()
    }

    pub(in crate::model) fn specificity(&self) -> (bool, bool, usize, usize) {
        self.matched.specificity()
    }

    /// Whether the match takes only some requests of its path.
    pub(in crate::model) fn has_conditions(&self) -> bool {
        self.matched.method.is_some() || self.has_checks()
    }

    pub(in crate::model) fn find_pattern(&self) -> Option<PathPattern> {
        let regex = self.matched.refinement.as_ref()?.regex.as_ref()?;
        Some(PathPattern::new(regex, MAX_LISTEN_PATTERN))
    }

    /// Returns the key of the selector that leads to the match.
    pub(in crate::model) fn name_front(&self) -> String {
        let confinement = self.find_pattern().filter(|pattern| pattern.listen.is_some());
        let digest = confinement.map(|pattern| hash_fields([pattern.regex], DIGEST_BYTES));
        append(&self.name_place(), &digest.unwrap_or_default())
    }

    pub(in crate::model) fn find_cors(&self) -> Option<&Arc<Cors>> {
        self.rule
            .filters
            .cors
            .as_ref()
            .filter(|cors| !cors.origins.is_empty())
    }

    /// Returns the replacement of the prefix, if it changes anything.
    pub(in crate::model) fn find_prefix(&self) -> Option<&String> {
        match &self.rule.filters.rewrite {
            Some(PathRewrite::Prefix(prefix)) if *prefix != self.matched.path => Some(prefix),
            _ => None,
        }
    }

    pub(in crate::model) fn mount(&self) -> Mount<'_> {
        Mount {
            path: &self.matched.path,
            replacement: self.find_prefix().map(String::as_str),
        }
    }

    /// Returns the key of a hop for the label of its action.
    pub(in crate::model) fn name_hop(&self, label: &str, backend: Option<usize>) -> String {
        let word = backend.map_or_else(|| "hop".to_owned(), |index| format!("hop-{index}"));
        self.name_helper(label, &word)
    }

    /// Returns the key of an API on the hop port for the label of its action.
    pub(in crate::model) fn name_helper(&self, label: &str, word: &str) -> String {
        append(&append(&self.name_match(), label), word)
    }

    /// Builds a branch for the requests of the match that also pass `checks`.
    pub(in crate::model) fn build_branch(
        &self,
        checks: &[RequestCheck],
        target: Arc<str>,
        scopes: Scopes,
    ) -> Branch {
        Branch {
            method: self.matched.method,
            checks: [&self.list_checks(), checks].concat(),
            target,
            scopes,
        }
    }

    /// Builds a branch for the preflights of the match's requests.
    pub(in crate::model) fn build_preflight(&self, checks: &[RequestCheck], target: Arc<str>) -> Branch {
        let asked = self.matched.method.filter(|method| *method != Method::Options);
        let checks = [&[RequestCheck::Preflight(asked)], checks].concat();
        Branch {
            method: Some(Method::Options),
            ..self.build_branch(&checks, target, Scopes::None)
        }
    }

    /// Returns the branch that leads preflights to a leaf whose definition answers them, if the match would not take them.
    pub(in crate::model) fn find_own_preflight(
        &self,
        needs: &DefinitionNeeds,
        leaf: Arc<str>,
    ) -> Option<Branch> {
        let is_missed = self
            .matched
            .method
            .is_some_and(|method| method != Method::Options);
        (needs.has_cors && is_missed).then(|| self.build_preflight(&[], leaf))
    }

    /// Lists the branches of the match, whose leaf has `key`. `identify` gives the id for a key.
    pub(in crate::model) fn list_branches(
        &self,
        key: &str,
        needs: &DefinitionNeeds,
        diverts_h2c: bool,
        identify: impl Fn(&str) -> Arc<str>,
    ) -> Vec<Branch> {
        // A selector removes forged headers itself, so only limits need the gate.
        let entry = if self.limits.is_some() { GATE } else { "" };
        let preflight = match self.find_cors() {
            Some(_) => Some(self.build_preflight(&[], identify(&append(key, PREFLIGHT)))),
            None if needs.has_cors => self.find_own_preflight(needs, identify(&append(key, entry))),
            None => None,
        };
        let scopes = needs.scopes_at(&self.matched.path);
        let mut branches = Vec::from_iter(preflight);
        for action in self.actions {
            let key = append(key, &action.label);
            if let Some(offer) = diverts_h2c.then(|| self.check_h2c()).flatten() {
                let checks = [&action.checks[..], &[offer]].concat();
                branches.push(self.build_branch(&checks, identify(&append(&key, SIDE_GATE)), scopes));
            }
            branches.push(self.build_branch(&action.checks, identify(&append(&key, entry)), scopes));
        }
        branches
    }

    /// Returns the check for an offer of h2c, unless the match has Tyk's one test of that header.
    fn check_h2c(&self) -> Option<RequestCheck> {
        let offer = ValueMatch {
            name: "Upgrade".to_owned(),
            value: "h2c".to_owned(),
            is_regex: false,
        };
        let mut own = self.matched.refinement.iter().flat_map(|one| &one.headers);
        own.all(|one| one.name != offer.name)
            .then_some(RequestCheck::Header(offer))
    }
}

/// Appends a word to a key, unless the word is empty.
pub(in crate::model) fn append(key: &str, word: &str) -> String {
    format!("{key} {word}").trim_end().to_owned()
}

/// Appends the port to a key, unless it is Tyk's main port. A demand for client certificates changes the key, so that no API
/// from before the demand is kept: it would open the whole port.
pub(in crate::model) fn name_on_port(key: &str, port: Option<TykPort>) -> String {
    match port {
        None => key.to_owned(),
        Some(port) if port.verifies_clients => format!("{key} :{}+clients", port.number),
        Some(port) => format!("{key} :{}", port.number),
    }
}
