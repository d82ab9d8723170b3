//! Makes a managed Gateway's documents with `routewright translate`, moves them to loopback, and counts what they hold.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::catalogue::{Host, RouteKind};
use super::certificates::Certificates;
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh;
use crate::bench::tyk::requests::gateway::find_free_address;
use crate::bench::tyk::requests::tokens::POLICY;

/// The ports of a managed Pod: HTTP, HTTPS, and Tyk's requests to itself.
const POD_PORTS: [u16; 3] = [62080, 62443, HOP_PORT];
const HOP_PORT: u16 = 63099;
/// The names of the Services and the addresses of the Pods in `kinds.yaml`.
const BACKENDS: [&str; 5] = [
    "web.shop.svc.cluster.local",
    "next.shop.svc.cluster.local",
    "other.shop.svc.cluster.local",
    "192.0.2.21",
    "192.0.2.22",
];

/// The output of `translate`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Translation {
    apis: Vec<Api>,
    port_apis: Vec<Api>,
    shared_apis: Vec<Api>,
    policies: Vec<Value>,
}

#[derive(Deserialize)]
struct Api {
    id: String,
    route: Option<String>,
    role: Option<String>,
    document: Value,
}

/// What the documents of one gateway hold. Each API is public, internal or a hop.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Inventory {
    pub(super) apis: usize,
    /// Of the compact JSON.
    pub(super) bytes: usize,
    public_apis: usize,
    internal_apis: usize,
    hop_apis: usize,
    /// Operations with middleware.
    public_operations: usize,
    other_operations: usize,
    pub(super) script_engines: usize,
    policies: usize,
    roles: BTreeMap<String, usize>,
}

impl Inventory {
    fn count(&mut self, api: &Api) {
        let field = |path: &str| api.document.pointer(&format!("/x-tyk-api-gateway/{path}"));
        let operations = field("middleware/operations").and_then(Value::as_object);
        let operations = operations.map_or(0, serde_json::Map::len);
        if field("info/state/internal") == Some(&json!(true)) {
            self.internal_apis += 1;
            self.other_operations += operations;
        } else if field("server/port") == Some(&json!(HOP_PORT)) {
            self.hop_apis += 1;
            self.other_operations += operations;
        } else {
            self.public_apis += 1;
            self.public_operations += operations;
        }
        let driver = field("middleware/global/pluginConfig/driver");
        self.script_engines += usize::from(driver == Some(&json!("otto")));
        self.apis += 1;
        self.bytes += api.document.to_string().len();
        let role = api.role.as_deref().unwrap_or("port");
        *self.roles.entry(role.to_owned()).or_default() += 1;
    }
}

pub(super) struct Documents {
    /// APIs and policies.
    pub(super) all: Vec<Value>,
    pub(super) inventory: Inventory,
    /// The ids of each route's APIs, by `namespace/name`.
    pub(super) ids: BTreeMap<String, Vec<String>>,
    /// The free ports that replace those of a Pod: HTTP, HTTPS and hops.
    pub(super) ports: [u16; 3],
}

/// Builds the class, the Gateway with its certificates, and the Services `web` and `next`.
fn list_platform(kind: &RouteKind, certificates: &Certificates, backends: [u16; 2]) -> Vec<Value> {
    let api = "gateway.networking.k8s.io/v1";
    let (mut objects, mut references) = (kind.shared.clone(), Vec::new());
    for bundle in &certificates.of_listener {
        references.push(json!({"name": bundle.secret}));
        objects.push(json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": "infra", "name": bundle.secret},
            "type": "kubernetes.io/tls", "stringData": {"tls.crt": bundle.certificate, "tls.key": bundle.key},
        }));
    }
    for (name, port) in ["web", "next"].into_iter().zip(backends) {
        objects.push(json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"namespace": "shop", "name": name}, "spec": {"ports": [{"port": port}]},
        }));
    }
    let everywhere = json!({"namespaces": {"from": "All"}});
    let listeners = json!([
        {"name": "http", "port": 80, "protocol": "HTTP", "allowedRoutes": everywhere},
        {"name": "https", "port": 443, "protocol": "HTTPS", "allowedRoutes": everywhere, "tls": {"certificateRefs": references}},
    ]);
    let mut gateway = kind.gateway.clone();
    gateway.insert("gatewayClassName".to_owned(), json!("tyk"));
    gateway.insert("listeners".to_owned(), listeners);
    let context =
        json!({"group": "tyk.tyk.io", "kind": "OperatorContext", "namespace": "infra", "name": "tyk"});
    objects.extend([
        json!({"apiVersion": "tyk.tyk.io/v1alpha1", "kind": "OperatorContext", "metadata": {"namespace": "infra", "name": "tyk"},
               "spec": {"managed": kind.managed, "clientAddress": kind.client_address}}),
        json!({"apiVersion": api, "kind": "GatewayClass", "metadata": {"name": "tyk"},
               "spec": {"controllerName": "routewright.dev/tyk", "parametersRef": context}}),
        json!({"apiVersion": api, "kind": "Gateway", "metadata": {"namespace": "infra", "name": "edge"}, "spec": gateway}),
    ]);
    objects
}

