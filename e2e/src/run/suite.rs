//! Runs the parts that a command line names, and prints their counts and what was left out.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::time::Instant;

use super::counts::Count;
use super::jobs::Planner;
use super::lanes::{self, Job, Lanes};
use super::parts::{CLUSTER, PARTS, REAL_TYK, SuitePart};
use super::passes::Passes;
use crate::base::env::read_variable;
use crate::base::error::{Error, Result};
use crate::base::sh::say;
use crate::base::times;
use crate::install::tyk::Which;
use crate::tools::programs::Features;

/// The command line of a run.
#[derive(Debug, Default, clap::Args)]
pub struct Arguments {
    /// Leave out each part that has passed on the same sources with the same variables, and print the commit on which it did.
    #[arg(long)]
    pub resume: bool,
    /// Build the operator as the demos do, without jemalloc.
    #[arg(long, conflicts_with = "resume")]
    pub lean: bool,
    /// Parts, which docs/src/testing.md lists; what follows goes to the test programs, e.g. a part of a test's name.
    #[arg(value_name = "PART", trailing_var_arg = true, allow_hyphen_values = true)]
    pub words: Vec<String>,
}

impl Arguments {
    /// Refuses a word that looks like a part or a flag of the runner, and would silently select tests by name.
    ///
    /// # Errors
    /// With the word that was probably meant.
    pub fn check(&self) -> Result<()> {
        let mut words = self.words.iter().take_while(|word| *word != "--");
        if let Some(flag) = words
            .clone()
            .find_map(|word| find_similar(word, ["--resume", "--lean"]))
        {
            return Err(Error::other(format!(
                "the flag is called {flag}, and stands before the names of parts"
            )));
        }
        if let Some(word) = words.find(|word| !PARTS.iter().any(|part| part.is_named(word)))
            && let Some(part) = find_similar(word, PARTS.iter().map(|part| part.name))
            && !PARTS
                .iter()
                .flat_map(SuitePart::rows)
                .any(|row| row.prefixes.contains(&format!("{word}::")))
        {
            return Err(Error::other(format!(
                "no part is called {word}: write {part}, or more of the name of a test"
            )));
        }
        Ok(())
    }
}

fn find_similar<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    known
        .into_iter()
        .find(|name| strsim::damerau_levenshtein(word, name) <= 1)
}

/// The end of a part.
enum Outcome {
    Ran(Count),
    /// It has passed before, as this line says.
    Resumed(String),
    NotRun(Error),
}

impl Outcome {
    fn is_good(&self) -> bool {
        match self {
            Self::Ran(count) => count.is_good(),
            Self::Resumed(_) => true,
            Self::NotRun(_) => false,
        }
    }

    fn describe(&self, part: &str) -> String {
        match self {
            Self::Ran(count) => count.line(part),
            Self::Resumed(line) => format!("{line}, which has the same sources; not run again"),
            Self::NotRun(error) => format!("{part}: did not run: {}", error.to_string().replace('\n', " ")),
        }
    }
}

/// The selection that a command line makes.
#[derive(Debug)]
struct Wanted {
    /// Without a part, the words name scenarios.
    parts: Vec<&'static SuitePart>,
    words: Vec<String>,
}

impl Wanted {
    /// Reads leading names of parts, then arguments of the test programs. Nothing means every part that can run.
    fn parse(line: &[String], has_tyk: bool) -> Self {
        let is_part = |word: &&String| PARTS.iter().any(|part| part.is_named(word));
        let (names, rest) = line.split_at(line.iter().take_while(is_part).count());
        let words: Vec<String> = rest.iter().filter(|word| *word != "--").cloned().collect();
        let is_wanted = |part: &&SuitePart| match names {
            [] => words.is_empty() && (has_tyk || part.name != REAL_TYK),
            [only] if only == CLUSTER && !words.is_empty() => false,
            _ => names.iter().any(|name| part.is_named(name)),
        };
        Self {
            parts: PARTS.iter().filter(is_wanted).collect(),
            words,
        }
    }
}

