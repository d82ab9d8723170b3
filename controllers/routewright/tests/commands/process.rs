//! The binary as a running process, with its log, probes and metrics.

use std::{
    io::{BufRead as _, BufReader},
    net::SocketAddr,
    path::Path,
    process::{Child, Command, Stdio},
    sync::{Arc, Mutex, mpsc},
    thread::JoinHandle,
    time::{Duration, Instant},
};

use routewright_operator_fixtures::process::command;
pub(crate) use routewright_operator_fixtures::process::{Folder, on_a_socket};

const PROGRAM: &str = env!("CARGO_BIN_EXE_routewright");
/// Nothing takes so long.
pub(crate) const LIMIT: Duration = Duration::from_secs(120);

/// Builds the command for the program of this checkout.
pub(crate) fn program(kubeconfig: Option<&Path>, words: &[&str]) -> Command {
    command(PROGRAM, kubeconfig, words)
}

/// A running operator; killed with the test.
pub(crate) struct Running {
    child: Child,
    /// Reads what it logs: a pipe holds 64 KiB, and a full one would stop it.
    reader: Option<JoinHandle<()>>,
    read: Arc<Mutex<Vec<u8>>>,
    /// Where its probes are.
    pub(crate) probes: SocketAddr,
    /// Where its metrics are.
    pub(crate) metrics: SocketAddr,
}

impl Running {
    /// Without a lease.
    pub(crate) fn start(folder: &Folder, server: &str, words: &[&str]) -> Self {
        Self::start_with(folder, server, words, &[("LEADER_ELECT", "false")])
    }

    /// With these variables.
    pub(crate) fn start_with(
        folder: &Folder,
        server: &str,
        words: &[&str],
        variables: &[(&str, &str)],
    ) -> Self {
        let config = folder.kubeconfig(server);
        let mut c = program(Some(&config), &["run"]);
        c.args(words).envs(variables.iter().copied());
        let mut child = c.stderr(Stdio::piped()).spawn().unwrap();
        let mut pipe = BufReader::new(child.stderr.take().unwrap());
        let (found, places) = mpsc::channel();
        let read: Arc<Mutex<Vec<u8>>> = Arc::default();
        let log = Arc::clone(&read);
        let reader = std::thread::spawn(move || {
            let mut bytes = Vec::new();
            while pipe.read_until(b'\n', &mut bytes).is_ok_and(|count| count > 0) {
                let line = String::from_utf8_lossy(&bytes);
                if let (Some(probes), Some(metrics)) = (place(&line, "probes"), place(&line, "metrics")) {
                    let _ = found.send((probes, metrics));
                }
                log.lock().unwrap().append(&mut bytes);
            }
        });
        // The program picks its ports and logs them: another process could take a port that the test chose beforehand.
        let Ok((probes, metrics)) = places.recv_timeout(LIMIT) else {
            let _ = child.kill();
            let _ = reader.join();
            let log = read.lock().unwrap();
            panic!(
                "it does not say where it listens:\n{}",
                String::from_utf8_lossy(&log)
            );
        };
        Self {
            child,
            reader: Some(reader),
            read,
            probes,
            metrics,
        }
    }

    /// Its process id.
    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Asks it to end, waits until it has, and returns its exit code and its log.
    pub(crate) fn terminate(&mut self) -> (Option<i32>, String) {
        let pid = rustix::process::Pid::from_child(&self.child);
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
        let code = self.child.wait().unwrap().code();
        (code, self.logged())
    }

    /// Waits until `/readyz?verbose` contains every part.
    pub(crate) async fn tells(&mut self, parts: &[&str]) -> String {
        let url = format!("http://{}/readyz?verbose", self.probes);
        let end = Instant::now() + LIMIT;
        let mut last = String::new();
        while Instant::now() < end {
            assert!(
                self.child.try_wait().unwrap().is_none(),
                "it has ended: {}",
                self.log()
            );
            if let Ok(answer) = reqwest::get(&url).await {
                last = answer.text().await.unwrap();
                if parts.iter().all(|p| last.contains(p)) {
                    return last;
                }
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("not all of {parts:?} in:\n{last}\n{}", self.log());
    }

    pub(crate) fn log(&mut self) -> String {
        let _ = self.child.kill();
        self.logged()
    }

    /// Returns the log of the process so far.
    pub(crate) fn log_so_far(&self) -> String {
        String::from_utf8_lossy(&self.read.lock().unwrap()).into_owned()
    }

    /// Its whole log, when it has ended.
    fn logged(&mut self) -> String {
        if let Some(reader) = self.reader.take() {
            reader.join().unwrap();
        }
        self.log_so_far()
    }
}

/// The address in this field of a log line, as text or as JSON.
fn place(line: &str, field: &str) -> Option<SocketAddr> {
    let (_, rest) = line
        .split_once("routewright starts")
        .and_then(|_| line.split_once(field))?;
    let rest = rest.trim_start_matches(['"', ':', '=']);
    rest.split(['"', ' ', '\n']).next()?.parse().ok()
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            let log = self.logged();
            let lines: Vec<&str> = log.lines().collect();
            let last = lines.len().saturating_sub(100);
            eprintln!("--- end of the operator's log\n{}", lines[last..].join("\n"));
        }
    }
}
