//! `cargo bench-local tyk requests`: Tyk's CPU time per request for routes, compared with hand-written APIs. Needs no cluster.

mod gateway;
mod load;
pub(super) mod managed;
mod options;
mod places;
mod route_shapes;
mod tokens;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::Serialize;
use serde_json::json;

use self::gateway::Gateway;
use self::load::{Backend, Sample};
use self::options::ROWS;
use self::places::{Layout, Place};
use self::route_shapes::{Row, Setup};
use self::tokens::{Issuer, POLICY};
use crate::base::error::{Error, Result};
use crate::base::sh::say;
use crate::bench::folder;
use crate::install::operator;
use crate::install::tyk::Which;

/// The reloads of one measurement. Not each of them meets a garbage collection.
const RELOADS: u32 = 3;

/// The figures of one row for one number of routes.
#[derive(Debug, Serialize)]
struct Figures {
    row: &'static str,
    routes: usize,
    apis: usize,
    measured: Sample,
    baseline: Sample,
    /// The CPU seconds of a reload.
    reload: f64,
    baseline_reload: f64,
}

/// What a baseline depends on. Setups that agree in it share one gateway.
fn describe_baseline(setup: Setup) -> (bool, bool, Layout) {
    (setup.measures_setting(), setup.takes_tokens(), setup.layout())
}

/// Measures every row for each number of routes, and writes the results. Returns their folder.
///
/// # Errors
/// A program is missing, a route is refused, or a request fails; never for a figure.
pub(super) fn run(counts: &[usize]) -> Result<PathBuf> {
    load::require_wrk()?;
    let (program, templates) = Which::require()?;
    let seconds = options::read_seconds(2)?;
    let (operator, folder, backend) = (operator::binary()?, folder()?, Backend::start()?);
    let start = |name: &str, documents: &[_], variables: &_| {
        Gateway::start(&program, &templates, &folder.join(name), documents, variables)
    };
    let issuer = Issuer::start()?;
    let is_chosen = |row: &&Row| options::is_chosen(row.name);
    let setups = Setup::ALL
        .into_iter()
        .filter(|setup| setup.rows().iter().any(|row| is_chosen(&row)));
    let mut setups: Vec<Setup> = setups.collect();
    setups.sort_by_key(|setup| describe_baseline(*setup));
    if setups.is_empty() {
        return Err(Error::other(format!("{ROWS}: no row has that in its name")));
    }
    let mut all = Vec::new();
    for &routes in counts {
        for group in setups.chunk_by(|a, b| describe_baseline(*a) == describe_baseline(*b)) {
            let Some(first) = group.first() else { continue };
            let places = first.layout().list_places(routes);
            let tokens = first.takes_tokens().then_some(&issuer);
            // A gateway of its own, because every loaded API slows Tyk's search for the others.
            let unchanged = if first.measures_setting() {
                Setup::Managed.translate(&operator, &places, backend.port, &issuer)?
            } else {
                route_shapes::write_by_hand(&places, backend.port, tokens)
            };
            let by_hand = start("tyk-baseline", &unchanged, &BTreeMap::new())?;
            let baseline_reload = by_hand.measure_reloads(RELOADS)?;
            for setup in group {
                let documents = setup.translate(&operator, &places, backend.port, &issuer)?;
                let gateway = start("tyk-routes", &documents, &setup.list_variables(backend.port[1])?)?;
                let reload = gateway.measure_reloads(RELOADS)?;
                for row in setup.rows().iter().filter(is_chosen) {
                    say(format!("{routes} routes: {}", row.name));
                    let header = tokens.map_or(row.header, |issuer| issuer.header);
                    let row = Row { header, ..*row };
                    let (measured, baseline) =
                        measure_row([&gateway, &by_hand], &row, &places, seconds, &folder)?;
                    all.push(Figures {
                        row: row.name,
                        routes,
                        apis: documents.iter().filter(|one| one.get(POLICY).is_none()).count(),
                        measured,
                        baseline,
                        reload,
                        baseline_reload,
                    });
                }
            }
        }
        crate::bench::write_results(&folder, "requests", json!(all), &format_table(&all))?;
    }
    Ok(folder)
}

/// Returns the median seconds that a client waits for the reload of this many hand-written APIs. Tyk reloads at the ticks of a
/// second, so the `rounds` begin at different parts of one.
pub(super) fn time_reload_by_hand(routes: usize, rounds: u32) -> Result<f64> {
    let (program, templates) = Which::require()?;
    let documents = route_shapes::write_by_hand(&Layout::EqualHosts.list_places(routes), [80; 2], None);
    let folder = folder()?.join("tyk-baseline");
    let gateway = Gateway::start(&program, &templates, &folder, &documents, &BTreeMap::new())?;
    let mut times = Vec::new();
    for round in 0..rounds {
        std::thread::sleep(Duration::from_secs(1) * round / rounds);
        let begun = Instant::now();
        gateway.reload()?;
        times.push(begun.elapsed());
    }
    times.sort();
    Ok(times.get(times.len() / 2).map_or(0.0, Duration::as_secs_f64))
}

/// Alternates between the two gateways each second, so that a busy machine slows both alike.
fn measure_row(
    gateways: [&Gateway; 2],
    row: &Row,
    places: &[Place],
    seconds: u32,
    folder: &Path,
) -> Result<(Sample, Sample)> {
    let ([ours, by_hand], plain) = (gateways, &row.to_baseline());
    load::warm_up(ours, row, places)?;
    load::warm_up(by_hand, plain, places)?;
    let (mut measured, mut baseline) = (Sample::default(), Sample::default());
    for _ in 0..seconds {
        baseline.add_second(by_hand, plain, places, folder)?;
        measured.add_second(ours, row, places, folder)?;
    }
    Ok((measured, baseline))
}

fn format_table(all: &[Figures]) -> String {
    let mut table =
        "| routes | kind of route | APIs | CPU per request | × baseline | requests a second | × baseline | \
         CPU per reload | × baseline |\n|---|---|---|---|---|---|---|---|---|\n"
            .to_owned();
    for Figures {
        row,
        routes,
        apis,
        measured,
        baseline,
        reload,
        baseline_reload,
    } in all
    {
        let (cpu, rate) = (measured.cpu_micros_per_request(), measured.rate());
        let (cpu_ratio, rate_ratio) = (cpu / baseline.cpu_micros_per_request(), rate / baseline.rate());
        table.push_str(&format!(
            "| {routes} | {row} | {apis} | {cpu:.0} µs | {cpu_ratio:.2} | {rate:.0} | {rate_ratio:.2} | {reload:.2} s | {:.2} |\n",
            reload / baseline_reload
        ));
    }
    table
}
