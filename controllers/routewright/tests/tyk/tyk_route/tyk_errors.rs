//! Tyk refuses a request or answers unexpectedly. These tests check the report, the time of the retry, and that one API's
//! trouble affects no other API.

use std::{sync::Arc, time::Duration};

use reconcile_kit::{Context, run::leadership::Leadership};
use routewright_tyk::client::TykErrorClass;
use serde_json::json;

use super::{bench::*, everywhere::everywhere};
use crate::stage::document;

everywhere!(
    what_cannot_be_deleted_is_an_event_and_does_not_touch_status,
    a_certificate_goes_into_the_store_before_the_api_that_names_it_and_stays_there,
    cert_upload_failed_is_an_event_and_the_api_is_written_all_the_same,
    a_paused_api_gets_its_certificate_back_and_keeps_other_edits,
);

#[tokio::test(start_paused = true)]
async fn translation_failed_gives_the_error_and_one_write_says_it_however_often_it_is_tried() {
    let mut bench = Bench::new().await;
    bench.tyk.breaks(Some(TykErrorClass::Unreachable));
    bench.server.create(route(&["/a", "/b"]));
    // then the status reports it, and the route records no ids for a Tyk that has never answered
    const STATUS: &str = "PATCH(merge) httproutes/status r -> 200";
    assert_eq!(bench.settle().await, [STATUS]);
    assert!(!bench.has_finalizer() && bench.annotation().is_none());
    let said = bench.accepted();
    assert!(
        said.contains(&format!("path /a: OperatorContext tyk/main: GET {URL}/tyk/apis/"))
            && said.ends_with("; and 1 more"),
        "{said}"
    );
    // then it is tried again, ever less often, and written no second time
    assert!(
        bench.count_failures("transient") >= 2.0,
        "the first retry comes soon"
    );
    for _ in 0..3 {
        assert_eq!(bench.retry().await, NOTHING);
    }
    let before = bench.count_failures("transient");
    assert_eq!(bench.retry().await, NOTHING);
    let retries = bench.count_failures("transient") - before;
    assert!((1.0..=2.0).contains(&retries), "{retries} in six minutes");
    // when Tyk is back
    bench.tyk.breaks(None);
    assert_eq!(bench.retry().await, ["PATCH(merge) httproutes r -> 200", STATUS]);
    assert_eq!(bench.accepted(), "True/Accepted: 2 APIs");
    assert!(bench.has_no_retry().await);
}

#[tokio::test(start_paused = true)]
async fn trouble_of_one_api_is_said_of_its_gateway_and_the_others_stand() {
    let mut bench = Bench::new().await;
    bench
        .tyk
        .put(URL, document("by-hand", "a.example.com", "/b", "http://stranger"));
    bench.server.create(route(&["/a", "/b"]));
    bench.settle().await;
    assert!(
        bench.accepted().contains("Tyk serves it under /b-"),
        "{}",
        bench.accepted()
    );
    assert_eq!(
        bench.tyk.at(URL)[&id("/a")]["x-tyk-api-gateway"]["server"]["listenPath"]["value"],
        "/a"
    );
    assert!(bench.count_failures("foreign") > 0.0);
    // when the other API is gone
    bench.tyk.remove(URL, "by-hand");
    bench.retry().await;
    assert_eq!(bench.accepted(), "True/Accepted: 2 APIs");
}

#[tokio::test(start_paused = true)]
async fn an_id_that_is_taken_is_not_overwritten_and_its_owner_is_named() {
    let mut bench = Bench::new().await;
    bench.tyk.put(
        URL,
        document(&id("/a"), "other.example.com", "/", "http://stranger"),
    );
    bench.server.create(route(&["/a"]));
    bench.settle().await;
    let said = bench.accepted();
    assert!(said.contains("is taken by an API of an unknown owner"), "{said}");
    assert_eq!(
        bench.tyk.at(URL)[&id("/a")]["x-tyk-api-gateway"]["upstream"]["url"],
        "http://stranger"
    );
    // and when the route goes, it goes without it
    bench.server.delete("HTTPRoute", "shop", "r");
    bench.settle().await;
    assert_eq!(bench.route(), None);
    assert_eq!(bench.tyk.at(URL)[&id("/a")]["info"]["title"], id("/a"));
}

async fn what_cannot_be_deleted_is_an_event_and_does_not_touch_status(place: Kind) {
    let mut bench = Bench::at_with(&place, [route(&["/a", "/b"])]).await;
    bench.tyk.breaks(Some(TykErrorClass::Failing));
    bench.edit(paths(&["/a"]));
    bench.settle().await;
    // the API that stays is as it was, so it stands; the one that goes is remembered
    assert_eq!(bench.accepted(), "True/Accepted: 1 API");
    assert_eq!(bench.annotation(), bench.remembers(&["/a", "/b"]));
    assert_eq!(bench.event("DeletionFailed").len(), 1);
    bench.tyk.breaks(None);
    bench.retry().await;
    assert_eq!(
        (bench.annotation(), bench.tyk.ids(URL)),
        (bench.remembers(&["/a"]), ids(&["/a"]))
    );
}

