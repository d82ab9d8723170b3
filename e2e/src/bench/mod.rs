//! The benchmarks, and what they share: limits, the audit log as a clock, and the costs of a process.

pub mod exposure;
pub mod keys;
pub mod tyk;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use futures::{StreamExt as _, TryFutureExt as _, TryStreamExt as _};
use k8s_openapi::jiff::Timestamp;
use kube::api::DynamicObject;
use kube::core::{ApiResource, GroupVersionKind};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::base::error::{Error, IoContext, Result};
use crate::base::sh::{Process, say};
use crate::cluster::Cluster;

/// Writes in flight at once: what the operator has by default, and so the raw writer.
const CONCURRENCY: usize = 16;

/// The user's writes in flight, while a benchmark creates or deletes its objects.
const PREPARING: usize = 32;

/// Nothing written for so long: done.
const QUIET: Duration = Duration::from_secs(4);

/// The longest that one measurement may take.
const LIMIT: Duration = Duration::from_secs(20 * 60);

/// Ticks per second of /proc/PID/stat; the same on every Linux of today.
const TICKS: f64 = 100.0;

fn kind(group: &str, version: &str, kind: &str, plural: &str) -> ApiResource {
    ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(group, version, kind), plural)
}

fn object(value: Value) -> Result<DynamicObject> {
    serde_json::from_value(value).map_err(|e| Error::other(format!("an object of the benchmark: {e}")))
}

/// Sends one request for each item, `limit` at once.
async fn send_each<T, A>(
    limit: usize,
    items: impl IntoIterator<Item = T>,
    send: impl AsyncFn(T) -> Result<A>,
) -> Result<()> {
    let items = futures::stream::iter(items).map(Ok);
    items
        .try_for_each_concurrent(limit, |item| send(item).map_ok(drop))
        .await
}

/// The requests of one user since the last [`Tail::forget`].
#[derive(Debug, Clone, Default)]
struct Seen {
    requests: BTreeMap<String, usize>,
    writes: usize,
    last: Option<Timestamp>,
}

impl Seen {
    /// Seconds from `begun` to the last write.
    fn since(&self, begun: Timestamp) -> f64 {
        self.last
            .map_or(0.0, |last| last.duration_since(begun).as_secs_f64())
    }
}

/// The audit log, read on.
struct Tail {
    path: PathBuf,
    offset: u64,
    seen: Seen,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Line {
    stage: String,
    verb: String,
    user: User,
    stage_timestamp: Timestamp,
    #[serde(default)]
    object_ref: Option<Object>,
    #[serde(default)]
    response_status: Option<Code>,
}

#[derive(Deserialize)]
struct User {
    #[serde(default)]
    username: String,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct Object {
    resource: String,
    subresource: String,
}

#[derive(Deserialize)]
struct Code {
    #[serde(default)]
    code: u16,
}

impl Tail {
    fn new(cluster: &Cluster) -> Result<Self> {
        let path = cluster.kind()?.state().join("log/audit.log");
        let offset = path.metadata().at("look at", &path)?.len();
        Ok(Self {
            path,
            offset,
            seen: Seen::default(),
        })
    }

    fn forget(&mut self) {
        self.seen = Seen::default();
    }

    /// Reads on and counts what this user did.
    fn read(&mut self, user: &str) -> Result<&Seen> {
        let mut file = File::open(&self.path).at("open", &self.path)?;
        file.seek(SeekFrom::Start(self.offset)).at("read", &self.path)?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).at("read", &self.path)?;
        let whole = bytes.iter().rposition(|b| *b == b'\n').map_or(0, |end| end + 1);
        let text = bytes.get(..whole).unwrap_or_default();
        self.offset += u64::try_from(whole).unwrap_or(0);
        for line in text.split(|b| *b == b'\n') {
            if let Ok(line) = serde_json::from_slice::<Line>(line)
                && line.user.username == user
            {
                self.seen.add(&line);
            }
        }
        Ok(&self.seen)
    }

