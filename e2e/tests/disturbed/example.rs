//! The operator of reconcile-kit's README against a real API server.

use std::time::Duration;

use routewright_e2e::base::wait;
use routewright_e2e::scenario;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use crate::disturbed::ALONE;

#[path = "../../../framework/examples/operator.rs"]
#[allow(dead_code, unreachable_pub)]
mod operator;

#[tokio::test]
#[ignore = "needs a cluster"]
async fn the_example_operator_leads_publishes_and_answers_probes() {
    let _alone = ALONE.lock().await;
    scenario("the_example_operator_leads_publishes_and_answers_probes", async |s| {
        // Given the example's CRD and the running example
        s.cluster.apply(include_str!("../../../framework/examples/page-crd.yaml"))?;
        s.cluster.established()?;
        let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let stop = CancellationToken::new();
        let running = tokio::spawn(operator::run(s.client().await?, port, stop.clone().cancelled_owned()));
        let read = |namespace: &str, object: &str, path: &str| {
            s.cluster.kubectl(["-n", namespace, "get", object, "-o", &format!("jsonpath={path}")])
        };
        for (generation, text) in [(1, "hello"), (2, "bye")] {
            // When a user creates or changes a Page, then its ConfigMap and its condition follow
            let metadata = json!({"namespace": s.ns(), "name": "home"});
            let page = json!({"apiVersion": "example.org/v1", "kind": "Page", "metadata": metadata, "spec": {"text": text}});
            s.cluster.apply(&page.to_string())?;
            wait::eventually("the condition", Duration::from_secs(60), || async {
                let path = "{.status.conditions[0].reason} {.status.conditions[0].observedGeneration}";
                let ready = read(s.ns(), "pages.example.org/home", path).map_err(|error| error.to_string())?;
                (ready.trim() == format!("Published {generation}")).then_some(()).ok_or(ready)
            })
            .await?;
            assert_eq!(read(s.ns(), "configmap/home", "{.data.*}")?.trim(), text);
        }
        // And the process is ready, has metrics, and holds the Lease until it stops
        let http = reqwest::Client::builder().no_proxy().build().unwrap();
        for (path, expected) in [("readyz?verbose", "controller page: Running"), ("metrics", "pages_")] {
            let answer = http.get(format!("http://127.0.0.1:{port}/{path}")).send().await.unwrap();
            let text = answer.text().await.unwrap();
            assert!(text.contains(expected), "{text}");
        }
        let holder = || read("default", "lease/pages-leader", "{.spec.holderIdentity}");
        assert!(holder()?.starts_with("local-"));
        stop.cancel();
        running.await.unwrap().unwrap();
        assert_eq!(holder()?.trim(), "");
        Ok(())
    })
    .await;
}
