//! Sends the writes of the race without any controller, to measure the API server alone. Knows nothing of Tyk.

use std::time::Instant;

use kube::api::{DeleteParams, DynamicObject, Patch, PatchParams, ValidationDirective};
use serde::Serialize;
use serde_json::json;

use super::objects::{create, name, routes};
use crate::base::error::Result;
use crate::bench::{PREPARING, send_each};

/// The time that the API server needs for the user's and the operator's writes.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(super) struct RawWrites {
    /// For each route a POST, a patch of finalizer and annotation, and a patch of the status.
    pub(super) creation_seconds: f64,
    /// For each route a DELETE, and a patch that removes the finalizer.
    pub(super) deletion_seconds: f64,
}

/// Creates and deletes `count` routes. Each gets the finalizer, annotation and status of `sample`.
pub(super) async fn measure_raw_writes(
    client: &kube::Client,
    (ns, count): (&str, usize),
    sample: &DynamicObject,
) -> Result<RawWrites> {
    let (api, meta) = (routes(client, ns), &sample.metadata);
    let params = PatchParams {
        field_validation: Some(ValidationDirective::Ignore),
        ..PatchParams::default()
    };
    let mark = json!({"metadata": {"finalizers": meta.finalizers, "annotations": meta.annotations}});
    let status = json!({"status": sample.data.get("status")});
    let release = json!({"metadata": {"finalizers": []}});
    let [mark, status, release] = [mark, status, release].map(Patch::Merge);
    let names = || (0..count).map(name);

    let begun = Instant::now();
    create(client, ns, 0..count).await?;
    send_each(PREPARING, names(), async |name| {
        Ok(api.patch(&name, &params, &mark).await?)
    })
    .await?;
    send_each(PREPARING, names(), async |name| {
        Ok(api.patch_status(&name, &params, &status).await?)
    })
    .await?;
    let created = Instant::now();
    send_each(PREPARING, names(), async |name| {
        Ok(api.delete(&name, &DeleteParams::default()).await?)
    })
    .await?;
    send_each(PREPARING, names(), async |name| {
        Ok(api.patch(&name, &params, &release).await?)
    })
    .await?;
    Ok(RawWrites {
        creation_seconds: created.duration_since(begun).as_secs_f64(),
        deletion_seconds: created.elapsed().as_secs_f64(),
    })
}
