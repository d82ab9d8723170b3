//! A new kind cluster as a reader has it: no CRDs, no controllers and no load balancer.
//!
//! The cluster may reach no network, so this module preloads the images that the quick starts name and replaces their
//! downloads with local copies. It must create no Kubernetes object: the pages do that.

use std::fmt::Write as _;
use std::sync::Arc;

use super::steps::{FinishedStep, Step};
use crate::backend::keeper::Options;
use crate::base::env::repository;
use crate::base::error::{Error, Result};
use crate::base::sh;
use crate::base::wait::blocking;
use crate::cluster::Cluster;
use crate::install::operator_image;
use crate::install::tyk::{self, Which};
use crate::install::tyk_chart::{self, REDIS_IMAGE, TYK_IMAGE, load};
use crate::install::tyk_managed;
use crate::scenario::context::{Scenario, scenario_alone};
use crate::tools::Part;
use crate::tools::image::{self, Image};

const CONTOUR_URL: &str = "https://raw.githubusercontent.com/projectcontour/contour/v1.33.8";
const GATEWAY_API_URL: &str =
    "https://github.com/kubernetes-sigs/gateway-api/releases/download/v1.6.3/standard-install.yaml";
const TYK_CHART: &str = "tyk-oss --repo https://helm.tyk.io/public/helm/charts/ --version 5.3.0";

const CONTOUR_IMAGE: &str = "ghcr.io/projectcontour/contour:v1.33.8";
const ENVOY_IMAGE: &str = "docker.io/envoyproxy/envoy:distroless-v1.38.9";
/// The default images of a managed data plane.
const MANAGED_TYK_IMAGE: &str = "docker.io/tykio/tyk-gateway:v5.14.0";
const MANAGED_VALKEY_IMAGE: &str = "docker.io/valkey/valkey:8.1.11-alpine";

/// Separates the outputs of two commands.
const SEPARATOR: &str = "== next command ==";

