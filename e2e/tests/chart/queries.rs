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
const CASES: [(&str, &str, &str, &str); 26] = [
    ("NobodyLeads", "routewright_leader{", "1+0x120", "0+0x120"),
    ("Down", r#"routewright_build_info{installation="ns1/routewright","#, "1+0x120", "1+0x90 stale"),
    ("Panics", r#"controller_runtime_reconcile_panics_total{controller="a","#, "2+0x120", "0+1x120"),
    ("Forbidden", r#"controller_runtime_reconcile_errors_total{controller="a",class="forbidden","#, "2+0x120", "0+1x120"),
    ("Errors", r#"controller_runtime_reconcile_errors_total{controller="a",class="transient","#, "0+1x120", "0+6x120"),
    ("ExposuresFail", r#"routewright_exposures{kind="Ingress",reason="ReconcileFailed","#, "0+0x120", "1+0x120"),
    ("ExposuresNotReady", r#"routewright_exposures{kind="Ingress",reason="NotReady","#, "0+0x120", "1+0x120"),
    ("GarageUnreachable", r#"routewright_garage_clusters{reason="AdminAPIUnreachable","#, "0+0x120", "1+0x120"),
    ("BucketsLost", r#"routewright_garage_buckets{reason="BucketLost","#, "0+0x120", "1+0x120"),
    ("BucketsNotReady", r#"routewright_garage_buckets{reason="GarageUnavailable","#, "0+0x120", "1+0x120"),
    ("QuotasFull", r#"routewright_garage_quotas{state="QuotaFull","#, "0+0x120", "1+0x120"),
    ("KeysNotReady", r#"routewright_garage_keys{reason="GrantDenied","#, "0+0x120", "1+0x120"),
    ("KeysReplaced", r#"routewright_garage_key_changes_total{change="KeyReplaced","#, "3+0x120", "0+1x120"),
    ("KeysLeft", "routewright_garage_keys_left_total{", "3+0x120", "0+1x120"),
    ("QueueGrows", r#"workqueue_depth{controller="a","#, "100+0x120", "101+0x120"),
    ("Undecodable", r#"routewright_cache_undecodable{kind="HTTPRoute","#, "0+0x120", "1+0x120"),
    ("Restarts", r#"routewright_controller_restarts_total{controller="a","#, "5+0x120", "0+1x120"),
    ("TykNotConnected", r#"routewright_tyk_classes{condition="Connected",status="False",reason="Unreachable","#, "0+0x120", "1+0x120"),
    ("TykDown", r#"routewright_tyk_connections{mode="ce",state="down","#, "0+0x120", "1+0x120"),
    ("TykReplicaOutOfSync", r#"routewright_tyk_replicas{tyk_namespace="tyk",tyk_pod="a",state="behind","#, "0+0x120", "1+0x120"),
    ("TykTroubled", r#"routewright_tyk_apis{mode="ce",state="troubled","#, "0+0x120", "1+0x120"),
    ("TykDrifts", r#"routewright_tyk_drifts_total{mode="ce",drift="missing","#, "50+0x120", "0+1x120"),
    ("GatewaysNotProgrammed", r#"routewright_tyk_gateways{condition="Programmed",status="False",reason="Pending","#, "0+0x120", "1+0x120"),
    ("CertificateEnds", r#"routewright_tyk_certificate_expiry_timestamp_seconds{gateway="a",secret="tyk/a","#, "700000+0x120", "600000+0x120"),
    ("GatewayMemoryLow", r#"routewright_tyk_memory_estimate_ratio{gateway="a",costliest_namespace="shop","#, "0.7+0x120", "0.8+0x120"),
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
    let promtool = sh::run(sh::command(repository().join(".ci/promtool"), [""; 0])).unwrap();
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
    let folder = std::env::temp_dir().join(format!("routewright-promql-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let results = [
        (
            "check",
            json!({"groups": [{"name": "routewright", "rules": rules}]}),
        ),
        (
            "test",
            json!({"rule_files": ["check.yaml"], "evaluation_interval": "5m", "tests": tests}),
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
