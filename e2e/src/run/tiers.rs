//! The tiers of tests: the members of each, its environment, and the final counts. The contract is in docs/src/testing.md;
//! each test documents what it shows.

use std::fs;
use std::io::Write as _;
use std::process::Command;
use std::time::Instant;

use crate::backend::node;
use crate::base::env::{SWITCH, repository};
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh::{self, say};
use crate::base::times;
use crate::run::counts::{Count, run_tests};
use crate::run::lanes::Lanes;
use crate::scenario::catalog;
use crate::tools::programs::{self, Program};
use crate::tools::{Part, Tools};

/// A tier of tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// Pure tests, and the tests of documents.
    Unit,
    /// Tests against the API server inside the test process.
    FakeApi,
    /// Histories of the simulator: the whole operator in simulated time.
    Sim,
    /// Scenarios on a real cluster, and the Garage client against a real Garage.
    Cluster,
}

impl Tier {
    /// All, from cheap to dear.
    pub const ALL: [Tier; 4] = [Tier::Unit, Tier::FakeApi, Tier::Sim, Tier::Cluster];

    /// Name on the command line and in the counts.
    pub fn name(self) -> &'static str {
        match self {
            Tier::Unit => "unit",
            Tier::FakeApi => "fake-api",
            Tier::Sim => "sim",
            Tier::Cluster => "cluster",
        }
    }
}

/// The selection that a command line makes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    /// Tiers, in the order in which they run.
    pub tiers: Vec<Tier>,
    /// Arguments of the test programs, e.g. a part of a test's name.
    pub filter: Vec<String>,
}

impl Wanted {
    /// Leading names of tiers, then arguments of the test programs. Nothing means every tier; arguments without a
    /// tier mean the scenarios.
    pub fn of(words: &[String]) -> Self {
        let tier = |word: &String| Tier::ALL.into_iter().find(|t| t.name() == word);
        let named: Vec<Tier> = words.iter().map_while(tier).collect();
        let filter: Vec<String> = words
            .iter()
            .skip(named.len())
            .filter(|w| *w != "--")
            .cloned()
            .collect();
        let tiers = match (named.is_empty(), filter.is_empty()) {
            (true, true) => Tier::ALL.to_vec(),
            (true, false) => vec![Tier::Cluster],
            _ => Tier::ALL.into_iter().filter(|t| named.contains(t)).collect(),
        };
        Self { tiers, filter }
    }
}

/// Runs tiers and prints their counts. True when every one ran, passed at least one test and failed none.
pub fn run(wanted: &Wanted) -> bool {
    let has_company = |tier| wanted.tiers.contains(&tier) && wanted.tiers.len() > 1;
    let mut outcomes = std::thread::scope(|scope| {
        // The other tiers often wait. The tools are built meanwhile, and the simulator, which has no deadline, plays.
        // The cluster tier prepares once more, and reports a failure itself.
        let mut tools = has_company(Tier::Cluster).then(|| scope.spawn(prepare));
        let sim = has_company(Tier::Sim).then(|| scope.spawn(|| run_simulator(&wanted.filter, true)));
        let in_turn = wanted
            .tiers
            .iter()
            .filter(|tier| **tier != Tier::Sim || sim.is_none());
        let in_turn: Vec<Tier> = in_turn.copied().collect();
        let built = build(&in_turn, &wanted.filter);
        let mut outcomes = Vec::new();
        for tier in in_turn {
            drop(tools.take_if(|_| tier == Tier::Cluster).map(|tools| tools.join()));
            let outcome = match &built {
                Ok(built) => timed(&format!("tier {}", tier.name()), || {
                    run_tier(tier, built, &wanted.filter)
                }),
                Err(e) => Err(Error::other(e.to_string())),
            };
            say(describe(tier, &outcome));
            outcomes.push((tier, outcome));
        }
        if let Some(sim) = sim {
            let outcome = timed("waiting for the simulator", || sim.join());
            outcomes.push((
                Tier::Sim,
                outcome.unwrap_or_else(|_| Err(Error::other("a panic"))),
            ));
        }
        outcomes
    });
    outcomes.sort_by_key(|(tier, _)| *tier);
    let mut out = std::io::stdout().lock();
    for (tier, outcome) in &outcomes {
        // A closed pipe is the reader's decision.
        let _ = writeln!(out, "{}", describe(*tier, outcome));
    }
    let is_good = |count: &Count| count.passed > 0 && count.failed == 0;
    outcomes
        .iter()
        .all(|(_, outcome)| outcome.as_ref().is_ok_and(is_good))
}

