//! ListenerSets: an optional kind that is watched only with its extension.

use std::time::Duration;

use serde_json::json;

use super::{contents::certificate, world::*};

const CRD: &str = "listenersets.gateway.networking.k8s.io";

fn allow_sets(story: &Story, namespaces: serde_json::Value) {
    story.edit(
        "Gateway",
        "public",
        json!({"spec": {"allowedListeners": {"namespaces": namespaces}}}),
    );
}

#[tokio::test(start_paused = true)]
async fn without_the_extension_no_request_is_about_listener_sets() {
    let server = ready();
    install_listener_sets(&server);
    server.create(listener_set("team", "public"));
    let mark = server.mark();
    let mut story = Story::on(server, with_extensions("data-planes")).await;
    allow_sets(&story, json!({"from": "All"}));
    story.settle().await;
    let calls = story.server.calls_since(mark);
    assert!(!calls.iter().any(|call| call.to_string().contains("listenersets")));
    assert_eq!(
        story.conditions("Gateway", "public")[1],
        "Programmed True/Programmed"
    );
}

#[tokio::test(start_paused = true)]
async fn the_kind_may_come_and_go_while_gateways_are_served() {
    // Given the extension without the CRD, then Gateways are served
    let mut story = Story::on(ready(), with_extensions("listener-sets")).await;
    story
        .says("Gateway", "public", "Programmed True/Programmed")
        .await;
    allow_sets(&story, json!({"from": "Same"}));
    let attached = |story: &Story| story.get("Gateway", "public")["status"]["attachedListenerSets"].as_u64();
    for _ in 0..2 {
        // when the CRD and a set appear, then the set is attached and the operator becomes idle
        install_listener_sets(&story.server);
        story.server.create(listener_set("team", "public"));
        story
            .says("ListenerSet", "team", "Programmed True/Programmed")
            .await;
        story.pass(Duration::from_secs(60)).await;
        assert_eq!(attached(&story), Some(1));
        assert_eq!(writes(&story.settle().await), Vec::<&str>::new());
        // when the CRD is removed before the watch reports the set as deleted, then the set no longer counts
        story.server.delete("CustomResourceDefinition", "", CRD);
        story.server.unserve(GROUP, "listenersets");
        story.pass(Duration::from_secs(60)).await;
        assert_eq!(attached(&story), None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_writes_nothing_and_a_set_of_a_foreign_gateway_is_never_touched() {
    let server = ready();
    install_listener_sets(&server);
    server.create(listener_set("team", "public"));
    server.create(listener_set("foreign", "absent"));
    let untouched = server.get("ListenerSet", "web", "foreign");
    let mut story = Story::on(server, with_extensions("listener-sets")).await;
    allow_sets(&story, json!({"from": "Same"}));
    story.says("ListenerSet", "team", "Accepted True/Accepted").await;
    story.settle().await;
    story.restart().await;
    assert_eq!(writes(&story.settle().await), Vec::<&str>::new());
    assert_eq!(story.server.get("ListenerSet", "web", "foreign"), untouched);
}

#[tokio::test(start_paused = true)]
async fn a_label_of_a_namespace_admits_a_set_and_its_certificate_is_read() {
    let server = ready();
    install_listener_sets(&server);
    server.create(certificate("web", "good"));
    let mut set = listener_set("team", "public");
    set["spec"]["listeners"] = json!([{"name": "tls", "protocol": "HTTPS", "port": 443, "tls": {"certificateRefs": [{"name": "good"}]}}]);
    server.create(set);
    let mut story = Story::on(server, with_extensions("listener-sets")).await;
    allow_sets(
        &story,
        json!({"from": "Selector", "selector": {"matchLabels": {"sets": "yes"}}}),
    );
    story.settle().await;
    assert_eq!(
        story.conditions("ListenerSet", "team")[0],
        "Accepted False/NotAllowed"
    );
    story.server.edit(
        "Namespace",
        "",
        "web",
        json!({"metadata": {"labels": {"sets": "yes"}}}),
    );
    story
        .says("ListenerSet", "team", "Programmed True/Programmed")
        .await;
}
