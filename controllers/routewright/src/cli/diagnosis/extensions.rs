//! Tells which optional kinds an installation serves. Pure.

use routewright_tyk::installation::extension::{Extension, Extensions};
use serde_json::Value;

use super::operator::{Installation, find_installations};
use crate::cli::snapshot::{Gap, ObjectKind, Snapshot, kinds};

/// Whether an installation for Tyk runs with an extension.
pub fn has_extension(installation: &Installation<'_>, extension: Extension) -> bool {
    let enabled = installation.setting("TYK_EXTENSIONS").unwrap_or_default().parse();
    installation.is_enabled("ENABLE_TYK") && enabled.is_ok_and(|enabled: Extensions| enabled.has(extension))
}

/// Lists a kind. An optional kind that the user may not list counts as absent, unless an installation serves it.
pub fn list_if_relevant<'a>(
    snapshot: &'a Snapshot,
    kind: ObjectKind,
    namespace: &str,
) -> Result<&'a [Value], Gap> {
    let serves: fn(&Installation<'_>) -> bool = match kind {
        kinds::GRPC_ROUTE => |one| has_extension(one, Extension::GrpcRoutes),
        kinds::TLS_POLICY => |one| has_extension(one, Extension::BackendTls),
        kinds::SECURITY_POLICY | kinds::FILTER | kinds::LIMIT_FILTER => {
            |one| one.is_enabled("ENABLE_TYK_POLICIES")
        }
        kinds::SESSION => |one| one.is_enabled("ENABLE_TYK_SESSIONS"),
        _ => return snapshot.list(kind, namespace),
    };
    let is_served = || {
        find_installations(snapshot)
            .unwrap_or_default()
            .iter()
            .any(serves)
    };
    match snapshot.list(kind, namespace) {
        Err(Gap::Forbidden(_)) if !is_served() => Err(Gap::NotServed),
        other => other,
    }
}
