//! Processes that share a folder and end together, however their owner ends.
//!
//! Each has a watcher that reads one pipe, and the owner holds the other end. When that closes, each watcher kills its own
//! process group, and a janitor removes the folder.

use std::fs::{self, DirBuilder, File};
use std::io::{PipeReader, PipeWriter, pipe};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use crate::base::error::{Error, IoContext, Result};
use crate::base::sh::{self, Process};
use crate::base::token::random_token;
use crate::base::wait::PATIENCE;

const WATCHED: &str = r#"exec 3<&0; (read -r _ <&3; kill -KILL 0) & exec "$@" </dev/null 3<&-"#;
/// A process may write a last file while the folder is being removed.
const JANITOR: &str = r#"read -r _; for _ in 1 2 3 4 5; do sleep 0.2; rm -rf "$0" && exit; done"#;

#[derive(Debug)]
pub(crate) struct Processes {
    folder: PathBuf,
    reader: PipeReader,
    writer: Option<PipeWriter>,
    /// Each with the name of its log.
    children: Mutex<Vec<(String, Child)>>,
    /// A UDP socket on each port that was given out. It keeps other owners away until the program listens.
    claims: Mutex<Vec<UdpSocket>>,
}

impl Processes {
    /// Creates a folder that only this user may read.
    pub(crate) fn new() -> Result<Self> {
        let folder = std::env::temp_dir().join(format!("routewright-local-{}", random_token()?));
        DirBuilder::new()
            .mode(0o700)
            .create(&folder)
            .at("create", &folder)?;
        let (reader, writer) = pipe().at("open", "a pipe")?;
        let all = Self {
            folder,
            reader,
            writer: Some(writer),
            children: Mutex::default(),
            claims: Mutex::default(),
        };
        let mut janitor = sh::command("sh", ["-c", JANITOR]);
        janitor.arg(&all.folder);
        all.spawn("janitor", janitor)?;
        Ok(all)
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Writes a file into the folder, and returns its path.
    pub(crate) fn write(&self, name: &str, text: &str) -> Result<PathBuf> {
        let path = self.folder.join(name);
        fs::write(&path, text).at("write", &path).map(|()| path)
    }

    /// Returns a free address on loopback, another one each time.
    pub(crate) fn take_address(&self) -> Result<SocketAddr> {
        let claim = |port: u16| {
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
            let claim = UdpSocket::bind(address).ok()?;
            TcpListener::bind(address).ok().map(|_| (address, claim))
        };
        // Below the ports that the kernel and the other tests hand out.
        let free = (12_000..14_000).find_map(claim);
        let (address, claim) = free.ok_or_else(|| Error::other("no port between 12000 and 14000 is free"))?;
        let mut claims = self
            .claims
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        claims.push(claim);
        Ok(address)
    }

    fn list_children(&self) -> std::sync::MutexGuard<'_, Vec<(String, Child)>> {
        self.children
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    fn spawn(&self, name: &str, mut command: Command) -> Result<()> {
        let path = self.folder.join(format!("{name}.log"));
        let log = File::create(&path).at("create", &path)?;
        command.stdin(self.reader.try_clone().at("open", "a pipe")?);
        command.stdout(log.try_clone().at("open", &path)?).stderr(log);
        // Ctrl-C must reach only the owner.
        let child = command.process_group(0).spawn().at("start", name)?;
        self.list_children().push((name.to_owned(), child));
        Ok(())
    }

    /// Starts a program in the folder. Of the environment, it gets only the variables that `program` sets.
    pub(crate) fn start(&self, name: &str, program: &Command) -> Result<()> {
        let mut command = sh::command("/bin/sh", ["-c", WATCHED, name]);
        command.arg(program.get_program()).args(program.get_args());
        command
            .env_clear()
            .env("HOME", &self.folder)
            .current_dir(&self.folder);
        command.envs(
            program
                .get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        );
        self.spawn(name, command)
    }

    /// Waits until `probe` succeeds. Fails at once, with its log, if a process has ended.
    pub(crate) fn wait_for<T>(&self, what: &str, mut probe: impl FnMut() -> Result<T>) -> Result<T> {
        sh::wait_for(what, PATIENCE, Duration::from_millis(100), || {
            match self.check_running() {
                Ok(()) => probe().map(Ok).map_err(|error| error.to_string()),
                Err(error) => Ok(Err(error)),
            }
        })?
    }

    fn check_running(&self) -> Result<()> {
        for (name, child) in self.list_children().iter_mut() {
            if let Ok(Some(status)) = child.try_wait() {
                let log = fs::read_to_string(self.folder.join(format!("{name}.log"))).unwrap_or_default();
                return Err(Error::other(format!(
                    "{name} has ended ({status}):\n{}",
                    sh::tail(&log, 15)
                )));
            }
        }
        Ok(())
    }

    /// Hands the processes over to one that sleeps. They end with it.
    pub(crate) fn keep(mut self, time: Duration) -> Result<Process> {
        let mut sleep = sh::command("sleep", [time.as_secs().to_string()]);
        sleep.stdin(Stdio::null()).stderr(Stdio::null());
        sleep.stdout(self.writer.take().map_or(Stdio::null(), Stdio::from));
        let keeper = sleep.process_group(0).spawn().at("start", "sleep")?;
        self.list_children().clear();
        let keeper = i32::try_from(keeper.id()).ok().and_then(Process::of);
        keeper.ok_or_else(|| Error::other("the process that keeps the cluster has ended"))
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        self.writer = None;
        for (_, child) in self.list_children().iter_mut() {
            let _ = child.wait();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_owners_get_different_ports_before_anything_listens() {
        let owners = [Processes::new().unwrap(), Processes::new().unwrap()];
        assert_ne!(
            owners[0].take_address().unwrap(),
            owners[1].take_address().unwrap()
        );
    }
}
