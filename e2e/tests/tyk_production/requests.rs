//! Requests with known answers, and their traces in Tyk's access log, metrics and spans.

use std::collections::BTreeMap;

use futures::{StreamExt as _, stream};
use routewright_e2e::Result;
use routewright_e2e::base::sh::say;
use routewright_e2e::base::wait;
use serde_json::{Value, json};

use super::{apply_route, monitoring::Monitoring, read_tyk_logs};
use crate::chart::release::SOON;
use crate::tyk_access::{Shop, TYK_API, decode};
use crate::tyk_managed::secure;

const REQUESTS: usize = 1_000;
/// The routes of those requests. `shared` has a neighbour's header match on each of its paths.
const SHAPES: [&str; 3] = ["plain", "rewrite", "shared"];
/// A token in the query of every request, which only the backend would read.
const TOKEN: &str = "token-of-the-backend";

/// The number of requests by route and status.
type Counts = BTreeMap<(String, u16), usize>;

/// A request, and the route and status that answer it. The host is the route's name.
#[derive(Clone, Copy, Debug)]
struct Case {
    route: &'static str,
    path: &'static str,
    has_key: bool,
    status: u16,
}

const fn case(route: &'static str, path: &'static str, status: u16) -> Case {
    Case {
        route,
        path,
        has_key: false,
        status,
    }
}

/// The answers that come from a script, a replaced error, a closed rule, Services without Pods, hops, a balancer and a way.
const OTHERS: [Case; 9] = [
    case("others", "/moved", 301),
    case("others", "/post", 404),
    case("others", "/closed", 500),
    case("others", "/empty", 503),
    case("others", "/headless", 503),
    case("others", "/mirrored", 200),
    case("others", "/host", 200),
    case("others", "/balanced", 200),
    case("others", "/conditional", 200),
];

fn list_cases() -> Vec<Case> {
    let of_shape = |route| {
        let limited = Case {
            has_key: true,
            ..case(route, "/key", 429)
        };
        [
            case(route, "/open", 200),
            case(route, "/key", 401),
            limited,
            case(route, "/down", 503),
        ]
    };
    SHAPES.into_iter().flat_map(of_shape).collect()
}

fn build_rule(path: &str, service: &str, filters: &[Value]) -> Value {
    json!({"matches": [{"path": {"value": path}}], "filters": filters, "backendRefs": [{"name": service, "port": 80}]})
}

fn name_filter(name: &str) -> Value {
    json!({"type": "ExtensionRef", "extensionRef": {"group": "routewright.dev", "kind": "AuthenticationFilter", "name": name}})
}

fn list_other_rules() -> Vec<Value> {
    let header = json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": {"set": [{"name": "X-Why", "value": "moved"}]}});
    let redirect =
        json!({"type": "RequestRedirect", "requestRedirect": {"scheme": "https", "statusCode": 301}});
    let mirror =
        json!({"type": "RequestMirror", "requestMirror": {"backendRef": {"name": "twin", "port": 80}}});
    let host = json!({"type": "URLRewrite", "urlRewrite": {"hostname": "inner.test"}});
    let [mut post, mut balanced, mut conditional] =
        ["/post", "/balanced", "/conditional"].map(|path| build_rule(path, "echo", &[]));
    post["matches"][0]["method"] = json!("POST");
    balanced["backendRefs"] = json!([{"name": "echo", "port": 80}, {"name": "twin", "port": 80}]);
    conditional["matches"][0]["queryParams"] = json!([{"name": "token", "value": TOKEN}]);
    vec![
        json!({"matches": [{"path": {"value": "/moved"}}], "filters": [redirect, header]}),
        post,
        build_rule("/closed", "echo", &[name_filter("missing")]),
        build_rule("/empty", "empty", &[]),
        build_rule("/mirrored", "echo", &[mirror]),
        build_rule("/headless", "headless", &[]),
        build_rule("/host", "echo", &[host]),
        balanced,
        conditional,
        build_rule("/conditional", "empty", &[]),
    ]
}

