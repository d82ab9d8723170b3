//! Runs a given Tyk Gateway from Tyk's own chart tyk-oss, with the values of the quick start.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::base::env::{read_variable, repository};
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh;
use crate::cluster::Cluster;
use crate::tools::image::Image;

/// The Deployment of the release `tyk`.
pub(crate) const DEPLOYMENT: &str = "gateway-tyk-tyk-gateway";
pub(crate) const TYK_IMAGE: &str = "docker.tyk.io/tyk-gateway/tyk-gateway:v5.14.0";
pub(crate) const REDIS_IMAGE: &str = "docker.io/library/redis:7.4-alpine";
/// The init container of Tyk's chart runs `sh`, `mkdir` and `touch`.
const BUSYBOX_IMAGE: &str = "docker.io/library/busybox:1.32";

/// Loads the given gateway, Redis and a shell under the names of their public images.
pub(crate) fn load_images(cluster: &Cluster, program: &Path, templates: &Path) -> Result<()> {
    // Scenarios share the files.
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock();
    let find = |name: &str| sh::which(name).ok_or_else(|| Error::Missing(format!("{name} in PATH")));
    let stripped = cluster.scratch().join("tyk-of-chart");
    sh::run(sh::command("strip", [Path::new("-o"), &stripped, program]))?;
    let gateway = Image::new(TYK_IMAGE)
        .folder(templates, "/opt/tyk-gateway/templates")?
        .text("/opt/tyk-gateway/tyk.conf", "{}")
        .program(&stripped, "/opt/tyk-gateway/tyk");
    load(cluster, &gateway)?;
    load(
        cluster,
        &Image::new(REDIS_IMAGE).program(&find("redis-server")?, "/redis-server"),
    )?;
    let mut busybox = Image::new(BUSYBOX_IMAGE);
    for name in ["mkdir", "touch", "sh"] {
        busybox = busybox.program(&find(name)?, &format!("/bin/{name}"));
    }
    load(cluster, &busybox)
}

/// Returns the folder that `TYK_OSS_CHART` names.
pub(crate) fn find() -> Option<PathBuf> {
    read_variable("TYK_OSS_CHART").map(PathBuf::from)
}

pub(crate) fn load(cluster: &Cluster, image: &Image) -> Result<()> {
    let name = image.reference().replace(['/', ':'], "-");
    let archive = cluster.scratch().join(format!("{name}.tar"));
    image.write(&archive)?;
    cluster.load(&archive)?;
    fs::remove_file(&archive).at("remove", &archive)
}

/// Installs Redis and one gateway with the chart's own readiness probe.
pub(crate) async fn install(
    cluster: &'static Cluster,
    chart: &Path,
    namespace: &str,
    secret: &str,
) -> Result<()> {
    let sample = repository().join("samples/tyk/redis-to-try.yaml");
    let redis = fs::read_to_string(&sample).at("read", &sample)?;
    cluster.apply(&redis.replace("namespace: tyk", &format!("namespace: {namespace}")))?;
    cluster.rollout(namespace, "deploy/redis").await?;
    let flags = [
        format!("--set-string=global.secrets.APISecret={secret}"),
        format!("--set=global.redis.addrs={{redis.{namespace}.svc:6379}}"),
        "--set=tyk-gateway.gateway.image.tag=v5.14.0".to_owned(),
        r"--set=tyk-gateway.gateway.podLabels.app\.kubernetes\.io/name=tyk".to_owned(),
    ];
    upgrade(cluster, chart, namespace, &flags)
}

/// Upgrades the release to the values of the quick start, which have the readiness marker.
pub(crate) fn use_sample_values(
    cluster: &Cluster,
    chart: &Path,
    namespace: &str,
    replicas: usize,
) -> Result<()> {
    let flags = [
        format!(
            "--values={}",
            repository().join("samples/tyk-oss.values").display()
        ),
        format!("--set=tyk-gateway.gateway.replicaCount={replicas}"),
    ];
    upgrade(cluster, chart, namespace, &flags)
}

fn upgrade(cluster: &Cluster, chart: &Path, namespace: &str, flags: &[String]) -> Result<()> {
    let mut helm = cluster.helm_command([
        "upgrade",
        "--install",
        "--reset-then-reuse-values",
        "-n",
        namespace,
        "tyk",
    ])?;
    helm.arg(chart).args(flags);
    sh::run(helm).map(drop)
}
