//! A Tyk on the cluster for scenarios, conformance and benchmarks: the stand-in as a Pod, or a given Tyk Gateway with
//! Redis as one, and the objects that lead Routewright to it. Knows its REST API; asserts nothing.

use std::collections::BTreeMap;
use std::fs;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::base::error::{Error, IoContext, Result};
use crate::base::net::Answer;
use crate::base::sh;
use crate::base::token::random_token;
use crate::base::wait::{self, PATIENCE, blocking};
use crate::cluster::Cluster;
use crate::install::tyk_chart;
use crate::tools::{Part, image, programs};

/// Port of the REST API.
pub const CONTROL: u16 = 8080;
/// Port of the Service for plain HTTP.
pub const HTTP: u16 = 80;
/// Port of the Service for HTTPS.
pub const HTTPS: u16 = 443;
/// Name of the Pod's Deployment, of the Service of the data plane and of the OperatorContext.
pub const NAME: &str = "tyk";
/// Organisation of everything that is made.
pub const ORG: &str = "routewright";

/// The ports that APIs may name, for HTTP or HTTPS, in a Tyk that is set up for extensions.
pub const OWN_PORTS: RangeInclusive<u16> = 9000..=9099;

/// Which Tyk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Which {
    /// The stand-in.
    Double,
    /// A gateway of Tyk: the program, and the folder `templates` of its source.
    Real {
        /// The program.
        program: PathBuf,
        /// The folder.
        templates: PathBuf,
    },
}

impl Which {
    /// The gateway that `TYK_GATEWAY_BIN` and `TYK_GATEWAY_TEMPLATES` give, if they do.
    ///
    /// # Errors
    /// [`Error::Missing`] when only one is set, a path is not there, or there is no `redis-server`.
    pub fn given() -> Result<Option<Self>> {
        let var = |name| {
            std::env::var_os(name)
                .filter(|v| !v.is_empty())
                .map(PathBuf::from)
        };
        let Some(program) = var("TYK_GATEWAY_BIN") else {
            return Ok(None);
        };
        let templates = var("TYK_GATEWAY_TEMPLATES").ok_or_else(|| {
            Error::Missing(
                "TYK_GATEWAY_TEMPLATES beside TYK_GATEWAY_BIN: the folder `templates` of the gateway's source"
                    .to_owned(),
            )
        })?;
        for path in [&program, &templates] {
            fs::metadata(path).at("find", path)?;
        }
        if sh::which("redis-server").is_none() {
            return Err(Error::Missing(
                "redis-server in PATH, beside the given gateway (Debian: apt-get install redis-server)"
                    .to_owned(),
            ));
        }
        Ok(Some(Self::Real { program, templates }))
    }

    /// Returns the program and the templates of the given gateway, for work that the stand-in cannot do.
    ///
    /// # Errors
    /// As [`Self::given`], and [`Error::Missing`] when no gateway is given.
    pub fn require() -> Result<(PathBuf, PathBuf)> {
        match Self::given()? {
            Some(Self::Real { program, templates }) => Ok((program, templates)),
            _ => Err(Error::Missing(
                "TYK_GATEWAY_BIN and TYK_GATEWAY_TEMPLATES: a Tyk Gateway and its templates".to_owned(),
            )),
        }
    }

    /// In a few words.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Double => "the stand-in",
            Self::Real { .. } => "Tyk Gateway",
        }
    }
}

/// The optional settings of a Tyk.
#[derive(Debug, Clone, Copy, Default)]
pub struct Setup {
    /// The settings that extensions need: raw header names, WebSockets and [`OWN_PORTS`].
    pub has_extensions: bool,
    /// The stand-in takes as long as Tyk Gateway: 4.1 ms to write an API, one after the other, and 0.5 ms per API for a reload.
    pub takes_time: bool,
    /// The stand-in reloads five times a second, and not once as Tyk Gateway does.
    pub is_quick: bool,
    /// The chart of `TYK_OSS_CHART`, if that is set, runs the Pods. They serve no HTTPS.
    pub prefers_chart: bool,
    /// Tyk Gateway requests CPU time, as a managed one does. Without that, a busy API server leaves it none.
    pub requests_cpu: bool,
}

