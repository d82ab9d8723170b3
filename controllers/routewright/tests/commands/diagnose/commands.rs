//! The output and the API requests of each command, for a good and for a broken cluster.

use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader, Read},
    process::{Command, Stdio},
    time::Instant,
};

use routewright_tyk::installation::markers::{ANNOTATION, FINALIZER};
use routewright_tyk_double::Double;
use serde_json::{Value, json};

use super::terminal::{Terminal, run_command, run_on_terminal};
use crate::{
    process::Running,
    tyk_objects::{route, route_named},
};

pub(crate) fn condition(type_: &str, status: &str, reason: &str, message: &str) -> Value {
    json!({"type": type_, "status": status, "reason": reason, "message": message,
           "observedGeneration": 1, "lastTransitionTime": "2026-01-01T00:00:00Z"})
}

/// Writes the statuses that an operator would write for the class and the Gateway.
pub(crate) fn accept_platform(terminal: &Terminal) {
    let accepted = json!({"conditions": [condition("Accepted", "True", "Accepted", "")]});
    terminal
        .server
        .set_status("GatewayClass", "", "tyk", accepted.clone());
    terminal.server.set_status("Gateway", "infra", "edge", accepted);
}

/// Adds a route with an entry in its status, a finalizer and one recorded API.
pub(crate) fn add_route(terminal: &Terminal, number: usize, condition: Value) {
    let name = format!("r{number}");
    let mut route = route_named(&name, &format!("{name}.example.com"), &["/"]);
    route["metadata"]["finalizers"] = json!([FINALIZER]);
    route["metadata"]["annotations"] = json!({ANNOTATION: format!("tyk/main@00000000={number:020}")});
    let entry = json!({"parentRef": route["spec"]["parentRefs"][0], "controllerName": "routewright.dev/tyk", "conditions": [condition]});
    terminal.server.create(route);
    terminal
        .server
        .set_status("HTTPRoute", "shop", &name, json!({"parents": [entry]}));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn why_finds_what_no_condition_says() {
    // Given a route, a Tyk whose data plane is on the loopback, and no operator
    let terminal = Terminal::new().await;
    let tyk = Double::gateway()
        .secret("s3cret-credential")
        .org("o1")
        .start()
        .await
        .unwrap();
    let (server, port) = (&terminal.server, tyk.handle().data_address().port());
    server.edit(
        "OperatorContext",
        "tyk",
        "main",
        json!({"spec": {"env": {"url": tyk.handle().url()}}}),
    );
    server.edit(
        "Service",
        "tyk",
        "gateway",
        json!({"spec": {"type": "LoadBalancer", "ports": [{"port": port}]}}),
    );
    server.set_status(
        "Service",
        "tyk",
        "gateway",
        json!({"loadBalancer": {"ingress": [{"ip": "127.0.0.1"}]}}),
    );
    let listener = json!({"name": "web", "protocol": "HTTP", "port": port, "allowedRoutes": {"namespaces": {"from": "All"}}});
    server.edit(
        "Gateway",
        "infra",
        "edge",
        json!({"spec": {"listeners": [listener]}}),
    );
    server.create(route(&["/a"]));
    let why = "why route/r -n shop";
    terminal
        .run(why)
        .await
        .has(1, &["Cause: Operator: NotInstalled", "routewright check --pre"]);
    // Then each state of the installation has its own cause
    terminal.add_deployment(json!([{"name": "ENABLE_TYK", "value": "false"}]));
    terminal
        .run(why)
        .await
        .has(1, &["Cause: Operator: FeatureDisabled", "--set tyk.enabled=true"]);
    server.delete("Deployment", "tyk", "rw");
    terminal.add_deployment(json!([{"name": "ENABLE_TYK", "value": "true"}]));
    terminal.run(&format!("--context x {why}")).await.has(
        1,
        &["  kubectl --context x -n tyk scale deployment/rw --replicas=1"],
    );
    // When an operator runs, then the backend is the cause, and after that the answer of the gateway
    let operator = Running::start_with(
        &terminal.folder,
        &terminal.url,
        &["--enable-tyk"],
        &[("LEADER_ELECT", "false"), ("TYK_CLUSTER_ID", "c")],
    );
    terminal
        .run_until(why, "Cause: Service shop/web: NoEndpoints")
        .await
        .has(1, &["Accepted (1 API)"]);
    terminal.add_endpoint();
    let cause = format!("Cause: GET http://a.example.com:{port}/a at 127.0.0.1: ServerError");
    terminal
        .run_until(why, &cause)
        .await
        .has(1, &["serves 1 of 1 recorded API"]);
    terminal
        .run(&format!("{why} --no-probe"))
        .await
        .has(0, &["! Deployment tyk/rw: ScaledToZero", "No link is broken."]);
    terminal
        .run("check")
        .await
        .has(1, &["accepts the credential", "ScaledToZero"]);
    // When Tyk loses the API, or the credential is wrong, while no operator can notice
    drop(operator);
    let (mark, writes) = (server.mark(), tyk.handle().counts().writes);
    tyk.handle().lose_files();
    tyk.handle().load();
    terminal
        .run(why)
        .await
        .has(1, &["Cause: APIs in Tyk: ApiMissing"]);
    assert_eq!(tyk.handle().counts().writes, writes);
    let calls = server.calls_since(mark);
    assert!(calls.iter().any(|call| call.resource == "secrets"), "{calls:?}");
    server.edit(
        "Secret",
        "tyk",
        "credential",
        json!({"data": {"TYK_AUTH": "d3JvbmctdG9rZW4="}}),
    );
    let check = terminal.run("check").await;
    check.has(1, &["Tyk of OperatorContext tyk/main: Unauthorized", "TYK_AUTH"]);
    assert!(!check.out.contains("wrong-token"), "{}", check.out);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn why_repeats_any_condition_and_says_what_it_cannot_see() {
    let terminal = Terminal::new().await;
    accept_platform(&terminal);
    terminal.add_endpoint();
    add_route(&terminal, 1, condition("Accepted", "True", "Accepted", "1 API"));
    // Given a class with a failed connection and a condition of an unknown type
    let conditions = [
        condition("Accepted", "True", "Accepted", ""),
        condition("Connected", "False", "Unauthorized", "Tyk says \u{1b}[31mno"),
        condition("Shiny", "False", "Dusty", "polish it"),
    ];
    terminal
        .server
        .set_status("GatewayClass", "", "tyk", json!({"conditions": conditions}));
    let why = "why httproutes.gateway.networking.k8s.io/r1 -n shop --no-probe";
    let printed = terminal.run(why).await;
    printed.has(
        1,
        &[
            "Cause: GatewayClass tyk: Unauthorized (Connected=False)",
            "! GatewayClass tyk: Dusty (Shiny=False)",
        ],
    );
    assert!(!printed.out.contains('\u{1b}'));
    terminal
        .run(&format!("{why} --color always"))
        .await
        .has(1, &["\u{1b}[32m✓"]);
    // When the user may not read the Gateway, then the chain ends there and says so
    terminal.server.deny("operator", "get", "gateways");
    terminal.run(why).await.has(
        0,
        &[
            "? Gateway infra/edge: not checked: you may not get gateways in namespace infra",
            "none that you can see",
        ],
    );
    // When the spec is newer than the status, then the status is not trusted
    terminal.server.edit(
        "HTTPRoute",
        "shop",
        "r1",
        json!({"spec": {"hostnames": ["new.example.com"]}}),
    );
    assert_eq!(
        terminal.run(&format!("{why} -o json")).await.json()["cause"]["reason"],
        "StatusOutdated"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn why_follows_a_bucket_through_its_ingress() {
    // Given a bucket of another operator that Routewright exposes by an Ingress of a class that does not exist
    let terminal = Terminal::new().await;
    let server = &terminal.server;
    let metadata = |name| json!({"namespace": "shop", "name": name});
    server.create(json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": metadata("garage"), "spec": {"storage": {}}}));
    let exposure =
        json!({"backendRef": {"name": "web", "port": 80}, "ingress": {"ingressClassName": "nginx"}});
    server.create(json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket", "metadata": metadata("site"),
        "spec": {"clusterRef": {"name": "garage"}, "website": {"enabled": true}, "websiteExposure": exposure}}));
    server.set_status(
        "GarageBucket",
        "shop",
        "site",
        json!({"bucketId": "a".repeat(64), "globalAlias": "site", "phase": "Ready"}),
    );
    let _operator = Running::start(&terminal.folder, &terminal.url, &["--enable-ingress"]);
    // Then each repair reveals the next cause
    let why = "why gb site -n shop --no-probe";
    terminal
        .run_until(why, "Cause: GarageCluster shop/garage: NotRunning")
        .await;
    server.set_status("GarageCluster", "shop", "garage", json!({"phase": "Running"}));
    terminal
        .run_until(why, "Cause: IngressClass nginx: NotFound")
        .await;
    server.edit(
        "GarageBucket",
        "shop",
        "site",
        json!({"spec": {"websiteExposure": {"ingress": {"ingressClassName": "public"}}}}),
    );
    terminal
        .run_until(why, "Cause: Service shop/web: NoEndpoints")
        .await;
    terminal.add_endpoint();
    terminal.add_lease();
    terminal.run(why).await.has(
        0,
        &["✓ IngressClass public", "! Ingress shop/site-website: NoAddress"],
    );
    server.set_status(
        "Ingress",
        "shop",
        "site-website",
        json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.7"}]}}),
    );
    terminal
        .run(why)
        .await
        .has(0, &["class public, address 192.0.2.7", "Every link holds"]);
    // When the bucket is full, then its website still answers, and `why` warns
    let full = json!({"bucketId": "a".repeat(64), "globalAlias": "site", "phase": "Ready", "quotaUsage": {"sizePercent": 100}});
    server.set_status("GarageBucket", "shop", "site", full);
    terminal.run_until(why, "! Quota of shop/site: QuotaFull").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_5000_routes_why_reads_single_objects_and_status_reads_pages() {
    let terminal = Terminal::new().await;
    accept_platform(&terminal);
    terminal.add_endpoint();
    terminal.add_deployment(json!([]));
    for number in 0..5_000 {
        let (status, reason) = if number % 1_000 == 7 {
            ("False", "UnsupportedValue")
        } else {
            ("True", "Accepted")
        };
        add_route(&terminal, number, condition("Accepted", status, reason, ""));
    }
    let mut printed = Vec::new();
    for (line, most, route_lists) in [("why route/r7 -n shop", 10, 0), ("status -o json", 25, 5)] {
        let (mark, start) = (terminal.server.mark(), Instant::now());
        printed.push(terminal.run(line).await);
        let calls = terminal.server.calls_since(mark);
        println!(
            "{line}: {} requests in {:?}, with both sides unoptimised",
            calls.len(),
            start.elapsed()
        );
        assert!(
            calls.len() <= most && calls.iter().all(|call| !call.verb.is_write()),
            "{calls:#?}"
        );
        let lists = calls
            .iter()
            .filter(|call| call.resource == "httproutes" && call.verb.rbac() == "list");
        assert_eq!(lists.count(), route_lists, "{line}");
    }
    printed[0].has(1, &["Cause: HTTPRoute shop/r7: UnsupportedValue"]);
    let objects = printed[1].json()["objects"].as_array().unwrap().clone();
    let routes = objects.iter().filter(|row| row["kind"] == "HTTPRoute");
    let counts: Vec<_> = routes
        .map(|row| (row["reason"].as_str().unwrap(), row["count"].as_u64().unwrap()))
        .collect();
    assert_eq!(counts, [("Accepted", 4_995), ("UnsupportedValue", 5)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_watch_prints_again_after_a_change() {
    let terminal = Terminal::new().await;
    accept_platform(&terminal);
    let mut child = terminal
        .command("status --watch --interval 1")
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap())
        .lines()
        .map_while(Result::ok);
    let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
    std::thread::spawn(move || lines.for_each(|line| drop(sender.send(line))));
    let mut wait_for = async |part: &str| {
        let find = async {
            while !receiver.recv().await?.contains(part) {}
            Some(())
        };
        tokio::time::timeout(crate::process::LIMIT, find)
            .await
            .ok()
            .flatten()
    };
    let first = wait_for("✓ Gateway ").await;
    add_route(
        &terminal,
        1,
        condition("Accepted", "False", "NoMatchingParent", ""),
    );
    let second = wait_for("Next step: routewright why httproute/r1 -n shop").await;
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!((first, second), (Some(()), Some(())));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn graph_connects_class_gateway_route_apis_and_backend() {
    let terminal = Terminal::new().await;
    accept_platform(&terminal);
    add_route(&terminal, 1, condition("Accepted", "True", "Accepted", ""));
    let mut lost = route_named("lost", "b.example.com", &["/"]);
    lost["spec"]["parentRefs"] = json!([{"name": "a\"<b"}]);
    terminal.server.create(lost);
    let mermaid = terminal.run("graph").await;
    let lines: Vec<&str> = mermaid
        .out
        .lines()
        .map(str::trim)
        .filter(|line| !line.starts_with("classDef"))
        .collect();
    assert_eq!(
        lines,
        [
            "flowchart LR",
            "n0[\"GatewayClass<br/>tyk\"]:::ok",
            "n1[\"Gateway<br/>infra/edge\"]:::ok",
            "n2[\"Gateway<br/>shop/a__b<br/>NotFound\"]:::broken",
            "n3[\"HTTPRoute<br/>shop/lost<br/>NoStatus\"]:::warning",
            "n4[\"HTTPRoute<br/>shop/r1\"]:::ok",
            "n5[\"Tyk<br/>shop/r1<br/>1 API\"]:::plain",
            "n6[\"Service<br/>shop/web<br/>NoEndpoints\"]:::warning",
            "n0 --> n1",
            "n1 --> n4",
            "n2 --> n3",
            "n3 --> n6",
            "n4 --> n5",
            "n5 --> n6",
        ]
    );
    terminal
        .run("graph -o dot")
        .await
        .has(0, &["digraph", "n4 [label=\"HTTPRoute\\nshop/r1\"", "n4 -> n5;"]);
    let svg = terminal.run("graph -o svg").await;
    assert_eq!(
        (
            svg.out.matches("rx=\"6\"").count(),
            svg.out.matches("<path").count()
        ),
        (7, 6)
    );
    assert!(!terminal.run("graph -n web").await.out.contains("shop"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_archive_holds_no_planted_secret() {
    // Given a secret in every place that can hold one
    let terminal = Terminal::new().await;
    let server = &terminal.server;
    let applied = json!({"kubectl.kubernetes.io/last-applied-configuration": "{\"auth\":\"PLANTED-applied\"}", "team/token": "PLANTED-annotation"});
    let env =
        json!({"auth": "PLANTED-auth", "url": "http://user:PLANTED-password@tyk:8080/?key=PLANTED-query"});
    server.edit(
        "OperatorContext",
        "tyk",
        "main",
        json!({"metadata": {"annotations": applied}, "spec": {"env": env}}),
    );
    terminal.add_deployment(json!([{"name": "OTEL_EXPORTER_OTLP_HEADERS", "value": "PLANTED-env"}, {"name": "LOG_LEVEL", "value": "kept-level"}]));
    // The edit below outdates the status of the first route.
    for number in [1, 2] {
        let message = "the values \"PLANTED-header\" and PLANTED-auth are refused";
        add_route(
            &terminal,
            number,
            condition("Accepted", "False", "UnsupportedValue", message),
        );
    }
    let rule = json!({
        "matches": [{"headers": [{"name": "x-key", "value": "PLANTED-match"}], "queryParams": [{"name": "k", "value": "PLANTED-parameter"}]}],
        "filters": [{"type": "RequestHeaderModifier", "requestHeaderModifier": {"set": [{"name": "authorization", "value": "PLANTED-header"}]}}],
    });
    server.edit("HTTPRoute", "shop", "r1", json!({"spec": {"rules": [rule]}}));
    server.create(json!({
        "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket", "metadata": {"namespace": "web", "name": "site"},
        "spec": {"clusterRef": {"name": "garage"}, "website": {"enabled": true},
                 "websiteExposure": {"ingress": {"annotations": {"example.org/snippet": "PLANTED-snippet"}}}},
    }));
    // When the archive is written
    let mark = server.mark();
    terminal
        .run("collect -f a.tar.gz")
        .await
        .has(0, &["Wrote a.tar.gz"]);
    let file = std::fs::File::open(terminal.folder.0.join("a.tar.gz")).unwrap();
    let mut files = BTreeMap::new();
    for entry in tar::Archive::new(flate2::read::GzDecoder::new(file))
        .entries()
        .unwrap()
    {
        let (mut entry, mut text) = (entry.unwrap(), String::new());
        entry.read_to_string(&mut text).unwrap();
        files.insert(
            entry
                .path()
                .unwrap()
                .to_str()
                .unwrap()
                .split_once('/')
                .unwrap()
                .1
                .to_owned(),
            text,
        );
    }
    // Then no file holds one, the useful values stay, and no Secret or ConfigMap was read
    for (path, text) in &files {
        assert!(
            !text.contains("PLANTED") && !text.contains("s3cret"),
            "{path}:\n{text}"
        );
    }
    for (path, part) in [
        ("objects/operatorcontexts.yaml", "@tyk:8080"),
        ("objects/httproutes.yaml", "r1.example.com"),
        ("objects/httproutes.yaml", "tyk/main@00000000"),
        ("objects/garagebuckets.yaml", "example.org/snippet"),
        ("operator/tyk/rw/workload.yaml", "kept-level"),
        ("status.yaml", "UnsupportedValue"),
        ("check.txt", "ScaledToZero"),
    ] {
        assert!(
            files.get(path).is_some_and(|text| text.contains(part)),
            "no {part:?} in {path}: {files:#?}"
        );
    }
    assert!(
        server
            .calls_since(mark)
            .iter()
            .all(|call| !["secrets", "configmaps"].contains(&call.resource.as_str()))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn translate_reads_the_cluster_and_lays_files_over_it() {
    let terminal = Terminal::new().await;
    terminal.server.create(route(&["/live"]));
    let mark = terminal.server.mark();
    let live = terminal.run("translate --from-cluster").await;
    assert!(!live.has(0, &["/live"]).out.contains("s3cret"));
    // A file replaces the live route, and a new route loses its claim to the older one
    let mut exact = route(&["/next"]);
    terminal.folder.file("next.json", &exact.to_string());
    assert!(
        !terminal
            .run("translate --from-cluster -f next.json -o table")
            .await
            .has(0, &["/next"])
            .out
            .contains("/live")
    );
    let mut bare = route(&["/bare"]);
    bare["metadata"].as_object_mut().unwrap().remove("namespace");
    terminal.folder.file("bare.json", &bare.to_string());
    let placed = terminal
        .run("translate --from-cluster -n shop -f bare.json -o table")
        .await;
    assert!(!placed.has(0, &["/bare"]).out.contains("/live"));
    terminal.folder.file(
        "rival.json",
        &route_named("a", "a.example.com", &["/live"]).to_string(),
    );
    let rivals = terminal
        .run("translate --from-cluster -f rival.json -o json")
        .await
        .json();
    assert_eq!(
        (&rivals["apis"][0]["route"], &rivals["apis"][1]),
        (&json!("shop/r"), &Value::Null)
    );
    // The extensions are those of the installed operator
    exact["spec"]["rules"][0]["matches"][0]["path"]["type"] = json!("Exact");
    terminal.folder.file("exact.json", &exact.to_string());
    terminal
        .run("translate --from-cluster -f exact.json")
        .await
        .has(1, &["UnsupportedValue"]);
    assert!(terminal.server.writes_since(mark).is_empty());
    terminal.add_deployment(
        json!([{"name": "ENABLE_TYK", "value": "true"}, {"name": "TYK_EXTENSIONS", "value": "all"}]),
    );
    terminal
        .run("translate --from-cluster -f exact.json")
        .await
        .has(0, &["/next"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cleanup_changes_nothing_until_it_is_confirmed() {
    let terminal = Terminal::new().await;
    accept_platform(&terminal);
    (1..=2).for_each(|number| add_route(&terminal, number, condition("Accepted", "True", "Accepted", "")));
    let (mark, cluster) = (terminal.server.mark(), format!("Cluster: x ({})", terminal.url));
    let preview = [
        cluster.as_str(),
        "DELETE 2 APIs from the Tyk of OperatorContext tyk/main, which stops the traffic of 2 HTTPRoutes",
        "remove the finalizer from 2 HTTPRoutes",
        "clear the status of 2 HTTPRoutes, 1 Gateway and 1 GatewayClass",
    ];
    terminal
        .run("cleanup --tyk --garage --dry-run --yes")
        .await
        .has(0, &preview);
    for refusal in ["n", "", "yep"] {
        run_on_terminal(terminal.command("cleanup --tyk --garage"), refusal)
            .await
            .has(1, &preview)
            .has(1, &["Continue? [y/N]"]);
    }
    assert!(terminal.server.writes_since(mark).is_empty());
    let confirmed = run_on_terminal(terminal.command("cleanup --tyk --keep-apis"), "y").await;
    confirmed.has(
        0,
        &["the APIs stay in Tyk", "HTTPRoutes freed of their finalizer: 2"],
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cleanup_obeys_a_piped_answer_and_does_not_wait_for_a_silent_pipe() {
    let terminal = Terminal::new().await;
    accept_platform(&terminal);
    add_route(&terminal, 1, condition("Accepted", "True", "Accepted", ""));
    let cleanup = || terminal.command("cleanup --tyk --keep-apis");
    let mark = terminal.server.mark();
    for refusal in ["n\n", "no", "\n", "yep\n", "n\ny\n"] {
        run_command(cleanup(), refusal)
            .await
            .has(1, &["The cleanup would:"]);
    }
    assert!(terminal.server.writes_since(mark).is_empty());
    run_command(cleanup(), "Yes\r\nmore\n")
        .await
        .has(0, &["HTTPRoutes freed of their finalizer: 1"]);

    add_route(&terminal, 2, condition("Accepted", "True", "Accepted", ""));
    let mut child = cleanup()
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let _open_pipe = child.stdin.take();
    let ended = tokio::task::spawn_blocking(|| child.wait_with_output().unwrap());
    let output = tokio::time::timeout(crate::process::LIMIT, ended)
        .await
        .unwrap()
        .unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("HTTPRoutes freed of their finalizer: 1"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cleanup_does_not_ask_a_script() {
    let terminal = Terminal::new().await;
    accept_platform(&terminal);
    add_route(&terminal, 1, condition("Accepted", "True", "Accepted", ""));
    let mark = terminal.server.mark();
    terminal.run("cleanup --tyk --dry-run").await.has(0, &["Dry run"]);
    assert!(terminal.server.writes_since(mark).is_empty());
    let printed = terminal.run("cleanup --tyk --keep-apis").await;
    printed.has(0, &["HTTPRoutes freed of their finalizer: 1"]);
    assert!(!printed.out.contains("Continue?"), "{}", printed.out);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn under_the_plugin_names_it_speaks_as_kubectl_routewright() {
    use std::os::unix::process::CommandExt;
    let run = async |name: &str, words: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_routewright"));
        command.arg0(format!("/usr/local/bin/{name}")).args(words);
        run_command(command, "").await
    };
    run("kubectl-routewright", &["why", "--help"])
        .await
        .has(0, &["Usage: kubectl routewright why"]);
    run("routewright", &["why", "--help"])
        .await
        .has(0, &["Usage: routewright why"]);
    for (words, answer) in [
        (&["st"][..], "status\n:4\n"),
        (&["why", "httpr"], "httproute/\n:6\n"),
        (&["graph", "-o", ""], "mermaid\ndot\nsvg\n:4\n"),
        (&["cleanup", "--dr"], "--dry-run\n:4\n"),
    ] {
        assert_eq!(run("kubectl_complete-routewright", words).await.out, answer);
    }
    let version = run("routewright", &["version", "-o", "json"]).await.json();
    assert_eq!(version["version"], env!("CARGO_PKG_VERSION"));
    assert!(
        version["apis"]
            .as_array()
            .unwrap()
            .contains(&json!({"kind": "GarageBucket", "apiVersion": "garage.rajsingh.info/v1beta1"}))
    );
}
