//! One concern, one layer, one file. Outermost first: Trace, Metrics, Retry, LeaderGate, CatchPanic, Timeout, Report,
//! Timeout, CatchPanic, Finalizer, Effects, Children, Labels, Requirements, and the controller's plan.
//!
//! Each layer also works alone:
//!
//! ```
#![doc = include_str!("../../examples/bare_layers.rs")]
//! ```

/// One example of [`order`]: a stack that must (or must not) answer `$answer`.
macro_rules! story {
    ($kind:literal, $answer:literal, $layers:literal) => {
        concat!(
            "\n```",
            $kind,
            "\n",
            "# use std::sync::Arc;\n",
            "# use reconcile_kit::{*, children::Applier, status::Reporter, owner::OwnerWriter, cache::presence::PresenceSnapshot, layers::{report::*, effects::*,\n",
            "# requirements::*, labels::*, children::*, plan::*, retry::*}};\n",
            "# use tower::{Service, ServiceBuilder};\n",
            "# fn answers<P: Controller, S>(_: S) where S: Service<Request<P::Object>, Response = ",
            $answer,
            ", Error = ReconcileError> {}\n",
            "# fn stack<P: Controller<Done = ()>, E: Effects<P>>(controller: Arc<P>, effects: Arc<E>, reporting: Arc<Reporter>,\n",
            "# owned: Arc<Applier>, metadata: Arc<OperatorMetadata>, presence: Arc<dyn PresenceSnapshot>,\n",
            "# writer: Arc<dyn OwnerWriter>, features: Features) {\n",
            "# answers::<P, _>(\n",
            "ServiceBuilder::new()",
            $layers,
            "\n    .service(PlanService::new(controller))\n",
            "# );\n# }\n```\n"
        )
    };
}

pub mod children;
pub mod effects;
pub mod finalizer;
pub mod labels;
pub mod leader_gate;
pub mod metrics;
pub mod order;
pub mod panic;
pub mod plan;
pub mod report;
pub mod requirements;
pub mod retry;
pub mod timeout;
pub mod trace;

#[cfg(test)]
pub(crate) mod tests;
