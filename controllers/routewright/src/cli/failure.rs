//! The error of every command. Only `main` prints it.

/// The message and the exit code of a failed command.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// Tells the user what is wrong and how to fix it.
    pub message: String,
    /// Exit code: 2 for usage and configuration, 3 for a cluster that cannot be read, 4 for an unknown object, else 1.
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

    /// The API server cannot be reached, or refuses the user.
    pub fn no_access(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            code: 3,
        }
    }

    /// The object that the user named does not exist.
    pub fn not_found(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            code: 4,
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
