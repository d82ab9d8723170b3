//! Fetches pinned programs from conda-forge, PyPI and npm into the cache of tools. How they are run does not belong here.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::base::env::{cache_folder, repository};
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh::{self, say};

/// Version of Gateway API: its CRDs, its conformance suite and the echo server of that suite.
pub const GATEWAY_API: &str = "v1.6.3";

/// The conda organisation's own library, for a machine without micromamba.
const RATTLER: &str = "py-rattler==0.28.0";
/// The S3 clients that the page on keys names, with all their dependencies. pip itself would compile psycopg2.
const PYTHON_CLIENTS: &str = "boto3==1.44.5 awscli==1.46.2 barman==3.19.1 botocore==1.44.23 colorama==0.4.6 docutils==0.19 \
                              jmespath==1.1.0 psycopg2-binary==2.9.13 pyasn1==0.6.5 python-dateutil==2.9.0.post0 PyYAML==6.0.5 \
                              rsa==4.7.2 s3transfer==0.19.5 six==1.17.0 urllib3==2.8.1";
/// An OpenTelemetry collector, from its makers.
const ROTEL: &str = "rotel==0.0.1a15";
/// A generator of sites.
const VITEPRESS: &str = "vitepress@1.6.4";

/// Whether the pinned packages run on this platform.
pub(crate) const IS_SUPPORTED: bool = cfg!(all(target_os = "linux", target_arch = "x86_64"));

/// One build of a package for linux-64. None of them needs its dependencies on a Linux that can run Rust.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Package {
    /// `NAME=VERSION=BUILD`
    spec: &'static str,
    sha256: &'static str,
}

const fn pin(spec: &'static str, sha256: &'static str) -> Package {
    Package { spec, sha256 }
}

