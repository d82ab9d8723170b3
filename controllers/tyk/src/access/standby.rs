//! Decides whether an API in Tyk may stay while its route cannot be written, or gives way to one that answers 500.
//!
//! A fault keeps the last good documents. Those may be older than the protection that the route now has, and must not serve then.

use std::sync::Arc;

use serde_json::Value;

use super::{
    authentication::{Authentication, find_exemption},
    destinations::leads_only_to,
    filter::{CHECKS, digest_checks},
};
use crate::{
    objects::{AuthenticationFilter, Key, route::Method},
    verdict::{
        ApiPlan, OperationPlan, Spared, Standby,
        ranked::{Entrance, HOP_PATH, Leaf, RankedApi, Role},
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

    /// Returns the standby for a plan that Tyk has refused, if that plan demands a credential.
    pub(crate) fn of_refused(plan: &ApiPlan) -> Option<Self> {
        let base = plan.base.as_ref()?;
        let spared = base
            .filter
            .as_deref()
            .map_or(Spared::Protected, Spared::of_filter);
        (Authentication::of(&base.document.value()) != Authentication::Open).then(|| Self::of(plan, spared))
    }

    /// The same for a route with a login. The earlier document stays only if it leads where the refused one would.
    pub(crate) fn of_refused_login(plan: &ApiPlan) -> Option<Self> {
        let targets = plan.targets.iter();
        let authorities: Arc<[String]> = targets.filter_map(|one| one.authority.clone()).collect();
        let has_hops = authorities.iter().any(|one| one.contains(HOP_PATH));
        (!plan.targets.is_empty()).then(|| {
            Self::of(
                plan,
                Spared::LeadingTo {
                    authorities,
                    has_hops,
                },
            )
        })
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

impl Spared {
    /// A filter that has changed since may reject clients that the kept document admits.
    pub(crate) fn of_filter(filter: &AuthenticationFilter) -> Self {
        Self::Filtered(digest_checks(filter))
    }

    pub(crate) fn includes(&self, document: &Value) -> bool {
        let is_protected = || Authentication::of(document) != Authentication::Open;
        let is_wholly_protected = || is_protected() && find_exemption(document).is_none();
        match self {
            Self::Nothing => false,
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
