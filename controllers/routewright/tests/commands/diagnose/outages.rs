//! `why` during outages that no condition reports: a stopped operator, a Tyk without Pods, a request that fails. The
//! certificates are in `handshakes`.

use std::time::Duration;

use fake_apiserver::ResourceDef;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::{
    commands::{accept_platform, add_route, condition},
    reasons::{build_healthy_cluster, set_listeners},
    terminal::Terminal,
};

const GATEWAY: &str = "why gateway/edge -n infra";
const ROUTE: &str = "why route/r1 -n shop";
const BUCKET: &str = "why bucket/site -n shop";

/// Answers every request with one status. Returns the port.
pub(crate) async fn serve_status(status: u16) -> u16 {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = socket.local_addr().unwrap().port();
    let router = axum::Router::new().fallback(async move || http::StatusCode::from_u16(status).unwrap());
    tokio::spawn(async move { axum::serve(socket, router).await });
    port
}

/// Returns a socket that refuses connections until it listens, and its port.
fn reserve_port() -> (TcpSocket, u16) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let port = socket.local_addr().unwrap().port();
    (socket, port)
}

fn listen_on(terminal: &Terminal, port: u16) {
    set_listeners(
        terminal,
        json!([{"name": "web", "protocol": "HTTP", "port": port}]),
    );
}

