//! The line by which a test that has started counts as skipped.

use std::io::Write as _;

/// Begins the line by which a test reports that it could not run, once and past the capture of its output. Rust's test
/// harness cannot skip a test that has started. The tests of other crates spell this text themselves.
pub(crate) const SKIPPED: &str = "test skipped: ";

/// Prints that a scenario is skipped, past the test harness's capture of output.
pub fn report_skip(scenario: &str, need: &str) {
    let _ = writeln!(std::io::stdout(), "{SKIPPED}{scenario}: needs {need}");
}