/// Publishes the routes and a listener with a certificate. Returns a key that each shape admits once.
pub(super) async fn publish(shop: &Shop) -> Result<String> {
    let site = &shop.site;
    let listener = json!([{"op": "add", "path": "/spec/listeners/-", "value": secure()}]);
    site.kubectl(&format!("patch gateway public --type=json -p {listener}"))?;
    for (name, app, address) in [
        ("twin", "echo", None),
        ("empty", "none", None),
        ("headless", "none", Some("None")),
    ] {
        let spec = json!({"clusterIP": address, "selector": {"app": app}, "ports": [{"port": 80, "targetPort": 8080}]});
        site.create("v1", "Service", name, spec)?;
    }
    // Linux limits the rate at which a Service without Pods refuses connections, so most 503s come from a closed port.
    let refusing = json!({"selector": {"app": "echo"}, "ports": [{"port": 80, "targetPort": 1}]});
    site.create("v1", "Service", "refusing", refusing)?;
    let filter = json!({"apiKey": {"query": "key"}});
    shop.apply("routewright.dev/v1alpha1", "AuthenticationFilter", "keys", filter)
        .await?;
    let rewrite = json!({"type": "URLRewrite", "urlRewrite": {"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": "/v2"}}});
    let list_rules = |filters: &[Value]| {
        vec![
            build_rule("/open", "echo", filters),
            build_rule("/key", "echo", &[filters, &[name_filter("keys")]].concat()),
            build_rule("/down", "refusing", filters),
        ]
    };
    let mut of_neighbour = list_rules(&[]);
    for rule in &mut of_neighbour {
        rule["matches"][0]["headers"] = json!([{"name": "X-Canary", "value": "1"}]);
    }
    apply_route(shop, "plain", "plain", list_rules(&[])).await?;
    apply_route(shop, "rewrite", "rewrite", list_rules(&[rewrite])).await?;
    apply_route(shop, "shared", "shared", list_rules(&[])).await?;
    apply_route(shop, "neighbour", "shared", of_neighbour).await?;
    apply_route(shop, "others", "others", list_other_rules()).await?;
    let rights = SHAPES.map(|name| json!({"kind": "HTTPRoute", "name": name}));
    let policy = json!({"access_rights_array": rights, "rate": 1, "per": 86_400});
    shop.apply(TYK_API, "SecurityPolicy", "once", policy).await?;
    shop.apply(
        TYK_API,
        "TykSession",
        "once",
        json!({"policies": [{"name": "once"}]}),
    )
    .await?;
    shop.await_ready("TykSession", "once").await?;
    site.cluster.rollout(site.stage.ns(), "deploy/public-tyk").await?;
    Ok(decode(
        &site.stage.there("Secret", "once-tyk-key").await?["data"]["token"],
    ))
}

/// Sends the request of a case, with its number as the last segment of the path.
async fn send(shop: &Shop, case: Case, number: usize, key: &str) -> reqwest::Response {
    let key = if case.has_key {
        format!("&key={key}")
    } else {
        String::new()
    };
    let target = format!("{}/n{number}?token={TOKEN}{key}", case.path);
    shop.build_request(case.route, &target, "").send().await.unwrap()
}

/// Sends the requests for `cases`, numbered after those in `sent`, and checks their answers.
async fn send_all(shop: &Shop, cases: &[Case], key: &str, sent: &mut Vec<Case>) {
    let numbered = stream::iter(cases.iter().copied().zip(sent.len()..));
    let ask = async |(case, number): (Case, usize)| {
        let answer = send(shop, case, number, key).await;
        assert_eq!(answer.status(), case.status, "{case:?}");
        if case.status == 301 {
            let location = format!("https://others.test/moved/n{number}?token={TOKEN}");
            assert_eq!(
                [&answer.headers()["location"], &answer.headers()["x-why"]],
                [&location, "moved"]
            );
        } else if case.path == "/host" {
            assert_eq!(answer.json::<Value>().await.unwrap()["host"], "inner.test");
        }
    };
    numbered.for_each_concurrent(4, ask).await;
    sent.extend(cases);
}

async fn await_metrics(shop: &Shop, monitoring: &Monitoring, sent: &[Case]) -> Result<()> {
    let mut wanted = Counts::new();
    for case in sent {
        *wanted.entry((case.route.to_owned(), case.status)).or_default() += 1;
    }
    let namespace = shop.site.stage.ns();
    let names = format!(
        r#"gateway_namespace="{namespace}",gateway="public",route_namespace="{namespace}",route_kind="HTTPRoute""#
    );
    let read = |(labels, value): (Value, f64)| {
        let [route, code] = ["route", "code"].map(|name| labels[name].as_str().unwrap_or_default());
        ((route.to_owned(), code.parse().unwrap()), value as usize)
    };
    wait::eventually("each request once in the metrics", SOON, || async {
        let by_route = format!("sum(tyk_route_requests_total{{{names}}}) by (route, code)");
        let found: Counts = monitoring.query(&by_route).await?.into_iter().map(read).collect();
        (found == wanted)
            .then_some(())
            .ok_or(format!("{found:?}, not {wanted:?}"))
    })
    .await?;
    for name in [
        "tyk_route_requests_total",
        "tyk_route_request_duration_seconds_count",
    ] {
        let total = monitoring.query(&format!("sum({name})")).await.unwrap();
        assert_eq!(total[0].1 as usize, sent.len(), "{name}");
    }
    say(format!("{} requests in the metrics: {wanted:?}", sent.len()));
    Ok(())
}

