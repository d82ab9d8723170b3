//! Problems of single objects, and safe quoting of user input in their messages.

use std::fmt;

/// A field that cannot be served.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error("{path}: {message}")]
pub struct Problem {
    /// Field path from the object's root, e.g. `spec.rules[1].retry`.
    pub path: String,
    /// The cause and the remedy. Never repeats a value that may be a secret.
    pub message: String,
}

impl Problem {
    /// Creates a problem at a field path.
    pub fn new(path: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            path: path.into(),
            message: message.into(),
        }
    }
}

/// The problem of a manifest without a valid kind or name. No status can report it, so the manifest is skipped.
pub type DecodeError = Problem;

/// Longest piece of a user's text that a message repeats, in characters.
const MAX_QUOTED: usize = 63;

/// A user's text as messages show it: short, printable, quoted unless it is a plain word.
pub(crate) struct Quoted<'a>(pub(crate) &'a str);

impl Quoted<'_> {
    pub(super) fn is_plain(&self) -> bool {
        !self.0.is_empty()
            && self.0.len() <= MAX_QUOTED
            && self
                .0
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-'))
    }
}

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_plain() {
            return f.write_str(self.0);
        }
        let short: String = self.0.chars().take(MAX_QUOTED).collect();
        let cut = if short.len() < self.0.len() { "…" } else { "" };
        write!(f, "{:?}", format!("{short}{cut}"))
    }
}
