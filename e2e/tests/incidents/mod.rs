//! Stages outages on Tyk Gateway and Garage, and follows each from its alert to its repair. The rows of `table` play at the
//! same time, with the chart's own waits. `INCIDENTS=tyk-oom,backend` selects rows, and `UPDATE_DOCS=1` draws the manual's trace.

mod collector;
mod play;
mod prometheus;
mod relay;
mod table;
mod tenant;
mod traces;

use futures::{StreamExt as _, TryStreamExt as _, future::join_all, stream};
use opentelemetry_proto::tonic::trace::v1::Span;
use routewright_e2e::base::env::{read_variable, repository};
use routewright_e2e::base::{sh::say, wait};
use routewright_e2e::install::tyk::Which;
use routewright_e2e::install::tyk_managed::{IMAGES, load_images};
use routewright_e2e::tools::Part;
use routewright_e2e::{Cluster, Result, pages, scenario};
use serde_json::{Value, json};

use crate::chart::release::{Release, SOON};
use crate::chart::signals::read_panels;
use crate::tyk_access::decode;
use collector::Collector;
use play::Play;
use prometheus::{Prometheus, list_queries};
use table::{INCIDENTS, Incident};
use tenant::{Setup, Tenant};
use traces::{draw_trace, find_trace, read_attribute, read_failure};

/// The operator's namespace in the runbooks.
const HOME: &str = "routewright";
/// The namespace that has no incident.
const HEALTHY: &str = "healthy";
const EDIT_ROUTE: &str =
    r#"k patch httproute shop --type merge -p '{"spec":{"hostnames":["shop.test","www.shop.test"]}}'"#;
/// Gives the panel of drift its data. So few repairs raise no alert.
const DELETE_APIS: &str = r#"address=$(k get service shop-tyk -o jsonpath={.spec.clusterIP})
    tyk() { curl -fsS --noproxy '*' -H 'x-tyk-authorization: the-secret-of-this-gateway' -X "$1" "http://$address/tyk/$2"; }
    for id in $(tyk GET apis | grep -o '"api_id":"[^"]*' | cut -d'"' -f4); do tyk DELETE "apis/oas/$id"; done
    tyk GET reload"#;
const ROUTE_SPANS: [&str; 5] = ["reconcile tyk-httproute", "replica", "queue", "write", "reload"];

