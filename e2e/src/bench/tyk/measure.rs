//! The measurements, each on an installation of its own, and their figures. Formats nothing.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use k8s_openapi::jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use serde::Serialize;
use serde_json::json;

use super::installation::{Installation, Reloads, running};
use super::objects::{Deletion, counted, create, host, name, remove, route, routes, start_backend};
use super::raw::{RawWrites, measure_raw_writes};
use crate::base::error::{Error, Result};
use crate::base::sh::Process;
use crate::bench::{LIMIT, Seen, Tail, cpu, memory};
use crate::cluster::Cluster;
use crate::install::tyk::{Setup, Which};

/// How long routes are edited.
const EDITING: Duration = Duration::from_secs(60);
/// How long the growth benchmark counts the requests of an idle operator.
const IDLE: Duration = Duration::from_secs(15);

/// Figures of one controller with many routes at once.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Burst {
    pub(super) routes: usize,
    /// All POSTs, as many in flight as the preparation has.
    pub(super) create_seconds: f64,
    /// From the answer to the last POST to the Gateway's count being right.
    pub(super) attached_seconds: f64,
    /// From the answer to the last POST to the last status of a route.
    pub(super) last_status_seconds: f64,
    pub(super) gateway_status_writes: usize,
    pub(super) route_status_writes: usize,
    pub(super) other_writes: usize,
    pub(super) requests: BTreeMap<String, usize>,
    pub(super) rss_mib: f64,
    pub(super) peak_rss_mib: f64,
    pub(super) cpu_seconds: f64,
    /// Writes in a start of the process with nothing to do, Lease and Events apart.
    pub(super) restart_writes: usize,
    #[serde(flatten)]
    pub(super) deletion: Deletion,
    /// The same writes without the operator; only in Routewright's race.
    pub(super) raw: Option<RawWrites>,
    /// Reloads of Tyk for the creation and for the deletion; `None` for another gateway.
    pub(super) reloads: Option<(Reloads, Reloads)>,
}

/// Figures of a minute with one edit a second.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Edits {
    pub(super) routes: usize,
    pub(super) attached_seconds: f64,
    pub(super) edits: usize,
    /// Cores, on average.
    pub(super) cpu_cores: f64,
    pub(super) rss_mib: f64,
    pub(super) peak_rss_mib: f64,
    pub(super) requests: BTreeMap<String, usize>,
    /// CPU seconds in the idle minute after it.
    pub(super) idle_cpu_seconds: f64,
    pub(super) idle_requests: BTreeMap<String, usize>,
}

/// Figures of one size, with or without extensions.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Growth {
    pub(super) has_extensions: bool,
    pub(super) burst: Burst,
    /// From the answer to one edit to the operator's last write.
    pub(super) edit_seconds: f64,
    pub(super) edit_reloads: Reloads,
    /// Requests to the API server during [`IDLE`], without the Lease and the renewals of watches.
    pub(super) idle_requests: usize,
    /// The peak of the whole run, including the deletion.
    pub(super) final_peak_mib: f64,
}

/// The time until a real gateway serves new routes.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Served {
    pub(super) routes: usize,
    pub(super) create_seconds: f64,
    /// From the first POST to the first served request for the first route.
    pub(super) first_seconds: f64,
    /// The same for the last route.
    pub(super) last_seconds: f64,
    pub(super) reloads: Reloads,
}

/// Creates routes at once, restarts the operator, and deletes the routes. Then repeats the writes without the operator.
pub(super) async fn measure_race(cluster: &'static Cluster, count: usize) -> Result<Burst> {
    let setup = Setup {
        takes_time: true,
        ..Setup::default()
    };
    let mut site = Installation::start(cluster, "tyk", Which::Double, setup).await?;
    let (user, mut log) = (site.operator.user(), Tail::new(cluster)?);
    let mut ours = burst(
        &site.client,
        (&site.ns, count),
        &user,
        &mut log,
        site.operator.pid()?,
    )
    .await?;
    let creating = site.count_reloads().await?;
    site.operator.terminate()?;
    log.until_quiet(&user, 0).await?;
    log.forget();
    site.operator.restart()?;
    running(&site.operator).await?;
    ours.restart_writes = log.until_quiet(&user, 0).await?.writes;
    let sample = routes(&site.client, &site.ns).get(&name(0)).await?;
    ours.deletion = remove(&site.client, &site.ns).await?;
    ours.reloads = Some((creating, site.count_reloads().await?));
    site.operator.terminate()?;
    log.until_quiet(&user, 0).await?;
    ours.raw = Some(measure_raw_writes(&site.client, (&site.ns, count), &sample).await?);
    site.stop(cluster)?;
    Ok(ours)
}

