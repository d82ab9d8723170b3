//! `cargo bench-local keys`: the operator creates buckets and keys in a real Garage, and a raw loop makes the same calls of the
//! Admin API. Garage's own log counts the calls. This file asserts no figure; `tests/buckets/costs.rs` bounds the requests.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use futures::TryStreamExt as _;
use kube::ResourceExt as _;
use kube::api::{Api, DynamicObject};
use kube::runtime::{WatchStreamExt as _, watcher};
use serde::Serialize;
use serde_json::{Value, json};

use super::{CONCURRENCY, LIMIT, cpu, folder, kind, machine, memory, send_each};
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh::say;
use crate::cluster::Cluster;
use crate::install::garage::{ADMIN, Garage, GarageOptions};
use crate::install::operator::Operator;
use crate::scenario::context::Scenario;
use crate::scenario::stage::{GARAGE, Stage, tally};

const GROUP: &str = "garage.rajsingh.info";

/// Numbers of requests by their kind.
pub type Tally = BTreeMap<String, usize>;

/// The time and the requests of one phase.
#[derive(Debug, Clone, Default, Serialize)]
pub struct PhaseCost {
    /// From the first request until the last object is ready.
    pub seconds: f64,
    /// Calls of the Admin API, by name.
    pub garage: Tally,
    /// The operator's requests to the API server without its Lease, by `verb resource code`.
    pub api_server: Tally,
}

/// Reads `keys [N]`. Returns `None` for the words of another benchmark.
///
/// # Errors
/// When anything but one positive number follows.
pub fn parse_size(words: &[String]) -> Result<Option<usize>> {
    let size = match words {
        [first] if first == "keys" => Some(1000),
        [first, size] if first == "keys" => size.parse().ok().filter(|size| *size > 0),
        [first, ..] if first == "keys" => None,
        _ => return Ok(None),
    };
    size.map(Some)
        .ok_or_else(|| Error::other("keys takes one number, for example: keys 1000"))
}

/// An operator for buckets and keys, connected to an empty Garage.
pub struct KeyTrial {
    cluster: &'static Cluster,
    stage: Stage,
    garage: Garage,
    operator: Operator,
}

impl KeyTrial {
    /// Starts Garage and the operator for the scenario's namespace.
    ///
    /// # Errors
    /// When either does not become ready.
    pub async fn start(s: &Scenario) -> Result<Self> {
        let garage = Garage::deploy(s.cluster, s.ns(), GARAGE, &GarageOptions::default()).await?;
        let values = json!({
            "garageBuckets": {"enabled": true}, "garageKeys": {"enabled": true}, "watchNamespaces": [s.ns()],
            "logLevel": "info", "concurrency": CONCURRENCY,
        });
        let operator = Operator::process(s.cluster, values).await?;
        let stage = Stage::new(s).await?;
        let handle = json!({
            "apiVersion": format!("{GROUP}/v1beta2"), "kind": "GarageCluster", "metadata": {"name": GARAGE},
            "spec": {"connectTo": {
                "adminApiEndpoint": format!("http://{}", garage.address(ADMIN)),
                "adminTokenSecretRef": {"name": "garage-admin-token", "key": "token"},
            }},
        });
        stage.apply(handle).await?;
        let is_running = |handle: &Value| (handle.pointer("/status/phase")? == "Running").then_some(());
        stage
            .until("Running", "GarageCluster", GARAGE, is_running)
            .await?;
        stage.calm(&operator).await?;
        Ok(Self {
            cluster: s.cluster,
            stage,
            garage,
            operator,
        })
    }

    /// Creates GarageBuckets with a website, and waits until all are ready.
    ///
    /// # Errors
    /// When a bucket does not become ready.
    pub async fn create_buckets(&self, size: usize) -> Result<PhaseCost> {
        let spec = |_| json!({"clusterRef": {"name": GARAGE}, "website": {"enabled": true}});
        self.measure(self.create("GarageBucket", size, spec)).await
    }

    /// Creates one GarageKey for each of those buckets, and waits until all are ready.
    ///
    /// # Errors
    /// When a key does not become ready.
    pub async fn create_keys(&self, size: usize) -> Result<PhaseCost> {
        let spec = |n| {
            let permission = json!({"bucketRef": {"name": name_object(n)}, "read": true, "write": true});
            json!({"clusterRef": {"name": GARAGE}, "bucketPermissions": [permission]})
        };
        self.measure(self.create("GarageKey", size, spec)).await
    }

