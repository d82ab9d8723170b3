//! cert-manager's controller and the ACME server Pebble beside a control plane. Every name leads to loopback.

use std::path::PathBuf;

use serde_json::json;

use super::{Platform, await_listener};
use crate::backend::control_plane::build_namespace;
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

/// Starts Pebble, and returns the URLs of its directory and of its root certificate.
fn start_pebble(platform: &Platform) -> Result<[String; 2]> {
    require(&NEEDS)?;
    let processes = &platform.plane.processes;
    let take = || processes.take_address();
    let (mut dns, api, management) = (take()?, take()?, take()?);
    // The harness claims a port by its UDP socket on 127.0.0.1.
    dns.set_ip([127, 0, 0, 2].into());
    let locate = |name| sh::which(name).unwrap_or_else(|| name.into());
    let flags = format!(
        "-dns01 {dns} -management {} -http01= -https01= -tlsalpn01= -defaultIPv6=",
        take()?
    );
    processes.start(
        "dns",
        &sh::command(locate("pebble-challtestsrv"), flags.split(' ')),
    )?;
    let own = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()])
        .map_err(|error| Error::other(format!("Pebble's own certificate: {error}")))?;
    let config = json!({"pebble": {
        "listenAddress": api, "managementListenAddress": management,
        "certificate": processes.write("pebble.crt", &own.cert.pem())?,
        "privateKey": processes.write("pebble.key", &own.signing_key.serialize_pem())?,
        "httpPort": platform.tyk.http.port(), "tlsPort": platform.tyk.https.port(),
    }});
    processes.write("pebble.json", &config.to_string())?;
    let mut command = sh::command(
        locate("pebble"),
        ["-config", "pebble.json", "-dnsserver", &dns.to_string()],
    );
    // Each order gets a new challenge, so that a renewal passes through Tyk too.
    command.envs([
        ("PEBBLE_AUTHZREUSE", "0"),
        ("PEBBLE_VA_NOSLEEP", "1"),
        ("PEBBLE_WFE_NONCEREJECT", "0"),
    ]);
    processes.start("pebble", &command)?;
    await_listener(&platform.plane, api)?;
    await_listener(&platform.plane, management)?;
    Ok([
        format!("https://{api}/dir"),
        format!("https://{management}/roots/0"),
    ])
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
        let (plane, [directory, root]) = (&platform.plane, start_pebble(platform)?);
        plane.kubectl(&["apply", "--server-side", "-f", &self.crds])?;
        let solver = json!({"http01": {"gatewayHTTPRoute": {"serviceType": "ClusterIP",
            "parentRefs": [{"kind": "Gateway", "name": "secure", "namespace": super::NAMESPACE}]}}});
        let objects = [
            build_namespace("cert-manager"),
            json!({"apiVersion": "cert-manager.io/v1", "kind": "ClusterIssuer", "metadata": {"name": "pebble"},
                "spec": {"acme": {"server": directory, "skipTLSVerify": true, "privateKeySecretRef": {"name": "account"},
                    "solvers": [solver]}}}),
        ];
        plane
            .processes
            .wait_for("the CRDs of cert-manager", || plane.apply_all(&objects))?;
        let flags = "--kubeconfig kubeconfig --leader-elect=false --enable-gateway-api --cluster-resource-namespace cert-manager \
                     --metrics-listen-address 127.0.0.1:0 --internal-healthz-listen-address 127.0.0.1:0";
        let mut command = sh::command(&self.program, flags.split(' '));
        // Its own check of a challenge asks port 80 of the name and follows redirects. Neither may leave loopback.
        let proxy = format!("http://{}", platform.tyk.http);
        command.envs([("HTTP_PROXY", &proxy), ("HTTPS_PROXY", &proxy)]);
        plane.processes.start("cert-manager", &command)?;
        let root = sh::run(sh::command(
            "curl",
            ["--silent", "--fail", "--insecure", "--noproxy", "*", &root],
        ))?;
        plane.processes.write("pebble-root.crt", &root)
    }
}
