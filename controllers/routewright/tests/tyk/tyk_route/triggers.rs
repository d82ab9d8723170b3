//! Which change wakes which route, and what a change costs, with all controllers of Tyk side by side.

use std::time::Duration;

use fake_apiserver::{Call, Fault, Matcher, Times, Verb};
use reconcile_kit::run::leadership::Leadership;
use routewright_tyk::client::TykErrorClass;
use serde_json::{Value, json};

use super::bench::*;
use crate::support::{self, eventually};

/// Lines about routes.
fn of_routes(lines: Vec<String>) -> Vec<String> {
    lines
        .into_iter()
        .filter(|line| line.contains("httproutes"))
        .collect()
}

#[tokio::test(start_paused = true)]
async fn a_route_lives_through_all_controllers_with_one_status_write_per_change() {
    let mut bench = Bench::with([]).await;
    bench.server.create(route(&["/a"]));
    let lines = of_routes(bench.quiet().await);
    let (metadata, status) = (
        "PATCH(merge) httproutes shop/r -> 200",
        "PATCH(merge) httproutes/status shop/r -> 200",
    );
    assert_eq!(lines, [metadata, status]);
    assert_eq!(
        (bench.accepted(), bench.attached()),
        ("True/Accepted: 1 API".into(), 1)
    );
    // when it changes
    bench.server.edit("HTTPRoute", "shop", "r", paths(&["/a", "/b"]));
    assert_eq!(of_routes(bench.quiet().await), [metadata, status]);
    assert_eq!(bench.tyk.ids(URL), ids(&["/a", "/b"]));
    // when the Gateway lets it in no more, and again
    let listener = |from: &str| {
        json!({"spec": {"listeners": [{"name": "web", "protocol": "HTTP", "port": 80,
                                       "allowedRoutes": {"namespaces": {"from": from}}}]}})
    };
    bench.server.edit("Gateway", "infra", "edge", listener("Same"));
    bench.quiet().await;
    assert_eq!((bench.tyk.ids(URL), bench.attached()), (vec![], 0));
    bench.server.edit("Gateway", "infra", "edge", listener("All"));
    bench.quiet().await;
    assert_eq!((bench.tyk.ids(URL), bench.attached()), (ids(&["/a", "/b"]), 1));
    // when it is deleted
    bench.server.delete("HTTPRoute", "shop", "r");
    assert_eq!(of_routes(bench.quiet().await), [metadata]);
    assert_eq!((bench.tyk.ids(URL), bench.attached()), (vec![], 0));
}

