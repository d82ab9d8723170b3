//! etcd, an API server and a controller manager on loopback, with the CRDs and the operator. There is no node.

use std::ffi::OsStr;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::backend::processes::Processes;
use crate::base::audit::{self, AuditLog};
use crate::base::error::{Error, Result};
use crate::base::sh;
use crate::base::token::random_token;
use crate::tools::prebuilt::{ETCD, KUBECTL, Package, Prebuilt};

/// The namespace of the operator's Lease.
const OPERATOR_NAMESPACE: &str = "routewright";
const AUDIT_LOG: &str = "audit.log";

/// A control plane. Everything that was started for it ends when it is dropped.
#[derive(Debug)]
pub struct ControlPlane {
    pub(crate) processes: Processes,
    pub(crate) kubeconfig: PathBuf,
    pub(crate) kubectl: PathBuf,
}

fn start_etcd(processes: &Processes, program: &Path) -> Result<String> {
    let to_url = |address| format!("http://{address}");
    let (client, peer) = (
        to_url(processes.take_address()?),
        to_url(processes.take_address()?),
    );
    let flags = format!(
        "--data-dir etcd --logger zap --log-level warn --listen-client-urls {client} --advertise-client-urls {client} \
         --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} --initial-cluster default={peer}"
    );
    processes.start("etcd", &sh::command(program, flags.split(' ')))?;
    Ok(client)
}

/// Returns the kubeconfig of the administrator.
fn start_api_server(processes: &Processes, program: &Path, etcd: &str) -> Result<PathBuf> {
    let (address, token) = (processes.take_address()?, random_token()?);
    let key = rcgen::KeyPair::generate().map_err(|error| Error::other(format!("a key: {error}")))?;
    processes.write("accounts.key", &key.serialize_pem())?;
    processes.write("accounts.pub", &key.public_key_pem())?;
    processes.write("audit.yaml", audit::POLICY)?;
    processes.write("tokens.csv", &format!("{token},admin,admin,system:masters\n"))?;
    let flags = format!(
        "--etcd-servers {etcd} --cert-dir pki --bind-address 127.0.0.1 --secure-port {} --advertise-address 127.0.0.1 \
         --endpoint-reconciler-type none --service-cluster-ip-range 127.0.1.0/24 --token-auth-file tokens.csv \
         --authorization-mode RBAC --service-account-key-file accounts.pub --service-account-signing-key-file accounts.key \
         --service-account-issuer https://kubernetes.default.svc.cluster.local --profiling=false \
         --audit-policy-file audit.yaml --audit-log-path {AUDIT_LOG} --audit-log-maxsize 4000",
        address.port()
    );
    processes.start(
        "kube-apiserver",
        sh::command(program, flags.split(' ')).env("GOGC", "400"),
    )?;
    let authority = processes.folder().join("pki/apiserver.crt");
    let kubeconfig = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "demo",
        "clusters": [{"name": "demo", "cluster": {"server": format!("https://{address}"), "certificate-authority": authority}}],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "demo", "context": {"cluster": "demo", "user": "admin"}}],
    });
    processes.write("kubeconfig", &kubeconfig.to_string())
}

impl ControlPlane {
    /// Starts a version of Kubernetes, and installs the CRDs of Gateway API and of the program `operator`.
    ///
    /// # Errors
    /// When a program cannot be fetched, ends, or does not get ready.
    pub fn start(prebuilt: &Prebuilt, kubernetes: Package, operator: &Path) -> Result<Self> {
        let processes = Processes::new()?;
        let etcd = start_etcd(&processes, &prebuilt.program(ETCD, "etcd")?)?;
        let api_server = prebuilt.program(kubernetes, "kube-apiserver")?;
        let plane = Self {
            kubeconfig: start_api_server(&processes, &api_server, &etcd)?,
            kubectl: prebuilt.program(KUBECTL, "kubectl")?,
            processes,
        };
        plane.wait_for("a ready API server", &["get", "--raw", "/readyz"])?;
        let mut standard = plane.build_kubectl(["apply", "--server-side", "-f"]);
        standard.arg(prebuilt.gateway_crds()?);
        sh::run(standard)?;
        plane.apply(&sh::run(sh::command(operator, ["crds"]))?)?;
        let is_served = [
            "get",
            "httproutes,garagebuckets,operatorcontexts,tykoasapidefinitions",
        ];
        plane.wait_for("the CRDs", &is_served)?;
        // It starts after the CRDs, because its garbage collector looks for new kinds only every 30 s.
        let flags = "--kubeconfig kubeconfig --secure-port 0 --leader-elect=false \
                     --controllers garbagecollector,namespace,serviceaccount,clusterrole-aggregation";
        let manager = prebuilt.program(kubernetes, "kube-controller-manager")?;
        plane.start_client("kube-controller-manager", sh::command(manager, flags.split(' ')))?;
        Ok(plane)
    }

