//! A kind cluster: its start, its images and its nodes. `keeper` ends it, and `node` enters its network.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::engine::Engine;
use super::keeper::{Keeper, Options};
use super::network::{IpFamily, Network};
use super::node::{self, Node};
use crate::base::error::{Error, IoContext, Result};
use crate::base::net::Forward;
use crate::base::sh::{self, say};
use crate::base::{audit, times};
use crate::tools::{Part, Tools};

/// Name of the kubeconfig, in the folder of a kept cluster, that works on this machine.
pub const OUTSIDE: &str = "outside.kubeconfig";
/// The kubeconfig as kind writes it.
const KUBECONFIG: &str = "kind.kubeconfig";

/// A running kind cluster.
#[derive(Debug)]
pub struct Kind {
    /// Ends the cluster.
    pub keeper: Keeper,
    /// The control plane's node, if this user may enter its network.
    pub node: Option<Node>,
}

impl Kind {
    /// Creates a cluster, and waits until its nodes and its DNS are ready.
    ///
    /// # Errors
    /// [`Error::Missing`] when this machine cannot; else the step that failed.
    pub fn up(tools: &Tools, options: &Options) -> Result<Self> {
        let engine = Engine::choose()?;
        let mut programs = Vec::new();
        for part in engine.parts() {
            let folder = tools.part(*part)?;
            programs.extend(part.programs().iter().map(|name| folder.join(name)));
        }
        let private = (engine == Engine::Private).then(|| tools.part(Part::NodeImage));
        let begun = Instant::now();
        let keeper = Keeper::start(options, &programs, private.transpose()?.as_deref())?;
        let kind = Self { keeper, node: None };
        kind.create(&engine, options)
            .inspect_err(|_| drop(kind.keeper.end()))?;
        say(format!(
            "kind cluster {}: ready after {} s",
            options.name,
            begun.elapsed().as_secs()
        ));
        times::record("start of a cluster", begun.elapsed(), None);
        kind.find_node()
    }

    /// Returns the cluster of that name, which another process has started.
    ///
    /// # Errors
    /// When no running cluster has that name.
    pub fn attach(name: &str) -> Result<Self> {
        let keeper = Keeper::find(name)?;
        Self { keeper, node: None }.find_node()
    }

    fn create(&self, engine: &Engine, options: &Options) -> Result<()> {
        let state = self.state();
        let write = |name: &str, text: &str| fs::write(state.join(name), text).at("write", name);
        // The API server would create a log that only root can read.
        write("log/audit.log", "")?;
        write("log/policy.yaml", audit::POLICY)?;
        // The assembled image sets up only IPv4.
        let needs_plugins = *engine == Engine::Private && options.network.family != IpFamily::Ipv4;
        for index in (0..=options.workers).filter(|_| needs_plugins) {
            write(
                &name_plugins_file(index),
                &options.network.build_plugins(index).to_string(),
            )?;
        }
        write(
            "kind.yaml",
            &build_config(state, options, needs_plugins).to_string(),
        )?;
        // kind must not go on creating nodes after the keeper has deleted them.
        let mut create = self.command(["setpriv", "--pdeathsig", "KILL", "kind", "create", "cluster"]);
        create.args(["--name", self.name(), "--image", engine.node_image(), "--config"]);
        create.arg(state.join("kind.yaml"));
        sh::run(create)?;
        if needs_plugins {
            self.route_pods(&options.network)?;
        }
        self.write_kubeconfig(node::KUBECONFIG, Some(node::API_SERVER))?;
        write(node::RESOLVER_FILE, &options.network.build_resolver())?;
        self.kubectl("wait nodes --all --for=condition=Ready --timeout=300s")?;
        self.kubectl("-n kube-system rollout status deploy/coredns --timeout=300s")
            .map(drop)
    }

    /// Gives each node a route to the Pods of the others.
    fn route_pods(&self, network: &Network) -> Result<()> {
        let listed = sh::run(self.command(["kind", "get", "nodes", "--name", self.name()]))?;
        // Sorted, the names have the order of the configuration.
        let nodes = BTreeSet::from_iter(listed.lines());
        for (index, node) in nodes.iter().copied().enumerate() {
            for range in network.list_ranges(index) {
                let format = format!(
                    "--format={{{{.NetworkSettings.Networks.kind.{}}}}}",
                    range.address_field
                );
                let address = sh::run(self.command(["docker", "inspect", &format, node]))?;
                for other in nodes.iter().copied().filter(|other| *other != node) {
                    let words = format!("docker exec {other} ip route add {} via {address}", range.subnet);
                    sh::run(self.command(words.split_whitespace()))?;
                }
            }
        }
        Ok(())
    }

