//! The reasons that `why` adds to those of the conditions, and the reasons of an OperatorContext. No operator runs here.

use routewright_tyk::installation::markers::PAUSE;
use serde_json::{Value, json};

use super::{
    commands::{accept_platform, add_route, condition},
    terminal::Terminal,
};

const ROUTE: &str = "route/r1 -n shop";
const BUCKET: &str = "bucket/site -n shop";

/// The expected cause, the object to ask about, a part of the remedy, and the change that breaks a healthy cluster.
type Case = (&'static str, &'static str, &'static str, fn(&Terminal));

#[rustfmt::skip]
const CASES: [Case; 10] = [
    ("Leader: NoLeader", ROUTE, "kubectl -n tyk logs deployment/rw", |terminal| {
        clear_class_status(terminal);
        terminal.server.edit("Lease", "tyk", "routewright-leader", json!({"spec": {"holderIdentity": "rw-0-abc"}}));
    }),
    ("Operator: OtherControllerName", ROUTE, "spec.controllerName", |terminal| {
        clear_class_status(terminal);
        set_variables(terminal, &[("ENABLE_TYK", "true"), ("TYK_CONTROLLER_NAME", "routewright.dev/other")]);
    }),
    ("Operator: NamespaceNotWatched", BUCKET, "Add shop to the chart value watchNamespaces", |terminal| {
        terminal.server.set_status("GarageBucket", "shop", "site", json!({}));
        set_variables(terminal, &[("ENABLE_GARAGE_BUCKETS", "true"), ("WATCH_NAMESPACES", "web, shop-2")]);
    }),
    ("GatewayClass tyk: NoController", ROUTE, "Install or start that controller", |terminal| {
        terminal.server.delete("GatewayClass", "", "tyk");
        terminal.server.create(json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass",
            "metadata": {"name": "tyk"}, "spec": {"controllerName": "example.com/other"}}));
    }),
    ("HTTPRoute shop/r1: NoParent", ROUTE, "kubectl -n shop edit httproute r1", |terminal| {
        terminal.server.edit("HTTPRoute", "shop", "r1", json!({"spec": {"parentRefs": null}}));
    }),
    ("HTTPRoute shop/r1: NothingServed", ROUTE, "Repair the listener or the rules", |terminal| {
        accept_route(terminal, "Accepted", "0 APIs; listener web of infra/edge serves nothing");
    }),
    ("HTTPRoute shop/r1: Paused", ROUTE, "kubectl -n shop annotate httproute r1 routewright.dev/reconcile-", |terminal| {
        terminal.server.edit("HTTPRoute", "shop", "r1", json!({"metadata": {"annotations": {PAUSE.0: PAUSE.1}}}));
        accept_route(terminal, "Paused", "an annotation pauses this route");
    }),
    ("HTTPRoute shop/r1: Deleting", ROUTE, "the controller that owns the finalizer", |terminal| {
        terminal.server.edit("HTTPRoute", "shop", "r1", json!({"metadata": {"finalizers": ["example.com/hold"]}}));
        terminal.server.delete("HTTPRoute", "shop", "r1");
    }),
    ("GatewayClass tyk: Deleting", "class/tyk", "Delete the Gateways of this class", |terminal| {
        let finalizers = ["gateway-exists-finalizer.gateway.networking.k8s.io/x"];
        terminal.server.edit("GatewayClass", "", "tyk", json!({"metadata": {"finalizers": finalizers}}));
        terminal.server.delete("GatewayClass", "", "tyk");
    }),
    ("Ingress shop/site-website: IngressClassMissing", BUCKET, "kubectl -n shop edit garagebucket site", |terminal| {
        terminal.server.edit("Ingress", "shop", "site-website", json!({"spec": {"ingressClassName": null}}));
    }),
];

fn clear_class_status(terminal: &Terminal) {
    terminal
        .server
        .set_status("GatewayClass", "", "tyk", json!({"conditions": []}));
}

fn set_variables(terminal: &Terminal, variables: &[(&str, &str)]) {
    let env: Vec<Value> = variables
        .iter()
        .map(|(name, value)| json!({"name": name, "value": value}))
        .collect();
    let template = json!({"spec": {"containers": [{"name": "routewright", "env": env}]}});
    let running = json!({"spec": {"replicas": 1, "template": template}, "status": {"readyReplicas": 1}});
    terminal.server.edit("Deployment", "tyk", "rw", running);
}