struct Platform {
    release: Release,
    values: Value,
    prometheus: Prometheus,
    collector: Collector,
    /// The repair of one right restores all, so those rows take turns.
    role: tokio::sync::Mutex<()>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a cluster and a Tyk Gateway"]
async fn each_outage_raises_its_alert_and_its_runbook_ends_it() {
    let rows = select_rows();
    scenario(
        "each_outage_raises_its_alert_and_its_runbook_ends_it",
        async |s| play_rows(s.cluster, &rows).await,
    )
    .await;
}

async fn play_rows(cluster: &'static Cluster, rows: &[Incident]) -> Result<()> {
    // Given an installation that has raised no alert through its start, an upgrade and a rollout of Tyk
    let platform = &Platform::install(cluster).await?;
    let healthy = Tenant::open(cluster, HEALTHY, Setup::Managed).await?;
    platform.check_healthy_traces().await?;
    platform.upgrade(&healthy).await?;
    let opening = stream::iter(rows).map(async |&row| {
        Tenant::open(cluster, row.name, row.setup)
            .await
            .map(|tenant| Play {
                platform,
                tenant,
                row,
            })
    });
    let plays: Vec<_> = opening.buffered(3).try_collect().await?;
    let drifting = Tenant::open(cluster, "drift", Setup::OwnTyk).await?;
    platform.check_silence().await?;
    let credentials = list_credentials(cluster)?;
    drifting.run(DELETE_APIS).await?;

    // When each row plays, then it passes
    let results = join_all(plays.iter().map(async |play| {
        let result =
            tokio::select! { result = play.run() => result, never = play.tenant.send_traffic() => never };
        result
            .map_err(|error| format!("{}: {error}", play.row.name))
            .inspect_err(|error| say(error))
    }));
    let mut failures: Vec<_> = results.await.into_iter().filter_map(Result::err).collect();

    // And over the whole run, every panel had data, every failed span its cause, and no span a credential
    if rows.len() == INCIDENTS.len() {
        failures.extend(platform.list_empty_panels().await);
    }
    failures.extend(
        platform
            .collector
            .read_spans(|spans| find_flawed_span(spans, &credentials)),
    );
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    let critical = platform
        .prometheus
        .query(r#"count_over_time(ALERTS{alertstate="firing",severity="critical"}[2h])"#)
        .await
        .unwrap();
    let outages = rows.iter().filter(|row| row.severity == "critical").count();
    assert_eq!(
        critical.len(),
        outages,
        "one critical alert for each outage: {critical:#?}"
    );
    Ok(())
}

fn select_rows() -> Vec<Incident> {
    let Some(names) = read_variable("INCIDENTS") else {
        return INCIDENTS.into();
    };
    let rows: Option<_> = names
        .split(',')
        .map(|name| INCIDENTS.into_iter().find(|row| row.name == name))
        .collect();
    rows.unwrap_or_else(|| {
        panic!(
            "INCIDENTS={names}: choose from {:?}",
            INCIDENTS.map(|row| row.name)
        )
    })
}

/// Returns the tokens, keys and passwords in the cluster's Secrets.
fn list_credentials(cluster: &Cluster) -> Result<Vec<String>> {
    let secrets: Value =
        serde_json::from_str(&cluster.kubectl(["get", "secrets", "-A", "-o", "json"])?).unwrap();
    let entries = secrets["items"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|secret| secret["data"].as_object())
        .flatten();
    let hidden = entries.filter(|(name, _)| {
        ["token", "secret", "auth", "password", "tls.key"]
            .iter()
            .any(|word| name.to_lowercase().contains(word))
    });
    let mut lines: Vec<_> = hidden
        .flat_map(|(_, value)| Vec::from_iter(decode(value).lines().map(str::to_owned)))
        .collect();
    // Kubernetes's own bootstrap token has short entries such as `true`.
    lines.retain(|line| line.len() >= 16);
    assert!(!lines.is_empty());
    Ok(lines)
}

fn find_flawed_span(spans: &[Span], credentials: &[String]) -> Option<String> {
    say(format!(
        "{} spans, of which {} failed",
        spans.len(),
        spans.iter().filter_map(read_failure).count()
    ));
    spans.iter().find_map(|span| {
        let (text, class) = (
            format!("{span:?}"),
            read_attribute(&span.attributes, "error.type"),
        );
        let lacks_cause = read_failure(span).is_some_and(|cause| class.is_empty() || !cause.contains(' '));
        (lacks_cause || credentials.iter().any(|one| text.contains(one))).then_some(text)
    })
}

impl Platform {
    /// Installs an operator that sends its traces by gRPC.
    async fn install(cluster: &'static Cluster) -> Result<Self> {
        let (program, templates) = Which::require()?;
        let collector = Collector::start(cluster)?;
        cluster.gateway_crds("standard").await?;
        cluster.load_part(Part::TestApp).await?;
        pages::link_programs(cluster).await?;
        std::os::unix::fs::symlink(
            "routewright",
            cluster.kind()?.state().join("bin/kubectl-routewright"),
        )
        .unwrap();
        let settings = load_images(cluster, Which::Real { program, templates }).await?;
        let (on, managed) = (
            json!({"enabled": true}),
            json!({"enabled": true, "settings": settings, "otlpEndpoint": collector.http_url}),
        );
        let values = json!({
            "tyk": {"managed": managed, "sessions": on}, "ingress": on, "garageBuckets": on, "garageKeys": on,
            "otel": {"endpoint": collector.grpc_url},
        });
        cluster.kubectl(["create", "namespace", HOME])?;
        let release = Release::new(cluster, "routewright", HOME)?;
        release.install(values.clone()).await?;
        let prometheus = Prometheus::start(cluster, collector.relay).await?;
        prometheus.await_series("routewright_build_info", SOON).await?;
        Ok(Self {
            release,
            values,
            prometheus,
            collector,
            role: tokio::sync::Mutex::default(),
        })
    }

    /// Waits for a trace of the healthy namespace with these spans, after the first `skipped` spans.
    async fn await_trace(&self, skipped: usize, names: &[&str]) -> Result<Vec<Span>> {
        wait::eventually(&format!("a trace with {names:?}"), SOON, || async {
            self.collector.read_spans(|spans| {
                find_trace(&spans[skipped..], HEALTHY, names).ok_or(format!("{} spans", spans.len()))
            })
        })
        .await
    }

    async fn check_healthy_traces(&self) -> Result<()> {
        self.await_trace(0, &ROUTE_SPANS).await?;
        self.await_trace(0, &["reconcile tyk-securitypolicy", "queue", "write", "reload"])
            .await?;
        self.await_trace(0, &["reconcile tyk-session", "write_key"])
            .await
            .map(drop)
    }

    /// Replaces the Pods of the operator and of Tyk. The new operator sends its traces by HTTP.
    async fn upgrade(&self, healthy: &Tenant) -> Result<()> {
        let mut values = self.values.clone();
        values["tyk"]["managed"]["settings"]["image"] = json!(IMAGES[1]);
        values["otel"]["endpoint"] = json!(self.collector.http_url);
        values["extraEnv"] = json!([{"name": "OTEL_EXPORTER_OTLP_PROTOCOL", "value": "http/protobuf"}]);
        self.release.install(values).await?;
        healthy
            .run(
                r#"k patch operatorcontext shop --type merge -p '{"spec":{"managed":{"replicas":2}}}'
            k wait deployment/shop-tyk --for=jsonpath={.status.updatedReplicas}=2 --timeout=5m
            k rollout status deployment/shop-tyk --timeout=5m
            while [[ $(k get pods) == *Terminating* ]] && ((SECONDS < 600)); do sleep 1; done"#,
            )
            .await?;
        let earlier = self.collector.read_spans(<[Span]>::len);
        healthy.run(EDIT_ROUTE).await?;
        let trace = self.await_trace(earlier, &ROUTE_SPANS).await?;
        assert!(
            trace
                .iter()
                .any(|span| read_attribute(&span.attributes, "tyk.slowest_pod").starts_with("shop-tyk-"))
        );
        if read_variable("UPDATE_DOCS").is_some() {
            std::fs::write(
                repository().join("docs/src/dashboards/trace.svg"),
                draw_trace(&trace),
            )
            .unwrap();
        }
        Ok(())
    }

    /// Waits until a scrape has seen every namespace and no alert is pending. None may have fired.
    async fn check_silence(&self) -> Result<()> {
        let now = jiff::Timestamp::now().as_second();
        let calm = format!("timestamp(routewright_build_info) > {now} + 30 unless on () ALERTS");
        self.prometheus.await_series(&calm, SOON).await?;
        assert_eq!(
            self.prometheus
                .query(r#"count_over_time(ALERTS{alertstate="firing"}[2h])"#)
                .await,
            Ok(Vec::new())
        );
        Ok(())
    }

    async fn list_empty_panels(&self) -> Vec<String> {
        let mut empty = Vec::new();
        for query in read_panels().iter().flat_map(list_queries) {
            // The comparison drops NaN, which a panel does not draw.
            let series = self
                .prometheus
                .query(&format!("(({query}) > -Inf)[2h:30s]"))
                .await;
            empty.extend(series.unwrap().is_empty().then(|| format!("no series: {query}")));
        }
        empty
    }
}
