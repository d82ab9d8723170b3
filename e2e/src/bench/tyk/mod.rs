//! `cargo bench-local tyk`: chooses and runs the benchmarks of Gateway API on Tyk. Figures are written down and never asserted.

mod changes;
mod fleet;
mod installation;
mod measure;
mod objects;
mod peer;
mod raw;
mod requests;
mod tables;

use std::path::PathBuf;

use serde_json::json;

use super::{folder, write_results};
use crate::base::error::{Error, Result};
use crate::base::sh::say;
use crate::cluster::Cluster;
use crate::install::tyk::Which;

/// One benchmark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Benchmark {
    /// 1 000 routes at once, compared with Envoy Gateway.
    Race,
    /// 5 000 routes with one edit a second.
    Edits,
    /// 1 000, 5 000 and 20 000 routes, with and without extensions.
    Growth,
    /// 1, 100 and 1 000 routes until a real gateway serves them.
    Served,
    /// A new route and an edited one in a real gateway with 1 and 3 000 routes.
    Changes,
    /// The cost of a request in a real gateway, with 10 and 1 000 routes.
    Requests,
    /// The costs of each kind of route in a real gateway, with 30 and 300 routes.
    Kinds,
    /// 100 and 1 000 hosts with an HTTPS route and a redirect in a real gateway, compared with Traefik.
    Sites,
    /// The memory for 5 000 routes on one and on five Pods.
    Replicas,
    /// The time to fill a new Pod with 1 000 routes.
    Fill,
}

/// The benchmarks that the command line asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selection {
    has_peer: bool,
    benchmarks: Vec<Benchmark>,
    /// Numbers of routes; empty for the usual ones. `race`, `edits`, `replicas` and `fill` take the first.
    counts: Vec<usize>,
}

impl Selection {
    /// Reads the words after `bench`; `None` unless the first is `tyk` or `tyk-alone`.
    ///
    /// # Errors
    /// When a later word is neither a part nor a number of routes.
    pub fn parse(words: &[String]) -> Result<Option<Self>> {
        let is_tyk = |(first, _): &(&String, _)| *first == "tyk" || *first == "tyk-alone";
        let Some((first, rest)) = words.split_first().filter(is_tyk) else {
            return Ok(None);
        };
        let (mut benchmarks, mut counts) = (Vec::new(), Vec::new());
        for word in rest {
            match (word.as_str(), word.parse()) {
                ("race", _) => benchmarks.push(Benchmark::Race),
                ("edits", _) => benchmarks.push(Benchmark::Edits),
                ("growth", _) => benchmarks.push(Benchmark::Growth),
                ("served", _) => benchmarks.push(Benchmark::Served),
                ("changes", _) => benchmarks.push(Benchmark::Changes),
                ("requests", _) => benchmarks.push(Benchmark::Requests),
                ("kinds", _) => benchmarks.push(Benchmark::Kinds),
                ("sites", _) => benchmarks.push(Benchmark::Sites),
                ("replicas", _) => benchmarks.push(Benchmark::Replicas),
                ("fill", _) => benchmarks.push(Benchmark::Fill),
                (_, Ok(count @ 1..)) => counts.push(count),
                _ => {
                    let message = format!(
                        "{word:?}: write race, edits, growth, served, changes, requests, kinds, sites, replicas, fill or a number of routes"
                    );
                    return Err(Error::other(message));
                }
            }
        }
        if benchmarks.is_empty() {
            benchmarks = vec![Benchmark::Race, Benchmark::Edits];
        }
        Ok(Some(Self {
            has_peer: first == "tyk",
            benchmarks,
            counts,
        }))
    }

    /// Whether a figure depends on the operator's build. The other benchmarks only ask it for documents.
    pub fn measures_operator(&self) -> bool {
        let is_of_tyk =
            |one: &Benchmark| matches!(one, Benchmark::Requests | Benchmark::Kinds | Benchmark::Sites);
        !self.benchmarks.iter().all(is_of_tyk)
    }

    fn counts_or<'a>(&'a self, usual: &'a [usize]) -> &'a [usize] {
        if self.counts.is_empty() {
            usual
        } else {
            &self.counts
        }
    }

    fn count_or(&self, usual: usize) -> usize {
        self.counts.first().copied().unwrap_or(usual)
    }
}

