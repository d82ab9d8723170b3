//! Measures what several Pods of a gateway cost: the operator's memory, and the time to fill a new Pod.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use serde::Serialize;
use serde_json::Value;

use super::installation::Installation;
use super::measure::burst;
use super::objects::remove;
use crate::base::error::{Error, Result};
use crate::base::net::Forward;
use crate::base::wait;
use crate::bench::{LIMIT, Tail, memory, send_each};
use crate::cluster::Cluster;
use crate::install::tyk::{CONTROL, NAME, Setup, Which};
use crate::install::tyk_fleet::{POD_PORT, list_pods, use_marker};

/// The writes in flight, as many as the operator has.
const PARALLEL: usize = 8;
/// The operator's time and the raw time are each the median of this many Pods.
const ROUNDS: usize = 3;

/// The operator's peak memory in MiB.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Peaks {
    pub(super) routes: usize,
    pub(super) replicas: usize,
    /// After all routes were created at once.
    pub(super) creation: f64,
    /// After all Pods were replaced too.
    pub(super) rollout: f64,
}

/// The seconds from a new Pod's first answer until it serves every route.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Fill {
    pub(super) routes: usize,
    pub(super) gateway: &'static str,
    pub(super) operator: f64,
    /// The same POSTs and one reload, without the operator.
    pub(super) raw: f64,
}

/// Starts an installation with the marker, and creates its routes.
async fn start_fleet(
    cluster: &'static Cluster,
    (name, which, setup): (&str, Which, Setup),
    (routes, replicas): (usize, usize),
) -> Result<Installation> {
    let site = Installation::start(cluster, name, which, setup).await?;
    use_marker(cluster, &site.tyk, (&site.ns, &site.controller), replicas)?;
    await_rollout(cluster, &site, replicas).await?;
    let (user, process) = (site.operator.user(), site.operator.pid()?);
    burst(
        &site.client,
        (&site.ns, routes),
        &user,
        &mut Tail::new(cluster)?,
        process,
    )
    .await?;
    Ok(site)
}

async fn await_rollout(cluster: &'static Cluster, site: &Installation, replicas: usize) -> Result<()> {
    cluster.rollout(&site.ns, &format!("deploy/{NAME}")).await?;
    wait::promptly("only ready Pods", LIMIT, || async {
        let pods = list_pods(cluster, &site.tyk).await.map_err(|e| e.to_string())?;
        let is_settled = pods.len() == replicas && pods.values().all(|(_, is_ready)| *is_ready);
        is_settled.then_some(()).ok_or(format!("{pods:?}"))
    })
    .await
}

pub(super) async fn measure_peaks(
    cluster: &'static Cluster,
    routes: usize,
    replicas: usize,
) -> Result<Peaks> {
    let name = format!("fleet-{replicas}");
    let site = start_fleet(
        cluster,
        (&name, Which::Double, Setup::default()),
        (routes, replicas),
    )
    .await?;
    let creation = memory(site.operator.pid()?, "VmHWM:")?;
    cluster.kubectl(["-n", &site.ns, "rollout", "restart", "deployment", NAME])?;
    await_rollout(cluster, &site, replicas).await?;
    let rollout = memory(site.operator.pid()?, "VmHWM:")?;
    remove(&site.client, &site.ns).await?;
    site.stop(cluster)?;
    Ok(Peaks {
        routes,
        replicas,
        creation,
        rollout,
    })
}

