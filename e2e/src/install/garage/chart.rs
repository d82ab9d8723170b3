//! The prebuilt Garage from Garage's own Helm chart, or from a small manifest with the same names.

use std::path::{Path, PathBuf};

use serde_json::json;

use super::{ADMIN, Ports, S3, WEB, config};
use crate::base::env::read_variable;
use crate::base::error::{Error, Result};
use crate::base::sh;
use crate::base::token::random_token;
use crate::base::wait::{self, PATIENCE};
use crate::cluster::Cluster;
use crate::install::tyk_chart::load;
use crate::tools::Part;
use crate::tools::image::{self, Image};

/// The name of the release and of its namespace.
pub const NAME: &str = "garage";
const RPC: u16 = 3901;
/// The chart's three Pods each claim two volumes.
const VOLUMES: usize = 6;

/// Returns the folder that `GARAGE_CHART` names.
pub fn find() -> Option<PathBuf> {
    read_variable("GARAGE_CHART").map(PathBuf::from)
}

/// Installs the chart with its default values, and applies a layout.
///
/// # Errors
/// When Helm refuses, or Garage does not get ready.
pub async fn install(cluster: &'static Cluster, chart: &Path) -> Result<()> {
    let chart = chart.display().to_string();
    let rendered = cluster.helm(["template", NAME, &chart])?;
    for name in rendered
        .lines()
        .filter_map(|line| line.trim().strip_prefix("image: "))
    {
        load(cluster, &build_image(cluster, name.trim_matches('"'))?)?;
    }
    create_volumes(cluster)?;
    cluster.helm(["install", NAME, &chart, "--namespace", NAME, "--create-namespace"])?;
    apply_layout(cluster).await
}

/// Starts one Pod with the chart's names and ports, and applies a layout.
///
/// # Errors
/// When Garage does not get ready.
pub async fn imitate(cluster: &'static Cluster) -> Result<()> {
    cluster.load_part(Part::PrebuiltGarage).await?;
    let ports = Ports {
        rpc: RPC,
        s3: S3,
        web: WEB,
        admin: ADMIN,
    };
    let settings = config("/tmp", ".web.garage.tld", "0.0.0.0", ports);
    let settings = format!(
        "rpc_secret = \"{}{}\"\n{settings}",
        random_token()?,
        random_token()?
    );
    let manifest = include_str!("chart.yaml").replace("IMAGE", image::PREBUILT_GARAGE);
    cluster.kubectl(["create", "namespace", NAME])?;
    cluster.apply(&manifest.replace("SETTINGS", &json!(settings).to_string()))?;
    apply_layout(cluster).await
}

/// Stands in for a public image: Garage, or the shell of the init container.
fn build_image(cluster: &Cluster, name: &str) -> Result<Image> {
    if name.contains(NAME) {
        let garage = cluster.tools().program(Part::PrebuiltGarage, NAME)?;
        return Ok(Image::new(&format!("docker.io/{name}"))
            .program(&garage, "/garage")
            .argument("server"));
    }
    let mut shell = Image::new(&format!("docker.io/library/{name}"));
    for program in ["sed", "sh"] {
        let file = sh::which(program).ok_or_else(|| Error::Missing(format!("{program} in PATH")))?;
        shell = shell.program(&file, &format!("/bin/{program}"));
    }
    Ok(shell)
}

/// The assembled node has no provisioner of volumes that a user other than root can write.
fn create_volumes(cluster: &Cluster) -> Result<()> {
    for number in 0..VOLUMES {
        let name = format!("{NAME}-{number}");
        let path = format!("/var/{name}");
        cluster.kind()?.exec(["mkdir", "-m", "777", &path])?;
        let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": {
            "storageClassName": "standard", "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "hostPath": {"path": path},
        }});
        cluster.apply(&volume.to_string())?;
    }
    Ok(())
}

/// Repeats a command of Garage's client until the Pod's server takes it.
async fn run_client(cluster: &Cluster, pod: &str, words: &str) -> Result<String> {
    let command = format!("-n {NAME} exec {pod} -c {NAME} -- /garage {words}");
    wait::eventually(words, PATIENCE, || async {
        cluster
            .kubectl(command.split(' '))
            .map_err(|error| error.to_string())
    })
    .await
}

/// Connects the nodes without waiting for their discovery, and gives each a role.
async fn apply_layout(cluster: &'static Cluster) -> Result<()> {
    const FIRST: &str = "garage-0";
    cluster.rollout(NAME, "statefulset/garage").await?;
    let addresses = cluster.kubectl([
        "-n",
        NAME,
        "get",
        "pods",
        "-o",
        "jsonpath={.items[*].status.podIP}",
    ])?;
    for (number, address) in addresses.split_whitespace().enumerate() {
        let node = run_client(cluster, &format!("{NAME}-{number}"), "node id --quiet").await?;
        let id = node.trim().split('@').next().unwrap_or_default();
        if number > 0 {
            run_client(cluster, FIRST, &format!("node connect {id}@{address}:{RPC}")).await?;
        }
        run_client(
            cluster,
            FIRST,
            &format!("layout assign --zone home --capacity 1G {id}"),
        )
        .await?;
    }
    run_client(cluster, FIRST, "layout apply --version 1")
        .await
        .map(drop)
}
