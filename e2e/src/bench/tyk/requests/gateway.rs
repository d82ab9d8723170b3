//! A Tyk Gateway with its own Redis on loopback, for one set of documents. Both end when the value is dropped.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use super::tokens::POLICY;
use crate::base::error::{Error, IoContext, Result};
use crate::base::wait::PATIENCE;
use crate::base::{net, sh, times};

const SECRET: &str = "secret-of-the-benchmark";
/// The reloads of one measurement. Not each of them meets a garbage collection.
const RELOADS: u32 = 3;

/// A process that is killed when the value is dropped.
struct Running(Child);

impl Running {
    fn start(mut command: Command, folder: &Path, log: &str) -> Result<Self> {
        let path = folder.join(log);
        let log = File::create(&path).at("create", &path)?;
        command.current_dir(folder).stdin(Stdio::null());
        command.stdout(log.try_clone().at("open", &path)?).stderr(log);
        command.spawn().map(Self).at("start", command.get_program())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(super) struct Gateway {
    pub(super) address: SocketAddr,
    tyk: Running,
    _redis: Running,
}

fn find_free_address() -> Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0));
    listener
        .and_then(|listener| listener.local_addr())
        .at("bind", "127.0.0.1")
}

fn wait_until(what: &str, probe: impl FnMut() -> Result<(), String>) -> Result<()> {
    sh::wait_for(what, PATIENCE, Duration::from_millis(50), probe)
}

impl Gateway {
    /// Empties `folder`, which then holds the configuration, the documents and the logs.
    pub(super) fn start(
        program: &Path,
        templates: &Path,
        folder: &Path,
        documents: &[Value],
        variables: &BTreeMap<String, String>,
    ) -> Result<Self> {
        let _ = fs::remove_dir_all(folder);
        for name in ["apps", "policies"] {
            fs::create_dir_all(folder.join(name)).at("create", folder)?;
        }
        let store = find_free_address()?;
        let mut redis = sh::command("redis-server", ["--bind", "127.0.0.1", "--save", ""]);
        redis.args(["--port", &store.port().to_string()]);
        let redis = Running::start(redis, folder, "redis.log")?;
        wait_until("Redis listens", || {
            TcpStream::connect(store).map(drop).map_err(|e| e.to_string())
        })?;
        let address = find_free_address()?;
        let config = json!({
            "listen_address": "127.0.0.1", "listen_port": address.port(), "secret": SECRET,
            "template_path": templates.canonicalize().at("find", templates)?, "app_path": "apps",
            "use_db_app_configs": false, "allow_insecure_configs": true, "enable_analytics": false, "log_level": "warn",
            "storage": {"type": "redis", "host": "127.0.0.1", "port": store.port()},
            "enable_custom_domains": true, "ignore_canonical_mime_header_key": true, "max_idle_connections_per_host": 100,
            "enable_http_profiler": true, "policies": {"policy_source": "file", "policy_path": "policies"},
            "hash_keys": true, "hash_key_function": "sha256", "enable_fixed_window_rate_limiter": true,
            "local_session_cache": {"disable_cached_session_state": true},
            "http_server_options": {
                "enable_strict_routes": true, "enable_path_prefix_matching": true, "enable_path_suffix_matching": true,
            },
        });
        fs::write(folder.join("tyk.json"), config.to_string()).at("write to", folder)?;
        let mut tyk = sh::command(
            program.canonicalize().at("find", program)?,
            ["--conf", "tyk.json"],
        );
        // Variables of the gateway that surround the benchmark must not change it.
        tyk.env_clear().envs(variables);
        let gateway = Self {
            address,
            tyk: Running::start(tyk, folder, "gateway.log")?,
            _redis: redis,
        };
        wait_until("the gateway is ready", || {
            gateway.control("GET", "/ready", "").map_err(|e| e.to_string())
        })?;
        // Tyk takes one processor for each write.
        std::thread::scope(|scope| {
            let (first, second) = documents.split_at(documents.len() / 2);
            let other = scope.spawn(|| gateway.write(second));
            gateway.write(first)?;
            other.join().map_err(|_| Error::other("a writer panicked"))?
        })?;
        gateway.reload()?;
        Ok(gateway)
    }

    fn write(&self, documents: &[Value]) -> Result<()> {
        documents
            .iter()
            .try_for_each(|document| match document.get(POLICY) {
                Some(policy) => self.control("POST", "/tyk/policies", &policy.to_string()),
                None => self.control("POST", "/tyk/apis/oas", &document.to_string()),
            })
    }

    /// Returns when Tyk has loaded its files. With thousands of APIs, that would outlast the timeout of the usual client.
    pub(super) fn reload(&self) -> Result<()> {
        let request =
            format!("GET /tyk/reload/?block=true HTTP/1.0\r\nX-Tyk-Authorization: {SECRET}\r\n\r\n");
        let (mut stream, mut answer) = (
            TcpStream::connect(self.address).at("reach", "Tyk")?,
            String::new(),
        );
        stream.write_all(request.as_bytes()).at("write to", "Tyk")?;
        stream.read_to_string(&mut answer).at("read from", "Tyk")?;
        let is_done = answer.starts_with("HTTP/1.0 200");
        is_done
            .then_some(())
            .ok_or_else(|| Error::other(format!("the reload failed: {answer}")))
    }

    /// Returns the CPU seconds of a reload in which no API has changed.
    pub(super) fn measure_reload(&self) -> Result<f64> {
        let before = self.read_cpu()?;
        (0..RELOADS).try_for_each(|_| self.reload())?;
        Ok(self.read_cpu()?.saturating_sub(before).as_secs_f64() / f64::from(RELOADS))
    }

    fn control(&self, method: &str, path: &str, body: &str) -> Result<()> {
        let headers = [("Host", "127.0.0.1"), ("X-Tyk-Authorization", SECRET)];
        let answer = net::request_here(self.address, method, path, &headers, body.as_bytes())?;
        match answer.status {
            200 => Ok(()),
            status => Err(Error::other(format!(
                "{method} {path}: {status} {}",
                answer.text()
            ))),
        }
    }

    /// Returns the CPU time of Tyk's process so far, in user and kernel mode.
    pub(super) fn read_cpu(&self) -> Result<Duration> {
        times::read_process_cpu(self.tyk.0.id())
            .ok_or_else(|| Error::other("the gateway has no entry in /proc"))
    }
}