/// Creates routes at once, edits one, and deletes all.
pub(super) async fn measure_growth(
    cluster: &'static Cluster,
    count: usize,
    has_extensions: bool,
) -> Result<Growth> {
    let label = format!("{count}-{}", if has_extensions { "extended" } else { "plain" });
    let setup = Setup {
        has_extensions,
        ..Setup::default()
    };
    let site = Installation::start(cluster, &label, Which::Double, setup).await?;
    let (user, mut log) = (site.operator.user(), Tail::new(cluster)?);
    let mut burst = burst(
        &site.client,
        (&site.ns, count),
        &user,
        &mut log,
        site.operator.pid()?,
    )
    .await?;
    let created = site.count_reloads().await?;
    log.forget();
    let patch = json!({"spec": {"rules": route(0, "/edited").pointer("/spec/rules")}});
    let api = routes(&site.client, &site.ns);
    api.patch(&name(0), &PatchParams::default(), &Patch::Merge(patch))
        .await?;
    let begun = Timestamp::now();
    // The new id is recorded, the old id is dropped, and the status is written.
    let edit_seconds = log.until_quiet(&user, 3).await?.since(begun);
    let edited = site.count_reloads().await?;
    log.forget();
    // The span is the measurement.
    tokio::time::sleep(IDLE).await;
    let idle = log.read(&user)?.requests.iter();
    let idle = idle.filter(|(what, _)| !what.starts_with("watch ") && !what.contains(" leases "));
    let idle_requests = idle.map(|(_, count)| count).sum();
    burst.deletion = remove(&site.client, &site.ns).await?;
    burst.reloads = Some((created, site.count_reloads().await?.since(edited)));
    let final_peak_mib = memory(site.operator.pid()?, "VmHWM:")?;
    site.stop(cluster)?;
    Ok(Growth {
        has_extensions,
        burst,
        edit_seconds,
        edit_reloads: edited.since(created),
        idle_requests,
        final_peak_mib,
    })
}

/// Creates each number of routes at once, and sends requests until the gateway serves them.
pub(super) async fn measure_served(
    cluster: &'static Cluster,
    which: Which,
    counts: &[usize],
) -> Result<Vec<Served>> {
    let setup = Setup {
        has_extensions: true,
        requests_cpu: true,
        ..Setup::default()
    };
    let site = Installation::start(cluster, "served", which, setup).await?;
    let (client, ns, user) = (&site.client, site.ns.as_str(), site.operator.user());
    start_backend(cluster, ns).await?;
    // The first route of a process costs one more reload, and stays, so that the gateway is not empty.
    let mut log = Tail::new(cluster)?;
    create(client, ns, 0..1).await?;
    await_served(&site, 0, Instant::now()).await?;
    log.until_quiet(&user, 2).await?;
    let (mut all, mut next) = (Vec::new(), 1);
    for &count in counts {
        log.forget();
        let (before, begun) = (site.count_reloads().await?, Instant::now());
        let creating = async {
            create(client, ns, next..next + count).await?;
            Ok(begun.elapsed().as_secs_f64())
        };
        let (create_seconds, first_seconds, last_seconds) = tokio::try_join!(
            creating,
            await_served(&site, next, begun),
            await_served(&site, next + count - 1, begun)
        )?;
        log.until_quiet(&user, 2 * count).await?;
        all.push(Served {
            routes: count,
            create_seconds,
            first_seconds,
            last_seconds,
            reloads: site.count_reloads().await?.since(before),
        });
        next += count;
    }
    remove(client, ns).await?;
    site.stop(cluster)?;
    Ok(all)
}

