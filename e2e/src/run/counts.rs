//! Counts passed, failed and skipped tests from the output of test programs.

use std::io::{BufRead as _, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::skips::{AllowedSkips, LIST_VARIABLE};
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh::{self, say};
use crate::base::skip::SKIPPED;
use crate::base::times;

/// Counts of one part.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Count {
    pub(crate) passed: usize,
    pub(crate) failed: usize,
    skipped: usize,
}

impl Count {
    /// Adds a line of output when it is the summary of a test program.
    fn add(&mut self, line: &str) {
        let Some(summary) = line.strip_prefix("test result: ") else {
            return;
        };
        for part in summary.split(['.', ';']) {
            let mut words = part.split_whitespace();
            let (Some(Ok(n)), Some(what)) = (words.next().map(str::parse::<usize>), words.next()) else {
                continue;
            };
            match what {
                "passed" => self.passed += n,
                "failed" => self.failed += n,
                "ignored" => self.skipped += n,
                _ => {}
            }
        }
    }

    /// Whether at least one test passed, and none failed.
    pub(crate) fn is_good(&self) -> bool {
        self.passed > 0 && self.failed == 0
    }

    pub(crate) fn sum(&mut self, other: Count) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.skipped += other.skipped;
    }

    pub(crate) fn line(&self, part: &str) -> String {
        let Self {
            passed,
            failed,
            skipped,
        } = self;
        format!("{part}: {passed} passed, {failed} failed, {skipped} skipped")
    }
}

/// Standard output, line by line, each behind a name.
struct Prefixed<'a>(Option<&'a str>);

impl Write for Prefixed<'_> {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        let mut out = std::io::stdout().lock();
        if let Some(name) = self.0 {
            write!(out, "{name}: ")?;
        }
        out.write_all(line)?;
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        std::io::stdout().flush()
    }
}

/// Runs a command of tests, adds its counts and records its time. With `is_prefixed`, each line begins with `name`.
pub(crate) fn run_tests(name: &str, is_prefixed: bool, c: Command, count: &mut Count) -> Result<Duration> {
    let begun = Instant::now();
    let cpu = count_output(
        c,
        count,
        &AllowedSkips::of_job(name)?,
        &mut Prefixed(is_prefixed.then_some(name)),
    )?;
    times::record(&format!("tests: {name}"), begun.elapsed(), cpu);
    Ok(begun.elapsed())
}

/// Runs a command whose output holds summaries of test programs; the output goes on to `out`. Returns its CPU time.
fn count_output(
    mut c: Command,
    count: &mut Count,
    allowed: &AllowedSkips,
    out: &mut dyn Write,
) -> Result<Option<Duration>> {
    let line = sh::shown(&c);
    let program = Path::new(c.get_program()).to_path_buf();
    let mut child = c.stdout(Stdio::piped()).spawn().at("start", &program)?;
    let (mut own, mut skipped_tests) = (Count::default(), 0);
    if let Some(pipe) = child.stdout.take() {
        let (mut reader, mut bytes) = (BufReader::new(pipe), Vec::new());
        // Bytes, not text: a test may print anything.
        while reader.read_until(b'\n', &mut bytes).at("read", &program)? > 0 {
            let text = String::from_utf8_lossy(&bytes);
            own.add(text.trim_end());
            for report in text.trim_end().split(SKIPPED).skip(1) {
                skipped_tests += 1;
                if allowed.allows(report) {
                    own.skipped += 1;
                } else {
                    say(format!(
                        "FAILED, because the list in {LIST_VARIABLE} lacks this skip: {report}"
                    ));
                    own.failed += 1;
                }
            }
            let _ = out.write_all(&bytes);
            bytes.clear();
        }
    }
    // The test program counts a test that skipped itself as passed.
    own.passed = own.passed.saturating_sub(skipped_tests);
    // The process has closed its output, and keeps its entry in /proc until the wait.
    let cpu = times::read_process_cpu(child.id());
    let status = child.wait().at("wait for", &program)?;
    if !status.success() && own == Count::default() {
        return Err(Error::other(format!(
            "`{line}` ended before the first test ({status}); its message is above"
        )));
    }
    count.sum(own);
    if !status.success() && own.failed == 0 {
        // Another one did not build, or died without a summary.
        say(format!(
            "a test program of `{line}` ended without counts ({status})"
        ));
        count.failed += 1;
    }
    Ok(cpu)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summaries_of_test_programs_are_summed_and_nothing_else() {
        let mut count = Count::default();
        count.add(
            "test result: ok. 12 passed; 0 failed; 1 ignored; 0 measured; 7 filtered out; finished in 0.01s",
        );
        count.add("test result: FAILED. 3 passed; 2 failed; 0 ignored; 0 measured; 0 filtered out; finished in 1.5s");
        count.add("test the_result ... ok");
        count.add("  test result: ok. 100 passed; 0 failed; inside of a test's output");
        assert_eq!(count.line("unit"), "unit: 15 passed, 2 failed, 1 skipped");
    }

    fn shell(script: &str) -> (Result<Option<Duration>>, Count) {
        let mut count = Count::default();
        // Into nothing: the run that this test is part of counts too.
        let outcome = count_output(
            sh::command("sh", ["-c", script]),
            &mut count,
            &AllowedSkips::All,
            &mut std::io::sink(),
        );
        (outcome, count)
    }

    #[test]
    fn a_scenario_that_skips_itself_does_not_count_as_passed() {
        let script = format!(
            "echo 'test a ... {SKIPPED}a: needs a node'; echo 'test result: ok. 3 passed; 0 failed; 1 ignored'"
        );
        let (_, count) = shell(&script);
        assert_eq!(count.line("cluster"), "cluster: 2 passed, 0 failed, 2 skipped");
    }

    #[test]
    fn a_skip_that_the_list_lacks_for_its_part_is_a_failure() {
        let allowed = AllowedSkips::parse(
            "# guides: root\nguides: needs a node\nguides: \nsmoke: root",
            "guides samples",
        );
        let script = format!(
            "echo '{SKIPPED}a: needs a node'; echo '{SKIPPED}b: needs root'; echo 'test result: ok. 3 passed'"
        );
        let mut count = Count::default();
        count_output(
            sh::command("sh", ["-c", &script]),
            &mut count,
            &allowed,
            &mut std::io::sink(),
        )
        .unwrap();
        assert_eq!(count.line("guides"), "guides: 1 passed, 1 failed, 1 skipped");
    }

    #[test]
    fn a_program_that_ends_without_counts_is_a_failure() {
        // Given one program with counts and one that dies, then the death counts
        let (outcome, count) = shell("echo 'test result: ok. 2 passed; 0 failed; 0 ignored'; exit 101");
        outcome.unwrap();
        assert_eq!((count.passed, count.failed), (2, 1));
        // Given a failure that was counted, then it is not counted twice
        let (outcome, count) = shell("echo 'test result: FAILED. 2 passed; 1 failed; 0 ignored'; exit 101");
        outcome.unwrap();
        assert_eq!((count.passed, count.failed), (2, 1));
        // Given nothing but a failure, then the part did not run
        assert!(shell("exit 101").0.is_err());
    }
}
