//! Measures the figures of `COMPARISON.md`: one story on this crate and on `kube::runtime::Controller`.

use std::time::Duration;

use futures::{FutureExt, future::BoxFuture};
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::{operator, page, plain_kube, says, world};

const PAGE: &str = include_str!("../../COMPARISON.md");
const STEPS: [&str; 5] = [
    "create a Page",
    "change its text",
    "undo an edit of the ConfigMap",
    "restart",
    "an idle hour",
];

/// Returns "reads / writes / events" for each step. Lists, watches and the Lease do not count.
async fn count_requests(run: fn(kube::Client, CancellationToken) -> BoxFuture<'static, ()>) -> Vec<String> {
    let (server, stop) = (world(), CancellationToken::new());
    let mut running = tokio::spawn(run(server.client_as("pages"), stop.clone()));
    tokio::time::sleep(Duration::from_secs(30)).await;
    let mut counts = Vec::new();
    for step in 0..STEPS.len() {
        let mark = server.mark();
        match step {
            0 => drop(server.create(page("hello"))),
            1 => drop(server.edit("Page", "shop", "home", json!({"spec": {"text": "bye"}}))),
            2 => drop(server.edit("ConfigMap", "shop", "home", json!({"data": {"index.html": "x"}}))),
            3 => {
                stop.cancel();
                running.await.unwrap();
                running = tokio::spawn(run(server.client_as("pages"), CancellationToken::new()));
            }
            _ => tokio::time::sleep(Duration::from_secs(3600)).await,
        }
        tokio::time::sleep(Duration::from_secs(30)).await;
        let mut calls = server.calls_since(mark);
        calls.retain(|call| call.user == "pages" && call.resource != "leases");
        let reads = calls.iter().filter(|call| call.verb.rbac() == "get").count();
        let events = calls.iter().filter(|call| call.resource == "events").count();
        let writes = calls.iter().filter(|call| call.verb.is_write()).count() - events;
        // kube's scheduler can merge two triggers, so the exact number of its reads varies.
        counts.push(format!(
            "{} / {writes} / {events}",
            if reads == 0 { "0" } else { "≥ 1" }
        ));
    }
    says(&server, "True", "Published", 2).await;
    assert_eq!(
        server.get("ConfigMap", "shop", "home").unwrap()["data"]["index.html"],
        "bye"
    );
    counts
}

#[tokio::test(start_paused = true)]
async fn the_page_has_the_measured_requests() {
    let ours = count_requests(|client, stop| {
        operator::run(client, 0, stop.cancelled_owned())
            .map(Result::unwrap)
            .boxed()
    })
    .await;
    let kube = count_requests(|client, stop| plain_kube::run(client, stop.cancelled_owned()).boxed()).await;
    let rows = STEPS.iter().zip(ours).zip(kube);
    let table: Vec<_> = rows
        .map(|((step, ours), kube)| format!("| {step} | {ours} | {kube} |"))
        .collect();
    assert!(PAGE.contains(&table.join("\n")), "{table:#?}");
}
