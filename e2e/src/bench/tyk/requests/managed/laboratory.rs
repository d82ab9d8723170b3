//! What the measurements of one run share, and the steps that both benchmarks take with a gateway.

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use serde::Serialize;
use serde_json::json;
use tokio::runtime::Runtime;

use super::backends;
use super::catalogue::{Catalogue, Host, RouteKind};
use super::certificates::Certificates;
use super::client::{Client, Probe, Tally};
use super::documents::{Documents, Inventory};
use crate::base::env::{read_variable, repository};
use crate::base::error::{Error, IoContext, Result};
use crate::bench::folder;
use crate::bench::tyk::requests::gateway::Gateway;
use crate::bench::tyk::requests::load::Backend;
use crate::bench::tyk::requests::tokens::Issuer;
use crate::install::operator;
use crate::install::tyk::Which;

/// The variables of a managed Pod, without its ports, folders and Redis. A test of the operator keeps the file up to date.
const VARIABLES: &str = include_str!("variables.json");
/// The attached OpenAPI document, unless `BENCH_OPENAPI` names another.
const OPENAPI: &str = "controllers/routewright/tests/tyk/tyk_extensions/generated.yaml";
/// Without an organisation, Tyk finds an imported key only if that begins with 24 hexadecimal digits.
const KEY: &str = "0123456789abcdef01234567";

pub(super) struct Laboratory {
    program: PathBuf,
    templates: PathBuf,
    operator: PathBuf,
    pub(super) folder: PathBuf,
    pub(super) runtime: Runtime,
    pub(super) backend: Backend,
    pub(super) certificates: Certificates,
    pub(super) catalogue: Catalogue,
}

/// A gateway that has loaded its documents.
pub(super) struct Subject {
    pub(super) gateway: Gateway,
    pub(super) client: Client,
    pub(super) probes: Vec<Probe>,
    inventory: Inventory,
}

/// The costs of a gateway's documents, before any request.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Footprint {
    #[serde(flatten)]
    pub(super) inventory: Inventory,
    /// The live heap after the reloads and a collection.
    pub(super) heap_mib: f64,
    pub(super) reload_cpu_seconds: f64,
}

impl Laboratory {
    pub(super) fn open() -> Result<Self> {
        let (program, templates) = Which::require()?;
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build();
        let runtime = runtime.at("start", "a runtime")?;
        let certificates =
            Certificates::generate().map_err(|e| Error::other(format!("issue the certificates: {e}")))?;
        let folder = folder()?;
        fs::write(folder.join("tyk-ca.pem"), &certificates.authority).at("write to", &folder)?;
        let (backend, issuer) = (Backend::start()?, Issuer::start()?);
        let h2c = backends::start(&runtime, None).at("bind", "127.0.0.1")?;
        let tls = backends::start(&runtime, Some(certificates.acceptor.clone())).at("bind", "127.0.0.1")?;
        let [web, canary] = backend.port;
        let file = read_variable("BENCH_OPENAPI").map_or_else(|| repository().join(OPENAPI), PathBuf::from);
        let openapi = fs::read_to_string(&file).at("read", &file)?;
        let options = (!openapi.contains("x-tyk-api-gateway")).then(|| json!({"basePath": "/app"}));
        let catalogue = Catalogue::read(&[
            ("$WEB", web.to_string()),
            ("$CANARY", canary.to_string()),
            ("$H2C", h2c.to_string()),
            ("$TLS", tls.to_string()),
            ("$FILTER", issuer.describe_filter().to_string()),
            ("$TOKEN", issuer.header.1.to_owned()),
            ("$KEY", KEY.to_owned()),
            ("$AUTHORITY", json!(certificates.authority).to_string()),
            ("$OPTIONS", json!(options).to_string()),
            ("$OPENAPI", json!(openapi).to_string()),
        ])?;
        Ok(Self {
            program,
            templates,
            operator: operator::binary()?,
            folder,
            runtime,
            backend,
            certificates,
            catalogue,
        })
    }

    /// Starts a gateway in the folder `name`. `kind` gives its settings and the shared objects.
    pub(super) fn start(&self, name: &str, kind: &RouteKind, hosts: Vec<Host>) -> Result<Subject> {
        let manifests = self.folder.join(format!("{name}-manifests.json"));
        let documents = Documents::translate(
            &self.operator,
            &manifests,
            kind,
            &hosts,
            &self.certificates,
            self.backend.port,
        )?;
        let mut variables: BTreeMap<String, String> =
            serde_json::from_str(VARIABLES).map_err(|e| Error::other(format!("variables.json: {e}")))?;
        let authority = self.folder.join("tyk-ca.pem").display().to_string();
        variables.insert("SSL_CERT_FILE".to_owned(), authority);
        // Tyk's default, which a managed Pod keeps. Its lines are a part of each reload.
        variables.insert("TYK_GW_LOGLEVEL".to_owned(), "info".to_owned());
        variables.extend(kind.variables.clone());
        let folder = self.folder.join(name);
        let gateway = Gateway::start(
            &self.program,
            &self.templates,
            &folder,
            &documents.all,
            &variables,
        )?;
        if kind.needs_keys {
            for (route, ids) in &documents.ids {
                gateway.add_key(&route.replace("shop/", &format!("{KEY}-")), ids)?;
            }
        }
        let [http, https, _] = documents.ports;
        Ok(Subject {
            gateway,
            client: self.build_client(http, https),
            probes: hosts.into_iter().map(|host| host.probe).collect(),
            inventory: documents.inventory,
        })
    }

    pub(super) fn build_client(&self, http: u16, https: u16) -> Client {
        Client {
            http: SocketAddr::from((Ipv4Addr::LOCALHOST, http)),
            https: SocketAddr::from((Ipv4Addr::LOCALHOST, https)),
            connector: self.certificates.connector.clone(),
        }
    }

    /// Sends each probe once: the proxy then has its connections, and each route is known to work.
    pub(super) fn warm_up(&self, client: &Client, probes: &[Probe]) -> Result<()> {
        let tally = self
            .runtime
            .block_on(client.send_while(probes, |sent| sent < probes.len()));
        require_success(&tally)
    }
}

pub(super) fn require_success(tally: &Tally) -> Result<()> {
    let Some(first) = tally.failures.first() else {
        return Ok(());
    };
    let (failed, sent) = (tally.failures.len(), tally.requests);
    Err(Error::other(format!(
        "{failed} of {sent} requests failed, such as {first}"
    )))
}

impl Subject {
    /// Reloads the gateway without a change, as an edit of any other route would.
    pub(super) fn measure_footprint(&self, reloads: u32) -> Result<Footprint> {
        // Otherwise the first reload would pay for the garbage of the writes.
        self.gateway.collect_garbage()?;
        let reload_cpu_seconds = self.gateway.measure_reloads(reloads)?;
        Ok(Footprint {
            inventory: self.inventory.clone(),
            heap_mib: self.gateway.read_heap()?,
            reload_cpu_seconds,
        })
    }
}

/// Returns what a route adds to a figure of an empty gateway.
pub(super) fn divide_among(routes: usize, figure: f64, of_empty: f64) -> f64 {
    (figure - of_empty) / routes as f64
}