fn stop_operator(terminal: &Terminal) {
    terminal
        .server
        .edit("Deployment", "tyk", "rw", json!({"spec": {"replicas": 0}}));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gateway_without_a_ready_pod_is_broken_and_a_stopped_operator_is_the_cause() {
    // Given true conditions, of which one names a Pod
    let terminal = build_healthy_cluster().await;
    let server = &terminal.server;
    let in_sync = condition(
        "routewright.dev/ReplicasInSync",
        "True",
        "InSync",
        "tyk-1 is in sync",
    );
    server.set_status("Gateway", "infra", "edge", json!({"conditions": [in_sync]}));
    let healthy = [
        "✓ Gateway infra/edge",
        "✓ Leader: rw-1",
        "Service tyk/gateway has 1 ready endpoint",
        "Every link holds",
    ];
    terminal.run(GATEWAY).await.has(0, &healthy);
    // When the only Pod is replaced by one that is not ready
    let unready = json!({"endpoints": [{"addresses": ["10.1.0.2"], "conditions": {"ready": false}}]});
    server.edit("EndpointSlice", "tyk", "gateway-1", unready);
    server.edit(
        "Service",
        "tyk",
        "gateway",
        json!({"spec": {"selector": {"app": "tyk"}}}),
    );
    for why in [GATEWAY, ROUTE] {
        let parts = [
            "Cause: Tyk of Gateway infra/edge: TykNotReady",
            "kubectl -n tyk describe pods -l app=tyk",
        ];
        terminal.run(why).await.has(1, &parts);
    }
    // When the operator is stopped too, then the Pod waits for it, and the status vouches for no Pod
    stop_operator(&terminal);
    for why in [GATEWAY, ROUTE] {
        let parts = [
            "✗ Tyk of Gateway infra/edge: TykNotReady",
            "? Gateway infra/edge: not checked: no operator updates this status",
            "Cause: Deployment tyk/rw: ScaledToZero",
        ];
        terminal.run(why).await.has(1, &parts);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_pods_of_a_gateway_are_those_of_its_own_service() {
    let terminal = build_healthy_cluster().await;
    let server = &terminal.server;
    listen_on(&terminal, 80);
    for (namespace, name) in [("tyk", "inner"), ("infra", "edge-tyk")] {
        server.create(
            json!({"apiVersion": "v1", "kind": "Service", "metadata": {"namespace": namespace, "name": name},
            "spec": {"selector": {"app": "tyk"}, "ports": [{"port": 80}], "externalIPs": ["127.0.0.1"]}}),
        );
    }
    let planes =
        json!({"spec": {"dataPlanes": [{"gateways": ["infra/edge"], "serviceRef": {"name": "inner"}}]}});
    server.edit("OperatorContext", "tyk", "main", planes);
    terminal
        .run(GATEWAY)
        .await
        .has(1, &["Service tyk/inner has no ready endpoint"]);
    let managed = json!({"spec": {"managed": {}, "env": null, "secretRef": null, "dataPlane": null, "dataPlanes": null}});
    server.edit("OperatorContext", "tyk", "main", managed);
    let parts = ["Service infra/edge-tyk has no ready endpoint"];
    terminal.run(GATEWAY).await.has(1, &parts);
    // A Deployment that keeps the Gateway from being programmed is the cause for its routes
    let mut gateway = server.get("Gateway", "infra", "edge").unwrap();
    let healthy = gateway["status"].clone();
    gateway["status"]["conditions"] = json!([{"type": "Programmed", "status": "False", "reason": "Pending",
        "message": "Deployment edge-tyk-redis: no node takes its Pods", "lastTransitionTime": "2026-01-01T00:00:00Z"}]);
    server.set_status("Gateway", "infra", "edge", gateway["status"].clone());
    let named = ["Next step: Repair the managed data plane"];
    terminal
        .run("why route/r1 -n shop --no-probe")
        .await
        .has(1, &named);
    server.set_status("Gateway", "infra", "edge", healthy);
    // A tenant who may not read the class still finds a managed data plane
    server.deny("operator", "get", "gatewayclasses");
    terminal.run(GATEWAY).await.has(1, &parts);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_that_does_not_lead_is_a_warning_while_nothing_waits_for_it() {
    let terminal = build_healthy_cluster().await;
    let renewed = jiff::Timestamp::now() - jiff::SignedDuration::from_mins(5);
    let lease = json!({"spec": {"renewTime": format!("{renewed:.6}")}});
    terminal.server.edit("Lease", "tyk", "routewright-leader", lease);
    listen_on(&terminal, serve_status(200).await);
    let objects = [GATEWAY, ROUTE, BUCKET, "why class/tyk", "why context/tyk/main"];
    for why in objects {
        terminal
            .run(why)
            .await
            .has(0, &["! Leader: LeaseExpired", "can be out of date"]);
    }
    terminal.run("status").await.has(0, &["✗ Leader: LeaseExpired"]);
    stop_operator(&terminal);
    for why in objects {
        terminal
            .run(why)
            .await
            .has(0, &["! Deployment tyk/rw: ScaledToZero"]);
    }
    terminal
        .run(GATEWAY)
        .await
        .has(0, &["Next step: Start the operator."]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_permission_is_named_and_nothing_is_vouched_for() {
    let terminal = build_healthy_cluster().await;
    for (verb, resource, subject) in [
        ("get", "leases", "Leader"),
        ("list", "deployments", "Operator"),
        ("list", "endpointslices", "Tyk of Gateway infra/edge"),
        ("get", "services", "Tyk of Gateway infra/edge"),
    ] {
        let rule = terminal.server.deny("operator", verb, resource);
        let line = format!("? {subject}: not checked: you may not {verb} {resource}");
        terminal
            .run(GATEWAY)
            .await
            .has(0, &[&line, "none that you can see"]);
        terminal.server.undeny(rule);
    }
    terminal.server.delete("Deployment", "tyk", "rw");
    terminal.server.deny("operator", "list", "leases");
    terminal
        .run(GATEWAY)
        .await
        .has(0, &["the Lease is not checked: you may not list leases"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_address_that_refuses_or_drops_the_request_is_broken() {
    let terminal = build_healthy_cluster().await;
    let (socket, port) = reserve_port();
    listen_on(&terminal, port);
    let cause = format!("Cause: GET http://r1.example.com:{port}/ at 127.0.0.1: ");
    terminal
        .run(ROUTE)
        .await
        .has(1, &[&format!("{cause}ConnectionRefused")]);
    let socket = socket.listen(8).unwrap();
    tokio::spawn(async move { while socket.accept().await.is_ok() {} });
    terminal.run(ROUTE).await.has(1, &[&format!("{cause}NoAnswer")]);
    listen_on(&terminal, serve_status(400).await);
    terminal
        .run(ROUTE)
        .await
        .has(0, &["RequestRejected", "the answer is 400"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_address_out_of_reach_breaks_no_link_and_fails_only_a_strict_run() {
    // Given a port whose queue is full, so that it drops packets as a cluster IP does for a laptop
    let terminal = build_healthy_cluster().await;
    let (socket, port) = reserve_port();
    let _socket = socket.listen(1).unwrap();
    let mut queue = Vec::new();
    let connect = || tokio::time::timeout(Duration::from_secs(1), TcpStream::connect(("127.0.0.1", port)));
    while let Ok(stream) = connect().await {
        queue.push(stream.unwrap());
    }
    listen_on(&terminal, port);
    let parts = [
        "not checked: this machine cannot connect",
        "No link that was checked is broken. Not checked from this machine: GET http://",
    ];
    terminal.run(ROUTE).await.has(0, &parts);
    let diagnosis = terminal
        .run(&format!("{ROUTE} --strict -o json"))
        .await
        .has(3, &[])
        .json();
    assert_eq!(diagnosis["state"], "unknown");
    assert_eq!(diagnosis["cause"]["requestFailed"], true);
    terminal.run(&format!("{ROUTE} --no-probe")).await.has(0, &[]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_lookup_in_tyk_is_no_success() {
    let terminal = build_healthy_cluster().await;
    let (_socket, port) = reserve_port();
    let url = json!({"spec": {"env": {"url": format!("http://127.0.0.1:{port}")}}});
    terminal.server.edit("OperatorContext", "tyk", "main", url);
    terminal
        .run(ROUTE)
        .await
        .has(3, &["? APIs in Tyk: not checked", "the API of Tyk answers"]);
    // Without the credential, no request is sent
    terminal.server.deny("operator", "get", "secrets");
    terminal.run(ROUTE).await.has(0, &["? APIs in Tyk: not checked"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_error_names_the_tls_policy_of_the_backend() {
    let terminal = build_healthy_cluster().await;
    listen_on(&terminal, serve_status(500).await);
    let group = "gateway.networking.k8s.io";
    terminal.server.serve(ResourceDef::custom(
        group,
        "v1",
        "BackendTLSPolicy",
        "backendtlspolicies",
    ));
    let add_policy = |name: &str| {
        terminal.server.create(json!({
            "apiVersion": format!("{group}/v1"), "kind": "BackendTLSPolicy", "metadata": {"namespace": "shop", "name": name},
            "spec": {"targetRefs": [{"group": "", "kind": "Service", "name": name}], "validation": {"hostname": "web.internal"}},
        }))
    };
    add_policy("api");
    terminal
        .run(ROUTE)
        .await
        .has(1, &["Next step: Check the targetPort"]);
    add_policy("web");
    let parts = [
        "? BackendTLSPolicy shop/web: not checked: whether Service shop/web has a certificate for web.internal",
        "Next step: Compare the backend's certificate with the hostname and the CA of BackendTLSPolicy shop/web",
    ];
    terminal.run(ROUTE).await.has(1, &parts);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_hostname_of_a_website_needs_a_listener() {
    // Given a bucket whose route has a hostname below the listener's wildcard, and one outside
    let terminal = build_healthy_cluster().await;
    let server = &terminal.server;
    let port = serve_status(200).await;
    set_listeners(
        &terminal,
        json!([{"name": "web", "protocol": "HTTP", "port": port, "hostname": "*.example.net"}]),
    );
    let hostnames = json!(["www.example.net", "example.net"]);
    let mut status = server.edit(
        "HTTPRoute",
        "shop",
        "r1",
        json!({"spec": {"hostnames": hostnames}}),
    )["status"]
        .take();
    status["parents"][0]["conditions"][0]["observedGeneration"] = json!(2);
    server.set_status("HTTPRoute", "shop", "r1", status);
    let mut status = server.get("GarageBucket", "shop", "site").unwrap()["status"].take();
    status["websiteExposure"] = json!({"type": "HTTPRoute", "name": "r1", "hostnames": hostnames});
    server.set_status("GarageBucket", "shop", "site", status);
    for why in [BUCKET, "why http://example.net/"] {
        terminal
            .run(why)
            .await
            .has(1, &["Cause: Hostname example.net: NoListener"]);
    }
    terminal
        .run("why https://www.example.net/")
        .await
        .has(1, &["Cause: Hostname www.example.net: NoListener"]);
    terminal
        .run("why www.example.net")
        .await
        .has(0, &["Every link holds"]);
    terminal
        .run(ROUTE)
        .await
        .has(0, &["! Hostname example.net: NoListener", ": 200"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hostname_that_redirects_to_https_needs_an_https_listener_too() {
    let terminal = build_healthy_cluster().await;
    let server = &terminal.server;
    let plain = json!({"name": "web", "protocol": "HTTP", "port": serve_status(301).await});
    let redirect = json!({"type": "RequestRedirect", "requestRedirect": {"scheme": "https", "hostname": "www.example.net"}});
    let spec = json!({"hostnames": ["example.net"], "rules": [{"filters": [redirect]}]});
    let mut status = server.edit("HTTPRoute", "shop", "r1", json!({"spec": spec}))["status"].take();
    status["parents"][0]["conditions"][0]["observedGeneration"] = json!(2);
    server.set_status("HTTPRoute", "shop", "r1", status);
    let mut status = server.get("GarageBucket", "shop", "site").unwrap()["status"].take();
    status["websiteExposure"] = json!({"type": "HTTPRoute", "name": "r1"});
    server.set_status("GarageBucket", "shop", "site", status);

    // A load balancer may end TLS.
    set_listeners(&terminal, json!([plain]));
    terminal.run(BUCKET).await.has(0, &["Every link holds"]);
    let secure = json!({"name": "secure", "protocol": "HTTPS", "port": 443, "hostname": "*.example.net"});
    set_listeners(&terminal, json!([plain, secure]));
    terminal
        .run(BUCKET)
        .await
        .has(1, &["Hostname example.net: NoListener", "covers it with https"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_website_needs_a_port_of_its_service_that_asks_for_no_credentials() {
    let terminal = build_healthy_cluster().await;
    let expose = async |port: Value, status: u16| {
        let paths = json!([{"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "web", "port": port}}}]);
        let rules = ["a.test", "b.test"].map(|host| json!({"host": host, "http": {"paths": paths}}));
        terminal.server.edit(
            "Ingress",
            "shop",
            "site-website",
            json!({"spec": {"rules": rules}}),
        );
        let entry =
            json!({"ip": "127.0.0.1", "ports": [{"port": serve_status(status).await, "protocol": "TCP"}]});
        let status = json!({"loadBalancer": {"ingress": [entry]}});
        terminal
            .server
            .set_status("Ingress", "shop", "site-website", status);
        terminal.run(BUCKET).await
    };
    let parts = ["✓ GET http://a.test:", "✓ GET http://b.test:", "Every link holds"];
    expose(json!({"name": "http"}), 200).await.has(0, &parts);
    let parts = [
        "Cause: Service shop/web: PortNotFound",
        "no port 3999; it has: 80",
    ];
    expose(json!({"number": 3999}), 404).await.has(1, &parts);
    expose(json!({"number": 80}), 403)
        .await
        .has(1, &["AccessDenied", "not at the S3 port"]);
    let private = json!({"metadata": {"annotations": {"routewright.dev/login-service": "web"}}});
    terminal.server.edit("Ingress", "shop", "site-website", private);
    terminal
        .run(BUCKET)
        .await
        .has(0, &["403, for a request without credentials"]);
    listen_on(&terminal, serve_status(403).await);
    terminal
        .run(ROUTE)
        .await
        .has(0, &["403, for a request without credentials"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tie_on_the_gateway_or_class_of_another_controller_has_no_winner() {
    let terminal = build_healthy_cluster().await;
    let server = &terminal.server;
    add_route(&terminal, 2, condition("Accepted", "True", "Accepted", "1 API"));
    server.edit(
        "HTTPRoute",
        "shop",
        "r2",
        json!({"spec": {"hostnames": ["r1.example.com"]}}),
    );
    let why = "why http://r1.example.com/ --no-probe";
    terminal.run(why).await.has(0, &["shop/r1 (PathPrefix /): wins"]);
    server.delete("GatewayClass", "", "tyk");
    server.create(
        json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass",
        "metadata": {"name": "tyk"}, "spec": {"controllerName": "example.com/other"}}),
    );
    accept_platform(&terminal);
    let printed = terminal.run(why).await;
    printed.has(
        0,
        &[
            "HTTPRoute shop/r1 and HTTPRoute shop/r2 match equally",
            "Next step: Give one of the two",
        ],
    );
    assert!(
        !printed.out.contains("wins") && !printed.out.contains("loses"),
        "{}",
        printed.out
    );
    for (name, class, is_tie) in [
        ("a", "public", false),
        ("b", "inner", false),
        ("c", "inner", true),
    ] {
        let paths = json!([{"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "web", "port": {"number": 80}}}}]);
        server.create(json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"namespace": "shop", "name": name},
            "spec": {"ingressClassName": class, "rules": [{"host": "tie.test", "http": {"paths": paths}}]}}));
        let printed = terminal.run("why http://tie.test/ --no-probe").await;
        assert_eq!(printed.out.contains("match equally"), is_tie, "{}", printed.out);
    }
}
