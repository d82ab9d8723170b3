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

    /// Owns these top-level fields of `status`.
    #[must_use]
    pub const fn with_fields(self, fields: &'static [&'static str]) -> Self {
        Self { fields, ..self }
    }

    /// Returns a field of this contract, for [`Report::set`](crate::Report::set). Keep it in a constant: a field that the
    /// contract omits then fails the build.
    ///
    /// ```compile_fail,E0080
    /// # use reconcile_kit::prelude::*;
    /// const STATUS: StatusContract = StatusContract::apply("pages-status", &["Ready"]).with_fields(&["url"]);
    /// const PORT: OwnedField = STATUS.field("port");
    /// ```
    ///
    /// # Panics
    /// The contract omits the field.
    pub const fn field(&self, name: &'static str) -> OwnedField {
        assert!(
            contains(self.fields, name),
            "the StatusContract omits this field: add it to `with_fields`"
        );
        OwnedField(name)
    }
}

/// A top-level field of `status` that a [`StatusContract`] owns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnedField(pub(super) &'static str);

// Constants can use neither iterators nor `==` on texts.
const fn contains(names: &[&str], name: &str) -> bool {
    match names {
        [first, rest @ ..] => is_equal(first.as_bytes(), name.as_bytes()) || contains(rest, name),
        [] => false,
    }
}

const fn is_equal(one: &[u8], other: &[u8]) -> bool {
    match (one, other) {
        ([a, one @ ..], [b, other @ ..]) => *a == *b && is_equal(one, other),
        _ => one.is_empty() && other.is_empty(),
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