    fn find_node(mut self) -> Result<Self> {
        let format = "--format={{.NetworkSettings.SandboxKey}}";
        let key = sh::run(self.command(["docker", "inspect", format, &self.control_plane()]))?;
        let root = self
            .keeper
            .engine()
            .map(|engine| format!("/proc/{}/root", engine.pid));
        let namespace = PathBuf::from(root.unwrap_or_default() + key.trim());
        self.node = Node::open(namespace, self.state());
        Ok(self)
    }

    /// Its name.
    pub fn name(&self) -> &str {
        self.keeper.name()
    }

    /// Its folder, with `log/audit.log`.
    pub fn state(&self) -> &Path {
        self.keeper.state()
    }

    fn control_plane(&self) -> String {
        format!("{}-control-plane", self.name())
    }

    /// Prepares a program of this machine, for which `docker` and `kind` mean this cluster's engine.
    pub fn command<S: AsRef<OsStr>>(&self, words: impl IntoIterator<Item = S>) -> Command {
        let mut command = sh::command("env", words);
        command.env("KUBECONFIG", self.state().join(KUBECONFIG));
        self.keeper.set_environment(&mut command);
        command
    }

    /// Prepares a program with the administrator's kubeconfig. It runs in the cluster's network, if this user may enter that.
    pub fn enter<S: AsRef<OsStr>>(&self, words: impl IntoIterator<Item = S>) -> Command {
        let Some(node) = &self.node else {
            return self.command(words);
        };
        let mut command = node.command(words);
        self.keeper.set_environment(&mut command);
        command
    }

    /// Runs a program of the node image on the control plane's node.
    ///
    /// # Errors
    /// When it fails.
    pub fn exec<S: AsRef<OsStr>>(&self, words: impl IntoIterator<Item = S>) -> Result<String> {
        let mut command = self.command(["docker", "exec", &self.control_plane()]);
        command.args(words);
        sh::run(command)
    }

    pub(super) fn kubectl(&self, words: &str) -> Result<String> {
        self.exec(
            ["kubectl", "--kubeconfig=/etc/kubernetes/admin.conf"]
                .into_iter()
                .chain(words.split(' ')),
        )
    }

    /// Writes a kubeconfig for this machine into the cluster's folder. It works for as long as the returned port is kept.
    ///
    /// # Errors
    /// When the port or the file cannot be made.
    pub fn publish_api(&self, file: &str) -> Result<Option<Forward>> {
        let hidden = self.node.as_ref().filter(|_| self.keeper.engine().is_some());
        let forward = hidden
            .map(|node| Forward::open(&node.netns()?, 0, node::API_SERVER))
            .transpose()?;
        self.write_kubeconfig(file, forward.as_ref().map(Forward::local))?;
        Ok(forward)
    }

    fn write_kubeconfig(&self, name: &str, server: Option<std::net::SocketAddr>) -> Result<()> {
        let text = fs::read_to_string(self.state().join(KUBECONFIG)).at("read", KUBECONFIG)?;
        let config = serde_saphyr::from_str::<Value>(&text);
        let mut config = config.map_err(|_| Error::other("kind wrote a kubeconfig that is no YAML"))?;
        if let Some((field, server)) = config.pointer_mut("/clusters/0/cluster/server").zip(server) {
            *field = json!(format!("https://{server}"));
        }
        // Another process may wait for the file, and must find all of it.
        let partial = self.state().join(name).with_extension("tmp");
        fs::write(&partial, config.to_string()).at("write", &partial)?;
        fs::rename(&partial, self.state().join(name)).at("rename", &partial)
    }

    /// Loads an image archive into every node.
    ///
    /// # Errors
    /// When kind refuses it.
    pub fn load(&self, archive: &Path) -> Result<()> {
        let mut load = self.command(["kind", "load", "image-archive", "--name", self.name()]);
        load.arg(archive);
        sh::run(load).map(drop)
    }

