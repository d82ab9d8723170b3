//! The kinds that a managed data plane consists of.

use reconcile_kit::ApiKind;

pub(super) use crate::index::cached::{CONTEXTS, SECRETS, SERVICES};

pub(super) const DEPLOYMENTS: ApiKind = ApiKind::new("apps", "v1", "Deployment", "deployments");
pub(super) const BUDGETS: ApiKind =
    ApiKind::new("policy", "v1", "PodDisruptionBudget", "poddisruptionbudgets");
pub(super) const POLICIES: ApiKind =
    ApiKind::new("networking.k8s.io", "v1", "NetworkPolicy", "networkpolicies");

/// The kinds of the children.
pub(crate) const OWNED: [ApiKind; 6] = [CONTEXTS, SECRETS, SERVICES, POLICIES, DEPLOYMENTS, BUDGETS];
