//! Which probes the commands send, and what they say about a link that no condition and no probe covers.

use serde_json::json;

use super::{
    commands::{accept_platform, add_route, condition},
    terminal::Terminal,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_asks_a_garage_that_no_operator_has_judged() {
    // Given an Admin API that knows one token and no bucket
    let terminal = Terminal::new().await;
    let answer = async |headers: http::HeaderMap| match headers["authorization"] == "Bearer right" {
        true => (
            http::StatusCode::NOT_FOUND,
            axum::Json(json!({"code": "NoSuchBucket", "message": "not found"})),
        ),
        false => (
            http::StatusCode::FORBIDDEN,
            axum::Json(json!({"code": "AccessDenied", "message": "Forbidden"})),
        ),
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let garage = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(answer)).await });
    let data = json!({"right": "cmlnaHQ=", "wrong": "d3Jvbmc="});
    terminal.server.create(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": "web", "name": "admin"}, "data": data}));
    for (name, key, url) in [
        ("a", "right", garage.as_str()),
        ("b", "wrong", &garage),
        ("c", "right", "http://127.0.0.1:9"),
    ] {
        terminal.server.create(json!({
            "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {"namespace": "web", "name": name},
            "spec": {"connectTo": {"adminApiEndpoint": url, "adminTokenSecretRef": {"name": "admin", "key": key}}},
        }));
    }
    terminal.server.delete("GatewayClass", "", "tyk");
    // Then no Secret is read until the user names the namespace
    let mark = terminal.server.mark();
    let unnamed = terminal.run("check --pre").await;
    assert!(unnamed.out.contains("add --namespace web"), "{unnamed:?}");
    let calls = terminal.server.calls_since(mark);
    assert!(calls.iter().all(|call| call.resource != "secrets"), "{calls:?}");
    terminal.run("check --pre -n web").await.has(
        1,
        &[
            "✓ GarageCluster web/a: the Admin API accepts the token",
            "✗ GarageCluster web/b: Unauthorized",
            "? GarageCluster web/c: not checked: from this machine",
        ],
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn why_does_not_vouch_for_an_unsent_request_or_a_deleted_backend() {
    // Given an accepted route whose Gateway has no address, and no operator
    let terminal = Terminal::new().await;
    accept_platform(&terminal);
    terminal.add_endpoint();
    add_route(&terminal, 1, condition("Accepted", "True", "Accepted", "1 API"));
    terminal.server.deny("operator", "get", "gatewayclasses");
    let why = "why route/r1 -n shop";
    terminal
        .run(why)
        .await
        .has(0, &["? Request to HTTPRoute shop/r1: not checked"]);
    // When the backend is deleted, then it is the cause
    terminal.server.delete("Service", "shop", "web");
    terminal
        .run(why)
        .await
        .has(1, &["Cause: Service shop/web: NotFound"]);
}
