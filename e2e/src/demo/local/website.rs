//! Traefik and Garage beside a control plane, for the demo of a website.

use std::path::Path;
use std::time::Instant;

use serde_json::json;

use crate::backend::control_plane::{ControlPlane, build_namespace, build_service};
use crate::base::error::Result;
use crate::demo::site::{Site, Venue};
use crate::demo::website::{Entrances, NAMESPACE, ROOT_DOMAIN};
use crate::demo::{self, note, seconds, step};
use crate::install::garage::{Garage, S3, WEB};
use crate::install::traefik::{self, NAME};

async fn start_garage(plane: &ControlPlane, program: &Path) -> Result<Garage> {
    let processes = &plane.processes;
    let take = || processes.take_address().map(|address| address.port());
    let ports = [take()?, take()?, take()?, take()?];
    let (garage, command) = Garage::prepare(program, processes.folder(), ROOT_DOMAIN, ports)?;
    processes.start("garage", &command)?;
    garage.assign_only_node().await?;
    let range = json!({"apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR", "metadata": {"name": "loopback"},
        "spec": {"cidrs": ["127.0.0.0/30"]}});
    let token = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": NAMESPACE, "name": "garage-admin-token"},
        "stringData": {"token": garage.token()}});
    plane.apply_all(&[build_namespace(NAMESPACE), range, token])?;
    let ports = [("web", WEB), ("s3", S3)]
        .map(|(name, port)| json!({"name": name, "port": garage.address(port).port()}));
    let spec = json!({"clusterIP": "127.0.0.1", "ports": ports});
    let service = [build_service(NAMESPACE, "garage", &spec)];
    processes.wait_for("Garage's Service", || plane.apply_all(&service))?;
    Ok(garage)
}

/// The file in a kept demo's folder that a shell reads.
pub(super) const VARIABLES: &str = "variables.sh";

/// Shows the demo from its third step on. Returns the URL of the page.
pub(crate) async fn show(plane: &ControlPlane, garage: &Path, operator: &Path, keep: bool) -> Result<String> {
    step(
        3,
        "Traefik",
        "A gateway: it serves Ingresses of class \"traefik\" and routes of Gateway \"traefik\", on one port.",
    );
    let begun = Instant::now();
    let entry_points = traefik::start(plane)?;
    let address = entry_points.http;
    note(format!("answers on {address} after {}", seconds(begun)));

    step(4, "Garage", "The object store that holds the page.");
    let begun = Instant::now();
    let garage = start_garage(plane, garage).await?;
    note(format!("healthy after {}", seconds(begun)));

    let flags = [
        "--enable-garage-buckets",
        "--enable-garage-keys",
        "--enable-ingress",
        "--enable-gateway-api",
    ];
    step(
        5,
        "Routewright",
        &format!("$ routewright run {}", flags.join(" ")),
    );
    let begun = Instant::now();
    plane.start_operator(operator, &flags)?;
    note(format!("ready after {}", seconds(begun)));

    let site = Site {
        venue: Venue::Local(plane),
        address,
    };
    let entrances = Entrances {
        class: NAME,
        parent: json!({"name": NAME, "namespace": NAME}),
    };
    demo::website::story(&site, &garage, &entrances, keep).await?;
    plane.kubectl(&["config", "set-context", "--current", "--namespace", NAMESPACE])?;
    let variables = format!(
        "export GATEWAY_CLASS={NAME} ADDRESS={} HTTP_PORT={} HTTPS_PORT={} WEB_PORT={} S3_HOST=localhost S3_PORT={}\n",
        address.ip(),
        address.port(),
        entry_points.https.port(),
        garage.address(WEB).port(),
        garage.address(S3).port(),
    );
    plane.processes.write(VARIABLES, &variables)?;
    Ok(format!("http://{}:{}/", demo::website::HOST, address.port()))
}
