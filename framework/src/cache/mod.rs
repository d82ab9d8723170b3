//! Watches and caches.

pub mod child;
pub(crate) mod decode;
pub mod hub;
pub(crate) mod pacing;
pub mod presence;
pub(crate) mod relist;

pub use hub::{Change, Handle, Listener, Scope, Selector, WatchHub};
pub use presence::{ApiState, Origin, Presence};
