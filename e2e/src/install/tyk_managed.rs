//! The images and settings with which Routewright runs the stand-in or a given Tyk Gateway as a managed data plane.

use serde_json::{Value, json};

use crate::base::error::Result;
use crate::base::sh;
use crate::base::wait::blocking;
use crate::cluster::Cluster;
use crate::install::tyk::{Which, double};
use crate::tools::Part;
use crate::tools::image::{self, Image};

/// Two names of one image of Tyk, for an upgrade.
pub const IMAGES: [&str; 2] = ["routewright.test/tyk-managed:1", "routewright.test/tyk-managed:2"];

/// Loads the images and returns `spec.managed` for them.
/// With `TYK_GATEWAY_IMAGE`, the nodes pull that image and the default image of Valkey.
///
/// # Errors
/// When an image cannot be made or loaded.
pub async fn load_images(cluster: &'static Cluster, which: Which) -> Result<Value> {
    blocking(move || {
        if let Some(official) = crate::base::env::read_variable("TYK_GATEWAY_IMAGE") {
            let kind = cluster.kind()?;
            kind.manage_images(&["pull", &official])?;
            kind.manage_images(&["tag", "--force", &official, IMAGES[0], IMAGES[1]])?;
            return Ok(json!({"image": IMAGES[0]}));
        }
        let at = |name: &str| cluster.scratch().join(name);
        let named = Image::new(IMAGES[0]).also(IMAGES[1]);
        let tyk = match &which {
            Which::Double => named.program(&double()?, "/tyk-double"),
            Which::Real { program, templates } => {
                let mut strip = sh::command("strip", ["-o"]);
                strip.arg(at("tyk-managed")).arg(program);
                sh::run(strip)?;
                // The paths of Tyk's own image.
                named
                    .folder(templates, "/opt/tyk-gateway/templates")?
                    .program(&at("tyk-managed"), "/opt/tyk-gateway/tyk")
            }
        };
        tyk.write(&at("tyk-managed.tar"))?;
        cluster.load(&at("tyk-managed.tar"))?;
        // A small node holds many of these Pods.
        let resources = json!({"requests": {"cpu": "1m", "memory": "16Mi"}});
cluster.load(&image::of_part(cluster.tools(), Part::Valkey)?)?;
        Ok(json!({
            "image": IMAGES[0], "resources": resources, "redis": {"image": image::VALKEY, "resources": resources},
            // The stand-in runs no scripts.
            "javascript": which != Which::Double,
        }))
    })
    .await
}
