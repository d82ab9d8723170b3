//! Records which fields of a rule need an extension. Decoding does not know which extensions are enabled.

use std::cell::RefCell;

use crate::{
    installation::extension::{Extension, Extensions},
    objects::{Problem, field::Field},
    phrases::ENABLE_EXTENSION,
};

/// A field that is served only with an extension.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Need {
    extension: Extension,
    path: String,
    /// The refusal while the extension is off.
    refusal: &'static str,
}

/// Collects the needs of one rule.
#[derive(Default)]
pub(super) struct Needs(RefCell<Vec<Need>>);

impl Needs {
    pub(super) fn record(&self, extension: Extension, at: Field<'_>, refusal: &'static str) {
        self.0.borrow_mut().push(Need {
            extension,
            path: at.to_string(),
            refusal,
        });
    }

    pub(super) fn into_list(self) -> Vec<Need> {
        self.0.into_inner()
    }
}

/// Lists the unmet needs, and then the problems outside of their fields: a user must first learn that a field is off.
pub(super) fn list_refusals(needs: &[Need], problems: &[Problem], enabled: Extensions) -> Vec<Problem> {
    let unmet = || needs.iter().filter(|need| !enabled.has(need.extension));
    let is_inside = |path: &str, need: &Need| {
        let rest = path.strip_prefix(&need.path);
        rest.is_some_and(|rest| rest.starts_with(['.', '[']))
    };
    let outermost = unmet().filter(|need| !unmet().any(|outer| is_inside(&need.path, outer)));
    let refusals = outermost.map(|need| {
        let message = format!("{} (or {ENABLE_EXTENSION} {})", need.refusal, need.extension);
        Problem::new(&need.path, message)
    });
    let is_hidden =
        |problem: &Problem| unmet().any(|need| need.path == problem.path || is_inside(&problem.path, need));
    refusals
        .chain(problems.iter().filter(|problem| !is_hidden(problem)).cloned())
        .collect()
}
