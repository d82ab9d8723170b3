//! `tyk-gatewayclass`: writes the status of GatewayClasses with our controllerName, and the finalizer that keeps a class
//! while Gateways use it. The model decides the status. The controller never touches another controller's class.

use std::time::Duration;

use kube::Resource;
use reconcile_kit::{
    Controller, Effects, End, Outcome, Plan, ReconcileError, Report, Request, StatusField, Undone,
    owner::{OwnerPatch, OwnerWrite},
    status::{StatusContract, StatusMode},
};
use serde_json::{Value, json};

use crate::{
    index::{Answer, Index, WatchedClass},
    verdict::ClassVerdict,
};

/// The status fields of a class that this controller owns. Writes use force: the controllerName shows that a previous field
/// manager no longer manages the class.
pub const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-gatewayclass",
    conditions: &["Accepted", "SupportedVersion"],
    fields: &["supportedFeatures"],
    mode: StatusMode::Force,
};

/// The finalizer of Gateway API that a class has while a Gateway uses it.
pub const FINALIZER: &str = "gateway-exists-finalizer.gateway.networking.k8s.io";

/// Requeue delay for an object that waits for a read. Only a safety net: the finished read triggers a reconcile.
pub(super) const NET: Duration = Duration::from_secs(300);

/// What is known of an object that a controller looks at.
#[derive(Clone, Debug, PartialEq)]
pub enum Found<V> {
    /// This installation does not manage the object.
    NotOurs,
    /// Something that it hangs on is not known yet.
    Waiting,
    /// The answer.
    Known(V),
}

impl<V> From<Answer<V>> for Found<V> {
    fn from(answer: Answer<V>) -> Self {
        match answer {
            Answer::None => Self::NotOurs,
            Answer::Pending(..) => Self::Waiting,
            Answer::Known(verdict) => Self::Known(verdict),
        }
    }
}

/// Reports an end without a verdict. A failure becomes an event: conditions hold only the model's verdicts.
pub(super) fn report_without_status<V, C: Controller<Plan = Found<V>>>(end: End<'_, C>) -> Report {
    match end {
        End::Failed(error) => {
            Report::untouched(Outcome::Done).note(true, "ReconcileFailed", error.message.clone())
        }
        End::Settled {
            plan: Found::Waiting, ..
        } => Report::untouched(Outcome::Waiting {
            reason: "content",
            retry: NET,
        }),
        _ => Report::untouched(Outcome::Done),
    }
}

/// The controller.
pub struct ClassController(pub Index);

impl Controller for ClassController {
    type Object = WatchedClass;
    type Plan = Found<ClassVerdict>;
    type Done = ();
    const NAME: &'static str = "tyk-gatewayclass";

    async fn plan(&self, request: &Request<WatchedClass>) -> Result<Plan<Self::Plan>, ReconcileError> {
        Ok(Plan::new(self.0.class(&request.object.key().name).into()))
    }

    fn report(&self, _: &WatchedClass, end: End<'_, Self>) -> Report {
        let End::Settled {
            plan: Found::Known(class),
            ..
        } = end
        else {
            return report_without_status(end);
        };
        let features: Vec<Value> = class
            .supported_features
            .iter()
            .map(|name| json!({"name": name}))
            .collect();
        let mut report =
            Report::new(Outcome::Done).field("supportedFeatures", StatusField::Set(Value::Array(features)));
        report.conditions = class.conditions.clone();
        report
    }
}

/// Puts the finalizer on a class that is in use, and takes it off one that is not.
pub struct InUse;

impl Effects<ClassController> for InUse {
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
        plan: &Found<ClassVerdict>,
        owner: &OwnerPatch,
    ) -> Result<(), ReconcileError> {
        let mut list = request.object.meta().finalizers.clone().unwrap_or_default();
        if let Found::Known(class) = plan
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
        plan: &Found<ClassVerdict>,
        _: &OwnerPatch,
    ) -> Result<Undone<()>, ReconcileError> {
        Ok(match plan {
            Found::Known(class) if !class.in_use => Undone::Released,
            _ => Undone::Pending(()),
        })
    }
}
