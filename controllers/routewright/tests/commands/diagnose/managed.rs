//! The next steps of `why`, and the advice of `check`, for a Gateway whose Tyk Routewright runs. No operator runs here.

use fake_apiserver::ResourceDef;
use serde_json::{Value, json};

use super::{
    commands::condition,
    findings::add_front,
    outages::serve_status,
    reasons::{build_healthy_cluster, set_listeners},
    terminal::{Terminal, with_any_field},
};
use crate::tyk_objects;

const URL: &str = "why http://r1.example.com/ --no-probe";
const DATA_PLANE: &str = "routewright.dev/DataPlaneReady";

/// Builds a healthy cluster whose class is managed.
async fn build_managed_cluster() -> Terminal {
    let terminal = build_healthy_cluster().await;
    let server = &terminal.server;
    let managed = json!({"spec": {"managed": {}, "env": null, "secretRef": null, "dataPlane": null}});
    server.edit("OperatorContext", "tyk", "main", managed);
    set_listeners(
        &terminal,
        json!([{"name": "web", "protocol": "HTTP", "port": serve_status(200).await, "allowedRoutes": {"namespaces": {"from": "All"}}}]),
    );
    set_gateway_conditions(&terminal, [condition(DATA_PLANE, "True", "Ready", "")]);
    server.create(tyk_objects::service("infra", "edge-tyk"));
    server.create(json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": {"namespace": "infra", "name": "edge-tyk", "labels": {"kubernetes.io/service-name": "edge-tyk"}},
    }));
    set_pods(&terminal, [json!({"ready": true})]);
    terminal
}

fn set_gateway_conditions(terminal: &Terminal, conditions: impl IntoIterator<Item = Value>) {
    let mut gateway = terminal.server.get("Gateway", "infra", "edge").unwrap();
    let current = conditions.into_iter().map(|mut one| {
        one["observedGeneration"] = gateway["metadata"]["generation"].clone();
        one
    });
    gateway["status"]["conditions"] = current.collect();
    terminal
        .server
        .set_status("Gateway", "infra", "edge", gateway["status"].take());
}

fn set_pods(terminal: &Terminal, conditions: impl IntoIterator<Item = Value>) {
    let endpoints = conditions
        .into_iter()
        .map(|one| json!({"addresses": ["10.1.0.1"], "conditions": one}));
    terminal.server.edit(
        "EndpointSlice",
        "infra",
        "edge-tyk",
        json!({"endpoints": endpoints.collect::<Value>()}),
    );
}

