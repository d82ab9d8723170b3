//! The whole stack of one controller, put together in the one order that compiles. No layer logic here.
//!
//! ```
//! # use {std::time::Duration, reconcile_kit::stack::Timeouts};
//! // The outer limit of a stack leaves time for the report.
//! assert_eq!(Timeouts::new(Duration::from_secs(5)).outer, Duration::from_secs(20));
//! ```

use std::{sync::Arc, time::Duration};

use tower::{Layer, Service, ServiceBuilder, util::BoxCloneSyncService};

use crate::cache::presence::{ApiState, PresenceSnapshot};
use crate::children::Applier;
use crate::controller::{Controller, Effects};
use crate::error::ReconcileError;
use crate::kind::ApiKind;
use crate::layers::children::ChildrenLayer;
use crate::layers::effects::EffectsLayer;
use crate::layers::finalizer::FinalizerLayer;
use crate::layers::labels::{LabelsLayer, OperatorMetadata};
use crate::layers::leader_gate::{LeaderGateLayer, Lease};
use crate::layers::metrics::MetricsLayer;
use crate::layers::panic::CatchPanicLayer;
use crate::layers::plan::PlanService;
use crate::layers::report::ReportLayer;
use crate::layers::requirements::{Features, RequirementsLayer};
use crate::layers::retry::{FailureCounts, RetryLayer};
use crate::layers::timeout::TimeoutLayer;
use crate::layers::trace::TraceLayer;
use crate::metrics::Metrics;
use crate::middleware::Layered;
use crate::owner::OwnerWriter;
use crate::plan::Settled;
use crate::request::{BoxReconcile, Request};
use crate::status::Reporter;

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

type Planning<C> = Layered<RequirementsLayer<C>, PlanService<C>>;

/// The parts from which a stack is built.
pub struct Parts<C: Controller> {
    /// The controller.
    pub controller: Arc<C>,
    /// Features that are on.
    pub features: Features,
    /// The kinds that the API server serves.
    pub presence: Arc<dyn PresenceSnapshot>,
    /// The labels of every child.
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

    fn build_inner(&self) -> Layered<ChildrenLayer, Layered<LabelsLayer, Planning<C>>> {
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
                .layer(ReportLayer::new(self.controller, self.reporter, &self.metrics))
                .layer(TimeoutLayer(self.timeouts.inner))
                .layer(CatchPanicLayer)
                .service(inner),
        )
    }
}
