//! The filters of a website: what reaches the route, and that no slip opens a private site.

use std::time::Duration;

use reconcile_kit::Child;
use routewright::app::Options;
use serde_json::{Value, json};

use super::switches::{accept, change, list_routes, serve};
use crate::support::*;

fn caching() -> Value {
    json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": {"set": [{"name": "Cache-Control", "value": "no-cache"}]}})
}

fn login() -> Value {
    json!({"type": "ExtensionRef", "extensionRef": {"group": "routewright.dev", "kind": "AuthenticationFilter", "name": "login"}})
}

fn with(filters: Value) -> Value {
    json!({"gateway": {"parentRefs": [{"name": "public"}], "filters": filters}})
}

fn read_filters(story: &Story) -> Value {
    story.route().unwrap()["spec"]["rules"][0]["filters"].clone()
}

#[tokio::test(start_paused = true)]
async fn the_filters_follow_the_rewrite_of_the_host_and_stay_off_the_redirects() {
    let mut cors = json!({"type": "CORS", "cors": {"allowOrigins": ["https://app.test"]}});
    let mut exposure = with(json!([caching(), cors, login()]));
    exposure["hostnames"] = json!(["www.shop.test"]);
    exposure["redirectHostnames"] = json!(["shop.test"]);
    let mut story = Story::exposed(exposure).await;
    cors["cors"]["maxAge"] = json!(5);
    let rewrite = json!({"type": "URLRewrite", "urlRewrite": {"hostname": "blog.site.test"}});
    assert_eq!(read_filters(&story), json!([rewrite, caching(), cors, login()]));
    let redirect = story
        .server
        .get("HTTPRoute", "web", "blog-website-hosts")
        .unwrap();
    assert_eq!(
        redirect["spec"]["rules"][0]["filters"].as_array().unwrap().len(),
        1
    );
    assert_eq!(story.restart(&both()).await, NOTHING);
}

