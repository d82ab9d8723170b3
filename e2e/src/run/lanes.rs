//! Runs the test programs of all chosen parts from one queue. Most tests wait, so more of them run than there are processors.

use std::process::Command;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use super::counts::{Count, run_tests};
use crate::backend::external;
use crate::base::env::read_variable;
use crate::base::sh::{self, say};

const GIB_PER_CLUSTER: usize = 3;
/// All nodes share the kernel's limits, such as that of inotify instances.
const MAX_CLUSTERS: usize = 6;

/// One process of a test program.
pub(super) struct Job {
    pub(super) name: String,
    pub(super) command: Command,
    /// Whether it needs the processors all the time. The other jobs mostly wait for a cluster.
    pub(super) is_busy: bool,
}

/// The result of the jobs of one part.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Total {
    pub(super) count: Count,
    /// The sum over the jobs.
    pub(super) time: Duration,
}

/// Limits the jobs that run at once.
#[derive(Debug, Clone, Copy)]
pub(super) struct Lanes {
    all: usize,
    /// The jobs that mostly wait. The cluster of each still takes most of a processor.
    waiting: usize,
    /// The busy jobs while no other job runs.
    busy_alone: usize,
    /// The busy jobs beside a cluster, whose deadlines need a free processor.
    busy_beside: usize,
}

impl Lanes {
    /// Gives each cluster a processor and its memory. A busy job has a thread for each processor, so their number does not grow.
    fn fit(cores: usize, memory_gib: usize) -> Self {
        let waiting = cores.min(memory_gib / GIB_PER_CLUSTER).clamp(1, MAX_CLUSTERS);
        Self {
            all: waiting + 1,
            waiting,
            busy_alone: 2,
            busy_beside: 1,
        }
    }

    /// Reads `E2E_LANES`. Without that, jobs take turns on an existing cluster.
    pub(super) fn choose() -> Self {
        let text = read_variable("E2E_LANES");
        let asked = text.as_ref().and_then(|text| text.parse::<usize>().ok());
        if let (Some(text), None) = (text, asked) {
            say(format!("E2E_LANES={text} is ignored: write a whole number"));
        }
        match asked.or(external::is_selected().then_some(1)) {
            None => Self::fit(count_cores(), read_memory_gib()),
            Some(lanes) => Self {
                all: lanes.max(1),
                waiting: lanes.max(1),
                busy_alone: lanes.max(1),
                busy_beside: (lanes / 3).max(1),
            },
        }
    }

    /// Returns the place of the next job that may start. Both lists say for each job whether it is busy.
    fn pick(self, queue: &[bool], running: &[bool]) -> Option<usize> {
        if running.len() >= self.all {
            return None;
        }
        let busy = running.iter().filter(|is_busy| **is_busy).count();
        let (first_busy, first_waiting) = (
            queue.iter().position(|is_busy| *is_busy),
            queue.iter().position(|is_busy| !is_busy),
        );
        let is_alone = busy == running.len() && first_waiting.is_none();
        let limit = if is_alone {
            self.busy_alone
        } else {
            self.busy_beside
        };
        let first_waiting = first_waiting.filter(|_| running.len() - busy < self.waiting);
        // A busy job goes first, so that the processors have work while the clusters wait.
        first_busy.filter(|_| busy < limit).or(first_waiting)
    }
}

fn count_cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Returns the machine's memory, or the limit of its container if that is lower. Returns 0 if neither is known.
fn read_memory_gib() -> usize {
    // The first number of each file is the size, in KiB or in bytes.
    let sizes = [
        ("/proc/meminfo", 20),
        ("/sys/fs/cgroup/memory.max", 30),
        ("/sys/fs/cgroup/memory/memory.limit_in_bytes", 30),
    ];
    let sizes = sizes.into_iter().filter_map(|(file, shift)| {
        let text = std::fs::read_to_string(file).ok()?;
        let size = text
            .split_whitespace()
            .find_map(|word| word.parse::<usize>().ok())?;
        Some(size >> shift)
    });
    sizes.min().unwrap_or_default()
}

/// Runs every job, whatever the end of the others, and calls `finish` with the place of each part when its last job has ended.
pub(super) fn run(parts: Vec<Vec<Job>>, lanes: Lanes, mut finish: impl FnMut(usize, Total)) {
    let mut totals = vec![Total::default(); parts.len()];
    for (part, _) in parts.iter().enumerate().filter(|(_, jobs)| jobs.is_empty()) {
        finish(part, Total::default());
    }
    let mut queue = merge(parts);
    let is_prefixed = lanes.all > 1 && queue.len() > 1;
    let (sender, ends) = mpsc::channel();
    let mut running: Vec<Slot> = Vec::new();
    std::thread::scope(|scope| {
        while !queue.is_empty() || !running.is_empty() {
            let queued: Vec<_> = queue.iter().map(|(_, job)| job.is_busy).collect();
            let started: Vec<_> = running.iter().map(|slot| slot.is_busy).collect();
            if let Some(next) = lanes.pick(&queued, &started) {
                let (part, job) = queue.remove(next);
                let slot = Slot {
                    part,
                    is_busy: job.is_busy,
                };
                running.push(slot);
                let sender = sender.clone();
                scope.spawn(move || sender.send((slot, run_job(job, is_prefixed))));
            } else if let Ok((slot, result)) = ends.recv() {
                let place = running.iter().position(|other| *other == slot);
                running.swap_remove(place.unwrap_or_default());
                let Some(total) = totals.get_mut(slot.part) else {
                    continue;
                };
                total.count.sum(result.count);
                total.time += result.time;
                let has_more = running.iter().any(|other| other.part == slot.part)
                    || queue.iter().any(|(part, _)| *part == slot.part);
                if !has_more {
                    finish(slot.part, *total);
                }
            }
        }
    });
}

