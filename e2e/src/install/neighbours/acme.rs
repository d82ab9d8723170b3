//! cert-manager's controller and the ACME server Pebble beside a control plane. Every name leads to loopback.

pub mod on_node;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};

use super::Platform;
use crate::backend::control_plane::build_namespace;
use crate::backend::processes::Processes;
use crate::base::env::read_variable;
use crate::base::error::{Error, Result};
use crate::base::sh;
use crate::tools::{Need, require};

const NEEDS: [Need; 2] = [
    Need {
        what: "pebble",
        package: "pebble",
        hint: "the ACME server for tests",
    },
    Need {
        what: "curl",
        package: "curl",
        hint: "curl 7.88 or newer",
    },
];

/// A build of cert-manager, which has no package.
#[derive(Debug)]
pub struct CertManager {
    program: String,
    crds: String,
}

const FLAGS: &str = "--leader-elect=false --cluster-resource-namespace cert-manager \
                     --metrics-listen-address 127.0.0.1:0 --internal-healthz-listen-address 127.0.0.1:0";

/// The addresses of Pebble and of its DNS server.
#[derive(Debug)]
struct Pebble {
    api: SocketAddr,
    management: SocketAddr,
    dns: SocketAddr,
    dns_management: SocketAddr,
}

impl Pebble {
    /// Starts both servers, which validate challenges at `http_port`. `prepare` decides in which network a program runs.
    fn start(processes: &Processes, http_port: u16, prepare: impl Fn(PathBuf) -> Command) -> Result<Self> {
        require(&NEEDS)?;
        let take = || processes.take_address();
        let (mut dns, dns_management, api, management) = (take()?, take()?, take()?, take()?);
        // The harness claims a port by its UDP socket on 127.0.0.1.
        dns.set_ip([127, 0, 0, 2].into());
        let locate = |name| sh::which(name).unwrap_or_else(|| name.into());
        let flags =
            format!("-dns01 {dns} -management {dns_management} -http01= -https01= -tlsalpn01= -defaultIPv6=");
        processes.start(
            "dns",
            prepare(locate("pebble-challtestsrv")).args(flags.split(' ')),
        )?;
        let own = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()])
            .map_err(|error| Error::other(format!("Pebble's own certificate: {error}")))?;
        let config = json!({"pebble": {
            "listenAddress": api, "managementListenAddress": management, "httpPort": http_port,
            "certificate": processes.write("pebble.crt", &own.cert.pem())?,
            "privateKey": processes.write("pebble.key", &own.signing_key.serialize_pem())?,
        }});
        processes.write("pebble.json", &config.to_string())?;
        let mut command = prepare(locate("pebble"));
        command.args(["-config", "pebble.json", "-dnsserver", &dns.to_string()]);
        // Each order gets a new challenge, so that a renewal passes through Tyk too.
        command.envs([
            ("PEBBLE_AUTHZREUSE", "0"),
            ("PEBBLE_VA_NOSLEEP", "1"),
            ("PEBBLE_WFE_NONCEREJECT", "0"),
        ]);
        processes.start("pebble", &command)?;
        Ok(Self {
            api,
            management,
            dns,
            dns_management,
        })
    }

    /// Waits for Pebble, and returns the file with the root of its certificates.
    fn fetch_root(&self, processes: &Processes, curl: impl Fn() -> Command) -> Result<PathBuf> {
        let url = format!("https://{}/roots/0", self.management);
        let root = processes.wait_for("Pebble's root", || {
            let mut command = curl();
            command.args(["--silent", "--fail", "--insecure", "--noproxy", "*", &url]);
            sh::run(command)
        })?;
        processes.write("pebble-root.crt", &root)
    }

    fn build_issuer(&self, name: &str, http01: &Value) -> Value {
        json!({"apiVersion": "cert-manager.io/v1", "kind": "ClusterIssuer", "metadata": {"name": name},
            "spec": {"acme": {"server": format!("https://{}/dir", self.api), "skipTLSVerify": true,
                "privateKeySecretRef": {"name": "account"}, "solvers": [{"http01": http01}]}}})
    }
}

impl CertManager {
    /// Returns the build that `CERT_MANAGER_BIN` and `CERT_MANAGER_CRDS` name.
    pub fn given() -> Option<Self> {
        Some(Self {
            program: read_variable("CERT_MANAGER_BIN")?,
            crds: read_variable("CERT_MANAGER_CRDS")?,
        })
    }

    /// Starts both programs, with the ClusterIssuer `pebble`, which solves challenges through the Gateway `secure`. Returns the file with the root
    /// of its certificates.
    ///
    /// # Errors
    /// When a program is missing, ends, or does not get ready.
    pub fn start(&self, platform: &Platform) -> Result<PathBuf> {
        let plane = &platform.plane;
        let pebble = Pebble::start(&plane.processes, platform.tyk.http.port(), Command::new)?;
        let root = pebble.fetch_root(&plane.processes, || Command::new("curl"))?;
        plane.kubectl(&["apply", "--server-side", "-f", &self.crds])?;
        let solver = json!({"gatewayHTTPRoute": {"serviceType": "ClusterIP",
            "parentRefs": [{"kind": "Gateway", "name": "secure", "namespace": super::NAMESPACE}]}});
        let objects = [
            build_namespace("cert-manager"),
            pebble.build_issuer("pebble", &solver),
        ];
        plane
            .processes
            .wait_for("the CRDs of cert-manager", || plane.apply_all(&objects))?;
        let mut command = sh::command(&self.program, FLAGS.split(' '));
        command.args(["--kubeconfig", "kubeconfig", "--enable-gateway-api"]);
        // Its own check of a challenge asks port 80 of the name and follows redirects. Neither may leave loopback.
        let proxy = format!("http://{}", platform.tyk.http);
        command.envs([("HTTP_PROXY", &proxy), ("HTTPS_PROXY", &proxy)]);
        plane.processes.start("cert-manager", &command)?;
        Ok(root)
    }
}
