//! Builds the programs of a part, and turns its tests into processes.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::process::Command;

use super::lanes::{Job, Load};
use super::parts::{
    Members, QUICK, REMAINDER, Row, SCENARIOS, SuitePart, find_parts, find_quick_row, has_scenarios,
    is_repeated_on_tyk,
};
use crate::base::env::{read_variable, repository};
use crate::base::error::{Error, Result};
use crate::base::sh;
use crate::tools::prebuilt::{Prebuilt, RCLONE};
use crate::tools::programs::{self, Features, Program};
use crate::tools::{Part, Tools};

const WITHOUT_SIMULATOR: &str = "--exclude=routewright-sim";
/// These start thousands of clients. Each would parse the machine's CAs, which have signed nothing of a test.
const WITHOUT_SYSTEM_CAS: [&str; 3] = ["tyk", "sync", "garage"];

/// Lists jobs, and asks Cargo once for each selection of programs.
pub(super) struct Planner {
    features: Features,
    built: BTreeMap<String, Vec<Program>>,
}

impl Planner {
    pub(super) fn new(features: Features) -> Self {
        Self {
            features,
            built: BTreeMap::new(),
        }
    }

    /// Lists the jobs of a part. `words` are arguments of Rust's test harness, or of the simulator.
    pub(super) fn list_for_part(&mut self, part: &SuitePart, words: &[String]) -> Result<Vec<Job>> {
        let mut jobs = match part.members {
            Members::Quick | Members::Unit | Members::FakeApi => {
                self.list_in_process(&part.members, words)?
            }
            Members::Simulator(_) => {
                let replays = build_simulator(
                    "test",
                    &[
                        "--test",
                        "replay",
                        "--",
                        "--include-ignored",
                        "--skip=two_histories",
                    ],
                );
                vec![
                    prepare_busy("replays", replays),
                    prepare_busy("seeds", simulator(words)),
                ]
            }
            Members::Rows(_) => Vec::new(),
        };
        if words.is_empty() || matches!(part.members, Members::Rows(_)) {
            for row in part.rows() {
                jobs.extend(self.prepare_row(row, words)?);
            }
        }
        if matches!(part.members, Members::Simulator(_)) {
            // The part `real-tyk` plays these searches on the gateway.
            for job in &mut jobs {
                job.command.env_remove("TYK_GATEWAY_BIN");
            }
        }
        if part.name == REMAINDER {
            let program = self.build(SCENARIOS)?;
            let ignored = program.list(&["--ignored".to_owned()])?;
            let mut names = program.list(words)?;
            names.retain(|name| ignored.contains(name) && find_parts(name).is_empty());
            jobs.extend(self.split_by_module(&program, names, words)?);
        }
        Ok(jobs)
    }

    /// Lists the jobs for tests of `e2e/tests`. Leading words may name modules; the others are arguments of Rust's test harness.
    pub(super) fn list_for_names(&mut self, words: &[String]) -> Result<Vec<Job>> {
        let program = self.build(SCENARIOS)?;
        let all = program.list(&[])?;
        let is_module = |word: &&String| all.iter().any(|name| find_module(name) == *word);
        let (modules, words) = match words.split_first() {
            Some((first, rest)) if first == SCENARIOS => {
                rest.split_at(rest.iter().take_while(is_module).count())
            }
            _ => words.split_at(words.first().filter(is_module).iter().count()),
        };
        let mut names = program.list(words)?;
        names.retain(|name| modules.is_empty() || modules.iter().any(|module| module == find_module(name)));
        if names.is_empty() {
            return Err(Error::other(
                "no part and no scenario has that name: `cargo e2e scenarios` lists them",
            ));
        }
        self.split_by_module(&program, names, words)
    }

