//! The commands know GRPCRoutes and BackendTLSPolicies.

use fake_apiserver::ResourceDef;
use serde_json::json;

use super::{
    commands::{accept_platform, add_route, condition},
    terminal::Terminal,
};

const GROUP: &str = "gateway.networking.k8s.io";

/// Adds the GRPCRoute `shop/r1` for rpc.example.com, with the parents and backends of the HTTPRoute of that name.
pub(crate) fn add_grpc_route(terminal: &Terminal) {
    let server = &terminal.server;
    let http = server.get("HTTPRoute", "shop", "r1").unwrap();
    let rules = json!([{"matches": [{"method": {"service": "shop.Orders"}}], "backendRefs": http["spec"]["rules"][0]["backendRefs"]}]);
    let spec =
        json!({"parentRefs": http["spec"]["parentRefs"], "hostnames": ["rpc.example.com"], "rules": rules});
    server.serve(ResourceDef::custom(GROUP, "v1", "GRPCRoute", "grpcroutes"));
    server.create(json!({"apiVersion": format!("{GROUP}/v1"), "kind": "GRPCRoute", "metadata": {"namespace": "shop", "name": "r1"}, "spec": spec}));
}

/// Adds the HTTPRoute and the GRPCRoute `shop/r1`, and a policy that Tyk cannot enforce.
async fn set_up() -> Terminal {
    let terminal = Terminal::new().await;
    accept_platform(&terminal);
    add_route(&terminal, 1, condition("Accepted", "True", "Accepted", ""));
    add_grpc_route(&terminal);
    let policy = json!({
        "targetRefs": [{"group": "", "kind": "Service", "name": "web"}],
        "validation": {"wellKnownCACertificates": "System", "hostname": "example.com"},
    });
    let kind = "BackendTLSPolicy";
    terminal
        .server
        .serve(ResourceDef::custom(GROUP, "v1", kind, "backendtlspolicies"));
    terminal.server.create(json!({"apiVersion": format!("{GROUP}/v1"), "kind": kind, "metadata": {"namespace": "shop", "name": "r1"}, "spec": policy}));
    terminal
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn why_status_and_graph_show_both_kinds() {
    let terminal = set_up().await;
    terminal
        .run("why grpcroute/r1 -n shop")
        .await
        .has(1, &["GRPCRoute shop/r1", "needs grpc-routes"]);
    let mut parents = terminal.server.get("HTTPRoute", "shop", "r1").unwrap()["status"].clone();
    parents["parents"][0]["conditions"] = json!([condition("Accepted", "False", "HostnameConflict", "")]);
    terminal.server.set_status("GRPCRoute", "shop", "r1", parents);
    terminal
        .run("why grpc/r1 -n shop")
        .await
        .has(1, &["another hostname", "kubectl -n shop edit grpcroute r1"]);
    let entry = json!({"ancestorRef": {"namespace": "infra", "name": "edge"}, "conditions": [condition("Accepted", "False", "Invalid", "")]});
    terminal
        .server
        .set_status("BackendTLSPolicy", "shop", "r1", json!({"ancestors": [entry]}));
    terminal
        .run("why backendtlspolicy/r1 -n shop")
        .await
        .has(1, &["on infra/edge", "edit backendtlspolicy r1"]);
    terminal
        .run("status")
        .await
        .has(0, &["HostnameConflict", "Invalid"]);
    terminal.run("graph").await.has(
        0,
        &[
            "GRPCRoute<br/>shop/r1<br/>HostnameConflict",
            "HTTPRoute<br/>shop/r1\"",
        ],
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn translate_judges_both_kinds_only_with_their_extensions() {
    let terminal = set_up().await;
    let translate = async |extensions| {
        terminal
            .run(&format!(
                "translate --from-cluster -o table --extensions {extensions}"
            ))
            .await
    };
    let notes = translate("all").await.has(1, &[]).error.clone();
    assert!(
        notes.contains("enable the extension grpc-routes") && notes.contains("gets plain text"),
        "{notes}"
    );
    translate("all,grpc-routes")
        .await
        .has(0, &["shop/r1 (gRPC)", "/shop.Orders", "GRPCROUTE"]);
    translate("all,grpc-routes,backend-tls").await.has(
        1,
        &["BACKENDTLSPOLICY", "False/Invalid", "False/UnsupportedProtocol"],
    );
}