/// A running job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Slot {
    part: usize,
    is_busy: bool,
}

/// Orders the jobs from long to short. Parts go from cheap to dear, and each begins with its longest job.
fn merge<T>(parts: Vec<Vec<T>>) -> Vec<(usize, T)> {
    let mut ranked = Vec::new();
    for (part, jobs) in parts.into_iter().enumerate().rev() {
        ranked.extend(jobs.into_iter().enumerate().map(|(rank, job)| (rank, part, job)));
    }
    ranked.sort_by_key(|(rank, ..)| *rank);
    ranked.into_iter().map(|(_, part, job)| (part, job)).collect()
}

/// Sets a variable unless the row or the caller has set it.
fn set_default(command: &mut Command, name: &str, value: &str) {
    if read_variable(name).is_none() && command.get_envs().all(|(own, _)| own != name) {
        command.env(name, value);
    }
}

/// Gives this thread and its children Linux's batch policy, if `chrt` is there. A cluster has hundreds of threads that wake
/// briefly, and under the default policy each of them interrupts the one that works.
fn schedule_as_batch() {
    let thread = rustix::thread::gettid().as_raw_nonzero().to_string();
    let _ = sh::output(sh::command("chrt", ["--batch", "--pid", "0", &thread]));
}

/// With `is_prefixed`, each line of output begins with the job's name.
fn run_job(mut job: Job, is_prefixed: bool) -> Total {
    if count_cores() == 2 {
        set_default(&mut job.command, "RUST_TEST_THREADS", "3");
    }
    // With Go's default, Helm spends a quarter of its time in the garbage collector.
    set_default(&mut job.command, "GOGC", "400");
    schedule_as_batch();
    if job.is_busy {
        // The three threads would otherwise outweigh a whole node. On Linux, this reaches only this thread and its children.
        let _ = rustix::process::nice(5);
    }
    let (begun, mut count) = (Instant::now(), Count::default());
    match run_tests(&job.name, is_prefixed, job.command, &mut count) {
        Ok(time) => say(format!("{} took {} s", job.name, time.as_secs())),
        Err(error) => {
            say(format!("{}: {error}", job.name));
            count.failed += 1;
        }
    }
    Total {
        count,
        time: begun.elapsed(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_default_yields_to_the_row_and_to_the_caller() {
        let mut command = Command::new("true");
        command.env("OF_THE_ROW", "row");
        for name in ["OF_THE_ROW", "PATH", "UNSET_SO_FAR"] {
            set_default(&mut command, name, "default");
        }
        let values: Vec<_> = command.get_envs().filter_map(|(_, value)| value).collect();
        assert_eq!(values, ["row", "default"]);
    }

    #[test]
    fn one_busy_job_runs_beside_two_clusters_and_two_run_alone() {
        let read = |jobs: &str| jobs.chars().map(|job| job == 'b').collect::<Vec<_>>();
        for (queue, running, next) in [
            ("wwb", "", Some(2)),
            ("wwb", "ww", Some(2)),
            ("bww", "b", Some(1)),
            ("bw", "bww", None),
            ("w", "bw", Some(0)),
            ("w", "ww", None),
            ("b", "bw", None),
            ("b", "b", Some(0)),
            ("b", "bb", None),
            ("", "w", None),
        ] {
            let picked = Lanes::fit(2, 8).pick(&read(queue), &read(running));
            assert_eq!(picked, next, "{queue} beside {running}");
        }
    }

    #[test]
    fn the_clusters_follow_the_cores_and_the_memory() {
        for (cores, memory_gib, clusters) in [
            (1, 8, 1),
            (2, 7, 2),
            (4, 15, 4),
            (16, 7, 2),
            (64, 256, 6),
            (4, 0, 1),
        ] {
            let lanes = Lanes::fit(cores, memory_gib);
            assert_eq!((lanes.waiting, lanes.all), (clusters, clusters + 1));
        }
        assert!(read_memory_gib() > 0);
    }

    #[test]
    fn the_longest_job_of_each_part_comes_before_the_other_jobs() {
        let queue = merge(vec![vec!['a', 'b', 'c'], vec![], vec!['x', 'y']]);
        assert_eq!(queue, [(2, 'x'), (0, 'a'), (2, 'y'), (0, 'b'), (0, 'c')]);
    }

    #[test]
    fn each_part_ends_once_with_its_own_counts() {
        // These jobs print nothing, because the run of this test counts too.
        let job = |program: &str, is_busy| Job {
            name: program.to_owned(),
            command: sh::command(program, [""; 0]),
            is_busy,
        };
        let parts = vec![
            vec![job("false", true), job("true", false), job("false", false)],
            vec![],
            vec![job("true", true), job("false", true)],
        ];
        let mut failures = Vec::new();
        run(parts, Lanes::fit(2, 8), |part, total| {
            failures.push((part, total.count.failed));
        });
        failures.sort_unstable();
        assert_eq!(failures, [(0, 2), (1, 0), (2, 1)]);
    }
}