fn describe(tier: Tier, outcome: &Result<Count>) -> String {
    match outcome {
        Ok(count) => count.line(tier.name()),
        Err(e) => format!(
            "{}: did not run: {}",
            tier.name(),
            e.to_string().replace('\n', " ")
        ),
    }
}

/// Records the time of a step, with the CPU time of the whole machine.
fn timed<T>(what: &str, step: impl FnOnce() -> T) -> T {
    let (begun, before) = (Instant::now(), times::read_machine_cpu());
    let outcome = step();
    let cpu = times::read_machine_cpu().zip(before);
    let cpu = cpu.map(|(after, before)| after.saturating_sub(before));
    times::record(&format!("{what} (CPU of the machine)"), begun.elapsed(), cpu);
    outcome
}

/// Builds the test programs of these tiers by one call of Cargo.
fn build(tiers: &[Tier], words: &[String]) -> Result<Vec<Program>> {
    let (mut wanted, mut chosen) = (Vec::new(), Vec::new());
    for tier in tiers {
        if *tier == Tier::Unit {
            wanted.extend(["--lib", "--bins"].map(str::to_owned));
        }
        let only = match tier {
            Tier::Cluster => select_tests(words)?.0,
            _ => Vec::new(),
        };
        for folder in FOLDERS {
            let is_chosen =
                |name: &str| only.is_empty() || (folder == "e2e" && only.iter().any(|one| one == name));
            let is_wanted = |name: &str| find_tier(folder, name) == *tier && is_chosen(name);
            for name in list_programs(folder)?.into_iter().filter(|name| is_wanted(name)) {
                wanted.extend(["--test".to_owned(), name.clone()]);
                chosen.push((folder, name));
            }
        }
    }
    if wanted.is_empty() {
        return Ok(Vec::new());
    }
    let mut built = timed("build of the test programs", || programs::build(&wanted))?;
    // Cargo builds a program of that name in every package that has one.
    built.retain(|program| {
        program.kind != "test" || chosen.contains(&(program.folder.as_str(), program.name.clone()))
    });
    Ok(built)
}

fn run_tier(tier: Tier, built: &[Program], words: &[String]) -> Result<Count> {
    let members: Vec<&Program> = built.iter().filter(|program| belongs(program, tier)).collect();
    match tier {
        Tier::Unit => {
            let mut count = Lanes::in_process(words).run(&members)?;
            let mut documents = sh::command("cargo", ["test", "--doc", "--no-fail-fast"]);
            documents.args(programs::FEATURES).arg("--").args(words);
            run_tests("doc tests", false, from_repository(documents), &mut count)?;
            Ok(count)
        }
        Tier::FakeApi => Lanes::in_process(words).run(&members),
        Tier::Sim => run_simulator(words, false),
        Tier::Cluster => {
            let (_, filter) = select_tests(words)?;
            let mut environment = vec![(SWITCH, "1".into()), ("GARAGE_BIN", prepare()?.into())];
            if let Some(member) = members.first() {
                environment.extend(programs::build_subjects(member)?);
            }
            Lanes::on_nodes(&filter, environment).run(&members)
        }
    }
}

/// An optimised incremental build that is interrupted can leave a cache with which every later build fails to link.
const FROM_SCRATCH: (&str, &str) = ("CARGO_INCREMENTAL", "0");

/// Runs the simulator's tier. `is_background`: at the lowest priority, with a prefix before each line.
fn run_simulator(words: &[String], is_background: bool) -> Result<Count> {
    let mut replay = sh::command("cargo", ["test", "--profile", "sim"]);
    replay
        .args(["-p", "routewright-sim", "--test", "replay"])
        .envs([FROM_SCRATCH]);
    let mut count = Count::default();
    for (name, mut c) in [
        ("simulator: build and replays", replay),
        ("simulator: seeds", simulator(words)),
    ] {
        if is_background {
            let mut nice = sh::command("nice", ["-n", "19"]);
            nice.arg(c.get_program()).args(c.get_args());
            nice.envs([FROM_SCRATCH]);
            c = nice;
        }
        run_tests(name, is_background, from_repository(c), &mut count)?;
    }
    Ok(count)
}

