//! While the GarageCluster is away, the condition follows the live children.

use std::time::Duration;

use serde_json::json;

use super::{
    redirects::serve_whole_site,
    switches::{change, serve},
};
use crate::support::*;

#[tokio::test(start_paused = true)]
async fn exposed_ends_with_a_child_that_is_deleted_meanwhile() {
    for (mut story, kind, name) in [
        (Story::exposed(by_ingress()).await, "Ingress", "blog-website"),
        (serve(by_route()).await, "HTTPRoute", "blog-website"),
        (serve_whole_site().await, "HTTPRoute", "blog-website-https"),
    ] {
        story.phase("Pending");
        assert_eq!(story.settle().await, NOTHING);
        story.server.delete(kind, "web", name);
        story.settle().await;
        assert_eq!(lines(&story.pass(Duration::from_secs(600)).await), NOTHING);
        let says = story.says();
        assert!(
            says.starts_with("False/") && says.ends_with(&format!("{kind} web/{name} does not exist")),
            "{says}"
        );
        assert!(story.block()["parents"].is_null() && story.block()["url"].is_string());
        story.phase("Running");
        story.settle().await;
        assert!(story.server.get(kind, "web", name).is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn the_status_follows_the_gateway_and_the_service_meanwhile() {
    let mut story = serve(by_route()).await;
    let before = (story.says(), story.block());
    story.server.delete("GarageCluster", "web", "garage");
    let refusal = [("Accepted", "True"), ("ResolvedRefs", "False")];
    story.settle().await;
    story.route_status(json!([story.parent(json!({"name": "public"}), &refusal)]));
    story.settle().await;
    assert!(story.says().starts_with("False/NotReady"), "{}", story.says());
    assert_eq!(story.block()["parents"][0]["resolvedRefs"], false);
    story.gateway_says("True");
    story.settle().await;
    assert_eq!((story.says(), story.block()), before);

    let mut story = Story::exposed(by_ingress()).await;
    story.phase("Pending");
    story.settle().await;
    story.server.delete("Service", "web", "garage");
    story.settle().await;
    let says = story.says();
    assert!(
        says.starts_with("False/NotReady") && says.contains("Service web/garage does not exist"),
        "{says}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_spec_that_is_edited_meanwhile_does_not_become_exposed() {
    let mut story = serve(by_route()).await;
    story.phase("Pending");
    story.settle().await;
    change(&mut story, json!({"hostnames": ["new.test"]})).await;
    for accepted in ["False", "True"] {
        story.gateway_says(accepted);
        story.settle().await;
        assert!(
            story.says().starts_with("False/ReconcileFailed: GarageCluster"),
            "{}",
            story.says()
        );
    }
}