/// The API server and the controller manager of Kubernetes 1.33.
const KUBERNETES_1_33: Package = pin(
    "kubernetes-server=1.33.4=hc050d84_0",
    "a961963d4f91b4763933e3ca79fe67572a9a3a3826b1dfea4e159d0aca2f4cb9",
);
/// The same of Kubernetes 1.34.
pub(crate) const KUBERNETES_1_34: Package = pin(
    "kubernetes-server=1.34.3=h6950dcc_0",
    "631a0431adb3dde7c9599b4dc0f8b8b2c53d2c7bb3b1dc558f66adef0024c907",
);
/// The versions of Kubernetes, by name.
pub(crate) const KUBERNETES: [(&str, Package); 2] = [("1.33", KUBERNETES_1_33), ("1.34", KUBERNETES_1_34)];
/// Set to one of those names, scenarios get a control plane without Pods.
pub(crate) const VERSION_VARIABLE: &str = "E2E_KUBERNETES";
/// kubectl.
pub const KUBECTL: Package = pin(
    "kubernetes-client=1.34.3=h6950dcc_0",
    "1d64241b9bc5bd6513094543b98e19ce80918b9df392cee6e001aebaafadcc8e",
);
/// The store of the API server.
pub const ETCD: Package = pin(
    "etcd=3.4.16=ha8f183a_0",
    "0ecaf7feef2caa0eb0d9f7fb5054c40a54d269167020ec870f8697617361e8a4",
);
/// Garage.
pub const GARAGE: Package = pin(
    "garage=2.2.0=he16cf4b_0",
    "57da8bd12c48db813a0874949e30238f90bcf53194957f5cee1d37f8624e84c9",
);
/// An ingress controller that serves Gateways too.
pub const TRAEFIK: Package = pin(
    "traefik=3.7.1=h1266ff2_0",
    "3b807f754028a8c3df7e3f3abc88c441b33dc6d85601ec14faaca91b106a448a",
);
/// The proxy of the page on a login.
pub(crate) const OAUTH2_PROXY: Package = pin(
    "oauth2-proxy=7.15.1=ha8f183a_0",
    "8783036839c1f9ea9bf7225aa0c2ac33243628e574385eea63865077d99835f5",
);
/// A Prometheus that scrapes and evaluates rules. It receives no OTLP.
pub const PROMETHEUS: Package = pin(
    "prometheus=2.34.0=ha8f183a_0",
    "8fa3d0b91d722c2e98ce9f74f497f9e5a7134f60cd9454766a84bd887b948954",
);
/// An S3 client.
pub const RCLONE: Package = pin(
    "rclone=1.73.3=h519d9b9_0",
    "62d4238a154f04d6c925a80912dc4c7622e7366c8395f6ed819466c99c778dd1",
);
/// The linter of GitHub's workflows.
pub(crate) const ACTIONLINT: Package = pin(
    "actionlint=1.7.12=h8bc977c_0",
    "1fff5ee0d83045ef90104ca83f52b4c44feb4ab2036fc7903fe9733f50721209",
);
/// kubeadm, the kubelet and kube-proxy, for the assembled node image.
pub(crate) const KUBERNETES_NODE: Package = pin(
    "kubernetes-node=1.34.3=h6950dcc_0",
    "d1f62e267993e810823d9feecd9937b0295115d285a703e345630a9df4131c16",
);
/// The DNS of that image.
pub(crate) const COREDNS: Package = pin(
    "coredns=1.8.4=ha8f183a_0",
    "c08a38880c25d4e5ac2be81f308530d3be55a25b7ee6cbeea67552a449273c7e",
);
/// The Helm of the scenarios.
pub(crate) const HELM: Package = pin(
    "kubernetes-helm=4.2.0=h519d9b9_0",
    "3ffe57d53a8e727ac8c896efad0c2cd334bda2aa9d79332a0b63beccbbff693b",
);
/// Valkey. It needs the system's OpenSSL 3.
pub(crate) const VALKEY: Package = pin(
    "valkey-server=9.1.0=h519b1b1_0",
    "0246587170f378baf8f72175e680b049abe39cf5ce412b6f1635fa12f93a1806",
);
/// Argo CD's client, which is also its controller and its repository server.
pub(crate) const ARGO_CD: Package = pin(
    "argocd-cli=3.4.3=ha770c72_0",
    "168a21319ac98dd1275f133484d08936e771acf57e2de4f2eea80fae611d4fe4",
);
/// Helm 3.
pub const HELM_3: Package = pin(
    "kubernetes-helm=3.19.0=h519d9b9_0",
    "fe3c66055645592d83f85603ad03392cb1df5fa205786f6b3dd5e8548009a899",
);
/// Downloads the module with the CRDs of Gateway API, and builds tools on a machine without Go.
pub(crate) const GO: Package = pin(
    "go=1.26.3=h1a1113d_0",
    "79ca91d63d14f0eb151a6e3e199b880e277e8485083f7001321b6c3178f877da",
);

/// Returns the package of a version of Kubernetes.
///
/// # Errors
/// When that version is not pinned; the message lists those that are.
pub fn find_kubernetes(version: &str) -> Result<Package> {
    let found = KUBERNETES.into_iter().find(|(name, _)| *name == version);
    found.map(|(_, package)| package).ok_or_else(|| {
        let known = KUBERNETES.map(|(name, _)| name).join(" or ");
        Error::other(format!("Kubernetes {version} is not prebuilt; choose {known}"))
    })
}

impl Package {
    /// The name of its folder in the cache, and of its record there.
    fn stem(&self) -> String {
        self.spec.replace('=', "-")
    }

    /// Compares the pin with the checksum that the client has verified the download by.
    fn verify(&self, prefix: &Path) -> Result<()> {
        let file = prefix.join(format!("conda-meta/{}.json", self.stem()));
        let record: Value = serde_json::from_slice(&fs::read(&file).at("read", &file)?).unwrap_or_default();
        match record.get("sha256").and_then(Value::as_str) {
            Some(found) if found == self.sha256 => Ok(()),
            found => Err(Error::other(format!(
                "{} has the checksum {}, and not {}; it was not used",
                self.spec,
                found.unwrap_or("of nothing"),
                self.sha256
            ))),
        }
    }
}

