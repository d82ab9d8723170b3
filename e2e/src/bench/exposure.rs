//! `cargo bench-local`: the operator against raw API-server writes of the same objects, on one node, in one run. Figures
//! are written down (JSON, table, picture) and never asserted.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, DynamicObject, Patch, PatchParams, PostParams};
use serde::Serialize;
use serde_json::{Value, json};

use super::{CONCURRENCY, LIMIT, PREPARING, Tail, cpu, folder, kind, machine, memory, object, send_each};
use crate::base::env::repository;
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh::{self, say};
use crate::base::wait;
use crate::cluster::Cluster;
use crate::install::operator::Operator;

const CLASS: &str = "bench";

/// Figures of one size.
#[derive(Debug, Clone, Serialize)]
struct Figures {
    /// Buckets, and so children.
    buckets: usize,
    /// From the cluster's status to the last write of the operator.
    operator_seconds: f64,
    operator_writes: usize,
    /// The same objects by a loop of server-side applies with as many requests in flight.
    raw_seconds: f64,
    raw_writes: usize,
    /// Time per write, operator over raw.
    ratio: f64,
    /// One event per bucket, as the operator publishes them, by a loop of creates.
    raw_event_seconds: f64,
    /// The same ratio after `raw_event_seconds` is taken from the operator's time.
    ratio_without_events: f64,
    /// Requests of the operator in that time, by `verb resource code`.
    requests: BTreeMap<String, usize>,
    /// Resident memory after it, MiB.
    rss_mib: f64,
    peak_rss_mib: f64,
    /// From the start of the process to all controllers running, everything being as wanted.
    cold_start_seconds: f64,
    /// Writes of that start without Lease and Events.
    cold_start_writes: usize,
    /// CPU seconds in the minute after it.
    idle_cpu_seconds: f64,
    /// Requests in that minute, by `verb resource code`.
    idle_requests: BTreeMap<String, usize>,
}

/// Runs the benchmark for each size and writes the results; returns their folder.
///
/// # Errors
/// When something does not run; never for a figure.
pub async fn run(cluster: &'static Cluster, sizes: &[usize]) -> Result<PathBuf> {
    let folder = folder()?;
    cluster.product_crds().await?;
    cluster.apply(
        &json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": {"name": CLASS},
            "spec": {"controller": "example.test/none"},
        })
        .to_string(),
    )?;
    let mut all = Vec::new();
    for size in sizes {
        all.push(measure(cluster, *size).await?);
        write(&folder, &all)?;
    }
    Ok(folder)
}