    /// Runs `ctr images` on every node, such as `tag OLD NEW` or `pull IMAGE`.
    ///
    /// # Errors
    /// When containerd refuses.
    pub fn manage_images(&self, words: &[&str]) -> Result<()> {
        for node in sh::run(self.command(["kind", "get", "nodes", "--name", self.name()]))?.lines() {
            let ctr = ["docker", "exec", node, "ctr", "-n", "k8s.io", "images"];
            sh::run(self.command(ctr.iter().chain(words)))?;
        }
        Ok(())
    }

    /// Cordons a node, and evicts its Pods.
    ///
    /// # Errors
    /// When a Pod stays.
    pub fn drain(&self, node: &str) -> Result<()> {
        let options = "--ignore-daemonsets --delete-emptydir-data --timeout=300s";
        self.kubectl(&format!("drain {node} {options}")).map(drop)
    }

    /// Ends a node without warning, as a power cut does.
    ///
    /// # Errors
    /// When the node does not run.
    pub fn stop_node(&self, node: &str) -> Result<()> {
        sh::run(self.command(["docker", "kill", node])).map(drop)
    }

    /// Starts a stopped node again, and waits until its kubelet answers.
    ///
    /// # Errors
    /// When the node does not come back.
    pub fn start_node(&self, node: &str) -> Result<()> {
        sh::run(self.command(["docker", "start", node]))?;
        self.wait_for_path(&format!("/api/v1/nodes/{node}/proxy/healthz"))
    }

    /// Waits until the API server answers a GET of this path with success.
    pub(super) fn wait_for_path(&self, path: &str) -> Result<()> {
        sh::wait_for(path, Duration::from_secs(300), Duration::from_millis(500), || {
            let answer = self.kubectl(&format!("get --request-timeout=10s --raw {path}"));
            answer.map(drop).map_err(|error| error.to_string())
        })
    }
}

fn name_plugins_file(node: usize) -> String {
    format!("node-{node}.conflist")
}

fn build_config(state: &Path, options: &Options, needs_plugins: bool) -> Value {
    let network = &options.network;
    // Without an election, the controllers outlast a frozen API server. The rest shortens the waits of scenarios.
    let patches = [
        json!({
            "kind": "ClusterConfiguration",
            "networking": {"dnsDomain": network.domain},
            "apiServer": {
                "extraArgs": {
                    "audit-policy-file": "/audit/policy.yaml", "audit-log-path": "/audit/audit.log", "audit-log-maxsize": "4000",
                },
                "extraVolumes": [{"name": "audit", "hostPath": "/audit", "mountPath": "/audit", "pathType": "Directory"}],
            },
            "etcd": {"local": {"extraArgs": {"unsafe-no-fsync": "true"}}},
            "controllerManager": {"extraArgs": {"leader-elect": "false", "kube-api-qps": "300", "kube-api-burst": "600"}},
            "scheduler": {"extraArgs": {"leader-elect": "false"}},
        }),
        json!({"kind": "KubeletConfiguration", "syncFrequency": "10s", "nodeStatusUpdateFrequency": "4s"}),
        json!({"kind": "KubeProxyConfiguration", "nftables": {"minSyncPeriod": "100ms"}}),
    ];
    let audit = json!({"hostPath": state.join("log"), "containerPath": "/audit"});
    let nodes = Value::from_iter((0..=options.workers).map(|index| {
        // containerd takes the first file of the folder.
        let plugins = json!({"hostPath": state.join(name_plugins_file(index)), "containerPath": "/etc/cni/net.d/00.conflist"});
        let mounts = (index == 0).then_some(&audit).into_iter().chain(needs_plugins.then_some(&plugins));
        json!({"role": if index == 0 { "control-plane" } else { "worker" }, "extraMounts": Vec::from_iter(mounts)})
    }));
    let networking = json!({
        "kubeProxyMode": "nftables", "ipFamily": network.family, "apiServerAddress": node::API_SERVER.ip(),
        "dnsSearch": network.search_domain.map(|domain| [domain]),
    });
    json!({
        "kind": "Cluster", "apiVersion": "kind.x-k8s.io/v1alpha4", "nodes": nodes,
        "networking": networking, "kubeadmConfigPatches": patches.map(|patch| patch.to_string()),
    })
}