    /// Waits for the work that follows the last ready key, and counts its requests. A new Secret makes the operator read its
    /// key once more, and a failed creation makes it look for a leaked key at `status.sweepAfter`.
    async fn await_aftermath(&self) -> Result<PhaseCost> {
        let resource = kind(GROUP, "v1beta1", "GarageKey", "garagekeys");
        let api =
            Api::<DynamicObject>::namespaced_with(self.cluster.client().await?, self.stage.ns(), &resource);
        let count_reads = || Ok::<_, Error>(count_calls(self.cluster, &self.garage, 0)?.remove("GetKeyInfo"));
        let is_over = async || {
            let before = count_reads()?;
            tokio::time::sleep(super::QUIET).await;
            let keys = api.list(&Default::default()).await?;
            let is_due = |key: &DynamicObject| key.data.pointer("/status/sweepAfter").is_some();
            Ok::<_, Error>(before == count_reads()? && !keys.iter().any(is_due))
        };
        self.measure(crate::base::wait::promptly("the keys at rest", LIMIT, || async {
            let is_over = is_over().await.map_err(|e| e.to_string())?;
            is_over
                .then_some(())
                .ok_or_else(|| "the operator still reads keys".to_owned())
        }))
        .await
    }

    /// Counts the requests of a span in which nothing changes.
    ///
    /// # Errors
    /// When a log cannot be read.
    pub async fn watch_idle(&self, span: Duration) -> Result<PhaseCost> {
        self.measure(async {
            // The span is the measurement.
            tokio::time::sleep(span).await;
            Ok(())
        })
        .await
    }

    async fn measure(&self, work: impl Future<Output = Result<()>>) -> Result<PhaseCost> {
        let (mark, before) = (self.stage.mark()?, read_calls(self.cluster, &self.garage)?.len());
        let begun = Instant::now();
        work.await?;
        let seconds = begun.elapsed().as_secs_f64();
        self.stage.calm(&self.operator).await?;
        let mut requests = self.stage.everything(&self.operator, mark)?;
        requests.retain(|request| request.resource != "leases");
        Ok(PhaseCost {
            seconds,
            garage: count_calls(self.cluster, &self.garage, before)?,
            api_server: tally(&requests),
        })
    }

    async fn create(&self, kind_name: &str, size: usize, spec: impl Fn(usize) -> Value) -> Result<()> {
        let resource = kind(
            GROUP,
            "v1beta1",
            kind_name,
            &format!("{}s", kind_name.to_lowercase()),
        );
        let api =
            Api::<DynamicObject>::namespaced_with(self.cluster.client().await?, self.stage.ns(), &resource);
        let create = send_each(CONCURRENCY, 0..size, async |n| {
            let metadata = json!({"name": name_object(n)});
            let object = json!({"apiVersion": resource.api_version, "kind": kind_name, "metadata": metadata, "spec": spec(n)});
            self.stage.apply(object).await.map(drop)
        });
        let mut ready = BTreeSet::new();
        let watch = async {
            let mut changes = std::pin::pin!(watcher(api, watcher::Config::default()).applied_objects());
            while ready.len() < size {
                let object = changes
                    .try_next()
                    .await
                    .map_err(|e| Error::other(e.to_string()))?;
                let is_ready = |object: &DynamicObject| {
                    object
                        .data
                        .pointer("/status/phase")
                        .is_some_and(|phase| phase == "Ready")
                };
                ready.extend(object.filter(is_ready).map(|object| object.name_any()));
            }
            Ok(())
        };
        // A few objects must not take as long to fail as thousands.
        let limit = crate::scenario::stage::SOON
            .saturating_mul(u32::try_from(size / 100 + 1).unwrap_or(1))
            .min(LIMIT);
        let done = tokio::time::timeout(limit, futures::future::try_join(create, watch)).await;
        let last = format!("{} of {size}", ready.len());
        done.map_err(|_| Error::Timeout {
            what: format!("every {kind_name} is ready"),
            limit,
            last,
        })?
        .map(drop)
    }
}

fn name_object(n: usize) -> String {
    format!("app-{n:05}")
}

/// Returns the name of each call in Garage's log, in order.
fn read_calls(cluster: &Cluster, garage: &Garage) -> Result<Vec<String>> {
    let log = cluster.kubectl([
        "-n",
        &garage.namespace,
        "logs",
        &format!("deploy/{}", garage.name),
    ])?;
    Ok(log.lines().filter_map(find_call).map(str::to_owned).collect())
}

/// Garage logs a failed call a second time, with the answer.
fn find_call(line: &str) -> Option<&str> {
    let (head, path) = line.split_once(" /v2/")?;
    path.split(['?', ' '])
        .next()
        .filter(|_| !head.contains("in response to"))
}