/// Returns the value of a field in a line of Tyk's log.
fn read_field<'a>(line: &'a str, name: &str) -> &'a str {
    let value = line
        .split(' ')
        .find_map(|field| field.strip_prefix(name)?.strip_prefix('='));
    value.unwrap_or_default().trim_matches('"')
}

async fn check_log(shop: &Shop, sent: &[Case], key: &str) -> Result<()> {
    let log = read_tyk_logs(shop)?;
    assert!(!log.contains(key) && !log.contains(TOKEN));
    let mut ids = BTreeMap::new();
    for name in SHAPES.into_iter().chain(["others", "neighbour"]) {
        let route = shop.site.stage.there("HTTPRoute", name).await?;
        ids.insert(
            name,
            route["metadata"]["annotations"]["routewright.dev/tyk-apis"].to_string(),
        );
    }
    let lines = log
        .lines()
        .filter(|line| read_field(line, "prefix") == "access-log");
    let (of_hops, lines): (Vec<_>, Vec<_>) =
        lines.partition(|line| read_field(line, "remote_addr").starts_with("127.0.0.1:"));
    let read = |line: &str| {
        let id = read_field(line, "api_id");
        assert_eq!(read_field(line, "api_name"), id);
        let number = read_field(line, "original_path")
            .rsplit_once("/n")
            .and_then(|(_, number)| number.parse().ok());
        let route = ids
            .iter()
            .find(|(_, all)| all.contains(id.trim_start_matches("gwapi-")))
            .map(|(name, _)| *name);
        (number, route, read_field(line, "status").parse().ok())
    };
    let mut found: Vec<_> = lines.into_iter().map(read).collect();
    found.sort_unstable();
    let wanted = sent.iter().enumerate().map(|(number, case)| {
        // The shared API that answers a redirect belongs to no route.
        let route = (case.status != 301).then_some(case.route);
        (Some(number), route, Some(case.status))
    });
    assert_eq!(found.len(), sent.len());
    assert_eq!(
        found
            .into_iter()
            .zip(wanted)
            .find(|(found, wanted)| found != wanted),
        None
    );
    // Tyk logs every answer of a backend, also that to a hop.
    for line in of_hops {
        let path = read_field(line, "original_path");
        assert!(path.starts_with("/rw-") || path.starts_with("/gwapi-"), "{line}");
    }
    Ok(())
}

pub(super) async fn count_each_once(shop: &Shop, monitoring: &Monitoring, key: &str) -> Result<()> {
    let mut sent = Vec::new();
    let admitted = Case {
        has_key: true,
        ..case("plain", "/key", 200)
    };
    send_all(shop, &[admitted], key, &mut sent).await;
    let cases: Vec<Case> = list_cases().into_iter().cycle().take(REQUESTS).collect();
    // A rate needs two different samples.
    for half in cases.chunks(REQUESTS / 2) {
        send_all(shop, &[half, &OTHERS].concat(), key, &mut sent).await;
        await_metrics(shop, monitoring, &sent).await?;
    }
    check_log(shop, &sent, key).await
}

pub(super) async fn trace_without_credentials(shop: &Shop, monitoring: &Monitoring, key: &str) -> Result<()> {
    let mut sent = Vec::new();
    let policy = json!({"spec": {"rate": 1_000}});
    shop.site.stage.merge("SecurityPolicy", "once", policy).await?;
    shop.await_ready("SecurityPolicy", "once").await?;
    let admit = |case: Case| Case {
        status: if case.has_key { 200 } else { case.status },
        ..case
    };
    let cases: Vec<Case> = list_cases().into_iter().map(admit).chain(OTHERS).collect();
    send_all(shop, &cases, key, &mut sent).await;
    let namespace = shop.site.stage.ns();
    let paths = sent
        .iter()
        .enumerate()
        .map(|(number, case)| format!("GET {}/n{number}", case.path));
    let routes = SHAPES.map(|route| format!("route={route}"));
    let others = [
        format!("route_namespace={namespace}"),
        "gateway=public".to_owned(),
        "url.full".to_owned(),
    ];
    let wanted: Vec<String> = paths.chain(routes).chain(others).collect();
    let spans = wait::eventually("a span of each request", SOON, || async {
        let spans = monitoring.read_spans().await?;
        let missing = wanted.iter().find(|text| !spans.contains(*text));
        missing.map_or(Ok(spans), |text| Err(format!("no {text}")))
    })
    .await?;
    for secret in [key, TOKEN, "?token", "?key"] {
        assert_eq!(
            spans.find(secret).map(|at| spans.get(at.saturating_sub(200)..at)),
            None
        );
    }
    Ok(())
}
