//! Makes the operator's image with the Dockerfile, and loads it.

use std::fs;
use std::path::Path;

use crate::backend::kind::Kind;
use crate::base::env::{read_variable, repository};
use crate::base::error::{IoContext, Result};
use crate::base::sh;
use crate::base::wait::blocking;
use crate::cluster::Cluster;
use crate::tools::image::{self, Image};
use crate::tools::programs::binary;

/// Loads the operator's image under a full name. `ROUTEWRIGHT_IMAGE` names a finished image in the machine's Docker instead.
///
/// # Errors
/// When the image cannot be made or loaded.
pub async fn load(cluster: &'static Cluster, name: &str) -> Result<()> {
    let Ok(kind) = cluster.kind() else {
        // An existing cluster may come without Docker.
        let archive = cluster.scratch().join(name.replace(['/', ':'], "-") + ".tar");
        let reference = name.to_owned();
        let pack = blocking(move || {
            image::of_operator(&binary()?, &reference, &archive)?;
            cluster.load(&archive)
        });
        return cluster.once(name, pack).await;
    };
    let work = blocking(move || build_and_load(kind, cluster.scratch()));
    cluster.once("the operator's image", work).await?;
    cluster
        .once(name, async {
            kind.manage_images(&["tag", "--force", &name_image(kind), name])
        })
        .await
}

/// No image of the user's Docker has this name.
fn name_image(kind: &Kind) -> String {
    format!("routewright.test/operator:{}", kind.name())
}

fn build_and_load(kind: &Kind, scratch: &Path) -> Result<()> {
    let name = name_image(kind);
    match read_variable("ROUTEWRIGHT_IMAGE") {
        Some(given) => sh::run(kind.command(["docker", "tag", &given, &name]))?,
        None => build(kind, scratch, &name)?,
    };
    let loaded = sh::run(kind.command(["kind", "load", "docker-image", &name]));
    sh::run(kind.command(["docker", "rmi", &name]))?;
    loaded.map(drop)
}

/// The binary of the tests replaces the stage that compiles, so the base must have this machine's C library.
fn build(kind: &Kind, scratch: &Path, name: &str) -> Result<String> {
    let base = scratch.join("image-base");
    let stage = scratch.join("image-build");
    Image::new(name)
        .program(&binary()?, "/out/routewright")
        .ca_certificates()
        .unpack(&base)?;
    fs::create_dir_all(&stage).at("create", &stage)?;
    fs::rename(base.join("out"), stage.join("out")).at("fill", &stage)?;
    let mut docker = kind.command(["docker", "buildx", "build", "--load", "--tag", name]);
    docker.arg(format!("--build-context=build={}", stage.display()));
    docker.arg(format!("--build-context=stand-in={}", base.display()));
    docker
        .args([
            "--build-arg=BASE_IMAGE=stand-in",
            "--build-arg=BUILD_IMAGE=scratch",
        ])
        .arg(repository());
    sh::run(docker)
}
