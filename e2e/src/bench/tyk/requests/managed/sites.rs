//! `cargo bench-local tyk sites`: hosts with an HTTPS route and a redirect each, some with a JWT filter or a mirror. Traefik serves
//! the same routes for comparison.

use std::path::PathBuf;

use serde::Serialize;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::catalogue::{Host, list_hostnames};
use super::certificates::WILDCARDS;
use super::client::{Client, Fault, Probe};
use super::laboratory::{Footprint, Laboratory, Subject, divide_among};
use super::traefik::Traefik;
use crate::base::error::{Error, Result};
use crate::base::sh::say;
use crate::bench::tyk::requests::gateway::{Peak, Running};
use crate::bench::tyk::requests::load::{Load, Sample, require_wrk};
use crate::bench::tyk::requests::options::read_seconds;
use crate::bench::write_results;

const REDIRECT: &str = "redirect to HTTPS";
/// Handshakes are also measured among this many hosts.
const FEW_HOSTS: usize = 30;
/// The reloads of a measurement, and the runs of `wrk`.
const ROUNDS: u32 = 3;
/// The most hosts of one certificate that get a handshake after a reload. Tyk forgets a handshake after a minute.
const SAMPLED_HOSTS: usize = 60;

/// 20 of 500 hosts, as in the scenario `tyk_many_sites`.
fn has_filter(number: usize) -> bool {
    number % 25 == 1
}

/// 5 of 500 hosts.
fn is_mirrored(number: usize) -> bool {
    number % 100 == 3
}

/// Tyk's CPU time for a full handshake with the hosts of one certificate.
#[derive(Debug, Serialize)]
struct Handshakes {
    hosts: usize,
    key: &'static str,
    first_cpu_micros: f64,
    later_cpu_micros: f64,
}

/// The load on one listener of one proxy.
#[derive(Debug, Serialize)]
struct Traffic {
    proxy: &'static str,
    routes: &'static str,
    sample: Sample,
}

#[derive(Debug, Serialize)]
struct Figures {
    hosts: usize,
    mix: Footprint,
    peak: Peak,
    peak_of_traefik: Peak,
    /// Gateways with nothing but one such route for each host.
    plain_routes: Footprint,
    redirects: Footprint,
    traffic: Vec<Traffic>,
}

/// Measures the mix for each number of hosts, and writes the results. Returns their folder.
///
/// # Errors
/// A program is missing, or a request fails; never for a figure.
pub(in crate::bench::tyk) fn run(sizes: &[usize]) -> Result<PathBuf> {
    require_wrk()?;
    let (lab, seconds) = (Laboratory::open()?, read_seconds(2)?);
    let empty = measure_alone(&lab, "plain", 0)?;
    let (mut all, mut handshakes) = (Vec::new(), Vec::new());
    if !sizes.contains(&FEW_HOSTS) {
        handshakes = measure_handshakes(&lab, &start_mix(&lab, FEW_HOSTS)?, FEW_HOSTS)?;
    }
    for &hosts in sizes {
        say(format!("{hosts} hosts"));
        let plain_routes = measure_alone(&lab, "plain", hosts)?;
        let redirects = measure_alone(&lab, REDIRECT, hosts)?;
        let subject = start_mix(&lab, hosts)?;
        let mix = subject.measure_footprint(ROUNDS)?;
        handshakes.extend(measure_handshakes(&lab, &subject, hosts)?);
        let first = subject.probes.first().ok_or_else(|| Error::other("no host"))?;
        let traefik = Traefik::start(&lab, &list_hostnames(hosts), is_mirrored, first)?;
        let traffic = measure_traffic(&lab, &subject, &traefik, seconds)?;
        // The peak then includes a reload beside the connections and caches of the traffic.
        subject.gateway.reload()?;
        all.push(Figures {
            hosts,
            mix,
            peak: subject.gateway.process.read_peak()?,
            peak_of_traefik: traefik.process.read_peak()?,
            plain_routes,
            redirects,
            traffic,
        });
        let tables = [
            format_costs(&empty, &all),
            format_handshakes(&handshakes),
            format_traffic(&all),
        ];
        let figures = json!({"empty": empty, "sizes": all, "handshakes": handshakes});
        write_results(&lab.folder, "sites", figures, &tables.join("\n"))?;
    }
    Ok(lab.folder)
}

