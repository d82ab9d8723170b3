//! The names that most operators need, in one `use`. Only re-exports.

pub use crate::{
    ApiKind, ChildPlan, ChildState, Children, Condition, Context, Controller, Desired, Effects, End,
    ErrorClass, HoldReason, Object, Operator, Outcome, OwnedField, OwnerPatch, Plan, ReconcileError, Report,
    Request, Requirements, StatusContract, StatusField, Undone,
    cache::Origin,
    operator::{ApiAccess, StartError, stop_signal},
};