/// A Tyk that runs.
pub struct Tyk {
    cluster: &'static Cluster,
    /// Its namespace.
    pub namespace: String,
    /// Which one.
    pub which: Which,
    /// Where the data plane answers, on [`HTTP`] and [`HTTPS`].
    pub address: IpAddr,
    /// The folder of the chart that runs its Pods.
    pub chart: Option<PathBuf>,
    control: IpAddr,
    secret: String,
}

impl std::fmt::Debug for Tyk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tyk")
            .field("namespace", &self.namespace)
            .field("which", &self.which)
            .finish_non_exhaustive()
    }
}

/// The stand-in's program: `TYK_DOUBLE_BINARY`, else built by Cargo as the operator's is.
///
/// # Errors
/// When the build fails.
pub fn double() -> Result<PathBuf> {
    programs::built("TYK_DOUBLE_BINARY", "routewright-tyk-double", "tyk-double")
}

impl Tyk {
    /// Runs it in a namespace that exists, and waits until its REST API and its address are there.
    ///
    /// # Errors
    /// When an image cannot be made or it does not get ready.
    pub async fn deploy(cluster: &'static Cluster, namespace: &str, which: Which) -> Result<Self> {
        Self::start(cluster, namespace, which, Setup::default()).await
    }

    /// Deploys a Tyk with other settings than the default ones.
    ///
    /// # Errors
    /// When an image cannot be made or Tyk does not get ready.
    pub async fn start(
        cluster: &'static Cluster,
        namespace: &str,
        which: Which,
        setup: Setup,
    ) -> Result<Self> {
        let secret = random_token()?;
        let (images, own) = (which.clone(), which.clone());
        blocking(move || load(cluster, &images)).await?;
        if matches!(which, Which::Real { .. }) {
            cluster.load_part(Part::Envoy).await?;
        }
        let chart = tyk_chart::find().filter(|_| setup.prefers_chart);
        if let Some(chart) = &chart {
            let (program, templates) = Which::require()?;
            blocking(move || tyk_chart::load_images(cluster, &program, &templates)).await?;
            tyk_chart::install(cluster, chart, namespace, &secret).await?;
        }
        let mut objects = match own {
            _ if chart.is_some() => Vec::new(),
            Which::Double => of_double(namespace, &secret, setup),
            Which::Real { .. } => of_gateway(namespace, &secret, setup)?,
        };
        let port = |name: &str, port: u16, target: &str| {
            let target = chart.as_ref().map_or(json!(target), |_| json!(CONTROL));
            json!({"name": name, "port": port, "targetPort": target})
        };
        let service = |name: &str, kind: &str, ports: Value| build_service(namespace, name, kind, ports);
        objects.push(service(
            NAME,
            "LoadBalancer",
            json!([port("http", HTTP, "http"), port("https", HTTPS, "https")]),
        ));
        objects.push(service(
            &format!("{NAME}-control"),
            "ClusterIP",
            json!([port("control", CONTROL, "control")]),
        ));
        cluster.apply(&json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string())?;
        let tyk = Self {
            chart,
            cluster,
            namespace: namespace.to_owned(),
            which,
            address: cluster.address(namespace, NAME).await?,
            control: cluster.cluster_ip(namespace, &format!("{NAME}-control")).await?,
            secret,
        };
        cluster
            .rollout(namespace, &format!("deploy/{}", tyk.deployment()))
            .await?;
        wait::eventually("the REST API of Tyk", PATIENCE, || async {
            match tyk.rest("GET", "/tyk/apis/oas", None).await {
                Ok(answer) if answer.status == 200 => Ok(()),
                Ok(answer) => Err(format!("{} {}", answer.status, answer.text())),
                Err(e) => Err(e.to_string()),
            }
        })
        .await?;
        Ok(tyk)
    }