fn measure_alone(lab: &Laboratory, kind: &str, hosts: usize) -> Result<Footprint> {
    let kind = lab.catalogue.find(kind)?;
    let subject = lab.start("tyk-sites", kind, kind.build_hosts(hosts)?)?;
    let footprint = subject.measure_footprint(ROUNDS)?;
    lab.warm_up(&subject.client, &subject.probes)?;
    Ok(footprint)
}

/// The probes of the HTTPS routes come first, and those of the redirects follow.
fn start_mix(lab: &Laboratory, count: usize) -> Result<Subject> {
    let (hostnames, redirect) = (list_hostnames(count), lab.catalogue.find(REDIRECT)?);
    let mut hosts: Vec<Host> = Vec::new();
    for (n, hostname) in hostnames.iter().enumerate() {
        let name = match n {
            _ if has_filter(n) => "JWT filter",
            _ if is_mirrored(n) => "mirror",
            _ => "plain",
        };
        let mut kind = lab.catalogue.find(name)?.clone();
        kind.is_secure = true;
        hosts.push(kind.build_host(n, hostname)?);
    }
    for (n, hostname) in hostnames.iter().enumerate() {
        hosts.push(redirect.build_host(count + n, hostname)?);
    }
    lab.start("tyk-sites", redirect, hosts)
}

fn measure_handshakes(lab: &Laboratory, subject: &Subject, hosts: usize) -> Result<Vec<Handshakes>> {
    let (hostnames, mut all) = (list_hostnames(hosts), Vec::new());
    for wildcard in &WILDCARDS {
        let names = hostnames.iter().filter(|name| name.ends_with(wildcard.domain));
        let step = hosts.div_ceil(WILDCARDS.len() * SAMPLED_HOSTS);
        let figures = Handshakes {
            hosts,
            key: wildcard.secret,
            first_cpu_micros: 0.0,
            later_cpu_micros: 0.0,
        };
        all.push((Vec::from_iter(names.step_by(step)), figures));
    }
    for _ in 0..ROUNDS {
        subject.gateway.reload()?;
        // The garbage of the reload is no cost of a handshake.
        subject.gateway.collect_garbage()?;
        for (names, figures) in &mut all {
            figures.first_cpu_micros += time_handshakes(lab, subject, names)? / f64::from(ROUNDS);
            figures.later_cpu_micros += time_handshakes(lab, subject, names)? / f64::from(ROUNDS);
        }
    }
    Ok(all.into_iter().map(|(_, figures)| figures).collect())
}

/// Returns Tyk's CPU time for one handshake, in microseconds.
fn time_handshakes(lab: &Laboratory, subject: &Subject, names: &[&String]) -> Result<f64> {
    let before = subject.gateway.read_cpu()?;
    for name in names {
        let outcome = lab.runtime.block_on(connect_and_close(&subject.client, name));
        outcome.map_err(|e| Error::other(format!("a handshake with {name}: {e}")))?;
    }
    let cpu = subject.gateway.read_cpu()?.saturating_sub(before);
    Ok(cpu.as_secs_f64() * 1e6 / names.len() as f64)
}

/// Returns when the server has finished its part too.
async fn connect_and_close(client: &Client, host: &str) -> Result<(), Fault> {
    let mut stream = client.shake_hands(host).await?;
    stream.shutdown().await?;
    stream.read_to_end(&mut Vec::new()).await?;
    Ok(())
}

