//! The life of a kind cluster. A keeper process removes the cluster, its private engine and its folder when the process
//! that started them ends, however that ends.

use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::{DirBuilderExt as _, symlink};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::Signal;

use super::network::Network;
use crate::base::env::{read_variable, repository};
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh::{self, Process, say};
use crate::base::wait::PATIENCE;

/// The settings of a new cluster.
#[derive(Debug, Clone)]
pub struct Options {
    /// Name of the cluster, its folder and its cgroups: one at a time per name.
    pub name: String,
    /// Ends by itself after this time, whatever happens.
    pub ttl: Duration,
    /// Outlives the process that started it.
    pub keep: bool,
    /// Nodes besides that of the control plane, which runs the Pods only if it is alone.
    pub workers: usize,
    /// Services of type `LoadBalancer` get an address.
    pub has_load_balancer: bool,
    /// The IP families and DNS domains.
    pub network: Network,
}

impl Options {
    /// One node, named after its purpose and this process.
    pub fn named(purpose: &str) -> Self {
        Self {
            name: format!("{purpose}-{}", std::process::id()),
            ttl: Duration::from_secs(2 * 3600),
            keep: false,
            workers: 0,
            has_load_balancer: true,
            network: Network::default(),
        }
    }
}

/// The process that keeps a cluster.
#[derive(Debug)]
pub struct Keeper {
    state: PathBuf,
    process: Process,
    /// Holds the pipe whose end ends the cluster; `None` if the cluster outlives this process.
    child: Option<Child>,
}

/// Returns the parent of the clusters' folders: `ROUTEWRIGHT_STATE`, else a temporary folder of this user.
pub fn state_root() -> PathBuf {
    let name = match rustix::process::geteuid().as_raw() {
        0 => "routewright-nodes".to_owned(),
        user => format!("routewright-nodes-{user}"),
    };
    let root = read_variable("ROUTEWRIGHT_STATE").and_then(|root| std::path::absolute(root).ok());
    root.unwrap_or_else(|| std::env::temp_dir().join(name))
}

impl Keeper {
    /// Creates the cluster's folder with links to `programs`. With the folder of a private engine, starts that too.
    pub(super) fn start(options: &Options, programs: &[PathBuf], engine: Option<&Path>) -> Result<Self> {
        clean_stale()?;
        let state = create_folder(&options.name, programs)?;
        let log = File::create(state.join("log/keeper.log")).at("create a log in", &state)?;
        let mut command = build_script(&state, "hold");
        command.env("TTL", options.ttl.as_secs().to_string());
        command.env("KEEP", if options.keep { "1" } else { "0" });
        command.env("ENGINE", engine.unwrap_or(Path::new("")));
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log);
        let child = command.spawn().at("start the keeper of", &state)?;
        let process = i32::try_from(child.id()).ok().and_then(Process::of);
        let process = process.ok_or_else(|| Error::other("the keeper has ended at once"))?;
        let record = format!("{} {}", process.pid, process.start);
        fs::write(state.join("keeper.pid"), record).at("write into", &state)?;
        let child = (!options.keep).then_some(child);
        let keeper = Self {
            state,
            process,
            child,
        };
        if engine.is_some() {
            keeper.wait_for_engine().inspect_err(|_| drop(keeper.end()))?;
        }
        Ok(keeper)
    }

    pub(super) fn find(name: &str) -> Result<Self> {
        let state = state_root().join(name);
        let process = read_process(&state.join("keeper.pid")).filter(Process::alive);
        let process = process.ok_or_else(|| {
            Error::other(format!("no cluster named {name} runs: `cargo e2e up` starts one"))
        })?;
        Ok(Self {
            state,
            process,
            child: None,
        })
    }

    fn wait_for_engine(&self) -> Result<()> {
        sh::wait_for("the Docker engine", PATIENCE, Duration::from_millis(100), || {
            let log = fs::read_to_string(self.state.join("log/engine.log")).unwrap_or_default();
            let log = sh::tail(&log, 10);
            if !self.engine().unwrap_or(self.process).alive() {
                return Ok(Err(Error::other(format!("the Docker engine has ended:\n{log}"))));
            }
            log.contains("API listen on").then_some(Ok(())).ok_or(log)
        })?
    }

    pub(super) fn name(&self) -> &str {
        self.state
            .file_name()
            .and_then(|name| name.to_str())
            .unwrap_or_default()
    }

    pub(super) fn state(&self) -> &Path {
        &self.state
    }

    /// Returns pid 1 of the private engine, if the cluster has one.
    pub fn engine(&self) -> Option<Process> {
        read_process(&self.state.join("engine.pid"))
    }

    /// Returns the keeper itself, which lives as long as the cluster.
    pub fn process(&self) -> Process {
        self.process
    }

    /// Makes a command find this cluster's programs and its engine.
    pub(super) fn set_environment(&self, command: &mut Command) {
        let path = read_variable("PATH").unwrap_or_default();
        command.env("PATH", format!("{}/bin:{path}", self.state.display()));
        command.env("KIND_CLUSTER_NAME", self.name());
        if self.engine().is_some() {
            command.env(
                "DOCKER_HOST",
                format!("unix://{}/docker.sock", self.state.display()),
            );
            command.env("DOCKER_CONFIG", &self.state);
            for name in [
                "DOCKER_CONTEXT",
                "DOCKER_TLS_VERIFY",
                "HTTP_PROXY",
                "HTTPS_PROXY",
                "http_proxy",
                "https_proxy",
            ] {
                command.env_remove(name);
            }
        }
    }

    /// Ends the cluster and removes everything of it.
    ///
    /// # Errors
    /// When something stays.
    pub fn end(&self) -> Result<()> {
        if self.process.signal(Signal::TERM).is_ok() {
            self.process.wait_gone(PATIENCE)?;
        }
        sh::run(build_script(&self.state, "clean")).map(drop)
    }
}

