//! The cluster as a scenario sees it, whichever backend runs it.

mod crds;
mod evidence;
mod handle;
pub mod outage;
pub mod reset;
pub mod workbench;

pub(crate) use handle::RUN_LABEL;
pub use handle::{Cluster, DISPOSABLE, Namespace};
