//! `cargo bench-local tyk requests`: Tyk's CPU time per request for routes, compared with hand-written APIs. Needs no cluster.

mod gateway;
mod load;
mod route_shapes;
mod tokens;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde_json::json;

use self::gateway::Gateway;
use self::load::{Backend, Sample};
use self::route_shapes::{Row, Setup};
use self::tokens::{Issuer, POLICY};
use crate::base::env::read_variable;
use crate::base::error::{Error, Result};
use crate::base::sh::{self, say};
use crate::bench::folder;
use crate::install::operator;
use crate::install::tyk::Which;

/// Seconds of load for each row, and again for its baseline.
const SECONDS: &str = "BENCH_SECONDS";
/// A part of the names of the rows to measure.
const ROWS: &str = "BENCH_ROWS";

/// The figures of one row for one number of routes.
#[derive(Debug, Serialize)]
struct Figures {
    row: &'static str,
    routes: usize,
    apis: usize,
    measured: Sample,
    baseline: Sample,
}

/// Measures every row for each number of routes, and writes the results. Returns their folder.
///
/// # Errors
/// A program is missing, a route is refused, or a request fails; never for a figure.
pub(super) fn run(counts: &[usize]) -> Result<PathBuf> {
    if sh::which("wrk").is_none() {
        return Err(Error::Missing(
            "wrk in PATH, as the load generator (Debian: apt-get install wrk)".to_owned(),
        ));
    }
    let (program, templates) = Which::require()?;
    let seconds = match std::env::var(SECONDS).map(|text| text.parse()) {
        Err(_) => 2,
        Ok(Ok(seconds @ 1..)) => seconds,
        Ok(_) => return Err(Error::other(format!("{SECONDS} must be a whole number above 0"))),
    };
    let (operator, folder, backend) = (operator::binary()?, folder()?, Backend::start()?);
    let start = |name: &str, documents: &[_], variables: &_| {
        Gateway::start(&program, &templates, &folder.join(name), documents, variables)
    };
    let (issuer, part) = (Issuer::start()?, read_variable(ROWS).unwrap_or_default());
    let is_chosen = |row: &&Row| row.name.contains(&part);
    let setups = Setup::ALL
        .into_iter()
        .filter(|setup| setup.rows().iter().any(|row| is_chosen(&row)));
    let setups: Vec<Setup> = setups.collect();
    if setups.is_empty() {
        return Err(Error::other(format!("{ROWS}: no row has {part:?} in its name")));
    }
    let mut all = Vec::new();
    for &routes in counts {
        for setup in &setups {
            let tokens = setup.takes_tokens().then_some(&issuer);
            // A gateway of its own, because every loaded API slows Tyk's search for the others.
            let unchanged = if setup.measures_setting() {
                Setup::Managed.translate(&operator, routes, backend.port, &issuer)?
            } else {
                route_shapes::write_by_hand(routes, backend.port, tokens)
            };
            let baseline = start("tyk-baseline", &unchanged, &BTreeMap::new())?;
            let documents = setup.translate(&operator, routes, backend.port, &issuer)?;
            let gateway = start("tyk-routes", &documents, &setup.list_variables(backend.port[1])?)?;
            for row in setup.rows().iter().filter(is_chosen) {
                say(format!("{routes} routes: {}", row.name));
                let header = tokens.map_or(row.header, |issuer| issuer.header);
                let (measured, baseline) = measure_row(
                    [&gateway, &baseline],
                    &Row { header, ..*row },
                    routes,
                    seconds,
                    &folder,
                )?;
                all.push(Figures {
                    row: row.name,
                    routes,
                    apis: documents.iter().filter(|one| one.get(POLICY).is_none()).count(),
                    measured,
                    baseline,
                });
            }
        }
        crate::bench::write_results(&folder, "requests", json!(all), &format_table(&all))?;
    }
    Ok(folder)
}

/// Alternates between the two gateways each second, so that a busy machine slows both alike.
fn measure_row(
    gateways: [&Gateway; 2],
    row: &Row,
    routes: usize,
    seconds: u32,
    folder: &Path,
) -> Result<(Sample, Sample)> {
    let ([ours, by_hand], plain) = (gateways, &row.to_baseline());
    load::warm_up(ours, row, routes)?;
    load::warm_up(by_hand, plain, routes)?;
    let (mut measured, mut baseline) = (Sample::default(), Sample::default());
    for _ in 0..seconds {
        baseline.add_second(by_hand, plain, routes, folder)?;
        measured.add_second(ours, row, routes, folder)?;
    }
    Ok((measured, baseline))
}

fn format_table(all: &[Figures]) -> String {
    let mut table =
        "| routes | kind of route | APIs | CPU per request | × baseline | requests a second | × baseline |\n\
                     |---|---|---|---|---|---|---|\n"
            .to_owned();
    for Figures {
        row,
        routes,
        apis,
        measured,
        baseline,
    } in all
    {
        let (cpu, rate) = (measured.cpu_micros_per_request(), measured.rate());
        let (cpu_ratio, rate_ratio) = (cpu / baseline.cpu_micros_per_request(), rate / baseline.rate());
        table.push_str(&format!(
            "| {routes} | {row} | {apis} | {cpu:.0} µs | {cpu_ratio:.2} | {rate:.0} | {rate_ratio:.2} |\n"
        ));
    }
    table
}