    /// Name of the Deployment of its Pods.
    pub fn deployment(&self) -> &'static str {
        self.chart.as_ref().map_or(NAME, |_| tyk_chart::DEPLOYMENT)
    }

    /// URL of the REST API, from inside the cluster.
    pub fn url(&self) -> String {
        format!(
            "http://{NAME}-control.{}.svc.cluster.local:{CONTROL}",
            self.namespace
        )
    }

    /// The connection Secret, the OperatorContext with connection and data plane, and a GatewayClass of this name whose
    /// controller is `controller`. Base Gateways of the conformance suite have no context of their own, so the class's
    /// must do.
    ///
    /// # Errors
    /// When the API server refuses.
    pub fn class(&self, name: &str, controller: &str) -> Result<()> {
        self.class_with(name, controller, json!({}))
    }

    /// Applies the objects of [`Tyk::class`], with the fields of `spec` added to the OperatorContext.
    ///
    /// # Errors
    /// When the API server refuses.
    pub fn class_with(&self, name: &str, controller: &str, spec: Value) -> Result<()> {
        let list = build_class(
            &self.namespace,
            (name, controller),
            (&self.url(), &self.secret),
            spec,
        );
        self.cluster.apply(&list.to_string()).map(drop)
    }

    pub(crate) fn control_address(&self) -> std::net::SocketAddr {
        (self.control, CONTROL).into()
    }

    /// The credential of the REST API.
    pub fn secret(&self) -> &str {
        &self.secret
    }

    /// A request to the REST API, with the credential.
    ///
    /// # Errors
    /// When nothing answers.
    pub async fn rest(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Answer> {
        let body = body.map(|b| b.to_string().into_bytes()).unwrap_or_default();
        self.send(method, path, body).await
    }

    /// Sends a request like [`Tyk::rest`], with a body that need not be JSON.
    ///
    /// # Errors
    /// When nothing answers.
    pub async fn send(&self, method: &str, path: &str, body: Vec<u8>) -> Result<Answer> {
        let headers = [
            ("Host".to_owned(), "tyk".to_owned()),
            ("X-Tyk-Authorization".to_owned(), self.secret.clone()),
        ];
        self.cluster
            .request(self.control, CONTROL, method, path, &headers, body)
            .await
    }

    /// The documents that are loaded, by id.
    ///
    /// # Errors
    /// When the answer is not a list.
    pub async fn apis(&self) -> Result<BTreeMap<String, Value>> {
        read_apis(&self.rest("GET", "/tyk/apis/oas", None).await?)
    }

    /// A request to the data plane over plain HTTP.
    ///
    /// # Errors
    /// When nothing answers.
    pub async fn get(&self, host: &str, path: &str) -> Result<Answer> {
        self.cluster.fetch(host, self.address, HTTP, path).await
    }

    /// Waits until the data plane answers with this status and this text in it.
    ///
    /// # Errors
    /// [`Error::Timeout`].
    pub async fn answers(&self, host: &str, path: &str, status: u16, part: &str) -> Result<Answer> {
        wait::eventually(&format!("{status} under {host}{path}"), PATIENCE, || async {
            let answer = self.get(host, path).await.map_err(|e| e.to_string())?;
            if answer.status == status && answer.text().contains(part) {
                Ok(answer)
            } else {
                Err(format!("{} {}", answer.status, answer.text()))
            }
        })
        .await
    }
}

/// Reads Tyk's list of APIs, by id.
pub(crate) fn read_apis(answer: &Answer) -> Result<BTreeMap<String, Value>> {
    let list: Vec<Value> = serde_json::from_slice(&answer.body)
        .map_err(|e| Error::other(format!("list of APIs: {} {e}", answer.status)))?;
    let id = |api: &Value| Some(api.pointer("/x-tyk-api-gateway/info/id")?.as_str()?.to_owned());
    Ok(list
        .into_iter()
        .filter_map(|api| Some((id(&api)?, api)))
        .collect())
}

/// Returns a List of a GatewayClass and its connection. `spec` has further fields of the OperatorContext.
pub(crate) fn build_class(
    ns: &str,
    (name, controller): (&str, &str),
    (url, secret): (&str, &str),
    mut spec: Value,
) -> Value {
    if let Some(spec) = spec.as_object_mut() {
        spec.insert("secretRef".to_owned(), json!({"name": NAME}));
        spec.insert("dataPlane".to_owned(), json!({"serviceRef": {"name": NAME}}));
    }
    let metadata = json!({"name": NAME, "namespace": ns});
    let objects = json!([
        {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {
            "TYK_MODE": "ce", "TYK_URL": url, "TYK_AUTH": secret, "TYK_ORG": ORG}},
        {"apiVersion": "tyk.tyk.io/v1alpha1", "kind": "OperatorContext", "metadata": metadata, "spec": spec},
        {"apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass", "metadata": {"name": name}, "spec": {
            "controllerName": controller,
            "parametersRef": {"group": "tyk.tyk.io", "kind": "OperatorContext", "name": NAME, "namespace": ns}}},
    ]);
    json!({"apiVersion": "v1", "kind": "List", "items": objects})
}

