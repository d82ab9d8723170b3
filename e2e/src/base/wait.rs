//! Waiting for a condition with a deadline. The only way a test lets time pass.

use std::time::{Duration, Instant};

use crate::base::error::{Error, Result};

/// The limit for anything that a busy machine may delay; long, because only failures wait for it.
pub const PATIENCE: Duration = Duration::from_secs(120);

const SHORTEST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);

/// Runs what blocks on a thread of its own.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|e| Error::other(e.to_string()))?
}

/// Asks until the answer is `Ok`; after `limit` fails with the last `Err` text, which should say what was seen
/// instead of what was wanted. A long wait asks less often, because each probe takes the processor from what it waits for.
///
/// # Errors
/// [`Error::Timeout`].
pub async fn eventually<T, F: Future<Output = Result<T, String>>>(
    what: &str,
    limit: Duration,
    probe: impl FnMut() -> F,
) -> Result<T> {
    poll(what, limit, LONGEST_PAUSE, probe).await
}

/// Waits like [`eventually`], but always with the shortest pause, so that a benchmark can measure the wait.
pub(crate) async fn promptly<T, F: Future<Output = Result<T, String>>>(
    what: &str,
    limit: Duration,
    probe: impl FnMut() -> F,
) -> Result<T> {
    poll(what, limit, SHORTEST_PAUSE, probe).await
}

async fn poll<T, F: Future<Output = Result<T, String>>>(
    what: &str,
    limit: Duration,
    longest_pause: Duration,
    mut probe: impl FnMut() -> F,
) -> Result<T> {
    let begun = Instant::now();
    loop {
        match probe().await {
            Ok(value) => return Ok(value),
            Err(last) if begun.elapsed() >= limit => {
                return Err(Error::Timeout {
                    what: what.to_owned(),
                    limit,
                    last,
                });
            }
            Err(_) => tokio::time::sleep((begun.elapsed() / 10).clamp(SHORTEST_PAUSE, longest_pause)).await,
        }
    }
}

/// Checks for all of `span` that the answer stays `Ok`: for what must *not* happen.
///
/// # Errors
/// The first `Err` text.
pub async fn throughout<F: Future<Output = Result<(), String>>>(
    what: &str,
    span: Duration,
    mut probe: impl FnMut() -> F,
) -> Result<()> {
    let end = Instant::now() + span;
    while Instant::now() < end {
        probe()
            .await
            .map_err(|seen| Error::other(format!("{what}: {seen}")))?;
        tokio::time::sleep(SHORTEST_PAUSE).await;
    }
    Ok(())
}
