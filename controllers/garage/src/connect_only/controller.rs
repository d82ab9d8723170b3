//! `garage-cluster`: plan, effect (one probe) and report for the phase of connect-only GarageClusters. Clusters with
//! tiers belong to the operator that runs them and are not touched.

use std::sync::Arc;

use kube::ResourceExt as _;
use reconcile_kit::{
    Condition, Controller, Effects, End, Outcome, Plan, ReconcileError, Report, Request, StatusField, Undone,
    cache::Listener,
    operator::ControllerBuilder,
    owner::OwnerPatch,
    status::{StatusContract, StatusMode, progress::OBSERVED_GENERATION},
};
use routewright_crds::GarageCluster;

use super::{
    HandlePhase, HandleReason, HandleSpec, HandleVerdict,
    admin_access::{Access, admin_spec},
    cluster_ref::{Followed, follow, reference_of},
    spec::validate_spec,
    verdict::{judge_probe, judge_probe_without_health},
};
use crate::{
    admin::AdminErrorClass,
    facts::{CachedCluster, Facts, cluster::phase, ignored::note_ignored},
};

/// The parts of a handle's status that this controller owns.
pub const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-garage-cluster",
    conditions: &["Ready"],
    fields: &["phase", OBSERVED_GENERATION],
    mode: StatusMode::Force,
};

/// garage-operator's finalizer. That operator reports on each cluster that carries it.
const FOREIGN_FINALIZER: &str = "garagecluster.garage.rajsingh.info/finalizer";

/// The alias that is looked up to see whether a token may read buckets.
const PROBE_ALIAS: &str = "routewright-probe";

/// The result of planning a cluster.
#[derive(Clone, Debug, PartialEq)]
pub enum ClusterPlan {
    /// Not a handle, another operator's, or being deleted.
    NotOurs,
    /// Probe the Admin API in the spec of this cluster.
    Probe(Followed),
    /// The handle's reference leads to no Admin API.
    BrokenReference(HandleVerdict),
}

/// Reports whether the Admin API of each handle is usable.
pub struct ClusterController(pub Arc<dyn Facts>);

impl Controller for ClusterController {
    type Object = CachedCluster;
    type Plan = ClusterPlan;
    /// `None` for [`ClusterPlan::NotOurs`].
    type Done = Option<HandleVerdict>;
    const NAME: &'static str = "garage-cluster";

    async fn plan(&self, request: &Request<CachedCluster>) -> Result<Plan<ClusterPlan>, ReconcileError> {
        let cluster = &request.object;
        let is_foreign = cluster.finalizers().iter().any(|name| name == FOREIGN_FINALIZER);
        if HandleSpec::of(cluster).is_none() || is_foreign || cluster.metadata.deletion_timestamp.is_some() {
            return Ok(Plan::new(ClusterPlan::NotOurs));
        }
        let found = follow(cluster, &|namespace, name| self.0.cluster(namespace, name))?;
        let plan = found.map_or_else(ClusterPlan::BrokenReference, ClusterPlan::Probe);
        Ok(Plan::new(plan))
    }

    fn report(&self, cluster: &CachedCluster, end: End<'_, Self>) -> Report {
        note_ignored(report_probe(cluster, end), cluster.extra.ignored.as_deref())
    }
}

fn report_probe(cluster: &GarageCluster, end: End<'_, ClusterController>) -> Report {
    let probed = match end {
        End::Settled {
            done: Some(probed), ..
        } => probed,
        End::Failed(error) if HandleSpec::of(cluster).is_some() => {
            return Report::untouched(Outcome::Done).note(true, "ReconcileFailed", error.message.clone());
        }
        _ => return Report::untouched(Outcome::Done),
    };
    let running = probed.phase == HandlePhase::Running;
    // An object that is missing may still be on its way. Any other fault raises a Warning.
    let is_awaited = matches!(
        probed.reason,
        HandleReason::ClusterNotFound | HandleReason::TokenNotFound
    );
    let outcome = if is_awaited {
        Outcome::Waiting {
            reason: "admin api",
            retry: probed.retry,
        }
    } else {
        Outcome::RequeueAfter(probed.retry)
    };
    let ready = Condition::new("Ready", running, probed.reason.as_str(), probed.message.clone());
    Report::new(outcome)
        .condition(ready)
        .field("phase", StatusField::Set(probed.phase.as_str().into()))
        .observing(&cluster.metadata)
}

/// Probes the Admin API of a handle.
pub(crate) struct Probe {
    pub access: Arc<dyn Access>,
    /// Domain of Services, for messages.
    pub cluster_domain: String,
}

impl Probe {
    async fn probe(&self, way: &Followed) -> HandleVerdict {
        let admin = match self.access.admin(&way.cluster, true).await {
            Ok(admin) => admin,
            Err(verdict) => return verdict,
        };
        let target = match validate_spec(&admin_spec(&way.cluster, &self.cluster_domain)) {
            Ok(target) => target,
            Err(verdict) => return verdict,
        };
        let health = admin.health().await;
        if let Err(error) = &health
            && error.class() == AdminErrorClass::Unauthorized
        {
            // Garage checks the scope before it looks for anything, so the name need not exist.
            let lookup = admin.bucket_by_alias(PROBE_ALIAS).await;
            if matches!(
                lookup.map_err(|e| e.class()),
                Ok(_) | Err(AdminErrorClass::NotFound)
            ) {
                return judge_probe_without_health(&target.endpoint);
            }
        }
        judge_probe(&target.endpoint, &health)
    }
}

impl Effects<ClusterController> for Probe {
    fn finalizer(&self) -> Option<&str> {
        None
    }

    async fn perform(
        &self,
        _: &Request<CachedCluster>,
        plan: &ClusterPlan,
        _: &OwnerPatch,
    ) -> Result<Option<HandleVerdict>, ReconcileError> {
        Ok(match plan {
            ClusterPlan::NotOurs => None,
            ClusterPlan::BrokenReference(verdict) => Some(verdict.clone()),
            ClusterPlan::Probe(way) => {
                let mut verdict = self.probe(way).await;
                if verdict.phase == HandlePhase::Pending {
                    verdict.message.insert_str(0, &way.prefix);
                }
                Some(verdict)
            }
        })
    }

    async fn undo(
        &self,
        _: &Request<CachedCluster>,
        _: &ClusterPlan,
        _: &OwnerPatch,
    ) -> Result<Undone<Option<HandleVerdict>>, ReconcileError> {
        Ok(Undone::Released)
    }
}

/// Requeues the handles that refer to a changed cluster. Their own changes then requeue the next link of a chain.
pub(crate) fn on_target(builder: &ControllerBuilder<ClusterController>) -> Listener<CachedCluster> {
    builder.enqueue_affected(
        |old, new| old.spec == new.spec && phase(old) == phase(new),
        |target, handle| {
            handle.metadata.namespace == target.metadata.namespace
                && reference_of(handle).is_some_and(|r| Some(&r.name) == target.metadata.name.as_ref())
        },
    )
}
