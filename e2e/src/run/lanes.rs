//! Runs several test programs at once. Most tests wait, so more of them run than there are processors.

use std::process::Command;
use std::sync::{Mutex, PoisonError};

use super::counts::{Count, run_tests};
use crate::base::env::read_variable;
use crate::base::sh::say;

/// One process of a test program.
pub(super) struct Job {
    pub(super) name: String,
    pub(super) command: Command,
}

/// Runs the jobs in their order, whatever the end of each, and returns the sum of their counts. `E2E_LANES` replaces `lanes`.
pub(super) fn run(jobs: Vec<Job>, lanes: usize) -> Count {
    let asked = read_variable("E2E_LANES").and_then(|text| text.parse().ok());
    let lanes = asked.unwrap_or(lanes).max(1).min(jobs.len());
    let queue = Mutex::new(jobs.into_iter());
    let take = || queue.lock().unwrap_or_else(PoisonError::into_inner).next();
    let total = Mutex::new(Count::default());
    std::thread::scope(|scope| {
        for _ in 0..lanes {
            scope.spawn(|| {
                while let Some(job) = take() {
                    let count = run_job(job, lanes > 1);
                    total.lock().unwrap_or_else(PoisonError::into_inner).sum(count);
                }
            });
        }
    });
    total.into_inner().unwrap_or_else(PoisonError::into_inner)
}

/// With `is_prefixed`, each line of output begins with the job's name.
fn run_job(mut job: Job, is_prefixed: bool) -> Count {
    const THREADS: &str = "RUST_TEST_THREADS";
    if read_variable(THREADS).is_none()
        && std::thread::available_parallelism().is_ok_and(|count| count.get() == 2)
    {
        job.command.env(THREADS, "3");
    }
    let mut count = Count::default();
    match run_tests(&job.name, is_prefixed, job.command, &mut count) {
        Ok(time) => say(format!("{} took {} s", job.name, time.as_secs())),
        Err(error) => {
            say(format!("{}: {error}", job.name));
            count.failed += 1;
        }
    }
    count
}
