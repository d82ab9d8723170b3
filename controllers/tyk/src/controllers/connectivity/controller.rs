//! `tyk-operatorcontext`: probes the connection of each OperatorContext that one of our classes names, and writes its
//! condition Connected. Any other context gets only the `observedGeneration` that its CRD asks for.

use std::{sync::Arc, time::Duration};

use kube::Resource as _;
use reconcile_kit::{
    Controller, Effects, End, Object as _, Outcome, OwnerPatch, Plan, ReconcileError, Report, Request,
    Undone,
    status::{
        StatusContract, StatusMode,
        progress::{OBSERVED_GENERATION, RECONCILING, is_observed},
    },
};
use tokio::time::Instant;

use super::{
    condition::{CONNECTED, Diagnosis, is_own_condition},
    health::{ConnectionHealth, Probed},
    schema::InstalledSchema,
};
use crate::{
    controllers::report::{note_unknown, report_without_status},
    index::{Answer, Index, cached::WatchedContext},
    objects::Key,
    sync::Fleets,
    verdict::{Connection, ContextState, ContextVerdict},
};

/// The status fields of an OperatorContext that this controller owns. Writes use force: a restore from a backup gives the
/// condition to another field manager. Other conditions and fields stay.
pub const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-operatorcontext",
    conditions: &[CONNECTED, RECONCILING],
    fields: &[OBSERVED_GENERATION],
    mode: StatusMode::Force,
};

pub(crate) struct ContextController(pub Index);

/// The result of the effects.
#[derive(Debug, Default)]
pub(crate) struct ContextDone {
    /// `None` while no probe was conclusive.
    diagnosis: Option<Diagnosis>,
    /// The installed CRD can store the condition.
    is_storable: bool,
    next_probe: Option<Duration>,
}

impl Controller for ContextController {
    type Object = WatchedContext;
    type Plan = Answer<ContextVerdict>;
    type Done = ContextDone;
    const NAME: &'static str = "tyk-operatorcontext";

    async fn plan(&self, request: &Request<WatchedContext>) -> Result<Plan<Self::Plan>, ReconcileError> {
        // The cache triggers this controller too, and may be ahead of the index.
        if !is_observed(&*request.object) {
            self.0.catch_up().await;
        }
        Ok(Plan::new(self.0.context(&request.object.key())))
    }

    fn report(&self, context: &WatchedContext, end: End<'_, Self>) -> Report {
        let is_foreign = matches!(&end, End::Settled { plan: Answer::Known(verdict), .. } if verdict.state == ContextState::Foreign);
        note_unknown(report_end(context, end), context.unknown_fields(), !is_foreign)
    }
}

fn report_end(context: &WatchedContext, end: End<'_, ContextController>) -> Report {
    let has_condition = context
        .conditions()
        .iter()
        .any(|c| is_own_condition(&c.type_, &c.message));
    match end {
        // A process without managed data planes has called the context unusable.
        End::Settled {
            plan: Answer::Known(verdict),
            ..
        } if has_condition && verdict.state == ContextState::Managed && !verdict.is_shared => {
            Report::new(Outcome::Done).observing(context.meta())
        }
        End::Settled {
            plan: Answer::Known(verdict),
            ..
        } if matches!(verdict.state, ContextState::Managed | ContextState::Foreign) => {
            Report::without_verdict(context)
        }
        End::Settled {
            plan: Answer::Known(verdict),
            done,
            ..
        } => report_diagnosis(verdict, done)
            .with_reconciling()
            .observing(context.meta()),
        // No class names the context now.
        End::Settled {
            plan: Answer::None, ..
        } if has_condition => Report::new(Outcome::Done).observing(context.meta()),
        End::Settled {
            plan: Answer::None, ..
        } => Report::without_verdict(context),
        end => report_without_status(end),
    }
}

fn report_diagnosis(verdict: &ContextVerdict, done: &ContextDone) -> Report {
    let outcome = Outcome::Done.no_later_than(done.next_probe);
    let diagnosis = match done.diagnosis.clone() {
        None => return Report::untouched(outcome),
        // Two installations would keep replacing each other's error text.
        Some(diagnosis) if verdict.is_shared => diagnosis.without_detail(),
        Some(diagnosis) => diagnosis,
    };
    let condition = diagnosis.to_condition();
    if done.is_storable {
        return Report::new(outcome).condition(condition);
    }
    let message = format!(
        "{} (the installed CRD cannot store the condition Connected; the GatewayClass has it)",
        condition.message
    );
    Report::untouched(outcome).note(!diagnosis.is_connected(), condition.reason, message)
}

/// Runs the probes that are due.
pub(crate) struct ContextEffects {
    pub sync: Arc<Fleets>,
    pub health: ConnectionHealth,
    pub schema: InstalledSchema,
    /// Enqueues the classes, whose condition follows from the probes.
    pub enqueue_classes: Box<dyn Fn() + Send + Sync>,
}

impl ContextEffects {
    /// Probes a connection if that is due. Returns the wait until the next probe.
    async fn probe_if_due(&self, connection: &Arc<Connection>) -> Option<Duration> {
        let now = Instant::now();
        if self.health.due_at(connection, now)? <= now {
            let probed = self.probe(connection).await;
            let wait = |failures| self.sync.retry_wait(failures);
            self.health.record_probe(connection, probed, Instant::now(), wait);
        }
        let now = Instant::now();
        Some(self.health.due_at(connection, now)? - now)
    }

    async fn probe(&self, connection: &Connection) -> Probed {
        let client = match self.health.client(connection) {
            Some(client) => client,
            None => match self.sync.build_client(connection).await {
                Ok(client) => client,
                Err(error) => return Probed::NotConnected(error),
            },
        };
        let answer = self.sync.send_probe(&*client).await;
        Probed::Asked(client, answer)
    }
}

impl Effects<ContextController> for ContextEffects {
    fn finalizer(&self) -> Option<&str> {
        None
    }

    async fn perform(
        &self,
        request: &Request<WatchedContext>,
        plan: &Answer<ContextVerdict>,
        _: &OwnerPatch,
    ) -> Result<ContextDone, ReconcileError> {
        let (key, mut done) = (request.object.key(), ContextDone::default());
        let state = match plan {
            Answer::Pending(..) => return Ok(done),
            Answer::None => None,
            Answer::Known(verdict) => Some(&verdict.state),
        };
        match state {
            Some(ContextState::Usable(connection)) => {
                done.next_probe = self.probe_if_due(connection).await;
                done.diagnosis = self.health.diagnosis(connection);
            }
            Some(ContextState::Unusable(why)) => {
                self.health.forget(&key);
                done.diagnosis = Some(Diagnosis::of_unusable(&key, why));
            }
            Some(ContextState::Foreign | ContextState::Managed) | None => self.health.forget(&key),
            Some(ContextState::Unread) => return Ok(done),
        }
        (self.enqueue_classes)();
        done.is_storable = done.diagnosis.is_some() && self.schema.stores_conditions().await?;
        Ok(done)
    }

    async fn undo(
        &self,
        _: &Request<WatchedContext>,
        _: &Answer<ContextVerdict>,
        _: &OwnerPatch,
    ) -> Result<Undone<ContextDone>, ReconcileError> {
        Ok(Undone::Released)
    }

    fn on_gone(&self, namespace: &str, name: &str) {
        self.health.forget(&Key::new(namespace, name));
    }
}