/// A command of Cargo's, told before it runs. Only the tier decides whether scenarios run.
fn from_repository(mut c: Command) -> Command {
    c.current_dir(repository()).env_remove(SWITCH);
    say(sh::shown(&c));
    c
}

/// The crates with a folder `tests`. The simulator's tier builds its own with another profile.
const FOLDERS: [&str; 6] = [
    "crds",
    "framework",
    "framework/fake-apiserver",
    "controllers/routewright",
    "e2e",
    "e2e/tyk-double",
];

/// Returns the tier of a program in the folder `tests` of a crate.
fn find_tier(folder: &str, program: &str) -> Tier {
    match (folder, program) {
        ("crds", _) | ("controllers/routewright", "pure" | "tyk_size") => Tier::Unit,
        ("e2e", _) | ("controllers/routewright", "garage_real" | "gateway_contract") => Tier::Cluster,
        _ => Tier::FakeApi,
    }
}

/// The tests of libraries and of binaries are the first tier's.
fn belongs(program: &Program, tier: Tier) -> bool {
    match program.kind.as_str() {
        "test" => find_tier(&program.folder, &program.name) == tier,
        _ => tier == Tier::Unit,
    }
}

/// The simulator with these arguments. One history counts as one test.
pub fn simulator(words: &[String]) -> Command {
    let build = [
        "run",
        "--profile",
        "sim",
        "-p",
        "routewright-sim",
        "--bin",
        "sim",
        "--",
    ];
    let mut c = sh::command("cargo", build);
    c.args(words).current_dir(repository()).envs([FROM_SCRATCH]);
    c
}

/// Makes sure that the cluster tier can run, and builds what is missing before the first test waits for it. Returns
/// the Garage program.
fn prepare() -> Result<std::path::PathBuf> {
    let var = |name| std::env::var(name).ok().filter(|v: &String| !v.is_empty());
    let mut parts = Part::ALL.to_vec();
    parts.retain(|p| !Part::PEERS.contains(p));
    if let Some(file) = var("E2E_KUBECONFIG") {
        fs::metadata(&file).at("read E2E_KUBECONFIG", &file)?;
    } else if var("E2E_CLUSTER").is_none_or(|c| c == "node") {
        node::possible()?;
    } else {
        for program in ["docker", "kind"] {
            if sh::which(program).is_none() {
                return Err(Error::Missing(format!(
                    "{program}, for E2E_CLUSTER=kind; all scenarios can run with E2E_CLUSTER=node as root on Linux"
                )));
            }
        }
        // Kubernetes itself stays for kubectl.
        parts.retain(|p| *p == Part::Kubernetes || !Part::NODE.contains(p));
    }
    let tools = Tools::open()?;
    for part in parts {
        tools.part(part)?;
    }
    tools.program(Part::Garage, "garage")
}

/// Returns programs of `e2e/tests` (none means the whole tier) and their arguments. `scenarios [PROGRAM...]` selects the tests
/// that need a cluster, so that the counts are those of the catalog.
fn select_tests(words: &[String]) -> Result<(Vec<String>, Vec<String>)> {
    let Some((_, named)) = words.split_first().filter(|(first, _)| *first == "scenarios") else {
        let (program, filter) = one_program(words)?;
        return Ok((program.map(str::to_owned).into_iter().collect(), filter.to_vec()));
    };
    let mut listed = catalog::list_scenarios()?;
    if let Some(unknown) = named
        .iter()
        .find(|name| listed.iter().all(|one| one.program != **name))
    {
        return Err(Error::other(format!(
            "{unknown} is no program that `cargo e2e scenarios` lists"
        )));
    }
    listed.retain(|one| named.is_empty() || named.contains(&one.program));
    let (mut programs, names): (Vec<_>, Vec<_>) =
        listed.into_iter().map(|one| (one.program, one.name)).unzip();
    programs.dedup();
    Ok((programs, names))
}

