//! cert-manager's controller and Pebble in the network of a kind node. Every name leads to one address of that cluster.

use std::net::IpAddr;
use std::path::PathBuf;

use serde_json::json;

use super::{CertManager, FLAGS, Pebble};
use crate::backend::control_plane::build_namespace;
use crate::backend::node::Node;
use crate::backend::processes::Processes;
use crate::base::error::Result;
use crate::base::sh;
use crate::cluster::Cluster;
use crate::tools::{Part, image};

/// The ClusterIssuer `letsencrypt` of the manual. Its programs end when it is dropped.
#[derive(Debug)]
pub struct Issuer {
    node: &'static Node,
    processes: Processes,
    pebble: Pebble,
    /// The file with the root of its certificates.
    pub root: PathBuf,
}

impl Issuer {
    /// Starts cert-manager with further `flags`. It solves challenges through Ingresses of `class`.
    ///
    /// # Errors
    /// When a program is missing, ends, or does not get ready.
    pub async fn start(
        cluster: &'static Cluster,
        build: &CertManager,
        class: &str,
        flags: &[&str],
    ) -> Result<Self> {
        let (node, processes) = (cluster.own_node()?, Processes::new()?);
        cluster.load_part(Part::TestApp).await?;
        let pebble = Pebble::start(&processes, 80, |program| node.command([program]))?;
        let root = pebble.fetch_root(&processes, || node.command(["curl"]))?;
        cluster.kubectl(["apply", "--server-side", "-f", &build.crds])?;
        cluster.established()?;
        cluster.apply(&build_namespace("cert-manager").to_string())?;
        let solver = json!({"ingress": {"ingressClassName": class}});
        cluster.apply(&pebble.build_issuer("letsencrypt", &solver).to_string())?;
        let mut command = node.command([&build.program]);
        command.args(FLAGS.split(' ')).args(flags);
        command.arg("--kubeconfig").arg(node.kubeconfig());
        command.args(["--acme-http01-solver-image", image::TESTAPP]);
        command.args(["--acme-http01-solver-nameservers", &pebble.dns.to_string()]);
        processes.start("cert-manager", &command)?;
        Ok(Self {
            node,
            processes,
            pebble,
            root,
        })
    }

    /// Leads every name to `address`, for Pebble and for cert-manager.
    ///
    /// # Errors
    /// When a program has ended.
    pub fn set_dns(&self, address: IpAddr) -> Result<()> {
        let url = format!("http://{}/set-default-ipv4", self.pebble.dns_management);
        let body = json!({"ip": address}).to_string();
        let curl = ["curl", "-fsS", "--noproxy", "*", "--data", &body, &url];
        self.processes.wait_for("Pebble's DNS server", || {
            sh::run(self.node.command(curl)).map(drop)
        })
    }
}