impl Drop for Keeper {
    fn drop(&mut self) {
        // `wait` closes the pipe first.
        let _ = self.child.as_mut().map(Child::wait);
    }
}

fn create_folder(name: &str, programs: &[PathBuf]) -> Result<PathBuf> {
    if name.is_empty()
        || !name
            .bytes()
            .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
    {
        return Err(Error::other(format!(
            "{name:?} cannot name a cluster: use lower-case letters, digits and hyphens"
        )));
    }
    let state = state_root().join(name);
    if state.exists() {
        return Err(Error::other(format!(
            "a cluster named {name} runs already: `cargo e2e --name {name} down` ends it"
        )));
    }
    for folder in ["log", "bin"] {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(state.join(folder))
            .at("create", &state)?;
    }
    for program in programs {
        symlink(
            program,
            state.join("bin").join(program.file_name().unwrap_or_default()),
        )
        .at("link", program)?;
    }
    symlink("bin", state.join("cli-plugins")).at("link in", &state)?;
    Ok(state)
}

fn build_script(state: &Path, what: &str) -> Command {
    let mut command = sh::command("bash", [repository().join("e2e/tools/node-image/keeper.sh")]);
    // Ctrl-C must reach only the owner.
    command.arg(what).env("STATE", state).process_group(0);
    command
}

fn read_process(file: &Path) -> Option<Process> {
    let text = fs::read_to_string(file).ok()?;
    let (pid, start) = text.trim().split_once(' ')?;
    Some(Process {
        pid: pid.parse().ok()?,
        start: start.parse().ok()?,
    })
}

/// Removes the clusters whose keeper was killed.
///
/// # Errors
/// When something stays.
pub fn clean_stale() -> Result<()> {
    let mut entries = fs::read_dir(state_root()).into_iter().flatten().flatten();
    entries.try_for_each(|entry| clean_if_stale(&entry.path()))
}

fn clean_if_stale(state: &Path) -> Result<()> {
    let is_stale = match read_process(&state.join("keeper.pid")) {
        Some(keeper) => !keeper.alive(),
        // A young folder without a keeper belongs to a cluster that starts or ends.
        None => is_old(state) && state.join("cli-plugins").is_symlink(),
    };
    if is_stale {
        say(format!("removing what is left of {}", state.display()));
        sh::run(build_script(state, "clean"))?;
    }
    Ok(())
}

/// Whether a folder exists and has not changed for a minute.
fn is_old(path: &Path) -> bool {
    let modified = path.metadata().and_then(|metadata| metadata.modified());
    modified.is_ok_and(|at| at.elapsed().is_ok_and(|age| age >= Duration::from_secs(60)))
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn cleaning_tolerates_nodes_that_other_processes_start_and_remove() {
        let root = std::env::temp_dir().join(format!("routewright-stale-{}", std::process::id()));
        let [starting, abandoned, removed] = ["starting", "abandoned", "removed"].map(|name| root.join(name));
        fs::create_dir_all(&starting).unwrap();
        fs::create_dir_all(&abandoned).unwrap();
        for state in [&starting, &abandoned] {
            symlink("bin", state.join("cli-plugins")).unwrap();
        }
        File::open(&abandoned)
            .unwrap()
            .set_modified(SystemTime::UNIX_EPOCH)
            .unwrap();
        std::thread::scope(|scope| {
            for state in [&starting, &removed, &abandoned, &abandoned, &abandoned] {
                scope.spawn(|| clean_if_stale(state).unwrap());
            }
        });
        sh::run(build_script(&removed, "clean")).unwrap();
        assert_eq!((starting.exists(), abandoned.exists()), (true, false));
        fs::remove_dir_all(root).unwrap();
    }
}
