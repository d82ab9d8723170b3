//! A website whose backend is a login: no slip leads its visitors straight to Garage.

use serde_json::{Value, json};

use super::switches::{accept, change};
use crate::support::*;

fn private() -> Value {
    json!({"private": true, "backendRef": {"name": "login", "port": 4180}})
}

async fn serve_privately(exposure: Value) -> Story {
    let mut story = Story::exposed(exposure).await;
    story
        .server
        .create(garage_service("web", "login", &[("http", 4180)]));
    change(&mut story, private()).await;
    if story.route().is_some() {
        accept(&mut story, "blog-website").await;
    }
    assert!(story.says().starts_with("True/"), "{}", story.says());
    story
}

pub(super) fn list_children(story: &Story) -> Vec<Value> {
    ["Ingress", "HTTPRoute"]
        .map(|kind| story.server.list(kind, "web"))
        .concat()
}

fn is_open(story: &Story) -> bool {
    list_children(story)
        .iter()
        .any(|child| child["spec"].to_string().contains("\"garage\""))
}

#[tokio::test(start_paused = true)]
async fn a_private_site_keeps_its_login_through_every_slip_and_opens_by_private_false() {
    for exposure in [by_ingress(), by_route()] {
        let mut story = serve_privately(exposure).await;
        let children = list_children(&story);
        assert_eq!(
            children[0]["metadata"]["annotations"]["routewright.dev/login-service"],
            "login"
        );
        for slip in [
            json!({"backendRef": null}),
            json!({"backendRef": {"port": null}}),
            json!({"backendRef": {"name": "garage", "port": 3902}}),
            json!({"backendRef": {"name": "garage", "port": 80}}),
            json!({"private": null}),
            json!({"private": null, "backendRef": null}),
        ] {
            change(&mut story, slip.clone()).await;
            assert!(
                story.says().contains("write private: false"),
                "{slip}: {}",
                story.says()
            );
            assert_eq!(story.restart(&both()).await, NOTHING);
            assert_eq!(list_children(&story), children, "{slip}");
            change(&mut story, private()).await;
        }
        change(&mut story, json!({"private": false, "backendRef": null})).await;
        assert!(is_open(&story), "{}", story.says());
    }
}

#[tokio::test(start_paused = true)]
async fn an_older_manifest_of_the_other_kind_opens_nothing() {
    let mut story = serve_privately(by_route()).await;
    let children = list_children(&story);
    change(
        &mut story,
        json!({"private": null, "backendRef": null, "gateway": null, "ingress": {}}),
    )
    .await;
    assert_eq!(list_children(&story), children);
}

#[tokio::test(start_paused = true)]
async fn an_open_site_closes_even_if_its_new_login_cannot_serve() {
    for exposure in [by_ingress(), by_route()] {
        for (phase, edit) in [
            ("Running", private()),
            ("Failed", private()),
            ("Running", json!({"private": true})),
        ] {
            let mut story = Story::exposed(exposure.clone()).await;
            assert!(is_open(&story));
            story.phase(phase);
            story.settle().await;
            change(&mut story, edit.clone()).await;
            assert!(
                !is_open(&story) && story.says().starts_with("False/"),
                "{phase} {edit}: {}",
                story.says()
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_login_whose_service_is_turned_to_garage_closes_the_site() {
    let mut story = serve_privately(by_ingress()).await;
    let ports = json!({"spec": {"ports": [{"port": 4180, "targetPort": 3902}]}});
    story.server.edit("Service", "web", "login", ports);
    story.settle().await;
    assert!(
        story.says().contains("leads straight to Garage"),
        "{}",
        story.says()
    );
    assert_eq!(story.ingress(), None);
}

#[tokio::test(start_paused = true)]
async fn a_site_that_is_not_private_may_drop_its_backend() {
    let mut story = serve_privately(by_ingress()).await;
    change(&mut story, json!({"private": false})).await;
    change(&mut story, json!({"private": null, "backendRef": null})).await;
    assert!(
        is_open(&story) && story.says().starts_with("True/"),
        "{}",
        story.says()
    );
}
