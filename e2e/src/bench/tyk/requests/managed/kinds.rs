//! `cargo bench-local tyk kinds`: what each kind of route costs Tyk, compared with a plain route.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde::Serialize;
use serde_json::json;

use super::catalogue::RouteKind;
use super::client::Tally;
use super::laboratory::{Footprint, Laboratory, Subject, divide_among, require_success};
use crate::base::error::{Error, Result};
use crate::base::sh::say;
use crate::bench::tyk::requests::gateway::Peak;
use crate::bench::tyk::requests::options::{ROWS, is_chosen, read_seconds};
use crate::bench::write_results;

const PLAIN: &str = "plain";
/// The gateways that start at once. Only one of them works while it is measured.
const BATCH: usize = 4;

/// The figures of one gateway.
#[derive(Debug, Serialize)]
struct Figures {
    routes: usize,
    #[serde(flatten)]
    footprint: Footprint,
    #[serde(flatten)]
    peak: Peak,
    /// With the connections and caches of the requests.
    heap_after_traffic_mib: f64,
    request_cpu_micros: f64,
    requests_during_reloads: usize,
    failed_during_reloads: usize,
    first_failure: Option<String>,
}

/// The costs of one route beyond those of an empty gateway, or their ratios to those of a plain route.
#[derive(Debug, Serialize)]
struct Costs {
    apis: f64,
    bytes: f64,
    heap_mib: f64,
    peak_mib: f64,
    reload_cpu_seconds: f64,
    request_cpu_micros: f64,
}

impl Costs {
    fn of(figures: &Figures, empty: &Figures) -> Self {
        let share = |read: fn(&Figures) -> f64| divide_among(figures.routes, read(figures), read(empty));
        Self {
            apis: share(|one| one.footprint.inventory.apis as f64),
            bytes: share(|one| one.footprint.inventory.bytes as f64),
            heap_mib: share(|one| one.footprint.heap_mib),
            peak_mib: share(|one| one.peak.peak_without_files_mib),
            reload_cpu_seconds: share(|one| one.footprint.reload_cpu_seconds),
            request_cpu_micros: figures.request_cpu_micros,
        }
    }

    fn compare_with(&self, plain: &Self) -> Self {
        Self {
            apis: self.apis / plain.apis,
            bytes: self.bytes / plain.bytes,
            heap_mib: self.heap_mib / plain.heap_mib,
            peak_mib: self.peak_mib / plain.peak_mib,
            reload_cpu_seconds: self.reload_cpu_seconds / plain.reload_cpu_seconds,
            request_cpu_micros: self.request_cpu_micros / plain.request_cpu_micros,
        }
    }
}

#[derive(Debug, Serialize)]
struct Row {
    row: String,
    stories: Vec<String>,
    #[serde(flatten)]
    figures: Figures,
    further_heap_mib: f64,
    per_route: Costs,
    ratio_to_plain: Costs,
}

/// Measures the chosen kinds for each number of routes, and writes the results. Returns their folder.
///
/// # Errors
/// A program is missing, or a kind gives a wrong answer outside of a reload; never for a figure.
pub(in crate::bench::tyk) fn run(sizes: &[usize]) -> Result<PathBuf> {
    let (lab, seconds) = (Laboratory::open()?, read_seconds(1)?);
    let plain = lab.catalogue.find(PLAIN)?;
    if !lab.catalogue.0.iter().any(|kind| is_chosen(&kind.name)) {
        return Err(Error::other(format!("{ROWS}: no kind has that in its name")));
    }
    let others = lab.catalogue.0.iter();
    let others: Vec<&RouteKind> = others
        .filter(|kind| kind.name != PLAIN && is_chosen(&kind.name))
        .collect();
    // Each ratio depends on these two gateways, so they get more time.
    let empty = measure(
        &lab,
        plain,
        &lab.start("tyk-empty", plain, Vec::new())?,
        3 * seconds,
    )?;
    let (mut rows, mut faults) = (Vec::new(), Vec::new());
    for &size in sizes {
        let subject = lab.start("tyk-plain", plain, plain.build_hosts(size)?)?;
        let figures = measure(&lab, plain, &subject, 3 * seconds)?;
        drop(subject);
        let of_plain = Costs::of(&figures, &empty);
        rows.push(build_row(plain, figures, &empty, &of_plain));
        for batch in others.chunks(BATCH) {
            for (kind, subject) in batch.iter().zip(start_batch(&lab, batch, size)) {
                say(format!("{} routes: {}", kind.count_routes(size), kind.name));
                match subject.and_then(|subject| measure(&lab, kind, &subject, seconds)) {
                    Ok(figures) => rows.push(build_row(kind, figures, &empty, &of_plain)),
                    // The other rows take minutes, and must not be lost.
                    Err(error) => faults.push(format!("{}: {error}", kind.name)),
                }
            }
        }
        let figures = json!({"empty": empty, "rows": rows});
        write_results(&lab.folder, "kinds", figures, &format_table(&empty, &rows))?;
    }
    if faults.is_empty() {
        Ok(lab.folder)
    } else {
        Err(Error::other(faults.join("\n")))
    }
}

