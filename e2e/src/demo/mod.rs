//! The demos, and the steps and output that they share.

pub mod local;
mod site;
pub mod tyk;
pub mod website;

use std::io::Write as _;
use std::time::{Duration, Instant};

use crate::backend::engine::Engine;
use crate::backend::external;
use crate::base::error::{Error, Result};
use crate::base::sh;
use crate::cluster::Cluster;
use crate::install::operator::Operator;
use crate::tools::{Part, Tools};

/// Name of the demo's node.
pub const NODE: &str = "routewright-demo";

pub(crate) const STEPS: usize = 9;

/// Which half of the product a demo shows.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Chapter {
    /// A website in a Garage bucket is made reachable.
    Website,
    /// Gateway API on Tyk.
    Tyk,
}

/// One line for the reader. On standard output, so that it can be told from the messages of builds.
pub fn tell(line: impl AsRef<str>) {
    // A closed pipe is the reader's decision.
    let _ = writeln!(std::io::stdout(), "{}", line.as_ref());
}

/// Begins a step. Each demo has the same number of them.
pub(crate) fn step(number: usize, title: &str, why: &str) {
    tell(format!("\n[{number}/{STEPS}] {title}"));
    note(why);
}

/// Lines below a step.
pub(crate) fn note(text: impl AsRef<str>) {
    for line in text.as_ref().trim_end().lines() {
        tell(format!("      {line}"));
    }
}

/// Builds the operator, and the missing programs among `parts` and those of the cluster.
pub(crate) fn programs(parts: &[Part]) -> Result<()> {
    let (begun, tools) = (Instant::now(), Tools::open()?);
    let mut missing = Vec::new();
    // An external cluster needs only kubectl.
    let cluster: &[Part] = if external::is_selected() {
        &[Part::Kubectl]
    } else {
        Engine::choose()?.parts()
    };
    for part in cluster.iter().chain(parts).copied() {
        if !tools.present(part)? {
            missing.push(part);
        }
    }
    if missing.is_empty() {
        note(format!("all in {}", tools.root().display()));
    } else {
        let minutes: u32 = missing.iter().map(|p| p.minutes()).sum();
        let names: Vec<&str> = missing.iter().map(|p| p.name()).collect();
        note(format!(
            "missing: {}; at most {minutes} minutes on two cores, this once",
            names.join(", ")
        ));
    }
    for part in missing {
        tools.part(part)?;
    }
    build_operator()?;
    note(format!("ready after {}", seconds(begun)));
    Ok(())
}

/// Builds what [`crate::install::operator::binary`] will look for, with Cargo's progress in sight.
pub(crate) fn build_operator() -> Result<()> {
    let var = |name| std::env::var(name).ok().filter(|v: &String| !v.is_empty());
    if var("ROUTEWRIGHT_BINARY").is_some() {
        return Ok(());
    }
    let mut c = crate::tools::programs::prepare_build("routewright", "routewright");
    let status = c.status();
    match status {
        Ok(status) if status.success() => Ok(()),
        _ => Err(Error::other(format!(
            "`{}` failed; its message is above",
            sh::shown(&c)
        ))),
    }
}

/// Says that the cluster starts. Both demos have it as their second step of nine.
pub fn announce_cluster() {
    let which = match external::is_selected() {
        true => "The cluster that E2E_KUBECONFIG selects.",
        false => "kind, on this machine's Docker or else on an engine in Linux namespaces of its own.",
    };
    step(2, "A Kubernetes cluster", which);
}

/// Ends the demo's operator, unless the user keeps it or the harness's node takes it along.
pub(crate) fn release_operator(cluster: &Cluster, operator: Operator, keep: bool) {
    if keep || cluster.kind().is_ok() {
        std::mem::forget(operator);
    }
}

/// Time since then, as people say it.
pub fn seconds(since: Instant) -> String {
    let took: Duration = since.elapsed();
    match took.as_secs() {
        0..10 => format!("{:.1} s", took.as_secs_f32()),
        s @ 10..120 => format!("{s} s"),
        s => format!("{} min {} s", s / 60, s % 60),
    }
}
