//! The parts of the harness for a cluster whose network it cannot enter: `E2E_KUBECONFIG`, or kind without root.
//! Scenarios must not ask which cluster they have: they get [`Error::Unavailable`] and are skipped.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;

use serde_json::{Value, json};

use crate::base::audit::AuditLog;
use crate::base::env::read_variable;
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh::{self, Process, say};
use crate::tools::prebuilt::VERSION_VARIABLE;

/// Whether the environment selects a cluster other than kind.
pub fn is_selected() -> bool {
    read_variable("E2E_KUBECONFIG").is_some() || read_variable(VERSION_VARIABLE).is_some()
}

/// Opens the audit log that `E2E_AUDIT_LOG` names, without the requests of earlier runs.
pub(crate) fn open_audit_log() -> Result<Option<AuditLog>> {
    let open = |path: String| {
        AuditLog::new(Path::new(&path).canonicalize().at("find E2E_AUDIT_LOG", &path)?).skip_past()
    };
    read_variable("E2E_AUDIT_LOG").map(open).transpose()
}

/// Passes an image archive to the command in `E2E_LOAD_IMAGE`. Without that command, the cluster must have the image.
pub(crate) fn load_image(archive: &Path) -> Result<()> {
    let Some(command) = read_variable("E2E_LOAD_IMAGE") else {
        say(format!(
            "E2E_LOAD_IMAGE is not set, so the cluster must have {}",
            archive.display()
        ));
        return Ok(());
    };
    let mut load = sh::command("sh", ["-c", &format!("{command} \"$0\"")]);
    load.arg(archive);
    sh::run(load).map(drop)
}

/// Replaces the credentials in a kubeconfig that has one user.
pub(crate) fn replace_credentials(kubeconfig: &str, token: &str) -> Result<String> {
    let mut config: Value = serde_json::from_str(kubeconfig).unwrap_or_default();
    let user = config.pointer_mut("/users/0/user");
    *user.ok_or_else(|| Error::other("the current context of the kubeconfig has no user"))? =
        json!({"token": token});
    Ok(config.to_string())
}

/// Starts a program on this machine and appends its output to `log`. The program ends with this process at the latest.
pub(crate) fn spawn(program: &Command, log: &Path) -> Result<Process> {
    let file = File::options()
        .create(true)
        .append(true)
        .open(log)
        .at("open", log)?;
    let mut command = sh::command("setpriv", ["--pdeathsig", "KILL"]);
    command
        .arg(program.get_program())
        .args(program.get_args())
        .stdin(Stdio::null());
    command.envs(
        program
            .get_envs()
            .filter_map(|(name, value)| Some((name, value?))),
    );
    command.stdout(file.try_clone().at("open", log)?).stderr(file);
    let (sender, receiver) = mpsc::channel();
    // The kernel sends the signal when the parent *thread* ends, so that thread waits for the child.
    std::thread::spawn(move || match command.spawn() {
        Ok(mut child) => {
            let _ = sender.send(Ok(i32::try_from(child.id()).ok().and_then(Process::of)));
            let _ = child.wait();
        }
        Err(e) => drop(sender.send(Err(e))),
    });
    let started = receiver.recv().unwrap_or(Ok(None)).at("start", "setpriv")?;
    started.ok_or_else(|| Error::other(format!("the program ended at once, see {}", log.display())))
}

/// Carries requests into the cluster, one at a time, through a `kubectl exec` that stays open.
#[derive(Debug)]
pub(crate) struct Relay(Child);

impl Relay {
    /// Starts a command that runs `relay` of the test application. Its errors go to `log`, because kubectl outlives the test
    /// program and then reports the closed connection for a minute.
    pub(crate) fn start(mut command: Command, log: &Path) -> Result<Self> {
        command.stderr(
            File::options()
                .create(true)
                .append(true)
                .open(log)
                .at("open", log)?,
        );
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        Ok(Self(child.at("start", "the relay")?))
    }

    /// Sends bytes to an address and returns the whole answer. The inner error is the network's, and leaves the relay usable.
    pub(crate) fn exchange(&mut self, to: SocketAddr, request: &[u8]) -> Result<Result<Vec<u8>>> {
        let ended = || Error::other("the relay into the cluster has ended");
        let input = self.0.stdin.as_mut().ok_or_else(ended)?;
        let frame = [format!("{to} {}\n", request.len()).as_bytes(), request].concat();
        input.write_all(&frame).at("write to", "the relay")?;
        // The relay prints nothing after an answer, so the buffer is empty when it is dropped.
        let mut output = BufReader::new(self.0.stdout.as_mut().ok_or_else(ended)?);
        let mut head = String::new();
        output.read_line(&mut head).at("read from", "the relay")?;
        let (result, length) = head.trim_end().split_once(' ').ok_or_else(ended)?;
        let mut answer = vec![0; length.parse().map_err(|_| ended())?];
        output.read_exact(&mut answer).at("read from", "the relay")?;
        Ok(match result {
            "ok" => Ok(answer),
            _ => Err(Error::other(String::from_utf8_lossy(&answer))),
        })
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        // `wait` closes the input first, which ends the relay.
        let _ = self.0.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_replaces_all_credentials_of_the_administrator() {
        let admin = json!({"users": [{"name": "admin", "user": {"client-key-data": "key", "exec": {}}}]});
        let replaced: Value =
            serde_json::from_str(&replace_credentials(&admin.to_string(), "t").unwrap()).unwrap();
        assert_eq!(
            replaced,
            json!({"users": [{"name": "admin", "user": {"token": "t"}}]})
        );
        assert!(replace_credentials("{}", "t").is_err());
    }
}
