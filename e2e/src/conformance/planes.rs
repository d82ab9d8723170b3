//! The data planes of a conformance run with extensions: a Service and ports of Tyk for each Gateway that gets requests.
//! The suite expects its Gateways to be separate, even where their listeners have the same port and hostname.

use std::net::IpAddr;

use serde_json::{Value, json};

use crate::backend::addresses;
use crate::base::error::{Error, Result};
use crate::cluster::Cluster;
use crate::install::tyk::{OWN_PORTS, Tyk, Which, build_service};
use crate::install::tyk_managed::load_images;

const NAMESPACE: &str = "gateway-conformance-infra";

/// The extensions that add a feature to the report.
pub(super) const EXTENSIONS: [&str; 2] = ["all", "grpc-routes"];

/// The Gateways that get requests, with the ports of their listeners.
const SEPARATE: [(&str, &[u16]); 16] = [
    ("same-namespace", &[80]),
    ("same-namespace-with-https-listener", &[443]),
    ("same-namespace-with-http-listener-on-8080", &[8080]),
    ("all-namespaces", &[80]),
    ("backend-namespaces", &[80]),
    ("http-listener-isolation", &[80]),
    ("http-listener-isolation-with-hostname-intersection", &[80]),
    ("httproute-hostname-intersection", &[80]),
    ("httproute-hostname-intersection-all", &[80]),
    ("httproute-listener-hostname-matching", &[80]),
    ("httproute-listener-port-matching", &[80, 8080, 8090]),
    ("grpcroute-listener-hostname-matching", &[80]),
    ("gateway-dual-parentref", &[80]),
    ("gateway-section-name", &[80]),
    ("gateway-with-listener-sets-http-routing", &[80]),
    ("gateway-with-listener-sets-test-allowed-routes", &[80]),
];

/// The Service of all other Gateways, whose status alone is tested, and their ports.
const SHARED: (&str, &[u16]) = ("other-gateways", &[80, 443, 8080]);

/// Returns the Services, and the fields for the class's OperatorContext.
fn build_objects(namespace: &str) -> (Vec<Value>, Value) {
    let mut free = OWN_PORTS;
    let hop_port = free.next();
    let (mut services, mut entries) = (Vec::new(), Vec::new());
    for (name, ports) in SEPARATE.into_iter().chain([SHARED]) {
        let (mut exposed, mut mapped) = (Vec::new(), Vec::new());
        for (port, target) in ports.iter().zip(&mut free) {
            let protocol = if *port == 443 { "HTTPS" } else { "HTTP" };
            exposed.push(json!({"name": format!("port-{port}"), "port": port, "targetPort": target}));
            mapped.push(json!({"port": port, "protocol": protocol, "targetPort": target}));
        }
        services.push(build_service(namespace, name, "LoadBalancer", exposed.into()));
        entries.push(match name == SHARED.0 {
            true => json!({"serviceRef": {"name": name}, "ports": mapped}),
            false => json!({"gateways": [format!("{NAMESPACE}/{name}")], "serviceRef": {"name": name}, "ports": mapped}),
        });
    }
    let gateway = json!({"rawHeaderNames": true, "websockets": true, "http2": true, "hopPort": hop_port, "reservedPorts": [8000, 8080, 8443]});
    (services, json!({"gateway": gateway, "dataPlanes": entries}))
}

/// Applies the Services and the class. Returns the address that the Gateways without a Service of their own can request.
pub(super) async fn apply(cluster: &Cluster, tyk: &Tyk, class: &str, controller: &str) -> Result<IpAddr> {
    let (services, spec) = build_objects(&tyk.namespace);
    cluster.apply(&json!({"apiVersion": "v1", "kind": "List", "items": services}).to_string())?;
    tyk.class_with(class, controller, spec)?;
    cluster.address(&tyk.namespace, SHARED.0).await
}

/// Loads the images of managed data planes. Returns an address that the node's load balancer gives only on request, and the
/// chart's values.
pub(super) async fn prepare_managed(
    cluster: &'static Cluster,
    which: Which,
    class: &str,
) -> Result<(IpAddr, Value)> {
    let settings = load_images(cluster, which).await?;
    let usable = format!("{}.5", addresses::LOAD_BALANCERS).parse();
    let managed = json!({"enabled": true, "className": class, "replicas": 1, "settings": settings});
    Ok((
        usable.map_err(|e| Error::other(format!("the usable address: {e}")))?,
        json!({"tyk": {"managed": managed, "extensions": EXTENSIONS}}),
    ))
}