/// Returns a Service that selects the Tyk of a namespace.
pub fn build_service(namespace: &str, name: &str, kind: &str, ports: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": namespace},
           "spec": {"type": kind, "selector": labels(), "ports": ports}})
}

fn labels() -> Value {
    json!({"app.kubernetes.io/name": "tyk"})
}

fn load(cluster: &'static Cluster, which: &Which) -> Result<()> {
    let at = |name: &str| cluster.scratch().join(name);
    match which {
        Which::Double => {
            let archive = at("tyk-double.tar");
            if !archive.exists() {
                image::of_double(&double()?, &archive)?;
            }
            cluster.load(&archive)
        }
        Which::Real { program, templates } => {
            let (gateway, redis) = (at("tyk.tar"), at("redis.tar"));
            if !gateway.exists() {
                // Half of it is what a debugger wants.
                let lean = at("tyk");
                sh::run({
                    let mut c = sh::command("strip", ["-o"]);
                    c.arg(&lean).arg(program);
                    c
                })?;
                image::Image::new(image::TYK)
                    .folder(templates, "/tyk/templates")?
                    .program(&lean, "/tyk/tyk")
                    .port(CONTROL)
                    .write(&gateway)?;
            }
            if !redis.exists() {
                let program =
                    sh::which("redis-server").unwrap_or_else(|| Path::new("redis-server").to_path_buf());
                image::Image::new(image::REDIS)
                    .program(&program, "/redis-server")
                    .write(&redis)?;
            }
            cluster.load(&gateway)?;
            cluster.load(&redis)
        }
    }
}

/// On a busy machine, the default of one second takes a working gateway out of its Service.
const PROBE_SECONDS: u32 = 20;

fn deployment(namespace: &str, containers: Value, volumes: Value) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": NAME, "namespace": namespace, "labels": labels()},
        "spec": {"replicas": 1, "selector": {"matchLabels": labels()}, "strategy": {"type": "Recreate"},
            "template": {"metadata": {"labels": labels()}, "spec": {
                "automountServiceAccountToken": false, "terminationGracePeriodSeconds": 1,
                "securityContext": {"runAsNonRoot": true, "fsGroup": 65532, "seccompProfile": {"type": "RuntimeDefault"}},
                "containers": containers, "volumes": volumes}}},
    })
}

fn confined() -> Value {
    json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}})
}

fn of_double(namespace: &str, secret: &str, setup: Setup) -> Vec<Value> {
    let mut args = format!("--listen 0.0.0.0:{CONTROL} --data 0.0.0.0:8000 --tls 0.0.0.0:8443");
    if setup.takes_time {
        args.push_str(" --write-cost 4100 --load-cost 500");
    }
    if setup.is_quick {
        args.push_str(" --tick 200");
    }
    if setup.has_extensions {
        let (from, to) = OWN_PORTS.into_inner();
        args = format!("{args} --raw-header-names --websockets --ports {from}-{to}");
    }
    let container = json!({
        "name": "double", "image": image::TYK_DOUBLE, "imagePullPolicy": "Never", "securityContext": confined(),
        "args": args.split(' ').collect::<Vec<_>>(),
        "env": [{"name": "TYK_DOUBLE_SECRET", "value": secret}],
        "ports": [{"name": "control", "containerPort": CONTROL}, {"name": "http", "containerPort": 8000},
                  {"name": "https", "containerPort": 8443}],
        "readinessProbe": {"httpGet": {"path": "/hello", "port": "control"}, "periodSeconds": 1, "timeoutSeconds": PROBE_SECONDS},
    });
    vec![deployment(namespace, json!([container]), json!([]))]
}

