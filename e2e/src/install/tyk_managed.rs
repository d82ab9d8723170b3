//! The images and settings with which Routewright runs the stand-in or a given Tyk Gateway as a managed data plane.

use serde_json::{Value, json};

use crate::base::error::Result;
use crate::base::sh;
use crate::base::wait::blocking;
use crate::cluster::Cluster;
use crate::install::tyk::{Which, double};
use crate::tools::image::{self, Image};

/// Two names of one image of Tyk, for an upgrade.
pub const IMAGES: [&str; 2] = ["routewright.test/tyk-managed:1", "routewright.test/tyk-managed:2"];

/// Loads the images and returns `spec.managed` for them. Without `redis-server` in `PATH`, the result lacks `redis`.
///
/// # Errors
/// When an image cannot be made or loaded.
pub async fn load_images(cluster: &'static Cluster, which: Which) -> Result<Value> {
    blocking(move || {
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
        let mut settings = serde_json::Map::from_iter([
            ("image".to_owned(), json!(IMAGES[0])),
            ("resources".to_owned(), resources.clone()),
            // The stand-in runs no scripts.
            ("javascript".to_owned(), json!(which != Which::Double)),
        ]);
        if let Some(program) = sh::which("redis-server") {
            let archive = at("redis-managed.tar");
            Image::new(image::REDIS)
                .program(&program, "/redis-server")
                .write(&archive)?;
            cluster.load(&archive)?;
            settings.insert(
                "redis".to_owned(),
                json!({"image": image::REDIS, "resources": resources}),
            );
        }
        Ok(settings.into())
    })
    .await
}
