//! Hundreds of routes at once, on a gateway whose writes take time: who has to wait for whom. The clock is the test's.

use std::time::Duration;

use routewright_operator_fixtures::{
    tyk_burst::Burst,
    tyk_objects::{route_named, service},
};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

/// Their writes take Tyk 4.4 s, which makes three batches.
const ROUTES: usize = 1_100;

fn build_route(namespace: &str, name: &str, host: &str, path: &str) -> Value {
    let mut route = route_named(name, host, &[path]);
    route["metadata"]["namespace"] = json!(namespace);
    route
}

/// Returns an operator that has written some routes, and so knows how fast Tyk is.
async fn begin() -> Burst {
    let burst = Burst::begin().await;
    burst.server.namespace("lab");
    burst.server.create(service("lab", "web"));
    for name in ["kept", "revoked"] {
        let host = format!("{name}.example.com");
        burst.server.create(build_route("lab", name, &host, "/"));
    }
    sleep(Duration::from_secs(10)).await;
    burst.take_reloads();
    burst
}

/// Waits until Tyk serves this many documents with a text. Returns the number of all new routes that it serves by then.
async fn await_served(burst: &Burst, text: &str, count: usize) -> usize {
    let end = Instant::now() + Duration::from_secs(60);
    while burst.tyk.count_served(text) != count {
        assert!(Instant::now() < end, "{text}: {}", burst.tyk.count_served(text));
        sleep(Duration::from_millis(100)).await;
    }
    burst.tyk.count_served("host-")
}

#[tokio::test(start_paused = true)]
async fn a_burst_holds_up_neither_its_first_routes_nor_another_namespace() {
    let burst = begin().await;
    for n in 0..ROUTES {
        let host = format!("host-{n:03}.example.com");
        burst
            .server
            .create(build_route("shop", &format!("r{n:03}"), &host, "/"));
    }
    sleep(Duration::from_millis(500)).await;
    burst.server.delete("HTTPRoute", "lab", "revoked");
    burst
        .server
        .create(build_route("lab", "new", "new.example.com", "/"));
    assert!(await_served(&burst, "host-000.", 1).await < ROUTES / 2);
    assert!(await_served(&burst, "revoked.example", 0).await < ROUTES);
    assert!(await_served(&burst, "new.example", 1).await < ROUTES);
    await_served(&burst, "host-", ROUTES).await;
    let reloads = burst.take_reloads();
    assert!(reloads <= 4, "{reloads}");
}

#[tokio::test(start_paused = true)]
async fn no_batch_of_a_burst_serves_a_short_path_before_a_longer_one() {
    let burst = begin().await;
    // The batch is full long before the turn of the last hundred routes.
    for (name, path, hosts) in [("a", "/", 0..700), ("b", "/admin", 0..100)] {
        for n in hosts {
            let host = format!("host-{n:03}.example.com");
            burst
                .server
                .create(build_route("shop", &format!("{name}{n:03}"), &host, path));
        }
    }
    assert!(
        await_served(&burst, "host-000.", 2).await < 800,
        "the burst was not cut"
    );
    assert_eq!(burst.tyk.count_served("/admin"), 100);
    await_served(&burst, "host-", 800).await;
}
