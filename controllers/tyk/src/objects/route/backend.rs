//! The checks that backends and mirrors share.

use super::BackendRef;
use crate::objects::{field::Field, problem::Quoted, text::is_label};

/// The namespace becomes part of a hostname. So does the name, but a Service with an invalid name is never found.
pub(super) fn check_namespace(backend: BackendRef, at: Field<'_>) -> Option<BackendRef> {
    match backend.namespace.as_deref().filter(|name| !is_label(name)) {
        Some(namespace) => at
            .field("namespace")
            .fail(format!("{} is no name of a namespace", Quoted(namespace))),
        None => Some(backend),
    }
}