fn start_batch(lab: &Laboratory, kinds: &[&RouteKind], size: usize) -> Vec<Result<Subject>> {
    std::thread::scope(|scope| {
        let threads = kinds.iter().enumerate().map(|(slot, kind)| {
            scope.spawn(move || {
                let hosts = kind.build_hosts(kind.count_routes(size))?;
                lab.start(&format!("tyk-kind-{slot}"), kind, hosts)
            })
        });
        let joined = Vec::from_iter(threads).into_iter().map(|thread| thread.join());
        joined
            .map(|outcome| outcome.unwrap_or_else(|_| Err(Error::other("the start panicked"))))
            .collect()
    })
}

/// Reloads `seconds` times, sends requests for as many seconds, and then does both at once.
fn measure(lab: &Laboratory, kind: &RouteKind, subject: &Subject, seconds: u32) -> Result<Figures> {
    let Subject {
        gateway,
        client,
        probes,
        ..
    } = subject;
    let footprint = subject.measure_footprint(seconds)?;
    let copies = lab.backend.count_requests(1);
    lab.warm_up(client, probes)?;
    let (before, end) = (
        gateway.read_cpu()?,
        Instant::now() + Duration::from_secs(seconds.into()),
    );
    let calm = lab
        .runtime
        .block_on(client.send_while(probes, |_| Instant::now() < end));
    let cpu = gateway.read_cpu()?.saturating_sub(before);
    require_success(&calm)?;
    let disturbed = reload_under_traffic(lab, subject, seconds)?;
    if kind.is_mirrored && lab.backend.count_requests(1) == copies {
        return Err(Error::other("the mirror got no copy"));
    }
    Ok(Figures {
        routes: probes.len(),
        footprint,
        peak: gateway.process.read_peak()?,
        heap_after_traffic_mib: gateway.read_heap()?,
        request_cpu_micros: cpu.as_secs_f64() * 1e6 / calm.requests as f64,
        requests_during_reloads: disturbed.requests,
        failed_during_reloads: disturbed.failures.len(),
        first_failure: disturbed.failures.into_iter().next(),
    })
}

fn reload_under_traffic(lab: &Laboratory, subject: &Subject, reloads: u32) -> Result<Tally> {
    std::thread::scope(|scope| {
        let reloading = scope.spawn(|| (0..reloads).try_for_each(|_| subject.gateway.reload()));
        let traffic = subject
            .client
            .send_while(&subject.probes, |_| !reloading.is_finished());
        let tally = lab.runtime.block_on(traffic);
        let reloaded = reloading
            .join()
            .map_err(|_| Error::other("the reload panicked"))?;
        reloaded.map(|()| tally)
    })
}

fn build_row(kind: &RouteKind, figures: Figures, empty: &Figures, plain: &Costs) -> Row {
    let per_route = Costs::of(&figures, empty);
    Row {
        row: kind.name.clone(),
        stories: kind.stories.clone(),
        further_heap_mib: figures.footprint.heap_mib - empty.footprint.heap_mib,
        figures,
        ratio_to_plain: per_route.compare_with(plain),
        per_route,
    }
}

fn format_table(empty: &Figures, rows: &[Row]) -> String {
    let mut table = format!(
        "An empty gateway: a heap of {:.1} MiB, a peak of {:.0} MiB ({:.0} MiB without files), a reload of {:.2} s.\n\n\
         | routes | kind of route | APIs | engines | documents | × plain | further heap | × plain | peak memory | × plain | \
         CPU per reload | × plain | CPU per request | × plain | failed during reloads |\n|--:|---|{}\n",
        empty.footprint.heap_mib,
        empty.peak.peak_resident_mib,
        empty.peak.peak_without_files_mib,
        empty.footprint.reload_cpu_seconds,
        "--:|".repeat(13),
    );
    for row in rows {
        let (figures, ratio) = (&row.figures, &row.ratio_to_plain);
        let inventory = &figures.footprint.inventory;
        let cells = [
            format!("{} | {}", figures.routes, row.row),
            format!("{} | {}", inventory.apis, inventory.script_engines),
            format!("{} kB | {:.1}", inventory.bytes / 1_000, ratio.bytes),
            format!("{:.1} MiB | {:.1}", row.further_heap_mib, ratio.heap_mib),
            format!(
                "{:.0} MiB | {:.1}",
                figures.peak.peak_resident_mib, ratio.peak_mib
            ),
            format!(
                "{:.2} s | {:.1}",
                figures.footprint.reload_cpu_seconds, ratio.reload_cpu_seconds
            ),
            format!(
                "{:.0} µs | {:.1}",
                figures.request_cpu_micros, ratio.request_cpu_micros
            ),
            format!(
                "{} of {}",
                figures.failed_during_reloads, figures.requests_during_reloads
            ),
        ];
        table.push_str(&format!("| {} |\n", cells.join(" | ")));
    }
    table
}
