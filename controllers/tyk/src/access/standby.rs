//! Decides whether an API in Tyk may stay while its route cannot be written, or gives way to one that answers 500.
//!
//! A fault keeps the last good documents. Those may be older than the protection that the route now has, and must not serve then.

use std::sync::Arc;

use serde_json::Value;

use super::{
    authentication::{Authentication, find_exemption},
    destinations::leads_only_to,
    filter::{CHECKS, digest_checks},
    schemes::read,
};
use crate::{
    objects::{AuthenticationFilter, Key, limit_filter::RuleLimits, route::Method},
    translate::{EXTENSION, limits::NETWORKS},
    verdict::{
        ApiPlan, OperationPlan, Spared, Standby,
        ranked::{Entrance, HOP_PATH, Leaf, RankedApi, Role, is_hop_path},
    },
};

/// The root key that names the definition of a document without authentication. Nothing else shows that it has had one.
const DEFINITION: &str = "x-routewright-definition";

/// Notes in the document of a definition where it comes from, unless it demands a credential.
pub(crate) fn mark_definition(document: &mut Value, definition: &Key) {
    let is_open = Authentication::of(document) == Authentication::Open;
    if let Some(root) = document.as_object_mut().filter(|_| is_open) {
        root.insert(DEFINITION.to_owned(), definition.to_string().into());
    }
}

impl Standby {
    /// Plans an API with the id and the entrance of `plan` that reaches no backend.
    pub(crate) fn of(plan: &ApiPlan, spared: Spared) -> Self {
        let leaf = Leaf {
            keeps_path: true,
            ..Leaf::default()
        };
        let ranked = plan.ranked.as_deref().map(|ranked| RankedApi {
            role: Role::Leaf(Arc::new(leaf)),
            ..ranked.clone()
        });
        let operations = Method::ALL.map(|method| (method, OperationPlan::default()));
        let plan = ApiPlan {
            targets: Vec::new(),
            prefix: None,
            operations: operations.into_iter().collect(),
            base: None,
            ranked: ranked.map(Box::new),
            ..plan.clone()
        };
        Self { plan, spared }
    }

    /// Returns the standby for a plan that Tyk has refused, unless that plan admits every client.
    pub(crate) fn of_refused(plan: &ApiPlan, has_login: bool) -> Option<Self> {
        let spared = Spared::of_credential(plan).or_else(|| Spared::of_login(plan).filter(|_| has_login));
        Some(Self::of(plan, Spared::with_networks(spared, plan.find_limits())?))
    }

    /// Whether the standby must be written. `shown` has the document of each member that has one, and `is_complete` tells
    /// whether every member has answered.
    pub(crate) fn is_due(&self, shown: &[Value], is_complete: bool) -> bool {
        // Requests for a missing public API would go to a shorter path, which may be open.
        let ranked = self.plan.ranked.as_ref();
        let is_public = ranked.is_none_or(|ranked| matches!(ranked.entrance, Entrance::Public(_)));
        let is_missing = shown.is_empty() && is_complete;
        (is_missing && is_public) || !shown.iter().all(|document| self.spared.includes(document))
    }
}

/// A hop's leaf has checked the client's address.
fn is_hop(document: &Value) -> bool {
    let server = read(document, &[EXTENSION, "server"]);
    let path = read(server, &["listenPath", "value"]).as_str();
    path.is_some_and(is_hop_path)
}

impl Spared {
    fn of_credential(plan: &ApiPlan) -> Option<Self> {
        let base = plan.base.as_ref()?;
        (Authentication::of(&base.document.value()) != Authentication::Open)
            .then(|| base.filter.as_deref().map_or(Self::Protected, Self::of_filter))
    }

    /// The earlier document stays only if it leads where the plan would.
    fn of_login(plan: &ApiPlan) -> Option<Self> {
        let targets = plan.targets.iter();
        let authorities: Arc<[String]> = targets.filter_map(|one| one.authority.clone()).collect();
        let has_hops = authorities.iter().any(|one| one.contains(HOP_PATH));
        (!plan.targets.is_empty()).then_some(Self::LeadingTo {
            authorities,
            has_hops,
        })
    }

    /// Also demands the networks of a LimitFilter. An outdated rate closes nothing.
    pub(crate) fn with_networks(spared: Option<Self>, limits: Option<&RuleLimits>) -> Option<Self> {
        match limits.and_then(RuleLimits::digest_networks) {
            Some(digest) if spared != Some(Self::Nothing) => Some(Self::Listed(digest, spared.map(Box::new))),
            _ => spared,
        }
    }

    /// Also demands a credential, if networks are all that is demanded.
    pub(crate) fn or_protected(self) -> Self {
        match self {
            Self::Listed(digest, None) => Self::Listed(digest, Some(Box::new(Self::Protected))),
            other => other,
        }
    }

    /// A filter that has changed since may reject clients that the kept document admits.
    pub(crate) fn of_filter(filter: &AuthenticationFilter) -> Self {
        Self::Filtered(digest_checks(filter))
    }

    pub(crate) fn includes(&self, document: &Value) -> bool {
        let is_protected = || Authentication::of(document) != Authentication::Open;
        let is_wholly_protected = || is_protected() && find_exemption(document).is_none();
        match self {
            Self::Nothing => false,
            Self::Listed(digest, rest) => {
                (is_hop(document) || document.get(NETWORKS).is_some_and(|found| found == digest))
                    && rest.as_ref().is_none_or(|rest| rest.includes(document))
            }
            Self::Protected => is_protected(),
            Self::WhollyProtected => is_wholly_protected(),
            Self::Filtered(checks) => {
                is_wholly_protected() && document.get(CHECKS).is_some_and(|found| found == checks)
            }
            Self::LeadingTo {
                authorities,
                has_hops,
            } => is_wholly_protected() || leads_only_to(document, authorities, *has_hops),
            Self::ProtectedOrFrom(definition) => {
                is_protected()
                    || document
                        .get(DEFINITION)
                        .is_some_and(|name| *name == definition.to_string())
            }
        }
    }
}