#[tokio::test(start_paused = true)]
async fn a_restart_writes_nothing_and_an_hour_asks_the_cluster_for_nothing() {
    let routes = (0..20).map(|n| route_named(&format!("n{n}"), &format!("n{n}.example.com"), &["/", "/x"]));
    let mut bench = Bench::with(routes).await;
    assert_eq!(bench.tyk.ids(URL).len(), 40);
    for _ in 0..2 {
        bench.restart().await;
        assert_eq!(
            bench
                .quiet()
                .await
                .iter()
                .filter(|l| !l.starts_with("GET"))
                .count(),
            0
        );
        // The probes of sync and of the condition Connected, the list for hazards, and one read of each API.
        assert_eq!((bench.tyk.writes(), bench.tyk.reads()), (vec![], 3 + 40));
    }
    let calls = bench.pass(Duration::from_secs(3_600)).await;
    let asked: Vec<&Call> = calls.iter().filter(|call| call.user == OPERATOR).collect();
    let watches = asked
        .iter()
        .filter(|call| !call.verb.is_write() && !call.verb.is_read());
    assert_eq!(asked.len(), watches.count(), "{asked:?}");
    assert_eq!(bench.tyk.writes(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn many_routes_at_once_are_one_status_write_each_and_few_of_their_gateway() {
    let mut bench = Bench::with([]).await;
    bench.tyk.reloads_in(Duration::from_secs(1));
    for n in 0..200 {
        bench.server.create(route_named(
            &format!("n{n}"),
            &format!("n{n}.example.com"),
            &["/"],
        ));
    }
    let lines = bench.quiet().await;
    let count = |part: &str| lines.iter().filter(|line| line.contains(part)).count();
    assert_eq!((count("httproutes/status"), count("httproutes shop")), (200, 200));
    assert!(count("gateways/status") <= 20, "{}", count("gateways/status"));
    assert_eq!((bench.attached(), bench.tyk.writes().len()), (200, 200));
    // The first reload shows what an earlier process left.
    assert!(bench.tyk.count_loads(URL) <= 4, "{}", bench.tyk.count_loads(URL));
}

#[tokio::test(start_paused = true)]
async fn a_route_that_changes_or_goes_while_it_waits_for_tyk_ends_as_its_last_spec_says() {
    // given two routes that wait for a reload
    let mut bench = Bench::with([]).await;
    bench.tyk.reloads_in(Duration::from_secs(1));
    bench.server.create(route(&["/a"]));
    bench
        .server
        .create(route_named("gone", "gone.example.com", &["/"]));
    bench.pass(Duration::from_millis(500)).await;
    assert_eq!(bench.accepted(), "-");
    // when one is edited and the other is deleted
    bench.server.edit("HTTPRoute", "shop", "r", paths(&["/b"]));
    bench.server.delete("HTTPRoute", "shop", "gone");
    bench.pass(Duration::from_secs(30)).await;
    // then only the last API is left
    assert_eq!(bench.tyk.ids(URL), ids(&["/b"]));
    assert_eq!(bench.accepted(), "True/Accepted: 1 API");
    assert!(bench.server.get("HTTPRoute", "shop", "gone").is_none());
}

#[tokio::test(start_paused = true)]
async fn a_way_to_tyk_that_comes_back_wakes_whoever_waits_for_it() {
    for (kind, name, back) in [
        ("OperatorContext", "main", context("main", URL)),
        ("Secret", "credential", secret("credential")),
    ] {
        let mut bench = Bench::with([route(&["/a"])]).await;
        bench.stop().await;
        bench.server.delete("HTTPRoute", "shop", "r");
        bench.server.delete(kind, "tyk", name);
        bench.server.delete("Gateway", "infra", "edge");
        bench.server.delete("GatewayClass", "", "tyk");
        bench.start();
        // long enough for the retries to be minutes apart
        bench.pass(Duration::from_secs(1_500)).await;
        assert!(bench.server.get("HTTPRoute", "shop", "r").is_some(), "{kind}");
        assert_eq!(bench.event("CleanupBlocked").len(), 1, "{kind}");
        // when it is back, then the route does not wait for a timer
        bench.server.create(back);
        bench.pass(Duration::from_secs(5)).await;
        assert!(bench.server.get("HTTPRoute", "shop", "r").is_none(), "{kind}");
        assert_eq!(bench.tyk.ids(URL), Vec::<String>::new(), "{kind}");
    }
}

#[tokio::test(start_paused = true)]
async fn secrets_that_a_blocked_route_does_not_wait_for_wake_nobody() {
    let mut bench = Bench::with([route(&["/a"])]).await;
    bench.stop().await;
    bench.server.delete("OperatorContext", "tyk", "main");
    bench.server.delete("HTTPRoute", "shop", "r");
    bench.start();
    bench.pass(Duration::from_secs(1_500)).await;
    assert_eq!(bench.event("CleanupBlocked").len(), 1);
    // when Secrets come and change that have nothing to do with it
    let mut asked = Vec::new();
    for round in 0..2 {
        for n in 0..20 {
            bench.server.create(secret(&format!("other-{round}-{n}")));
        }
        let calls = support::lines(&bench.pass(Duration::from_secs(5)).await);
        asked.extend(calls.into_iter().filter(|line| line.contains("operatorcontexts")));
    }
    // then no request asks where its context leads, apart from the route's own retry, which one round at most can meet
    assert!(asked.len() <= 1, "{asked:?}");
    // and another context changes nothing, but its own does
    bench.server.create(context("second", OTHER));
    bench.pass(Duration::from_secs(5)).await;
    assert!(bench.server.get("HTTPRoute", "shop", "r").is_some());
    bench.server.create(context("main", URL));
    bench.pass(Duration::from_secs(5)).await;
    assert!(bench.server.get("HTTPRoute", "shop", "r").is_none());
}

#[tokio::test(start_paused = true)]
async fn a_credential_that_is_replaced_wakes_a_route_that_it_kept_from_going() {
    let mut bench = Bench::with([route(&["/a"])]).await;
    let set_credential = |bench: &Bench, text: &str| {
        let data = json!({"data": {"TYK_AUTH": k8s_openapi::ByteString(text.into())}});
        bench.server.edit("Secret", "tyk", "credential", data);
    };
    set_credential(&bench, "wrong");
    bench.quiet().await;
    bench.server.delete("HTTPRoute", "shop", "r");
    // long enough for a second look at the timer, which is minutes apart
    bench.pass(Duration::from_secs(400)).await;
    assert!(bench.server.get("HTTPRoute", "shop", "r").is_some());
    assert_eq!(bench.event("DeletionFailed").len(), 1);
    // when the credential is replaced, then the route does not wait for a timer
    set_credential(&bench, crate::places::CREDENTIAL);
    bench.pass(Duration::from_secs(10)).await;
    assert!(bench.server.get("HTTPRoute", "shop", "r").is_none());
    assert_eq!(bench.tyk.ids(URL), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn everything_deleted_in_one_moment_in_any_order_leaves_no_api_and_no_finalizer_behind() {
    let all = [
        ("GatewayClass", "", "tyk"),
        ("Gateway", "infra", "edge"),
        ("OperatorContext", "tyk", "main"),
        ("Secret", "tyk", "credential"),
        ("HTTPRoute", "shop", "r"),
    ];
    for turn in 0..all.len() {
        for backwards in [false, true] {
            let mut order = all.to_vec();
            order.rotate_left(turn);
            if backwards {
                order.reverse();
            }
            let mut bench = Bench::with([route(&["/a", "/b"])]).await;
            for (kind, namespace, name) in &order {
                bench.server.delete(kind, namespace, name);
            }
            bench.pass(Duration::from_secs(30)).await;
            if bench.server.get("HTTPRoute", "shop", "r").is_some() {
                assert_eq!(bench.event("CleanupBlocked").len(), 1, "{order:?}");
                bench.server.create(secret("credential"));
                bench.server.create(context("main", URL));
                bench.pass(Duration::from_secs(5)).await;
            }
            assert!(bench.server.get("HTTPRoute", "shop", "r").is_none(), "{order:?}");
            assert_eq!(bench.tyk.ids(URL), Vec::<String>::new(), "{order:?}");
            assert!(bench.server.get("GatewayClass", "", "tyk").is_none(), "{order:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_route_learns_at_once_that_its_tyk_is_back() {
    let mut bench = Bench::with([route(&["/a"])]).await;
    bench.tyk.breaks(Some(TykErrorClass::Unreachable));
    bench.server.edit("HTTPRoute", "shop", "r", paths(&["/a", "/b"]));
    bench.pass(Duration::from_secs(1_500)).await;
    assert!(
        bench.accepted().starts_with("False/TranslationFailed"),
        "{}",
        bench.accepted()
    );
    assert_eq!(bench.attached(), 0);
    // when the connection is back, then the route waits only for the next probe, and not for its own timer
    bench.tyk.breaks(None);
    bench.pass(Duration::from_secs(75)).await;
    assert_eq!(
        (bench.accepted(), bench.attached()),
        ("True/Accepted: 2 APIs".into(), 1)
    );
}

#[tokio::test(start_paused = true)]
async fn a_class_that_appears_late_and_one_that_is_exchanged_find_their_routes() {
    let mut bench = Bench::with([route(&["/a"])]).await;
    bench.server.create(context("second", OTHER));
    bench.server.create(class("two", "second"));
    bench.server.create(gateway("far", "two"));
    let parents = json!([{"name": "far", "namespace": "infra"}]);
    bench
        .server
        .edit("HTTPRoute", "shop", "r", json!({"spec": {"parentRefs": parents}}));
    bench.quiet().await;
    assert_eq!((bench.tyk.ids(URL).len(), bench.tyk.ids(OTHER).len()), (0, 1));
    assert_eq!(bench.attached(), 0);
    eventually(&bench.server, "an entry for the new Gateway", || {
        let route = bench.server.get("HTTPRoute", "shop", "r")?;
        (route["status"]["parents"][0]["parentRef"]["name"] == "far").then_some(())
    })
    .await;
    assert!(
        !bench.tyk.ids(OTHER).contains(&id("/a")),
        "another Gateway, another id"
    );
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_writes_no_attached_document_that_it_knows_to_be_old() {
    let data = |rate: u32| {
        let document = json!({"openapi": "3.0.3", "info": {"title": "base", "version": "1"}, "paths": {},
            "x-tyk-api-gateway": {"upstream": {"rateLimit": {"enabled": true, "rate": rate, "per": "1s"}}}});
        json!({"oas.json": document.to_string()})
    };
    // given a follower that has read the first version of a document, and cannot read the second
    let mut bench = Bench::with([]).await;
    bench.stop().await;
    let (server, metadata) = (bench.server.clone(), json!({"namespace": "shop", "name": "base"}));
    server.create(route(&["/a"]));
    server.create(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data(1)}));
    server.create(
        json!({"apiVersion": "tyk.tyk.io/v1alpha1", "kind": "TykOasApiDefinition", "metadata": metadata,
        "spec": {"tykOAS": {"configmapRef": {"name": "base", "keyName": "oas.json"}},
                 "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "r"}]}}),
    );
    let leadership = Leadership::fixed(false);
    let reach = bench.build_reach();
    bench.start_with(leadership.clone(), reach);
    bench.quiet().await;
    let failing = server.fault(
        Matcher::verb(Verb::Get).resource("configmaps"),
        Fault::Status(503),
        Times::Always,
    );
    server.edit("ConfigMap", "shop", "base", json!({"data": data(2)}));
    bench.pass(Duration::from_secs(1)).await;
    // when it begins to lead, then the route waits
    leadership.set(true);
    bench.pass(Duration::from_secs(60)).await;
    assert_eq!(bench.tyk.writes().len(), 0);
    // until the second version can be read
    server.unfault(failing);
    bench.pass(Duration::from_secs(60)).await;
    assert_eq!(bench.tyk.writes().len(), 1, "{}", bench.accepted());
}

#[tokio::test(start_paused = true)]
async fn an_entry_of_data_planes_moves_the_apis_of_a_gateway_to_another_tyk_and_back() {
    const SECOND: &str = "http://second.tyk.svc:8080";
    let mut bench = Bench::with([route(&["/a"])]).await;
    let counts = |bench: &Bench| [URL, SECOND].map(|url| bench.tyk.ids(url).len());
    // Given an entry without its extension, then nothing moves, and an event names the extension
    bench.server.create(context("second", SECOND));
    let entries = json!([{"gateways": ["infra/edge"], "contextName": "second"}]);
    bench.server.edit(
        "OperatorContext",
        "tyk",
        "main",
        json!({"spec": {"dataPlanes": entries}}),
    );
    bench.quiet().await;
    let mut events = bench.server.list("Event", "");
    events.retain(|event| event["reason"] == "DataPlanesIgnored");
    assert_eq!((counts(&bench), events.len()), ([1, 0], 1));
    // when the extension is enabled, then the API moves
    bench.options.tyk.settings.extensions = "data-planes".parse().unwrap();
    bench.restart().await;
    bench.quiet().await;
    assert_eq!(counts(&bench), [0, 1]);
    // when the entry is removed, then the API returns: the record leads to the Tyk that no class names now
    bench.server.edit(
        "OperatorContext",
        "tyk",
        "main",
        json!({"spec": {"dataPlanes": null}}),
    );
    bench.quiet().await;
    assert_eq!(counts(&bench), [1, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_tyk_that_hangs_does_not_keep_a_second_change_from_the_other() {
    let mut bench = Bench::with([]).await;
    for object in [context("far", OTHER), class("far", "far"), gateway("far", "far")] {
        bench.server.create(object);
    }
    let mut both = route(&["/a"]);
    both["spec"]["parentRefs"] = ["edge", "far"]
        .map(|name| json!({"namespace": "infra", "name": name}))
        .into();
    bench.server.create(both);
    bench.quiet().await;
    bench.tyk.freeze(OTHER);
    for path in ["/b", "/c"] {
        bench.server.edit("HTTPRoute", "shop", "r", paths(&[path]));
        // The old path waits a second for another route to take it.
        bench.pass(Duration::from_secs(2)).await;
        assert_eq!(bench.tyk.ids(URL), ids(&[path]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_policy_is_accepted_once_tyk_sends_no_more_plain_text() {
    let mut bench = Bench::with([route(&["/a"])]).await;
    crate::tyk_resources::protocols::install_kinds(&bench.server);
    bench.options.tyk.settings.extensions = "all,backend-tls".parse().unwrap();
    bench.restart().await;
    bench.quiet().await;
    let route = bench.server.get("HTTPRoute", "shop", "r").unwrap();
    let backend = route["spec"]["rules"][0]["backendRefs"][0]["name"]
        .as_str()
        .unwrap();
    let observe = |bench: &Bench| {
        let policy = bench.server.get("BackendTLSPolicy", "shop", "safe").unwrap();
        let is_plain = |document: &Value| document.to_string().contains(&format!("\"http://{backend}."));
        (
            policy["status"]["ancestors"][0]["conditions"][0]["reason"].clone(),
            bench.tyk.at(URL).values().any(is_plain),
        )
    };
    bench.tyk.refuse(URL);
    bench.server.create(json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "BackendTLSPolicy", "metadata": {"namespace": "shop", "name": "safe"},
        "spec": {
            "targetRefs": [{"group": "", "kind": "Service", "name": backend}],
            "validation": {"wellKnownCACertificates": "System", "hostname": format!("{backend}.shop.svc")},
        },
    }));
    bench.pass(Duration::from_secs(20)).await;
    assert_eq!(observe(&bench), (json!("Pending"), true));
    bench.tyk.breaks(None);
    bench.pass(Duration::from_secs(900)).await;
    assert_eq!(observe(&bench), (json!("Accepted"), false));
}
