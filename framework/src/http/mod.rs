//! Parts for the HTTP client of an external system whose address a tenant chooses (feature `http`).
//!
//! Such a server may redirect, send an endless body or echo a credential, and the error ends up in a status. The calls,
//! the meaning of their responses and the decision to retry belong to each client.
//!
//! ```
//! use reconcile_kit::http::{Credential, one_line};
//!
//! let token = Credential::new("Bearer ", "s3cr3t", "(token)").unwrap();
//! // Scrub first: a cut secret no longer matches.
//! let message = one_line(&token.scrub("rejected:\n  s3cr3t"), 100);
//! assert_eq!(message, "rejected: (token)");
//! ```

mod client;
mod message;
mod proxy;
mod resolver;
mod response;

pub use client::{CaError, MayWrite, build_client, join_url, parse_ca_bundle};
pub use message::{Credential, describe_error, one_line};
pub use proxy::{HttpsProxy, ProxyError};
pub use resolver::{find_cluster_domain, find_dns_service, lookup_host};
pub use response::{BodyError, LimitedBody, redirect_target, retry_after};