/// Returns true when every selected part ran, passed at least one test and failed none. With `resume`, an earlier pass counts.
pub fn run(arguments: &Arguments) -> bool {
    let wanted = Wanted::parse(&arguments.words, read_variable("TYK_GATEWAY_BIN").is_some());
    let mut planner = Planner::new(if arguments.lean {
        Features::Lean
    } else {
        Features::All
    });
    // Only a whole part with the shipped features can stand for a later run.
    let passes = (wanted.words.is_empty() && !arguments.lean).then(Passes::open);
    let passes = passes.and_then(|passes| {
        passes
            .inspect_err(|error| say(format!("this run cannot resume, nor be resumed: {error}")))
            .ok()
    });
    let earlier = passes.as_ref().filter(|_| arguments.resume);
    let (mut outcomes, mut planned) = (BTreeMap::new(), Vec::new());
    let mut names: Vec<_> = wanted.parts.iter().map(|part| part.name).collect();
    names.extend(wanted.parts.is_empty().then_some(CLUSTER));
    timed("build of the tests", || {
        for &name in &names {
            if let Some(line) = earlier.and_then(|passes| passes.find(name)) {
                outcomes.insert(name, Outcome::Resumed(line));
                continue;
            }
            match list_jobs(&mut planner, name, &wanted.words) {
                Ok(jobs) => planned.push((name, jobs)),
                Err(error) => drop(outcomes.insert(name, Outcome::NotRun(error))),
            }
        }
    });
    for (name, outcome) in &outcomes {
        say(outcome.describe(name));
    }
    outcomes.extend(timed("all parts", || run_parts(planned, passes.as_ref())));

    let mut report = Vec::new();
    if !wanted.words.is_empty() {
        report.push(format!(
            "\nThe test programs got these arguments: {}",
            wanted.words.join(" ")
        ));
    }
    if wanted.words.is_empty() && wanted.parts.len() < PARTS.len() {
        report.push("\nLeft out (docs/src/testing.md says what each part needs):".to_owned());
        let others = PARTS.iter().filter(|part| !wanted.parts.contains(part));
        report.extend(others.map(|part| format!("  cargo test-all {:<10}  # {}", part.name, part.about)));
    }
    report.extend(
        names
            .iter()
            .filter_map(|name| Some(outcomes.get(name)?.describe(name))),
    );
    // A closed pipe is the reader's decision.
    let _ = writeln!(std::io::stdout(), "{}", report.join("\n"));
    outcomes.values().all(Outcome::is_good)
}

/// Under a name that no part has, the words select scenarios.
fn list_jobs(planner: &mut Planner, name: &str, words: &[String]) -> Result<Vec<Job>> {
    let Some(part) = PARTS.iter().find(|part| part.name == name) else {
        return planner.list_for_names(words);
    };
    if part.name == REAL_TYK {
        Which::require()?;
    }
    let mut jobs = planner.list_for_part(part, words)?;
    // Several parts have a row of the same name.
    for job in &mut jobs {
        job.name = format!("{} {}", part.name, job.name);
    }
    Ok(jobs)
}

/// Runs the jobs from one queue, and records each part as soon as it ends.
fn run_parts(
    planned: Vec<(&'static str, Vec<Job>)>,
    passes: Option<&Passes>,
) -> Vec<(&'static str, Outcome)> {
    let (names, jobs): (Vec<_>, Vec<_>) = planned.into_iter().unzip();
    let mut outcomes = Vec::new();
    lanes::run(jobs, Lanes::choose(), |place, total| {
        let name = names.get(place).copied().unwrap_or_default();
        say(format!(
            "{}; its rows took {} s in total",
            total.count.line(name),
            total.time.as_secs()
        ));
        times::record(&format!("part {name}: its rows in total"), total.time, None);
        if let Some(Err(error)) = passes.map(|passes| passes.record(name, &total.count)) {
            say(format!("{name} is not recorded: {error}"));
        }
        outcomes.push((name, Outcome::Ran(total.count)));
    });
    outcomes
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_part_and_a_misplaced_flag_are_refused() {
        for (line, advice) in [
            ("unti", Some("write unit")),
            ("unit fakeapi a_page", Some("write fake-api")),
            ("unit --resume", Some("called --resume")),
            ("--resum unit", Some("called --resume")),
            ("unit fake-api a_page --exact", None),
            ("unit -- gateway", None),
            ("website", None),
        ] {
            let words = line.split(' ').map(str::to_owned).collect();
            let error = Arguments {
                words,
                ..Arguments::default()
            }
            .check()
            .err();
            let text = error.map(|error| error.to_string());
            assert_eq!(text.is_some(), advice.is_some(), "{line}");
            assert!(
                text.unwrap_or_default().contains(advice.unwrap_or_default()),
                "{line}"
            );
        }
    }

    #[test]
    fn parts_come_first_and_names_of_tests_after_them() {
        let parse = |text: &str, has_tyk| {
            let line: Vec<String> = text.split_whitespace().map(str::to_owned).collect();
            let wanted = Wanted::parse(&line, has_tyk);
            let names: Vec<_> = wanted.parts.iter().map(|part| part.name).collect();
            format!("{}|{}", names.join(" "), wanted.words.join(" "))
        };
        for (line, expected) in [
            ("smoke unit", "unit smoke|"),
            ("a_page --exact", "|a_page --exact"),
            ("cluster chart life", "|chart life"),
            ("unit hostname", "unit|hostname"),
            ("fake-api -- unit", "fake-api|unit"),
            (
                "cluster",
                "local render mistakes smoke packages git-url storage websites install neighbours guides gateways outages api-server|",
            ),
        ] {
            assert_eq!(parse(line, true), expected);
        }
        assert_eq!(parse("", true).split(' ').count(), PARTS.len());
        assert_eq!(parse("", false), parse("", true).replace(" real-tyk", ""));
    }
}
