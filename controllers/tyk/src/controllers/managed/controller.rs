//! Plans and reports for `tyk-managed`. Reads caches and sends no request.

use std::time::Duration;

use kube::ResourceExt as _;
use reconcile_kit::{
    Child, ChildState, Children, Context, Controller, End, Object as _, Outcome, Plan, ReconcileError,
    Report, Request,
    cache::Handle,
    status::{StatusContract, StatusMode},
};

use super::{
    children::{self, Blueprint},
    credentials::{Credentials, Seed},
    defaults::PlaneDefaults,
    kinds::{DEPLOYMENTS, SECRETS, SERVICES},
    metadata::Names,
    pods::{self, PlanePod, PodFault},
    readiness::{self, PlaneProgram, Workload},
    redis::may_run_in_memory,
    redis_run::{PERSISTENT_RUN, RedisRuns},
    variables::keeps_connections,
};
use crate::{
    controllers::{report::report_without_status, start::STARTING},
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

const KEPT_CONNECTIONS: &str = "A route has an h2c backend, so Tyk renews no connections, and steady traffic to an ordinary Service \
                                stays on its Pods, even on an unready one; give routes with h2c backends a Gateway of their own";

/// The facts of a plan that its report needs.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct PlannedPlane {
    /// Empty for a Gateway without a planned data plane.
    workloads: Vec<Workload>,
    /// A message about ignored fields of the Gateway's context.
    ignored: Option<String>,
    /// An h2c backend costs the Gateway the age limit of its connections.
    keeps_connections: bool,
    /// The plan records a new run of the generated Redis.
    has_lost_data: bool,
}

pub(crate) struct ManagedController {
    index: Index,
    secrets: Handle<Child>,
    deployments: Handle<Child>,
    services: Handle<Child>,
    pods: Handle<PlanePod>,
    seed: Seed,
    operator_namespace: Option<String>,
    defaults: PlaneDefaults,
}

impl ManagedController {
    pub(crate) fn new(
        context: &Context,
        index: Index,
        operator_namespace: Option<String>,
        defaults: PlaneDefaults,
    ) -> Self {
        Self {
            index,
            secrets: context.children(SECRETS),
            deployments: context.children(DEPLOYMENTS),
            services: context.children(SERVICES),
            pods: pods::watch_pods(context),
            seed: Seed::generate(),
            operator_namespace,
            defaults,
        }
    }

    fn find_redis_runs(&self, names: &Names, plane: &ManagedPlane, redis: Option<&Child>) -> RedisRuns {
        if plane.settings.redis_secret.is_some() {
            return RedisRuns::default();
        }
        let namespace = &names.tyk.namespace;
        let pods = self
            .pods
            .store()
            .filter(|pod| pod.belongs_to(namespace, &names.redis));
        let mut ready = pods.iter().filter_map(|pod| pod.name_redis_run()).min();
        if plane.settings.has_redis_volume() {
            let has_moved = !redis.is_some_and(may_run_in_memory);
            ready = ready.filter(|_| has_moved).and(Some(PERSISTENT_RUN.to_owned()));
        }
        let live = self.deployments.store().get(namespace, &names.tyk.name);
        RedisRuns::compare(live.as_deref(), ready)
    }

    fn list_workloads(&self, names: &Names, plane: &ManagedPlane) -> Vec<Workload> {
        let redis = (&names.redis, PlaneProgram::Redis);
        let redis = plane.settings.redis_secret.is_none().then_some(redis);
        let all = std::iter::once((&names.tyk.name, PlaneProgram::Tyk)).chain(redis);
        let store = self.pods.store();
        let describe = |(name, program): (&String, _)| {
            let pods = store.filter(|pod| pod.belongs_to(&names.tyk.namespace, name));
            Workload {
                name: name.clone(),
                program,
                fault: pods.iter().filter_map(|pod| pod.find_fault()).min(),
            }
        };
        all.map(describe).collect()
    }
}

