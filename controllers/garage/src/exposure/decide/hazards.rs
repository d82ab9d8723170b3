//! Decides whether a live child may stay while the wanted one cannot replace it. Pure.

use reconcile_kit::{
    Object as _,
    status::{condition::find, progress::RECONCILING},
};

use super::resolve::{
    alias_use::{check_alias_kept, is_astray},
    login::lacks_login,
};
use crate::{
    exposure::{
        httproute::live::LiveRoute,
        observe::live_child::LiveChild,
        site::{
            condition::{Reason, has_reason_now, recorded_kind},
            selection::Selection,
        },
    },
    facts::{Bucket, Facts, protection::count_extensions},
};

/// Whether the bucket asks for a protection that the live child lacks.
pub(crate) fn lacks_protection(live: &LiveChild, bucket: &Bucket, facts: &dyn Facts) -> bool {
    let wanted = count_extensions(bucket).unwrap_or_default();
    if wanted > 0 && wanted > live.as_route().map_or(0, LiveRoute::count_extensions) {
        return true;
    }
    lacks_login(live, bucket, facts)
}

/// Whether the child neither opens a private site nor leads to another bucket. The root domain of a cluster that is away is
/// unknown, so the hosts are not judged then.
pub(crate) fn may_stay(live: &LiveChild, bucket: &Bucket, facts: &dyn Facts, is_cluster_away: bool) -> bool {
    check_alias_kept(bucket).is_ok()
        && !lacks_protection(live, bucket, facts)
        && (is_cluster_away || !is_astray(live, bucket, facts))
}

/// Whether the child may go on serving while its replacement is not ready. The two controllers share no memory, so the
/// bucket's status tells when that is over.
pub(crate) fn is_bridge(live: &LiveChild, bucket: &Bucket, facts: &dyn Facts) -> bool {
    let is_on = bucket.spec.website.as_ref().and_then(|website| website.enabled) == Some(true);
    is_on && !is_served_now(bucket) && !live.object.terminating() && may_stay(live, bucket, facts, false)
}

/// Whether the bucket's website is served as its present spec asks.
pub(crate) fn is_served_now(bucket: &Bucket) -> bool {
    has_reason_now(bucket, Reason::Exposed)
        && recorded_kind(bucket) == Selection::of(bucket).kind
        && find(bucket.conditions(), RECONCILING).is_none_or(|reconciling| reconciling.status != "True")
}
