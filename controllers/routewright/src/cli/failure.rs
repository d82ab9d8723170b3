//! The error of every command. Only `main` prints it.

/// The message and the exit code of a failed command.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// Tells the user what is wrong and how to fix it.
    pub message: String,
    /// Exit code: 2 for usage and configuration, 1 for anything else.
    pub code: u8,
}

impl Failure {
    /// Wrong usage or configuration.
    pub fn usage(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            code: 2,
        }
    }

    /// A failure at run time.
    pub fn other(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            code: 1,
        }
    }
}
