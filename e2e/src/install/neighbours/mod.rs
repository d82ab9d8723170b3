//! Garage, Tyk and the operator as processes beside a control plane, for tests with the programs that run next to Routewright.

pub mod acme;
pub mod argo_cd;
pub mod chromium;
pub mod keycloak;
pub mod login_proxy;
mod network;

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

use serde_json::json;

use crate::backend::control_plane::{ControlPlane, build_namespace, build_service};
use crate::backend::processes::Processes;
use crate::base::error::{IoContext, Result};
use crate::base::sh;
use crate::base::token::random_token;
use crate::install::garage::{ADMIN, Garage, S3, WEB};
use crate::install::operator;
use crate::install::tyk::{self, Which};
use crate::tools::prebuilt::{GARAGE, KUBERNETES_1_34, Prebuilt, VALKEY};

pub use network::APPLICATION;

/// The namespace of the Gateway `public`, the GarageCluster `garage`, and the Services `garage` and `web`.
pub const NAMESPACE: &str = "shop";
/// The root domain of Garage's websites.
pub const ROOT_DOMAIN: &str = ".example.test";

/// The stand-in for Tyk takes names below `localhost` for loopback.
const FLAGS: &str = "run --leader-elect=false --cluster-domain localhost --metrics-addr 127.0.0.1:0 --probe-addr 127.0.0.1:0 \
                     --enable-garage-buckets --enable-garage-keys --enable-ingress --enable-gateway-api --enable-tyk \
                     --enable-tyk-policies --enable-tyk-sessions --tyk-extensions exact-path,data-planes,redirect-path,cors";

/// The addresses of a Tyk.
#[derive(Debug, Clone, Copy)]
pub struct TykAddresses {
    control: SocketAddr,
    /// The Gateway `public` answers here.
    pub public: SocketAddr,
    /// Port 80 of a Gateway `secure`. Only a Tyk Gateway opens it.
    pub http: SocketAddr,
    /// Port 443 of that Gateway.
    pub https: SocketAddr,
}

/// A platform without Pods. Everything ends when it is dropped.
pub struct Platform {
    operator: Option<Processes>,
    /// The cluster.
    pub plane: ControlPlane,
    /// Its Garage.
    pub garage: Garage,
    /// Its Tyk: the given gateway, or else the stand-in.
    pub tyk: TykAddresses,
    /// The port of the Service `web`, which answers [`APPLICATION`].
    pub application: u16,
}

fn await_listener(plane: &ControlPlane, address: SocketAddr) -> Result<()> {
    let connect = || TcpStream::connect(address).at("connect to", address.to_string());
    plane
        .processes
        .wait_for("a process that listens", connect)
        .map(drop)
}

fn start_valkey(plane: &ControlPlane, name: &str) -> Result<SocketAddr> {
    let address = plane.processes.take_address()?;
    let program = Prebuilt::open()?.program(VALKEY, "valkey-server")?;
    let port = address.port().to_string();
    let flags = ["--bind", "127.0.0.1", "--save", "", "--port", &port];
    plane.processes.start(name, &sh::command(program, flags))?;
    await_listener(plane, address).map(|()| address)
}

/// Starts Tyk. A gateway reaches its backends through `network`.
fn start_tyk(plane: &ControlPlane, secret: &str, network: SocketAddr) -> Result<TykAddresses> {
    let (processes, folder) = (&plane.processes, plane.processes.folder());
    let take = || processes.take_address();
    let mut addresses = TykAddresses {
        control: take()?,
        public: take()?,
        http: take()?,
        https: take()?,
    };
    let mut command;
    if let Some(Which::Real { program, templates }) = Which::given()? {
        addresses.public = addresses.control;
        for name in ["apps", "policies"] {
            fs::create_dir(folder.join(name)).at("create", name)?;
        }
        let config = json!({
            "listen_address": "127.0.0.1", "listen_port": addresses.control.port(), "secret": secret,
            "template_path": templates, "app_path": folder.join("apps"), "allow_insecure_configs": true,
            "storage": {"type": "redis", "host": "127.0.0.1", "port": start_valkey(plane, "tyk-valkey")?.port()},
            "policies": {"policy_source": "file", "policy_path": folder.join("policies")},
            "hash_keys": true, "hash_key_function": "sha256", "enable_custom_domains": true,
            "ports_whitelist": {"http": {"ports": [addresses.http.port()]}, "https": {"ports": [addresses.https.port()]}},
            "http_server_options":
                {"enable_strict_routes": true, "enable_path_prefix_matching": true, "enable_path_suffix_matching": true},
        });
        processes.write("tyk.json", &config.to_string())?;
        command = sh::command(program, ["--conf", "tyk.json"]);
        command.env("HTTP_PROXY", format!("socks5://{network}"));
        // Tyk fetches the keys of service accounts from the API server.
        command.env("SSL_CERT_FILE", folder.join("pki/apiserver.crt"));
    } else {
        let flags = format!("--listen {} --data {}", addresses.control, addresses.public);
        command = sh::command(tyk::double()?, flags.split(' '));
        command.env("TYK_DOUBLE_SECRET", secret);
    }
    processes.start("tyk", &command)?;
    await_listener(plane, addresses.control).map(|()| addresses)
}