/// The folder `prebuilt` of the cache.
#[derive(Debug, Clone)]
pub struct Prebuilt(PathBuf);

impl Prebuilt {
    /// Opens the cache of this user.
    ///
    /// # Errors
    /// When the cache cannot be created.
    pub fn open() -> Result<Self> {
        let root = cache_folder()?.join("prebuilt");
        fs::create_dir_all(&root).at("create", &root)?;
        Ok(Self(root))
    }

    /// The folder of the cache.
    pub fn root(&self) -> &Path {
        &self.0
    }

    /// Returns the folder `name`. If it is missing, `fill` fills it under a lock, and a failure leaves nothing behind.
    fn provide(&self, name: &str, fill: impl FnOnce(&Path) -> Result<()>) -> Result<PathBuf> {
        let (folder, path) = (self.0.join(name), self.0.join(format!("{name}.lock")));
        let lock = File::create(&path).at("create", &path)?;
        lock.lock().at("lock", &path)?;
        let done = folder.join("complete");
        if !done.exists() {
            let _ = fs::remove_dir_all(&folder);
            fill(&folder).inspect_err(|_| drop(fs::remove_dir_all(&folder)))?;
            fs::write(&done, "").at("write", &done)?;
        }
        Ok(folder)
    }

    /// Returns a program of a package, and fetches the package if needed. Other platforms take the program from PATH.
    ///
    /// # Errors
    /// When the download fails or has another checksum; the message says what to do.
    pub fn program(&self, package: Package, name: &str) -> Result<PathBuf> {
        if let Some(own) = sh::which(name).filter(|_| !IS_SUPPORTED) {
            return Ok(own);
        }
        Ok(self.fetch(package)?.join("bin").join(name))
    }

    /// Returns the prefix of a package, and fetches the package if needed.
    ///
    /// # Errors
    /// As [`Self::program`].
    pub fn fetch(&self, package: Package) -> Result<PathBuf> {
        if !IS_SUPPORTED {
            return Err(Error::Missing(format!(
                "Linux on amd64, for {}; elsewhere, `cargo demo --pods` runs with Docker, and Go, kubectl and Helm in PATH",
                package.spec
            )));
        }
        self.provide(&package.stem(), |prefix| {
            say(format!("fetching {} from conda-forge", package.spec));
            let mut command = self.build_installer(prefix)?;
            command.arg(package.spec);
            sh::run(command).map_err(|error| explain_download(package.spec, &error))?;
            package.verify(prefix)
        })
    }

    /// Returns the command that installs the package that is added as its last argument.
    fn build_installer(&self, prefix: &Path) -> Result<Command> {
        let Some(micromamba) = sh::which("micromamba") else {
            let mut command = sh::command("python3", [repository().join("e2e/src/tools/install.py")]);
            command
                .arg(prefix)
                .env("PYTHONPATH", self.provide(RATTLER, install_rattler)?);
            return Ok(command);
        };
        let mut command = sh::command(micromamba, ["create", "--yes", "--quiet", "--no-deps"]);
        command.args(["--override-channels", "--channel", "conda-forge", "--prefix"]);
        command.arg(prefix);
        Ok(command)
    }

    /// Returns a folder for `PYTHONPATH` with boto3, aws-cli 1 and barman. Their programs are in its `bin`.
    ///
    /// # Errors
    /// When pip is missing or fails.
    pub fn fetch_python_clients(&self) -> Result<PathBuf> {
        let mut pip = sh::command("python3", ["-m", "pip", "install", "--quiet", "--no-deps"]);
        pip.args(PYTHON_CLIENTS.split(' ')).arg("--target");
        let pins = hex::encode(Sha256::digest(PYTHON_CLIENTS));
        self.install_with(&format!("python-clients-{pins:.12}"), pip)
    }