/// Puts loopback in place of the backends, and the certificates in place of their Secrets' names.
fn localise(mut text: String, certificates: &Certificates, hop_port: u16) -> Result<String> {
    text = text.replace(&format!("127.0.0.1:{HOP_PORT}"), &format!("127.0.0.1:{hop_port}"));
    for backend in BACKENDS {
        text = text.replace(backend, "127.0.0.1");
    }
    for bundle in &certificates.of_listener {
        let content = json!(format!("{}{}", bundle.certificate, bundle.key));
        let name = format!("\"(the content of Secret infra/{})\"", bundle.secret);
        text = text.replace(&name, &content.to_string());
    }
    if text.contains(".shop.svc.cluster.local:") {
        return Err(Error::other(format!("routes may name only {BACKENDS:?}")));
    }
    Ok(text)
}

impl Documents {
    /// Writes the file `manifests`, and translates it. `kind` gives the Gateway's settings and the shared objects.
    /// `backends` are the ports of `web` and `next`.
    pub(super) fn translate(
        operator: &Path,
        manifests: &Path,
        kind: &RouteKind,
        hosts: &[Host],
        certificates: &Certificates,
        backends: [u16; 2],
    ) -> Result<Self> {
        let mut objects = list_platform(kind, certificates, backends);
        objects.extend(hosts.iter().flat_map(|host| host.objects.clone()));
        let extensions = [vec!["all".to_owned()], kind.extensions.clone()].concat();
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        fs::write(manifests, list.to_string()).at("write", manifests)?;
        let mut command = sh::command(operator, ["translate", "-o", "json", "--extensions"]);
        command
            .arg(extensions.join(","))
            .arg("-f")
            .arg(manifests)
            .env_clear();
        let output = sh::output(command)?;
        // Exit code 1 reports a rejected route, which a kind may want. The requests show whether the routes work.
        if !matches!(output.status.code(), Some(0 | 1)) {
            let complaint = String::from_utf8_lossy(&output.stderr);
            return Err(Error::other(format!("translate: {}", sh::tail(&complaint, 5))));
        }
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        let mut ports = POD_PORTS;
        for port in &mut ports {
            *port = find_free_address()?.port();
        }
        let [_, _, hop_port] = ports;
        let translation: Translation = serde_json::from_str(&localise(printed, certificates, hop_port)?)
            .map_err(|e| Error::other(format!("the output of translate: {e}")))?;
        let policies = translation.policies.iter();
        let mut documents = Self {
            all: policies.map(|policy| json!({POLICY: policy})).collect(),
            inventory: Inventory::default(),
            ids: BTreeMap::new(),
            ports,
        };
        documents.inventory.policies = documents.all.len();
        let apis = [translation.apis, translation.port_apis, translation.shared_apis];
        apis.into_iter().flatten().for_each(|api| documents.add(api));
        Ok(documents)
    }

    fn add(&mut self, mut api: Api) {
        self.inventory.count(&api);
        if let Some(port) = api.document.pointer_mut("/x-tyk-api-gateway/server/port")
            && let Some((_, free)) = POD_PORTS
                .iter()
                .zip(self.ports)
                .find(|(fixed, _)| *port == **fixed)
        {
            *port = json!(free);
        }
        if let Some(route) = api.route {
            self.ids.entry(route).or_default().push(api.id);
        }
        self.all.push(api.document);
    }
}
