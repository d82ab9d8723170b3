//! The commands of a page with the output that the page promises, and the text of a recorded session.
//! Only text lives here: `bare` runs the commands.

use std::fmt::Write as _;

/// Stands for any word, or any number of lines, in promised output.
const ANY: &str = "…";

/// A recording shows at most this many lines of one command.
const MOST_LINES: usize = 4;

/// A fenced `sh` block of a page.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Step {
    /// The heading above the block.
    pub heading: String,
    /// The commands, each with its continuation lines.
    pub commands: Vec<String>,
    /// The lines of the `text` blocks between this block and the next one.
    pub promised: Vec<String>,
}

/// A step that ran.
#[derive(Debug, Clone)]
pub struct FinishedStep {
    /// The step.
    pub step: Step,
    /// The standard output of each command.
    pub outputs: Vec<String>,
}

impl Step {
    /// Builds a step from one command that no page shows.
    pub fn of_command(command: &str) -> Self {
        Self {
            commands: vec![command.to_owned()],
            ..Self::default()
        }
    }

    /// Whether a command contains this text.
    pub fn mentions(&self, text: &str) -> bool {
        self.commands.iter().any(|command| command.contains(text))
    }
}

impl FinishedStep {
    /// Returns the first promised line that the step did not print, or printed out of order.
    pub fn find_broken_promise(&self) -> Option<&str> {
        let promised = self.step.promised.iter().map(String::as_str);
        find_missing(promised, &self.outputs.join("\n"))
    }
}

/// Whether the next line belongs to this command: after `\` or `|`, and inside a here-document.
fn is_unfinished(command: &str) -> bool {
    let has_document = command.contains("<<END") || command.contains("<<'END'");
    command.ends_with(['\\', '|']) || command.ends_with("&&") || has_document && !command.ends_with("\nEND")
}

/// Splits a page into steps.
pub fn parse(page: &str) -> Vec<Step> {
    let (mut steps, mut heading, mut fence) = (Vec::<Step>::new(), "", None);
    for line in page.lines() {
        match (fence, line.strip_prefix("```"), steps.last_mut()) {
            (Some(_), Some(_), _) => fence = None,
            (None, Some(language), _) => {
                fence = Some(language);
                if language == "sh" {
                    let heading = heading.to_owned();
                    steps.push(Step {
                        heading,
                        ..Step::default()
                    });
                }
            }
            (None, None, _) => heading = line.strip_prefix("## ").unwrap_or(heading),
            (Some("sh"), None, Some(step)) => match step.commands.last_mut() {
                Some(open) if is_unfinished(open) => *open = format!("{open}\n{line}"),
                _ if line.is_empty() => {}
                _ => step.commands.push(line.to_owned()),
            },
            (Some("text"), None, Some(step)) => step.promised.push(line.to_owned()),
            _ => {}
        }
    }
    steps
}

/// Returns the first expected line that the output lacks. The output may have more lines in between.
fn find_missing<'a>(mut expected: impl Iterator<Item = &'a str>, output: &str) -> Option<&'a str> {
    let mut printed = output.lines();
    expected.find(|line| !["", ANY].contains(line) && !printed.any(|one| is_same_line(line, one)))
}

/// Compares word by word, because the width of a column and the age of an object vary.
fn is_same_line(expected: &str, printed: &str) -> bool {
    let is_age = |word: &str| {
        word.starts_with(|c: char| c.is_ascii_digit())
            && word.ends_with(['s', 'm'])
            && word.chars().all(|c| c.is_ascii_digit() || matches!(c, 's' | 'm'))
    };
    let (expected, printed) = (expected.split_whitespace(), printed.split_whitespace());
    expected.clone().count() == printed.clone().count()
        && expected
            .zip(printed)
            .all(|(a, b)| a == b || a == ANY || (is_age(a) && is_age(b)))
}

/// Writes a session as Markdown, without Helm's notes and without the lines that depend on timing.
pub fn record(steps: &[FinishedStep]) -> String {
    let mut text = String::new();
    for same_heading in steps.chunk_by(|a, b| a.step.heading == b.step.heading) {
        let heading = same_heading.first().map_or("", |first| &first.step.heading);
        let heading = heading.split_once(". ").map_or(heading, |(_, words)| words);
        let _ = write!(text, "\n## {heading}\n\n```console\n");
        let commands = same_heading
            .iter()
            .flat_map(|one| one.step.commands.iter().zip(&one.outputs));
        for (command, output) in commands {
            let _ = writeln!(text, "$ {command}");
            for line in shorten(output) {
                let _ = writeln!(text, "{line}");
            }
        }
        text.push_str("```\n");
    }
    text
}