    pub(crate) fn open_audit_log(&self) -> AuditLog {
        AuditLog::new(self.processes.folder().join(AUDIT_LOG))
    }

    fn build_kubectl<S: AsRef<OsStr>>(&self, words: impl IntoIterator<Item = S>) -> Command {
        let mut command = sh::command(&self.kubectl, words);
        command.env("KUBECONFIG", &self.kubeconfig);
        command.env("KUBECACHEDIR", self.processes.folder().join("kubecache"));
        command
    }

    /// Runs kubectl with all rights.
    ///
    /// # Errors
    /// When it fails.
    pub fn kubectl(&self, words: &[&str]) -> Result<String> {
        sh::run(self.build_kubectl(words))
    }

    /// Applies YAML or JSON.
    ///
    /// # Errors
    /// When the API server refuses.
    pub fn apply(&self, manifest: &str) -> Result<String> {
        let words = ["apply", "--server-side", "--force-conflicts", "-f", "-"];
        sh::run_with_input(self.build_kubectl(words), manifest)
    }

    pub(crate) fn apply_all(&self, objects: &[Value]) -> Result<()> {
        self.apply(&json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string())
            .map(drop)
    }

    /// Repeats a call of kubectl until it succeeds.
    pub(crate) fn wait_for(&self, what: &str, words: &[&str]) -> Result<()> {
        self.processes.wait_for(what, || self.kubectl(words).map(drop))
    }

    /// Starts a program that finds the cluster by `KUBECONFIG`.
    pub(crate) fn start_client(&self, name: &str, mut program: Command) -> Result<()> {
        self.processes
            .start(name, program.env("KUBECONFIG", &self.kubeconfig))
    }

    /// Starts the operator with the administrator's rights, and waits until it leads.
    pub(crate) fn start_operator(&self, program: &Path, flags: &[&str]) -> Result<()> {
        self.apply_all(&[build_namespace(OPERATOR_NAMESPACE)])?;
        let mut command = sh::command(program, ["run"].iter().chain(flags));
        command.env("POD_NAMESPACE", OPERATOR_NAMESPACE);
        command.envs(["METRICS_ADDR", "PROBE_ADDR"].map(|name| (name, "127.0.0.1:0")));
        self.start_client("routewright", command)?;
        self.wait_for(
            "the operator's Lease",
            &["-n", OPERATOR_NAMESPACE, "get", "lease/routewright-leader"],
        )
    }

    /// Creates a Service that says where a process listens, as a load balancer would.
    pub(crate) fn publish(&self, namespace: &str, name: &str, address: SocketAddr) -> Result<()> {
        let port = json!({"port": address.port(), "protocol": "TCP"});
        let spec = json!({"type": "LoadBalancer", "ports": [port]});
        self.apply_all(&[build_namespace(namespace), build_service(namespace, name, &spec)])?;
        let status =
            json!({"status": {"loadBalancer": {"ingress": [{"ip": address.ip(), "ports": [port]}]}}});
        let words = [
            "-n",
            namespace,
            "patch",
            "service",
            name,
            "--subresource=status",
            "--type=merge",
            "-p",
        ];
        self.kubectl(&[&words[..], &[&status.to_string()]].concat())
            .map(drop)
    }
}

pub(crate) fn build_namespace(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
}

pub(crate) fn build_service(namespace: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": "v1", "kind": "Service", "metadata": {"namespace": namespace, "name": name}, "spec": spec})
}