/// One listener of the gateway is either plain or TLS: it is TLS here, and the other port is a byte-for-byte forward
/// into it, so that both ports have the same APIs.
fn of_gateway(namespace: &str, secret: &str, setup: Setup) -> Result<Vec<Value>> {
    let extended = setup.has_extensions;
    let resources = setup.requests_cpu.then(|| json!({"requests": {"cpu": "100m"}}));
    let certificate = rcgen::generate_simple_self_signed(vec!["default.tyk.test".to_owned()])
        .map_err(|e| Error::other(format!("the gateway's own certificate: {e}")))?;
    let own_ports = json!({"ranges": [{"from": OWN_PORTS.start(), "to": OWN_PORTS.end()}]});
    let whitelist = extended.then(|| json!({"http": own_ports, "https": own_ports}));
    let config = json!({
        "ports_whitelist": whitelist, "ignore_canonical_mime_header_key": extended,
        "listen_address": "0.0.0.0", "listen_port": 8443, "secret": secret,
        "template_path": "/tyk/templates", "app_path": "/apps", "use_db_app_configs": false,
        "allow_insecure_configs": true, "enable_analytics": false, "log_level": "info",
        "storage": {"type": "redis", "host": "127.0.0.1", "port": 6379},
        "policies": {"policy_source": "file", "policy_path": "/policies"},
        "hash_keys": true, "hash_key_function": "sha256",
        "security": {"private_certificate_encoding_secret": "encoding-of-the-test"},
        "enable_custom_domains": true,
        "http_server_options": {
            "enable_strict_routes": true, "enable_path_prefix_matching": true, "enable_path_suffix_matching": true,
            "enable_websockets": extended, "use_ssl": true, "ssl_insecure_skip_verify": true,
            "certificates": [{"domain_name": "default.tyk.test", "cert_file": "/config/tls.crt", "key_file": "/config/tls.key"}],
        },
    });
    let envoy = json!({"static_resources": {
        "listeners": ([8000, CONTROL]).map(|port| json!({
            "name": port.to_string(), "address": {"socket_address": {"address": "0.0.0.0", "port_value": port}},
            "filter_chains": [{"filters": [{"name": "envoy.filters.network.tcp_proxy", "typed_config": {
                "@type": "type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy",
                "stat_prefix": "tyk", "cluster": "tyk"}}]}]})),
        "clusters": [{
            "name": "tyk", "connect_timeout": "30s", "type": "STATIC",
            "load_assignment": {"cluster_name": "tyk", "endpoints": [{"lb_endpoints": [{"endpoint": {
                "address": {"socket_address": {"address": "127.0.0.1", "port_value": 8443}}}}]}]},
            "transport_socket": {"name": "envoy.transport_sockets.tls", "typed_config": {
                "@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
                "sni": "default.tyk.test"}}}],
    }});
    let mount = |name: &str, path: &str| json!({"name": name, "mountPath": path});
    let containers = json!([
        {"name": "redis", "image": image::REDIS, "imagePullPolicy": "Never", "securityContext": confined(),
         "args": ["--bind", "127.0.0.1", "--save", "", "--appendonly", "no", "--dir", "/tmp"]},
        {"name": "gateway", "image": image::TYK, "imagePullPolicy": "Never", "securityContext": confined(),
         "args": ["--conf", "/config/tyk.json"], "workingDir": "/state", "resources": resources,
         "env": [{"name": "TYK_GW_PIDFILELOCATION", "value": "/state/tyk.pid"}],
         "ports": [{"name": "https", "containerPort": 8443}],
         "readinessProbe": {"httpGet": {"path": "/hello", "port": "https", "scheme": "HTTPS"}, "periodSeconds": 1,
            "timeoutSeconds": PROBE_SECONDS},
         "volumeMounts": [mount("config", "/config"), mount("apps", "/apps"), mount("policies", "/policies"), mount("state", "/state")]},
        {"name": "plain", "image": image::ENVOY, "imagePullPolicy": "Never", "securityContext": confined(),
         "args": ["-c", "/config/envoy.json", "--concurrency", "1", "--log-level", "warn"], "resources": resources,
         "ports": [{"name": "http", "containerPort": 8000}, {"name": "control", "containerPort": CONTROL}],
         "volumeMounts": [mount("config", "/config")]},
    ]);
    let volumes = json!([
        {"name": "config", "secret": {"secretName": "tyk-config"}},
        {"name": "apps", "emptyDir": {}}, {"name": "policies", "emptyDir": {}}, {"name": "state", "emptyDir": {}},
    ]);
    let files = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "tyk-config", "namespace": namespace},
        "stringData": {
            "tyk.json": config.to_string(), "envoy.json": envoy.to_string(),
            "tls.crt": certificate.cert.pem(), "tls.key": certificate.signing_key.serialize_pem(),
        },
    });
    Ok(vec![files, deployment(namespace, containers, volumes)])
}
