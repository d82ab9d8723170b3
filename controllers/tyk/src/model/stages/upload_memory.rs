//! Judges whether the memory that the routes of a managed Gateway leave holds its uploads. `api_memory` estimates the routes.

use crate::{model::engine::facts::Fault, objects::managed::UploadBound, verdict::shared::MemoryEstimate};

/// The uploads at the bound that each Pod must hold at once. One client of S3 sends that many parts.
const UPLOADS: u64 = 10;
/// The memory for one byte of a body, on the costliest kind of rule: a redirect.
const BODY_FACTOR: u64 = 10;
/// The same for a body that Tyk validates against a schema.
const VALIDATED_FACTOR: u64 = 40;

/// Returns the warning, if uploads can end a Pod. `memory` is `None` without a limit. `validator` is a namespace whose routes
/// validate bodies without a bound of their own.
pub(super) fn judge_uploads(
    bound: UploadBound,
    memory: Option<&MemoryEstimate>,
    validator: Option<&str>,
) -> Option<Fault> {
    let factor = if validator.is_some() {
        VALIDATED_FACTOR
    } else {
        BODY_FACTOR
    };
    let bytes = match bound {
        UploadBound::None => return Some(("UnboundedUploads", describe_unbounded(memory, factor))),
        UploadBound::Unknown => return None,
        UploadBound::Bytes(bytes) => bytes,
    };
    let MemoryEstimate { needed, limit, .. } = memory?;
    let of_uploads = bytes.saturating_mul(UPLOADS * factor).div_ceil(1 << 20);
    if needed + of_uploads <= *limit {
        return None;
    }
    let other_step = validator.map(|namespace| {
        format!(", or give a requestSizeLimit to the routes that report ValidatedBodies, as in namespace {namespace}")
    });
    let message = format!(
        "{UPLOADS} uploads at the bound of {bytes} bytes take up to {of_uploads} MiB, {factor} times their size, and the routes \
         leave {} MiB of each Pod's limit of {limit} MiB; raise spec.managed.resources.limits.memory of the OperatorContext to \
         {}Mi, or lower spec.managed.maxRequestBytes{}",
        limit.saturating_sub(*needed),
        needed + of_uploads,
        other_step.unwrap_or_default()
    );
    Some(("UploadsExceedMemory", message))
}

fn describe_unbounded(memory: Option<&MemoryEstimate>, factor: u64) -> String {
    let effect = match memory {
        Some(MemoryEstimate { needed, limit, .. }) => format!(
            "end a Pod at its limit of {limit} MiB with one upload of about {} MiB",
            limit.saturating_sub(*needed).div_ceil(factor).max(1)
        ),
        None => "use up the memory of a node".to_owned(),
    };
    format!(
        "uploads have no bound and take up to {factor} times their size, so any client can {effect}; set \
         spec.managed.maxRequestBytes of the OperatorContext, as the chart's values-production.yaml does"
    )
}
