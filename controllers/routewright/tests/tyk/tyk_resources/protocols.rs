//! GRPCRoutes and BackendTLSPolicies: optional kinds that are watched only with their extensions.

use std::time::Duration;

use fake_apiserver::{ApiServer, Fault, Matcher, ResourceDef, Times, Verb};
use serde_json::{Value, json};

use super::world::*;

const EXTENSIONS: &str = "all,grpc-routes,backend-tls";

pub(crate) fn install_kinds(server: &ApiServer) {
    for (kind, plural) in &OPTIONAL[1..] {
        server.create(bundle_crd(kind, "v1.6.1"));
        server.serve(ResourceDef::custom(GROUP, "v1", kind, plural));
    }
}

fn route_for(host: &str) -> Value {
    let mut route = route("shop");
    route["spec"]["hostnames"] = json!([host]);
    route
}

fn grpc_route() -> Value {
    let mut route = route_for("rpc.example.com");
    (route["kind"], route["spec"]["rules"][0]["matches"]) =
        (json!("GRPCRoute"), json!([{"method": {"service": "Orders"}}]));
    route
}

fn policy() -> Value {
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "BackendTLSPolicy", "metadata": {"namespace": "web", "name": "safe"},
        "spec": {
            "targetRefs": [{"group": "", "kind": "Service", "name": "backend"}],
            "validation": {"wellKnownCACertificates": "System", "hostname": "backend.web.svc"},
        },
    })
}

fn read_parent(story: &Story, kind: &str) -> Vec<String> {
    conditions(&story.get(kind, "shop")["status"]["parents"][0])
}

#[tokio::test(start_paused = true)]
async fn with_all_no_request_is_about_these_kinds() {
    let server = ready();
    install_kinds(&server);
    for object in [grpc_route(), policy(), route_for("shop.example.com")] {
        server.create(object);
    }
    let mark = server.mark();
    let story = Story::on(server, with_extensions("all")).await;
    let calls = story.server.calls_since(mark);
    let is_about = |plural: &str| calls.iter().any(|call| call.to_string().contains(plural));
    assert_eq!(
        ["httproutes", "grpcroutes", "backendtlspolicies"].map(is_about),
        [true, false, false]
    );
}

#[tokio::test(start_paused = true)]
async fn the_kinds_may_come_and_go_while_http_routes_are_served() {
    // Given the extensions without their CRDs, then an HTTPRoute is served
    let mut story = Story::on(ready(), with_extensions(EXTENSIONS)).await;
    story.server.create(route_for("shop.example.com"));
    story.settle().await;
    assert_eq!(read_parent(&story, "HTTPRoute")[0], "Accepted True/Accepted");
    let served = story.get("HTTPRoute", "shop");
    // when the CRDs and a GRPCRoute of the same name appear, then that route is served too
    install_kinds(&story.server);
    story.server.create(grpc_route());
    story.pass(Duration::from_secs(60)).await;
    assert_eq!(read_parent(&story, "GRPCRoute")[0], "Accepted True/Accepted");
    assert_eq!(story.listener_status("http")["attachedRoutes"], 2);
    story.restart().await;
    assert_eq!(writes(&story.settle().await), Vec::<&str>::new());
    // when the CRDs go before the watch reports the route as deleted, then it no longer counts
    for (_, plural) in &OPTIONAL[1..] {
        story
            .server
            .delete("CustomResourceDefinition", "", &format!("{plural}.{GROUP}"));
        story.server.unserve(GROUP, plural);
    }
    story.pass(Duration::from_secs(60)).await;
    assert_eq!(story.listener_status("http")["attachedRoutes"], 1);
    assert_eq!(story.get("HTTPRoute", "shop"), served);
}

#[tokio::test(start_paused = true)]
async fn a_policy_has_an_entry_while_a_route_uses_its_service_and_keeps_those_of_others() {
    let server = ready();
    install_kinds(&server);
    server.create(policy());
    let theirs =
        json!({"ancestorRef": {"name": "far"}, "controllerName": "example.org/other", "conditions": []});
    server.set_status("BackendTLSPolicy", "web", "safe", json!({"ancestors": [theirs]}));
    let mut story = Story::on(server, with_extensions(EXTENSIONS)).await;
    let ancestors = |story: &Story| story.get("BackendTLSPolicy", "safe")["status"]["ancestors"].clone();
    assert_eq!(ancestors(&story), json!([theirs]));
    story.server.create(route_for("shop.example.com"));
    story.settle().await;
    let ours = &ancestors(&story)[1];
    assert_eq!(
        (ours["ancestorRef"]["name"].as_str(), conditions(ours)[0].as_str()),
        (Some("public"), "Accepted True/Accepted")
    );
    // when the policy asks for what Tyk cannot do, then both objects say so
    story.edit(
        "BackendTLSPolicy",
        "safe",
        json!({"spec": {"validation": {"hostname": "shop.example.com"}}}),
    );
    story.settle().await;
    assert_eq!(conditions(&ancestors(&story)[1])[0], "Accepted False/Invalid");
    assert_eq!(
        read_parent(&story, "HTTPRoute")[1],
        "ResolvedRefs False/UnsupportedProtocol"
    );
    story.restart().await;
    assert_eq!(writes(&story.settle().await), Vec::<&str>::new());
    story.edit(
        "HTTPRoute",
        "shop",
        json!({"spec": {"rules": [{"backendRefs": [{"name": "gateways", "port": 80}]}]}}),
    );
    story.settle().await;
    assert_eq!(ancestors(&story), json!([theirs]));
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_begins_to_demand_certificates_is_programmed_once_old_apis_are_gone() {
    // The second route leaves the Gateway.
    for change in [
        json!({"hostnames": ["new.example.com"]}),
        json!({"parentRefs": [{"name": "other"}]}),
    ] {
        // Given a route whose annotation keeps an API that the route no longer wants
        let mut story = Story::on(ready(), with_extensions("all")).await;
        story.server.create(route_for("shop.example.com"));
        story.settle().await;
        story.server.fault(
            Matcher::verb(Verb::MergePatch).name("shop"),
            Fault::Status(500),
            Times::Always,
        );
        story.edit("HTTPRoute", "shop", json!({"spec": change}));
        story.pass(Duration::from_secs(10)).await;
        let programmed = |story: &Story| story.conditions("Gateway", "public")[1].clone();
        assert_eq!(programmed(&story), "Programmed True/Programmed");
        let authorities = json!([{"group": "", "kind": "ConfigMap", "name": "clients"}]);
        let tls = json!({"frontend": {"default": {"validation": {"caCertificateRefs": authorities}}}});
        story.edit("Gateway", "public", json!({"spec": {"tls": tls}}));
        story.pass(Duration::from_secs(10)).await;
        assert_eq!(programmed(&story), "Programmed False/Pending");
        assert!(
            message(&story.get("Gateway", "public")["status"], "Programmed").contains("HTTPRoute web/shop")
        );
        story.server.clear_faults();
        story.edit(
            "HTTPRoute",
            "shop",
            json!({"spec": {"parentRefs": [{"name": "public"}]}}),
        );
        story.pass(Duration::from_secs(600)).await;
        assert_eq!(programmed(&story), "Programmed True/Programmed");
    }
}
