//! Resolves the OperatorContexts that a route's annotation names. The model resolves those that its Gateways lead to.

mod reader;
mod record;

pub use reader::KubeContexts;
pub use record::{
    FollowError, InMemory, KubeRecord, Record, follow_context, hash_tyk, open_record, record_name,
};
