//! Gives the PromQL of the alerts and dashboards to promtool, which parses and evaluates it. No cluster.

use routewright_e2e::base::env::repository;
use routewright_e2e::base::sh;
use serde_json::{Value, json};

use crate::chart::signals::{read_panels, render_rules};

/// The target labels of a ServiceMonitor, and those of a scraper that sets only the two that every scraper sets.
const SCRAPERS: [&str; 2] = [
    r#"job="routewright",instance="10.0.0.@:8080",namespace="ns1",service="routewright",pod="routewright-@""#,
    r#"job="kubernetes-pods",instance="10.0.0.@:8080""#,
];

/// An alert, a series that it reads, and the values of that series per minute: healthy, and broken.
#[rustfmt::skip]
const CASES: [(&str, &str, &str, &str); 19] = [
    ("NobodyLeads", "routewright_leader{", "1+0x60", "0+0x60"),
    ("Down", r#"routewright_build_info{installation="ns1/routewright","#, "1+0x60", "1+0x30 stale"),
    ("Panics", r#"controller_runtime_reconcile_panics_total{controller="a","#, "2+0x60", "0+1x60"),
    ("Forbidden", r#"controller_runtime_reconcile_errors_total{controller="a",class="forbidden","#, "2+0x60", "0+1x60"),
    ("Errors", r#"controller_runtime_reconcile_errors_total{controller="a",class="transient","#, "0+1x60", "0+6x60"),
    ("ExposuresFail", r#"routewright_exposures{kind="Ingress",reason="ReconcileFailed","#, "0+0x60", "1+0x60"),
    ("ExposuresNotReady", r#"routewright_exposures{kind="Ingress",reason="NotReady","#, "0+0x60", "1+0x60"),
    ("KeysNotReady", r#"routewright_garage_keys{reason="GrantDenied","#, "0+0x60", "1+0x60"),
    ("KeysReplaced", r#"routewright_garage_key_changes_total{change="KeyReplaced","#, "3+0x60", "0+1x60"),
    ("KeysLeft", "routewright_garage_keys_left_total{", "3+0x60", "0+1x60"),
    ("QueueGrows", r#"workqueue_depth{controller="a","#, "100+0x60", "101+0x60"),
    ("Undecodable", r#"routewright_cache_undecodable{kind="HTTPRoute","#, "0+0x60", "1+0x60"),
    ("Restarts", r#"routewright_controller_restarts_total{controller="a","#, "5+0x60", "0+1x60"),
    ("TykNotConnected", r#"routewright_tyk_classes{condition="Connected",status="False",reason="Unreachable","#, "0+0x60", "1+0x60"),
    ("TykDown", r#"routewright_tyk_connections{mode="ce",state="down","#, "0+0x60", "1+0x60"),
    ("TykReplicaOutOfSync", r#"routewright_tyk_replicas{tyk_namespace="tyk",tyk_pod="a",state="behind","#, "0+0x60", "1+0x60"),
    ("TykTroubled", r#"routewright_tyk_apis{mode="ce",state="troubled","#, "0+0x60", "1+0x60"),
    ("TykDrifts", r#"routewright_tyk_drifts_total{mode="ce",drift="missing","#, "50+0x60", "0+1x60"),
    ("GatewaysNotProgrammed", r#"routewright_tyk_gateways{condition="Programmed",status="False",reason="Pending","#, "0+0x60", "1+0x60"),
];

/// Returns the series of three Pods: a leader in which only the alert `broken` has broken values, its standby, and the
/// Pod of another installation with every fault.
fn list_series(scraper: &str, broken: &str) -> Vec<Value> {
    let build = |series: &str, pod: &str, values: &str| json!({"series": format!("{series}{}}}", scraper.replace('@', pod)), "values": values});
    let mut all = vec![
        build(
            r#"controller_runtime_reconcile_total{controller="a","#,
            "1",
            "0+10x60",
        ),
        build(
            r#"routewright_build_info{installation="ns2/routewright","#,
            "3",
            "1+0x60",
        ),
        build("routewright_leader{", "2", "0+0x60"),
        build("routewright_leader{", "3", "1+0x60"),
    ];
    for (alert, series, good, bad) in CASES {
        let values = if alert == broken { bad } else { good };
        all.push(build(series, "1", values));
        match alert {
            "NobodyLeads" => {}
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
            let query = target["expr"].as_str().unwrap().replace("$__rate_interval", "5m");
            let query = query.replace("$installation", "ns1/routewright");
            rules.push(json!({"record": format!("panel_{}", rules.len()), "expr": query}));
        }
    }
    let mut tests = Vec::new();
    for scraper in SCRAPERS {
        for broken in CASES.map(|case| case.0).into_iter().chain(["none"]) {
            let sample = json!({"labels": format!(r#"{{alertname="Routewright{broken}"}}"#), "value": 1});
            let firing = Vec::from_iter((broken != "none").then_some(sample));
            let query = r#"count(ALERTS{alertstate="firing"}) by (alertname)"#;
            tests.push(json!({
                "name": format!("{broken} under {scraper}"), "interval": "1m", "input_series": list_series(scraper, broken),
                "promql_expr_test": [{"expr": query, "eval_time": "40m", "exp_samples": firing}],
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
