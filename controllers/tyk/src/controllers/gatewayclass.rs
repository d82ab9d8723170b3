//! `tyk-gatewayclass`: writes the status of GatewayClasses with our controllerName, and the finalizer that keeps a class
//! while Gateways use it. The model decides the status, except Connected, which comes from `connectivity`. The controller
//! never touches another controller's class.

use std::sync::Arc;

use kube::Resource;
use reconcile_kit::{
    Controller, Effects, End, Outcome, Plan, ReconcileError, Report, Request, StatusField, Undone,
    owner::{OwnerPatch, OwnerWrite},
    status::{StatusContract, StatusMode},
};
use serde_json::{Value, json};

use super::{
    connectivity::{CONNECTED, ConnectionHealth},
    replicas::report_replicas,
    report::report_without_status,
    start::await_context,
};
use crate::{
    index::{Answer, Index, WatchedClass},
    sync::{Fleets, REPLICAS_IN_SYNC},
    verdict::ClassVerdict,
};

/// The status fields of a class that this controller owns. Writes use force: the controllerName shows that a previous field
/// manager no longer manages the class.
pub const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-gatewayclass",
    conditions: &["Accepted", "SupportedVersion", CONNECTED, REPLICAS_IN_SYNC],
    fields: &["supportedFeatures"],
    mode: StatusMode::Force,
};

/// The finalizer of Gateway API that a class has while a Gateway uses it.
pub const FINALIZER: &str = "gateway-exists-finalizer.gateway.networking.k8s.io";

pub(super) struct ClassController {
    pub index: Index,
    pub health: ConnectionHealth,
    pub sync: Arc<Fleets>,
}

impl Controller for ClassController {
    type Object = WatchedClass;
    type Plan = Answer<ClassVerdict>;
    type Done = ();
    const NAME: &'static str = "tyk-gatewayclass";

    async fn plan(&self, request: &Request<WatchedClass>) -> Result<Plan<Self::Plan>, ReconcileError> {
        let name = request.object.key().name.clone();
        let mut answer = self.index.class(&name);
        if let Answer::Known(class) = &mut answer {
            class
                .conditions
                .extend(self.health.summarise(&self.index.class_connections(&name)));
        }
        Ok(Plan::new(answer))
    }

    fn report(&self, object: &WatchedClass, end: End<'_, Self>) -> Report {
        let End::Settled {
            plan: Answer::Known(class),
            ..
        } = end
        else {
            return report_without_status(end);
        };
        let features = StatusField::Set(format_features(class));
        let mut report = Report::new(Outcome::Done).field("supportedFeatures", features);
        report.conditions = class.conditions.clone();
        // Until a probe ends, an accepted class keeps its last Connected, so a restart writes nothing.
        let find = |type_| class.conditions.iter().find(|c| c.type_ == type_);
        report.keep_conditions =
            find(CONNECTED).is_none() && find("Accepted").is_some_and(|c| c.status == true.into());
        let connections = self.index.class_connections(&object.key().name);
        if class.lacks_object {
            let live = reconcile_kit::Object::conditions(object);
            await_context(&mut report, live, jiff::Timestamp::now());
        }
        report_replicas(&mut report, object, &self.sync, &connections);
        report
    }
}

/// Returns `status.supportedFeatures`.
pub fn format_features(class: &ClassVerdict) -> Value {
    let features = class.supported_features.iter();
    features.map(|name| json!({"name": name})).collect()
}

/// Puts the finalizer on a class that is in use, and takes it off one that is not.
pub(super) struct InUseFinalizer;

impl Effects<ClassController> for InUseFinalizer {
    fn finalizer(&self) -> Option<&str> {
        Some(FINALIZER)
    }

    // The finalizer comes and goes with the Gateways.
    fn wants_finalizer(_: &WatchedClass) -> bool {
        false
    }

    async fn perform(
        &self,
        request: &Request<WatchedClass>,
        plan: &Answer<ClassVerdict>,
        owner: &OwnerPatch,
    ) -> Result<(), ReconcileError> {
        let mut list = request.object.meta().finalizers.clone().unwrap_or_default();
        if let Answer::Known(class) = plan
            && class.in_use != list.iter().any(|name| name == FINALIZER)
        {
            list.retain(|name| name != FINALIZER);
            list.extend(class.in_use.then(|| FINALIZER.to_owned()));
            owner.write(&OwnerWrite::Finalizers(list)).await?;
        }
        Ok(())
    }

    async fn undo(
        &self,
        _: &Request<WatchedClass>,
        plan: &Answer<ClassVerdict>,
        _: &OwnerPatch,
    ) -> Result<Undone<()>, ReconcileError> {
        Ok(match plan {
            Answer::Known(class) if !class.in_use => Undone::Released,
            _ => Undone::Pending(()),
        })
    }
}
