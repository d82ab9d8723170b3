//! The objects that a reconciled object owns. A plan lists them as data. The [`Applier`] creates, updates and deletes them,
//! and never touches a foreign object. This file only re-exports.
//!
//! This plan deletes an old ConfigMap only after its replacement exists:
//!
//! ```
//! use k8s_openapi::api::core::v1::ConfigMap;
//! use reconcile_kit::prelude::*;
//! # let owner = k8s_openapi::api::core::v1::Secret::default();
//!
//! let new = Desired::of(&owner, &ConfigMap::default())?;
//! let old = ChildPlan::Gone { kind: new.kind, namespace: new.namespace.clone(), name: "old".into(), verify: false };
//! let plan = Plan::new(()).with(new).then().with(old);
//! assert_eq!(plan.children.len(), 2);
//! # Ok::<(), ReconcileError>(())
//! ```

mod apply;
mod basis;
pub mod blocker;
pub mod caches;
mod compare;
mod decide;
mod intent;
mod memory;
mod order;
pub mod plan;
pub mod state;
mod wanted;
pub mod writer;

pub use apply::Applier;
pub use caches::{ChildCache, ChildCaches, ChildLookup};
pub use decide::Ownership;
pub use intent::Intent;
pub use memory::WriteMemory;
pub use plan::{ChildPlan, Desired};
pub use state::{ChildState, Children};
pub use writer::{ChildWriter, KubeChildWriter};
