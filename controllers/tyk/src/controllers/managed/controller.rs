//! Plans and reports for `tyk-managed`. Reads caches and sends no request.

use kube::ResourceExt as _;
use reconcile_kit::{
    Child, ChildState, Context, Controller, End, Object as _, Outcome, Plan, ReconcileError, Report, Request,
    cache::Handle,
    status::{StatusContract, StatusMode},
};

use super::{
    children::{self, Blueprint},
    credentials::{Credentials, Seed},
    kinds::{DEPLOYMENTS, SECRETS},
    metadata::Names,
    pods::{self, PlanePod},
    readiness::{self, Workload},
    redis_run::RedisRuns,
};
use crate::{
    controllers::report::report_without_status,
    index::{Answer, Index, WatchedGateway},
    objects::managed::DATA_PLANE_READY,
    verdict::{ManagedPlane, PlaneDemand},
};

/// The one condition of a Gateway that this controller owns. Writes use force: a restore from a backup gives the condition
/// to another field manager.
pub const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-managed",
    conditions: &[DATA_PLANE_READY],
    fields: &[],
    mode: StatusMode::Force,
};

/// The Deployments that a plan asks for; none for a Gateway without a planned data plane.
#[derive(Debug, PartialEq)]
pub(crate) struct Workloads(Vec<Workload>);

pub(crate) struct ManagedController {
    index: Index,
    secrets: Handle<Child>,
    deployments: Handle<Child>,
    pods: Handle<PlanePod>,
    seed: Seed,
    operator_namespace: Option<String>,
}

impl ManagedController {
    pub(crate) fn new(context: &Context, index: Index, operator_namespace: Option<String>) -> Self {
        Self {
            index,
            secrets: context.children(SECRETS),
            deployments: context.children(DEPLOYMENTS),
            pods: pods::watch_pods(context),
            seed: Seed::generate(),
            operator_namespace,
        }
    }

    fn find_redis_runs(&self, names: &Names) -> RedisRuns {
        let (namespace, store) = (&names.tyk.namespace, self.pods.store());
        let pods = store.filter(|pod| pod.belongs_to(namespace, &names.redis));
        let live = self.deployments.store().get(namespace, &names.tyk.name);
        RedisRuns::update(
            live.as_deref(),
            pods.iter().filter_map(|pod| pod.name_redis_run()).min(),
        )
    }

    fn list_workloads(&self, names: &Names, plane: &ManagedPlane) -> Workloads {
        let redis = (&names.redis, "spec.managed.redis");
        let redis = plane.settings.redis_secret.is_none().then_some(redis);
        let all = std::iter::once((&names.tyk.name, "spec.managed")).chain(redis);
        let store = self.pods.store();
        let describe = |(name, field): (&String, _)| {
            let pods = store.filter(|pod| pod.belongs_to(&names.tyk.namespace, name));
            Workload {
                name: name.clone(),
                field,
                fault: pods.iter().filter_map(|pod| pod.find_fault()).min(),
            }
        };
        Workloads(all.map(describe).collect())
    }
}

impl Controller for ManagedController {
    type Object = WatchedGateway;
    type Plan = Answer<Workloads>;
    type Done = ();
    const NAME: &'static str = "tyk-managed";

    async fn plan(&self, request: &Request<WatchedGateway>) -> Result<Plan<Self::Plan>, ReconcileError> {
        let gateway = request.object.key();
        let names = Names::of(&gateway);
        let (demand, undeployed) = match self.index.gateway(&gateway) {
            Answer::Pending(kind, key) => return Ok(Plan::new(Answer::Pending(kind, key))),
            Answer::None => (PlaneDemand::None, Answer::None),
            Answer::Known(verdict) => (verdict.demand, Answer::Known(Workloads(Vec::new()))),
        };
        let PlaneDemand::Deploy(plane) = demand else {
            let mut plan = Plan::new(undeployed);
            if demand == PlaneDemand::None {
                plan.children = children::remove_all(&names);
            }
            return Ok(plan);
        };
        let secret = self.secrets.store().get(&names.tyk.namespace, &names.tyk.name);
        let uid = request.object.uid().unwrap_or_default();
        let blueprint = Blueprint {
            gateway: &gateway,
            plane: &plane,
            credentials: &Credentials::choose(&self.seed, &uid, secret.as_deref())?,
            redis_runs: self.find_redis_runs(&names),
            operator_namespace: self.operator_namespace.as_deref(),
        };
        Ok(blueprint.add_children(Plan::new(Answer::Known(self.list_workloads(&names, &plane)))))
    }

    fn report(&self, gateway: &WatchedGateway, end: End<'_, Self>) -> Report {
        let has_condition = gateway.conditions().iter().any(|c| c.type_ == DATA_PLANE_READY);
        let End::Settled { plan, children, .. } = end else {
            return report_without_status(end);
        };
        // A Gateway of another controller may have the condition from another installation.
        let was_own = children.0.iter().any(|child| child.state == ChildState::Removed);
        let condition = match plan {
            Answer::Known(Workloads(workloads)) if !workloads.is_empty() => {
                readiness::judge(children, workloads)
            }
            Answer::Known(_) if has_condition => return Report::new(Outcome::Done),
            Answer::None if has_condition && was_own => return Report::new(Outcome::Done),
            _ => return report_without_status(end),
        };
        match condition {
            Some(condition) => Report::new(Outcome::Done).condition(condition),
            None => Report::untouched(Outcome::Done),
        }
    }
}
