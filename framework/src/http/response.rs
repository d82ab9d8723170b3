//! Reads headers and bodies of responses within limits. Interprets no status code.

use std::time::Duration;

use bytes::Bytes;
use reqwest::{Response, header};

/// Returns the seconds of `Retry-After`, at most a day, so that adding them to an instant cannot overflow.
pub fn retry_after(response: &Response) -> Option<Duration> {
    let text = response.headers().get(header::RETRY_AFTER)?.to_str().ok()?;
    Some(Duration::from_secs(text.trim().parse::<u64>().ok()?.min(86_400)))
}

/// Returns the `Location` header.
pub fn redirect_target(response: &Response) -> Option<&str> {
    response.headers().get(header::LOCATION)?.to_str().ok()
}

/// A body that could not be read to its end.
#[derive(Debug, thiserror::Error)]
pub enum BodyError {
    /// The body exceeds this limit.
    #[error("the answer is over {0} bytes")]
    TooLarge(usize),
    /// The connection broke.
    #[error(transparent)]
    Transport(#[from] reqwest::Error),
}

/// Reads a body up to a limit. A longer body is an error, never cut.
#[derive(Debug)]
pub struct LimitedBody {
    response: Response,
    limit: usize,
    length: usize,
}

impl LimitedBody {
    /// `limit` is in bytes.
    pub fn new(response: Response, limit: usize) -> Self {
        Self {
            response,
            limit,
            length: 0,
        }
    }

    /// Reads the next chunk, or `None` at the end.
    ///
    /// # Errors
    /// The chunk exceeds the limit, or the connection broke.
    pub async fn read_chunk(&mut self) -> Result<Option<Bytes>, BodyError> {
        let chunk = self.response.chunk().await?;
        self.length += chunk.as_ref().map_or(0, Bytes::len);
        if self.length > self.limit {
            return Err(BodyError::TooLarge(self.limit));
        }
        Ok(chunk)
    }

    /// Reads the whole body.
    ///
    /// # Errors
    /// The announced or the real length exceeds the limit, or the connection broke.
    pub async fn read_all(mut self) -> Result<Vec<u8>, BodyError> {
        if self.response.content_length() > Some(self.limit as u64) {
            return Err(BodyError::TooLarge(self.limit));
        }
        let mut bytes = Vec::new();
        while let Some(chunk) = self.read_chunk().await? {
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
    }
}
