//! A Tyk, an operator and a Gateway without routes: each measurement starts with its own. Measures nothing but reloads.

use serde_json::json;

use super::objects::{front, namespace};
use crate::base::error::{Error, Result};
use crate::base::wait;
use crate::bench::LIMIT;
use crate::cluster::Cluster;
use crate::install::operator::Operator;
use crate::install::tyk::{Setup, Tyk, Which};

/// The blocking reloads that the operator has waited for since its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, serde::Serialize)]
pub(super) struct Reloads {
    pub(super) count: f64,
    /// Includes the wait for the gateway's tick.
    pub(super) seconds: f64,
}

impl Reloads {
    fn parse(metrics: &str) -> Option<Self> {
        let read = |name: &str| {
            let mut samples = metrics.lines().filter_map(|line| line.split_once(' '));
            samples.find(|(key, _)| key.ends_with(name))?.1.parse().ok()
        };
        Some(Self {
            count: read("tyk_reload_seconds_count")?,
            seconds: read("tyk_reload_seconds_sum")?,
        })
    }

    pub(super) fn since(self, earlier: Self) -> Self {
        Self {
            count: self.count - earlier.count,
            seconds: self.seconds - earlier.seconds,
        }
    }
}

pub(super) struct Installation {
    pub(super) client: kube::Client,
    pub(super) ns: String,
    pub(super) controller: String,
    pub(super) tyk: Tyk,
    pub(super) operator: Operator,
}

impl Installation {
    /// `name` names the namespace, the class and the controller, so it must be new on this cluster.
    pub(super) async fn start(
        cluster: &'static Cluster,
        name: &str,
        which: Which,
        setup: Setup,
    ) -> Result<Self> {
        let (client, ns) = (cluster.client().await?, format!("bench-{name}"));
        let controller = format!("bench.test/{name}");
        namespace(cluster, &ns)?;
        let tyk = Tyk::start(cluster, &ns, which, setup).await?;
        tyk.class(&ns, &controller)?;
        let settings = match setup.has_extensions {
            true => json!({"enabled": true, "controllerName": controller, "extensions": ["all"]}),
            false => json!({"enabled": true, "controllerName": controller}),
        };
        let operator = Operator::process(cluster, json!({"tyk": settings, "logLevel": "info"})).await?;
        front(cluster, &client, &ns, &ns).await?;
        Ok(Self {
            client,
            ns,
            controller,
            tyk,
            operator,
        })
    }

    pub(super) async fn count_reloads(&self) -> Result<Reloads> {
        let reloads = Reloads::parse(&self.operator.metrics().await?);
        reloads.ok_or_else(|| Error::other("the operator has no metric tyk_reload_seconds"))
    }

    /// Stops the operator and Tyk. The routes must be gone, or the next operator would hold them in its memory.
    pub(super) fn stop(self, cluster: &Cluster) -> Result<()> {
        drop(self.operator);
        cluster
            .kubectl(["delete", "namespace", &self.ns, "--wait=false"])
            .map(drop)
    }
}

pub(super) async fn running(operator: &Operator) -> Result<()> {
    operator.ready().await?;
    wait::promptly("the controllers running", LIMIT, || async {
        let text = operator
            .probe("/readyz?verbose")
            .await
            .map_err(|e| e.to_string())?;
        let all = [
            "tyk-gatewayclass",
            "tyk-gateway",
            "tyk-httproute",
            "tyk-operatorcontext",
        ];
        let good = all
            .iter()
            .all(|c| text.contains(&format!("controller {c}: Running")));
        if good { Ok(()) } else { Err(text) }
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reloads_come_from_the_sum_and_the_count_of_the_histogram() {
        let text = "# TYPE a_tyk_reload_seconds histogram\na_tyk_reload_seconds_sum 1.5\na_tyk_reload_seconds_count 2\n";
        assert_eq!(
            Reloads::parse(text),
            Some(Reloads {
                count: 2.0,
                seconds: 1.5
            })
        );
        assert_eq!(Reloads::parse("other 1\n"), None);
    }
}
