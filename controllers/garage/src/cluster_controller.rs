//! `garage-cluster`: planner, effect (one probe) and report for the phase of connect-only GarageClusters. Clusters with
//! tiers belong to the operator that runs them and are not touched.

use std::sync::Arc;

use kube::runtime::reflector::ObjectRef;
use reconcile_kit::{
    Condition, Controller, Effects, End, Outcome, Plan, ReconcileError, Report, Request, StatusField, Undone,
    cache::{Change, Handle, Listener},
    owner::OwnerPatch,
    run::WorkQueue,
    status::{StatusContract, StatusMode},
};
use routewright_crds::GarageCluster;

use crate::{
    admin::AdminErrorClass,
    admin_access::{Access, admin_spec},
    cluster_ref::{Followed, follow, reference_of},
    connect_only::{HandlePhase, HandleSpec, HandleVerdict, probed, probed_without_health, target},
    facts::{Facts, cluster::phase},
};

/// What is ours in the status of a handle.
pub const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-garage-cluster",
    conditions: &["Ready"],
    fields: &["phase"],
    mode: StatusMode::Apply,
};

/// The alias that is looked up to see whether a token may read buckets.
const PROBE_ALIAS: &str = "routewright-probe";

/// What is known of a cluster.
#[derive(Clone, Debug, PartialEq)]
pub enum Finding {
    /// Not a handle, or being deleted.
    NotOurs,
    /// A handle that was not probed yet: the cluster whose spec says where its Admin API is.
    Handle(Followed),
    /// A handle after its probe, or without the need of one.
    Probed(HandleVerdict),
}

/// The controller.
pub struct ClusterController(pub Arc<dyn Facts>);

impl Controller for ClusterController {
    type Object = GarageCluster;
    type Plan = Finding;
    type Done = Option<HandleVerdict>;
    const NAME: &'static str = "garage-cluster";

    async fn plan(&self, request: &Request<GarageCluster>) -> Result<Plan<Finding>, ReconcileError> {
        let cluster = &request.object;
        if HandleSpec::of(cluster).is_none() || cluster.metadata.deletion_timestamp.is_some() {
            return Ok(Plan::new(Finding::NotOurs));
        }
        let found = follow(cluster, &|namespace, name| self.0.cluster(namespace, name))?;
        Ok(Plan::new(found.map_or_else(Finding::Probed, Finding::Handle)))
    }

    fn report(&self, cluster: &GarageCluster, end: End<'_, Self>) -> Report {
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
        let outcome = if running {
            Outcome::RequeueAfter(probed.retry)
        } else {
            Outcome::Waiting {
                reason: "admin api",
                retry: probed.retry,
            }
        };
        Report::new(outcome)
            .condition(Condition::new(
                "Ready",
                running,
                probed.reason.as_str(),
                probed.message.clone(),
            ))
            .field("phase", StatusField::Set(probed.phase.as_str().into()))
    }
}

/// Asks the Admin API.
pub struct Probe {
    /// The clients.
    pub access: Arc<dyn Access>,
    /// Domain of Services, for messages.
    pub cluster_domain: String,
}

impl Probe {
    async fn probe(&self, way: &Followed) -> HandleVerdict {
        let admin = match self.access.admin(&way.cluster, true).await {
            Ok(admin) => admin,
            Err(refused) => return HandleVerdict::pending(refused.reason, refused.message),
        };
        let target = match target(&admin_spec(&way.cluster, &self.cluster_domain)) {
            Ok(target) => target,
            Err(verdict) => return verdict,
        };
        let health = admin.health().await;
        if let Err(error) = &health
            && error.class() == AdminErrorClass::Unauthorized
        {
            // Garage checks the scope before it looks for anything, so the name need not exist.
            match admin.bucket_by_alias(PROBE_ALIAS).await {
                Ok(_) => return probed_without_health(&target.endpoint),
                Err(e) if e.class() == AdminErrorClass::NotFound => {
                    return probed_without_health(&target.endpoint);
                }
                Err(_) => {}
            }
        }
        probed(&target.endpoint, &health)
    }
}

impl Effects<ClusterController> for Probe {
    fn finalizer(&self) -> Option<&str> {
        None
    }

    async fn perform(
        &self,
        _: &Request<GarageCluster>,
        plan: &Finding,
        _: &OwnerPatch,
    ) -> Result<Option<HandleVerdict>, ReconcileError> {
        Ok(match plan {
            Finding::NotOurs => None,
            Finding::Probed(verdict) => Some(verdict.clone()),
            Finding::Handle(way) => {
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
        _: &Request<GarageCluster>,
        _: &Finding,
        _: &OwnerPatch,
    ) -> Result<Undone<Option<HandleVerdict>>, ReconcileError> {
        Ok(Undone::Released)
    }
}

/// Looks at the handles that refer to a cluster when that one changes. How far away the change is does not matter: the
/// handles of handles follow by their own.
pub fn on_target(
    clusters: &Handle<GarageCluster>,
    triggers: &WorkQueue<GarageCluster>,
) -> Listener<GarageCluster> {
    let (clusters, triggers) = (clusters.clone(), triggers.clone());
    Box::new(move |change| {
        let target = match change {
            Change::Applied { old: Some(old), new } if old.spec == new.spec && phase(old) == phase(new) => {
                return;
            }
            Change::Applied { new, .. } => new,
            Change::Deleted { old } => old,
            Change::Ready | Change::Stopped => return,
        };
        let refers = |handle: &GarageCluster| {
            handle.metadata.namespace == target.metadata.namespace
                && reference_of(handle).is_some_and(|r| Some(&r.name) == target.metadata.name.as_ref())
        };
        for handle in clusters.store().filter(refers) {
            triggers.push(ObjectRef::from_obj(&handle));
        }
    })
}
