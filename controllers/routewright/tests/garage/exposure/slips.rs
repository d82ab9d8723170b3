//! An unknown field that may be meant to protect a website publishes nothing new.

use serde_json::{Value, json};

use super::{logins::list_children, switches::change};
use crate::support::*;

/// Returns exposures, each with the path and the value of an unknown field.
fn list_slips() -> Vec<(Value, &'static str, Value)> {
    let login = json!({"name": "login", "port": 4180});
    let filters = json!([{"type": "ExtensionRef", "extensionRef": {"group": "a.example", "kind": "Login", "name": "staff"}}]);
    vec![
        (by_ingress(), "private", json!(true)),
        (by_ingress(), "annotations", json!({"sso": "on"})),
        (by_route(), "filters", filters.clone()),
        (by_ingress(), "spec.private", json!(true)),
        (by_ingress(), "spec.auth", json!(true)),
        (by_ingress(), "spec.annotations", json!({"sso": "on"})),
        (by_ingress(), "spec.websiteExposure.visibility", json!("private")),
        (by_ingress(), "spec.websiteExposure.service", login.clone()),
        (
            by_ingress(),
            "spec.websiteExposure.ingress.proxy/sso",
            json!("on"),
        ),
        (by_ingress(), "spec.isPrivate", json!(true)),
        (by_ingress(), "spec.backendRef", login.clone()),
        (by_ingress(), "spec.website.private", json!(true)),
        (by_ingress(), "spec.cors.private", json!(true)),
        (by_ingress(), "spec.websiteExposure.privat", json!(true)),
        (by_ingress(), "spec.websiteExposure.login", login.clone()),
        (by_ingress(), "spec.websiteExposure.ingress.private", json!(true)),
        (by_ingress(), "spec.websiteExposure.ingress.backendRef", login),
        (
            by_ingress(),
            "spec.websiteExposure.ingress.anotations",
            json!({"auth": "basic"}),
        ),
        (by_route(), "spec.gateway", json!({"filters": filters})),
        (by_route(), "spec.websiteExposure.filters", filters.clone()),
        (by_route(), "spec.websiteExposure.gateway.filter", filters),
    ]
}

fn with_field(mut object: Value, path: &str, value: Value) -> Value {
    *path.split('.').fold(&mut object, |at, name| &mut at[name]) = value;
    object
}

fn assert_named(story: &Story, path: &str) {
    let says = story.says();
    assert!(
        says.starts_with("False/ReconcileFailed") && says.contains(&format!("{path} is unknown")),
        "{path}: {says}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_new_site_stays_offline_until_its_slip_is_gone() {
    for (exposure, path, value) in list_slips() {
        let mut story = Story::begin(
            true,
            &both(),
            [cluster(), with_field(bucket(exposure), path, value)],
        )
        .await;
        story.settle().await;
        assert_named(&story, path);
        assert_eq!(list_children(&story).len(), 0, "{path}");
        story.edit(with_field(
            json!({"spec": {"description": "a remark", "websiteExposure": {"ofTheNext": {"mode": "x"}}}}),
            path,
            Value::Null,
        ));
        story.settle().await;
        assert_eq!(list_children(&story).len(), 1, "{path}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_live_site_turns_false_and_keeps_its_child_also_while_its_cluster_is_away() {
    for (exposure, path, value) in list_slips() {
        for phase in ["Running", "Failed"] {
            let mut story = Story::exposed(exposure.clone()).await;
            let children = list_children(&story);
            story.phase(phase);
            story.settle().await;
            let new_host = json!({"spec": {"websiteExposure": {"hostnames": ["blog"]}}});
            story.edit(with_field(new_host, path, value.clone()));
            story.settle().await;
            assert_named(&story, path);
            assert_eq!(list_children(&story), children, "{path}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_slip_is_named_with_its_place_and_does_not_keep_a_private_site_open() {
    let mut story = Story::exposed(by_ingress()).await;
    change(
        &mut story,
        json!({"private": true, "ingress": {"backendRef": {"name": "login", "port": 4180}}}),
    )
    .await;
    assert!(
        story
            .says()
            .contains("nearest known field: spec.websiteExposure.backendRef"),
        "{}",
        story.says()
    );
    assert_eq!(story.ingress(), None);
}

#[tokio::test(start_paused = true)]
async fn exposure_alone_warns_once_of_the_unknown_fields_of_a_bucket_and_its_cluster() {
    let objects = [
        with_field(cluster(), "spec.webAPI", json!({})),
        with_field(bucket(by_ingress()), "spec.colour", json!("red")),
    ];
    let namespace = objects[1]["metadata"]["namespace"].as_str().unwrap().to_owned();
    let mut story = Story::begin(true, &both(), objects).await;
    story.settle().await;
    assert_eq!(list_children(&story).len(), 1);
    let events = story.server.list("Event", &namespace);
    for text in ["spec.colour is unknown", "spec.webAPI is unknown"] {
        let warnings = events
            .iter()
            .filter(|event| event["type"] == "Warning" && event["note"].to_string().contains(text));
        assert_eq!(warnings.count(), 1, "{text}: {events:?}");
    }
}
