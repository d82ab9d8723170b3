//! The gauges behind the critical alerts: an outage shows, and a first start or a rollout does not.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::json;

use super::{
    contents::certificate,
    managed::{cluster, managing, serving},
    world::{Story, install_listener_sets, listener_set, ready, with_extensions},
};

const UP: Option<f64> = Some(1.0);
const DOWN: Option<f64> = Some(0.0);

/// Returns the gauges of Tyk and of Redis.
async fn scrape_plane(story: &mut Story) -> [Option<f64>; 2] {
    story.settle().await;
    let series = r#"tyk_data_plane_up{gateway_namespace="web",gateway="public""#;
    ["tyk", "redis"].map(|program| story.metric(&format!(r#"{series},program="{program}"}}"#)))
}

fn set_ready_pods(story: &Story, deployment: &str, count: u32) {
    story
        .server
        .set_status("Deployment", "web", deployment, json!({"readyReplicas": count}));
}

/// Starts an operator whose Deployments have this age by the real clock.
async fn deploy_minutes_ago(minutes: u64) -> Story {
    let server = cluster();
    let gateway = server.get("Gateway", "web", "public").unwrap();
    let epoch: Timestamp = gateway["metadata"]["creationTimestamp"]
        .as_str()
        .unwrap()
        .parse()
        .unwrap();
    let created = Timestamp::now() - Duration::from_secs(60 * minutes);
    tokio::time::advance(created.duration_since(epoch).try_into().unwrap()).await;
    Story::on(server, managing()).await
}

#[tokio::test(start_paused = true)]
async fn a_new_data_plane_is_down_only_after_it_was_up() {
    let mut story = deploy_minutes_ago(8).await;
    assert_eq!(scrape_plane(&mut story).await, [None, None]);
    set_ready_pods(&story, "public-tyk", 1);
    assert_eq!(scrape_plane(&mut story).await, [UP, None]);
    set_ready_pods(&story, "public-tyk", 0);
    assert_eq!(scrape_plane(&mut story).await, [DOWN, None]);
    story.server.delete("Deployment", "web", "public-tyk");
    assert_eq!(scrape_plane(&mut story).await, [DOWN, None]);
}

#[tokio::test(start_paused = true)]
async fn a_data_plane_that_never_starts_is_down_after_ten_minutes() {
    let mut story = deploy_minutes_ago(11).await;
    assert_eq!(scrape_plane(&mut story).await, [DOWN, DOWN]);
}

#[tokio::test(start_paused = true)]
async fn a_failed_rollout_and_a_lost_redis_leave_tyk_up() {
    let mut story = serving().await;
    let refusal = json!({"type": "ReplicaFailure", "status": "True", "message": "exceeded quota"});
    story.server.set_status(
        "Deployment",
        "web",
        "public-tyk",
        json!({"readyReplicas": 1, "conditions": [refusal]}),
    );
    story.says("Gateway", "public", "Programmed False/Pending").await;
    assert_eq!(scrape_plane(&mut story).await, [UP, UP]);
    set_ready_pods(&story, "public-tyk-redis", 0);
    assert_eq!(scrape_plane(&mut story).await, [UP, DOWN]);
    story.edit(
        "OperatorContext",
        "tyk",
        json!({"spec": {"managed": {"redis": {"secretName": "own"}}}}),
    );
    assert_eq!(scrape_plane(&mut story).await, [UP, None]);
}

#[tokio::test(start_paused = true)]
async fn an_outage_outlasts_a_restart_and_a_broken_class_but_not_its_gateway() {
    let mut story = serving().await;
    set_ready_pods(&story, "public-tyk", 0);
    story.restart().await;
    assert_eq!(scrape_plane(&mut story).await, [DOWN, UP]);
    story.server.delete("OperatorContext", "web", "tyk");
    assert_eq!(scrape_plane(&mut story).await, [DOWN, UP]);
    story.server.delete("Gateway", "web", "public");
    assert_eq!(scrape_plane(&mut story).await, [None, None]);
}

async fn scrape_faults(story: &mut Story, set: &str) -> Vec<&'static str> {
    story.pass(Duration::from_secs(30)).await;
    let labels = format!(r#"gateway_namespace="web",gateway="public",listener_set="{set}",listener="https""#);
    let mut states = vec!["awaited", "invalid", "lost"];
    states.retain(|state| {
        story
            .metric(&format!(r#"tyk_certificate_faults{{{labels},state="{state}"}}"#))
            .is_some()
    });
    states
}

#[tokio::test(start_paused = true)]
async fn a_certificate_is_lost_only_if_its_listener_had_one() {
    for (kind, name, set) in [("Gateway", "public", ""), ("ListenerSet", "team", "web/team")] {
        // Given a listener that has long waited for its first certificate
        let server = ready();
        install_listener_sets(&server);
        server.create(listener_set("team", "public"));
        let mut story = Story::on(server, with_extensions("listener-sets")).await;
        story.edit(
            "Gateway",
            "public",
            json!({"spec": {"allowedListeners": {"namespaces": {"from": "Same"}}}}),
        );
        let listener = json!({"name": "https", "protocol": "HTTPS", "port": 443, "hostname": "cert.example.org",
            "tls": {"certificateRefs": [{"name": "cert"}]}});
        story.edit(kind, name, json!({"spec": {"listeners": [listener]}}));
        assert_eq!(scrape_faults(&mut story, set).await, ["awaited"], "{kind}");
        let mut status = story.get(kind, name)["status"].take();
        for condition in status["listeners"][0]["conditions"].as_array_mut().unwrap() {
            condition["lastTransitionTime"] = json!("2026-01-01T00:00:00Z");
        }
        story.server.set_status(kind, "web", name, status);
        assert_eq!(scrape_faults(&mut story, set).await, ["awaited"], "{kind}");
        // When its Secret comes, is spoilt and goes, then the gauge follows, also in a new process
        story.server.create(certificate("web", "cert"));
        assert_eq!(scrape_faults(&mut story, set).await, [""; 0], "{kind}");
        story.edit("Secret", "cert", json!({"data": {"tls.key": ""}}));
        assert_eq!(scrape_faults(&mut story, set).await, ["invalid"], "{kind}");
        story.server.delete("Secret", "web", "cert");
        assert_eq!(scrape_faults(&mut story, set).await, ["lost"], "{kind}");
        story.restart().await;
        assert_eq!(scrape_faults(&mut story, set).await, ["lost"], "{kind}");
        story.server.delete(kind, "web", name);
        assert_eq!(scrape_faults(&mut story, set).await, [""; 0], "{kind}");
    }
}
