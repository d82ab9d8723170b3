//! The facts about global aliases that buckets and exposure share. A reservation is an alias under which a bucket is created,
//! but never reached.

use routewright_crds::GarageBucket;

/// The prefix of Routewright's reservations.
pub(crate) const RESERVATION_PREFIX: &str = "garage-rsv-";
const COSI_RESERVATION_PREFIX: &str = "cosi-rsv-";

/// The reason of the condition `Ready` of a bucket whose wanted alias leads to another bucket.
pub(crate) const TAKEN_REASON: &str = "AliasTaken";

/// Whether an alias is a reservation of Routewright or of a COSI driver.
pub(crate) fn is_reservation(alias: &str) -> bool {
    alias.starts_with(RESERVATION_PREFIX) || alias.starts_with(COSI_RESERVATION_PREFIX)
}

/// How the website of a bucket depends on one of the bucket's earlier aliases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AliasUse {
    /// The bucket has no exposure.
    NotExposed,
    /// An Ingress or HTTPRoute sends requests to the alias, or may do so.
    Used,
    /// No object uses the alias, but a proxy may still follow an earlier version of one.
    Unused,
}

/// Tells the controller of buckets which aliases the exposure needs.
pub(crate) trait AliasUsers: Send + Sync {
    /// `root_domain` is that of the bucket's cluster, or empty.
    fn find_use(&self, bucket: &GarageBucket, alias: &str, root_domain: &str) -> AliasUse;
}