    /// Lists the jobs of `quick`, `unit` or `fake-api`.
    fn list_in_process(&mut self, part: &Members, words: &[String]) -> Result<Vec<Job>> {
        let mut targets = vec![WITHOUT_SIMULATOR];
        if *part == Members::Quick {
            targets.extend(QUICK.iter().flat_map(|row| ["--test", row.program]));
        } else {
            targets.push("--tests");
        }
        let mut built = self.build_targets(&targets)?;
        // The larger programs take longer.
        built.sort_by_cached_key(|program| program.path.metadata().map_or(0, |file| file.len()));
        let mut jobs = Vec::new();
        for program in built.iter().rev() {
            let Some(mut command) = select_share(program, part, words)? else {
                continue;
            };
            if is_repeated_on_tyk(&program.name) {
                command.env_remove("TYK_GATEWAY_BIN");
            }
            if WITHOUT_SYSTEM_CAS.contains(&program.name.as_str()) {
                command
                    .env("SSL_CERT_FILE", "/dev/null")
                    .env_remove("SSL_CERT_DIR");
            }
            jobs.push(prepare_busy(&program.label(), command));
        }
        if *part == Members::Unit {
            let mut documents = sh::command("cargo", ["test", "--doc", "--no-fail-fast", WITHOUT_SIMULATOR]);
            documents.args(self.features.arguments()).arg("--").args(words);
            documents.current_dir(repository());
            jobs.push(prepare_busy("doc tests", documents));
        }
        Ok(jobs)
    }

    fn build_targets(&mut self, targets: &[&str]) -> Result<Vec<Program>> {
        Ok(match self.built.entry(targets.join(" ")) {
            Entry::Occupied(built) => built.get().clone(),
            Entry::Vacant(place) => place.insert(programs::build(targets, self.features)?).clone(),
        })
    }

    fn build(&mut self, name: &str) -> Result<Program> {
        let is_library = name.starts_with("routewright_");
        let targets: &[&str] = if is_library { &["--lib"] } else { &["--test", name] };
        let built = self
            .build_targets(targets)?
            .into_iter()
            .find(|program| program.name == name);
        built.ok_or_else(|| Error::other(format!("cargo built no test program {name}")))
    }

    /// Returns `None` if the words exclude every test of the row.
    fn prepare_row(&mut self, row: &Row, words: &[String]) -> Result<Option<Job>> {
        let program = self.build(row.program)?;
        let mut command = if row.prefixes.is_empty() {
            program.command(&[words, &["--include-ignored".to_owned()]].concat())
        } else {
            let ignored = if row.has_all_ignored {
                program.list(&["--ignored".to_owned()])?
            } else {
                Vec::new()
            };
            let mut names = list_checked(&program, row, words)?;
            names.retain(|name| row.selects(name) || ignored.contains(name));
            if names.is_empty() {
                return Ok(None);
            }
            self.select(&program, &names, words)?
        };
        if row.program == "tyk" {
            command.env("RCLONE_BIN", Prebuilt::open()?.program(RCLONE, "rclone")?);
        }
        if matches!(row.program, "garage_real" | "tyk") && read_variable("GARAGE_BIN").is_none() {
            command.env("GARAGE_BIN", Tools::open()?.program(Part::Garage, "garage")?);
        }
        command.envs(row.variables.iter().copied());
        let first = row.prefixes.split_whitespace().next().unwrap_or(row.program);
        Ok(Some(Job {
            name: format!("{:.25}", first.trim_end_matches(':')),
            command,
            load: row.load,
        }))
    }

    /// Each module expects a cluster of its own.
    fn split_by_module(&self, program: &Program, names: Vec<String>, words: &[String]) -> Result<Vec<Job>> {
        let mut modules = BTreeMap::<String, Vec<String>>::new();
        for name in names {
            modules
                .entry(find_module(&name).to_owned())
                .or_default()
                .push(name);
        }
        let jobs = modules.into_iter().map(|(name, tests)| {
            self.select(program, &tests, words).map(|command| Job {
                name,
                command,
                load: Load::Cluster,
            })
        });
        jobs.collect()
    }

