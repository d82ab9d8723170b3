//! Runs the parts that a command line names, and prints their counts and what was left out.

use std::io::Write as _;
use std::time::Instant;

use super::counts::Count;
use super::parts::{CLUSTER, Members, PARTS, REAL_TYK, SuitePart};
use super::{jobs, lanes};
use crate::backend::external;
use crate::base::env::read_variable;
use crate::base::error::Result;
use crate::base::sh::say;
use crate::base::times;
use crate::install::tyk::Which;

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

/// Returns true when every selected part ran, passed at least one test and failed none.
pub fn run(line: &[String]) -> bool {
    let wanted = Wanted::parse(line, read_variable("TYK_GATEWAY_BIN").is_some());
    let mut outcomes = Vec::new();
    let mut report = Vec::new();
    for part in &wanted.parts {
        let outcome = timed(&format!("part {}", part.name), || run_part(part, &wanted.words));
        say(describe(part.name, &outcome));
        outcomes.push((part.name, outcome));
    }
    if wanted.parts.is_empty() {
        let jobs = jobs::list_for_names(&wanted.words);
        outcomes.push((CLUSTER, jobs.map(|jobs| lanes::run(jobs, count_clusters()))));
    } else if wanted.words.is_empty() && wanted.parts.len() < PARTS.len() {
        report.push("\nLeft out (docs/src/testing.md says what each part needs):".to_owned());
        let others = PARTS.iter().filter(|part| !wanted.parts.contains(part));
        report.extend(others.map(|part| format!("  cargo test-all {:<10}  # {}", part.name, part.about)));
    }
    report.extend(outcomes.iter().map(|(name, outcome)| describe(name, outcome)));
    // A closed pipe is the reader's decision.
    let _ = writeln!(std::io::stdout(), "{}", report.join("\n"));
    let is_good = |count: &Count| count.passed > 0 && count.failed == 0;
    outcomes
        .iter()
        .all(|(_, outcome)| outcome.as_ref().is_ok_and(is_good))
}

fn run_part(part: &SuitePart, words: &[String]) -> Result<Count> {
    if part.name == REAL_TYK {
        Which::require()?;
    }
    let lanes = match part.members {
        Members::Simulator => 1,
        Members::Unit | Members::FakeApi => 2,
        Members::Rows(_) => count_clusters(),
    };
    Ok(lanes::run(jobs::list_for_part(part, words)?, lanes))
}

/// Jobs that share an existing cluster take turns.
fn count_clusters() -> usize {
    if external::is_selected() { 1 } else { 3 }
}

fn describe(part: &str, outcome: &Result<Count>) -> String {
    match outcome {
        Ok(count) => count.line(part),
        Err(error) => format!("{part}: did not run: {}", error.to_string().replace('\n', " ")),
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

#[cfg(test)]
mod tests {
    use super::*;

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
                "local render smoke storage websites install neighbours guides gateways outages api-server|",
            ),
        ] {
            assert_eq!(parse(line, true), expected);
        }
        assert_eq!(parse("", true).split(' ').count(), PARTS.len());
        assert_eq!(parse("", false), parse("", true).replace(" real-tyk", ""));
    }
}
