//! Recognises reservations: global aliases under which a bucket is created, but never reached.

/// The prefix of Routewright's reservations.
pub(crate) const RESERVATION_PREFIX: &str = "garage-rsv-";
const COSI_RESERVATION_PREFIX: &str = "cosi-rsv-";

/// The reason of the condition `Ready` of a bucket whose wanted alias leads to another bucket.
pub(crate) const TAKEN_REASON: &str = "AliasTaken";

/// Whether an alias is a reservation of Routewright or of a COSI driver.
pub(crate) fn is_reservation(alias: &str) -> bool {
    alias.starts_with(RESERVATION_PREFIX) || alias.starts_with(COSI_RESERVATION_PREFIX)
}