/// Adds Pods with and without the operator, in turn.
pub(super) async fn measure_fill(cluster: &'static Cluster, which: Which, routes: usize) -> Result<Fill> {
    let (gateway, setup) = (
        which.name(),
        Setup {
            takes_time: true,
            ..Setup::default()
        },
    );
    let mut site = start_fleet(cluster, ("fill", which, setup), (routes, 1)).await?;
    let documents: Vec<Value> = site.tyk.apis().await?.into_values().collect();
    let (mut operator, mut raw) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        let (pod, begun) = add_pod(cluster, &site).await?;
        operator.push(await_marker(cluster, pod, begun).await?);
        drop_second_pod(cluster, &site).await?;
        site.operator.terminate()?;
        let (pod, begun) = add_pod(cluster, &site).await?;
        write_documents(cluster, &site, pod, &documents).await?;
        raw.push(await_marker(cluster, pod, begun).await?);
        drop_second_pod(cluster, &site).await?;
        site.operator.restart()?;
        super::installation::running(&site.operator).await?;
    }
    remove(&site.client, &site.ns).await?;
    site.stop(cluster)?;
    let [operator, raw] = [operator, raw].map(|mut times: Vec<f64>| {
        times.sort_by(f64::total_cmp);
        times.get(ROUNDS / 2).copied().unwrap_or_default()
    });
    Ok(Fill {
        routes,
        gateway,
        operator,
        raw,
    })
}

fn scale(cluster: &Cluster, site: &Installation, replicas: usize) -> Result<()> {
    let replicas = format!("--replicas={replicas}");
    cluster
        .kubectl(["-n", &site.ns, "scale", "deployment", NAME, &replicas])
        .map(drop)
}

async fn drop_second_pod(cluster: &'static Cluster, site: &Installation) -> Result<()> {
    scale(cluster, site, 1)?;
    await_rollout(cluster, site, 1).await
}

/// Returns the address of a second Pod, and the time of its first answer.
async fn add_pod(cluster: &'static Cluster, site: &Installation) -> Result<(IpAddr, Instant)> {
    let old: BTreeSet<String> = list_pods(cluster, &site.tyk).await?.into_keys().collect();
    scale(cluster, site, 2)?;
    let pod = wait::promptly("a second Pod", LIMIT, || async {
        let pods = list_pods(cluster, &site.tyk).await.map_err(|e| e.to_string())?;
        let new = pods.into_iter().find(|(name, _)| !old.contains(name));
        new.map(|(_, (address, _))| address).ok_or("none".to_owned())
    })
    .await?;
    await_ok(cluster, ("tyk", pod, CONTROL), "/hello").await?;
    Ok((pod, Instant::now()))
}

async fn await_marker(cluster: &'static Cluster, pod: IpAddr, begun: Instant) -> Result<f64> {
    await_ok(
        cluster,
        ("routewright_ready", pod, POD_PORT),
        "/routewright-ready",
    )
    .await?;
    Ok(begun.elapsed().as_secs_f64())
}

async fn await_ok(
    cluster: &'static Cluster,
    (host, pod, port): (&str, IpAddr, u16),
    path: &str,
) -> Result<()> {
    let begun = Instant::now();
    while !cluster
        .fetch(host, pod, port, path)
        .await
        .is_ok_and(|answer| answer.status == 200)
    {
        if begun.elapsed() > LIMIT {
            return Err(Error::other(format!("{pod} does not serve {path}")));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Posts the documents on connections that stay open, and waits for one reload.
async fn write_documents(
    cluster: &Cluster,
    site: &Installation,
    pod: IpAddr,
    documents: &[Value],
) -> Result<()> {
    let forward = Forward::open(&cluster.own_node()?.netns()?, 0, SocketAddr::new(pod, CONTROL))?;
    let failed = |error: reqwest::Error| Error::other(format!("a call to {pod}: {error}"));
    let client = reqwest::Client::builder().no_proxy().build().map_err(failed)?;
    let send = async |request: reqwest::RequestBuilder| {
        let answer = request
            .header("X-Tyk-Authorization", site.tyk.secret())
            .send()
            .await;
        let answer = answer
            .and_then(reqwest::Response::error_for_status)
            .map_err(failed)?;
        answer.bytes().await.map_err(failed)
    };
    let url = format!("http://{}/tyk", forward.local());
    send_each(PARALLEL, documents, async |document| {
        send(client.post(format!("{url}/apis/oas")).body(document.to_string())).await
    })
    .await?;
    send(client.get(format!("{url}/reload?block=true")))
        .await
        .map(drop)
}