#[tokio::test(start_paused = true)]
async fn a_fence_is_no_failure_of_the_route() {
    let mut bench = Bench::new().await;
    // given a process whose sync has seen the loss of the lease, and whose controllers have not
    bench.stop().await;
    let reach = bench.build_reach();
    let fenced = Arc::new(move |context: &Context, drifted| {
        let mut context = context.clone();
        context.leadership = Leadership::fixed(false);
        reach(&context, drifted)
    });
    bench.start_with(Leadership::fixed(true), fenced);
    bench.server.create(route(&["/a"]));
    assert_eq!(
        bench.settle().await,
        ["PATCH(merge) httproutes r -> 200"],
        "no status is written"
    );
    assert_eq!((bench.accepted().as_str(), bench.events().len()), ("-", 0));
    bench.restart().await;
    bench.settle().await;
    assert_eq!(bench.accepted(), "True/Accepted: 1 API");
}

#[tokio::test(start_paused = true)]
async fn what_tyk_lost_and_got_back_is_an_event() {
    let mut bench = Bench::with([route(&["/a"])]).await;
    bench.tyk.lose(URL);
    // when the periodic check has come round
    tokio::time::sleep(Duration::from_secs(3_700)).await;
    bench.settle().await;
    let told = bench.event("DriftMended");
    assert_eq!(told.len(), 1, "{:?}", bench.events());
    assert!(
        told[0].starts_with("Normal") && told[0].contains(&id("/a")),
        "{told:?}"
    );
    assert_eq!(bench.tyk.ids(URL), ids(&["/a"]));
}

async fn a_certificate_goes_into_the_store_before_the_api_that_names_it_and_stays_there(place: Kind) {
    let mut bench = Bench::at(&place).await;
    serve_https(&bench.server);
    bench.server.create(route(&["/a"]));
    bench.settle().await;
    let writes = bench.tyk.writes();
    assert!(
        writes[0].starts_with("CERT") && writes[1].starts_with("POST"),
        "{writes:?}"
    );
    // when the listener names it no more, and when the route goes
    bench.server.edit(
        "Gateway",
        "infra",
        "edge",
        json!({"spec": {"listeners": [
        {"name": "web", "protocol": "HTTP", "port": 80, "allowedRoutes": {"namespaces": {"from": "All"}}}]}}),
    );
    bench.settle().await;
    bench.server.delete("HTTPRoute", "shop", "r");
    bench.settle().await;
    assert_eq!(bench.tyk.certificates(), 1);
}

async fn a_paused_api_gets_its_certificate_back_and_keeps_other_edits(place: Kind) {
    const CERTIFICATES: &str = "/x-tyk-api-gateway/server/customDomain/certificates";
    let mut bench = Bench::at(&place).await;
    serve_https(&bench.server);
    bench.server.create(route(&["/a"]));
    let allow = json!({"metadata": {"annotations": {"routewright.dev/allow-pause": "true"}}});
    bench.server.edit("Gateway", "infra", "edge", allow);
    bench.settle().await;
    bench.edit(json!({"metadata": {"annotations": {"routewright.dev/reconcile": "paused"}}}));
    bench.settle().await;
    let present = bench.tyk.at(URL)[&id("/a")]
        .pointer(CERTIFICATES)
        .unwrap()
        .clone();
    for (title, certificates) in [("restored", json!(["old"])), ("edited again", present.clone())] {
        let mut document = bench.tyk.at(URL)[&id("/a")].clone();
        document["info"]["title"] = json!(title);
        *document.pointer_mut(CERTIFICATES).unwrap() = certificates;
        bench.tyk.put(URL, document);
        bench.tyk.load(URL);
        if matches!(place, Kind::Tyk(_)) {
            // The next check is five real minutes away.
            bench.restart().await;
        }
        bench.retry().await;
        let found = &bench.tyk.at(URL)[&id("/a")];
        assert_eq!(found.pointer(CERTIFICATES), Some(&present));
        assert_eq!(found["info"]["title"], title);
    }
}

async fn cert_upload_failed_is_an_event_and_the_api_is_written_all_the_same(place: Kind) {
    let mut bench = Bench::at(&place).await;
    serve_https(&bench.server);
    bench.tyk.refuse_certificates(true);
    bench.server.create(route(&["/a"]));
    bench.settle().await;
    assert_eq!(bench.accepted(), "True/Accepted: 1 API");
    assert_eq!(bench.tyk.ids(URL), ids(&["/a"]));
    bench.retry().await;
    let told = bench.event("CertUploadFailed");
    assert_eq!(told.len(), 1, "{:?}", bench.events());
    assert!(
        told[0].starts_with("Warning") && told[0].contains("Secret infra/cert"),
        "{told:?}"
    );
    // when Tyk takes it, then nothing is left to do
    bench.tyk.refuse_certificates(false);
    if matches!(place, Kind::Tyk(_)) {
        // The retry is five real minutes away.
        bench.restart().await;
    }
    bench.retry().await;
    assert_eq!(bench.tyk.certificates(), 1);
    assert!(bench.has_no_retry().await);
}

#[tokio::test(start_paused = true)]
async fn a_listener_does_not_count_a_route_whose_apis_do_not_stand() {
    let mut bench = Bench::with([route(&["/a"]), route_named("s", "b.example.com", &["/"])]).await;
    assert_eq!(bench.attached(), 2);
    bench.tyk.refuse(URL);
    bench.edit(
        json!({"spec": {"rules": [{"matches": [{"path": {"type": "PathPrefix", "value": "/a"}}],
        "backendRefs": [{"name": "api", "port": 80}]}]}}),
    );
    bench.settle().await;
    assert_eq!(bench.attached(), 1);
    bench.tyk.breaks(None);
    bench.retry().await;
    assert_eq!(bench.attached(), 2);
    // and who is gone is not counted
    bench.server.delete("HTTPRoute", "shop", "s");
    bench.settle().await;
    assert_eq!(bench.attached(), 1);
}
