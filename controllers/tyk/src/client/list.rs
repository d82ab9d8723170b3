//! Parses a long list while it arrives, so that the whole body is never in memory. Knows no format.

use std::io::{BufReader, Cursor, Read};

use reconcile_kit::http::{BodyError, LimitedBody};

use super::Listed;

/// The largest list, in bytes. Only its ids and owners stay in memory.
pub(super) const MAX_LIST_BYTES: usize = 1024 * 1024 * 1024;
/// The chunks that may wait for the parser.
const QUEUED_CHUNKS: usize = 4;
/// A list over this many bytes is parsed on a thread of its own while it arrives.
const INLINE_BYTES: usize = 256 << 10;

pub(super) type Parse = fn(&mut dyn Read) -> Result<Vec<Listed>, serde_json::Error>;

/// The chunks of a body, for a blocking reader.
struct Chunks {
    rest: tokio::sync::mpsc::Receiver<Vec<u8>>,
    now: Cursor<Vec<u8>>,
}

impl Read for Chunks {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        loop {
            let read = self.now.read(buffer)?;
            if read > 0 || buffer.is_empty() {
                return Ok(read);
            }
            match self.rest.blocking_recv() {
                Some(piece) => self.now = Cursor::new(piece),
                None => return Ok(0),
            }
        }
    }
}

/// Parses a body. Returns `None` if the body is not such a list.
pub(super) async fn parse_list(
    mut body: LimitedBody,
    parse: Parse,
) -> Result<Option<Vec<Listed>>, BodyError> {
    let mut start = Vec::new();
    while start.len() <= INLINE_BYTES {
        match body.read_chunk().await? {
            Some(chunk) => start.extend_from_slice(&chunk),
            None => return Ok(parse(&mut start.as_slice()).ok()),
        }
    }
    let (chunks, rest) = tokio::sync::mpsc::channel(QUEUED_CHUNKS);
    let now = Cursor::new(start);
    let parser = tokio::task::spawn_blocking(move || parse(&mut BufReader::new(Chunks { rest, now })));
    while let Some(chunk) = body.read_chunk().await? {
        // The parser stops at the first error.
        if chunks.send(chunk.to_vec()).await.is_err() {
            break;
        }
    }
    drop(chunks);
    Ok(parser.await.ok().and_then(Result::ok))
}