fn count_calls(cluster: &Cluster, garage: &Garage, skipped: usize) -> Result<Tally> {
    let mut calls = read_calls(cluster, garage)?;
    if calls.len() < skipped {
        return Err(Error::other(
            "the kubelet has rotated Garage's log: measure fewer keys",
        ));
    }
    let mut counts = Tally::new();
    for call in calls.split_off(skipped) {
        *counts.entry(call).or_default() += 1;
    }
    Ok(counts)
}

/// Makes the operator's calls in a Garage of its own, without Kubernetes.
struct RawLoop {
    cluster: &'static Cluster,
    garage: Garage,
    size: usize,
    bucket_ids: std::cell::RefCell<BTreeMap<usize, String>>,
}

impl RawLoop {
    async fn measure(&self, work: impl AsyncFn(usize) -> Result<()>) -> Result<PhaseCost> {
        let (before, begun) = (read_calls(self.cluster, &self.garage)?.len(), Instant::now());
        send_each(CONCURRENCY, 0..self.size, work).await?;
        Ok(PhaseCost {
            seconds: begun.elapsed().as_secs_f64(),
            garage: count_calls(self.cluster, &self.garage, before)?,
            api_server: Tally::new(),
        })
    }

    async fn post(&self, call: &str, body: Value) -> Result<Value> {
        self.garage
            .admin("POST", &format!("/v2/{call}"), Some(body))
            .await
    }

    /// Makes object `n`'s share of the operator's reads of this kind.
    async fn repeat_reads(&self, n: usize, model: &Tally, call: &str, id: &str) -> Result<()> {
        for _ in (n..model.get(call).copied().unwrap_or(0)).step_by(self.size) {
            self.garage
                .admin("GET", &format!("/v2/{call}?id={id}"), None)
                .await?;
        }
        Ok(())
    }

    async fn create_bucket(&self, n: usize, model: &Tally) -> Result<()> {
        let reserved = format!("reserved-{n}");
        let created = self
            .post("CreateBucket", json!({"globalAlias": reserved}))
            .await?;
        let id = created.get("id").and_then(Value::as_str).unwrap_or_default();
        self.post(
            "AddBucketAlias",
            json!({"bucketId": id, "globalAlias": name_object(n)}),
        )
        .await?;
        self.post(
            "RemoveBucketAlias",
            json!({"bucketId": id, "globalAlias": reserved}),
        )
        .await?;
        let website = json!({"websiteAccess": {"enabled": true, "indexDocument": "index.html"}});
        self.post(&format!("UpdateBucket?id={id}"), website).await?;
        self.bucket_ids.borrow_mut().insert(n, id.to_owned());
        self.repeat_reads(n, model, "GetBucketInfo", id).await
    }

    async fn create_key(&self, n: usize, model: &Tally) -> Result<()> {
        let bucket = self.bucket_ids.borrow().get(&n).cloned().unwrap_or_default();
        let key = self.garage.create_key(&name_object(n)).await?;
        let allow =
            json!({"bucketId": bucket, "accessKeyId": key.id, "permissions": {"read": true, "write": true}});
        self.post("AllowBucketKey", allow).await?;
        self.repeat_reads(n, model, "GetBucketInfo", &bucket).await?;
        self.repeat_reads(n, model, "GetKeyInfo", &key.id).await
    }
}

#[derive(Debug, Serialize)]
struct KeyFigures {
    size: usize,
    buckets: PhaseCost,
    keys: PhaseCost,
    raw_buckets: PhaseCost,
    raw_keys: PhaseCost,
    aftermath: PhaseCost,
    idle_minute: PhaseCost,
    idle_cpu_seconds: f64,
    rss_mib: f64,
    peak_rss_mib: f64,
}