    /// Reads until the log has `writes` writes and then no further write for [`QUIET`].
    async fn until_quiet(&mut self, user: &str, writes: usize) -> Result<Seen> {
        let (end, mut since, mut last) = (Instant::now() + LIMIT, Instant::now(), self.seen.writes);
        loop {
            let now = self.read(user)?.writes;
            if now != last {
                (last, since) = (now, Instant::now());
            }
            if now >= writes && since.elapsed() > QUIET {
                return Ok(self.seen.clone());
            }
            if Instant::now() > end || since.elapsed() > 30 * QUIET {
                return Err(Error::other(format!(
                    "{user} wrote {now} times and not {writes}: {:?}",
                    self.seen.requests
                )));
            }
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
    }
}

impl Seen {
    fn add(&mut self, line: &Line) {
        let watch = line.verb == "watch";
        // A watch is counted when it begins.
        if watch != (line.stage == "ResponseStarted") {
            return;
        }
        let object = line.object_ref.as_ref();
        let resource = match object {
            Some(o) if o.subresource.is_empty() => o.resource.clone(),
            Some(o) => format!("{}/{}", o.resource, o.subresource),
            None => "other".to_owned(),
        };
        let code = line.response_status.as_ref().map_or(0, |s| s.code);
        *self
            .requests
            .entry(format!("{} {resource} {code}", line.verb))
            .or_default() += 1;
        let upkeep = matches!(resource.as_str(), "leases" | "events");
        if matches!(line.verb.as_str(), "create" | "update" | "patch" | "delete") && !upkeep {
            self.writes += 1;
            self.last = self.last.max(Some(line.stage_timestamp));
        }
    }
}

/// A figure of /proc/PID/status in MiB.
fn memory(process: Process, field: &str) -> Result<f64> {
    let path = format!("/proc/{}/status", process.pid);
    let text = fs::read_to_string(&path).at("read", &path)?;
    let kib = text.lines().find_map(|l| l.strip_prefix(field));
    let kib = kib.and_then(|l| l.split_whitespace().next()?.parse::<f64>().ok());
    kib.map(|k| k / 1024.0)
        .ok_or_else(|| Error::other(format!("no {field} in {path}")))
}

/// CPU seconds that the process has used.
fn cpu(process: Process) -> Result<f64> {
    let path = format!("/proc/{}/stat", process.pid);
    let text = fs::read_to_string(&path).at("read", &path)?;
    // Behind the name, which may hold anything.
    let fields: Vec<&str> = text
        .rsplit_once(')')
        .map_or("", |(_, rest)| rest)
        .split_whitespace()
        .collect();
    let ticks = |n: usize| fields.get(n).and_then(|f| f.parse::<f64>().ok()).unwrap_or(0.0);
    Ok((ticks(11) + ticks(12)) / TICKS)
}

fn folder() -> Result<PathBuf> {
    let folder = crate::base::env::target_folder().join("bench");
    fs::create_dir_all(&folder).at("create", &folder)?;
    Ok(folder)
}

/// The machine in a line: figures mean nothing without it.
fn machine() -> String {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    let info = read("/proc/cpuinfo");
    let model = info
        .lines()
        .find_map(|l| l.strip_prefix("model name"))
        .map(|l| l.trim_start_matches([' ', '\t', ':']).to_owned());
    let memory = read("/proc/meminfo");
    let gib = memory
        .lines()
        .find_map(|l| {
            l.strip_prefix("MemTotal:")?
                .split_whitespace()
                .next()?
                .parse::<f64>()
                .ok()
        })
        .map_or(0.0, |kib| kib / 1024.0 / 1024.0);
    let load = read("/proc/loadavg");
    let load = load.split_whitespace().next().unwrap_or("?").to_owned();
    format!(
        "{cpus} CPUs ({}), {gib:.0} GiB, load at the end {load}",
        model.unwrap_or_else(|| std::env::consts::ARCH.to_owned())
    )
}

/// Writes `tyk-NAME.json` and `tyk-NAME.md`, and prints the table.
fn write_results(folder: &Path, name: &str, figures: Value, table: &str) -> Result<()> {
    let date = Timestamp::now().to_string().chars().take(10).collect::<String>();
    let machine = machine();
    let whole = json!({"date": date, "machine": machine, "figures": figures});
    for (ending, text) in [
        ("json", format!("{whole:#}")),
        ("md", format!("{date}, {machine}\n\n{table}")),
    ] {
        let path = folder.join(format!("tyk-{name}.{ending}"));
        fs::write(&path, text).at("write", &path)?;
    }
    table.lines().for_each(say);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_is_counted_and_upkeep_is_not() {
        let line = |verb: &str, resource: &str, second: u8| -> Line {
            serde_json::from_value(json!({
                "stage": "ResponseComplete", "verb": verb, "user": {"username": "a"},
                "stageTimestamp": format!("2026-01-01T00:00:0{second}.500000Z"),
                "objectRef": {"resource": resource}, "responseStatus": {"code": 200},
            }))
            .unwrap()
        };
        let mut seen = Seen::default();
        seen.add(&line("patch", "ingresses", 3));
        seen.add(&line("patch", "ingresses", 2));
        seen.add(&line("update", "leases", 9));
        seen.add(&line("list", "ingresses", 9));
        assert_eq!((seen.writes, seen.requests["patch ingresses 200"]), (2, 2));
        let begun: Timestamp = "2026-01-01T00:00:01Z".parse().unwrap();
        assert!((seen.since(begun) - 2.5).abs() < 1e-9);
    }
}
