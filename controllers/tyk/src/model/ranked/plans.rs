//! Builds the plans from which the planners of this folder start. Decides nothing.

use std::sync::Arc;

use crate::{
    model::engine::facts::GatewayFacts,
    objects::{Key, route::Method},
    verdict::{
        ApiPlan, Connection, OperationPlan,
        ranked::{Entrance, RankedApi, Role},
    },
};

/// Returns what all APIs of one owner on one Gateway have in common.
pub(in crate::model) fn build_frame(
    owner: &Key,
    gateway: &GatewayFacts,
    connection: &Arc<Connection>,
) -> ApiPlan {
    ApiPlan {
        route: owner.clone(),
        gateway: gateway.key.clone(),
        connection: Arc::clone(connection),
        host: None,
        path: "/".to_owned(),
        tags: Arc::clone(&gateway.tags),
        observation: gateway.observation,
        address_source: gateway.address_source,
        certificates: Vec::new(),
        client_certificate: gateway.client_certificate.clone(),
        targets: Vec::new(),
        prefix: None,
        operations: Default::default(),
        base: None,
        ranked: None,
    }
}

/// Returns a copy of a plan in another role, without the filters and backends of any rule.
pub(in crate::model) fn derive_plan(plan: &ApiPlan, key: &str, entrance: Entrance, role: Role) -> ApiPlan {
    // An API that only answers 404 needs one method, so that it gets an allow list.
    let methods = match role {
        Role::Dispatcher(_) | Role::Forwarder(_) | Role::Guard | Role::ClientGuard(_) => &[Method::Get][..],
        _ => &Method::ALL,
    };
    let is_public = matches!(entrance, Entrance::Public(_));
    ApiPlan {
        certificates: if is_public {
            plan.certificates.clone()
        } else {
            Vec::new()
        },
        targets: Vec::new(),
        prefix: None,
        operations: methods
            .iter()
            .map(|method| (*method, OperationPlan::default()))
            .collect(),
        base: None,
        ranked: Some(Box::new(RankedApi {
            key: key.into(),
            entrance,
            role,
        })),
        ..plan.clone()
    }
}
