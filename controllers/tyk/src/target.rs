//! Where an API sends requests. Plain data.

/// One backend with its share.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Target {
    /// `host:port` without scheme; `None` for one that could not be resolved.
    pub authority: Option<String>,
    /// Share, at least 1; reduced by the common divisor.
    pub weight: u32,
}

impl Target {
    /// Returns the target of a rule without backends.
    pub(crate) fn unresolved() -> Self {
        Self {
            authority: None,
            weight: 1,
        }
    }
}
