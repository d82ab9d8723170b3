//! Plans the APIs that the routes of a Gateway share. A Gateway has only those that some route uses.

use std::sync::Arc;

use super::{
    mirrors::{MirrorHop, SharedSteps},
    plans::{build_frame, derive_plan},
};
use crate::{
    model::engine::facts::{GatewayFacts, Unusable},
    verdict::{
        ApiPlan,
        ranked::{Entrance, Role},
        shared::{REDIRECTS, SharedApis, SharedDemand, SharedUse},
    },
};

pub(in crate::model) fn plan_shared(gateway: &GatewayFacts, uses: &[SharedUse]) -> SharedDemand {
    let connection = match &gateway.connection {
        Ok(connection) if gateway.abilities.runs_scripts => connection,
        Err(Unusable::Environment(_)) => return SharedDemand::Keep,
        _ => return SharedDemand::None,
    };
    let frame = build_frame(&gateway.key.to_shared_owner(), gateway, connection);
    let mut plans = Vec::new();
    if uses.contains(&SharedUse::Redirects) {
        plans.push(derive_plan(
            &frame,
            REDIRECTS,
            Entrance::Internal,
            Role::Redirector,
        ));
    }
    if let Some(port) = gateway.abilities.hop_port {
        plans.extend(plan_mirror_steps(&frame, port, uses));
    }
    SharedDemand::Serve(Arc::new(SharedApis {
        connection: Arc::clone(connection),
        plans,
        has_kept_routes: uses.contains(&SharedUse::Unknown),
    }))
}

fn plan_mirror_steps(frame: &ApiPlan, port: u16, uses: &[SharedUse]) -> Vec<ApiPlan> {
    let steps = SharedSteps {
        gateway: &frame.gateway,
        port,
    };
    let mut hops = Vec::from_iter(uses.iter().filter_map(|used| match used {
        SharedUse::Mirrors(transport) => Some(steps.plan_source(*transport)),
        _ => None,
    }));
    if !hops.is_empty() {
        hops.extend(steps.plan_carriers());
    }
    let plans = hops.into_iter().map(|MirrorHop { word, targets, leaf }| {
        let entrance = Entrance::Hop(port, steps.locate(&word).into());
        ApiPlan {
            targets,
            ..derive_plan(frame, &steps.name(&word), entrance, Role::Leaf(Arc::new(leaf)))
        }
    });
    plans.collect()
}