async fn measure(cluster: &'static Cluster, size: usize) -> Result<Figures> {
    let (bench, raw) = (format!("bench-{size}"), format!("raw-{size}"));
    say(format!("{size} buckets: preparing two namespaces"));
    let client = cluster.client().await?;
    for ns in [&bench, &raw] {
        prepare(cluster, &client, ns, size).await?;
    }
    say(format!("{size} buckets: the operator, waiting for its cluster"));
    let values = json!({
        "ingress": {"enabled": true}, "watchNamespaces": [bench], "logLevel": "info",
        "concurrency": CONCURRENCY,
    });
    let mut log = Tail::new(cluster)?;
    let mut operator = Operator::process(cluster, values).await?;
    let user = operator.user();
    // Every bucket says first that its cluster is not there.
    log.until_quiet(&user, 1).await?;

    say(format!("{size} buckets: the cluster runs"));
    log.forget();
    let begun = Timestamp::now();
    running(&client, &bench).await?;
    let seen = log.until_quiet(&user, 2 * size).await?;
    let operator_seconds = seen.since(begun);
    let (operator_writes, requests) = (seen.writes, seen.requests.clone());
    let process = operator.pid()?;
    let rss_mib = memory(process, "VmRSS:")?;
    let peak_rss_mib = memory(process, "VmHWM:")?;
    let template = Template::of(&client, &bench).await?;

    say(format!(
        "{size} buckets: cold start with nothing to do, and an idle minute"
    ));
    operator.terminate()?;
    log.until_quiet(&user, 0).await?;
    log.forget();
    let started = Instant::now();
    operator.restart()?;
    wait::promptly("the controller running", LIMIT, || async {
        let text = operator
            .probe("/readyz?verbose")
            .await
            .map_err(|e| e.to_string())?;
        let running = text.contains("controller ingress-exposure: Running") && text.contains("readyz: ok");
        if running { Ok(()) } else { Err(text) }
    })
    .await?;
    let cold_start_seconds = started.elapsed().as_secs_f64();
    let cold_start_writes = log.until_quiet(&user, 0).await?.writes;
    let process = operator.pid()?;
    log.forget();
    let before = cpu(process)?;
    // The minute is the measurement.
    tokio::time::sleep(Duration::from_secs(60)).await;
    let idle_cpu_seconds = cpu(process)? - before;
    let idle_requests = log.read(&user)?.requests.clone();
    operator.terminate()?;

    say(format!("{size} buckets: the same objects by raw writes"));
    let (raw_seconds, raw_writes) = raw_writes(cluster, &raw, size, &template, &mut log).await?;
    let per = |seconds: f64, writes: usize| seconds / f64::from(u32::try_from(writes.max(1)).unwrap_or(1));
    let ratio = per(operator_seconds, operator_writes) / per(raw_seconds, raw_writes);
    let raw_event_seconds = time_raw_events(cluster, &bench, &raw, size).await?;
    Ok(Figures {
        raw_event_seconds,
        ratio_without_events: ratio * (1.0 - raw_event_seconds / operator_seconds),
        buckets: size,
        operator_seconds,
        operator_writes,
        raw_seconds,
        raw_writes,
        ratio,
        requests,
        rss_mib,
        peak_rss_mib,
        cold_start_seconds,
        cold_start_writes,
        idle_cpu_seconds,
        idle_requests,
    })
}

fn buckets(client: &kube::Client, ns: &str) -> Api<DynamicObject> {
    let kind = kind("garage.rajsingh.info", "v1beta1", "GarageBucket", "garagebuckets");
    Api::namespaced_with(client.clone(), ns, &kind)
}

fn ingresses(client: &kube::Client, ns: &str) -> Api<DynamicObject> {
    let kind = kind("networking.k8s.io", "v1", "Ingress", "ingresses");
    Api::namespaced_with(client.clone(), ns, &kind)
}

fn name(n: usize) -> String {
    format!("bucket-{n:05}")
}

/// A namespace with a cluster that does not run yet and buckets as another operator would leave them.
async fn prepare(cluster: &'static Cluster, client: &kube::Client, ns: &str, size: usize) -> Result<()> {
    cluster.apply(
        &json!({"apiVersion": "v1", "kind": "List", "items": [
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": ns}},
            crate::scenario::stage::build_web_service(ns, "garage-gateway"),
            {
                "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
                "metadata": {"name": "garage", "namespace": ns},
                "spec": {"storage": {}, "gateway": {}, "webApi": {"rootDomain": ".example.test"}},
            },
        ]})
        .to_string(),
    )?;
    let api = buckets(client, ns);
    send_each(PREPARING, 0..size, async |n| {
        let bucket = object(json!({
            "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket",
            "metadata": {"name": name(n)},
            "spec": {
                "clusterRef": {"name": "garage"}, "website": {"enabled": true},
                "websiteExposure": {"ingress": {"ingressClassName": CLASS}},
            },
        }))?;
        api.create(&PostParams::default(), &bucket).await?;
        let status = json!({"status": {
            "bucketId": format!("id-{n}"), "globalAlias": name(n), "phase": "Ready",
        }});
        Ok(api
            .patch_status(&name(n), &PatchParams::default(), &Patch::Merge(&status))
            .await?)
    })
    .await
}