fn report_plane(names: &Names, plane: &PlannedPlane, children: &Children, was_ready: bool) -> Report {
    let tyk = children.find(&DEPLOYMENTS, &names.tyk.name);
    if plane.has_lost_data && tyk.is_some_and(|tyk| tyk.state == ChildState::Updated) {
        let message = format!(
            "Deployment {} started empty, so the API keys, quotas and rate counters of this Gateway are lost; the keys of \
             TykSessions return by themselves, others must be created again. spec.managed.redis.persistent of the OperatorContext keeps them on a volume",
            names.redis
        );
        // A new process publishes its first notes only from a report without status, and a drain may restart both Pods.
        let report = Report::untouched(Outcome::RequeueAfter(Duration::from_secs(1)));
        return report.note(true, "RedisDataLost", message);
    }
    let Some(mut condition) = readiness::judge(children, &plane.workloads) else {
        return Report::untouched(Outcome::Done);
    };
    let is_starting = condition.reason == "Starting" && !was_ready;
    let mut report = Report::new(if is_starting { STARTING } else { Outcome::Done });
    if let Some(ignored) = &plane.ignored {
        report = report.note(true, "SettingsIgnored", ignored.clone());
    }
    // An event expires, and a Gateway for gRPC alone deserves none.
    if condition.status == true.into() {
        let remarks =
            (plane.ignored.as_deref().into_iter()).chain(plane.keeps_connections.then_some(KEPT_CONNECTIONS));
        condition.message = Vec::from_iter(remarks).join(". ");
    }
    report.condition(condition)
}

impl Controller for ManagedController {
    type Object = WatchedGateway;
    type Plan = Answer<PlannedPlane>;
    type Done = ();
    const NAME: &'static str = "tyk-managed";

    async fn plan(&self, request: &Request<WatchedGateway>) -> Result<Plan<Self::Plan>, ReconcileError> {
        let gateway = request.object.key();
        let names = Names::of(&gateway);
        let (demand, undeployed) = match self.index.gateway(&gateway) {
            Answer::Pending(kind, key) => return Ok(Plan::new(Answer::Pending(kind, key))),
            Answer::None => (PlaneDemand::None, Answer::None),
            Answer::Known(verdict) => (verdict.demand, Answer::Known(PlannedPlane::default())),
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
        let redis = self.deployments.store().get(&names.tyk.namespace, &names.redis);
        let tyk = self
            .deployments
            .store()
            .get(&names.tyk.namespace, &names.tyk.name);
        let service = self.services.store().get(&names.tyk.namespace, &names.tyk.name);
        let workloads = self.list_workloads(&names, &plane);
        let blueprint = Blueprint {
            gateway: &gateway,
            plane: &plane,
            credentials: &Credentials::choose(&self.seed, &uid, secret.as_deref())?,
            redis_runs: self.find_redis_runs(&names, &plane, redis.as_deref()),
            live_secret: secret.as_deref(),
            live_redis: redis.as_deref(),
            live_tyk: tyk.as_deref(),
            live_service: service.as_deref(),
            redis_lacks_image: workloads.iter().any(|one| {
                one.program == PlaneProgram::Redis && matches!(one.fault, Some(PodFault::Image(_)))
            }),
            defaults: &self.defaults,
            operator_namespace: self.operator_namespace.as_deref(),
        };
        let planned = PlannedPlane {
            workloads,
            ignored: plane.ignored.clone(),
            keeps_connections: keeps_connections(&plane),
            has_lost_data: blueprint.redis_runs.has_lost_data(),
        };
        Ok(blueprint.add_children(Plan::new(Answer::Known(planned))))
    }

    fn report(&self, gateway: &WatchedGateway, end: End<'_, Self>) -> Report {
        let live = gateway.conditions().iter().find(|c| c.type_ == DATA_PLANE_READY);
        let (has_condition, was_ready) = (live.is_some(), live.is_some_and(|c| c.status == "True"));
        let End::Settled { plan, children, .. } = end else {
            return report_without_status(end);
        };
        // A Gateway of another controller may have the condition from another installation.
        let was_own = children.0.iter().any(|child| child.state == ChildState::Removed);
        match plan {
            Answer::Known(plane) if !plane.workloads.is_empty() => {
                report_plane(&Names::of(&gateway.key()), plane, children, was_ready)
            }
            Answer::Known(_) if has_condition => Report::new(Outcome::Done),
            Answer::None if has_condition && was_own => Report::new(Outcome::Done),
            _ => report_without_status(end),
        }
    }
}
