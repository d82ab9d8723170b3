//! Prints the result of a command: formats, tables and colours. Knows nothing of the result's meaning.

use std::io::{IsTerminal, Write};

use clap::{
    Args, ColorChoice, ValueEnum,
    builder::styling::{AnsiColor, Style},
};
use serde::Serialize;

use super::failure::Failure;

/// The formats of a result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// Text for people.
    #[default]
    #[value(alias = "text")]
    Table,
    /// One JSON document.
    Json,
    /// One YAML document.
    Yaml,
}

/// The flags that choose how a result is printed.
#[derive(Args, Clone, Debug)]
pub struct OutputFlags {
    /// Format of the output.
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: OutputFormat,

    /// When to use colours. `auto` uses them on a terminal, unless NO_COLOR is set.
    #[arg(long, value_enum, default_value_t = ColorChoice::Auto, value_name = "WHEN")]
    pub color: ColorChoice,
}

impl OutputFlags {
    /// Formats a result; `to_text` gives its text for people.
    pub fn format<T: Serialize>(
        &self,
        result: &T,
        to_text: impl FnOnce(&T) -> String,
    ) -> Result<String, Failure> {
        match self.output {
            OutputFormat::Table => Ok(paint(&to_text(result), self.uses_colours())),
            OutputFormat::Json => to_json(result),
            OutputFormat::Yaml => to_yaml(result),
        }
    }

    fn uses_colours(&self) -> bool {
        let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        match self.color {
            ColorChoice::Auto => std::io::stdout().is_terminal() && !is_set("NO_COLOR") && !is_dumb,
            choice => choice == ColorChoice::Always,
        }
    }
}

/// Serializes a result as indented JSON.
pub fn to_json(result: &impl Serialize) -> Result<String, Failure> {
    let text = serde_json::to_string_pretty(result);
    text.map(|text| text + "\n")
        .map_err(|error| Failure::other(error.to_string()))
}

/// Serializes a result as YAML.
pub fn to_yaml(result: &impl Serialize) -> Result<String, Failure> {
    serde_saphyr::to_string(result).map_err(|error| Failure::other(error.to_string()))
}

/// Writes to standard output. Returns `false` if the reader has closed the pipe.
pub fn print(text: &str) -> bool {
    let mut out = std::io::stdout().lock();
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).is_ok()
}

/// Writes a line to standard error.
pub fn print_note(line: &str) {
    let _ = writeln!(std::io::stderr().lock(), "{line}");
}

/// Returns `1 route` or `2 routes`.
pub fn count_noun(count: usize, noun: &str) -> String {
    match (count, noun.ends_with('s')) {
        (1, _) => format!("1 {noun}"),
        (_, true) => format!("{count} {noun}es"),
        (_, false) => format!("{count} {noun}s"),
    }
}

/// Colours the mark at the start of each line. Drops control characters, because tenants write some of the text.
fn paint(text: &str, uses_colours: bool) -> String {
    let styles: [(&str, Style); 7] = [
        ("✓", AnsiColor::Green.on_default()),
        ("✗", AnsiColor::Red.on_default().bold()),
        ("!", AnsiColor::Yellow.on_default().bold()),
        ("?", AnsiColor::Cyan.on_default()),
        ("Cause:", Style::new().bold()),
        ("Warning:", Style::new().bold()),
        ("Next step:", Style::new().bold()),
    ];
    let mut painted = String::new();
    for line in text.lines() {
        let line = line.replace(char::is_control, " ");
        let found = styles
            .iter()
            .find(|(mark, _)| uses_colours && line.trim_start().starts_with(mark));
        match found {
            Some((mark, style)) => painted += &line.replacen(mark, &format!("{style}{mark}{style:#}"), 1),
            None => painted += &line,
        }
        painted.push('\n');
    }
    painted
}

/// Aligns the rows under the words of `head`; `None` without rows.
pub fn render_table(head: &str, rows: impl Iterator<Item = Vec<String>>) -> Option<String> {
    let head: Vec<String> = head.split(' ').map(str::to_owned).collect();
    let mut all = vec![head.clone()];
    all.extend(rows.map(|row| {
        row.into_iter()
            .map(|cell| match cell.as_str() {
                "" => "-".to_owned(),
                _ => cell.replace(char::is_control, " "),
            })
            .collect()
    }));
    if all.len() == 1 {
        return None;
    }
    let widths: Vec<usize> = (0..head.len())
        .map(|column| {
            let width = |row: &Vec<String>| row.get(column).map_or(0, |cell| cell.chars().count());
            all.iter().map(width).max().unwrap_or(0)
        })
        .collect();
    let mut text = String::new();
    for row in &all {
        let mut line = String::new();
        for (cell, width) in row.iter().zip(&widths) {
            line.push_str(&format!("{cell:<width$}   "));
        }
        text.push_str(line.trim_end());
        text.push('\n');
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_marks_are_coloured_and_a_message_cannot_control_the_terminal() {
        let text = "  ✓ fine!\nmessage \u{1b}[2J\n";
        assert_eq!(paint(text, false), "  ✓ fine!\nmessage  [2J\n");
        assert_eq!(paint(text, true), "  \u{1b}[32m✓\u{1b}[0m fine!\nmessage  [2J\n");
    }

    #[test]
    fn a_cell_cannot_control_the_terminal() {
        let rows = std::iter::once(vec!["a\u{1b}[2J\nb".to_owned()]);
        assert_eq!(render_table("NAME", rows).as_deref(), Some("NAME\na [2J b\n"));
    }
}