/// The cluster says that it runs: now every bucket can be exposed.
async fn running(client: &kube::Client, ns: &str) -> Result<()> {
    let kind = kind(
        "garage.rajsingh.info",
        "v1beta2",
        "GarageCluster",
        "garageclusters",
    );
    let api: Api<DynamicObject> = Api::namespaced_with(client.clone(), ns, &kind);
    let status = json!({"status": {"phase": "Running"}});
    api.patch_status("garage", &PatchParams::default(), &Patch::Merge(&status))
        .await?;
    Ok(())
}

/// The operator's writes for the first bucket, to be written again under other names.
struct Template {
    ingress: String,
    status: String,
}

impl Template {
    async fn of(client: &kube::Client, ns: &str) -> Result<Self> {
        let bucket = buckets(client, ns).get(&name(0)).await?;
        let uid = bucket.metadata.uid.clone().unwrap_or_default();
        let mut status = bucket.data.get("status").cloned().unwrap_or_default();
        if let Some(fields) = status.as_object_mut() {
            fields.retain(|field, _| field == "conditions" || field == "websiteExposure");
        }
        let child = format!("{}-website", name(0));
        let child = ingresses(client, ns).get(&child).await?;
        let mut ingress = json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
            "metadata": {
                "name": child.metadata.name, "labels": child.metadata.labels,
                "annotations": child.metadata.annotations, "ownerReferences": child.metadata.owner_references,
            },
            "spec": child.data.get("spec"),
        });
        if let Some(meta) = ingress.get_mut("metadata").and_then(Value::as_object_mut) {
            meta.retain(|_, v| !v.is_null());
        }
        Ok(Self {
            ingress: ingress.to_string().replace(&uid, "OWNER"),
            status: status.to_string(),
        })
    }

    fn child(&self, n: usize, uid: &str) -> Result<Value> {
        let text = self.ingress.replace(&name(0), &name(n)).replace("OWNER", uid);
        serde_json::from_str(&text).map_err(|e| Error::other(e.to_string()))
    }

    fn status(&self, n: usize) -> Result<Value> {
        let status: Value = serde_json::from_str(&self.status.replace(&name(0), &name(n)))
            .map_err(|e| Error::other(e.to_string()))?;
        Ok(json!({
            "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket",
            "metadata": {"name": name(n)}, "status": status,
        }))
    }
}

/// Child and status of every bucket by plain server-side apply, as a service account.
async fn raw_writes(
    cluster: &'static Cluster,
    ns: &str,
    size: usize,
    template: &Template,
    log: &mut Tail,
) -> Result<(f64, usize)> {
    cluster.apply(
        &json!({"apiVersion": "v1", "kind": "List", "items": [
            {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "raw", "namespace": ns}},
            {
                "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role",
                "metadata": {"name": "raw", "namespace": ns},
                "rules": [
                    {"apiGroups": ["networking.k8s.io"], "resources": ["ingresses"], "verbs": ["create", "patch"]},
                    {"apiGroups": ["events.k8s.io"], "resources": ["events"], "verbs": ["create"]},
                    {"apiGroups": ["garage.rajsingh.info"], "resources": ["garagebuckets/status"], "verbs": ["patch"]},
                    {"apiGroups": ["garage.rajsingh.info"], "resources": ["garagebuckets/finalizers"],
                     "verbs": ["update"]},
                ],
            },
            {
                "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
                "metadata": {"name": "raw", "namespace": ns},
                "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "raw"},
                "subjects": [{"kind": "ServiceAccount", "name": "raw", "namespace": ns}],
            },
        ]})
        .to_string(),
    )?;
    let admin = cluster.client().await?;
    let list = buckets(&admin, ns)
        .list(&kube::api::ListParams::default())
        .await?;
    let mut uids: Vec<(String, String)> = list
        .items
        .into_iter()
        .filter_map(|b| Some((b.metadata.name?, b.metadata.uid?)))
        .collect();
    uids.sort();
    let client = cluster.client_as(ns, "raw").await?;
    let (children, owners) = (ingresses(&client, ns), buckets(&client, ns));
    let params = PatchParams::apply("raw").force();
    // The binding is seen a moment after it was made.
    wait::promptly("rights of the raw writer", LIMIT, || async {
        let dry = PatchParams {
            dry_run: true,
            ..params.clone()
        };
        let (_, uid) = uids.first().ok_or("no buckets")?;
        let child = template.child(0, uid).map_err(|e| e.to_string())?;
        let child_name = format!("{}-website", name(0));
        let tried = children.patch(&child_name, &dry, &Patch::Apply(&child)).await;
        tried.map(|_| ()).map_err(|e| e.to_string())
    })
    .await?;
    let user = format!("system:serviceaccount:{ns}:raw");
    log.read(&user)?;
    log.forget();
    let begun = Timestamp::now();
    send_each(CONCURRENCY, uids.iter().enumerate(), async |(n, (_, uid))| {
        let child = template.child(n, uid)?;
        let child_name = format!("{}-website", name(n));
        children
            .patch(&child_name, &params, &Patch::Apply(&child))
            .await?;
        let status = template.status(n)?;
        Ok(owners
            .patch_status(&name(n), &params, &Patch::Apply(&status))
            .await?)
    })
    .await?;
    let seen = log.until_quiet(&user, 2 * size).await?;
    Ok((seen.since(begun), seen.writes))
}

