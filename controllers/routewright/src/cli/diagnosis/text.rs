//! Renders a diagnosis for people: its cause alone, or its whole chain. Judges nothing.

use super::{
    link::{Health, Link, Remedy},
    verdict::{Diagnosis, is_likely_cause},
};
use crate::cli::output::count_noun;

const COLUMNS: usize = 120;

impl Diagnosis {
    /// Returns the cause and its next step. With `is_verbose`, or without a fault to report, the chain comes first.
    pub fn render(&self, is_verbose: bool) -> String {
        let chain: String = self.links.iter().map(|link| link.render("", false)).collect();
        let Some(
            cause @ Link {
                remedy: Some(remedy), ..
            },
        ) = &self.cause
        else {
            let end = if self.has_unchecked_link() {
                "none that you can see. If requests fail, ask an administrator to check the links with \"?\"."
            } else {
                "none. Every link holds."
            };
            return format!("{chain}\nNext step: {end}\n");
        };
        let (verdict, step) = (self.state_verdict(cause), format!("Next step: {}", remedy.text));
        if is_verbose || cause.state < Health::Warning || cause.is_beyond_this_machine {
            return format!("{chain}\n{verdict}\n{step}\n{}", render_command(remedy));
        }
        let (first, remark) = if cause.state == Health::Broken || is_likely_cause(cause) {
            (verdict, String::new())
        } else {
            (format!("Warning: {}", cause.headline()), verdict + " ")
        };
        let further = self
            .links
            .iter()
            .filter(|link| link.state != Health::Ok && *link != cause);
        let further = match further.count() {
            0 => String::new(),
            count => format!(", with {}", count_noun(count, "further finding")),
        };
        [
            wrap_words("", &first),
            wrap_words("  ", &cause.message),
            wrap_words("", &step),
            render_command(remedy),
            format!("{remark}Add -v for the whole chain{further}.\n"),
        ]
        .concat()
    }

    fn has_unchecked_link(&self) -> bool {
        self.links.iter().any(|link| link.state == Health::Unknown)
    }

    fn state_verdict(&self, cause: &Link) -> String {
        match cause.state {
            Health::Broken => format!("Cause: {}", cause.headline()),
            _ if is_likely_cause(cause) => format!("Likely cause: {}", cause.headline()),
            _ if cause.is_beyond_this_machine => format!(
                "No link that was checked is broken. Not checked from this machine: {}.",
                cause.subject
            ),
            _ if cause.is_failed_request => "A request failed, and no link is known to be broken.".to_owned(),
            _ if self.has_unchecked_link() => "No link that was checked is broken.".to_owned(),
            _ => "No link is broken.".to_owned(),
        }
    }
}

fn render_command(remedy: &Remedy) -> String {
    match &remedy.command {
        // The end of a here-document must not be indented.
        Some(command) if command.contains('\n') => format!("\n{command}\n"),
        Some(command) => format!("  {command}\n"),
        None => String::new(),
    }
}

/// Breaks a text between words. The first line begins with `indent`, and each further one with two spaces.
fn wrap_words(indent: &str, text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < COLUMNS => line.extend([" ", word]),
            Some(_) => lines.push(format!("  {word}")),
            None => lines.push(format!("{indent}{word}")),
        }
    }
    lines.into_iter().map(|line| line + "\n").collect()
}
