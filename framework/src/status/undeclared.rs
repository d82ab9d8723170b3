//! Remembers the status paths that the installed schema refuses, so that reports omit them: undeclared fields for all
//! objects, mistyped values for one object. Each expires after an hour, in case nothing reports an upgrade of the CRD.
//! Sends no request.

use std::{collections::VecDeque, time::Duration};

use serde_json::Value;
use tokio::time::Instant;

use super::overwrites::hash;
use crate::status::report::{Entry, Report, StatusField};

/// How long a path is left out.
pub(crate) const OMIT_FOR: Duration = Duration::from_secs(3_600);
/// How many paths are remembered, of all objects and of one. Keys that users choose may be unknown without an end.
const MAX_PATHS: usize = 64;

/// A path that the installed schema does not take.
#[derive(Clone, Debug)]
struct RefusedPath {
    path: String,
    /// The value of the field of status that it is in; `None`: any value.
    value: Option<u64>,
    until: Instant,
}

/// Paths that are left out.
#[derive(Debug, Default)]
pub(crate) struct RefusedPaths(VecDeque<RefusedPath>);

impl RefusedPaths {
    /// Omits these paths from now on; with `report`, only while their values stay the same. Returns whether a path is new:
    /// otherwise omitting has not helped.
    pub(crate) fn learn(&mut self, paths: &[String], report: Option<&Report>) -> bool {
        let now = Instant::now();
        self.0.retain(|refused| refused.until > now);
        let mut is_new = false;
        for path in paths {
            let value = report.map(|report| value_of(report, path));
            if self
                .0
                .iter()
                .any(|known| known.path == *path && known.value == value)
            {
                continue;
            }
            is_new = true;
            if self.0.len() >= MAX_PATHS {
                self.0.pop_front();
            }
            self.0.push_back(RefusedPath {
                path: path.clone(),
                value,
                until: now + OMIT_FOR,
            });
        }
        is_new
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the refused paths of an uncut report, each with its expiry.
    pub(crate) fn find_paths(&self, report: &Report) -> Vec<(String, Instant)> {
        let now = Instant::now();
        let known = self.0.iter().filter(|refused| refused.until > now);
        let found = known.filter(|refused| match refused.value {
            Some(value) => value == value_of(report, &refused.path),
            None => field_of(report, &refused.path).is_some(),
        });
        found
            .map(|refused| (refused.path.clone(), refused.until))
            .collect()
    }
}

pub(crate) fn omit_paths(report: &Report, paths: &[(String, Instant)]) -> Report {
    let mut report = report.clone();
    for (path, _) in paths {
        remove_path(&mut report, &split_path(path));
    }
    report
}

fn field_of<'a>(report: &'a Report, path: &str) -> Option<&'a StatusField> {
    let names = split_path(path);
    let first = names.first()?;
    report
        .fields
        .iter()
        .find(|(name, _)| name == first)
        .map(|(_, field)| field)
}

fn value_of(report: &Report, path: &str) -> u64 {
    hash(field_of(report, path).map(|field| format!("{field:?}")))
}

/// The names in `.status.a.b[key="x.y"].c`, without `status` and without what selects list items.
fn split_path(path: &str) -> Vec<&str> {
    let mut depth = 0_i32;
    let split = |c: char| {
        match c {
            '[' => depth += 1,
            ']' => depth -= 1,
            _ => {}
        }
        c == '.' && depth == 0
    };
    let parts = path.split(split).skip(2);
    parts.map(|part| part.split('[').next().unwrap_or(part)).collect()
}

fn remove_path(report: &mut Report, path: &[&str]) {
    let Some((field, rest)) = path.split_first() else {
        return;
    };
    if rest.is_empty() {
        report.fields.retain(|(name, _)| name != field);
    }
    for (name, value) in &mut report.fields {
        match value {
            StatusField::Set(value) if name == field => remove(value, rest),
            StatusField::Entries(entries) if name == field => {
                for entry in &mut entries.entries {
                    cut_entry(entry, entries.identity, rest);
                }
            }
            _ => {}
        }
    }
}

fn cut_entry(entry: &mut Entry, identity: &str, path: &[&str]) {
    match path {
        [] => {}
        [first, rest @ ..] if *first == identity => remove(&mut entry.identity, rest),
        [last] => drop(entry.rest.remove(*last)),
        [first, rest @ ..] => {
            if let Some(inner) = entry.rest.get_mut(*first) {
                remove(inner, rest);
            }
        }
    }
}

fn remove(value: &mut Value, path: &[&str]) {
    match (value, path) {
        (Value::Array(list), path) => list.iter_mut().for_each(|item| remove(item, path)),
        (Value::Object(map), [last]) => drop(map.remove(*last)),
        (Value::Object(map), [first, rest @ ..]) => {
            if let Some(inner) = map.get_mut(*first) {
                remove(inner, rest);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outcome::Outcome;
    use serde_json::json;

    fn report(value: Value) -> Report {
        Report::new(Outcome::Done).field("where", StatusField::Set(value))
    }
    fn paths(paths: &[&str]) -> Vec<String> {
        paths.iter().map(|path| (*path).to_owned()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn what_the_schema_does_not_know_is_left_out_of_all_reports_for_an_hour() {
        let known = parking_lot::Mutex::new(RefusedPaths::default());
        let whole = || report(json!({"a": 1, "b": 2, "l": [{"x": 1, "y": 2}]}));
        let cut = || {
            let found = known.lock().find_paths(&whole());
            (!found.is_empty()).then(|| omit_paths(&whole(), &found).fields)
        };
        assert_eq!(cut(), None);
        assert!(
            known
                .lock()
                .learn(&paths(&[".status.where.a", ".status.where.l.x"]), None)
        );
        assert!(
            !known.lock().learn(&paths(&[".status.where.a"]), None),
            "it was left out, and refused"
        );
        let left = json!({"b": 2, "l": [{"y": 2}]});
        assert_eq!(cut(), Some(report(left).fields));
        assert!(known.lock().learn(&paths(&[".status.where"]), None));
        assert_eq!(cut(), Some(vec![]));
        tokio::time::advance(OMIT_FOR + Duration::from_secs(1)).await;
        assert_eq!(cut(), None, "the CRD may know it by now");
    }

    #[tokio::test(start_paused = true)]
    async fn a_value_of_another_type_is_left_out_while_it_is_the_same() {
        let mut known = RefusedPaths::default();
        let bad = report(json!({"count": "many", "kind": "K"}));
        assert!(known.learn(&paths(&[".status.where.count"]), Some(&bad)));
        let cut = |report: &Report| omit_paths(report, &known.find_paths(report));
        assert_eq!(cut(&bad), report(json!({"kind": "K"})));
        let good = report(json!({"count": 5, "kind": "K"}));
        assert_eq!(cut(&good), good);
    }

    #[tokio::test(start_paused = true)]
    async fn paths_that_users_choose_do_not_pile_up() {
        let known = parking_lot::Mutex::new(RefusedPaths::default());
        for n in 0..10_000 {
            known.lock().learn(&[format!(".status.where.{n}")], None);
        }
        assert_eq!(known.lock().0.len(), MAX_PATHS);
    }

    #[test]
    fn names_of_a_path_do_not_stumble_over_what_selects_list_items() {
        assert_eq!(split_path(".status.a[name=\"x.y\"].b[0].c"), ["a", "b", "c"]);
        assert_eq!(split_path(".status"), [""; 0]);
    }
}
