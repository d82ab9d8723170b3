//! Counts outcomes, and formats the report. `cargo e2e transparency` adds up the lines that begin with `transparency`.

use std::collections::{BTreeMap, BTreeSet};

use super::{judge::Outcome, oracle::Kind, request::Request, scenario::Scenario};

#[derive(Default)]
pub(super) struct Tally {
    same: usize,
    refused: BTreeMap<String, usize>,
    declared: BTreeMap<String, usize>,
    skipped: BTreeMap<String, usize>,
    /// The scenario and a description of each, by the first difference's kind and the request's topic.
    silent: BTreeMap<(Kind, &'static str), Vec<(String, String)>>,
}

impl Tally {
    pub(super) fn record(&mut self, scenario: &Scenario, request: &Request, outcome: &Outcome) {
        match outcome {
            Outcome::Same => self.same += 1,
            Outcome::Refused(reason) => *self.refused.entry(reason.clone()).or_default() += 1,
            Outcome::Declared(limits) => *self.declared.entry(limits[0].1.clone()).or_default() += 1,
            Outcome::Silent(differences) => {
                let parts = differences
                    .iter()
                    .map(|one| format!("wanted {:?}, got {:?}", one.wanted, one.got));
                let line = format!("{request} => {}", parts.collect::<Vec<_>>().join("; "));
                let group = self
                    .silent
                    .entry((differences[0].kind, request.topic))
                    .or_default();
                group.push((scenario.name.clone(), line));
            }
        }
    }

    pub(super) fn record_skipped(&mut self, what: &str, count: usize) {
        *self.skipped.entry(what.to_owned()).or_default() += count;
    }

    pub(super) fn count_silent(&self) -> usize {
        self.silent.values().map(Vec::len).sum()
    }

    /// Groups by kind and topic. A shape whose differences of one kind span many topics gets one group for them.
    fn group_silent(&self) -> BTreeMap<(Kind, &str), Vec<&(String, String)>> {
        let all = || {
            self.silent
                .iter()
                .flat_map(|(key, found)| found.iter().map(|one| (*key, one)))
        };
        let mut topics = BTreeMap::<_, BTreeSet<&str>>::new();
        for ((kind, topic), (name, _)) in all() {
            topics
                .entry((kind, name.split('/').next()))
                .or_default()
                .insert(topic);
        }
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for ((kind, topic), one) in all() {
            let is_general = topics[&(kind, one.0.split('/').next())].len() >= 10;
            groups
                .entry((kind, if is_general { "any request" } else { topic }))
                .or_default()
                .push(one);
        }
        groups
    }

    pub(super) fn format_report(&self, title: &str) -> String {
        let examples = std::env::var("TRANSPARENCY_EXAMPLES").map_or(3, |number| number.parse().unwrap());
        let mut lines = vec![format!("\n== {title}")];
        for ((kind, topic), found) in self.group_silent() {
            lines.push(format!("silent {:5}  {kind:?}: {topic}", found.len()));
            let list_parts = |index| {
                let parts: BTreeSet<_> = found
                    .iter()
                    .filter_map(|(name, _)| name.split('/').nth(index))
                    .collect();
                Vec::from_iter(parts).join(",")
            };
            lines.push(format!("    in {}", [0, 1, 2].map(list_parts).join(" / ")));
            let spread = found
                .iter()
                .step_by(found.len().div_ceil(usize::max(examples, 1)));
            lines.extend(spread.map(|(name, line)| format!("    {name}: {line}")));
        }
        let groups = [
            ("refused", &self.refused),
            ("declared", &self.declared),
            ("skipped", &self.skipped),
        ];
        for (outcome, counts) in groups {
            lines.extend(
                counts
                    .iter()
                    .map(|(why, count)| format!("{outcome} {count:5}  {why}")),
            );
        }
        let [refused, declared, skipped] = groups.map(|(_, counts)| counts.values().sum::<usize>());
        let (same, silent) = (self.same, self.count_silent());
        lines.push(format!(
            "transparency ({title}): {same} same, {declared} declared, {refused} refused, {silent} silent, {skipped} skipped"
        ));
        lines.join("\n")
    }
}
