//! Decides whether a live child may stay while the wanted one cannot replace it. Pure.

use reconcile_kit::Child;

use super::{
    ExposureKind,
    alias_use::{check_alias_kept, is_astray},
    filters::lacks_extension,
    login::lacks_login,
};
use crate::facts::{Bucket, Facts};

/// Whether the bucket asks for a protection that the live child lacks.
pub(super) fn lacks_protection(kind: ExposureKind, live: &Child, bucket: &Bucket, facts: &dyn Facts) -> bool {
    lacks_extension(live, bucket) || lacks_login(kind, live, bucket, facts)
}

/// Whether the child neither opens a private site nor leads to another bucket. The root domain of a cluster that is away is
/// unknown, so the hosts are not judged then.
pub(super) fn may_stay(
    kind: ExposureKind,
    live: &Child,
    bucket: &Bucket,
    facts: &dyn Facts,
    is_cluster_away: bool,
) -> bool {
    check_alias_kept(bucket).is_ok()
        && !lacks_protection(kind, live, bucket, facts)
        && (is_cluster_away || !is_astray(kind, live, bucket, facts))
}
