//! Reads OperatorContexts from the API server, for clients and for annotations. The model resolves them from its cache.
//!
//! `connector` turns a connection into a client, and `endpoints` follows the Pods behind it. `reader` resolves a context that
//! an annotation names, if `record` or `generated` allows that.

mod connector;
mod endpoints;
mod generated;
mod reader;
mod record;

pub use connector::KubeConnector;
pub use endpoints::KubeDiscovery;
pub use generated::with_managed_planes;
pub use reader::KubeContexts;
pub use record::{
    FollowError, Handover, InMemory, KubeRecord, Record, follow_context, hash_tyk, open_record, record_name,
};
