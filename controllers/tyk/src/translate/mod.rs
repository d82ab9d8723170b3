//! Translates a plan to a Tyk OAS document: canonical JSON, equal meaning, equal bytes. Decides nothing about routes.
//!
//! `assemble` builds an `api` from its `upstream` and `middleware` (with `rewrite` and `token_free` for paths), on top of an
//! attached definition's document. `base` and `spelling` check that document, and `attach` finds its conflicts with the route.
//! With extensions, `role` adapts the result, helped by `entrance`, `selector`, `ways`, `triggers`, `cors`, `redirect`,
//! `mirror`, `session` and `grpc`.
//! `observe` adds what access logs, metrics and traces need.
//! `needs` tells the model what a definition rules out. `port` builds the APIs of a Gateway itself. `stamp` adds the owner.

mod api;
mod assemble;
pub mod attach;
pub mod base;
mod certain;
mod closed_copy;
mod cors;
mod edit;
mod entrance;
mod grpc;
mod middleware;
mod mirror;
pub(crate) mod needs;
mod observe;
mod port;
mod redirect;
mod rewrite;
mod role;
mod script;
mod selector;
mod session;
mod spelling;
pub mod stamp;
mod token_free;
mod triggers;
mod upstream;
mod ways;

pub(crate) use api::canonical;
pub use api::{EVERY_PATH, EXTENSION, ID, OasApi, Refusal, certificate_id, identity, identity_of};
pub use assemble::translate;
pub use certain::is_surely_translatable;
pub(crate) use closed_copy::close_copy;
pub(crate) use port::{CERTIFICATES, list_embedded};
pub use port::{identify_port, translate_port};
pub(super) use rewrite::has_group_reference;
pub use stamp::{Owner, stamp};
pub use upstream::UNRESOLVED;