/// Runs a scenario on a new node without a load balancer, and ends the node afterwards.
///
/// # Panics
/// When the scenario fails, or the node does not start.
pub async fn scenario<F>(name: &'static str, body: impl FnOnce(Arc<Scenario>) -> F)
where
    F: Future<Output = Result<()>>,
{
    let options = Options {
        has_load_balancer: false,
        ..Options::named("rw-bare")
    };
    scenario_alone(name, options, body).await;
}

/// Stands in for `docker build` and `kind load`: loads the operator's image under the name that the page gives it.
///
/// # Errors
/// When the page does not build and load one image, or the image cannot be made.
pub async fn load_operator(cluster: &'static Cluster, page: &str) -> Result<()> {
    let loaded = page
        .lines()
        .find_map(|line| line.trim().strip_prefix("kind load docker-image "));
    let name = loaded
        .filter(|name| page.contains(&format!("docker build --build-arg PROFILE=trial -t {name} .\n")))
        .ok_or_else(|| Error::other("the page does not load the image that it builds"))?
        .to_owned();
    super::link_programs(cluster).await?;
    operator_image::load(cluster, &name).await
}

/// Loads the images of Garage, Contour and Envoy under the names that the manifests use.
///
/// # Errors
/// When an image cannot be made.
pub async fn load_for_garage(cluster: &'static Cluster) -> Result<()> {
    cluster.load_part(Part::Garage).await?;
    cluster.load_part(Part::Envoy).await?;
    blocking(move || {
        cluster
            .kind()?
            .manage_images(&["tag", image::ENVOY, ENVOY_IMAGE])?;
        let contour = cluster.tools().program(Part::Contour, "contour")?;
        load(
            cluster,
            &Image::new(CONTOUR_IMAGE).program(&contour, "/bin/contour"),
        )
    })
    .await
}

/// Loads the images of Tyk, Redis and the application. With `TYK_OSS_CHART`, Tyk and Redis are the real programs.
///
/// # Errors
/// When an image cannot be made, or `TYK_OSS_CHART` is set without a gateway.
pub async fn load_for_tyk(cluster: &'static Cluster) -> Result<()> {
    cluster.load_part(Part::Echo).await?;
    blocking(move || match (tyk_chart::find(), Which::given()?) {
        (None, _) => {
            // The stand-in needs no Redis, so a process that sleeps takes its place.
            let pause = cluster.tools().program(Part::Pause, "pause")?;
            load(cluster, &Image::new(REDIS_IMAGE).program(&pause, "/pause"))?;
            load(
                cluster,
                &Image::new(TYK_IMAGE).program(&tyk::double()?, "/tyk-double"),
            )
        }
        (Some(_), Some(Which::Real { program, templates })) => {
            tyk_chart::load_images(cluster, &program, &templates)
        }
        (Some(_), _) => Err(Error::Missing(
            "TYK_GATEWAY_BIN, because TYK_OSS_CHART is set".to_owned(),
        )),
    })
    .await
}

/// Loads the application, and the images of a managed data plane under their default names. Tyk is the stand-in unless a
/// gateway is given.
///
/// # Errors
/// When an image cannot be made or loaded.
pub async fn load_for_managed(cluster: &'static Cluster) -> Result<()> {
    cluster.load_part(Part::Echo).await?;
    load_data_plane(cluster).await
}

/// Like [`load_for_managed`], without the application.
///
/// # Errors
/// When an image cannot be made or loaded.
pub async fn load_data_plane(cluster: &'static Cluster) -> Result<()> {
    let which = Which::given()?.unwrap_or(Which::Double);
    let settings = tyk_managed::load_images(cluster, which).await?;
    // Without a local image, the nodes pull Valkey.
    let has_valkey = settings.get("redis").is_some();
    blocking(move || {
        let kind = cluster.kind()?;
        if has_valkey {
            kind.manage_images(&["tag", "--force", image::VALKEY, MANAGED_VALKEY_IMAGE])?;
        }
        kind.manage_images(&["tag", "--force", tyk_managed::IMAGES[0], MANAGED_TYK_IMAGE])
    })
    .await
}

/// Runs steps in one shell inside the node, in the root of the repository.
///
/// # Errors
/// When a command fails, or a step does not print the lines that its page promises.
pub async fn follow(cluster: &'static Cluster, steps: &[Step]) -> Result<Vec<FinishedStep>> {
    // A port-forward in the background would hold the output open.
    let mut script = "trap 'kill $(jobs -p) 2>/dev/null || :' EXIT\n".to_owned();
    for command in steps.iter().flat_map(|step| &step.commands) {
        let _ = writeln!(script, "{command}\necho '{SEPARATOR}'");
    }
    let out = blocking(move || {
        let script = replace_downloads(cluster, script)?;
        let script = format!("cd '{}'\n{script}", repository().display());
        sh::output(cluster.shell_command(&script)?)
    })
    .await?;
    let stdout = String::from_utf8_lossy(&out.stdout);
    if !out.status.success() {
        let mut commands = steps.iter().flat_map(|step| &step.commands);
        let failed = commands.nth(stdout.matches(SEPARATOR).count());
        return Err(Error::Command {
            command: failed.cloned().unwrap_or_default(),
            status: out.status.to_string(),
            output: sh::tail(&String::from_utf8_lossy(&out.stderr), 20),
        });
    }
    let mut outputs = stdout
        .split(SEPARATOR)
        .map(|text| text.trim_matches('\n').to_owned());
    let finish = |step: &Step| {
        let finished = FinishedStep {
            step: step.clone(),
            outputs: outputs.by_ref().take(step.commands.len()).collect(),
        };
        if let Some(line) = finished.find_broken_promise() {
            let (heading, printed) = (&step.heading, finished.outputs.join("\n"));
            return Err(Error::other(format!(
                "\"{heading}\" did not print {line:?} but:\n{printed}"
            )));
        }
        Ok(finished)
    };
    steps.iter().map(finish).collect()
}

/// Replaces each download with a local copy. The manifests come from the Go modules of the same versions.
fn replace_downloads(cluster: &Cluster, mut script: String) -> Result<String> {
    if ![CONTOUR_URL, GATEWAY_API_URL, TYK_CHART]
        .iter()
        .any(|download| script.contains(download))
    {
        return Ok(script);
    }
    let tools = cluster.tools();
    let contour = tools.go_module("contour", "github.com/projectcontour/contour")?;
    let gateway_api = tools.go_module("kubernetes", "sigs.k8s.io/gateway-api")?;
    let tyk_chart = tyk_chart::find().unwrap_or_else(|| repository().join("e2e/charts/tyk-oss"));
    for (download, copy) in [
        (CONTOUR_URL, contour),
        (GATEWAY_API_URL, gateway_api.join("config/crd/standard")),
        (TYK_CHART, tyk_chart),
    ] {
        script = script.replace(download, &copy.display().to_string());
    }
    Ok(script)
}
