//! Plans the APIs of one match on one host: a leaf for each action, and the API in front or behind that a leaf needs. Used
//! with extensions only. The plans depend on no other route.

use std::{collections::BTreeMap, fmt::Write as _, sync::Arc};

use super::{actions::Action, fronts::derive_plan};
use crate::{
    digest::hash_fields,
    objects::route::{Match, Method, PathRewrite, Refinement, Rule},
    ranked::{Branch, Entrance, Leaf, PathKind, PublicEntrance, RankedApi, RequestCheck, Role, TykPort},
    translate::{identity, identity_of},
    verdict::{ApiPlan, Target},
};

/// A match with the actions of its rule, on one port of Tyk.
#[derive(Clone, Copy)]
pub(super) struct Choice<'a> {
    pub(super) rule: &'a Rule,
    pub(super) matched: &'a Match,
    pub(super) actions: &'a [Action],
    pub(super) port: Option<TykPort>,
}

/// A second API that an action may need. A route keeps an API only if [`Choice::list_keys`] lists its key.
#[derive(Clone, Copy)]
pub(super) enum Companion {
    /// Passes public requests to a leaf that cannot carry a rank.
    Forwarder,
    /// Answers with a redirect, behind the API that carries the query.
    Answer,
    /// Sends the request on with a changed Host.
    Hop,
}

impl Companion {
    const ALL: [Self; 3] = [Self::Forwarder, Self::Answer, Self::Hop];

    /// Returns the key of this API for the key of its action.
    pub(super) fn name(self, key: &str) -> String {
        let suffix = match self {
            Self::Forwarder => "forwarder",
            Self::Answer => "answer",
            Self::Hop => "hop",
        };
        format!("{key} {suffix}")
    }
}

/// The key of an API in front of a leaf, and its role for the id of that leaf.
type Front = (String, fn(String) -> Role);

/// The length of a digest in a key or a hop's path.
const DIGEST_BYTES: usize = 12;

