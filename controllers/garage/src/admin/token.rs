//! The admin token. No code here may print it.

use std::fmt;

/// The bearer token of the Admin API. Neither `Debug` nor any error shows it.
#[derive(Clone)]
pub struct Token(pub(super) String);

/// Why a text cannot be a token. Never quotes the text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// Nothing but white space.
    #[error("the admin token is empty")]
    Empty,
    /// Something that cannot travel in an HTTP header.
    #[error("the admin token holds characters other than visible ASCII")]
    NotVisibleAscii,
}

impl Token {
    /// Takes `admin_token` of garage.toml or a token from `garage admin-token create`, and trims white space.
    ///
    /// # Errors
    /// Empty, or not visible ASCII.
    pub fn new(text: &str) -> Result<Self, TokenError> {
        let text = text.trim();
        if text.is_empty() {
            return Err(TokenError::Empty);
        }
        if !text.bytes().all(|b| b.is_ascii_graphic()) {
            return Err(TokenError::NotVisibleAscii);
        }
        Ok(Self(text.to_owned()))
    }

    pub(super) fn has_dot(&self) -> bool {
        self.0.contains('.')
    }

    /// Whether the token has this text; for test doubles.
    #[cfg(any(test, feature = "testing"))]
    #[must_use]
    pub fn is(&self, text: &str) -> bool {
        self.0 == text
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(hidden)")
    }
}
