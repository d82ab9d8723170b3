//! The delays after a failure, by error class. Pure: no clock, no state and no jitter.

use std::time::Duration;

use crate::backoff::doubled;
use crate::error::ErrorClass;

/// First delay after an error that should pass.
pub(super) const FIRST: Duration = Duration::from_secs(1);
/// Longest delay between two tries.
const LONGEST: Duration = Duration::from_secs(300);
/// A trigger waits no longer than this after a failure: it may tell that the remedy is there.
pub(super) const HOLD_OFF: Duration = Duration::from_secs(5);
/// After this many triggers in a row without a remedy, triggers wait longer.
const PATIENCE: u32 = 3;
/// Longest wait of triggers that go on without a remedy.
const LONGEST_HOLD_OFF: Duration = Duration::from_secs(30);
/// First delay after a conflict: the cache is stale, and its next event is on the way.
const CONFLICT: Duration = Duration::from_millis(200);

/// Delay after the `failures`-th failure in a row (from 1), before jitter. `None`: do not look again by timer.
pub fn delay(class: ErrorClass, failures: u32) -> Option<Duration> {
    let grown = |first| doubled(first, LONGEST, failures.saturating_sub(1));
    match class {
        ErrorClass::Conflict | ErrorClass::NotReady => Some(grown(CONFLICT)),
        // `Retry-After` counts up to our own longest delay.
        ErrorClass::RateLimited(after) => Some(grown(FIRST).max(after.unwrap_or_default()).min(LONGEST)),
        ErrorClass::Transient | ErrorClass::Timeout | ErrorClass::Panic | ErrorClass::NotFound => {
            Some(grown(FIRST))
        }
        ErrorClass::Forbidden | ErrorClass::Invalid | ErrorClass::Foreign | ErrorClass::NotServed => {
            Some(LONGEST)
        }
        ErrorClass::Shutdown => None,
    }
}

/// How long triggers wait after the `failures`-th failure in a row, of which the last `triggered` were asked for by
/// triggers. A server that asked for patience gets all of it.
pub(super) fn hold_off(class: ErrorClass, failures: u32, triggered: u32) -> Option<Duration> {
    let whole = delay(class, failures)?;
    let grown = match class {
        ErrorClass::RateLimited(_) => return Some(whole),
        ErrorClass::Conflict | ErrorClass::NotReady => whole,
        _ => delay(ErrorClass::Transient, failures)?,
    };
    let noisy = doubled(HOLD_OFF, LONGEST_HOLD_OFF, triggered.saturating_sub(PATIENCE));
    Some(grown.min(noisy).min(whole))
}
