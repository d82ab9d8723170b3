//! Reports a test that cannot run, so that `cargo test-all` counts it as skipped and not as passed.

use std::io::Write as _;

/// Prints the line that the runner counts, past the capture of a test's output. Call it once, and then end the test.
pub(crate) fn report(why: &str) {
    let test = std::thread::current();
    let _ = writeln!(
        std::io::stdout(),
        "test skipped: {}: {why}",
        test.name().unwrap_or_default()
    );
}
