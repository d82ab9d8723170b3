//! The flag and the API that a kind of child needs, and the conditions that name them.

use super::condition::Reason;

/// The preconditions of one controller.
pub(crate) struct Gates {
    /// The flag, without its dashes.
    pub flag: &'static str,
    pub flag_off: ClosedGate,
    pub api_absent: ClosedGate,
}

/// The condition of a bucket that waits at a gate.
pub(crate) struct ClosedGate {
    pub reason: Reason,
    pub message: &'static str,
}
