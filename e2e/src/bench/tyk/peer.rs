//! Installs Envoy Gateway and runs the race with it. Knows nothing of Tyk.

use std::fs;
use std::path::Path;

use serde_json::json;

use super::measure::{Burst, burst};
use super::objects::{front, namespace, remove};
use crate::bench::Tail;
use crate::cluster::{Cluster, blocking};
use crate::error::{Error, IoContext, Result};
use crate::image;
use crate::sh::{self, Process, say};
use crate::tools::Part;

const PEER_CLASS: &str = "bench-envoy";
const PEER_CONTROLLER: &str = "gateway.envoyproxy.io/gatewayclass-controller";
const PEER_NAMESPACE: &str = "envoy-gateway-system";

/// The same script with Envoy Gateway, from its chart, its Envoys included.
pub(super) async fn measure_envoy_gateway(cluster: &'static Cluster, count: usize) -> Result<Burst> {
    let client = &cluster.client().await?;
    say("Envoy Gateway, from its chart");
    blocking(move || install(cluster)).await?;
    let user = format!("system:serviceaccount:{PEER_NAMESPACE}:envoy-gateway");
    let ns = "bench-envoy";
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
    let rollout =
        |what: &str| cluster.kubectl(["-n", PEER_NAMESPACE, "rollout", what, "deploy/envoy-gateway"]);
    rollout("restart")?;
    rollout("status")?;
    theirs.restart_writes = log.until_quiet(&user, 0).await?.writes;
    theirs.deletion = remove(client, ns).await?;
    Ok(theirs)
}

fn install(cluster: &Cluster) -> Result<()> {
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
    let proxy = format!("global.images.envoyProxy.image={}", image::ENVOY);
    let mut c = cluster.helm_command(["install", "eg"])?;
    c.arg(&chart).args([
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
