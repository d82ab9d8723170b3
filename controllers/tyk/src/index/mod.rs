//! Keeps the model current: watches feed it, controllers ask it. The index decides nothing and writes nothing.
//!
//! `watches` hold `cached` objects and send their events to the `inbox`. `ingest` applies the events in batches and reads the
//! Secrets and ConfigMaps that `content` schedules. `readiness` holds back incomplete answers; controllers ask the `handle`.

pub mod cached;
mod confirmations;
mod content;
mod handle;
mod inbox;
mod ingest;
mod packed;
mod partners;
mod readiness;
mod refusals;
mod served;
pub mod watches;

pub use cached::{
    Watched, WatchedClass, WatchedDefinition, WatchedGateway, WatchedListenerSet, WatchedPolicy, WatchedRoute,
};
pub use handle::{Answer, ChangeListener, Index};
pub use ingest::Feeding;
pub(crate) use partners::Succession;
pub(crate) use refusals::RefusedDocument;
pub use watches::Caches;
