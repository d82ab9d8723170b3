//! A route's life: created, changed, seen again by a new process. The exact writes on both sides.

use serde_json::json;

use super::bench::*;

const METADATA: &str = "PATCH(merge) httproutes r -> 200";
const STATUS: &str = "PATCH(merge) httproutes/status r -> 200";

#[tokio::test(start_paused = true)]
async fn a_finalizer_and_a_memory_come_before_the_first_write_and_status_after_tyk_confirmed() {
    // given a Gateway, when a route is created
    let mut bench = Bench::new().await;
    bench.server.create(route(&["/a", "/b"]));
    // then it is two writes to the route: what is remembered, and what Tyk confirmed
    assert_eq!(bench.settle().await, [METADATA, STATUS]);
    assert!(bench.has_finalizer());
    assert_eq!(bench.annotation(), bench.remembers(&["/a", "/b"]));
    assert_eq!(bench.tyk.ids(URL), ids(&["/a", "/b"]));
    assert_eq!(bench.accepted(), "True/Accepted: 2 APIs");
    assert_eq!(
        bench.said("ResolvedRefs", 0).split(':').next(),
        Some("True/ResolvedRefs")
    );
    assert_eq!(bench.events(), NOTHING);
}

#[tokio::test(start_paused = true)]
async fn the_apis_of_a_route_are_updated_when_the_route_changes() {
    let mut bench = Bench::with([route(&["/a", "/b"])]).await;
    // when a backend changes, then that API is written and no other, and the digest of what stands is another one
    bench.edit(json!({"spec": {"rules": [rule("/a"), {
        "matches": [{"path": {"type": "PathPrefix", "value": "/b"}}],
        "backendRefs": [{"name": "api", "port": 80}]}]}}));
    assert_eq!(bench.settle().await, [METADATA, STATUS]);
    assert_eq!(bench.annotation(), bench.remembers(&["/a", "/b"]));
    assert_eq!(bench.tyk.writes(), [format!("POST {}", id("/b"))]);
    // when a path is exchanged for another
    bench.edit(paths(&["/a", "/c"]));
    // then the new one is remembered before it is written, and the old one is forgotten when it is gone
    assert_eq!(bench.settle().await, [METADATA, METADATA, STATUS]);
    let (posted, deleted) = (format!("POST {}", id("/c")), format!("DELETE {}", id("/b")));
    assert_eq!(bench.tyk.writes(), [posted, deleted]);
    assert_eq!(bench.annotation(), bench.remembers(&["/a", "/c"]));
    // when the order of rules changes, then nothing does but the generation in status
    bench.edit(paths(&["/c", "/a"]));
    assert_eq!(bench.settle().await, [STATUS]);
    assert_eq!(bench.tyk.writes(), NOTHING);
}

#[tokio::test(start_paused = true)]
async fn what_else_a_route_depends_on_updates_its_apis_too() {
    let mut bench = Bench::with([route(&["/a"])]).await;
    // when the Service goes
    bench.server.delete("Service", "shop", "web");
    bench.settle().await;
    // then the API stands with the unresolved backend, and ResolvedRefs says why
    assert_eq!(bench.tyk.writes(), [format!("POST {}", id("/a"))]);
    let document = bench.tyk.at(URL)[&id("/a")].to_string();
    assert!(
        document.contains("http://unresolved.backend.invalid"),
        "{document}"
    );
    assert!(bench.said("ResolvedRefs", 0).starts_with("False/BackendNotFound"));
    assert_eq!(bench.accepted(), "True/Accepted: 1 API");
}

#[tokio::test(start_paused = true)]
async fn a_restart_with_nothing_changed_writes_nothing_and_reads_each_api_once() {
    let mut bench = Bench::with([route(&["/a", "/b"]), route_named("s", "b.example.com", &["/"])]).await;
    for _ in 0..3 {
        bench.restart().await;
        assert_eq!(bench.settle().await, NOTHING);
        tokio::time::sleep(std::time::Duration::from_secs(60)).await;
        // Two reads are the probes of sync and of the condition Connected, and one is the list for hazards.
        assert_eq!((bench.tyk.writes(), bench.tyk.reads()), (vec![], 3 + 3));
    }
    assert_eq!(bench.events(), NOTHING);
}

