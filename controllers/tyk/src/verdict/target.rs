//! Where an API sends requests. Plain data.

/// Stands for the Pods of a Service that has no ready one. Port 0 refuses every connection, as the cluster IP of such a Service does.
pub(crate) const NO_ENDPOINTS: &str = "127.0.0.1:0";

/// One backend with its share.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Target {
    /// `host:port` without scheme; `None` for one that could not be resolved.
    pub authority: Option<String>,
    /// Share, at least 1; reduced by the common divisor.
    pub weight: u32,
}

impl Target {
    /// Whether a server may answer at the target.
    pub(crate) fn has_endpoints(&self) -> bool {
        self.authority.as_ref().is_some_and(|one| one != NO_ENDPOINTS)
    }

    /// Returns the target of a rule without backends.
    pub(crate) fn unresolved() -> Self {
        Self {
            authority: None,
            weight: 1,
        }
    }
}
