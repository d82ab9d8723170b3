//! Installs Envoy Gateway and runs the race with it. Knows nothing of Tyk.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;

use super::measure::{Burst, burst};
use super::objects::{front, namespace, remove};
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh::{self, Process, say};
use crate::base::wait::{self, blocking};
use crate::bench::{LIMIT, Tail};
use crate::cluster::Cluster;
use crate::tools::{Part, image};

const PEER_CLASS: &str = "bench-envoy";
const PEER_CONTROLLER: &str = "gateway.envoyproxy.io/gatewayclass-controller";
const PEER_PODS: &str = "control-plane=envoy-gateway";
const PEER_NAMESPACE: &str = "envoy-gateway-system";

/// Requests a second, and the burst, of a client that the API server alone slows down. The chart's default is 50, with a burst
/// of 100, and Routewright's client has no limit.
const RAISED_LIMIT: u32 = 2_000;

/// The figures of Envoy Gateway.
#[derive(Debug, Clone, serde::Serialize)]
pub(super) struct Peer {
    /// With the defaults of its chart.
    pub(super) default: Burst,
    /// With [`RAISED_LIMIT`].
    pub(super) raised: Burst,
}

/// Runs the same script with Envoy Gateway, from its chart, its Envoys included.
pub(super) async fn measure_envoy_gateway(cluster: &'static Cluster, count: usize) -> Result<Peer> {
    say("Envoy Gateway, from its chart");
    let chart = blocking(move || prepare_chart(cluster)).await?;
    let limit =
        |name| format!("config.envoyGateway.provider.kubernetes.client.rateLimit.{name}={RAISED_LIMIT}");
    install(cluster, &chart, &[])?;
    let default = measure(cluster, "bench-envoy", count).await?;
    install(cluster, &chart, &["qps", "burst"].map(limit))?;
    // A new process reads the limit, and starts without the memory of the first race.
    restart(cluster).await?;
    let raised = measure(cluster, "bench-envoy-raised", count).await?;
    Ok(Peer { default, raised })
}

async fn measure(cluster: &'static Cluster, ns: &str, count: usize) -> Result<Burst> {
    let client = &cluster.client().await?;
    let user = format!("system:serviceaccount:{PEER_NAMESPACE}:envoy-gateway");
    namespace(cluster, ns)?;
    let class = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass", "metadata": {"name": PEER_CLASS},
        "spec": {"controllerName": PEER_CONTROLLER},
    });
    cluster.apply(&class.to_string())?;
    front(cluster, client, ns, PEER_CLASS).await?;
    let mut log = Tail::new(cluster)?;
    say(format!("{count} routes: Envoy Gateway"));
    let mut theirs = burst(client, (ns, count), &user, &mut log, peer_process()?).await?;
    log.until_quiet(&user, 0).await?;
    log.forget();
    restart(cluster).await?;
    theirs.restart_writes = log.until_quiet(&user, 0).await?.writes;
    theirs.deletion = remove(client, ns).await?;
    cluster.kubectl(["delete", "namespace", ns])?;
    Ok(theirs)
}

/// Replaces the Pod, and waits until the new one leads, so that no measurement includes an election.
async fn restart(cluster: &'static Cluster) -> Result<()> {
    let kubectl = |words: &[&str]| cluster.kubectl(["-n", PEER_NAMESPACE].iter().chain(words));
    kubectl(&["delete", "pods", "-l", PEER_PODS])?;
    cluster.rollout(PEER_NAMESPACE, "deploy/envoy-gateway").await?;
    wait::promptly("the new Pod of Envoy Gateway leading", LIMIT, || async {
        let get = |words: &[&str]| kubectl(words).map_err(|e| e.to_string());
        let pod = get(&[
            "get",
            "pods",
            "-l",
            PEER_PODS,
            "-o",
            "jsonpath={.items[0].metadata.name}",
        ])?;
        let holders = get(&["get", "leases", "-o", "jsonpath={.items[*].spec.holderIdentity}"])?;
        if holders.contains(&pod) {
            Ok(())
        } else {
            Err(holders)
        }
    })
    .await
}

/// Loads the images and the CRDs, and returns the folder of the chart.
fn prepare_chart(cluster: &Cluster) -> Result<PathBuf> {
    let tools = cluster.tools();
    cluster.load(&image::of_part(tools, Part::EnvoyGateway)?)?;
    cluster.load(&image::of_part(tools, Part::Envoy)?)?;
    let module = tools.go_module("envoy-gateway", "github.com/envoyproxy/gateway")?;
    let crds = module.join("charts/gateway-helm/charts/crds/crds/generated");
    for entry in fs::read_dir(&crds).at("read", &crds)?.flatten() {
        cluster.apply(&fs::read_to_string(entry.path()).at("read", entry.path())?)?;
    }
    cluster.established()?;
    // The module has the chart as its release fills it in.
    let chart = cluster.scratch().join("gateway-helm");
    copy(&module.join("charts/gateway-helm"), &chart)?;
    let template = chart.join("values.tmpl.yaml");
    let values = fs::read_to_string(&template).at("read", &template)?;
    let values = values
        .replace("${GatewayImagePullPolicy}", "Never")
        .replace("${GatewayImage}", image::ENVOY_GATEWAY);
    fs::write(chart.join("values.yaml"), values).at("write", &chart)?;
    Ok(chart)
}

fn install(cluster: &Cluster, chart: &Path, settings: &[String]) -> Result<()> {
    let proxy = format!("global.images.envoyProxy.image={}", image::ENVOY);
    let mut c = cluster.helm_command(["upgrade", "--install", "eg"])?;
    c.args(settings.iter().flat_map(|setting| ["--set", setting]));
    c.arg(chart).args([
        "-n",
        PEER_NAMESPACE,
        "--create-namespace",
        "--skip-crds",
        "--set",
        "crds.enabled=false",
        "--set",
        &proxy,
        "--set",
        "global.images.envoyProxy.pullPolicy=Never",
        "--wait",
        "--timeout",
        "180s",
    ]);
    sh::run(c).map(drop)
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to).at("create", to)?;
    for entry in fs::read_dir(from).at("read", from)?.flatten() {
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        if source.is_dir() {
            copy(&source, &target)?;
        } else {
            // Files of the module cache are read-only; the copy is not.
            fs::write(&target, fs::read(&source).at("read", &source)?).at("write", &target)?;
        }
    }
    Ok(())
}

/// The control plane of the peer, seen from here because the node is made of namespaces only.
fn peer_process() -> Result<Process> {
    let is_it = |pid: i32| {
        let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let mut words = line.split(|b| *b == 0);
        let program = words.next().is_some_and(|w| w.ends_with(b"envoy-gateway"));
        // The Pods of its Envoys run the same program to shut down.
        program && words.next().is_some_and(|w| w == b"server")
    };
    let entries = fs::read_dir("/proc").at("read", "/proc")?.flatten();
    let pids = entries.filter_map(|e| e.file_name().to_str()?.parse::<i32>().ok());
    let found = pids.into_iter().find(|pid| is_it(*pid)).and_then(Process::of);
    found.ok_or_else(|| Error::other("no process of Envoy Gateway"))
}