/// Creates `size` copies of one of the operator's events in the raw writer's namespace. Returns the seconds.
async fn time_raw_events(cluster: &Cluster, from: &str, ns: &str, size: usize) -> Result<f64> {
    use k8s_openapi::api::events::v1::Event;
    let published = Api::<Event>::namespaced(cluster.client().await?, from);
    let sample = published
        .list(&kube::api::ListParams::default().limit(1))
        .await?
        .items
        .pop();
    let mut sample = sample.ok_or_else(|| Error::other("the operator published no event"))?;
    sample.metadata = Default::default();
    sample.regarding.get_or_insert_default().namespace = Some(ns.into());
    let events = &Api::<Event>::namespaced(cluster.client_as(ns, "raw").await?, ns);
    let begun = Instant::now();
    send_each(CONCURRENCY, 0..size, async |n| {
        let mut event = sample.clone();
        event.metadata.name = Some(name(n));
        Ok(events.create(&Default::default(), &event).await?)
    })
    .await?;
    Ok(begun.elapsed().as_secs_f64())
}

fn write(folder: &Path, all: &[Figures]) -> Result<()> {
    let put = |name: &str, text: &str| fs::write(folder.join(name), text).at("write", folder.join(name));
    let machine = machine();
    let date = Timestamp::now().to_string().chars().take(10).collect::<String>();
    let profile = if cfg!(debug_assertions) { "dev" } else { "release" };
    let whole = json!({"date": date, "machine": machine, "raw_writer_profile": profile, "figures": all});
    put(
        "results.json",
        &serde_json::to_string_pretty(&whole).unwrap_or_default(),
    )?;
    let table = table(all);
    put("results.md", &format!("{date}, {machine}\n\n{table}"))?;
    put("results.svg", &picture(all))?;
    for line in table.lines() {
        say(line);
    }
    Ok(())
}

