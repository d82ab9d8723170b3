//! Gateway API on Tyk: turns HTTPRoutes into Tyk OAS APIs and keeps Tyk and the statuses up to date.
//!
//! A route passes through these folders, in this order:
//!
//! | folder | job |
//! |---|---|
//! | `objects` | decodes Kubernetes objects |
//! | `index` | feeds the model from watches |
//! | `model` | decides statuses and plans APIs; `verdict` has the types of its results |
//! | `controllers` | reconcile each kind, and write its status |
//! | `translate` | writes the document of a planned API |
//! | `sync` | keeps Tyk in step with the documents |
//! | `client` | sends the requests to Tyk |
//!
//! `objects`, `model` and `translate` do no I/O and read no clock, so the controllers and `routewright translate` run the same code.
//!
//! The other folders serve several of these. `access` decides about authentication, policies and keys. `contexts` turns an
//! OperatorContext into a client. `data_plane` knows the settings and Pods of Tyk, and `installation` the operator's flags.
//! `openapi` prepares the operations and schemas of a definition's document.

pub mod access;
pub mod annotation;
pub mod client;
pub mod contexts;
pub mod controllers;
pub mod data_plane;
pub mod index;
pub mod installation;
pub mod metrics;
pub mod model;
pub mod objects;
pub mod openapi;
pub mod phrases;
pub mod sync;
pub mod translate;
pub mod verdict;

pub use installation::{CONTROLLER_NAME, Settings};
