//! Tyk must not keep an old document because of a refused patch or another leader's term. These stories run the whole operator.

use std::time::Duration;

use fake_apiserver::{Fault, Matcher, Times};
use serde_json::json;
use tokio::time::sleep;

use crate::{
    support::OPERATOR,
    tyk_burst::Burst,
    tyk_objects::{gateway, route, rule},
};

const BACKEND: &str = "web.shop.svc";

#[tokio::test(start_paused = true)]
async fn a_route_whose_metadata_cannot_be_written_still_loses_its_backend_and_its_host() {
    // 422 is the answer for annotations at their size limit, and 500 for an object that is too large for etcd.
    for code in [422, 403, 500] {
        let burst = Burst::begin().await;
        let (server, tyk) = (&burst.server, &burst.tyk);
        server.create(route(&["/a"]));
        sleep(Duration::from_secs(10)).await;
        assert_eq!(tyk.count_served(BACKEND), 1);
        // given a tenant who removes the ids, adds a path, and makes every patch of the route fail
        let patches = Matcher::writes()
            .user(OPERATOR)
            .resource("httproutes")
            .subresource("");
        server.fault(patches, Fault::Status(code), Times::Always);
        let change = json!({
            "metadata": {"annotations": {"routewright.dev/tyk-apis": null}},
            "spec": {"rules": [rule("/a"), rule("/new")]},
        });
        server.edit("HTTPRoute", "shop", "r", change);
        // when the backend goes
        server.delete("Service", "shop", "web");
        sleep(Duration::from_secs(120)).await;
        // then the existing API follows, and the new one is not created, because nothing could record it
        assert_eq!(
            (tyk.count_served(BACKEND), tyk.count_served("a.example.com")),
            (0, 1),
            "{code}"
        );
        // when the listener no longer admits the host
        let mut listeners = gateway("edge", "tyk")["spec"]["listeners"].take();
        listeners[0]["hostname"] = json!("b.example.com");
        server.edit(
            "Gateway",
            "infra",
            "edge",
            json!({"spec": {"listeners": listeners}}),
        );
        sleep(Duration::from_secs(400)).await;
        assert_eq!(tyk.count_served("a.example.com"), 0, "{code}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_returns_at_once_does_not_trust_its_record_of_tyk() {
    let burst = Burst::begin().await;
    burst.create(20).await;
    sleep(Duration::from_secs(15)).await;
    // when another replica leads for a second, while the actor sleeps, and writes other documents
    burst.leadership.set(false);
    burst.tyk.edit_documents(BACKEND, "other.shop.svc");
    sleep(Duration::from_secs(1)).await;
    burst.leadership.set(true);
    // then the repair does not wait for the next check for drift
    sleep(Duration::from_secs(15)).await;
    assert_eq!(burst.tyk.count_served(BACKEND), 20);
}
