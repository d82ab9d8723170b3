//! Prepares the OpenAPI part of a definition's document for Tyk. Pure; knows nothing of routes but their paths and methods.
//!
//! [`prepare`] runs once for a document. It builds the result from the fields that Tyk is known to handle, so an odd field
//! cannot reach a gateway that other teams share. [`Contract::fit`] then gives each API its part.
//!
//! | files | job |
//! |---|---|
//! | `preparation` | runs the steps, and enforces the limits |
//! | `operations` | lists the operations, and decides which ones Tyk gets and validates |
//! | `requests`, `responses` | rebuild the parts of one operation |
//! | `schemas`, `keywords`, `patterns` | rebuild schemas without cycles, in the dialect that Tyk checks |
//! | `source`, `references` | read the written document within a budget, and measure what its references cost Tyk |
//! | `contract` | holds the result, and tells where an operation lies below a rule |
//! | `fitting` | writes the operations of one API, in each spelling |
//! | `paths`, `settings` | read the path and the middleware of an operation |

mod contract;
mod fitting;
mod keywords;
mod operations;
mod paths;
mod patterns;
mod preparation;
mod references;
mod requests;
mod responses;
mod schemas;
mod settings;
mod source;

pub use contract::{Contract, Mount};
pub use preparation::{Prepared, prepare};
pub use references::is_hazardous;
pub(crate) use settings::{VALIDATION, find_enabled, has_cache, read_field};
pub use source::Detail;