#[tokio::test(start_paused = true)]
async fn idle_costs_nothing_on_either_side() {
    let mut bench = Bench::with([route(&["/a", "/b"])]).await;
    for n in 0..5 {
        bench.edit(json!({"metadata": {"annotations": {"routewright.dev/touched": n.to_string()}}}));
        assert_eq!(bench.settle().await, NOTHING);
    }
    assert_eq!(bench.settle().await, NOTHING);
    assert_eq!((bench.tyk.writes(), bench.tyk.reads()), (vec![], 0));
    assert!(bench.has_no_retry().await);
}

#[tokio::test(start_paused = true)]
async fn what_changed_while_no_process_ran_is_written_by_the_next() {
    let mut bench = Bench::with([route(&["/a"])]).await;
    // given an edit that the operator has not seen yet, when a new process begins
    bench.edit(json!({"spec": {"rules": [{
        "matches": [{"path": {"type": "PathPrefix", "value": "/a"}}],
        "backendRefs": [{"name": "api", "port": 80}]}]}}));
    bench.restart().await;
    bench.settle().await;
    assert_eq!(bench.tyk.writes(), [format!("POST {}", id("/a"))]);
}

#[tokio::test(start_paused = true)]
async fn a_route_of_another_class_is_left_alone() {
    let mut bench = Bench::new().await;
    let mut foreign = class("theirs", "main");
    foreign["spec"]["controllerName"] = json!("example.org/theirs");
    bench.server.create(foreign);
    bench.server.create(gateway("far", "theirs"));
    let mut object = route(&["/a"]);
    object["spec"]["parentRefs"] = json!([{"name": "far", "namespace": "infra"}]);
    bench.server.create(object);
    assert_eq!(bench.settle().await, NOTHING);
    assert!(!bench.has_finalizer());
}

#[tokio::test(start_paused = true)]
async fn a_rejected_route_gets_no_finalizer_because_nothing_hangs_on_it() {
    let mut bench = Bench::new().await;
    let mut object = route(&["/a"]);
    object["spec"]["parentRefs"][0]["sectionName"] = json!("absent");
    bench.server.create(object);
    assert_eq!(bench.settle().await, [STATUS]);
    assert!(
        bench.accepted().starts_with("False/NoMatchingParent"),
        "{}",
        bench.accepted()
    );
    assert!(!bench.has_finalizer());
}

