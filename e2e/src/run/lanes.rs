//! Runs several test programs at once, the longest first. Most tests wait, so more of them run than there are processors.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use crate::backend::external;
use crate::base::env::target_folder;
use crate::base::error::{Error, Result};
use crate::base::sh::say;
use crate::run::counts::{Count, run_tests};
use crate::tools::prebuilt::{KUBERNETES, VERSION_VARIABLE};
use crate::tools::programs::Program;

/// Programs of `e2e/tests` whose scenarios take turns on their node. Each group of modules runs as a process of its own, and so
/// on a node of its own. One more process takes all other tests.
const SHARDS: [(&str, &[&[&str]]); 2] = [
    (
        "chart",
        &[
            &["combinations"],
            &["life"],
            &["admission", "pipelines", "tyk", "keys"],
        ],
    ),
    ("disturbed", &[&["kills", "outages"]]),
];

/// The exposure scenarios that need no Pod. A full run repeats these modules on each prebuilt Kubernetes, with Traefik.
const MATRIX: (&str, &[&str]) = ("contract", &["foreign", "hostile", "requests", "rights", "rows"]);

/// These start first while no run has measured them. One that starts late would keep its lane busy after the others have ended.
const LONG: [&str; 6] = [
    "routewright/garage_real",
    "routewright/tyk",
    "e2e/tyk_fleet",
    "e2e/samples",
    "e2e/restore",
    "e2e/tyk",
];

/// The settings for running the programs of a tier.
pub(crate) struct Lanes<'a> {
    /// Programs at once.
    lanes: usize,
    /// Arguments of each program.
    filter: &'a [String],
    environment: Vec<(&'static str, OsString)>,
}

/// One process of a test program.
#[derive(Debug)]
struct Job<'a> {
    program: &'a Program,
    name: String,
    arguments: Vec<String>,
    /// The prebuilt version that it gets instead of a node.
    kubernetes: Option<&'static str>,
}

/// The seconds that each job took when it last ran in full, by its name.
type Durations = BTreeMap<String, u64>;

impl<'a> Lanes<'a> {
    /// For tests whose servers are inside their process.
    pub(crate) fn in_process(filter: &'a [String]) -> Self {
        Self::new(2, 2, filter, Vec::new())
    }

    /// For programs that start a node each. Programs that share an external cluster run one after the other.
    pub(crate) fn on_nodes(filter: &'a [String], environment: Vec<(&'static str, OsString)>) -> Self {
        let mut lanes = Self::new(3, 3, filter, environment);
        if external::is_selected() {
            lanes.lanes = 1;
        }
        lanes
    }

    fn new(
        lanes: usize,
        threads: usize,
        filter: &'a [String],
        mut environment: Vec<(&'static str, OsString)>,
    ) -> Self {
        const THREADS: &str = "RUST_TEST_THREADS";
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        if processors > 1 && std::env::var_os(THREADS).is_none() {
            environment.push((THREADS, threads.max(processors).to_string().into()));
        }
        let asked = std::env::var("E2E_LANES").ok().and_then(|text| text.parse().ok());
        Self {
            lanes: asked.unwrap_or(if processors > 1 { lanes } else { 1 }).max(1),
            filter,
            environment,
        }
    }

    /// Runs all programs, whatever the end of each, and returns the sum of their counts.
    pub(crate) fn run(&self, programs: &[&Program]) -> Result<Count> {
        if programs.is_empty() {
            return Err(Error::other("no test program belongs to it"));
        }
        let jobs = self.list_jobs(programs, &read_durations());
        let lanes = self.lanes.min(jobs.len());
        let next = Mutex::new(jobs.iter());
        let lane = || {
            let (mut count, mut durations) = (Count::default(), Durations::new());
            loop {
                let job = next.lock().unwrap_or_else(PoisonError::into_inner).next();
                let Some(job) = job else { return (count, durations) };
                let seconds = self.run_job(job, lanes > 1, &mut count);
                durations.extend(seconds.map(|seconds| (job.name.clone(), seconds)));
            }
        };
        let ended: Vec<_> = std::thread::scope(|scope| {
            let running: Vec<_> = (0..lanes).map(|_| scope.spawn(lane)).collect();
            running.into_iter().map(|lane| lane.join()).collect()
        });
        let (mut count, mut durations) = (Count::default(), read_durations());
        for lane in ended {
            let (own, seconds) =
                lane.map_err(|_| Error::other("a lane of test programs broke off by a panic"))?;
            count.sum(own);
            durations.extend(seconds);
        }
        if self.filter.is_empty() {
            // Without the file, the next run only has a worse order.
            let _ = fs::write(
                durations_file(),
                serde_json::to_string(&durations).unwrap_or_default(),
            );
        }
        Ok(count)
    }

    /// Lists the jobs, longest first. A job that has never run may be long.
    fn list_jobs<'p>(&self, programs: &[&'p Program], durations: &Durations) -> Vec<Job<'p>> {
        let mut jobs = Vec::new();
        for program in programs {
            let job = |name, arguments| Job {
                program,
                name,
                arguments,
                kubernetes: None,
            };
            if self.filter.is_empty()
                && (&*program.folder, &*program.name) == ("e2e", MATRIX.0)
                && !external::is_selected()
            {
                jobs.extend(KUBERNETES.map(|(version, _)| Job {
                    kubernetes: Some(version),
                    ..job(
                        format!("{} on {version}", program.label()),
                        select_modules(MATRIX.1),
                    )
                }));
            }
            let is_split = self.lanes > 1 && self.filter.is_empty() && program.folder == "e2e";
            let shards = SHARDS.iter().find(|(name, _)| is_split && *name == program.name);
            let mut rest = self.filter.to_vec();
            for modules in shards.map_or(&[][..], |(_, shards)| shards) {
                let filters = select_modules(modules);
                rest.extend(
                    filters
                        .iter()
                        .flat_map(|filter| ["--skip".to_owned(), filter.clone()]),
                );
                jobs.push(job(format!("{} {}", program.label(), modules.join(",")), filters));
            }
            jobs.push(job(program.label(), rest));
        }
        let rank = |job: &Job<'_>| {
            let seconds = durations.get(&job.name).copied().unwrap_or(u64::MAX);
            (seconds, LONG.contains(&job.name.as_str()))
        };
        jobs.sort_by(|a, b| rank(b).cmp(&rank(a)).then_with(|| a.name.cmp(&b.name)));
        jobs
    }

    /// Runs one job and returns its seconds. `is_prefixed`: other jobs run too, and each line begins with the job's name.
    fn run_job(&self, job: &Job<'_>, is_prefixed: bool, count: &mut Count) -> Option<u64> {
        let shown = format!("{} -- {}", job.program.shown(), job.arguments.join(" "));
        let shown = shown.trim_end_matches(" -- ");
        say(shown);
        let mut command = job.program.command(&job.arguments, &self.environment);
        command.envs(job.kubernetes.map(|version| (VERSION_VARIABLE, version)));
        match run_tests(&job.name, is_prefixed, command, count) {
            Ok(time) => {
                say(format!("{} s: {shown}", time.as_secs()));
                Some(time.as_secs())
            }
            Err(e) => {
                say(format!("{}: {e}", job.name));
                count.failed += 1;
                None
            }
        }
    }
}

