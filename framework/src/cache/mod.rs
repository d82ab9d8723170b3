//! Watches and caches: controllers read the cluster from here, without a request.
//!
//! The [`WatchHub`] shares one watch per kind, [`Scope`] and [`Selector`]. A [`Handle`] starts that watch, looks up objects
//! and delivers each [`Change`] to listeners. A lookup returns [`Found`], which keeps "absent" apart from "unknown".
//! [`Presence`] tracks which kinds the API server serves. Nothing here writes to the cluster or knows a controller.
//!
//! ```
//! use k8s_openapi::api::core::v1::Namespace;
//! use reconcile_kit::cache::{Found, Scope, Selector, WatchHub};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() {
//! let server = fake_apiserver::ApiServer::new();
//! server.namespace("shop");
//! let hub = WatchHub::new(server.client(), Default::default());
//! let namespaces = hub.typed::<Namespace>(&Scope::All, &Selector::default());
//! assert!(matches!(namespaces.find_cluster("shop"), Found::Unknown));
//!
//! let _running = namespaces.start();
//! namespaces.ready().await;
//! assert!(matches!(namespaces.find_cluster("shop"), Found::Present(_)));
//! assert!(matches!(namespaces.find_cluster("blog"), Found::Absent));
//! # }
//! ```

mod change;
pub mod child;
pub(crate) mod decode;
mod handle;
mod health;
mod hub;
mod objects;
pub(crate) mod pacing;
pub mod presence;
mod relist;
mod scope;
mod store;
mod store_writer;
mod watch;
mod watch_loop;

pub use change::{Change, Listener};
pub use child::Child;
pub use handle::{Handle, WatchGuard};
pub use health::{Problem, SourceStatus, Undecodable, WatchStatus};
pub(crate) use hub::Relister;
pub use hub::WatchHub;
pub use presence::{ApiState, Origin, Presence, PresenceSnapshot};
pub use scope::{Scope, Selector};
pub use store::{Cached, Coverage, Found, Lookup};
