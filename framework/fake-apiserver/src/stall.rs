//! Stalls a test's thread around its direct writes, as a busy machine does, so that a race with the operator shows in every
//! run. `FAKE_APISERVER_STALL_MS` turns this on. Requests of clients must not stall here: `faults` delays those.

use std::{sync::LazyLock, time::Duration};

/// How long the thread sleeps before a write, and again after it. Zero by default.
static LENGTH: LazyLock<Duration> = LazyLock::new(|| {
    let Ok(text) = std::env::var("FAKE_APISERVER_STALL_MS") else {
        return Duration::ZERO;
    };
    let millis = text.parse();
    Duration::from_millis(millis.expect("FAKE_APISERVER_STALL_MS must be a whole number of milliseconds"))
});

/// Sleeps when it begins and when it is dropped. Begin it before the server's lock, so that clients go on meanwhile.
pub(crate) struct Stall;

impl Stall {
    pub(crate) fn begin() -> Self {
        std::thread::sleep(*LENGTH);
        Self
    }
}

impl Drop for Stall {
    fn drop(&mut self) {
        std::thread::sleep(*LENGTH);
    }
}