#[tokio::test(start_paused = true)]
async fn an_unusable_filter_names_its_field_and_leaves_the_route() {
    for (filters, words) in [
        (
            json!([{"type": "CORS"}, login()]),
            "filters[0] has the type CORS: set cors",
        ),
        (
            json!([login(), {"type": "ResponseHeaderModifier", "responseHeaderModifier": {"set": [{"name": "A", "value": "b\n"}]}}]),
            "filters[1] has a line break",
        ),
        (
            json!([login(), caching(), caching()]),
            "filters[2] repeats the type ResponseHeaderModifier",
        ),
        (
            json!([{"type": "ExtensionRef"}]),
            "filters[0] has the type ExtensionRef: set extensionRef",
        ),
    ] {
        let mut story = serve(with(json!([login()]))).await;
        change(&mut story, with(filters)).await;
        assert!(story.says().contains(words), "{}", story.says());
        assert_eq!(read_filters(&story), json!([login()]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_private_site_opens_only_by_a_list_without_its_filter() {
    let mut story = serve(with(json!([login()]))).await;
    change(&mut story, with(Value::Null)).await;
    assert!(story.says().contains("write filters: []"), "{}", story.says());
    assert_eq!(story.restart(&both()).await, NOTHING);
    assert_eq!(read_filters(&story), json!([login()]));

    change(&mut story, with(json!([]))).await;
    assert_eq!(read_filters(&story), Value::Null);
    change(&mut story, with(Value::Null)).await;
    accept(&mut story, "blog-website").await;
    assert!(story.says().starts_with("True/"), "{}", story.says());
    assert_eq!(
        story.route().unwrap()["metadata"]["ownerReferences"][0]["controller"],
        true
    );
}

#[tokio::test(start_paused = true)]
async fn the_route_of_a_private_site_is_foreign_to_a_release_without_filters_and_still_repaired() {
    let mut story = serve(with(json!([login()]))).await;
    let route = story.route().unwrap();
    assert_eq!(route["metadata"]["ownerReferences"][0]["controller"], false);
    assert_eq!(route["metadata"]["annotations"]["routewright.dev/adopt"], "");
    assert_eq!(
        Child::from_value(route).unwrap().controller().unwrap().name,
        "blog"
    );

    story.server.edit(
        "HTTPRoute",
        "web",
        "blog-website",
        json!({"spec": {"rules": [{}]}}),
    );
    story.settle().await;
    assert_eq!(read_filters(&story), json!([login()]));
    story.server.delete("HTTPRoute", "web", "blog-website");
    story.settle().await;
    assert_eq!(read_filters(&story), json!([login()]));
    story.expose(Value::Null);
    story.settle().await;
    assert_eq!(story.route(), None);
}

#[tokio::test(start_paused = true)]
async fn an_open_site_closes_when_its_new_protection_cannot_be_applied() {
    for obstacle in [
        "a typo",
        "an outage",
        "a refused write",
        "another Gateway",
        "another kind",
    ] {
        let mut exposure = with(json!([login()]));
        let mut story = serve(by_route()).await;
        match obstacle {
            "a typo" => exposure["redirectHostnames"] = json!(["blog.site.test"]),
            "an outage" => story.phase("Failed"),
            "a refused write" => drop(story.server.deny(OPERATOR, "patch", "httproutes")),
            "another Gateway" => exposure["gateway"]["parentRefs"][0]["name"] = json!("iner"),
            _ => {
                story = Story::exposed(by_ingress()).await;
                exposure["ingress"] = Value::Null;
            }
        }
        story.settle().await;
        change(&mut story, exposure).await;
        story.pass(Duration::from_secs(15)).await;
        assert_eq!(story.ingress(), None, "{obstacle}");
        assert!(
            story.route().is_none() || read_filters(&story) == json!([login()]),
            "{obstacle}"
        );
        assert!(story.says().starts_with("False/"), "{obstacle}: {}", story.says());
    }
}

#[tokio::test(start_paused = true)]
async fn under_any_limit_an_extension_needs_consent_and_a_new_limit_opens_nothing() {
    let mut limited: Options = both();
    limited.guards.hostname_suffixes = vec!["site.test".into()];
    let objects = [cluster(), bucket(with(json!([caching(), login()])))];
    let mut story = Story::begin(true, &limited, objects).await;
    let words =
        "filters[1] names the kind \"AuthenticationFilter.routewright.dev\", which needs consent here";
    assert!(story.says().contains(words), "{}", story.says());
    assert!(list_routes(&story).is_empty());

    let mut consenting = both();
    consenting.guards.filter_kinds = vec!["AuthenticationFilter.routewright.dev".into()];
    story.restart(&consenting).await;
    let route = story.route();
    assert_eq!(read_filters(&story), json!([caching(), login()]));
    story.restart(&limited).await;
    assert!(story.says().contains(words), "{}", story.says());
    assert_eq!(story.route(), route);
}

#[tokio::test(start_paused = true)]
async fn an_adoption_waits_and_names_the_filters_that_it_would_drop() {
    let mut story = Story::exposed(Value::Null).await;
    let mut headers = caching();
    headers["responseHeaderModifier"]["add"] = json!([{"name": "X-Secret", "value": "hunter2"}]);
    let rewrite = json!({"type": "URLRewrite", "urlRewrite": {"hostname": "blog.site.test"}});
    let annotations = json!({"routewright.dev/adopt": story.bucket()["metadata"]["uid"]});
    let theirs = story.server.create(json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
        "metadata": {"namespace": "web", "name": "blog-website", "annotations": annotations},
        "spec": {"parentRefs": [{"name": "public"}], "rules": [{"filters": [rewrite, headers, login()]}]},
    }));
    change(&mut story, with(json!([caching()]))).await;
    let words = "that would drop its filters ExtensionRef to AuthenticationFilter login, ResponseHeaderModifier for x-secret; copy";
    assert!(
        story.says().starts_with("False/") && story.says().contains(words),
        "{}",
        story.says()
    );
    assert_eq!(story.route(), Some(theirs));

    change(&mut story, with(json!([headers, login()]))).await;
    accept(&mut story, "blog-website").await;
    assert!(story.says().starts_with("True/"), "{}", story.says());
    assert_eq!(read_filters(&story), json!([headers, login()]));
}