/// Alternates between the proxies, so that a busy machine slows both alike.
fn measure_traffic(lab: &Laboratory, tyk: &Subject, traefik: &Traefik, seconds: u32) -> Result<Vec<Traffic>> {
    let (sites, redirects) = tyk.probes.split_at(tyk.probes.len() / 2);
    lab.warm_up(&tyk.client, sites)?;
    // Traefik checks no JWT, so neither proxy gets load on those routes.
    let open = sites.iter().enumerate().filter(|(n, _)| !has_filter(*n));
    let open: Vec<Probe> = open.map(|(_, probe)| probe.clone()).collect();
    let proxies: [(&str, &Client, &Running); 2] = [
        ("Tyk", &tyk.client, &tyk.gateway.process),
        ("Traefik", &traefik.client, &traefik.process),
    ];
    let mut all = Vec::new();
    for (routes, probes) in [("HTTPS routes", open.as_slice()), ("redirects", redirects)] {
        let mut pair = proxies.map(|(proxy, ..)| Traffic {
            proxy,
            routes,
            sample: Sample::default(),
        });
        proxies
            .iter()
            .try_for_each(|(_, client, _)| lab.warm_up(client, probes))?;
        for _ in 0..ROUNDS {
            for (traffic, (_, client, process)) in pair.iter_mut().zip(proxies) {
                let load = describe_load(client, probes, seconds);
                traffic.sample.add_run(process, &load, &lab.folder)?;
            }
        }
        all.extend(pair);
    }
    Ok(all)
}

fn describe_load(client: &Client, probes: &[Probe], seconds: u32) -> Load {
    let url = if probes.iter().any(|probe| probe.is_secure) {
        format!("https://{}", client.https)
    } else {
        format!("http://{}", client.http)
    };
    let targets = probes
        .iter()
        .map(|probe| format!("{} {}", probe.path, probe.host));
    Load {
        url,
        header: "Accept: */*".to_owned(),
        targets: targets.collect(),
        seconds,
    }
}

fn format_costs(empty: &Footprint, all: &[Figures]) -> String {
    let mut table = "| hosts | APIs | engines | heap | peak memory | without files | Traefik's, without files | CPU per reload | \
         heap of a redirect | × plain | its reload | × plain |\n|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|\n"
        .to_owned();
    for one in all {
        let both = [&one.redirects, &one.plain_routes];
        let [heap, plain_heap] = both.map(|own| divide_among(one.hosts, own.heap_mib, empty.heap_mib));
        let [reload, plain_reload] =
            both.map(|own| divide_among(one.hosts, own.reload_cpu_seconds, empty.reload_cpu_seconds));
        let cells = [
            format!(
                "{} | {} | {}",
                one.hosts, one.mix.inventory.apis, one.mix.inventory.script_engines
            ),
            format!(
                "{:.0} MiB | {:.0} MiB",
                one.mix.heap_mib, one.peak.peak_resident_mib
            ),
            format!("{:.0} MiB", one.peak.peak_without_files_mib),
            format!("{:.0} MiB", one.peak_of_traefik.peak_without_files_mib),
            format!("{:.2} s", one.mix.reload_cpu_seconds),
            format!("{:.0} KiB | {:.2}", heap * 1024.0, heap / plain_heap),
            format!("{:.1} ms | {:.2}", reload * 1e3, reload / plain_reload),
        ];
        table.push_str(&format!("| {} |\n", cells.join(" | ")));
    }
    table
}

fn format_handshakes(all: &[Handshakes]) -> String {
    let mut table =
        "| hosts | key | first handshake after a reload | a later one | first ÷ later |\n|--:|---|--:|--:|--:|\n"
            .to_owned();
    for one in all {
        let (first, later) = (one.first_cpu_micros, one.later_cpu_micros);
        let (hosts, key, ratio) = (one.hosts, one.key, first / later);
        table.push_str(&format!(
            "| {hosts} | {key} | {first:.0} µs | {later:.0} µs | {ratio:.2} |\n"
        ));
    }
    table
}

fn format_traffic(all: &[Figures]) -> String {
    let mut table =
        "| hosts | routes | proxy | requests a second | p50 | p99 | CPU per request |\n|--:|---|---|--:|--:|--:|--:|\n"
            .to_owned();
    for Figures { hosts, traffic, .. } in all {
        for Traffic {
            proxy,
            routes,
            sample,
        } in traffic
        {
            let (rate, cpu) = (sample.rate(), sample.cpu_micros_per_request());
            let [p50, p99] = sample.find_latency_millis();
            table.push_str(&format!(
                "| {hosts} | {routes} | {proxy} | {rate:.0} | {p50:.2} ms | {p99:.2} ms | {cpu:.0} µs |\n"
            ));
        }
    }
    table
}
