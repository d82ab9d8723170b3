//! A Prometheus that receives Tyk's metrics by OTLP and scrapes the operator, and a Pod that keeps the bytes of traces.

use std::net::SocketAddr;

use reqwest::Url;
use routewright_e2e::base::{net::Forward, wait};
use routewright_e2e::tools::{Part, image};
use routewright_e2e::{Cluster, Result};
use serde_json::{Value, json};

use crate::chart::release::SOON;
use crate::chart::signals::{fill_query, read_dashboard, render_rules};

pub(super) struct Monitoring {
    cluster: &'static Cluster,
    namespace: String,
    /// The namespace of the operator.
    home: String,
    client: reqwest::Client,
    prometheus: Forward,
    traces: Forward,
}

fn describe_prometheus(namespace: &str, home: &str) -> Value {
    let operator = json!({"targets": [format!("routewright-metrics.{home}.svc:8080")]});
    let config = json!({"scrape_configs": [{"job_name": "operator", "scrape_interval": "5s", "static_configs": [operator]}]});
    let container = json!({
        "name": "prometheus", "image": image::PROMETHEUS,
        "args": ["--config.file=/config/prometheus.yml", "--storage.tsdb.path=/data", "--web.enable-otlp-receiver"],
        "volumeMounts": [{"name": "config", "mountPath": "/config"}, {"name": "data", "mountPath": "/data"}],
        "readinessProbe": {"httpGet": {"path": "/-/ready", "port": 9090}, "periodSeconds": 2, "timeoutSeconds": 10},
    });
    let volumes =
        json!([{"name": "config", "configMap": {"name": "prometheus"}}, {"name": "data", "emptyDir": {}}]);
    let metadata = json!({"name": "prometheus", "namespace": namespace, "labels": {"app": "prometheus"}});
    json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"prometheus.yml": config.to_string()}},
        {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": [container], "volumes": volumes}},
    ]})
}

impl Monitoring {
    pub(super) async fn start(cluster: &'static Cluster, namespace: &str, home: &str) -> Result<Self> {
        cluster.load_part(Part::Prometheus).await?;
        cluster.load_part(Part::TestApp).await?;
        let kubectl = |words: &str| cluster.kubectl(["-n", namespace].into_iter().chain(words.split(' ')));
        cluster.apply(&describe_prometheus(namespace, home).to_string())?;
        kubectl(&format!("run traces --image={}", image::TESTAPP))?;
        let expose = async |name: &str, port: u16| {
            kubectl(&format!("expose pod {name} --port={port}"))?;
            kubectl(&format!("wait pod/{name} --for=condition=Ready --timeout=300s"))?;
            let address = SocketAddr::new(cluster.cluster_ip(namespace, name).await?, port);
            Forward::open(&cluster.own_node()?.netns()?, 0, address)
        };
        Ok(Self {
            cluster,
            namespace: namespace.to_owned(),
            home: home.to_owned(),
            client: reqwest::Client::builder()
                .no_proxy()
                .timeout(SOON / 10)
                .build()
                .unwrap(),
            prometheus: expose("prometheus", 9090).await?,
            traces: expose("traces", 8080).await?,
        })
    }

    pub(super) fn locate_metrics(&self) -> String {
        format!("http://prometheus.{}.svc:9090/api/v1/otlp", self.namespace)
    }

    pub(super) fn locate_traces(&self) -> String {
        format!("http://traces.{}.svc:8080", self.namespace)
    }

    pub(super) fn stop_prometheus(&self) -> Result<()> {
        self.cluster
            .kubectl(["-n", &self.namespace, "delete", "pod", "prometheus"])
            .map(drop)
    }

    async fn fetch(&self, url: Url) -> Result<String, String> {
        let answer = self.client.get(url).send().await.map_err(|e| e.to_string())?;
        let bytes = answer.bytes().await.map_err(|e| e.to_string())?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Returns the labels and the value of each series that a query gives.
    pub(super) async fn query(&self, query: &str) -> Result<Vec<(Value, f64)>, String> {
        let url = format!("http://{}/api/v1/query", self.prometheus.local());
        let text = self
            .fetch(Url::parse_with_params(&url, [("query", query)]).unwrap())
            .await?;
        let answer: Value = serde_json::from_str(&text).unwrap_or_default();
        let series = answer["data"]["result"]
            .as_array()
            .ok_or(format!("{query}: {text}"))?;
        let read = |one: &Value| {
            (
                one["metric"].clone(),
                one["value"][1].as_str().unwrap().parse().unwrap(),
            )
        };
        Ok(series.iter().map(read).collect())
    }

    /// Returns all spans so far. Their texts stand unchanged between the bytes of Protocol Buffers.
    pub(super) async fn read_spans(&self) -> Result<String, String> {
        self.fetch(
            format!("http://{}/v1/traces", self.traces.local())
                .parse()
                .unwrap(),
        )
        .await
    }

    /// Waits until a query has a series with a value above zero. Series with a route must include `route`.
    async fn await_figure(&self, query: &str, route: &str) -> Result<()> {
        wait::eventually(query, SOON, || async {
            let series = self.query(query).await?;
            let fits = |(labels, value): &(Value, f64)| {
                *value > 0.0 && (!query.contains("route)") || labels["route"] == route)
            };
            series.iter().any(fits).then_some(()).ok_or(format!("{series:?}"))
        })
        .await
    }

    /// A quarter of the requests has failed, and the listener's certificate has centuries left.
    pub(super) async fn check_dashboard_and_alerts(&self) -> Result<()> {
        for panel in read_dashboard("traffic")["panels"].as_array().unwrap() {
            self.await_figure(&fill_query(&panel["targets"][0]), "rewrite")
                .await?;
        }
        let rules = render_rules(&[]);
        let find = |name: &str| {
            let rule = rules.iter().find(|rule| rule["alert"] == name).unwrap();
            rule["expr"]
                .as_str()
                .unwrap()
                .replace("ns1/", &format!("{}/", self.home))
        };
        self.await_figure(&find("RoutewrightRouteErrors"), "shared")
            .await?;
        let ends = find("RoutewrightCertificateEnds");
        self.await_figure(&ends.replace(" < ", " > "), "").await?;
        assert_eq!(self.query(&ends).await, Ok(Vec::new()));
        Ok(())
    }
}
