//! A Tyk Gateway with its own Redis on loopback, for one set of documents. Both end when the value is dropped.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::ops::Range;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};

use super::tokens::POLICY;
use crate::base::error::{Error, IoContext, Result};
use crate::base::wait::PATIENCE;
use crate::base::{net, sh};
use crate::bench::memory;

const SECRET: &str = "secret-of-the-benchmark";
/// The ports above those that Linux assigns, so that no connection takes one before its server has started.
const PORTS: Range<u32> = 63_200..65_500;

/// The most memory that a process has had.
#[derive(Debug, Serialize)]
pub(super) struct Peak {
    pub(super) peak_resident_mib: f64,
    /// Without the pages of the program's file, which the kernel can drop at a container's limit.
    pub(super) peak_without_files_mib: f64,
}

/// A process that is killed when the value is dropped.
pub(super) struct Running(Child);

impl Running {
    pub(super) fn start(mut command: Command, folder: &Path, log: &str) -> Result<Self> {
        let path = folder.join(log);
        let log = File::create(&path).at("create", &path)?;
        command.current_dir(folder).stdin(Stdio::null());
        command.stdout(log.try_clone().at("open", &path)?).stderr(log);
        command.spawn().map(Self).at("start", command.get_program())
    }

    /// Returns the CPU time of all threads so far. The process's own count has steps of 10 ms, which are too coarse.
    pub(super) fn read_cpu(&self) -> Result<Duration> {
        let folder = format!("/proc/{}/task", self.0.id());
        let threads = fs::read_dir(&folder).at("read", &folder)?.flatten();
        let lines = threads.filter_map(|thread| fs::read_to_string(thread.path().join("schedstat")).ok());
        let nanos = lines.filter_map(|line| line.split(' ').next()?.parse::<u64>().ok());
        let sum = nanos.reduce(|sum, one| sum + one).map(Duration::from_nanos);
        sum.ok_or_else(|| Error::other(format!("no thread in {folder} has a file schedstat")))
    }

    pub(super) fn read_peak(&self) -> Result<Peak> {
        let process = i32::try_from(self.0.id()).ok().and_then(sh::Process::of);
        let process = process.ok_or_else(|| Error::other("the measured process has ended"))?;
        let peak_resident_mib = memory(process, "VmHWM:")?;
        Ok(Peak {
            peak_resident_mib,
            peak_without_files_mib: peak_resident_mib - memory(process, "RssFile:")?,
        })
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
    pub(super) process: Running,
    _redis: Running,
}

/// Successive calls return different ports, and two processes begin at different ones.
pub(super) fn find_free_address() -> Result<SocketAddr> {
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    let (count, first) = (PORTS.end - PORTS.start, std::process::id().wrapping_mul(613));
    let numbers = PORTS.map(|_| first.wrapping_add(TAKEN.fetch_add(1, Ordering::Relaxed)));
    let ports = numbers.filter_map(|number| u16::try_from(PORTS.start + number % count).ok());
    let mut addresses = ports.map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let free = addresses.find(|address| TcpListener::bind(address).is_ok());
    free.ok_or_else(|| Error::other(format!("no port of {PORTS:?} is free")))
}

pub(super) fn wait_until(what: &str, probe: impl FnMut() -> Result<(), String>) -> Result<()> {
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
            process: Running::start(tyk, folder, "gateway.log")?,
            _redis: redis,
        };
        wait_until("the gateway is ready", || {
            gateway
                .control("GET", "/ready", "")
                .map(drop)
                .map_err(|e| e.to_string())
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
        for document in documents {
            match document.get(POLICY) {
                Some(policy) => self.control("POST", "/tyk/policies", &policy.to_string())?,
                None => self.control("POST", "/tyk/apis/oas", &document.to_string())?,
            };
        }
        Ok(())
    }

    /// Adds a key without limits for these APIs.
    pub(super) fn add_key(&self, key: &str, ids: &[String]) -> Result<()> {
        let rights = ids
            .iter()
            .map(|id| (id.clone(), json!({"api_id": id, "versions": ["Default"]})));
        let session =
            json!({"rate": -1, "per": 1, "quota_max": -1, "access_rights": Value::from_iter(rights)});
        self.control("POST", &format!("/tyk/keys/{key}"), &session.to_string())
            .map(drop)
    }

    pub(super) fn collect_garbage(&self) -> Result<()> {
        self.control("GET", "/debug/pprof/heap?gc=1", "").map(drop)
    }

    /// Returns the live heap in MiB. Go's pools keep their contents through one collection, so this takes two.
    pub(super) fn read_heap(&self) -> Result<f64> {
        self.collect_garbage()?;
        let profile = self.control("GET", "/debug/pprof/heap?gc=1&debug=1", "")?;
        let bytes = profile
            .lines()
            .find_map(|line| line.strip_prefix("# HeapAlloc = ")?.parse::<f64>().ok());
        let mib = bytes.map(|bytes| bytes / 1024.0 / 1024.0);
        mib.ok_or_else(|| Error::other("Tyk's heap profile has no HeapAlloc"))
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

    /// Returns the CPU seconds of a reload in which no API has changed, as the mean of several.
    pub(super) fn measure_reloads(&self, reloads: u32) -> Result<f64> {
        let before = self.read_cpu()?;
        (0..reloads).try_for_each(|_| self.reload())?;
        Ok(self.read_cpu()?.saturating_sub(before).as_secs_f64() / f64::from(reloads))
    }

    fn control(&self, method: &str, path: &str, body: &str) -> Result<String> {
        let headers = [("Host", "127.0.0.1"), ("X-Tyk-Authorization", SECRET)];
        let answer = net::request_here(self.address, method, path, &headers, body.as_bytes())?;
        match answer.status {
            200 => Ok(answer.text()),
            status => Err(Error::other(format!(
                "{method} {path}: {status} {}",
                answer.text()
            ))),
        }
    }

    /// Returns the CPU time of Tyk's process so far, in user and kernel mode.
    pub(super) fn read_cpu(&self) -> Result<Duration> {
        self.process.read_cpu()
    }
}
