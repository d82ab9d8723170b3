//! Compares what the project offers with the listing of the last release, in `e2e/structure/released`.
//!
//! A listing has one line per subject, with its facts behind tabs. A subject and its facts must stay. A fact that begins
//! with `!` is a demand on users: it may go, but a released subject must not gain one.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
};

/// The facts of each subject.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Listing(pub BTreeMap<String, BTreeSet<String>>);

impl Listing {
    pub(crate) fn add(&mut self, subject: impl Into<String>, facts: impl IntoIterator<Item = String>) {
        self.0.entry(subject.into()).or_default().extend(facts);
    }

    /// Describes each difference that would break a user of the released listing `self`.
    pub(crate) fn find_breaks(&self, now: &Self) -> Vec<String> {
        let mut breaks = Vec::new();
        for (subject, released) in &self.0 {
            let Some(facts) = now.0.get(subject) else {
                breaks.push(format!("{subject}: is gone"));
                continue;
            };
            let lost = released.difference(facts).filter(|fact| !fact.starts_with('!'));
            breaks.extend(lost.map(|fact| format!("{subject}: lost `{fact}`")));
            let demands = facts
                .difference(released)
                .filter_map(|fact| fact.strip_prefix('!'));
            breaks.extend(demands.map(|fact| format!("{subject}: now demands `{fact}`")));
        }
        breaks
    }

    fn parse(text: &str) -> Self {
        let mut listing = Self::default();
        for line in text.lines() {
            let mut words = line.split('\t').map(str::to_owned);
            listing.add(words.next().unwrap_or_default(), words);
        }
        listing
    }

    fn to_text(&self) -> String {
        let mut text = String::new();
        for (subject, facts) in &self.0 {
            text.push_str(subject);
            text.extend(facts.iter().flat_map(|fact| ["\t", fact]));
            text.push('\n');
        }
        text
    }
}

/// Returns the path of a file, given from the root of the repository.
pub(crate) fn locate(path: &str) -> PathBuf {
    let here = std::env::current_dir().unwrap();
    let root = here
        .ancestors()
        .find(|folder| folder.join("Cargo.lock").is_file());
    root.expect("tests run inside the repository").join(path)
}

/// Reads the released listing of this name. With `UPDATE_RELEASED=1`, first replaces it by the current one.
pub(crate) fn read_released(name: &str, list_current: impl FnOnce() -> Listing) -> Listing {
    let file = locate(&format!("e2e/structure/released/{name}.tsv"));
    if std::env::var_os("UPDATE_RELEASED").is_some_and(|value| value == "1") {
        fs::write(&file, list_current().to_text()).unwrap();
    }
    let text = fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    assert!(!text.is_empty(), "{} is empty", file.display());
    Listing::parse(&text)
}

#[track_caller]
pub(crate) fn assert_unbroken(breaks: &[String]) {
    assert!(
        breaks.is_empty(),
        "this breaks users of the last release; see \"What a release promises\" in RELEASE.md:\n{}",
        breaks.join("\n")
    );
}

/// Asserts that a guard names a planted break. An empty `expected` stands for a change that must pass.
#[track_caller]
pub(crate) fn assert_verdict(change: &str, breaks: &[String], expected: &str) {
    let is_right = match expected {
        "" => breaks.is_empty(),
        _ => breaks.iter().any(|found| found.contains(expected)),
    };
    assert!(is_right, "{change}: expected {expected:?}, found {breaks:#?}");
}
