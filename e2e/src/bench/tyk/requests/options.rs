//! The variables that choose the rows and the duration of a benchmark without a cluster.

use crate::base::env::read_variable;
use crate::base::error::{Error, Result};

/// Seconds of load for each row.
const SECONDS: &str = "BENCH_SECONDS";
/// Parts of the names of the rows to measure, separated by `|`.
pub(super) const ROWS: &str = "BENCH_ROWS";

pub(super) fn read_seconds(usual: u32) -> Result<u32> {
    match std::env::var(SECONDS).map(|text| text.parse()) {
        Err(_) => Ok(usual),
        Ok(Ok(seconds @ 1..)) => Ok(seconds),
        Ok(_) => Err(Error::other(format!("{SECONDS} must be a whole number above 0"))),
    }
}

pub(super) fn is_chosen(row: &str) -> bool {
    let parts = read_variable(ROWS).unwrap_or_default();
    parts.split('|').any(|part| row.contains(part))
}