async fn start_garage(plane: &ControlPlane, program: &Path) -> Result<Garage> {
    let take = || plane.processes.take_address().map(|address| address.port());
    let ports = [take()?, take()?, take()?, take()?];
    let (garage, command) = Garage::prepare(program, plane.processes.folder(), ROOT_DOMAIN, ports)?;
    plane.processes.start("garage", &command)?;
    garage.assign_only_node().await?;
    Ok(garage)
}

impl Platform {
    /// Starts everything but the operator.
    ///
    /// # Errors
    /// When a program cannot be fetched, ends, or does not get ready.
    pub async fn start() -> Result<Self> {
        Self::start_with(&Prebuilt::open()?.program(GARAGE, "garage")?).await
    }

    /// The same with another program of Garage.
    ///
    /// # Errors
    /// As for [`start`](Self::start).
    pub async fn start_with(garage: &Path) -> Result<Self> {
        let prebuilt = Prebuilt::open()?;
        let plane = ControlPlane::start(&prebuilt, KUBERNETES_1_34, &operator::binary()?)?;
        let (network, secret) = (network::start(&plane)?, random_token()?);
        let platform = Self {
            operator: None,
            garage: start_garage(&plane, garage).await?,
            tyk: start_tyk(&plane, &secret, network)?,
            application: network.port(),
            plane,
        };
        platform.furnish(&secret).map(|()| platform)
    }

    fn furnish(&self, secret: &str) -> Result<()> {
        let tyk = self.tyk;
        self.plane.publish(NAMESPACE, tyk::NAME, tyk.public)?;
        let own_ports = json!([
            {"port": 80, "protocol": "HTTP", "targetPort": tyk.http.port()},
            {"port": 443, "protocol": "HTTPS", "targetPort": tyk.https.port()},
        ]);
        let planes = json!({"dataPlanes": [{"gateways": ["shop/secure"], "serviceRef": {"name": "secure"}, "ports": own_ports}]});
        let url = format!("http://{}", tyk.control);
        let class = tyk::build_class(NAMESPACE, ("tyk", "routewright.dev/tyk"), (&url, secret), planes);
        self.plane.apply(&class.to_string())?;
        let metadata = |name: &str| json!({"namespace": NAMESPACE, "name": name});
        let service = |name, port: u16| build_service(NAMESPACE, name, &json!({"ports": [{"port": port}]}));
        let secure = json!({"ports": [{"name": "http", "port": 80}, {"name": "https", "port": 443}]});
        let connection = json!({"adminApiEndpoint": format!("http://{}", self.garage.address(ADMIN)),
            "s3ApiEndpoint": format!("http://{}", self.garage.address(S3)),
            "adminTokenSecretRef": {"name": "garage", "key": "token"}});
        self.plane.apply_all(&[
            build_namespace(NAMESPACE),
            service("web", self.application),
            service("garage", self.garage.address(WEB).port()),
            build_service(NAMESPACE, "secure", &secure),
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata("garage"), "stringData": {"token": self.garage.token()}}),
            json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": metadata("garage"),
                "spec": {"connectTo": connection, "webApi": {"rootDomain": ROOT_DOMAIN}}}),
            json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway", "metadata": metadata("public"),
                "spec": {"gatewayClassName": "tyk", "listeners": [{"name": "http", "protocol": "HTTP", "port": tyk.public.port()}]}}),
        ])
    }

    /// Starts the operator with the administrator's rights.
    ///
    /// # Errors
    /// When it cannot be built or started.
    pub fn start_operator(&mut self) -> Result<()> {
        self.start_release(&operator::binary()?)
    }

    /// Starts this program in place of the running operator.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn start_release(&mut self, program: &Path) -> Result<()> {
        self.stop_operator();
        let (own, mut command) = (Processes::new()?, sh::command(program, FLAGS.split(' ')));
        own.start("routewright", command.env("KUBECONFIG", &self.plane.kubeconfig))?;
        self.operator = Some(own);
        Ok(())
    }

    /// Kills the operator.
    pub fn stop_operator(&mut self) {
        self.operator = None;
    }

    /// The file that leads to the cluster.
    pub fn kubeconfig(&self) -> &Path {
        &self.plane.kubeconfig
    }
}

impl Drop for Platform {
    /// The logs go with the processes, so a failing test prints their ends.
    fn drop(&mut self) {
        let all = self.operator.iter().chain([&self.plane.processes]);
        let files = all
            .filter_map(|processes| fs::read_dir(processes.folder()).ok())
            .flatten()
            .flatten();
        for file in files.filter(|_| std::thread::panicking()).map(|file| file.path()) {
            if file.extension().is_some_and(|end| end == "log") && !file.ends_with("audit.log") {
                let log = fs::read_to_string(&file).unwrap_or_default();
                sh::say(format!("{}:\n{}", file.display(), sh::tail(&log, 12)));
            }
        }
    }
}