/// Returns the seconds from `begun` to the backend's first answer through route `n`.
pub(super) async fn await_served(site: &Installation, n: usize, begun: Instant) -> Result<f64> {
    loop {
        let answer = site.tyk.get(&host(n), "/readyz").await;
        if answer.as_ref().is_ok_and(|answer| answer.status == 200) {
            return Ok(begun.elapsed().as_secs_f64());
        }
        if begun.elapsed() > LIMIT {
            let status = answer.map(|answer| answer.status);
            return Err(Error::other(format!("{} is not served: {status:?}", host(n))));
        }
        tokio::time::sleep(Duration::from_millis(25)).await;
    }
}

fn count_requests(seen: &Seen, resource: &str) -> usize {
    let requests = seen.requests.iter();
    let matching = requests.filter(|(key, _)| key.split(' ').nth(1) == Some(resource));
    matching.map(|(_, count)| count).sum()
}

pub(super) async fn burst(
    client: &kube::Client,
    (ns, count): (&str, usize),
    user: &str,
    log: &mut Tail,
    process: Process,
) -> Result<Burst> {
    log.read(user)?;
    log.forget();
    let (begun, before) = (Instant::now(), cpu(process)?);
    create(client, ns, 0..count).await?;
    let (last, last_stamp) = (Instant::now(), Timestamp::now());
    let attached = counted(client, ns, count).await?;
    let mut seen = log.until_quiet(user, count).await?;
    // A slow reload is quiet too, and must not end the measurement.
    while count_requests(&seen, "httproutes/status") < count {
        seen = log.until_quiet(user, seen.writes + 1).await?;
    }
    let [gateway, route] = ["gateways/status", "httproutes/status"].map(|of| count_requests(&seen, of));
    Ok(Burst {
        routes: count,
        create_seconds: last.duration_since(begun).as_secs_f64(),
        attached_seconds: attached.duration_since(last).as_secs_f64(),
        last_status_seconds: seen.since(last_stamp),
        gateway_status_writes: gateway,
        route_status_writes: route,
        other_writes: seen.writes.saturating_sub(gateway + route),
        requests: seen.requests.clone(),
        rss_mib: memory(process, "VmRSS:")?,
        peak_rss_mib: memory(process, "VmHWM:")?,
        cpu_seconds: cpu(process)? - before,
        ..Burst::default()
    })
}

pub(super) async fn measure_edits(cluster: &'static Cluster, count: usize) -> Result<Edits> {
    let site = Installation::start(cluster, "edits", Which::Double, Setup::default()).await?;
    let (client, ns, user) = (&site.client, site.ns.as_str(), &site.operator.user());
    let (mut log, process) = (Tail::new(cluster)?, site.operator.pid()?);
    create(client, ns, 0..count).await?;
    let last = Instant::now();
    let attached = counted(client, ns, count).await?;
    log.until_quiet(user, 0).await?;
    log.forget();
    let api = routes(client, ns);
    let before = cpu(process)?;
    let begun = Instant::now();
    let mut tick = tokio::time::interval(Duration::from_secs(1));
    let mut done = 0usize;
    while begun.elapsed() < EDITING {
        tick.tick().await;
        // Spread over all of them; 37 is a prime.
        let n = done * 37 % count;
        let rule = route(n, &format!("/edit-{done}"));
        let patch = json!({"spec": {"rules": rule.pointer("/spec/rules")}});
        api.patch(&name(n), &PatchParams::default(), &Patch::Merge(patch))
            .await?;
        done += 1;
    }
    let cores = (cpu(process)? - before) / begun.elapsed().as_secs_f64();
    let requests = log.until_quiet(user, 0).await?.requests.clone();
    let rss_mib = memory(process, "VmRSS:")?;
    log.forget();
    let before = cpu(process)?;
    // The minute is the measurement.
    tokio::time::sleep(Duration::from_secs(60)).await;
    let edits = Edits {
        routes: count,
        attached_seconds: attached.duration_since(last).as_secs_f64(),
        edits: done,
        cpu_cores: cores,
        rss_mib,
        peak_rss_mib: memory(process, "VmHWM:")?,
        requests,
        idle_cpu_seconds: cpu(process)? - before,
        idle_requests: log.read(user)?.requests.clone(),
    };
    remove(client, ns).await?;
    site.stop(cluster)?;
    Ok(edits)
}
