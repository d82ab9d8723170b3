//! The cluster that scenarios run on, whichever kind it is: clients, namespaces, images, requests, evidence.
//! The software installed on it belongs to `operator`, `garage` and `contour`.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, OnceLock, PoisonError};

use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::core::v1::{Namespace as NamespaceObject, Service, ServiceAccount};
use kube::Client;
use kube::api::{Api, ObjectMeta, PostParams};

use crate::backend::addresses::{config, hand_out_addresses};
use crate::backend::control_plane::ControlPlane;
use crate::backend::external::{self, Relay};
use crate::backend::keeper::Options;
use crate::backend::kind::Kind;
use crate::backend::node::Node;
use crate::base::audit::AuditLog;
use crate::base::env::read_variable;
use crate::base::error::{Error, IoContext, Result};
use crate::base::net::{Answer, Forward, build_head, request, request_here};
use crate::base::sh;
use crate::base::wait::{self, PATIENCE, blocking};
use crate::cluster::outage::{ApiProxy, ApiServer};
use crate::tools::prebuilt::{self, Prebuilt};
use crate::tools::{Part, Tools, image};

/// The label of the namespace `kube-system` by which the owner of an external cluster permits the deletion of CRDs.
pub const DISPOSABLE: &str = "routewright.test/disposable";
/// The label of every namespace that [`Cluster::namespace`] creates.
pub(crate) const RUN_LABEL: &str = "routewright.test/run";

/// A cluster.
#[derive(Debug)]
pub struct Cluster {
    backend: Backend,
    tools: Tools,
    kubeconfig: PathBuf,
    kubectl: OnceLock<PathBuf>,
    helm: OnceLock<PathBuf>,
    courier: tokio::sync::OnceCell<String>,
    idle_relays: Mutex<Vec<Relay>>,
    loaded: Mutex<Vec<PathBuf>>,
    once: tokio::sync::Mutex<Vec<String>>,
    scratch: PathBuf,
    api_proxy: OnceLock<ApiProxy>,
}

#[derive(Debug)]
enum Backend {
    Kind {
        _forward: Option<Forward>,
        kind: Kind,
        audit: AuditLog,
    },
    Existing {
        audit: Option<AuditLog>,
    },
    Prebuilt {
        plane: ControlPlane,
        audit: AuditLog,
    },
}

static SHARED: tokio::sync::OnceCell<Cluster> = tokio::sync::OnceCell::const_new();