    /// Returns the program of the collector Rotel.
    ///
    /// # Errors
    /// When pip is missing or fails.
    pub fn fetch_collector(&self) -> Result<PathBuf> {
        let pip = sh::command(
            "python3",
            ["-m", "pip", "install", "--quiet", "--no-deps", ROTEL, "--target"],
        );
        Ok(self.install_with(ROTEL, pip)?.join("rotel/rotel-agent"))
    }

    /// Returns a `node_modules` with VitePress.
    ///
    /// # Errors
    /// When npm is missing or fails.
    pub fn fetch_vitepress(&self) -> Result<PathBuf> {
        let npm = sh::command(
            "npm",
            ["install", "--ignore-scripts", "--no-audit", VITEPRESS, "--prefix"],
        );
        Ok(self.install_with(VITEPRESS, npm)?.join("node_modules"))
    }

    /// Fills the folder `name` by a command that takes the folder as its last argument.
    fn install_with(&self, name: &str, mut installer: Command) -> Result<PathBuf> {
        self.provide(name, |folder| {
            say(format!("fetching {name}"));
            installer.arg(folder);
            sh::run(installer)
                .map(drop)
                .map_err(|error| explain_download(name, &error))
        })
    }

    /// Returns the folder with the standard CRDs of Gateway API.
    ///
    /// # Errors
    /// As [`Self::program`].
    pub fn gateway_crds(&self) -> Result<PathBuf> {
        let module = format!("sigs.k8s.io/gateway-api@{GATEWAY_API}");
        let folder = self.provide(&format!("gateway-api-{GATEWAY_API}"), |folder| {
            let mut command = sh::command(
                self.program(GO, "go")?,
                ["mod", "download", "-modcacherw", &module],
            );
            say(format!("fetching the CRDs of Gateway API {GATEWAY_API}"));
            command.current_dir(repository().join("e2e/tools/kubernetes"));
            command
                .env("GOMODCACHE", folder)
                .env("GOWORK", "off")
                .env_remove("GOROOT");
            sh::run(command)
                .map(drop)
                .map_err(|error| explain_download(&module, &error))
        })?;
        Ok(folder.join(module).join("config/crd/standard"))
    }
}

fn install_rattler(folder: &Path) -> Result<()> {
    say(format!("micromamba is not in PATH: fetching {RATTLER} with pip"));
    let mut command = sh::command(
        "python3",
        ["-m", "pip", "install", "--quiet", "--only-binary=:all:"],
    );
    command.args([RATTLER, "--target"]).arg(folder);
    sh::run(command).map(drop).map_err(|error| {
        Error::Missing(format!(
            "a client of conda-forge. Put micromamba into PATH, or install Python 3.10 or newer with pip (Debian: \
             apt-get install python3-pip), and check your connection.\n{error}"
        ))
    })
}

fn explain_download(what: &str, error: &Error) -> Error {
    Error::other(format!(
        "{what} could not be fetched. Check your connection and HTTPS_PROXY, and run the command again: it keeps what has \
         arrived.\n{error}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_with_another_checksum_is_refused_and_removed() {
        let cache =
            Prebuilt(std::env::temp_dir().join(format!("routewright-prebuilt-{}", std::process::id())));
        fs::create_dir_all(cache.root()).unwrap();
        let install = |sha256: &str| {
            cache.provide("etcd", |prefix| {
                fs::create_dir_all(prefix.join("conda-meta")).unwrap();
                let record = prefix.join(format!("conda-meta/{}.json", ETCD.stem()));
                fs::write(record, format!(r#"{{"sha256": "{sha256}"}}"#)).unwrap();
                ETCD.verify(prefix)
            })
        };
        let error = install("00ff").unwrap_err().to_string();
        assert!(error.contains("00ff") && error.contains(ETCD.sha256), "{error}");
        assert!(!cache.root().join("etcd").exists());
        install(ETCD.sha256).unwrap();
        // A complete folder is not filled again.
        install("00ff").unwrap();
        fs::remove_dir_all(cache.root()).unwrap();
    }
}
