//! Declares which part of a status a controller owns, and how that part is written. Data only.

/// The part of a status that a controller owns. Several controllers may share one contract, and then its field manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StatusContract {
    /// The field manager. It must never change.
    pub manager: &'static str,
    /// The condition types that we own, at the top of status and inside list entries ([`StatusField::Entries`]). An owned
    /// type that a report no longer names is removed; all other types belong to other controllers.
    pub conditions: &'static [&'static str],
    /// Top-level fields of `status`, conditions aside.
    pub fields: &'static [&'static str],
    /// The kind of request.
    pub mode: StatusMode,
}

impl StatusContract {
    /// Owns these condition types and no other field, in [`StatusMode::Apply`].
    pub const fn apply(manager: &'static str, conditions: &'static [&'static str]) -> Self {
        Self {
            manager,
            conditions,
            fields: &[],
            mode: StatusMode::Apply,
        }
    }
}

/// The kind of request that writes a status, always guarded by the planned resourceVersion. Choose by the other writers of
/// the same status and by the list types of its schema.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StatusMode {
    /// Server-side apply without force: a value that another field manager owns is never overwritten, except `observedGeneration`.
    /// A condition or field that the contract lists and the report drops is removed, whichever manager wrote it.
    #[default]
    Apply,
    /// Server-side apply with force: the API assigns these fields to us, even if defaults or an older controller set them
    /// before. Not for atomic lists that other controllers also write.
    Force,
    /// Merge patch of the contract's fields: for atomic lists that others write too, where apply would take the whole
    /// list over. If the contract has conditions at the top of status, the whole list of conditions is sent: use
    /// that only if the schema of a condition is the standard one, because other keys are lost.
    Patch,
}
