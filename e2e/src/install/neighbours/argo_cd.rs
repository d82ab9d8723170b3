//! The controller and the repository server of Argo CD beside a control plane, with one Git repository and one Application.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::{NAMESPACE, await_listener, start_valkey};
use crate::backend::control_plane::ControlPlane;
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh;
use crate::install::operator::chart;
use crate::tools::prebuilt::{ARGO_CD, HELM, Prebuilt};
use crate::tools::{Need, require};

const GIT: Need = Need {
    what: "git",
    package: "git",
    hint: "Git",
};

/// An Argo CD that syncs a repository into [`NAMESPACE`], and prunes.
pub struct ArgoCd<'a> {
    plane: &'a ControlPlane,
    repository: PathBuf,
}

fn start_programs(plane: &ControlPlane) -> Result<()> {
    let (prebuilt, processes) = (Prebuilt::open()?, &plane.processes);
    let (redis, server) = (start_valkey(plane, "argocd-valkey")?, processes.take_address()?);
    let path = format!(
        "{}/bin:{}",
        prebuilt.fetch(HELM)?.display(),
        std::env::var("PATH").unwrap_or_default()
    );
    let own_flags = [
        (
            "argocd-repo-server",
            format!(
                "--address 127.0.0.1 --port {} --metrics-address 127.0.0.1 --disable-tls",
                server.port()
            ),
        ),
        (
            "argocd-application-controller",
            format!("-n argocd --repo-server {server} --repo-server-plaintext --persist-resource-health"),
        ),
    ];
    for (name, flags) in own_flags {
        let flags = format!("{flags} --redis {redis} --metrics-port 0");
        let mut command = sh::command(prebuilt.program(ARGO_CD, "argocd")?, flags.split(' '));
        command.envs([("ARGOCD_BINARY_NAME", name), ("PATH", &path)]);
        command.envs([
            ("ARGOCD_FAKE_IN_CLUSTER", "true"),
            ("ARGOCD_GPG_ENABLED", "false"),
        ]);
        command.envs(["TMPDIR", "ARGOCD_PLUGINSOCKFILEPATH"].map(|name| (name, processes.folder())));
        plane.start_client(name, command)?;
        await_listener(plane, server)?;
    }
    Ok(())
}

impl<'a> ArgoCd<'a> {
    /// Starts Argo CD, and adds the chart's health checks as the manual says.
    ///
    /// # Errors
    /// When a program cannot be fetched, ends, or does not get ready.
    pub fn start(plane: &'a ControlPlane) -> Result<Self> {
        require(&[GIT])?;
        plane.apply(include_str!("argo_cd.yaml"))?;
        let checks = chart().join("files/argocd-health.yaml").display().to_string();
        plane.kubectl(&[
            "-n",
            "argocd",
            "apply",
            "--server-side",
            "--field-manager=routewright",
            "-f",
            &checks,
        ])?;
        let project = [json!({"apiVersion": "argoproj.io/v1alpha1", "kind": "AppProject",
            "metadata": {"namespace": "argocd", "name": "default"},
            "spec": {"sourceRepos": ["*"], "destinations": [{"server": "*", "namespace": "*"}],
                "clusterResourceWhitelist": [{"group": "*", "kind": "*"}]}})];
        plane
            .processes
            .wait_for("the CRDs of Argo CD", || plane.apply_all(&project))?;
        start_programs(plane)?;
        let argo = Self {
            plane,
            repository: plane.processes.folder().join("repository"),
        };
        fs::create_dir(&argo.repository).at("create", &argo.repository)?;
        argo.git("init --initial-branch main").map(|_| argo)
    }

    fn git(&self, words: &str) -> Result<String> {
        let settings = "-c user.name=test -c user.email=test@example.test -c commit.gpgsign=false";
        let mut command = sh::command("git", settings.split(' ').chain(words.split(' ')));
        command.current_dir(&self.repository);
        sh::run(command)
    }

    /// The folder whose files [`Self::sync`] commits.
    pub fn repository(&self) -> &Path {
        &self.repository
    }

    /// Commits the repository, and waits until Argo CD has applied that commit.
    ///
    /// # Errors
    /// When the sync fails or does not end.
    pub fn sync(&self) -> Result<()> {
        self.git("add --all")?;
        self.git("commit --message change")?;
        let revision = self.git("rev-parse HEAD")?.trim().to_owned();
        let source = json!({"repoURL": format!("file://{}", self.repository.display()), "path": ".", "targetRevision": revision});
        self.plane.apply_all(&[
            json!({"apiVersion": "argoproj.io/v1alpha1", "kind": "Application",
            "metadata": {"namespace": "argocd", "name": "shop"},
            "spec": {"project": "default", "source": source,
                "destination": {"server": "https://kubernetes.default.svc", "namespace": NAMESPACE},
                "syncPolicy": {"automated": {"prune": true, "allowEmpty": true}}}}),
        ])?;
        self.await_status("the sync", |status| {
            let is = |pointer: &str, text: &str| status.pointer(pointer).is_some_and(|found| found == text);
            is("/sync/revision", &revision)
                && is("/sync/status", "Synced")
                && is("/operationState/phase", "Succeeded")
        })
    }

    /// Waits until the status of the Application is as wanted.
    ///
    /// # Errors
    /// [`Error::Timeout`], with the last status.
    pub fn await_status(&self, what: &str, is_wanted: impl Fn(&Value) -> bool) -> Result<()> {
        self.plane.processes.wait_for(what, || {
            let text = self.plane.kubectl(&[
                "-n",
                "argocd",
                "get",
                "application/shop",
                "-o",
                "jsonpath={.status}",
            ])?;
            let status = serde_json::from_str(&text).unwrap_or_default();
            is_wanted(&status).then_some(()).ok_or_else(|| Error::other(text))
        })
    }
}
