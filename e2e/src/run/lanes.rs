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
    pub(super) load: Load,
}

/// The share of the machine that a job takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Load {
    /// It needs the processors all the time.
    Busy,
    /// It mostly waits for a cluster.
    Cluster,
    /// It has several nodes or dozens of Pods, which miss their deadlines with one processor.
    LargeCluster,
}

impl Load {
    /// Returns how many of the clusters' lanes it takes.
    fn count_lanes(self) -> usize {
        match self {
            Self::Busy => 0,
            Self::Cluster => 1,
            Self::LargeCluster => 2,
        }
    }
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

    /// Returns the place of the next job that may start.
    fn pick(self, queue: &[Load], running: &[Load]) -> Option<usize> {
        if running.len() >= self.all {
            return None;
        }
        let busy = running.iter().filter(|load| **load == Load::Busy).count();
        let taken: usize = running.iter().map(|load| load.count_lanes()).sum();
        let first_busy = queue.iter().position(|load| *load == Load::Busy);
        let first_waiting = queue.iter().enumerate().find(|(_, load)| **load != Load::Busy);
        let limit = if taken == 0 && first_waiting.is_none() {
            self.busy_alone
        } else {
            self.busy_beside
        };
        let fitting =
            first_waiting.filter(|(_, load)| taken == 0 || taken + load.count_lanes() <= self.waiting);
        // A busy job goes first, so that the processors have work while the clusters wait.
        first_busy
            .filter(|_| busy < limit)
            .or(fitting.map(|(place, _)| place))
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
            let queued: Vec<_> = queue.iter().map(|(_, job)| job.load).collect();
            let started: Vec<_> = running.iter().map(|slot| slot.load).collect();
            if let Some(next) = lanes.pick(&queued, &started) {
                let (part, job) = queue.remove(next);
                let slot = Slot { part, load: job.load };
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
    load: Load,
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
    if job.load == Load::Busy {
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
        let read = |jobs: &str| {
            Vec::from_iter(jobs.chars().map(|job| match job {
                'b' => Load::Busy,
                'w' => Load::Cluster,
                _ => Load::LargeCluster,
            }))
        };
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
            ("Lw", "b", Some(0)),
            ("Lw", "w", None),
            ("wL", "L", None),
            ("wb", "L", Some(1)),
        ] {
            let picked = Lanes::fit(2, 8).pick(&read(queue), &read(running));
            assert_eq!(picked, next, "{queue} beside {running}");
        }
    }

    #[test]
    fn a_large_cluster_starts_on_one_core_and_has_neighbours_on_four() {
        let large = [Load::LargeCluster];
        assert_eq!(Lanes::fit(1, 8).pick(&large, &[]), Some(0));
        assert_eq!(Lanes::fit(4, 16).pick(&large, &large), Some(0));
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
        let job = |program: &str, load| Job {
            name: program.to_owned(),
            command: sh::command(program, [""; 0]),
            load,
        };
        let parts = vec![
            vec![
                job("false", Load::Busy),
                job("true", Load::Cluster),
                job("false", Load::Cluster),
            ],
            vec![],
            vec![job("true", Load::Busy), job("false", Load::Busy)],
        ];
        let mut failures = Vec::new();
        run(parts, Lanes::fit(2, 8), |part, total| {
            failures.push((part, total.count.failed));
        });
        failures.sort_unstable();
        assert_eq!(failures, [(0, 2), (1, 0), (2, 1)]);
    }
}
