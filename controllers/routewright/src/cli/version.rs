//! `routewright version -o json|yaml`: describes this build for scripts. Needs no cluster.

use serde_json::{Value, json};

use super::failure::Failure;

/// The format of the state that this version stores: docs/src/reference/stored-formats.md.
pub(super) const STORED_FORMAT: u32 = 7;

/// Returns the version, the stored format, the platform, and the API versions of the CRDs.
pub(super) fn describe_build() -> Result<Value, Failure> {
    let crds = routewright_crds::all().map_err(|error| Failure::other(format!("crds: {error}")))?;
    let apis = crds.iter().flat_map(|crd| {
        let (group, kind) = (&crd.spec.group, &crd.spec.names.kind);
        crd.spec
            .versions
            .iter()
            .map(move |version| json!({"kind": kind, "apiVersion": format!("{group}/{}", version.name)}))
    });
    Ok(json!({
        "version": env!("CARGO_PKG_VERSION"),
        "storedFormat": STORED_FORMAT,
        "platform": format!("{}/{}", std::env::consts::OS, std::env::consts::ARCH),
        "apis": apis.collect::<Vec<_>>(),
    }))
}