/// The test program of `e2e/tests` that the first word names, and the words after it; else all words are parts of names.
fn one_program(words: &[String]) -> Result<(Option<&str>, &[String])> {
    let known = list_programs("e2e")?;
    Ok(match words.split_first() {
        Some((first, rest)) if known.contains(first) => (Some(first), rest),
        _ => (None, words),
    })
}

/// Lists the programs in the folder `tests` of a crate.
fn list_programs(folder: &str) -> Result<Vec<String>> {
    let folder = repository().join(folder).join("tests");
    let mut names: Vec<String> = fs::read_dir(&folder)
        .at("read", &folder)?
        .flatten()
        .map(|e| e.path())
        // A program is a file, or a folder with a main file.
        .filter(|p| p.extension().is_some_and(|e| e == "rs") || p.join("main.rs").exists())
        .filter_map(|p| p.file_stem().map(|n| n.to_string_lossy().into_owned()))
        .collect();
    names.sort();
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(text: &str) -> Wanted {
        let words: Vec<String> = text.split_whitespace().map(str::to_owned).collect();
        Wanted::of(&words)
    }

    #[test]
    fn tiers_come_first_and_names_of_tests_after_them() {
        let all = |tiers: &[Tier], filter: &[&str]| Wanted {
            tiers: tiers.to_vec(),
            filter: filter.iter().map(|f| (*f).to_owned()).collect(),
        };
        assert_eq!(wanted(""), all(&Tier::ALL, &[]));
        assert_eq!(
            wanted("cluster unit"),
            all(&[Tier::Unit, Tier::Cluster], &[]),
            "cheap ones first"
        );
        assert_eq!(
            wanted("a_page --exact"),
            all(&[Tier::Cluster], &["a_page", "--exact"])
        );
        assert_eq!(wanted("unit hostname"), all(&[Tier::Unit], &["hostname"]));
        assert_eq!(wanted("fake-api -- unit"), all(&[Tier::FakeApi], &["unit"]));
    }

    #[test]
    fn every_test_program_of_a_folder_belongs_to_one_tier() {
        let folder = "controllers/routewright";
        let names = |tier| {
            let mut names = list_programs(folder).unwrap();
            names.retain(|name| find_tier(folder, name) == tier);
            names
        };
        // One is a file, the others are folders, and the folder `support` is no program.
        assert_eq!(names(Tier::Unit), ["pure", "tyk_size"]);
        assert_eq!(names(Tier::FakeApi), ["commands", "garage", "tyk"]);
        assert_eq!(names(Tier::Cluster), ["garage_real", "gateway_contract"]);
    }

    #[test]
    fn every_crate_with_test_programs_belongs_to_a_tier() {
        let manifest = fs::read_to_string(repository().join("Cargo.toml")).unwrap();
        let crates = manifest
            .lines()
            .find_map(|line| line.strip_prefix("members = "))
            .unwrap();
        for folder in serde_json::from_str::<Vec<&str>>(crates).unwrap() {
            // The simulator's tier builds its test with another profile.
            if folder != "e2e/sim" && repository().join(folder).join("tests").exists() {
                assert!(FOLDERS.contains(&folder), "no tier runs {folder}/tests");
            }
        }
    }

    #[test]
    fn the_name_of_a_program_is_that_program_and_any_other_word_a_part_of_a_name() {
        let words = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        let given = words("traffic a_second");
        assert_eq!(one_program(&given).unwrap(), (Some("traffic"), &given[1..]));
        let given = words("a_second traffic");
        assert_eq!(one_program(&given).unwrap(), (None, &given[..]));
    }

    #[test]
    fn the_word_scenarios_selects_the_tests_that_need_a_cluster() {
        let select = |text: &str| select_tests(&wanted(text).filter);
        let (programs, names) = select("scenarios samples").unwrap();
        assert_eq!(
            (programs, names.len()),
            (vec!["samples".to_owned()], 2),
            "{names:?}"
        );
        assert!(select("scenarios").unwrap().1.len() > 60);
        assert!(select("scenarios nonesuch").is_err());
    }
}