#[tokio::test(start_paused = true)]
async fn a_route_whose_parents_are_not_ours_any_more_is_let_go_without_a_trace() {
    let mut bench = Bench::with([route(&["/a"])]).await;
    // given another controller's entry next to ours
    let theirs = json!({"controllerName": "example.org/theirs", "parentRef": {"name": "far"}, "conditions": [
        {"type": "Accepted", "status": "True", "reason": "Accepted", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"}]});
    let mut status = bench.route().unwrap()["status"].clone();
    status["parents"]
        .as_array_mut()
        .unwrap()
        .insert(0, theirs.clone());
    bench.server.set_status("HTTPRoute", "shop", "r", status);
    // when it names another Gateway
    bench.edit(json!({"spec": {"parentRefs": [{"name": "far", "namespace": "infra"}]}}));
    bench.settle().await;
    // then APIs, entry, finalizer and annotation are gone, and the other entry is what it was
    assert_eq!(bench.tyk.ids(URL), NOTHING);
    let left = bench.route().unwrap();
    assert_eq!(left["status"]["parents"].as_array().unwrap().len(), 1);
    assert_eq!(
        left["status"]["parents"][0]["controllerName"],
        "example.org/theirs"
    );
    assert_eq!((bench.has_finalizer(), bench.annotation()), (false, None));
}

#[tokio::test(start_paused = true)]
async fn a_pause_outlasts_neither_a_grant_nor_the_right_to_a_listener() {
    // given a paused route with a backend of another namespace
    let mut bench = Bench::new().await;
    bench.server.create(service("infra", "billing"));
    bench.server.create(json!({
        "apiVersion": "gateway.networking.k8s.io/v1beta1", "kind": "ReferenceGrant",
        "metadata": {"namespace": "infra", "name": "shop"},
        "spec": {"from": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "namespace": "shop"}],
                 "to": [{"group": "", "kind": "Service"}]},
    }));
    let mut object = route(&["/a"]);
    object["spec"]["rules"][0]["backendRefs"] =
        json!([{"namespace": "infra", "name": "billing", "port": 80}]);
    bench.server.create(object);
    bench.settle().await;
    let reaches_backend = |bench: &Bench| bench.tyk.at(URL)[&id("/a")].to_string().contains("billing.infra");
    bench.edit(json!({"metadata": {"annotations": {"routewright.dev/reconcile": "paused"}}}));
    bench.settle().await;
    assert_eq!(
        bench.accepted(),
        "True/Accepted: 1 API",
        "the Gateway does not allow it yet"
    );
    let allow = json!({"metadata": {"annotations": {"routewright.dev/allow-pause": "true"}}});
    bench.server.edit("Gateway", "infra", "edge", allow);
    assert_eq!(bench.settle().await, [STATUS]);
    assert!(bench.accepted().starts_with("True/Paused") && reaches_backend(&bench));
    assert_eq!(bench.attached(), 1);
    // when the grant is deleted, then the API loses the backend
    bench.server.delete("ReferenceGrant", "infra", "shop");
    bench.settle().await;
    assert!(!reaches_backend(&bench));
    // when the Gateway stops admitting the namespace, then the API is deleted
    bench.edit(paths(&["/a"]));
    bench.settle().await;
    assert!(bench.accepted().starts_with("True/Paused"));
    let listeners = json!([{"name": "web", "protocol": "HTTP", "port": 80}]);
    bench.server.edit(
        "Gateway",
        "infra",
        "edge",
        json!({"spec": {"listeners": listeners}}),
    );
    bench.settle().await;
    assert_eq!(bench.tyk.ids(URL), NOTHING);
}

#[tokio::test(start_paused = true)]
async fn the_owner_of_a_gateway_ends_every_pause() {
    // given a route that was paused and then edited, so that its spec no longer shows the backend in Tyk
    let mut bench = Bench::with([route(&["/a"])]).await;
    let allow = |value| json!({"metadata": {"annotations": {"routewright.dev/allow-pause": value}}});
    bench.server.edit("Gateway", "infra", "edge", allow("true"));
    let mut other = rule("/a");
    other["backendRefs"] = json!([{"name": "api", "port": 80}]);
    bench.edit(json!({"metadata": {"annotations": {"routewright.dev/reconcile": "paused"}}, "spec": {"rules": [other]}}));
    bench.settle().await;
    assert_eq!(bench.tyk.writes(), NOTHING);
    // when the Gateway stops allowing pauses, then Tyk follows the spec
    bench.server.edit("Gateway", "infra", "edge", allow("false"));
    bench.settle().await;
    assert_eq!(bench.tyk.writes(), [format!("POST {}", id("/a"))]);
    assert_eq!(bench.event("PauseIgnored").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_route_that_is_refused_for_a_custom_filter_keeps_an_api_without_its_backend() {
    let mut bench = Bench::with([route(&["/a"])]).await;
    let mut guarded = rule("/a");
    let reference = json!({"group": "example.com", "kind": "Login", "name": "staff"});
    guarded["filters"] = json!([{"type": "ExtensionRef", "extensionRef": reference}]);
    bench.edit(json!({"spec": {"rules": [guarded]}}));
    bench.settle().await;
    assert!(bench.accepted().starts_with("False/UnsupportedValue"));
    assert_eq!(bench.tyk.writes(), [format!("POST {}", id("/a"))]);
    bench.restart().await;
    assert_eq!(bench.settle().await, NOTHING);
    assert!(
        bench.tyk.at(URL)[&id("/a")]
            .to_string()
            .contains("unresolved.backend.invalid")
    );
    bench.server.delete("HTTPRoute", "shop", "r");
    bench.settle().await;
    assert_eq!(bench.tyk.ids(URL), ids(&[]));
}
