//! Estimates the memory that an API takes in Tyk at the peak of a reload. Each figure is three times the heap that
//! `cargo bench-local tyk kinds` finds at rest, because a reload holds the old and the new APIs, and their garbage.

use crate::{
    objects::route::Method,
    verdict::{
        ApiPlan,
        ranked::{Entrance, Leaf, Mirroring, Role},
    },
};

/// A Tyk without APIs.
pub(super) const IDLE_KIB: u32 = 80 << 10;
/// A public API without middleware for its operations.
pub(super) const PLAIN_KIB: u32 = 145;
/// The same without the patterns of a rank and a host.
const INNER_KIB: u32 = 105;
/// The middleware of one operation.
const OPERATION_KIB: u32 = 20;
/// One branch of a selector, for all methods.
const BRANCH_KIB: u32 = 50;
/// The engine of a script, of which a reload builds a second one.
const ENGINE_KIB: u32 = 3 << 10;
/// Tyk holds a definition's text as several trees.
const DOCUMENT_FACTOR: usize = 27;
/// The patterns of an operation of a definition, and its second spelling.
const ATTACHED_OPERATION_KIB: usize = 30;

pub(super) fn estimate_kib(plan: &ApiPlan) -> u32 {
    let ranked = plan.ranked.as_deref();
    let methods = plan.operations.len();
    let (operations, branches, has_script) = match ranked.map(|ranked| (&ranked.role, &ranked.entrance)) {
        None => (methods, 0, false),
        Some((Role::Leaf(leaf), entrance)) => {
            let has_script = matches!(
                leaf.mirroring,
                Some(Mirroring::Source { .. } | Mirroring::Relay(_) | Mirroring::Decoder)
            );
            let operations = if has_operations(plan, leaf, entrance) {
                methods
            } else {
                0
            };
            (operations, leaf.ways.len().saturating_sub(1), has_script)
        }
        Some((Role::Selector(selector), _)) => {
            let rewritten = selector.list_rewritten(&plan.path).len();
            (
                rewritten,
                selector.branches.len() * rewritten / Method::ALL.len(),
                false,
            )
        }
        Some((Role::ServerName(_) | Role::Gate(_) | Role::Limiter(_), _)) => (0, 0, false),
        Some((Role::Redirector, _)) => (0, 0, true),
        Some(_) => (methods, 0, false),
    };
    let is_public = ranked.is_some_and(|ranked| matches!(ranked.entrance, Entrance::Public(_)));
    let base = if is_public { PLAIN_KIB } else { INNER_KIB };
    let document = estimate_document_kib(plan);
    let [operations, branches, document] =
        [operations, branches, document].map(|count| u32::try_from(count).unwrap_or_default());
    base + operations * OPERATION_KIB + branches * BRANCH_KIB + document + u32::from(has_script) * ENGINE_KIB
}

fn estimate_document_kib(plan: &ApiPlan) -> usize {
    let Some(base) = &plan.base else {
        return 0;
    };
    let operations = base
        .contract
        .as_ref()
        .map_or(0, |contract| contract.count_operations(plan.mount()));
    ((base.measure(plan.mount()) * DOCUMENT_FACTOR) >> 10) + operations * ATTACHED_OPERATION_KIB
}

/// Whether Tyk parses the bodies of an operation that has no `requestSizeLimit`.
pub(super) fn validates_unbounded_bodies(plan: &ApiPlan) -> bool {
    let contract = plan.base.as_ref().and_then(|base| base.contract.as_ref());
    contract.is_some_and(|contract| contract.parses_unbounded_bodies(plan.mount()))
}

/// Whether the operations of a leaf have middleware.
fn has_operations(plan: &ApiPlan, leaf: &Leaf, entrance: &Entrance) -> bool {
    let is_hop = matches!(entrance, Entrance::Hop(..));
    plan.operations.len() < Method::ALL.len()
        || !leaf.ways.is_empty()
        || leaf.sessions.is_some()
        || plan.refuses_damaged_forms()
        || plan.operations.values().any(|one| {
            one.full_path.is_some()
                || (one.redirect.is_some() && !leaf.is_scripted_redirect())
                || (is_hop && !one.request_headers.is_empty())
        })
}
