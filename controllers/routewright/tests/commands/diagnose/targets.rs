//! The commands start from what a user has: a URL, a host, a name from `status`, a slip, or a habit from kubectl.

use serde_json::{Value, json};

use super::{
    commands::{accept_platform, add_route, condition},
    terminal::Terminal,
};
use crate::{process::Running, tyk_objects::route_named};

fn add_rules(terminal: &Terminal, name: &str, host: &str, matches: &[Value]) {
    let mut route = route_named(name, host, &["/"]);
    let backends = route["spec"]["rules"][0]["backendRefs"].clone();
    let to_rule = |one: &Value| json!({"matches": [one], "backendRefs": backends});
    route["spec"]["rules"] = matches.iter().map(to_rule).collect();
    terminal.server.create(route);
}

fn prefix(path: &str) -> Value {
    json!({"path": {"type": "PathPrefix", "value": path}})
}

/// Each case has a target of `why`, the exit code, and parts of the output.
async fn check_diagnoses(terminal: &Terminal, cases: &[(&str, i32, &[&str])]) {
    for (target, code, parts) in cases {
        terminal
            .run(&format!("why {target} --no-probe"))
            .await
            .has(*code, parts);
    }
}

/// Starts an operator before three routes that share a host.
async fn start_shop(extensions: &str) -> (Terminal, Running, routewright_tyk_double::Running) {
    let terminal = Terminal::new().await;
    let tyk = routewright_tyk_double::Double::gateway()
        .secret("s3cret-credential")
        .org("o1");
    let tyk = tyk.start().await.unwrap();
    let url = json!({"spec": {"env": {"url": tyk.handle().url()}}});
    terminal.server.edit("OperatorContext", "tyk", "main", url);
    terminal.add_endpoint();
    let canary =
        json!({"path": {"value": "/orders/new"}, "queryParams": [{"name": "beta", "value": "s3cret"}]});
    add_rules(
        &terminal,
        "site",
        "shop.example.com",
        &[prefix("/"), prefix("/c")],
    );
    add_rules(
        &terminal,
        "orders",
        "shop.example.com",
        &[prefix("/orders"), canary],
    );
    add_rules(&terminal, "wide", "*.example.com", &[prefix("/orders/old")]);
    let variables = [
        ("LEADER_ELECT", "false"),
        ("TYK_CLUSTER_ID", "c"),
        ("TYK_EXTENSIONS", extensions),
    ];
    let operator = Running::start_with(&terminal.folder, &terminal.url, &["--enable-tyk"], &variables);
    for name in ["site", "orders", "wide"] {
        terminal
            .run_until(
                &format!("why shop/{name} --no-probe"),
                &format!("✓ HTTPRoute shop/{name}: Accepted"),
            )
            .await;
    }
    (terminal, operator, tyk)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_url_names_the_rule_that_wins_and_those_that_lose() {
    let (terminal, _operator, _tyk) = start_shop("all").await;
    #[rustfmt::skip]
    let cases: [(&str, i32, &[&str]); 7] = [
        ("http://shop.example.com/orders/new?beta=no", 0, &[
            "✓ Rule 0 of HTTPRoute shop/orders (PathPrefix /orders): wins GET http://shop.example.com/orders/new?beta=no",
            "Rule 1 of HTTPRoute shop/orders (PathPrefix /orders/new): loses: it needs a value of the parameter beta",
            "Rule 0 of HTTPRoute shop/site (PathPrefix /): loses: the winner has a longer path",
            "✓ Service shop/web",
        ]),
        ("shop.example.com/orders/new?beta=s3cret", 0, &["Rule 1 of HTTPRoute shop/orders (PathPrefix /orders/new): wins"]),
        ("shop.example.com/orders/old", 0, &[
            "(PathPrefix /orders): wins", "shop/wide (PathPrefix /orders/old): loses: the winner has a more specific hostname",
        ]),
        ("shop.example.com/config.json", 0, &["shop/site (PathPrefix /): wins"]),
        ("other.example.com", 0, &["matches no rule", "✓ HTTPRoute shop/wide"]),
        ("http://other.example.com/x", 1, &["Cause: GET http://other.example.com/x: NoMatchingRule", "is for other paths"]),
        ("https://shop.example.com/", 1, &["Cause: GET https://shop.example.com/: NoListener"]),
    ];
    check_diagnoses(&terminal, &cases).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_extensions_a_url_follows_the_order_of_tyk() {
    let (terminal, _operator, _tyk) = start_shop("").await;
    #[rustfmt::skip]
    let cases: [(&str, i32, &[&str]); 3] = [
        ("shop.example.com/orders/old", 0, &["shop/wide (PathPrefix /orders/old): wins"]),
        ("shop.example.com/config.json", 1, &[
            "Intercepted", "Tyk gives the request to Rule 1 of HTTPRoute shop/site (PathPrefix /c)", "extension precedence",
        ]),
        ("shop.example.com/orders/new?beta=s3cret", 1, &[
            "! Rule 1 of HTTPRoute shop/orders (PathPrefix /orders/new): RuleNotServed", "it would win, but the rule is dropped",
        ]),
    ];
    check_diagnoses(&terminal, &cases).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_near_miss_gets_a_suggestion() {
    let terminal = Terminal::new().await;
    accept_platform(&terminal);
    terminal.add_endpoint();
    add_route(&terminal, 1, condition("Accepted", "True", "Accepted", "1 API"));
    for target in ["shop/r1", "route/shop/r1", "route shop/r1", "r1.example.com"] {
        terminal
            .run(&format!("why {target} --no-probe"))
            .await
            .has(0, &["✓ HTTPRoute shop/r1"]);
    }
    terminal.server.create(
        json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket",
        "metadata": {"namespace": "shop", "name": "r1"}, "spec": {"clusterRef": {"name": "garage"}}}),
    );
    for (line, code, part) in [
        ("why route/r1", 4, "did you mean httproute/shop/r1?"),
        ("why route/r2 -n shop", 4, "did you mean httproute/shop/r1?"),
        (
            "why shop/r2",
            4,
            "did you mean garagebucket/shop/r1 or httproute/shop/r1?",
        ),
        (
            "why shop/r1",
            2,
            "choose garagebucket/shop/r1 or httproute/shop/r1",
        ),
        ("why rout/r1", 2, "did you mean route?"),
        ("why https://r1.exmaple.com/", 4, "did you mean r1.example.com?"),
        ("why r1.example.com -n web", 4, "in namespace web of"),
        ("stats", 2, "'stats'; a similar subcommand exists"),
        ("translate", 2, "--from-cluster"),
    ] {
        let printed = terminal.run(line).await;
        assert!(
            printed.code == code && printed.error.contains(part),
            "{line}: {printed:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_without_a_deployment_is_known_by_its_lease() {
    let terminal = Terminal::new().await;
    terminal
        .server
        .create(json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {"namespace": "tyk", "name": "routewright-leader"}, "spec": {}}));
    let now = jiff::Timestamp::now();
    for (holder, renewed, finding) in [
        ("laptop-1", now, "! Operator: NoDeployment"),
        (
            "laptop-1",
            now - jiff::SignedDuration::from_mins(5),
            "✗ Operator: NotRunning",
        ),
        ("", now, "✗ Operator: NotRunning"),
    ] {
        let spec = json!({"spec": {"holderIdentity": holder, "renewTime": format!("{renewed:.6}")}});
        terminal.server.edit("Lease", "tyk", "routewright-leader", spec);
        terminal.run("status").await.has(0, &[finding]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn habits_from_kubectl_work_or_are_explained() {
    let terminal = Terminal::new().await;
    terminal.run("status -A").await.has(0, &["in all namespaces"]);
    terminal
        .run("status -n nope")
        .await
        .has(0, &["! Namespace nope: NotFound"]);
    let graph = terminal.run("graph -n nope").await;
    assert!(
        graph
            .error
            .contains("Namespace nope: the namespace does not exist"),
        "{graph:?}"
    );
    terminal
        .run("cleanup --dry-run")
        .await
        .has(0, &["There is nothing to clean up."]);
    add_route(&terminal, 1, condition("Accepted", "True", "Accepted", "1 API"));
    for flag in ["--namespace", "--operator-namespace"] {
        let parts = ["not limited to that namespace", "DELETE 1 API"];
        terminal
            .run(&format!("cleanup --dry-run {flag} staging"))
            .await
            .has(0, &parts);
    }
    terminal.run("version").await.has(0, &["GarageKey v1beta1"]);
}
