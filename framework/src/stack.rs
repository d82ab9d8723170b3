//! The whole stack of one controller, put together in the one order that compiles. No layer logic here.

use std::{sync::Arc, time::Duration};

use tower::{Layer, Service, ServiceBuilder, util::BoxCloneSyncService};

use crate::{
    ApiKind, BoxReconcile, Controller, Effects, ReconcileError, Request, Settled,
    cache::presence::{ApiState, PresenceSnapshot},
    children::Applier,
    layers::{
        children::{ChildrenLayer, OwnedChildren},
        effects::EffectsLayer,
        finalizer::FinalizerLayer,
        labels::{Labels, LabelsLayer, OperatorMetadata},
        leader_gate::{LeaderGateLayer, Lease},
        metrics::MetricsLayer,
        panic::CatchPanicLayer,
        plan::PlanService,
        report::ReportLayer,
        requirements::{Features, RequirementsLayer, RequirementsService},
        retry::{FailureCounts, RetryLayer},
        timeout::TimeoutLayer,
        trace::TraceLayer,
    },
    metrics::Metrics,
    owner::OwnerWriter,
    status::Reporter,
};

/// The default limit for plan, children and effects. The status reports a reconcile that takes longer.
pub const INNER_TIMEOUT: Duration = Duration::from_secs(60);
/// The time that remains for the report after the inner limit.
const REPORT_TIMEOUT: Duration = Duration::from_secs(15);

/// The time limits of one reconcile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// For plan, children and effects.
    pub inner: Duration,
    /// For the whole reconcile. It must be longer, so that there is time to report.
    pub outer: Duration,
}

impl Timeouts {
    /// Leaves 15 s for the report after `inner`.
    pub fn new(inner: Duration) -> Self {
        Self {
            inner,
            outer: inner.saturating_add(REPORT_TIMEOUT),
        }
    }
}

impl Default for Timeouts {
    fn default() -> Self {
        Self::new(INNER_TIMEOUT)
    }
}

/// The parts from which a stack is built.
pub struct Parts<C: Controller> {
    /// The controller.
    pub controller: Arc<C>,
    /// Features that are on.
    pub features: Features,
    /// The kinds that the API server serves.
    pub presence: Arc<dyn PresenceSnapshot>,
    /// The labels and annotations of every child.
    pub metadata: Arc<OperatorMetadata>,
    /// Writes the children.
    pub applier: Arc<Applier>,
    /// Writes the status.
    pub reporter: Arc<Reporter>,
    /// Whether this process may act.
    pub lease: Arc<dyn Lease>,
    /// Counters.
    pub metrics: Metrics,
    /// Failures per object.
    pub backoff: FailureCounts,
    /// The time limits.
    pub timeouts: Timeouts,
}

impl<C: Controller> Parts<C> {
    /// With no feature on, every API taken for served, and the lease always held: change the fields otherwise.
    pub fn new(
        controller: C,
        applier: Applier,
        reporter: Reporter,
        metadata: OperatorMetadata,
        metrics: Metrics,
    ) -> Self {
        Self {
            controller: Arc::new(controller),
            features: Arc::from([]),
            presence: Arc::new(|_: &ApiKind| ApiState::Served),
            metadata: Arc::new(metadata),
            applier: Arc::new(applier),
            reporter: Arc::new(reporter),
            lease: Arc::new(|| true),
            metrics,
            backoff: FailureCounts::default(),
            timeouts: Timeouts::default(),
        }
    }

    /// For `ControllerSpec::forget`: called with namespace and name of an object that is gone, it drops whatever the
    /// stack keeps per object. Without it memory grows with every object that ever was.
    pub fn forget(&self) -> impl Fn(&str, &str) + Send + Sync + 'static {
        let (applier, reporter) = (Arc::clone(&self.applier), Arc::clone(&self.reporter));
        let backoff = self.backoff.clone();
        move |namespace, name| {
            backoff.forget(namespace, name);
            reporter.forget(namespace, name);
            applier.forget(namespace, name);
        }
    }

    /// Builds the stack of a controller without effects.
    pub fn stack(self) -> BoxReconcile<C::Object>
    where
        C: Controller<Done = ()>,
    {
        let inner = self.build_inner();
        self.wrap_outer(inner)
    }

    /// Builds the stack with the effects and their finalizer. `writer` patches the reconciled object.
    pub fn stack_with<E: Effects<C>>(
        self,
        effects: Arc<E>,
        writer: Arc<dyn OwnerWriter>,
    ) -> BoxReconcile<C::Object> {
        let manager = &self.applier.manager;
        let finalizer = effects
            .finalizer()
            .map(|name| FinalizerLayer::new(name, E::wants_finalizer, Arc::clone(&writer), manager));
        let inner = EffectsLayer::<C, E>::new(effects, writer, manager).layer(self.build_inner());
        self.wrap_outer(tower::util::option_layer(finalizer).layer(inner))
    }

    fn build_inner(&self) -> OwnedChildren<Labels<RequirementsService<C, PlanService<C>>>> {
        let (controller, presence) = (Arc::clone(&self.controller), Arc::clone(&self.presence));
        ServiceBuilder::new()
            .layer(ChildrenLayer(Arc::clone(&self.applier)))
            .layer(LabelsLayer(Arc::clone(&self.metadata)))
            .layer(RequirementsLayer::new(
                controller,
                presence,
                Arc::clone(&self.features),
            ))
            .service(PlanService::new(Arc::clone(&self.controller)))
    }

    fn wrap_outer<S>(self, inner: S) -> BoxReconcile<C::Object>
    where
        S: Service<Request<C::Object>, Response = Settled<C::Plan, C::Done>, Error = ReconcileError>,
        S: Clone + Send + Sync + 'static,
        S::Future: Send + 'static,
    {
        BoxCloneSyncService::new(
            ServiceBuilder::new()
                .layer(TraceLayer(C::NAME))
                .layer(MetricsLayer::new(C::NAME, &self.metrics))
                .layer(RetryLayer(self.backoff))
                .layer(LeaderGateLayer(self.lease))
                .layer(CatchPanicLayer)
                .layer(TimeoutLayer(self.timeouts.outer))
                .layer(ReportLayer::new(self.controller, self.reporter).counting(&self.metrics))
                .layer(TimeoutLayer(self.timeouts.inner))
                .layer(CatchPanicLayer)
                .service(inner),
        )
    }
}