fn accept_route(terminal: &Terminal, reason: &str, message: &str) {
    let mut status = terminal.server.get("HTTPRoute", "shop", "r1").unwrap()["status"].take();
    status["parents"][0]["conditions"] = json!([condition("Accepted", "True", reason, message)]);
    terminal.server.set_status("HTTPRoute", "shop", "r1", status);
}

/// Gives the Gateway accepted listeners at 127.0.0.1. The route loses its recorded APIs, so that `why` does not ask Tyk.
pub(crate) fn set_listeners(terminal: &Terminal, listeners: Value) {
    let server = &terminal.server;
    let gateway = server.edit(
        "Gateway",
        "infra",
        "edge",
        json!({"spec": {"listeners": listeners}}),
    );
    let mut accepted = condition("Accepted", "True", "Accepted", "");
    accepted["observedGeneration"] = gateway["metadata"]["generation"].clone();
    let report = |one: &Value| json!({"name": one["name"], "attachedRoutes": 1, "supportedKinds": [], "conditions": [accepted]});
    let reports: Vec<Value> = listeners.as_array().unwrap().iter().map(report).collect();
    let status =
        json!({"conditions": [accepted], "addresses": [{"value": "127.0.0.1"}], "listeners": reports});
    server.set_status("Gateway", "infra", "edge", status);
    server.edit(
        "HTTPRoute",
        "shop",
        "r1",
        json!({"metadata": {"annotations": null}}),
    );
}

/// Builds a cluster with a leading operator, an accepted route and an exposed bucket.
pub(crate) async fn build_healthy_cluster() -> Terminal {
    let terminal = Terminal::new().await;
    let server = &terminal.server;
    accept_platform(&terminal);
    terminal.add_endpoint();
    add_route(&terminal, 1, condition("Accepted", "True", "Accepted", "1 API"));
    terminal.add_deployment(json!([]));
    set_variables(
        &terminal,
        &[("ENABLE_TYK", "true"), ("ENABLE_GARAGE_BUCKETS", "true")],
    );
    terminal.add_pod("rw-1", "routewright", json!([]));
    terminal.add_lease();
    let metadata = |name| json!({"namespace": "shop", "name": name});
    server.create(
        json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
        "metadata": metadata("garage"), "spec": {"storage": {}}}),
    );
    server.set_status("GarageCluster", "shop", "garage", json!({"phase": "Running"}));
    server.create(json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket", "metadata": metadata("site"),
        "spec": {"clusterRef": {"name": "garage"}, "website": {"enabled": true}, "websiteExposure": {"ingress": {}}}}));
    let status = json!({"bucketId": "a".repeat(64), "websiteExposure": {"type": "Ingress", "name": "site-website"},
        "conditions": [condition("WebsiteExposed", "True", "Exposed", "")]});
    server.set_status("GarageBucket", "shop", "site", status);
    server.create(
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata("site-website"),
        "spec": {"ingressClassName": "public", "rules": [{"host": "site.example.com"}]}}),
    );
    terminal
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn why_names_each_cause_that_no_condition_reports() {
    let mut misses = Vec::new();
    for (cause, object, remedy, change) in CASES {
        let (terminal, why) = (build_healthy_cluster().await, format!("why {object} --no-probe"));
        terminal.run(&why).await.has(0, &[]);
        change(&terminal);
        let printed = terminal.run(&why).await;
        let step = printed.out.split_once(&format!("Cause: {cause}\n"));
        if printed.code != 1 || !step.is_some_and(|(_, step)| step.contains(remedy)) {
            misses.push(format!("no {cause:?} with {remedy:?} in:\n{}", printed.out));
        }
    }
    assert!(misses.is_empty(), "{}", misses.join("\n"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn why_gives_each_reason_of_an_operator_context_its_own_step() {
    let terminal = build_healthy_cluster().await;
    for (reason, remedy) in [
        ("Unreachable", "Start Tyk"),
        ("Unauthorized", "into TYK_AUTH"),
        ("UnexpectedResponse", "Read Tyk's log"),
        ("InvalidConnection", "Correct the URL or the credential"),
    ] {
        let status = json!({"conditions": [condition("Connected", "False", reason, "the answer of Tyk")]});
        terminal
            .server
            .set_status("OperatorContext", "tyk", "main", status);
        let cause = format!("Cause: OperatorContext tyk/main: {reason} (Connected=False)");
        for object in ["context/main -n tyk", ROUTE] {
            let printed = terminal.run(&format!("why {object} --no-probe")).await;
            printed.has(1, &[&cause, "the answer of Tyk", remedy]);
        }
    }
}