impl Choice<'_> {
    pub(super) fn kind(&self) -> PathKind {
        match self.matched.refinement.as_ref().is_some_and(|one| one.is_exact) {
            true => PathKind::Exact,
            false => PathKind::Prefix,
        }
    }

    /// Returns the key of the path and port. A plain prefix on the main port is its own key.
    pub(super) fn name_place(&self) -> String {
        let sign = if self.kind() == PathKind::Exact { "=" } else { "" };
        name_on_port(&format!("{sign}{}", self.matched.path), self.port)
    }

    /// Returns the key of the match: two matches with equal keys take the same requests.
    pub(super) fn name_match(&self) -> String {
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

    fn has_checks(&self) -> bool {
        let (is_regex, _, headers, query) = self.specificity();
        is_regex || headers + query > 0
    }

    fn list_checks(&self) -> Vec<RequestCheck> {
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

    pub(super) fn specificity(&self) -> (bool, bool, usize, usize) {
        let counts = |one: &Refinement| (one.regex.is_some(), one.headers.len(), one.query.len());
        let (is_regex, headers, query) = self.matched.refinement.as_deref().map(counts).unwrap_or_default();
        (is_regex, self.matched.method.is_some(), headers, query)
    }

    /// Lists each action that the match can select, with its key and its method.
    fn list_actions(&self) -> impl Iterator<Item = (&Action, String, Option<Method>)> {
        let (key, method) = (self.name_match(), self.matched.method);
        self.actions.iter().filter_map(move |action| {
            let method = match action.is_preflight {
                true => Some(
                    method
                        .is_none_or(|only| only == Method::Options)
                        .then_some(Method::Options)?,
                ),
                false => method,
            };
            Some((
                action,
                format!("{key} {}", action.label).trim_end().to_owned(),
                method,
            ))
        })
    }

    /// Lists the keys of all APIs that the match may have in Tyk, with or without an attached definition.
    pub(super) fn list_keys(&self) -> Vec<String> {
        let keys = self.list_actions().flat_map(|(_, key, _)| {
            Companion::ALL
                .map(|companion| companion.name(&key))
                .into_iter()
                .chain([key])
        });
        keys.collect()
    }

    /// Lists the branches of the match. `target` gives the id for a key.
    pub(super) fn list_branches(&self, target: impl Fn(&str) -> Arc<str>) -> Vec<Branch> {
        let checks = self.list_checks();
        let branch = |(action, key, method): (&Action, String, _)| Branch {
            method,
            checks: [&checks[..], &action.checks].concat(),
            target: target(&key),
        };
        self.list_actions().map(branch).collect()
    }

    /// Plans the APIs. `frame` has the route, host, certificates and attached definition.
    pub(super) fn plan_apis(
        &self,
        frame: &ApiPlan,
        public: PublicEntrance,
        hop_port: Option<u16>,
    ) -> Vec<ApiPlan> {
        let mut plans = Vec::new();
        let has_checks = self.has_checks();
        for (action, key, method) in self.list_actions() {
            let (mut plan, mut leaf) = self.plan_leaf(frame, action, method);
            if let (Some(host), Some(port), false) = (&self.rule.filters.host, hop_port, action.is_preflight)
            {
                plans.push(insert_hop(&mut plan, &mut leaf, &key, host, port));
            }
            let own = match !has_checks && method.is_none() && action.checks.is_empty() {
                true => Entrance::Public(public),
                false => Entrance::Internal,
            };
            let (key, front): (_, Option<Front>) = if leaf.location.is_some() {
                (Companion::Answer.name(&key), Some((key, Role::QueryCarrier)))
            } else if own != Entrance::Internal && !leaf.keeps_path {
                // Stripping and the operations of a definition need a literal listen path, which cannot carry a rank. Tyk's
                // keys name the id of the API that authenticates, so the leaf keeps its id.
                (
                    key.clone(),
                    Some((Companion::Forwarder.name(&key), Role::Forwarder)),
                )
            } else {
                (key, None)
            };
            let entrance = if front.is_some() {
                Entrance::Internal
            } else {
                own.clone()
            };
            if entrance == Entrance::Internal {
                plan.certificates.clear();
            }
            let (key, role) = (key.into(), Role::Leaf(Arc::new(leaf)));
            plan.ranked = Some(Box::new(RankedApi { key, entrance, role }));
            if let Some((key, role)) = front {
                let front = derive_plan(frame, &key, own, role(identity(&plan)));
                plans.push(ApiPlan {
                    path: self.matched.path.clone(),
                    ..front
                });
            }
            plans.push(plan);
        }
        plans
    }

    fn plan_leaf(&self, frame: &ApiPlan, action: &Action, method: Option<Method>) -> (ApiPlan, Leaf) {
        let (mut plan, mut leaf) = (frame.clone(), action.leaf.clone());
        let methods = method.as_ref().map_or(&Method::ALL[..], std::slice::from_ref);
        let operations: BTreeMap<_, _> = methods
            .iter()
            .map(|method| (*method, action.operation.clone()))
            .collect();
        plan.operations = operations.into();
        plan.targets.clone_from(&action.targets);
        let rewrite = self
            .rule
            .filters
            .rewrite
            .as_ref()
            .filter(|_| !action.is_preflight);
        if let Some(PathRewrite::Prefix(prefix)) = rewrite {
            plan.prefix = Some(prefix.clone()).filter(|prefix| *prefix != self.matched.path);
        }
        if action.is_preflight {
            plan.base = None;
        }
        leaf.keeps_path =
            plan.base.is_none() && plan.prefix.is_none() && action.operation.full_path.is_none();
        plan.path = match leaf.keeps_path {
            true => self.matched.path.clone(),
            false => crate::objects::text::trim_path(&self.matched.path),
        };
        (plan, leaf)
    }
}

/// Appends the port to a key, unless it is Tyk's main port.
pub(super) fn name_on_port(key: &str, port: Option<TykPort>) -> String {
    port.map_or_else(|| key.to_owned(), |port| format!("{key} :{}", port.number))
}

/// Moves the targets of a leaf to a second API, and returns that API. Tyk sends a changed Host only to a forward proxy, so the
/// gateway acts as its own proxy.
fn insert_hop(plan: &mut ApiPlan, leaf: &mut Leaf, key: &str, host: &str, port: u16) -> ApiPlan {
    let key = Companion::Hop.name(key);
    let behind = Leaf {
        keeps_path: true,
        is_h2c: std::mem::take(&mut leaf.is_h2c),
        interleaves: leaf.interleaves,
        ..Leaf::default()
    };
    // The hop skips authentication, so its path depends on the credential for Tyk and cannot be guessed.
    let id = identity_of(&plan.route, &plan.gateway, plan.host.as_deref(), &key);
    let path = format!(
        "/rw-{}",
        hash_fields([plan.connection.fingerprint.0.as_str(), &id], DIGEST_BYTES)
    );
    let authority = Some(format!("{host}{path}"));
    let mut hop = derive_plan(
        plan,
        &key,
        Entrance::Hop(port, path.into()),
        Role::Leaf(Arc::new(behind)),
    );
    hop.targets = std::mem::replace(&mut plan.targets, vec![Target { authority, weight: 1 }]);
    leaf.hop_port = Some(port);
    hop
}
