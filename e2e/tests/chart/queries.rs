//! Gives the PromQL of the alerts and dashboards to promtool, which parses and evaluates it. No cluster.

use routewright_e2e::base::env::repository;
use routewright_e2e::base::sh;
use serde_json::{Value, json};

use crate::chart::signals::{fill_query, read_panels, render_rules};

/// The target labels of a ServiceMonitor, and those of a scraper that sets only the two that every scraper sets.
const SCRAPERS: [&str; 2] = [
    r#"job="routewright",instance="10.0.0.@:8080",namespace="ns1",service="routewright",pod="routewright-@""#,
    r#"job="kubernetes-pods",instance="10.0.0.@:8080""#,
];

/// An alert, a series that it reads, and the values of that series per minute: healthy, and broken.
#[rustfmt::skip]
const CASES: [(&str, &str, &str, &str); 36] = [
    ("NobodyLeads", "routewright_leader{", "1+0x120", "0+0x120"),
    ("Down", r#"routewright_build_info{installation="ns1/routewright","#, "1+0x120", "1+0x90 stale"),
    ("Panics", r#"controller_runtime_reconcile_panics_total{controller="a","#, "2+0x120", "0+1x120"),
    ("Forbidden", r#"controller_runtime_reconcile_errors_total{controller="a",class="forbidden","#, "2+0x120", "0+1x120"),
    ("WatchFails", r#"routewright_watch_errors_total{kind="Secret/v1","#, "5+0x120", "0+1x120"),
    ("Errors", r#"controller_runtime_reconcile_errors_total{controller="a",class="transient","#, "0+1x120", "0+6x120"),
    ("ExposuresFail", r#"routewright_exposures{kind="Ingress",reason="ReconcileFailed","#, "0+0x120", "1+0x120"),
    ("ExposuresNotReady", r#"routewright_exposures{kind="Ingress",reason="NotReady","#, "0+0x120", "1+0x120"),
    ("GarageUnreachable", r#"routewright_garage_cluster_unreachable{garage_cluster="a","#, "1+0x60 stale", "1+0x120"),
    ("GarageUnusable", r#"routewright_garage_clusters{reason="Unauthorized","#, "0+0x120", "1+0x120"),
    ("BucketsLost", r#"routewright_garage_buckets{reason="BucketLost","#, "0+0x120", "1+0x120"),
    ("BucketsNotReady", r#"routewright_garage_buckets{reason="GarageUnavailable","#, "0+0x120", "1+0x120"),
    ("QuotasFull", r#"routewright_garage_quotas{state="QuotaFull","#, "0+0x120", "1+0x120"),
    ("KeysNotReady", r#"routewright_garage_keys{reason="GrantDenied","#, "0+0x120", "1+0x120"),
    ("KeysReplaced", r#"routewright_garage_key_changes_total{change="KeyReplaced","#, "3+0x120", "0+1x120"),
    ("KeysLeft", "routewright_garage_keys_left_total{", "3+0x120", "0+1x120"),
    ("QueueGrows", r#"workqueue_depth{controller="a","#, "100+0x120", "101+0x120"),
    ("Undecodable", r#"routewright_cache_undecodable{kind="HTTPRoute","#, "0+0x120", "1+0x120"),
    ("Restarts", r#"routewright_controller_restarts_total{controller="a","#, "5+0x120", "0+1x120"),
    ("GatewayDown", r#"routewright_tyk_data_plane_up{gateway="a",program="tyk","#, "1+0x120", "0+0x120"),
    ("GatewayRedisDown", r#"routewright_tyk_data_plane_up{gateway="a",program="redis","#, "1+0x120", "0+0x120"),
    ("GatewayUnreachable", r#"routewright_tyk_gateway_reachable{gateway="a",program="tyk","#, "1+0x120", "0+0x120"),
    ("GatewayRedisUnreachable", r#"routewright_tyk_gateway_reachable{gateway="a",program="redis","#, "1+0x120", "0+0x120"),
    ("TykNotConnected", r#"routewright_tyk_classes{condition="Connected",status="False",reason="Unreachable","#, "0+0x120", "1+0x120"),
    ("TykDown", r#"routewright_tyk_connections{mode="ce",state="down","#, "0+0x120", "1+0x120"),
    ("TykReplicaOutOfSync", r#"routewright_tyk_replicas{tyk_namespace="tyk",tyk_pod="a",state="behind","#, "0+0x120", "1+0x120"),
    ("TykTroubled", r#"routewright_tyk_apis{mode="ce",state="troubled","#, "0+0x120", "1+0x120"),
    ("TykDrifts", r#"routewright_tyk_drifts_total{mode="ce",drift="missing","#, "50+0x120", "0+1x120"),
    ("GatewaysNotProgrammed", r#"routewright_tyk_gateways{condition="Programmed",status="False",reason="Pending","#, "0+0x120", "1+0x120"),
    ("CertificateEnds", r#"routewright_tyk_certificate_expiry_timestamp_seconds{gateway="a",secret="tyk/a","#, "700000+0x120", "600000+0x120"),
    ("CertificateExpired", r#"routewright_tyk_certificate_expiry_timestamp_seconds{gateway="a",secret="tyk/b","#, "700000+0x120", "700000+0x90 5000+0x30"),
    ("CertificateLost", r#"routewright_tyk_certificate_faults{listener="a",state="lost","#, "1+0x60 stale", "1+0x120"),
    ("CertificateUnusable", r#"routewright_tyk_certificate_faults{listener="b",state="invalid","#, "1+0x60 stale", "1+0x120"),
    ("GatewayMemoryLow", r#"routewright_tyk_memory_estimate_ratio{gateway="a",costliest_namespace="shop","#, "0.7+0x120", "0.8+0x120"),
    ("RoutesUnprotected", r#"routewright_tyk_routes{condition="routewright.dev/LimitFilter",status="False",reason="SourceHidden","#, "0+0x117 1+0x2", "1+0x120"),
    ("RouteErrors", r#"tyk_route_requests_total{route="a",code="503","#, "0+5x120", "0+6x120"),
];

/// The alerts on counters that must fire for a single event, also if the series first appears with it.
const SINGLE_EVENTS: [&str; 4] = ["Panics", "Forbidden", "KeysReplaced", "KeysLeft"];

/// Returns the series of three Pods: a leader in which only the alert `broken` has broken values, its standby, and the
/// Pod of another installation with every fault.
fn list_series(scraper: &str, broken: &str, is_new: bool) -> Vec<Value> {
    let build = |series: &str, pod: &str, values: &str| json!({"series": format!("{series}{}}}", scraper.replace('@', pod)), "values": values});
    let mut all = vec![
        build(
            r#"controller_runtime_reconcile_total{controller="a","#,
            "1",
            "0+10x120",
        ),
        build(
            r#"routewright_build_info{installation="ns2/routewright","#,
            "3",
            "1+0x120",
        ),
        build(
            r#"tyk_route_requests_total{route="a",code="200","#,
            "1",
            "0+100x120",
        ),
        build("routewright_leader{", "2", "0+0x120"),
        build("routewright_leader{", "3", "1+0x120"),
    ];
    for (alert, series, good, bad) in CASES {
        let bad = if is_new && alert == broken {
            "_x92 1+0x20"
        } else {
            bad
        };
        let values = if alert == broken { bad } else { good };
        all.push(build(series, "1", values));
        match alert {
            // The series of requests come from Tyk, and belong to no installation.
            "NobodyLeads" | "RouteErrors" => {}
            "Down" => all.push(build(series, "2", values)),
            _ => all.push(build(series, "3", bad)),
        }
    }
    all
}

#[test]
#[ignore = "needs Helm"]
fn each_alert_fires_for_its_own_fault_and_each_panel_evaluates() {
    let mut rules = render_rules(&[]);
    let alerts: Vec<&str> = rules.iter().map(|rule| rule["alert"].as_str().unwrap()).collect();
    assert_eq!(alerts, CASES.map(|case| format!("Routewright{}", case.0)));
    for panel in read_panels() {
        for target in panel["targets"].as_array().unwrap() {
            rules.push(json!({"record": format!("panel_{}", rules.len()), "expr": fill_query(target)}));
        }
    }
    let mut tests = Vec::new();
    for scraper in SCRAPERS {
        let old = CASES
            .map(|case| case.0)
            .into_iter()
            .chain(["none"])
            .map(|alert| (alert, false));
        for (broken, is_new) in old.chain(SINGLE_EVENTS.map(|alert| (alert, true))) {
            let sample = json!({"labels": format!(r#"{{alertname="Routewright{broken}"}}"#), "value": 1});
            let firing = Vec::from_iter((broken != "none").then_some(sample));
            let query = r#"count(ALERTS{alertstate="firing"}) by (alertname)"#;
            tests.push(json!({
                "name": format!("{broken} under {scraper}"), "interval": "1m", "input_series": list_series(scraper, broken, is_new),
                "promql_expr_test": [{"expr": query, "eval_time": "100m", "exp_samples": firing}],
            }));
        }
    }
    run_promtool("faults", &rules, "5m", &tests);
}

#[test]
#[ignore = "needs Helm"]
fn a_healthy_cluster_hides_no_fault_of_another() {
    // Pods of two clusters can have the same address.
    let [faulty, healthy] = ["a", "b"].map(|name| format!(r#"cluster="{name}",{}"#, SCRAPERS[1]));
    for (sets, is_down) in [
        (&[][..], false),
        (&[r#"prometheusRule.selector=cluster="a""#], true),
    ] {
        let cases = CASES.iter().filter(|case| (case.0 == "Down") == is_down);
        let tests = cases.map(|(alert, ..)| {
            let series = [
                list_series(&faulty, alert, false),
                list_series(&healthy, "none", false),
            ]
            .concat();
            let labels = format!(r#"{{alertname="Routewright{alert}",cluster="a",namespace="ns1"}}"#);
            json!({"name": alert, "interval": "1m", "input_series": series, "promql_expr_test": [{
                "expr": r#"count(ALERTS{alertstate="firing"}) by (alertname, cluster, namespace)"#,
                "eval_time": "100m", "exp_samples": [{"labels": labels, "value": 1}],
            }]})
        });
        run_promtool("clusters", &render_rules(sets), "5m", &Vec::from_iter(tests));
    }
}

/// Checks rules, and runs promtool's unit tests on them. `name` keeps the files of concurrent tests apart.
fn run_promtool(name: &str, rules: &[Value], interval: &str, tests: &[Value]) {
    let promtool = sh::run(sh::command(repository().join(".ci/promtool"), [""; 0])).unwrap();
    let folder = std::env::temp_dir().join(format!("routewright-promql-{name}-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let results = [
        (
            "check",
            json!({"groups": [{"name": "routewright", "rules": rules}]}),
        ),
        (
            "test",
            json!({"rule_files": ["check.yaml"], "evaluation_interval": interval, "tests": tests}),
        ),
    ]
    .map(|(verb, content)| {
        let file = folder.join(format!("{verb}.yaml"));
        std::fs::write(&file, content.to_string()).unwrap();
        sh::run(sh::command(
            promtool.trim(),
            [verb, "rules", file.to_str().unwrap()],
        ))
    });
    std::fs::remove_dir_all(folder).unwrap();
    for result in results {
        result.unwrap_or_else(|error| panic!("{error}"));
    }
}

/// Builds the input of one operator, from series without their target labels and closing brace.
fn build_scrapes(series: &[(&str, &str)]) -> Vec<Value> {
    let release = [(
        r#"routewright_build_info{installation="ns1/routewright""#,
        "1+0x60",
    )];
    let all = series.iter().chain(&release);
    all.map(|(name, values)| json!({"series": format!(r#"{name},job="a",instance="a"}}"#), "values": values}))
        .collect()
}

const TYK_UP: &str = r#"routewright_tyk_data_plane_up{gateway_namespace="shop",gateway="edge",program="tyk""#;
const REDIS_UP: &str =
    r#"routewright_tyk_data_plane_up{gateway_namespace="shop",gateway="edge",program="redis""#;

/// Outages that begin right after the scrape at five minutes: the alert, a series, its values, further labels and the summary.
#[rustfmt::skip]
const OUTAGES: [(&str, &str, &str, &str, &str); 6] = [
    ("GatewayUnreachable", r#"routewright_tyk_gateway_reachable{gateway_namespace="shop",gateway="edge",program="tyk""#,
        "1+0x10 0+0x9 1+0x9", "{}", "The Tyk of the Gateway shop/edge does not answer"),
    ("GatewayRedisUnreachable", r#"routewright_tyk_gateway_reachable{gateway_namespace="shop",gateway="edge",program="redis""#,
        "1+0x10 0+0x9 1+0x9", "{}", "The Tyk of the Gateway shop/edge cannot reach its Redis"),
    ("GatewayDown", TYK_UP, "1+0x10 0+0x9 1+0x9", "{}", "The Gateway shop/edge has no ready Pod of Tyk"),
    ("GatewayRedisDown", REDIS_UP, "1+0x10 0+0x9 1+0x9", "{}", "The Gateway shop/edge has no ready Pod of Redis"),
    ("CertificateExpired", r#"routewright_tyk_certificate_expiry_timestamp_seconds{gateway_namespace="shop",gateway="edge",secret="shop/tls""#,
        "301+0x20 900000+0x9", r#"{"secret": "shop/tls"}"#, "The certificate in shop/tls of the Gateway shop/edge has expired"),
    ("CertificateLost", r#"routewright_tyk_certificate_faults{gateway_namespace="shop",gateway="edge",listener="https",state="lost""#,
        "_x11 1+0x9 stale", r#"{"listener": "https"}"#, "The listener https of the Gateway shop/edge has lost its certificate"),
];

#[test]
#[ignore = "needs Helm"]
fn an_outage_is_critical_within_two_minutes_names_its_gateway_and_ends() {
    let rules = render_rules(&[]);
    let neighbour = TYK_UP.replace("edge", "inner");
    let tests = OUTAGES.map(|(alert, series, values, further, summary)| {
        let name = format!("Routewright{alert}");
        let mut annotations = rules.iter().find(|rule| rule["alert"] == name).unwrap()["annotations"].clone();
        annotations["summary"] = json!(summary);
        let mut labels = json!({"severity": "critical", "namespace": "ns1", "installation": "ns1/routewright",
            "gateway_namespace": "shop", "gateway": "edge"});
        labels.as_object_mut().unwrap().append(&mut serde_json::from_str(further).unwrap());
        let input = build_scrapes(&[(series, values), (&neighbour, "1+0x60")]);
        // A real evaluation can lag 30 seconds behind its scrape.
        json!({"interval": "30s", "input_series": input, "alert_rule_test": [
            {"alertname": name, "eval_time": "5m", "exp_alerts": []},
            {"alertname": name, "eval_time": "6m30s", "exp_alerts": [{"exp_labels": labels, "exp_annotations": annotations}]},
            {"alertname": name, "eval_time": "11m", "exp_alerts": []},
        ]})
    });
    run_promtool("outages", &rules, "30s", &tests);
}

#[test]
#[ignore = "needs Helm"]
fn a_first_start_a_rollout_and_a_restart_of_the_api_server_fire_nothing() {
    let input = build_scrapes(&[
        (TYK_UP, "_x16 1+0x44"),
        (REDIS_UP, "_x4 1+0x26 0 0 1+0x28"),
        (
            r#"routewright_tyk_replicas{tyk_pod="new",state="behind""#,
            "_x30 1+0x4 stale",
        ),
        (
            r#"routewright_tyk_certificate_faults{listener="https",state="awaited""#,
            "1+0x20 stale",
        ),
        (
            r#"routewright_watch_errors_total{kind="Secret/v1""#,
            "0+0x10 1+2x6 13+0x44",
        ),
    ]);
    let test = json!({"interval": "30s", "input_series": input, "promql_expr_test": [
        {"expr": r#"count_over_time(ALERTS{alertstate="firing"}[30m])"#, "eval_time": "30m", "exp_samples": []},
    ]});
    run_promtool("healthy", &render_rules(&[]), "30s", &[test]);
}

#[test]
#[ignore = "needs Helm"]
fn an_expression_of_the_user_keeps_its_own_namespaces() {
    let rules = render_rules(&["prometheusRule.alerts.RoutewrightPanics.expr=own"]);
    let input = build_scrapes(&[(r#"own{namespace="shop""#, "1"), (r#"own{other="a""#, "1")]);
    let test = json!({"interval": "1m", "input_series": input, "promql_expr_test": [{
        "expr": "count(ALERTS) by (namespace)", "eval_time": "1m",
        "exp_samples": [{"labels": r#"{namespace="shop"}"#, "value": 1}, {"labels": r#"{namespace="ns1"}"#, "value": 1}],
    }]});
    run_promtool("own", &rules, "1m", &[test]);
}

#[test]
#[ignore = "needs promtool"]
fn a_panel_shows_the_fault_and_not_its_healthy_neighbours() {
    let connected = (r#"routewright_tyk_connections{state="up""#, "1");
    let served = (r#"routewright_api_served{kind="a""#, "1");
    let running = (
        r#"routewright_controller_state{controller="a",state="Running""#,
        "1",
    );
    let stopped = (
        r#"routewright_controller_state{controller="b",state="Running""#,
        "0",
    );
    let disabled = (
        r#"routewright_controller_state{controller="b",state="Disabled""#,
        "1",
    );
    let written = (
        r#"routewright_child_apply_total{kind="Ingress.networking.k8s.io/v1",result="created""#,
        "3 3",
    );
    #[rustfmt::skip]
    let cases = [
        ("Connection to Tyk", vec![connected], "{}", 0),
        ("Connection to Tyk", vec![connected, (TYK_UP, "0")], "{}", 1),
        ("Connection to Tyk", vec![connected, (r#"routewright_tyk_connections{state="down""#, "1")], "{}", 1),
        ("Kinds", vec![served], r#"{kind="All"}"#, 1),
        ("Kinds", vec![served, (r#"routewright_api_served{kind="b""#, "0")], r#"{kind="b"}"#, 0),
        ("Controllers", vec![running, stopped, disabled], r#"{controller="All"}"#, 1),
        ("Controllers", vec![running, stopped], r#"{controller="b"}"#, 0),
        ("Ingresses and HTTPRoutes written", vec![written], r#"{kind="Ingress.networking.k8s.io/v1",result="created"}"#, 0),
    ];
    let panels = read_panels();
    let tests = cases.map(|(title, series, labels, value)| {
        let panel = panels.iter().find(|panel| panel["title"] == title).unwrap();
        json!({"name": title, "interval": "1m", "input_series": build_scrapes(&series), "promql_expr_test": [
            {"expr": fill_query(&panel["targets"][0]), "eval_time": "1m", "exp_samples": [{"labels": labels, "value": value}]},
        ]})
    });
    run_promtool("panels", &[], "1m", &tests);
}
