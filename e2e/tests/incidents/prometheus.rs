//! A Prometheus in the node's network, with the unchanged rules of the chart.

use std::{fs, net::SocketAddr, time::Duration};

use reqwest::Url;
use routewright_e2e::base::{net::Forward, wait};
use routewright_e2e::tools::prebuilt::{PROMETHEUS, Prebuilt};
use routewright_e2e::{Cluster, Result};
use serde_json::{Value, json};

use super::HOME;
use crate::chart::signals::{fill_query, render_rules};

const ADDRESS: &str = "127.0.0.1:9090";

pub(super) struct Prometheus {
    client: reqwest::Client,
    entrance: Forward,
}

/// The tests of the chart render it for the namespace `ns1`.
fn move_home(text: &str) -> String {
    text.replace("ns1", HOME)
}

/// Returns the queries of a panel.
pub(super) fn list_queries(panel: &Value) -> Vec<String> {
    let targets = panel["targets"].as_array().unwrap().iter();
    targets.map(|target| move_home(&fill_query(target))).collect()
}

impl Prometheus {
    /// Scrapes the operator, and Tyk's metrics at `relay`.
    pub(super) async fn start(cluster: &'static Cluster, relay: SocketAddr) -> Result<Self> {
        let (node, folder) = (cluster.own_node()?, cluster.scratch());
        let name = format!("routewright-metrics.{HOME}.svc.cluster.local.");
        let operator = json!({"names": [name], "type": "A", "port": 8080, "refresh_interval": "5s"});
        let rules = json!({"groups": [{"name": "routewright", "rules": render_rules(&[])}]});
        let config = json!({
            "global": {"scrape_interval": "15s", "evaluation_interval": "15s"}, "rule_files": ["rules.yaml"],
            "scrape_configs": [{"job_name": "pods", "dns_sd_configs": [operator], "static_configs": [{"targets": [relay]}]}],
        });
        fs::write(folder.join("rules.yaml"), move_home(&rules.to_string())).unwrap();
        fs::write(folder.join("prometheus.yaml"), config.to_string()).unwrap();
        let words = [
            Prebuilt::open()?
                .program(PROMETHEUS, "prometheus")?
                .display()
                .to_string(),
            format!("--config.file={}/prometheus.yaml", folder.display()),
            format!("--storage.tsdb.path={}/series", folder.display()),
            format!("--web.listen-address={ADDRESS}"),
        ];
        node.spawn(words, &folder.join("prometheus.log"))?;
        Ok(Self {
            client: reqwest::Client::builder()
                .no_proxy()
                .timeout(wait::PATIENCE)
                .build()
                .unwrap(),
            entrance: Forward::open(&node.netns()?, 0, ADDRESS.parse().unwrap())?,
        })
    }

    pub(super) async fn query(&self, query: &str) -> Result<Vec<Value>, String> {
        let url = Url::parse_with_params(
            &format!("http://{}/api/v1/query", self.entrance.local()),
            [("query", query)],
        );
        let answer = self
            .client
            .get(url.unwrap())
            .send()
            .await
            .map_err(|e| e.to_string())?;
        let answer: Value = answer.json().await.map_err(|e| e.to_string())?;
        answer["data"]["result"]
            .as_array()
            .cloned()
            .ok_or(answer.to_string())
    }

    /// Waits until a query has a series.
    pub(super) async fn await_series(&self, query: &str, limit: Duration) -> Result<()> {
        wait::eventually(query, limit, || async {
            self.query(query)
                .await?
                .first()
                .map(drop)
                .ok_or("no series".to_owned())
        })
        .await
    }
}