/// Runs the selected benchmarks that need no cluster. Returns the folder of the results if no other one is selected.
///
/// # Errors
/// When something does not run; never for a figure.
pub fn run_without_cluster(selection: &Selection) -> Result<Option<PathBuf>> {
    let mut folder = None;
    for benchmark in &selection.benchmarks {
        folder = Some(match benchmark {
            Benchmark::Requests => requests::run(selection.counts_or(&[10, 1_000]))?,
            Benchmark::Kinds => requests::managed::kinds::run(selection.counts_or(&[30, 300]))?,
            Benchmark::Sites => requests::managed::sites::run(selection.counts_or(&[100, 1_000]))?,
            _ => continue,
        });
    }
    Ok(folder.filter(|_| !selection.measures_operator()))
}

/// Runs the other selected benchmarks and writes the results of each; returns their folder.
///
/// # Errors
/// When something does not run; never for a figure.
pub async fn run(cluster: &'static Cluster, selection: &Selection) -> Result<PathBuf> {
    let (folder, wants) = (folder()?, |benchmark| selection.benchmarks.contains(&benchmark));
    let missing = || {
        Error::Missing(
            "TYK_GATEWAY_BIN and TYK_GATEWAY_TEMPLATES, for the parts `served` and `changes`".to_owned(),
        )
    };
    let real = match wants(Benchmark::Served) || wants(Benchmark::Changes) {
        true => Some(Which::given()?.ok_or_else(missing)?),
        false => None,
    };
    cluster.gateway_crds("standard").await?;
    cluster.product_crds().await?;
    let count = selection.count_or(1_000);
    let mut race = None;
    if wants(Benchmark::Race) {
        say(format!("{count} routes: Routewright"));
        race = Some(measure::measure_race(cluster, count).await?);
    }
    if wants(Benchmark::Edits) {
        say("one edit a second");
        let edits = measure::measure_edits(cluster, selection.count_or(5_000)).await?;
        write_results(&folder, "edits", json!(edits), &tables::format_edits(&edits))?;
    }
    if wants(Benchmark::Growth) {
        let mut all = Vec::new();
        for &count in selection.counts_or(&[1_000, 5_000, 20_000]) {
            for has_extensions in [false, true] {
                all.push(measure::measure_growth(cluster, count, has_extensions).await?);
                // A row takes minutes, so a failure must not lose the earlier rows.
                write_results(&folder, "growth", json!(all), &tables::format_growth(&all))?;
            }
        }
    }
    if wants(Benchmark::Replicas) {
        let one = fleet::measure_peaks(cluster, selection.count_or(5_000), 1).await?;
        let five = fleet::measure_peaks(cluster, one.routes, 5).await?;
        write_results(
            &folder,
            "replicas",
            json!([one, five]),
            &tables::format_peaks(one, five),
        )?;
    }
    if wants(Benchmark::Fill) {
        let fill = fleet::measure_fill(cluster, Which::given()?.unwrap_or(Which::Double), count).await?;
        write_results(&folder, "fill", json!(fill), &tables::format_fill(&fill))?;
    }
    if let Some(which) = real.clone().filter(|_| wants(Benchmark::Served)) {
        let all = measure::measure_served(cluster, which, selection.counts_or(&[1, 100, 1_000])).await?;
        write_results(&folder, "served", json!(all), &tables::format_served(&all))?;
    }
    if let Some(ours) = race {
        // The peer comes last, because it keeps running.
        let theirs = match selection.has_peer {
            true => Some(peer::measure_envoy_gateway(cluster, count).await?),
            false => None,
        };
        let figures = json!({"routewright": ours, "envoy_gateway": theirs});
        write_results(
            &folder,
            "race",
            figures,
            &tables::format_race(&ours, theirs.as_ref()),
        )?;
    }
    // Last of all, because its routes stay.
    if let Some(which) = real.filter(|_| wants(Benchmark::Changes)) {
        let all = changes::measure_changes(cluster, which, selection.counts_or(&[1, 3_000])).await?;
        write_results(&folder, "changes", json!(all), &tables::format_changes(&all))?;
    }
    Ok(folder)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_choose_the_peer_the_parts_and_the_sizes() {
        let parse = |text: &str| Selection::parse(&text.split(' ').map(str::to_owned).collect::<Vec<_>>());
        let usual = parse("tyk").unwrap().unwrap();
        assert!(usual.has_peer && usual.benchmarks == [Benchmark::Race, Benchmark::Edits]);
        let chosen = parse("tyk-alone growth 10 20").unwrap().unwrap();
        assert!(!chosen.has_peer && chosen.benchmarks == [Benchmark::Growth]);
        assert_eq!(
            (chosen.counts_or(&[1]), usual.counts_or(&[1])),
            (&[10, 20][..], &[1][..])
        );
        assert_eq!(parse("1000").unwrap(), None);
        assert!(parse("tyk fast").is_err() && parse("tyk 0").is_err());
    }
}
