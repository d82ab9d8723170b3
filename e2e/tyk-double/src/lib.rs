//! A stand-in for Tyk, for tests only: the REST API of an open-source gateway and that of Tyk Dashboard, with faults to
//! inject, and a small data plane that executes Tyk OAS documents. A model of what was measured on a real gateway; what
//! it says is checked against one by the suite `gateway_contract`. Knows nothing of Kubernetes and nothing of Routewright.
//!
//! ```no_run
//! # async fn example() -> std::io::Result<()> {
//! use routewright_tyk_double::{Double, Fault};
//!
//! let tyk = Double::gateway().secret("a secret").start().await?;
//! tyk.inject(Fault::on("POST", "/tyk/apis/oas").times(2).status(503, "later"));
//! println!("{} serves {} APIs", tyk.url(), tyk.loaded().len());
//! # Ok(())
//! # }
//! ```

mod addresses;
mod answer;
mod call;
mod certificate;
mod chain;
mod compiled_api;
mod cors;
mod credential;
mod dashboard;
mod data_plane;
mod document;
mod fake;
mod fault;
mod form;
mod gateway;
mod guards;
mod handle;
mod headers;
mod jwks;
mod jwt;
mod keys;
mod limits;
mod listener;
mod multipart;
mod normalise;
mod openapi_router;
mod operations;
mod pattern;
mod pauses;
mod policies;
mod ports;
mod proxy;
mod reply;
mod rewrite;
mod schema;
mod scopes;
mod server;
mod state;
mod switches;
mod tls;
mod trace;
mod upstream;
mod url;
mod validation;
mod variables;
mod versions;
mod visit;

pub use certificate::Stored;
pub use fake::{Double, Mode, Running};
pub use fault::Fault;
pub use handle::{Asked, Counts, Handle};
pub use pauses::{Pause, Side};
pub use switches::Switches;
