//! Runs programs of this machine in the network of a kind node, where they reach Pods, Services and cluster DNS.

use std::ffi::OsStr;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::external;
use crate::base::error::Result;
use crate::base::net::NetNs;
use crate::base::sh::{self, Process};

/// The API server, as the node reaches it.
pub(super) const API_SERVER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 6443);
/// The administrator's kubeconfig with that address, in the cluster's folder.
pub(super) const KUBECONFIG: &str = "admin.kubeconfig";
pub(super) const RESOLVER_FILE: &str = "resolv.conf";

/// The node of the control plane.
#[derive(Debug)]
pub struct Node {
    namespace: PathBuf,
    state: PathBuf,
}

impl Node {
    /// Returns `None` unless this user is root, and the engine runs on this machine.
    pub(super) fn open(namespace: PathBuf, state: &Path) -> Option<Self> {
        let state = state.to_owned();
        (crate::tools::is_root() && namespace.exists()).then_some(Self { namespace, state })
    }

    /// Opens its network namespace.
    ///
    /// # Errors
    /// When the node has ended.
    pub fn netns(&self) -> Result<NetNs> {
        NetNs::open(&self.namespace)
    }

    pub(crate) fn kubeconfig(&self) -> PathBuf {
        self.state.join(KUBECONFIG)
    }

    /// Prepares a program with the administrator's kubeconfig. No wrapper forks, so signals reach the program.
    pub fn command<S: AsRef<OsStr>>(&self, words: impl IntoIterator<Item = S>) -> Command {
        let mut command = sh::command("nsenter", [format!("--net={}", self.namespace.display())]);
        let script = r#"mount --bind "$0" /etc/resolv.conf && exec "$@""#;
        command.args(["unshare", "--mount", "--propagation=private", "sh", "-c", script]);
        command.arg(self.state.join(RESOLVER_FILE)).args(words);
        command.env("KUBECONFIG", self.kubeconfig());
        command.env("KUBECACHEDIR", self.state.join("kubecache"));
        command
    }

    /// Starts a program that ends with this process at the latest, and appends its output to `log`.
    ///
    /// # Errors
    /// When the program cannot be started.
    pub fn spawn(&self, words: impl IntoIterator<Item = String>, log: &Path) -> Result<Process> {
        external::spawn(&self.command(words), log)
    }
}