impl Cluster {
    /// The one cluster of this process; started by the first who asks. `E2E_KUBECONFIG` names an existing one, and
    /// `E2E_KUBERNETES` a control plane without Pods. The default is kind.
    ///
    /// # Errors
    /// [`Error::Missing`] when this machine cannot; else what failed.
    pub async fn shared() -> Result<&'static Cluster> {
        SHARED
            .get_or_try_init(|| async {
                let started = tokio::task::spawn_blocking(Self::start);
                started
                    .await
                    .map_err(|e| Error::other(format!("starting the cluster: {e}")))?
            })
            .await
    }

    fn start() -> Result<Self> {
        match (
            read_variable(prebuilt::VERSION_VARIABLE),
            read_variable("E2E_KUBECONFIG"),
        ) {
            (Some(version), _) => Self::prebuilt(&version),
            (None, Some(file)) => Self::existing(Path::new(&file)),
            (None, None) => Self::create(&Options::named("rw")),
        }
    }

    /// Creates a kind cluster that ends with the value or the process.
    ///
    /// # Errors
    /// As [`Kind::up`].
    pub fn create(options: &Options) -> Result<Self> {
        let kind = Kind::up(&Tools::open()?, options)?;
        let keeper = kind.keeper.process();
        let cluster = Self::connect(kind)?;
        if options.has_load_balancer {
            hand_out_addresses(cluster.kubeconfig.clone(), move || keeper.alive());
        }
        Ok(cluster)
    }

    /// Connects to a kind cluster that runs already, such as that of `e2e up`.
    ///
    /// # Errors
    /// When no cluster has that name.
    pub fn attach(name: &str) -> Result<Self> {
        Self::connect(Kind::attach(name)?)
    }

    fn connect(kind: Kind) -> Result<Self> {
        let file = format!("{}.kubeconfig", std::process::id());
        let state = kind.state().to_owned();
        let backend = Backend::Kind {
            _forward: kind.publish_api(&file)?,
            audit: AuditLog::new(state.join("log/audit.log")),
            kind,
        };
        Self::new(backend, Tools::open()?, state.join(file), state.join("scratch"))
    }

    fn prebuilt(version: &str) -> Result<Self> {
        let kubernetes = prebuilt::find_kubernetes(version)?;
        let plane = ControlPlane::start(&Prebuilt::open()?, kubernetes, &crate::tools::programs::binary()?)?;
        let (kubeconfig, scratch) = (plane.kubeconfig.clone(), plane.processes.folder().to_owned());
        let audit = plane.open_audit_log();
        Self::new(
            Backend::Prebuilt { plane, audit },
            Tools::open()?,
            kubeconfig,
            scratch,
        )
    }

    fn existing(kubeconfig: &Path) -> Result<Self> {
        let kubeconfig = kubeconfig.canonicalize().at("find", kubeconfig)?;
        let scratch = std::env::temp_dir().join(format!("routewright-e2e-{}", std::process::id()));
        let audit = external::open_audit_log()?;
        Self::new(Backend::Existing { audit }, Tools::open()?, kubeconfig, scratch)
    }

    fn new(backend: Backend, tools: Tools, kubeconfig: PathBuf, scratch: PathBuf) -> Result<Self> {
        fs::create_dir_all(&scratch).at("create", &scratch)?;
        Ok(Self {
            backend,
            tools,
            kubeconfig,
            kubectl: OnceLock::new(),
            helm: OnceLock::new(),
            courier: tokio::sync::OnceCell::new(),
            idle_relays: Mutex::default(),
            loaded: Mutex::default(),
            once: tokio::sync::Mutex::default(),
            scratch,
            api_proxy: OnceLock::new(),
        })
    }

    /// The cache of built programs.
    pub fn tools(&self) -> &Tools {
        &self.tools
    }

    /// A kubeconfig with all rights, for use outside.
    pub fn kubeconfig(&self) -> &Path {
        &self.kubeconfig
    }

    /// A folder for files of this run; removed with the cluster.
    pub fn scratch(&self) -> &Path {
        &self.scratch
    }

    /// Returns the kind cluster, if the harness runs one.
    ///
    /// # Errors
    /// [`Error::Unavailable`] on other clusters.
    pub fn kind(&self) -> Result<&Kind> {
        match &self.backend {
            Backend::Kind { kind, .. } => Ok(kind),
            _ => Err(Error::Unavailable("a kind cluster of its own")),
        }
    }

    /// Returns the node whose network and processes this process can reach.
    ///
    /// # Errors
    /// [`Error::Unavailable`] on other clusters than kind, and without root.
    pub fn own_node(&self) -> Result<&Node> {
        self.kind()?
            .node
            .as_ref()
            .ok_or(Error::Unavailable("root on the machine that runs kind's nodes"))
    }

    /// Returns the control plane of a cluster that has nothing else.
    pub fn control_plane(&self) -> Option<&ControlPlane> {
        match &self.backend {
            Backend::Prebuilt { plane, .. } => Some(plane),
            _ => None,
        }
    }

    /// Whether the cluster was there before this process, and outlives it.
    pub(crate) fn is_existing(&self) -> bool {
        matches!(self.backend, Backend::Existing { .. })
    }

    pub(crate) fn is_disposable(&self) -> Result<bool> {
        if !self.is_existing() {
            return Ok(true);
        }
        let selector = format!("{DISPOSABLE}=true,kubernetes.io/metadata.name=kube-system");
        let found = self.kubectl(["get", "namespace", "-l", &selector, "-o", "name"])?;
        Ok(!found.trim().is_empty())
    }

    /// Guards a scenario that deletes or changes CRDs, or uses namespaces with fixed names.
    ///
    /// # Errors
    /// [`Error::Unavailable`] on an existing cluster without the label [`DISPOSABLE`].
    pub fn require_disposable(&self) -> Result<()> {
        let need = "permission to delete CRDs (the label routewright.test/disposable=true on the namespace kube-system)";
        self.is_disposable()?
            .then_some(())
            .ok_or(Error::Unavailable(need))
    }

    /// Returns the controls for an outage of the API server. They affect operator processes that start after this call.
    ///
    /// # Errors
    /// When the kubeconfig names no server.
    pub fn control_api_server(&self) -> Result<ApiServer<'_>> {
        if let Ok(kind) = self.kind() {
            return Ok(ApiServer::Process(kind));
        }
        if let Some(proxy) = self.api_proxy.get() {
            return Ok(ApiServer::Proxied(proxy));
        }
        let server = self.kubectl([
            "config",
            "view",
            "--minify",
            "-o",
            "jsonpath={.clusters[0].cluster.server}",
        ])?;
        let proxy = ApiProxy::open(&server)?;
        Ok(ApiServer::Proxied(self.api_proxy.get_or_init(|| proxy)))
    }

    /// Prepares a Bash script that has `kubectl` with all rights. It runs inside the harness's node, else on this machine.
    ///
    /// # Errors
    /// When kubectl cannot be built.
    pub fn shell_command(&self, script: &str) -> Result<Command> {
        let options = ["-euo", "pipefail", "-c", script];
        if let Ok(kind) = self.kind() {
            return Ok(kind.enter(["bash"].into_iter().chain(options)));
        }
        let kubectl = self.kubectl_command([""; 0])?;
        let folder = Path::new(kubectl.get_program())
            .parent()
            .unwrap_or(Path::new("/"));
        let path = format!(
            "{}:{}",
            folder.display(),
            std::env::var("PATH").unwrap_or_default()
        );
        let mut shell = sh::command("bash", options);
        shell
            .envs(
                kubectl
                    .get_envs()
                    .filter_map(|(name, value)| Some((name, value?))),
            )
            .env("PATH", path);
        Ok(shell)
    }

    /// The audit log.
    ///
    /// # Errors
    /// [`Error::Unavailable`] on an external cluster without `E2E_AUDIT_LOG`.
    pub fn audit(&self) -> Result<AuditLog> {
        match &self.backend {
            Backend::Kind { audit, .. } | Backend::Prebuilt { audit, .. } => Ok(audit.clone()),
            Backend::Existing { audit } => audit
                .clone()
                .ok_or(Error::Unavailable("the audit log (E2E_AUDIT_LOG)")),
        }
    }

    /// A client with all rights. A new one each time: a client belongs to the runtime that made it.
    ///
    /// # Errors
    /// When the kubeconfig cannot be used.
    pub async fn client(&self) -> Result<Client> {
        Ok(Client::try_from(config(&self.kubeconfig).await?)?)
    }

    /// A token of a service account, for an hour.
    ///
    /// # Errors
    /// When the API server refuses.
    pub async fn token(&self, namespace: &str, account: &str) -> Result<String> {
        let api: Api<ServiceAccount> = Api::namespaced(self.client().await?, namespace);
        let spec = TokenRequestSpec {
            expiration_seconds: Some(3600),
            ..TokenRequestSpec::default()
        };
        let ask = TokenRequest {
            spec: Some(spec),
            ..TokenRequest::default()
        };
        let answer = api
            .create_token_request(account, &PostParams::default(), &ask)
            .await?;
        answer
            .status
            .and_then(|s| s.token)
            .ok_or_else(|| Error::other("token request without a token"))
    }

    /// A client with the rights of a service account.
    ///
    /// # Errors
    /// When there is no such account.
    pub async fn client_as(&self, namespace: &str, account: &str) -> Result<Client> {
        let token = self.token(namespace, account).await?;
        let mut config = config(&self.kubeconfig).await?;
        config.auth_info = kube::config::AuthInfo {
            token: Some(token.into()),
            ..Default::default()
        };
        Ok(Client::try_from(config)?)
    }

    /// A kubeconfig file with the rights of a service account, for use inside the node. On an external cluster, the file
    /// is for use on this machine.
    ///
    /// # Errors
    /// When the account does not exist.
    pub async fn kubeconfig_as(&self, namespace: &str, account: &str) -> Result<PathBuf> {
        use std::os::unix::fs::OpenOptionsExt as _;
        let token = self.token(namespace, account).await?;
        let mut view = self.kubectl_command(["config", "view", "--minify", "--flatten", "-o", "json"])?;
        if let Ok(node) = self.own_node() {
            view.env("KUBECONFIG", node.kubeconfig());
        }
        let mut text = external::replace_credentials(&sh::run(view)?, &token)?;
        if let Some(proxy) = self.api_proxy.get() {
            text = proxy.redirect(&text)?;
        }
        let file = self.scratch.join(format!("{namespace}-{account}.kubeconfig"));
        let mut options = fs::File::options();
        let opened = options
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&file);
        std::io::Write::write_all(&mut opened.at("create", &file)?, text.as_bytes()).at("write", &file)?;
        Ok(file)
    }

    /// A new namespace whose name begins with `prefix`; deleted when dropped.
    ///
    /// # Errors
    /// When the API server refuses.
    pub async fn namespace(&self, prefix: &str) -> Result<Namespace<'_>> {
        let api: Api<NamespaceObject> = Api::all(self.client().await?);
        let labels = [(RUN_LABEL.to_owned(), std::process::id().to_string())];
        let metadata = ObjectMeta {
            generate_name: Some(format!("{prefix}-")),
            labels: Some(labels.into()),
            ..ObjectMeta::default()
        };
        let made = api
            .create(
                &PostParams::default(),
                &NamespaceObject {
                    metadata,
                    ..NamespaceObject::default()
                },
            )
            .await?;
        Ok(Namespace {
            cluster: self,
            name: made.metadata.name.unwrap_or_default(),
        })
    }

    /// `kubectl` with all rights, prepared.
    ///
    /// # Errors
    /// When it cannot be built.
    pub fn kubectl_command<S: AsRef<std::ffi::OsStr>>(
        &self,
        args: impl IntoIterator<Item = S>,
    ) -> Result<Command> {
        let program = cached(&self.kubectl, || self.tools.program(Part::Kubectl, "kubectl"))?;
        let mut c = sh::command(program, args);
        c.env("KUBECONFIG", &self.kubeconfig)
            .env("KUBECACHEDIR", self.scratch.join("kubecache"));
        Ok(c)
    }

    /// Runs `kubectl` with all rights.
    ///
    /// # Errors
    /// When it fails.
    pub fn kubectl<S: AsRef<std::ffi::OsStr>>(&self, args: impl IntoIterator<Item = S>) -> Result<String> {
        sh::run(self.kubectl_command(args)?)
    }

    /// `kubectl apply --server-side` of YAML text.
    ///
    /// # Errors
    /// When it fails.
    pub fn apply(&self, yaml: &str) -> Result<String> {
        let args = ["apply", "--server-side", "--force-conflicts", "-f", "-"];
        sh::run_with_input(self.kubectl_command(args)?, yaml)
    }

    /// Gives each new container of a namespace a share of the processors. Without one, busy neighbours leave it no time to answer.
    ///
    /// # Errors
    /// When the API server refuses the LimitRange.
    pub fn reserve_cpu(&self, namespace: &str) -> Result<()> {
        let range = serde_json::json!({"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "cpu", "namespace": namespace},
            "spec": {"limits": [{"type": "Container", "defaultRequest": {"cpu": "20m"}}]}});
        self.apply(&range.to_string()).map(drop)
    }

    /// `helm` with all rights, prepared.
    ///
    /// # Errors
    /// When it cannot be built.
    pub fn helm_command<S: AsRef<std::ffi::OsStr>>(
        &self,
        args: impl IntoIterator<Item = S>,
    ) -> Result<Command> {
        let program = cached(&self.helm, || self.tools.program(Part::Helm, "helm"))?;
        let mut c = sh::command(program, args);
        let home = |name| self.scratch.join("helm").join(name);
        c.env("KUBECONFIG", &self.kubeconfig)
            .env("HELM_CACHE_HOME", home("cache"))
            .env("HELM_CONFIG_HOME", home("config"))
            .env("HELM_DATA_HOME", home("data"));
        Ok(c)
    }

    /// Runs `helm` with all rights.
    ///
    /// # Errors
    /// When it fails.
    pub fn helm<S: AsRef<std::ffi::OsStr>>(&self, args: impl IntoIterator<Item = S>) -> Result<String> {
        sh::run(self.helm_command(args)?)
    }

    /// Loads an image archive, once per file name and size.
    ///
    /// # Errors
    /// When the cluster refuses it.
    pub fn load(&self, archive: &Path) -> Result<()> {
        let archive = archive.canonicalize().at("find", archive)?;
        let mut loaded = self
            .loaded
            .lock()
            .map_err(|_| Error::other("an earlier load panicked"))?;
        if loaded.contains(&archive) {
            return Ok(());
        }
        match &self.backend {
            Backend::Kind { kind, .. } => kind.load(&archive)?,
            Backend::Existing { .. } => external::load_image(&archive)?,
            Backend::Prebuilt { .. } => return Err(Error::Unavailable("a cluster that runs Pods")),
        }
        loaded.push(archive);
        Ok(())
    }

    /// Makes the image of a part and loads it.
    ///
    /// # Errors
    /// As [`image::of_part`] and [`Self::load`].
    pub async fn load_part(&'static self, part: Part) -> Result<()> {
        blocking(move || self.load(&image::of_part(&self.tools, part)?)).await
    }

    /// Runs `work` unless something under this name has been done on this cluster; others wait for it.
    ///
    /// # Errors
    /// The error of `work`; the next caller tries again.
    pub async fn once<F: Future<Output = Result<()>>>(&self, name: &str, work: F) -> Result<()> {
        let mut done = self.once.lock().await;
        if done.iter().any(|d| d == name) {
            return Ok(());
        }
        work.await?;
        done.push(name.to_owned());
        Ok(())
    }

    /// Waits until a workload's rollout is complete.
    ///
    /// # Errors
    /// When it is not, in time; with what its Pods say.
    pub async fn rollout(&'static self, namespace: &str, workload: &str) -> Result<()> {
        let (namespace, workload) = (namespace.to_owned(), workload.to_owned());
        blocking(move || {
            let args = ["-n", &namespace, "rollout", "status", &workload, "--timeout=300s"];
            self.kubectl(args).map(|_| ()).map_err(|e| {
                let pods = self
                    .kubectl(["-n", &namespace, "get", "pods", "-o", "wide"])
                    .unwrap_or_default();
                let events = self
                    .kubectl(["-n", &namespace, "get", "events"])
                    .unwrap_or_default();
                Error::other(format!("{e}\n{pods}\n{}", sh::tail(&events, 10)))
            })
        })
        .await
    }

    /// A plain HTTP GET from inside the cluster, with a Host header of one's own.
    ///
    /// # Errors
    /// When nothing answers at the address.
    pub async fn fetch(&'static self, host: &str, ip: IpAddr, port: u16, path: &str) -> Result<Answer> {
        let (host, path) = (host.to_owned(), path.to_owned());
        self.request(ip, port, "GET", &path, &[("Host".to_owned(), host)], Vec::new())
            .await
    }

    /// Sends an HTTP request from inside the cluster. On an external cluster, a loopback address means this machine.
    ///
    /// # Errors
    /// When nothing answers at the address.
    pub async fn request(
        &'static self,
        ip: IpAddr,
        port: u16,
        method: &str,
        path: &str,
        headers: &[(String, String)],
        body: Vec<u8>,
    ) -> Result<Answer> {
        let (method, path, headers) = (method.to_owned(), path.to_owned(), headers.to_vec());
        if let Ok(node) = self.own_node() {
            return blocking(move || {
                let headers: Vec<(&str, &str)> =
                    headers.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
                request(&node.netns()?, (ip, port), &method, &path, &headers, &body)
            })
            .await;
        }
        let to = SocketAddr::new(ip, port);
        let courier = if ip.is_loopback() {
            None
        } else {
            Some(self.courier().await?)
        };
        blocking(move || {
            let headers: Vec<(&str, &str)> = headers.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
            let Some(courier) = courier else {
                return request_here(to, &method, &path, &headers, &body);
            };
            let relays = || self.idle_relays.lock().unwrap_or_else(PoisonError::into_inner);
            let args = ["-n", courier, "exec", "-i", "courier", "--", "/app", "relay"];
            let idle = relays().pop();
            let start = || Relay::start(self.kubectl_command(args)?, &self.scratch.join("relay.log"));
            let mut relay = idle.map_or_else(start, Ok)?;
            let head = build_head(&method, &path, &headers, body.len());
            let answer = relay.exchange(to, &[head.as_bytes(), &body].concat())?;
            relays().push(relay);
            Answer::parse(&answer?)
        })
        .await
    }

    /// A Pod that carries requests where the network of the cluster cannot be entered.
    async fn courier(&'static self) -> Result<&'static str> {
        let namespace = self
            .courier
            .get_or_try_init(|| async {
                self.load_part(Part::TestApp).await?;
                // One Pod serves all test programs, because none of them knows that it is the last.
                let name = "routewright-courier".to_owned();
                self.apply(&format!(
                    "{{apiVersion: v1, kind: Namespace, metadata: {{name: {name}}}}}\n---\n\
                     {{apiVersion: v1, kind: Pod, metadata: {{name: courier, namespace: {name}}}, \
                     spec: {{containers: [{{name: app, image: \"{}\"}}]}}}}\n",
                    image::TESTAPP
                ))?;
                self.kubectl([
                    "-n",
                    &name,
                    "wait",
                    "--for=condition=Ready",
                    "pod/courier",
                    "--timeout=300s",
                ])?;
                Ok::<_, Error>(name)
            })
            .await?;
        Ok(namespace)
    }

    /// The first address of a LoadBalancer Service.
    ///
    /// # Errors
    /// When it gets none in time.
    pub async fn address(&self, namespace: &str, service: &str) -> Result<IpAddr> {
        let api: Api<Service> = Api::namespaced(self.client().await?, namespace);
        wait::eventually(
            &format!("address of Service {namespace}/{service}"),
            PATIENCE,
            || async {
                let found = api.get(service).await.map_err(|e| e.to_string())?;
                let ip = found.status.and_then(|s| s.load_balancer).and_then(|l| l.ingress);
                let ip = ip.and_then(|i| i.into_iter().next()).and_then(|i| i.ip);
                ip.and_then(|ip| ip.parse().ok())
                    .ok_or_else(|| "no address".to_owned())
            },
        )
        .await
    }

    /// The cluster IP of a Service.
    ///
    /// # Errors
    /// When there is no such Service, or it is headless.
    pub async fn cluster_ip(&self, namespace: &str, service: &str) -> Result<IpAddr> {
        let found = Api::<Service>::namespaced(self.client().await?, namespace)
            .get(service)
            .await?;
        let ip = found
            .spec
            .and_then(|s| s.cluster_ip)
            .and_then(|ip| ip.parse().ok());
        ip.ok_or_else(|| Error::other(format!("Service {namespace}/{service} has no cluster IP")))
    }

    /// Ends it, as far as it is ours.
    ///
    /// # Errors
    /// When something stays.
    pub fn down(&self) -> Result<()> {
        self.kind().map_or(Ok(()), |kind| kind.keeper.end())
    }
}

fn cached(cell: &OnceLock<PathBuf>, make: impl FnOnce() -> Result<PathBuf>) -> Result<PathBuf> {
    if let Some(path) = cell.get() {
        return Ok(path.clone());
    }
    let path = make()?;
    Ok(cell.get_or_init(|| path).clone())
}

/// A namespace of one test.
#[derive(Debug)]
pub struct Namespace<'c> {
    cluster: &'c Cluster,
    name: String,
}

impl Namespace<'_> {
    /// Its name.
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl std::fmt::Display for Namespace<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.name)
    }
}

impl Drop for Namespace<'_> {
    fn drop(&mut self) {
        let args = [
            "delete",
            "namespace",
            &self.name,
            "--wait=false",
            "--ignore-not-found",
        ];
        let _ = self.cluster.kubectl(args);
    }
}
