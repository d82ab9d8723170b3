//! What an operator needs to name, in one `use`. Only re-exports.

pub use crate::{
    ApiKind, BoxReconcile, Child, ChildPlan, ChildState, Children, Condition, ConditionStatus, Controller,
    Desired, Entries, Entry, ErrorClass, HoldReason, Needs, Note, Outcome, Plan, ReconcileError, Report,
    Request, Settled, StatusField, Verdict,
    cache::{Scope, Selector, WatchHub},
    children::blocker::Blockers,
    events::KubeEvents,
    layers::{
        api_presence::Presence, children::Applier, effects::Effects, labels::OperatorMetadata,
        report::Reporter,
    },
    metrics::Metrics,
    owner::{KubeOwnerWriter, OwnerPatch},
    run::{
        ControllerSpec, WorkQueue, run_controller,
        worker::Ended,
        workqueue::{on_change_of_child, on_change_of_self},
    },
    stack::{External, Parts},
    status::{StatusContract, StatusMode, writer::KubeStatusWriter},
};