/// Measures `size` buckets and as many keys, and writes the results. Returns their folder.
///
/// # Errors
/// When something does not run; never for a figure.
pub async fn run(cluster: &'static Cluster, size: usize) -> Result<PathBuf> {
    let s = Scenario {
        cluster,
        namespace: cluster.namespace("keys").await?,
        name: "keys",
    };
    let trial = KeyTrial::start(&s).await?;
    say(format!("{size} buckets and keys: the operator"));
    let (buckets, keys) = (trial.create_buckets(size).await?, trial.create_keys(size).await?);
    let aftermath = trial.await_aftermath().await?;
    say(format!("{size} buckets and keys: an idle minute"));
    let process = trial.operator.pid()?;
    let before = cpu(process)?;
    let idle_minute = trial.watch_idle(Duration::from_secs(60)).await?;
    let idle_cpu_seconds = cpu(process)? - before;
    let (rss_mib, peak_rss_mib) = (memory(process, "VmRSS:")?, memory(process, "VmHWM:")?);
    trial.operator.terminate()?;
    say(format!("{size} buckets and keys: the raw loop"));
    let garage = Garage::deploy(cluster, s.ns(), "raw", &GarageOptions::default()).await?;
    let raw = RawLoop {
        cluster,
        garage,
        size,
        bucket_ids: Default::default(),
    };
    let raw_buckets = raw.measure(|n| raw.create_bucket(n, &buckets.garage)).await?;
    let raw_keys = raw.measure(|n| raw.create_key(n, &keys.garage)).await?;
    let figures = KeyFigures {
        size,
        buckets,
        keys,
        raw_buckets,
        raw_keys,
        aftermath,
        idle_minute,
        idle_cpu_seconds,
        rss_mib,
        peak_rss_mib,
    };
    let (folder, table, machine) = (folder()?, format_table(&figures), machine());
    let date: String = jiff::Timestamp::now().to_string().chars().take(10).collect();
    let all = json!({"date": date, "machine": machine, "figures": figures});
    for (name, text) in [
        ("keys.json", format!("{all:#}")),
        ("keys.md", format!("{date}, {machine}\n\n{table}\n")),
    ] {
        fs::write(folder.join(name), text).at("write", folder.join(name))?;
    }
    table.lines().for_each(say);
    Ok(folder)
}

fn format_tally(counts: &Tally) -> String {
    let parts: Vec<String> = counts.iter().map(|(what, n)| format!("{n} × {what}")).collect();
    if parts.is_empty() {
        "none".to_owned()
    } else {
        parts.join(", ")
    }
}

fn format_table(figures: &KeyFigures) -> String {
    let size = figures.size;
    let to_float = |n: usize| f64::from(u32::try_from(n).unwrap_or(u32::MAX));
    let per_object = |counts: &Tally| {
        format!(
            "{:.1} ({})",
            to_float(counts.values().sum()) / to_float(size),
            format_tally(counts)
        )
    };
    let row = |what: &str, cell: &dyn Fn(&PhaseCost, &PhaseCost) -> String| {
        format!(
            "| {what} | {} | {} |",
            cell(&figures.buckets, &figures.raw_buckets),
            cell(&figures.keys, &figures.raw_keys)
        )
    };
    [
        format!("| | {size} buckets | {size} keys |\n|---|---|---|"),
        row(
            "operator: from the first object until all are ready",
            &|own, _| format!("{:.1} s", own.seconds),
        ),
        row("raw calls of the Admin API", &|_, raw| {
            format!("{:.1} s", raw.seconds)
        }),
        row("operator ÷ raw", &|own, raw| {
            format!("{:.2}", own.seconds / raw.seconds)
        }),
        row("operator's calls to Garage, per object", &|own, _| {
            per_object(&own.garage)
        }),
        row("raw calls to Garage, per object", &|_, raw| {
            per_object(&raw.garage)
        }),
        row("operator's requests to the API server, per object", &|own, _| {
            per_object(&own.api_server)
        }),
        format!("\n| | {size} buckets and {size} keys |\n|---|---|"),
        format!(
            "| resident memory | {:.0} MiB, peak {:.0} MiB |",
            figures.rss_mib, figures.peak_rss_mib
        ),
        format!(
            "| calls to Garage after the last key is ready | {} |",
            format_tally(&figures.aftermath.garage)
        ),
        format!("| CPU in an idle minute | {:.2} s |", figures.idle_cpu_seconds),
        format!(
            "| calls to Garage in an idle minute | {} |",
            format_tally(&figures.idle_minute.garage)
        ),
        format!(
            "| requests to the API server in an idle minute, without the Lease | {} |",
            format_tally(&figures.idle_minute.api_server)
        ),
    ]
    .join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_call_counts_once() {
        let log = "INFO server: 10.0.0.1:4 GET /v2/GetBucketInfo?globalAlias=a\n\
                   INFO server: error 404 Not Found in response to 10.0.0.1:4 GET /v2/GetBucketInfo?globalAlias=a\n\
                   INFO server: 10.0.0.1:4 GET /health\nINFO server: 10.0.0.1:4 POST /v2/CreateKey";
        assert_eq!(
            log.lines().filter_map(find_call).collect::<Vec<_>>(),
            ["GetBucketInfo", "CreateKey"]
        );
    }

    #[test]
    fn keys_takes_at_most_one_positive_number() {
        let parse = |line: &str| parse_size(&line.split(' ').map(str::to_owned).collect::<Vec<_>>()).ok();
        assert_eq!(
            ["keys", "keys 20", "tyk 20"].map(parse),
            [Some(Some(1000)), Some(Some(20)), Some(None)]
        );
        assert_eq!(["keys 0", "keys many", "keys 1 2"].map(parse), [None; 3]);
    }
}
