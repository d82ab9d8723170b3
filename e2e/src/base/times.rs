//! Records how long the parts of a test run take. `.ci/run` prints the records as one table.

use std::fs::{self, File};
use std::io::Write as _;
use std::time::Duration;

/// Names the file that gets the records: seconds, CPU seconds and a description, with tabs between them.
const FILE: &str = "E2E_TIMES";

/// Appends a record, if the environment names a file. Several processes may append at once.
pub(crate) fn record(what: &str, wall: Duration, cpu: Option<Duration>) {
    let Some(path) = std::env::var_os(FILE) else {
        return;
    };
    let cpu = cpu.map_or_else(|| "-".to_owned(), |cpu| cpu.as_secs().to_string());
    let line = format!("{}\t{cpu}\t{what}\n", wall.as_secs());
    // A missing row must not fail a test.
    let file = File::options().create(true).append(true).open(path);
    let _ = file.and_then(|mut file| file.write_all(line.as_bytes()));
}

/// Returns the CPU time of a process and of the children that it has waited for. A test's node is not among them.
pub(crate) fn read_process_cpu(pid: u32) -> Option<Duration> {
    let fields = crate::base::sh::stat(i32::try_from(pid).ok()?)?;
    sum_ticks(fields.get(11..15)?.iter().map(String::as_str))
}

/// Returns the time that all processors have worked since the machine started.
pub(crate) fn read_machine_cpu() -> Option<Duration> {
    let text = fs::read_to_string("/proc/stat").ok()?;
    // user, nice, system
    sum_ticks(text.split_whitespace().skip(1).take(3))
}

fn sum_ticks<'a>(fields: impl Iterator<Item = &'a str>) -> Option<Duration> {
    let ticks: Option<u64> = fields.map(|field| field.parse::<u64>().ok()).sum();
    Some(Duration::from_millis(
        ticks? * 1_000 / rustix::param::clock_ticks_per_second(),
    ))
}
