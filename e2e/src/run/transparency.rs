//! `cargo e2e transparency`: runs the transparency test against a real Tyk Gateway, and adds up its outcomes.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::Stdio;

use crate::base::error::{Error, IoContext, Result};
use crate::base::sh;
use crate::install::tyk::Which;
use crate::tools::programs;

/// The outcomes, in the order of the test's summary lines.
const OUTCOMES: [&str; 5] = ["same", "declared", "refused", "silent", "skipped"];

/// Runs the tests whose names start with `part`, on the scenarios that `only` matches. Returns whether they passed.
///
/// # Errors
/// No Tyk Gateway is given, the test does not build or start, or the selection holds no request.
pub fn run(part: &str, only: Option<&str>) -> Result<bool> {
    Which::require()?;
    let built = programs::build(&["--test", "tyk"], programs::Features::All)?;
    let program = built.first();
    let program = &program
        .ok_or_else(|| Error::other("cargo built no test program tyk"))?
        .path;
    let mut command = sh::command(
        program,
        [
            "--nocapture",
            "--include-ignored",
            &format!("transparency::real::{part}"),
        ],
    );
    command.envs(only.map(|pattern| ("TRANSPARENCY_ONLY", pattern)));
    let mut child = command.stdout(Stdio::piped()).spawn().at("start", program)?;
    let (mut totals, mut out) = ([0; OUTCOMES.len()], std::io::stdout());
    for line in child
        .stdout
        .take()
        .into_iter()
        .flat_map(|pipe| BufReader::new(pipe).lines())
    {
        let line = line.at("read the output of", program)?;
        add_summary(&mut totals, &line);
        // A closed pipe is the reader's decision.
        let _ = writeln!(out, "{line}");
    }
    let has_passed = child.wait().at("wait for", program)?.success();
    let combinations: usize = totals.iter().sum();
    if has_passed && combinations == 0 {
        return Err(Error::other("no scenario has that name"));
    }
    let counts = totals
        .iter()
        .zip(OUTCOMES)
        .map(|(count, name)| format!("{count} {name}"));
    let _ = writeln!(
        out,
        "{combinations} combinations: {}",
        counts.collect::<Vec<_>>().join(", ")
    );
    Ok(has_passed)
}

/// Adds the counts of a line such as `transparency (edits, Full): 48 same, 0 declared, …`, and ignores other lines.
fn add_summary(totals: &mut [usize], line: &str) {
    let summary = line
        .strip_prefix("transparency (")
        .and_then(|rest| rest.split_once("): "));
    let counts = summary.into_iter().flat_map(|(_, counts)| counts.split(' '));
    for (total, count) in totals
        .iter_mut()
        .zip(counts.filter_map(|word| word.parse::<usize>().ok()))
    {
        *total += count;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_summary_lines_count() {
        let mut totals = [0; OUTCOMES.len()];
        for line in [
            "transparency (edits, Full): 40 same, 1 declared, 2 refused, 5 silent, 0 skipped",
            "refused 2  UnsupportedValue (a): 7",
            "transparency (ports, OwnPorts): 2 same, 0 declared, 0 refused, 1 silent, 3 skipped",
        ] {
            add_summary(&mut totals, line);
        }
        assert_eq!(totals, [42, 1, 2, 6, 3]);
    }
}
