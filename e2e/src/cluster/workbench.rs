//! Runs programs of this machine inside the cluster's network: in that of kind's node, or in a Pod where the harness
//! cannot enter a node. Programs and the scratch folder have the same paths in both. No scenario's expectation belongs here.

use std::ffi::OsStr;
use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::base::error::{Error, IoContext, Result};
use crate::base::sh;
use crate::base::wait::{self, PATIENCE, blocking};
use crate::cluster::Cluster;
use crate::tools::image::Image;

const POD: &str = "workbench";
/// The programs that every Pod has. The last one keeps the Pod running.
const BASICS: [&str; 5] = ["sh", "cat", "env", "ln", "sleep"];

/// A place for programs that must reach Services and cluster DNS. Its Pod goes with the namespace.
#[derive(Debug, Clone)]
pub struct Workbench {
    cluster: &'static Cluster,
    /// The Pod's namespace; `None` on the harness's node.
    namespace: Option<String>,
    address: IpAddr,
}

impl Workbench {
    /// Makes `programs` available. On an external cluster, starts one Pod in `namespace`.
    ///
    /// # Errors
    /// When the image cannot be made or the Pod does not start.
    pub async fn start(cluster: &'static Cluster, namespace: &str, programs: Vec<PathBuf>) -> Result<Self> {
        if cluster.own_node().is_ok() {
            return Ok(Self {
                cluster,
                namespace: None,
                address: Ipv4Addr::LOCALHOST.into(),
            });
        }
        let digest = hex::encode(Sha256::digest(format!("{programs:?}")));
        let image = format!("routewright.test/workbench:{digest:.12}");
        let name = image.clone();
        let load = blocking(move || load_image(cluster, &name, &programs));
        cluster.once(&image, load).await?;
        let pod = build_pod(namespace, &image, cluster.scratch()).to_string();
        // A new namespace gets its service account a moment later.
        let create = || async { cluster.apply(&pod).map_err(|e| e.to_string()) };
        wait::eventually("the workbench is accepted", PATIENCE, create).await?;
        let ns = namespace.to_owned();
        let address = blocking(move || {
            let ready = ["--for=condition=Ready", "--timeout=300s"];
            cluster.kubectl(["-n", &ns, "wait", "pod", POD].into_iter().chain(ready))?;
            cluster.kubectl(["-n", &ns, "get", "pod", POD, "-o", "jsonpath={.status.podIP}"])
        })
        .await?;
        let unreadable = |_| Error::other(format!("the workbench has the address {address:?}"));
        Ok(Self {
            cluster,
            namespace: Some(namespace.to_owned()),
            address: address.trim().parse().map_err(unreadable)?,
        })
    }

    /// The address at which [`Cluster::request`] reaches its programs.
    pub fn address(&self) -> IpAddr {
        self.address
    }

    /// Prepares a command without input. Its output and exit code are those of the program inside.
    ///
    /// # Errors
    /// When kubectl cannot be built.
    pub fn command<S: AsRef<OsStr>>(&self, words: impl IntoIterator<Item = S>) -> Result<Command> {
        let Some(namespace) = &self.namespace else {
            return Ok(self.cluster.kind()?.enter(words));
        };
        let exec = ["-n", namespace, "exec", POD, "--"];
        let mut command = self.cluster.kubectl_command(exec)?;
        command.args(words);
        Ok(command)
    }

    /// Writes a kubeconfig with the rights of a service account, and returns its path inside.
    ///
    /// # Errors
    /// When the account does not exist.
    pub async fn write_kubeconfig(&self, namespace: &str, account: &str) -> Result<PathBuf> {
        let Some(home) = &self.namespace else {
            return self.cluster.kubeconfig_as(namespace, account).await;
        };
        let authority = Path::new("/var/run/secrets/kubernetes.io/serviceaccount/ca.crt");
        let token = self.cluster.token(namespace, account).await?;
        let text = kubeconfig("https://kubernetes.default.svc", authority, &token);
        let name = format!("{namespace}-{account}.kubeconfig");
        let file = self.cluster.scratch().join(name);
        let mut write = self.cluster.kubectl_command([
            "-n",
            home,
            "exec",
            "-i",
            POD,
            "--",
            "sh",
            "-c",
            r#"cat >"$0""#,
        ])?;
        write.arg(&file);
        sh::run_with_input(write, &text)?;
        Ok(file)
    }

    /// Copies a file that a program wrote into the scratch folder to the same path on this machine.
    ///
    /// # Errors
    /// When the file does not exist.
    pub fn download(&self, file: &Path) -> Result<()> {
        if self.namespace.is_none() {
            return Ok(());
        }
        let mut read = self.command([Path::new("cat"), file])?;
        read.stdout(fs::File::create(file).at("create", file)?);
        sh::run(read).map(drop)
    }
}

fn load_image(cluster: &Cluster, name: &str, programs: &[PathBuf]) -> Result<()> {
    let mut image = Image::new(name).ca_certificates();
    for program in programs {
        image = image.program(program, &program.display().to_string());
    }
    for basic in BASICS {
        let program = sh::which(basic).ok_or_else(|| Error::Missing(format!("{basic} in PATH")))?;
        image = image.program(&program, &format!("/bin/{basic}"));
    }
    let file = format!("{}.tar", name.replace(['/', ':'], "-"));
    let archive = cluster.scratch().join(file);
    image.write(&archive)?;
    cluster.load(&archive)?;
    fs::remove_file(&archive).at("remove", &archive)
}

/// The Pod meets the restricted Pod security standard, which the operator's namespaces enforce.
fn build_pod(namespace: &str, image: &str, scratch: &Path) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": POD, "namespace": namespace},
        "spec": {
            "terminationGracePeriodSeconds": 0,
            "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{
                "name": POD, "image": image, "imagePullPolicy": "Never", "args": ["infinity"],
                "env": [{"name": "HOME", "value": scratch}],
                "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
                "volumeMounts": [{"name": "scratch", "mountPath": scratch}],
            }],
            "volumes": [{"name": "scratch", "emptyDir": {}}],
        },
    })
}

/// A kubeconfig with one user that has a bearer token.
fn kubeconfig(server: &str, ca: &Path, token: &str) -> String {
    let ca = ca.display();
    format!(
        r#"apiVersion: v1
kind: Config
clusters: [{{name: node, cluster: {{server: "{server}", certificate-authority: "{ca}"}}}}]
users: [{{name: user, user: {{token: "{token}"}}}}]
contexts: [{{name: node, context: {{cluster: node, user: user}}}}]
current-context: node
"#
    )
}