fn table(all: &[Figures]) -> String {
    let mut text = String::from("| |");
    for f in all {
        let _ = write!(text, " {} buckets |", f.buckets);
    }
    text.push_str("\n|---|");
    text.push_str(&"---|".repeat(all.len()));
    let mut row = |what: &str, value: &dyn Fn(&Figures) -> String| {
        let _ = write!(text, "\n| {what} |");
        for f in all {
            let _ = write!(text, " {} |", value(f));
        }
    };
    row("operator: children and status of all buckets", &|f| {
        format!("{:.1} s, {} writes", f.operator_seconds, f.operator_writes)
    });
    row("raw writes of the same objects", &|f| {
        format!("{:.1} s, {} writes", f.raw_seconds, f.raw_writes)
    });
    row("time per write, operator ÷ raw", &|f| format!("{:.2}", f.ratio));
    row("raw creation of the same number of events", &|f| {
        format!("{:.1} s", f.raw_event_seconds)
    });
    row("operator ÷ raw without that time (goal ≤ 1.15)", &|f| {
        format!("{:.2}", f.ratio_without_events)
    });
    row("resident memory (goal ≤ 90 MiB at 10 000)", &|f| {
        format!("{:.0} MiB, peak {:.0} MiB", f.rss_mib, f.peak_rss_mib)
    });
    row("cold start with nothing to do", &|f| {
        format!("{:.1} s, {} writes", f.cold_start_seconds, f.cold_start_writes)
    });
    row("CPU in an idle minute", &|f| {
        format!("{:.2} s", f.idle_cpu_seconds)
    });
    row("requests in an idle minute", &|f| {
        let all: Vec<String> = f
            .idle_requests
            .iter()
            .map(|(k, n)| format!("{n} × {k}"))
            .collect();
        if all.is_empty() {
            "none".to_owned()
        } else {
            all.join(", ")
        }
    });
    row("requests of the operator for all buckets", &|f| {
        let all: Vec<String> = f.requests.iter().map(|(k, n)| format!("{n} × {k}")).collect();
        all.join(", ")
    });
    text.push('\n');
    text
}

/// Two bars per size, as high as the time per write.
fn picture(all: &[Figures]) -> String {
    let per =
        |seconds: f64, writes: usize| seconds * 1e3 / f64::from(u32::try_from(writes.max(1)).unwrap_or(1));
    let bars: Vec<(String, f64, &str)> = all
        .iter()
        .flat_map(|f| {
            [
                (
                    format!("operator, {}", f.buckets),
                    per(f.operator_seconds, f.operator_writes),
                    "#2b6cb0",
                ),
                (
                    format!("raw, {}", f.buckets),
                    per(f.raw_seconds, f.raw_writes),
                    "#a0aec0",
                ),
            ]
        })
        .collect();
    let most = bars.iter().map(|b| b.1).fold(f64::MIN_POSITIVE, f64::max);
    let height = 30 + 28 * bars.len();
    let mut text = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"560\" height=\"{height}\" font-family=\"sans-serif\" \
         font-size=\"13\">\n<text x=\"8\" y=\"18\">Time per write, ms (one after the other, {CONCURRENCY} in flight)</text>\n"
    );
    for (n, (label, value, colour)) in bars.iter().enumerate() {
        let y = 28 + 28 * n;
        let _ = writeln!(
            text,
            "<text x=\"8\" y=\"{}\">{label}</text><rect x=\"140\" y=\"{y}\" width=\"{:.0}\" height=\"20\" \
             fill=\"{colour}\"/><text x=\"{:.0}\" y=\"{}\">{value:.2}</text>",
            y + 15,
            340.0 * value / most,
            148.0 + 340.0 * value / most,
            y + 15
        );
    }
    text.push_str("</svg>\n");
    text
}

/// Measures the cost of the layers in a no-op reconcile, with the framework's own benchmark; needs no cluster.
///
/// # Errors
/// When it does not build or run.
pub fn stack(folder: &Path) -> Result<()> {
    if !repository().join("framework/benches/noop.rs").exists() {
        say("the layers per no-op are left out: framework/benches/noop.rs is not there");
        return Ok(());
    }
    say("the layers per no-op (cargo bench -p reconcile-kit --bench noop)");
    let mut c = sh::command("cargo", ["bench", "-q", "-p", "reconcile-kit", "--bench", "noop"]);
    c.args(["--all-features"]).current_dir(repository());
    let text = sh::run(c)?;
    for line in text.lines().filter(|l| !l.trim().is_empty()) {
        say(line);
    }
    let file = folder.join("noop.txt");
    fs::write(&file, text).at("write", &file)
}
