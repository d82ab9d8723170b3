//! Traefik: a process beside a control plane, or a Pod.

use std::net::SocketAddr;

use serde_json::json;

use crate::backend::control_plane::{ControlPlane, build_namespace};
use crate::base::error::Result;
use crate::base::sh;
use crate::cluster::Cluster;
use crate::tools::prebuilt::{Prebuilt, TRAEFIK};
use crate::tools::{Part, image};

/// The name of the classes, the Gateway, its Service and their namespace.
pub const NAME: &str = "traefik";

/// The addresses of a Traefik beside a control plane.
#[derive(Debug, Clone, Copy)]
pub struct EntryPoints {
    /// Its Gateway and every Ingress answer here.
    pub http: SocketAddr,
    /// Free for an HTTPS listener.
    pub https: SocketAddr,
}

/// Starts Traefik, and returns its addresses once its Gateway is programmed.
///
/// # Errors
/// When it cannot be fetched, ends, or does not get ready.
pub fn start(plane: &ControlPlane) -> Result<EntryPoints> {
    let program = Prebuilt::open()?.program(TRAEFIK, "traefik")?;
    let address = plane.processes.take_address()?;
    let https = plane.processes.take_address()?;
    plane.publish(NAME, NAME, address)?;
    let api = "gateway.networking.k8s.io/v1";
    let listener = json!({"name": "web", "protocol": "HTTP", "port": address.port(), "allowedRoutes": {"namespaces": {"from": "All"}}});
    plane.apply_all(&[
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": {"name": NAME},
            "spec": {"controller": "traefik.io/ingress-controller"}}),
        json!({"apiVersion": api, "kind": "GatewayClass", "metadata": {"name": NAME},
            "spec": {"controllerName": "traefik.io/gateway-controller"}}),
        json!({"apiVersion": api, "kind": "Gateway", "metadata": {"namespace": NAME, "name": NAME},
            "spec": {"gatewayClassName": NAME, "listeners": [listener]}}),
    ])?;
    // The API server refuses an endpoint on loopback, so Traefik must connect to the cluster IP of a Service.
    let config = json!({
        "global": {"checkNewVersion": false, "sendAnonymousUsage": false},
        "entryPoints": {"web": {"address": address, "asDefault": true}, "websecure": {"address": https}},
        "providers": {
            "providersThrottleDuration": "100ms",
            "kubernetesIngress": {"nativeLBByDefault": true, "ingressEndpoint": {"publishedService": format!("{NAME}/{NAME}")}},
            "kubernetesGateway": {"nativeLBByDefault": true, "statusAddress": {"ip": address.ip()}},
        },
    });
    plane.processes.write("traefik.yaml", &config.to_string())?;
    plane.start_client(NAME, sh::command(program, ["--configFile", "traefik.yaml"]))?;
    let is_programmed = [
        "-n",
        NAME,
        "wait",
        "gateway",
        NAME,
        "--for=condition=Programmed",
        "--timeout=2s",
    ];
    plane.wait_for("Traefik's Gateway", &is_programmed)?;
    Ok(EntryPoints { http: address, https })
}

/// Runs Traefik as a Pod that serves every Ingress, and returns the address of its ports 80 and 443.
///
/// # Errors
/// When it cannot be fetched, or does not get ready.
pub async fn deploy(cluster: &'static Cluster, namespace: &str) -> Result<std::net::IpAddr> {
    cluster.load_part(Part::Traefik).await?;
    cluster.apply(
        &include_str!("traefik.yaml")
            .replace("NAMESPACE", namespace)
            .replace("IMAGE", image::TRAEFIK),
    )?;
    cluster.rollout(namespace, "deploy/traefik").await?;
    cluster.address(namespace, NAME).await
}

/// Deploys one Traefik for all scenarios of a cluster, and returns its address.
///
/// # Errors
/// As [`deploy`].
pub async fn share(cluster: &'static Cluster) -> Result<std::net::IpAddr> {
    const NAMESPACE: &str = "routewright-traefik";
    let work = async {
        cluster.apply(&build_namespace(NAMESPACE).to_string())?;
        deploy(cluster, NAMESPACE).await.map(drop)
    };
    cluster.once(NAMESPACE, work).await?;
    cluster.address(NAMESPACE, NAME).await
}