fn select_modules(modules: &[&str]) -> Vec<String> {
    modules.iter().map(|module| format!("{module}::")).collect()
}

fn durations_file() -> PathBuf {
    target_folder().join("e2e-durations.json")
}

fn read_durations() -> Durations {
    let text = fs::read_to_string(durations_file()).unwrap_or_default();
    serde_json::from_str(&text).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::env::repository;

    fn program(name: &str) -> Program {
        Program {
            folder: "e2e".to_owned(),
            package: "routewright-e2e".to_owned(),
            name: name.to_owned(),
            kind: "test".to_owned(),
            path: PathBuf::new(),
        }
    }

    fn list(lanes: usize, filter: &[String], names: &[&str], durations: &Durations) -> Vec<String> {
        let programs: Vec<Program> = names.iter().map(|name| program(name)).collect();
        let environment = Vec::new();
        let lanes = Lanes {
            lanes,
            filter,
            environment,
        };
        let jobs = lanes.list_jobs(&programs.iter().collect::<Vec<_>>(), durations);
        jobs.iter()
            .map(|job| format!("{}: {}", job.name, job.arguments.join(" ")))
            .collect()
    }

    #[test]
    fn the_longest_job_starts_first_and_an_unknown_one_before_it() {
        let durations = [("e2e/a".to_owned(), 5), ("e2e/b".to_owned(), 90)].into();
        assert_eq!(
            list(2, &[], &["a", "b", "c"], &durations),
            ["e2e/c: ", "e2e/b: ", "e2e/a: "]
        );
        assert_eq!(
            list(2, &[], &["c", "tyk_fleet"], &durations),
            ["e2e/tyk_fleet: ", "e2e/c: "]
        );
    }

    #[test]
    fn the_last_shard_takes_every_test_that_no_other_takes() {
        let none = Durations::new();
        assert_eq!(
            list(2, &[], &["disturbed"], &none),
            [
                "e2e/disturbed: --skip kills:: --skip outages::",
                "e2e/disturbed kills,outages: kills:: outages::"
            ]
        );
        // One lane gains nothing from a second node, and Rust's harness cannot combine two filters.
        assert_eq!(list(1, &[], &["disturbed"], &none), ["e2e/disturbed: "]);
        assert_eq!(
            list(2, &["x".to_owned()], &["disturbed"], &none),
            ["e2e/disturbed: x"]
        );
    }

    #[test]
    fn every_shard_names_modules_that_exist() {
        for (program, shards) in SHARDS.into_iter().chain([(MATRIX.0, &[MATRIX.1][..])]) {
            for module in shards.concat() {
                let file = repository().join(format!("e2e/tests/{program}/{module}.rs"));
                assert!(file.exists(), "{}", file.display());
            }
        }
    }
}
