//! The chart: as text, and installed by the real Helm on a cluster of this process alone. Scenarios that install CRDs or
//! releases take turns.

mod admission;
mod assets;
mod combinations;
mod documents;
mod hostname_owners;
mod image;
mod keys;
mod life;
mod pipelines;
mod queries;
pub(crate) mod release;
pub(crate) mod rollback;
mod settings;
pub(crate) mod signals;
mod text;
mod tyk;

/// Held by the scenario that may change what is cluster-wide.
static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
