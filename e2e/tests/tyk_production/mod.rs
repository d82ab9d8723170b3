//! The second day of a managed Gateway with Tyk Gateway: its requests reach Prometheus and the access log, traffic follows
//! the backend's Pods, and Tyk scales, all without a failed request.

mod monitoring;
mod pods;
mod requests;

use routewright_e2e::base::wait;
use routewright_e2e::{Result, scenario};
use serde_json::{Value, json};

use crate::chart::release::SOON;
use crate::tyk_access::{Shop, TYK_API};
use monitoring::Monitoring;

const GATEWAY_API: &str = "gateway.networking.k8s.io/v1";
const TYK_PODS: &str = "routewright.dev/data-plane=public-tyk";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a cluster and a Tyk Gateway"]
async fn a_managed_gateway_shows_its_traffic_and_follows_its_pods() {
    scenario(
        "a_managed_gateway_shows_its_traffic_and_follows_its_pods",
        async |s| {
            // Given a class that sends metrics to Prometheus, and writes access logs
            let home = s.cluster.namespace("operator").await?;
            let observers = s.cluster.namespace("monitoring").await?;
            let monitoring = Monitoring::start(s.cluster, observers.name(), home.name()).await?;
            let adjust = |values: &mut Value| {
                let managed = &mut values["tyk"]["managed"];
                managed["otlpEndpoint"] = json!(monitoring.locate_metrics());
                managed["settings"]["accessLogs"] = json!(true);
            };
            let shop = Shop::open_with(&s, home.name(), adjust).await?;
            let key = requests::publish(&shop).await?;

            // When clients send requests with known answers, then each appears once
            requests::count_each_once(&shop, &monitoring, &key).await?;
            monitoring.check_dashboard_and_alerts().await?;

            // And no request fails while the receiver is down, and the Pods of the backend and of Tyk change
            monitoring.stop_prometheus()?;
            pods::follow_backend(&shop).await?;
            pods::under_traffic(&shop, "an autoscaler", pods::scale_tyk(&shop)).await?;
            pods::under_traffic(&shop, "an invalid endpoint", ignore_invalid_endpoint(&shop)).await?;

            // And the Gateway's own endpoint gets traces with names, and without credentials
            let traced = json!({"endpoint": monitoring.locate_traces(), "tracePercent": 100});
            pods::under_traffic(&shop, "the start of traces", start_traces(&shop, traced)).await?;
            requests::trace_without_credentials(&shop, &monitoring, &key).await
        },
    )
    .await;
}

/// Gives the Gateway a context of its own, which leaves the number of Pods to an autoscaler.
async fn override_settings(shop: &Shop, telemetry: Value) -> Result<()> {
    let spec = json!({"managed": {"replicas": 0, "telemetry": telemetry}});
    shop.apply(TYK_API, "OperatorContext", "own", spec).await?;
    let reference = json!({"group": "tyk.tyk.io", "kind": "OperatorContext", "name": "own"});
    let patch = json!({"spec": {"infrastructure": {"parametersRef": reference}}});
    shop.site.stage.merge("Gateway", "public", patch).await?;
    shop.site.wait_for_programmed("public", None).await.map(drop)
}

fn list_tyk_pods(shop: &Shop) -> Result<Vec<String>> {
    let names = shop.site.kubectl(&format!("get pods -l {TYK_PODS} -o name"))?;
    Ok(names.lines().map(str::to_owned).collect())
}

fn read_tyk_logs(shop: &Shop) -> Result<String> {
    shop.site.kubectl(&format!("logs -l {TYK_PODS} --tail=-1"))
}

async fn ignore_invalid_endpoint(shop: &Shop) -> Result<()> {
    let before = list_tyk_pods(shop)?;
    override_settings(shop, json!({"endpoint": "collector:4317"})).await?;
    let is_named = |gateway: &Value| {
        let status = gateway["status"].to_string();
        status
            .contains("spec.managed.telemetry.endpoint: must be")
            .then_some(())
    };
    shop.site
        .stage
        .until("the ignored field", "Gateway", "public", is_named)
        .await?;
    assert_eq!(list_tyk_pods(shop)?, before);
    Ok(())
}

async fn start_traces(shop: &Shop, telemetry: Value) -> Result<()> {
    let before = list_tyk_pods(shop)?;
    override_settings(shop, telemetry).await?;
    wait::eventually("only new Pods of Tyk", SOON, || async {
        let pods = list_tyk_pods(shop).map_err(|e| e.to_string())?;
        let is_replaced = pods.len() == 2 && pods.iter().all(|pod| !before.contains(pod));
        is_replaced.then_some(()).ok_or(format!("{pods:?}"))
    })
    .await
}

/// Applies a route for the host `HOST.test`, and waits until every Pod serves it.
async fn apply_route(shop: &Shop, name: &str, host: &str, rules: Vec<Value>) -> Result<()> {
    let parent = json!({"name": "public", "sectionName": "http-80"});
    let spec = json!({"parentRefs": [parent], "hostnames": [format!("{host}.test")], "rules": rules});
    shop.apply(GATEWAY_API, "HTTPRoute", name, spec).await?;
    let is_accepted = |route: &Value| {
        let mut conditions = route.pointer("/status/parents/0/conditions")?.as_array()?.iter();
        conditions
            .any(|c| c["type"] == "Accepted" && c["status"] == "True")
            .then_some(())
    };
    shop.site
        .stage
        .until("accepted", "HTTPRoute", name, is_accepted)
        .await
}
