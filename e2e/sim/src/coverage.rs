//! Counts which write of which controller met which fault, and prints the table. Judges nothing.

use std::{collections::BTreeMap, fmt};

/// The column of the writes that took effect.
pub const DONE: &str = "done";

const COLUMNS: [&str; 10] = [
    DONE,
    "409",
    "429",
    "403",
    "5xx",
    "broken",
    "answer lost",
    "late",
    "answer late",
    "killed",
];

/// Counts by row (`controller: request`), then by column.
#[derive(Clone, Debug, Default)]
pub struct Coverage(pub BTreeMap<String, BTreeMap<String, u64>>);

impl Coverage {
    /// Adds to one cell.
    pub fn count(&mut self, row: &str, column: &str, times: u64) {
        *self
            .0
            .entry(row.to_owned())
            .or_default()
            .entry(column.to_owned())
            .or_default() += times;
    }

    /// Adds the counts of another history.
    pub fn merge(&mut self, other: &Self) {
        for (row, cells) in &other.0 {
            for (column, times) in cells {
                self.count(row, column, *times);
            }
        }
    }
}

impl fmt::Display for Coverage {
    /// A Markdown table, and the number of its empty cells.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "| {:<56} | {} |",
            "write",
            COLUMNS.map(|name| format!("{name:>6}")).join(" | ")
        )?;
        writeln!(f, "|---|{}", "--:|".repeat(COLUMNS.len()))?;
        let mut empty = 0;
        for (row, cells) in &self.0 {
            write!(f, "| {row:<56} |")?;
            for column in COLUMNS {
                let times = cells.get(column).copied().unwrap_or(0);
                empty += usize::from(times == 0);
                write!(f, " {times:>width$} |", width = column.len().max(6))?;
            }
            writeln!(f)?;
        }
        write!(f, "{empty} of {} cells are empty", self.0.len() * COLUMNS.len())
    }
}