fn shorten(output: &str) -> Vec<&str> {
    let is_kept = |line: &&str| {
        let passing = ["Waiting for ", "LAST DEPLOYED: ", "DESCRIPTION: ", "TEST SUITE: "];
        !line.is_empty() && !passing.iter().any(|start| line.starts_with(start))
    };
    let before_notes = output.lines().take_while(|line| *line != "NOTES:");
    let mut lines: Vec<&str> = before_notes.filter(is_kept).collect();
    if lines.len() > MOST_LINES + 1 {
        lines.splice(..lines.len() - MOST_LINES, [ANY]);
    }
    lines
}

/// Compares a recorded session with a new run.
///
/// # Errors
/// Names the first command that differs, or the first recorded line that its command did not print.
pub fn compare(recording: &str, steps: &[FinishedStep]) -> Result<(), String> {
    let blocks = recording.split("```console").skip(1);
    let blocks = blocks.filter_map(|rest| Some(rest.split_once("\n```")?.0));
    let mut recorded = blocks.flat_map(|block| block.split("\n$ ").skip(1));
    for (command, output) in steps
        .iter()
        .flat_map(|one| one.step.commands.iter().zip(&one.outputs))
    {
        let entry = recorded.next().unwrap_or_default();
        let lines = entry.strip_prefix(command.as_str());
        let lines = lines.filter(|rest| rest.is_empty() || rest.starts_with('\n'));
        let lines = lines.ok_or_else(|| format!("the page runs `{command}`, the recording has `{entry}`"))?;
        if let Some(line) = find_missing(lines.lines(), output) {
            return Err(format!("`{command}` did not print {line:?} but:\n{output}"));
        }
    }
    match recorded.next() {
        Some(entry) => Err(format!("no page runs `{entry}`")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = "## 1. Look\n\n    not run\n\n```sh\none \\\n  two |\n  three\n\nfour\n```\n\n\
                        ```yaml\n## no: heading\n```\n\n```text\ndocs  True  5s\nid …\n```\n\n```sh\nfive\n```\n";

    fn finish(outputs: [&str; 2]) -> FinishedStep {
        FinishedStep {
            step: parse(PAGE).remove(0),
            outputs: outputs.map(str::to_owned).into(),
        }
    }

    #[test]
    fn a_step_has_its_heading_its_commands_and_the_text_that_follows() {
        let steps = parse(PAGE);
        assert_eq!(steps[0].commands, ["one \\\n  two |\n  three", "four"]);
        assert_eq!(steps[0].promised, ["docs  True  5s", "id …"]);
        assert_eq!(
            (steps[1].heading.as_str(), steps[1].promised.len()),
            ("1. Look", 0)
        );
    }

    #[test]
    fn a_here_document_belongs_to_its_command() {
        let steps = parse("```sh\ncat <<END\na\n\nEND\nnext\n```\n");
        assert_eq!(steps[0].commands, ["cat <<END\na\n\nEND", "next"]);
    }

    #[test]
    fn a_promise_allows_other_ages_and_widths_but_no_other_words_or_order() {
        assert_eq!(finish(["x\ndocs True 1m2s", "id 7"]).find_broken_promise(), None);
        let other_word = finish(["docs False 5s", "id 7"]);
        assert_eq!(other_word.find_broken_promise(), Some("docs  True  5s"));
        let other_order = finish(["id 7", "docs True 5s"]);
        assert_eq!(other_order.find_broken_promise(), Some("id …"));
    }

    #[test]
    fn a_recording_fits_its_run_and_no_other_command_or_output() {
        let run = [finish(["Waiting for x\n1\n2\n3\n4\n5\n6", "done\nNOTES:\nlong"])];
        let recording = record(&run);
        assert_eq!(
            recording,
            "\n## Look\n\n```console\n$ one \\\n  two |\n  three\n…\n3\n4\n5\n6\n$ four\ndone\n```\n"
        );
        assert_eq!(compare(&recording, &run), Ok(()));
        for (old, new) in [
            ("done", "failed"),
            ("$ four", "$ fourth"),
            ("done", "done\n$ six"),
        ] {
            assert!(compare(&recording.replace(old, new), &run).is_err(), "{new}");
        }
    }
}