/// Writes the statuses of an outage of Tyk.
fn take_tyk_down(terminal: &Terminal) {
    let mut status = terminal.server.get("HTTPRoute", "shop", "r1").unwrap()["status"].take();
    let refused = "Tyk of OperatorContext infra/edge-tyk: connection refused";
    status["parents"][0]["conditions"] =
        json!([condition("Accepted", "False", "TranslationFailed", refused)]);
    terminal.server.set_status("HTTPRoute", "shop", "r1", status);
    let waiting = "Deployment edge-tyk has no ready Pod yet";
    set_gateway_conditions(
        terminal,
        [
            condition("Programmed", "False", "Pending", waiting),
            condition(DATA_PLANE, "False", "Starting", waiting),
            condition(
                "routewright.dev/ReplicasInSync",
                "False",
                "NoReplicas",
                "Service infra/edge-tyk-control has no Pod",
            ),
        ],
    );
    set_pods(terminal, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_operator_comes_before_an_old_event_and_is_the_cause_while_a_pod_waits() {
    let terminal = build_managed_cluster().await;
    let server = &terminal.server;
    add_front(&terminal, "v1.36.3").await;
    server.serve(with_any_field(ResourceDef::custom("", "v1", "Event", "events")));
    let uid = server.get("Gateway", "infra", "edge").unwrap()["metadata"]["uid"].take();
    server.create(json!({"apiVersion": "v1", "kind": "Event", "metadata": {"namespace": "infra", "name": "lost"},
        "type": "Warning", "reason": "RedisDataLost", "message": "the keys are lost", "involvedObject": {"uid": uid}}));
    terminal
        .run(URL)
        .await
        .has(0, &["Next step: Create the API keys"]);
    let (ready, new, old) = (
        json!({"ready": true}),
        json!({"ready": false}),
        json!({"ready": false, "terminating": true}),
    );
    set_pods(&terminal, [ready.clone(), new.clone()]);
    terminal.run(URL).await.has(
        0,
        &[
            "! Tyk of Gateway infra/edge: TykPodWaiting",
            "Next step: Wait until the operator",
        ],
    );
    server.edit("Deployment", "tyk", "rw", json!({"spec": {"replicas": 0}}));
    terminal.run(URL).await.has(
        1,
        &[
            "Cause: Deployment tyk/rw: ScaledToZero",
            "Next step: Start the operator.",
        ],
    );
    set_pods(&terminal, [ready, old]);
    terminal
        .run(URL)
        .await
        .has(0, &["RedisDataLost", "Next step: Start the operator."]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outage_of_a_managed_tyk_asks_for_no_connection_and_no_listener() {
    let terminal = build_managed_cluster().await;
    take_tyk_down(&terminal);
    for why in [URL, "why route/shop/r1", "why gateway/infra/edge"] {
        let printed = terminal.run(why).await;
        printed.has(1, &["Next step: Repair the managed data plane"]);
        assert!(
            !printed.out.contains("TYK_") && !printed.out.contains("Attach the route"),
            "{}",
            printed.out
        );
    }
    // The route can lag behind a Gateway that has recovered.
    set_gateway_conditions(&terminal, [condition(DATA_PLANE, "True", "Ready", "")]);
    set_pods(&terminal, [json!({"ready": true})]);
    terminal
        .run(URL)
        .await
        .has(1, &["Next step: Routewright runs this Tyk."]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_namespace_that_is_being_deleted_is_the_cause_of_what_fails_in_it() {
    let terminal = build_managed_cluster().await;
    let server = &terminal.server;
    take_tyk_down(&terminal);
    let hold = json!({"metadata": {"finalizers": ["example.com/hold"]}});
    server.edit("Service", "infra", "edge-tyk", hold.clone());
    server.edit("Gateway", "infra", "edge", hold);
    server.delete("Namespace", "", "infra");
    let parts = [
        "Cause: Namespace infra: Terminating",
        "Next step: Wait until the namespace is gone",
    ];
    terminal.run("why route/shop/r1").await.has(1, &parts);
    terminal.run("why gateway/infra/edge").await.has(1, &parts);
    server.edit(
        "Gateway",
        "infra",
        "edge",
        json!({"metadata": {"finalizers": null}}),
    );
    terminal
        .run("why route/shop/r1")
        .await
        .has(1, &parts)
        .has(1, &["Gateway infra/edge: NotFound"]);
    server.deny("operator", "get", "namespaces");
    let hidden = terminal.run("why route/shop/r1").await;
    assert!(
        !hidden.has(1, &[]).out.contains("Namespace infra"),
        "{}",
        hidden.out
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_whose_route_has_lost_its_gateway_names_that_gateway() {
    let terminal = build_managed_cluster().await;
    let server = &terminal.server;
    for (kind, name, spec) in [
        (
            "SecurityPolicy",
            "customers",
            json!({"access_rights_array": [{"kind": "HTTPRoute", "name": "r1"}]}),
        ),
        (
            "TykSession",
            "alice",
            json!({"policies": [{"name": "customers"}]}),
        ),
    ] {
        server.create(json!({"apiVersion": "tyk.tyk.io/v1alpha1", "kind": kind, "metadata": {"namespace": "shop", "name": name}, "spec": spec}));
    }
    let targets = ["why session/shop/alice", "why policy/shop/customers"];
    for why in targets {
        terminal
            .run(why)
            .await
            .has(1, &["Next step: Set tyk.policies.enabled"]);
    }
    server.delete("Gateway", "infra", "edge");
    let parts = [
        "Cause: Gateway infra/edge: NotFound",
        "Next step: Create the Gateway, or correct parentRefs of HTTPRoute shop/r1.",
    ];
    for why in targets {
        terminal.run(why).await.has(1, &parts);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_misspelt_setting_of_the_chart_is_a_warning() {
    let terminal = build_managed_cluster().await;
    add_front(&terminal, "v1.36.3").await;
    let annotations = json!({"routewright.dev/unknown-settings": "tyk.managed.settings.accesLogs"});
    terminal.server.edit(
        "OperatorContext",
        "tyk",
        "main",
        json!({"metadata": {"annotations": annotations}}),
    );
    for command in [URL, "why class/tyk", "check --pre"] {
        terminal.run(command).await.has(
            0,
            &[
                "! OperatorContext tyk/main: UnknownSettings",
                "no effect: tyk.managed.settings.accesLogs",
            ],
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_advises_on_production_and_keeps_its_exit_code() {
    let terminal = build_managed_cluster().await;
    let server = &terminal.server;
    add_front(&terminal, "v1.36.3").await;
    let env = ["ENABLE_TYK", "ENABLE_TYK_MANAGED"].map(|name| json!({"name": name, "value": "true"}));
    let template = json!({"spec": {"containers": [{"name": "routewright", "env": env}]}});
    server.edit("Deployment", "tyk", "rw", json!({"spec": {"template": template}}));
    let advise = async || {
        let checklist = terminal.run("check --pre -o json").await.has(0, &[]).json();
        let mut sections = checklist["sections"].as_array().unwrap().iter();
        let section = sections.find(|section| section["name"] == "Production").unwrap();
        let reasons = section["checks"]
            .as_array()
            .unwrap()
            .iter()
            .filter_map(|link| link["reason"].as_str());
        reasons.collect::<Vec<_>>().join(" ")
    };
    assert_eq!(
        advise().await,
        "SingleOperator NoMemoryLimit UnboundedUploads KeysInMemory"
    );
    terminal
        .run("check --pre")
        .await
        .has(0, &["not set for 1 Gateway: infra/edge", "--set replicaCount=2"]);
    // When the class has each setting, then nothing is left
    server.edit("Deployment", "tyk", "rw", json!({"spec": {"replicas": 2}}));
    let managed = json!({"resources": {"limits": {"memory": "1Gi"}}, "maxRequestBytes": 1000, "redis": {"persistent": true}});
    server.edit(
        "OperatorContext",
        "tyk",
        "main",
        json!({"spec": {"managed": managed}}),
    );
    assert_eq!(advise().await, "");
    let low = json!({"type": "routewright.dev/MemoryLow", "status": "True", "reason": "NearMemoryLimit", "message": "namespace shop needs most", "lastTransitionTime": "2026-01-01T00:00:00Z"});
    let before = server.get("Gateway", "infra", "edge").unwrap()["status"]["conditions"].clone();
    server.set_status("Gateway", "infra", "edge", json!({"conditions": [low]}));
    assert_eq!(advise().await, "NearMemoryLimit");
    terminal
        .run("check --pre")
        .await
        .has(0, &["Memory of Gateway infra/edge", "namespace shop needs most"]);
    server.set_status("Gateway", "infra", "edge", json!({"conditions": before}));
    // When the Gateway's own context takes them back, then only a Redis of the class still counts
    let mut own = tyk_objects::context("own", "");
    own["metadata"]["namespace"] = json!("infra");
    own["spec"] = json!({"managed": {"resources": {"requests": {"cpu": "1"}}, "maxRequestBytes": 0, "redis": {"persistent": false}}});
    server.create(own);
    let reference = json!({"group": "tyk.tyk.io", "kind": "OperatorContext", "name": "own"});
    server.edit(
        "Gateway",
        "infra",
        "edge",
        json!({"spec": {"infrastructure": {"parametersRef": reference}}}),
    );
    assert_eq!(advise().await, "NoMemoryLimit UnboundedUploads KeysInMemory");
    server.edit(
        "OperatorContext",
        "tyk",
        "main",
        json!({"spec": {"managed": {"redis": {"secretName": "redis"}}}}),
    );
    assert_eq!(advise().await, "NoMemoryLimit UnboundedUploads");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_names_the_setting_that_keeps_a_data_plane_out_of_each_mesh() {
    let terminal = build_managed_cluster().await;
    let server = &terminal.server;
    add_front(&terminal, "v1.36.3").await;
    let env = ["ENABLE_TYK", "ENABLE_TYK_MANAGED"].map(|name| json!({"name": name, "value": "true"}));
    let template = json!({"spec": {"containers": [{"name": "routewright", "env": env}]}});
    server.edit("Deployment", "tyk", "rw", json!({"spec": {"template": template}}));
    for (name, mark, setting) in [
        (
            "a-tyk",
            "ambient.istio.io/redirection",
            "`istio.io/dataplane-mode: none` to spec.infrastructure.labels",
        ),
        (
            "b-tyk",
            "sidecar.istio.io/status",
            "`sidecar.istio.io/inject: \"false\"` to spec.infrastructure.labels",
        ),
        (
            "c-tyk-redis",
            "linkerd.io/proxy-version",
            "`linkerd.io/inject: disabled` to spec.infrastructure.annotations",
        ),
    ] {
        // Given a Pod of a data plane outside any mesh, then nothing is reported
        let finding = format!("! Deployment tyk/{name}: InServiceMesh");
        terminal.add_pod(name, "tyk", json!([]));
        server.edit(
            "Pod",
            "tyk",
            name,
            json!({"metadata": {"labels": {"routewright.dev/data-plane": name}}}),
        );
        assert!(!terminal.run("check --pre").await.out.contains(&finding));
        // When a mesh takes the Pod, then the opt-out is named
        server.edit(
            "Pod",
            "tyk",
            name,
            json!({"metadata": {"annotations": {mark: "enabled"}}}),
        );
        terminal.run("check --pre").await.has(0, &[&finding, setting]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tyk_without_memory_is_the_first_line_of_why_and_a_dated_row_of_status() {
    let terminal = build_managed_cluster().await;
    take_tyk_down(&terminal);
    let crash = "Deployment edge-tyk: a container keeps ending with exit code 137 (OOMKilled); read `kubectl logs --previous` of \
                 its Pod, and correct spec.managed of the class's OperatorContext";
    set_gateway_conditions(
        &terminal,
        [
            condition("Programmed", "False", "Pending", crash),
            condition(DATA_PLANE, "False", "CrashLoop", crash),
        ],
    );
    for why in [URL, "why route/shop/r1", "why gateway/infra/edge"] {
        let printed = terminal.run_as_typed(why).await;
        let text = &printed
            .has(
                1,
                &[
                    "Next step: Raise",
                    "-n infra describe pods -l routewright.dev/data-plane=edge-tyk",
                ],
            )
            .out;
        assert!(text.starts_with("Cause: Gateway infra/edge: CrashLoop"), "{text}");
        assert_eq!(
            (text.lines().count(), text.matches("OOMKilled").count()),
            (6, 1),
            "{text}"
        );
        assert!(text.lines().all(|line| line.len() <= 120), "{text}");
    }
    let status = terminal.run("status").await.out;
    let row = regex::Regex::new(r"✗ Gateway +CrashLoop +1 +infra/edge +\d+[smhd]\n").unwrap();
    assert!(
        status.starts_with("✗ Broken: 2 of ") && row.is_match(&status),
        "{status}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_and_why_show_the_faults_that_no_condition_has() {
    let terminal = build_managed_cluster().await;
    let server = &terminal.server;
    let healthy = terminal.run("status").await.out;
    assert!(healthy.lines().next().unwrap().contains("Healthy"), "{healthy}");
    // Given a certificate with three days left, a backend without Pods, and a full bucket
    let key = rcgen::KeyPair::generate().unwrap();
    let mut wanted = rcgen::CertificateParams::new(["r1.example.com".to_owned()]).unwrap();
    wanted.not_after = rcgen::date_time_ymd(1970, 1, 4) + std::time::UNIX_EPOCH.elapsed().unwrap();
    let pem = k8s_openapi::ByteString(wanted.self_signed(&key).unwrap().pem().into());
    server.create(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": "infra", "name": "ending"}, "data": {"tls.crt": pem}}));
    set_listeners(
        &terminal,
        json!([{"name": "web", "protocol": "HTTPS", "port": serve_status(200).await, "tls": {"certificateRefs": [{"name": "ending"}]}}]),
    );
    let chain = terminal.run("why gateway/infra/edge").await.out;
    assert!(
        chain.contains("! Secret infra/ending: CertificateEnds"),
        "{chain}"
    );
    let mut bucket = server.get("GarageBucket", "shop", "site").unwrap();
    bucket["status"]["quotaUsage"] = json!({"sizePercent": 100});
    server.set_status("GarageBucket", "shop", "site", bucket["status"].take());
    terminal
        .run_as_typed("why bucket/shop/site --no-probe")
        .await
        .has(
            0,
            &[
                "Warning: Quota of shop/site: QuotaFull",
                "Next step: Raise spec.quotas",
            ],
        );
    server.edit("EndpointSlice", "shop", "web-1", json!({"endpoints": []}));
    // Then each has its row
    terminal
        .run("status")
        .await
        .has(0, &["✗ Broken", "NoEndpoints", "QuotaFull", "CertificateEnds"]);
}
