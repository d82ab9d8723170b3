//! Translates a plan to a Tyk OAS document: canonical JSON, equal meaning, equal bytes. Decides nothing about routes.
//!
//! Start at `assemble`, which writes the fields of every API on top of an attached definition's document.
//!
//! | files | job |
//! |---|---|
//! | `upstream`, `middleware`, `rewrite`, `token_free` | write the targets, methods and paths for `assemble` |
//! | `role` | adapts the document with extensions, by `entrance`, `selector`, `ways`, `triggers`, `cors`, `redirect`, `mirror`, `session` and `grpc` |
//! | `challenge`, `invalid_requests`, `retry_after` | word the refusals of a JWT filter, of validation, and of rates |
//! | `client_address`, `limits` | remove forged headers, and apply a LimitFilter |
//! | `cache` | keeps the clients of a definition's cache apart |
//! | `edit`, `script` | make the edits that several roles share |
//! | `observe`, `stamp` | add what logs, metrics and traces need, and the owner |
//! | `base`, `spelling`, `attach`, `needs` | check a definition's document, find its conflicts with the route, and tell the model what it rules out |
//! | `certain` | tells the model which plans need no trial translation, and so must know each cause of a [`Refusal`] |
//! | `port`, `closed_copy` | build the APIs of a Gateway itself, and the copy of an API that answers 500 |
//! | `api` | holds the types of the result |

mod api;
mod assemble;
pub mod attach;
pub mod base;
mod cache;
mod certain;
mod challenge;
mod client_address;
mod closed_copy;
mod cors;
mod edit;
mod entrance;
mod forms;
mod grpc;
mod invalid_requests;
pub(crate) mod limits;
mod middleware;
mod mirror;
pub(crate) mod needs;
mod observe;
mod port;
mod redirect;
mod retry_after;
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
pub(crate) use redirect::identify_redirector;
pub(super) use rewrite::has_group_reference;
pub(crate) use role::is_forwarder;
pub use stamp::{Owner, stamp};
pub use upstream::UNRESOLVED;
