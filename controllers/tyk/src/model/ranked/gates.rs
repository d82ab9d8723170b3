//! Plans the APIs that act before a leaf does. Used with extensions only.
//!
//! ```text
//!  gate ──────┬──▶ (limiter) ──▶ leaf
//!  side gate ─┘
//! ```
//!
//! Tyk checks addresses before it changes headers, so a *gate* removes those that a client could forge. A *limiter* applies a
//! LimitFilter for a leaf that has its own authentication or lists. The *side gate* diverts nothing: it takes the requests that
//! offer h2c, and those that only look like a preflight.

use std::sync::Arc;

use super::{
    leaf_group::LeafGroup,
    plans::derive_plan,
    rule_match::{GATE, LIMITER, SIDE_GATE, append},
};
use crate::{
    objects::client_address::AddressSource,
    translate::{identity, identity_of, needs::DefinitionNeeds},
    verdict::{
        ApiPlan,
        gate::{Diversion, Gate, Gating, Limiter},
        ranked::{Entrance, Preflights, Role, Scopes, Transport},
    },
};

/// Decides whether the leaf of a group gets a gate.
pub(super) fn decide_gating(
    group: &LeafGroup<'_>,
    frame: &ApiPlan,
    needs: &DefinitionNeeds,
) -> Option<Gating> {
    // A gate hides the URL from the check of scopes. `route::limits` closes a rule that would need one.
    let choice = &group.find_main().filter(|_| needs.scopes == Scopes::None)?.choice;
    let mut actions = group.members.iter().flat_map(|one| one.choice.actions);
    // Clients offer h2c only without TLS.
    let diverts_h2c = choice.port.is_none_or(|port| !port.is_secure)
        && needs.versioning.is_none()
        && actions.any(|one| one.has_websockets && one.leaf.transport != Transport::H2c);
    let needs_cleaning = match frame.address_source {
        AddressSource::Claimed => false,
        AddressSource::Peer => needs.acts_early() || choice.find_cors().is_some(),
        AddressSource::Proxies(_) => needs.acts_early(),
    };
    let can_count = frame.base.is_none() && group.members.iter().all(|one| one.is_proxied());
    (choice.limits.is_some() || diverts_h2c || needs_cleaning).then(|| Gating {
        limits: choice.limits.cloned(),
        has_limiter: choice
            .limits
            .is_some_and(|limits| needs.acts_early() || (limits.rate.is_some() && !can_count)),
        diverts_h2c,
    })
}

/// Plans the gates and the limiter of the leaf with this key.
pub(super) fn plan_gates(
    gating: &Gating,
    key: &str,
    frame: &ApiPlan,
    entrance: Entrance,
    preflights: Option<Preflights>,
) -> Vec<ApiPlan> {
    let mut plans = Vec::new();
    let mut next = identity_of(&frame.route, &frame.gateway, frame.host.as_deref(), key);
    if let Some(limits) = gating.limits.clone().filter(|_| gating.has_limiter) {
        let role = Role::Limiter(Arc::new(Limiter { leaf: next, limits }));
        let limiter = derive_plan(frame, &append(key, LIMITER), Entrance::Internal, role);
        next = identity(&limiter);
        plans.push(limiter);
    }
    let mut gate = Gate {
        next,
        limits: gating.limits.clone(),
        diversion: None,
        drops_upgrade: false,
    };
    if gating.diverts_h2c || preflights.is_some() {
        let role = Role::Gate(Arc::new(Gate {
            drops_upgrade: gating.diverts_h2c,
            ..gate.clone()
        }));
        let side = derive_plan(frame, &append(key, SIDE_GATE), Entrance::Internal, role);
        gate.diversion =
            Some(preflights.map_or_else(|| Diversion::H2c(identity(&side)), Diversion::Preflights));
        plans.push(side);
    }
    plans.push(derive_plan(
        frame,
        &append(key, GATE),
        entrance,
        Role::Gate(Arc::new(gate)),
    ));
    plans
}