    /// Prepares a run of exactly these tests, ignored or not.
    fn select(&self, program: &Program, names: &[String], words: &[String]) -> Result<Command> {
        let mut command = select_exactly(program, names, words);
        command.arg("--include-ignored");
        if has_scenarios(&program.name) {
            command.envs(programs::build_subjects(program, self.features)?);
        }
        Ok(command)
    }
}

/// Lists the tests that the words select. Without words, fails if a prefix of the row selects no test.
fn list_checked(program: &Program, row: &Row, words: &[String]) -> Result<Vec<String>> {
    let names = program.list(words)?;
    let is_unused = |prefix: &&str| words.is_empty() && !names.iter().any(|name| name.starts_with(prefix));
    if let Some(prefix) = row.prefixes.split(' ').find(is_unused) {
        return Err(Error::other(format!(
            "no test begins with {prefix}: correct e2e/src/run/parts.rs"
        )));
    }
    Ok(names)
}

/// Prepares a run of a program's tests in `quick`, `unit` or `fake-api`. Returns `None` if that part has none of them.
fn select_share(program: &Program, part: &Members, words: &[String]) -> Result<Option<Command>> {
    let Some(row) = find_quick_row(program) else {
        return Ok((Members::of_program(program) == *part).then(|| program.command(words)));
    };
    let mut names = list_checked(program, row, words)?;
    names.retain(|name| Members::of_test(program, name) == *part);
    if names.is_empty() {
        return Ok(None);
    }
    let mut command = select_exactly(program, &names, words);
    command.args(
        words
            .iter()
            .filter(|word| matches!(word.as_str(), "--ignored" | "--include-ignored")),
    );
    Ok(Some(command))
}

/// Prepares a run of exactly these tests. Of the words, only those that select nothing remain.
fn select_exactly(program: &Program, names: &[String], words: &[String]) -> Command {
    let mut command = program.command(names);
    command.arg("--exact");
    let mut words = words.iter();
    while let Some(word) = words.next() {
        match word.as_str() {
            "--test-threads" | "--color" | "--format" => command.arg(word).args(words.next()),
            "--exact" | "--ignored" | "--include-ignored" => continue,
            _ if word.starts_with('-') && !word.starts_with("--skip") => command.arg(word),
            _ => continue,
        };
    }
    command
}

fn prepare_busy(name: &str, command: Command) -> Job {
    Job {
        name: name.to_owned(),
        command,
        load: Load::Busy,
    }
}

/// Describes each ignored test of `e2e/tests` in a line: its module, its name and its parts.
///
/// # Errors
/// When the program does not build.
pub fn describe_scenarios() -> Result<Vec<String>> {
    let describe = |name: &String| {
        let parts = Some(find_parts(name).join(", ")).filter(|parts| !parts.is_empty());
        format!(
            "{} ({})",
            name.replacen("::", " ", 1),
            parts.as_deref().unwrap_or(REMAINDER)
        )
    };
    Ok(Planner::new(Features::All)
        .build(SCENARIOS)?
        .list(&["--ignored".to_owned()])?
        .iter()
        .map(describe)
        .collect())
}

/// The simulator with these arguments. One history counts as one test.
pub fn simulator(words: &[String]) -> Command {
    let mut command = build_simulator("run", &["--bin", "sim", "--"]);
    command.args(words);
    command
}

fn build_simulator(verb: &str, target: &[&str]) -> Command {
    let mut command = sh::command("cargo", [verb, "--profile", "sim", "-p", "routewright-sim"]);
    // An optimised incremental build that is interrupted can leave a cache with which every later build fails to link.
    command
        .args(target)
        .current_dir(repository())
        .env("CARGO_INCREMENTAL", "0");
    command
}

fn find_module(test: &str) -> &str {
    test.split("::").next().unwrap_or(test)
}
