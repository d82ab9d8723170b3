//! A switch of kind or Gateway keeps the old child until the new one is ready.

use std::time::Duration;

use serde_json::{Value, json};

use crate::support::*;

const ROUTE: &str = "blog-website";
const PROBE: &str = "blog-website-probe";
const STAYS: &str = "; until then HTTPRoute web/blog-website goes on serving blog.site.test";

pub(super) fn list_routes(story: &Story) -> Vec<Value> {
    let routes = story.server.list("HTTPRoute", "web");
    routes
        .iter()
        .map(|route| route["metadata"]["name"].clone())
        .collect()
}

/// Lets the first parent accept a route. Returns the operator's requests.
pub(super) async fn accept(story: &mut Story, name: &str) -> Vec<String> {
    let route = story.server.get("HTTPRoute", "web", name).unwrap();
    let good = [("Accepted", "True"), ("ResolvedRefs", "True")];
    let mut parent = story.parent(route["spec"]["parentRefs"][0].clone(), &good);
    for condition in parent["conditions"].as_array_mut().unwrap() {
        condition["observedGeneration"] = route["metadata"]["generation"].clone();
    }
    story
        .server
        .set_status("HTTPRoute", "web", name, json!({"parents": [parent]}));
    story.settle().await
}

pub(super) async fn serve(exposure: Value) -> Story {
    let mut story = Story::exposed(exposure).await;
    accept(&mut story, ROUTE).await;
    story
}

pub(super) async fn change(story: &mut Story, exposure: Value) -> Vec<String> {
    story.edit(json!({"spec": {"websiteExposure": exposure}}));
    story.settle().await
}

fn on(parent: Value) -> Value {
    json!({"ingress": null, "gateway": {"parentRefs": [parent]}})
}

#[tokio::test(start_paused = true)]
async fn an_ingress_serves_until_the_gateway_has_accepted_the_route() {
    let mut story = Story::exposed(by_ingress()).await;
    let ingress = story.ingress();
    assert_eq!(
        change(&mut story, on(json!({"name": "public"}))).await,
        ROUTE_CREATED
    );
    assert!(
        story
            .says()
            .ends_with("; until then Ingress web/blog-website goes on serving blog.site.test"),
        "{}",
        story.says()
    );
    assert_eq!(story.restart(&both()).await, NOTHING);
    assert_eq!(lines(&story.pass(Duration::from_secs(900)).await), NOTHING);
    assert_eq!(story.ingress(), ingress);

    accept(&mut story, ROUTE).await;
    assert_eq!(story.says(), "True/Exposed: HTTPRoute web/blog-website");
    assert_eq!(story.ingress(), None);
}

#[tokio::test(start_paused = true)]
async fn a_route_serves_while_the_ingress_is_refused_or_has_no_class() {
    for (wrong, words) in [
        (
            json!({"hostnames": ["www.shop.test"], "ingress": {}}),
            "an Ingress cannot rewrite it",
        ),
        (json!({"ingress": {"ingressClassName": "pubilc"}}), "pubilc"),
    ] {
        let mut story = serve(by_route()).await;
        let (route, mut wrong) = (story.route(), wrong);
        wrong["gateway"] = Value::Null;
        change(&mut story, wrong).await;
        let says = story.says();
        assert!(says.contains(words) && says.ends_with(STAYS), "{says}");
        assert_eq!(story.route(), route);

        change(
            &mut story,
            json!({"hostnames": null, "ingress": by_ingress()["ingress"]}),
        )
        .await;
        assert_eq!(story.says(), "True/Exposed: Ingress web/blog-website");
        assert_eq!(story.route(), None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_child_that_waits_for_its_replacement_ends_with_the_site() {
    for from in [by_ingress(), by_route()] {
        for end in [
            json!({"websiteExposure": null}),
            json!({"website": {"enabled": false}}),
        ] {
            let mut story = Story::exposed(from.clone()).await;
            if story.route().is_some() {
                accept(&mut story, ROUTE).await;
            }
            change(&mut story, on(json!({"name": "pubilc"}))).await;
            assert!(story.says().contains("goes on serving"), "{}", story.says());
            story.edit(json!({"spec": end}));
            story.settle().await;
            assert_eq!((story.ingress(), list_routes(&story)), (None, vec![]));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_condition_forgets_an_old_child_that_is_deleted_by_hand() {
    let mut story = Story::exposed(by_ingress()).await;
    change(&mut story, on(json!({"name": "pubilc"}))).await;
    story.server.delete("Ingress", "web", ROUTE);
    story.settle().await;
    assert!(!story.says().contains("goes on serving"), "{}", story.says());
    assert_eq!(story.ingress(), None);
}

#[tokio::test(start_paused = true)]
async fn an_old_child_that_loses_its_labels_under_a_later_leader_is_removed() {
    let no_class = json!({"gateway": null, "ingress": {"ingressClassName": "pubilc"}});
    for (kind, from, to) in [
        ("Ingress", by_ingress(), on(json!({"name": "pubilc"}))),
        ("HTTPRoute", by_route(), no_class),
    ] {
        let mut story = Story::exposed(from).await;
        change(&mut story, to).await;
        story.restart(&both()).await;
        story
            .server
            .edit(kind, "web", ROUTE, json!({"metadata": {"labels": null}}));
        story.settle().await;
        assert_eq!(story.server.get(kind, "web", ROUTE), None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_route_moves_only_after_the_new_gateway_has_accepted_a_probe() {
    let mut story = serve(by_route()).await;
    let route = story.route();
    for typo in [
        json!({"name": "iner"}),
        json!({"name": "public", "sectionName": "htps"}),
    ] {
        change(&mut story, on(typo)).await;
        let says = story.says();
        assert!(
            says.starts_with("False/NotReady: HTTPRoute web/blog-website-probe: Gateway web/")
                && says.ends_with(STAYS),
            "{says}"
        );
        assert_eq!(story.route(), route);
        assert_eq!(story.restart(&both()).await, NOTHING);
    }
    let probe = story.server.get("HTTPRoute", "web", PROBE).unwrap();
    let uid = story.bucket()["metadata"]["uid"].clone();
    assert_eq!(
        probe["spec"]["rules"][0]["matches"][0]["path"]["value"],
        format!("/routewright-probe-{}", uid.as_str().unwrap())
    );

    change(&mut story, on(json!({"name": "inner"}))).await;
    let calls = accept(&mut story, PROBE).await;
    assert_eq!(
        calls[..2],
        [
            "APPLY httproutes blog-website -> 200",
            "DELETE httproutes blog-website-probe -> 200"
        ]
    );
    assert_eq!(story.route().unwrap()["spec"]["parentRefs"][0]["name"], "inner");
    accept(&mut story, ROUTE).await;
    assert_eq!(story.says(), "True/Exposed: HTTPRoute web/blog-website");
    assert_eq!(list_routes(&story), [ROUTE]);
}

#[tokio::test(start_paused = true)]
async fn taking_a_switch_back_removes_the_probe_and_never_touches_the_route() {
    let mut story = serve(by_route()).await;
    let route = story.route();
    change(&mut story, on(json!({"name": "iner"}))).await;
    change(&mut story, by_route()).await;
    assert_eq!(story.says(), "True/Exposed: HTTPRoute web/blog-website");
    assert_eq!((story.route(), list_routes(&story)), (route, vec![json!(ROUTE)]));
}

#[tokio::test(start_paused = true)]
async fn a_parent_is_added_at_once_and_the_only_serving_one_stays() {
    let mut story = serve(by_route()).await;
    let both = json!({"gateway": {"parentRefs": [{"name": "public"}, {"name": "iner"}]}});
    assert_eq!(
        change(&mut story, both).await[0],
        "APPLY httproutes blog-website -> 200"
    );
    assert_eq!(list_routes(&story), [ROUTE]);
    let route = story.route();
    change(&mut story, on(json!({"name": "iner"}))).await;
    assert!(story.says().ends_with(STAYS), "{}", story.says());
    assert_eq!(story.route(), route);
    assert_eq!(
        change(&mut story, by_route()).await[0],
        "APPLY httproutes blog-website -> 200"
    );
}

#[tokio::test(start_paused = true)]
async fn another_backend_or_filter_reaches_a_served_route_only_after_its_probe() {
    let headers = json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": {"remove": ["Server"]}});
    for exposure in [
        json!({"backendRef": {"name": "garage", "port": 1}}),
        json!({"gateway": {"filters": [headers]}}),
    ] {
        let mut story = serve(by_route()).await;
        let spec = story.route().unwrap()["spec"].take();
        change(&mut story, exposure).await;
        assert!(story.says().ends_with(STAYS), "{}", story.says());
        assert_eq!(story.route().unwrap()["spec"], spec);
        accept(&mut story, PROBE).await;
        assert_ne!(story.route().unwrap()["spec"], spec);
        assert_eq!(list_routes(&story), [ROUTE]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_served_ingress_waits_for_its_new_class() {
    let mut story = Story::exposed(by_ingress()).await;
    let ingress = story.ingress();
    change(&mut story, json!({"ingress": {"ingressClassName": "inner"}})).await;
    let says = story.says();
    assert!(
        says.starts_with("False/") && says.contains("no such IngressClass"),
        "{says}"
    );
    assert_eq!(story.ingress(), ingress);
    story.server.create(
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "IngressClass",
        "metadata": {"name": "inner"}, "spec": {"controller": "example.org/controller"}}),
    );
    story.settle().await;
    assert_eq!(story.ingress().unwrap()["spec"]["ingressClassName"], "inner");
}

#[tokio::test(start_paused = true)]
async fn a_new_address_ends_the_switch_to_an_ingress_without_an_ingress_class() {
    for ingress in [json!({}), json!({"ingressClassName": "traefik"})] {
        let mut story = serve(by_route()).await;
        story.server.delete("IngressClass", "", "public");
        change(&mut story, json!({"gateway": null, "ingress": ingress})).await;
        assert!(story.says().ends_with(STAYS), "{}", story.says());
        give_address(&mut story).await;
        assert_eq!(story.restart(&both()).await, NOTHING);
        assert_eq!(story.route(), None);

        change(&mut story, json!({"ingress": {"tlsSecretName": "tls"}})).await;
        assert_eq!(story.says(), "True/Exposed: Ingress web/blog-website");
        let served = story.ingress();
        change(&mut story, json!({"ingress": {"ingressClassName": "typo"}})).await;
        assert_eq!(story.ingress(), served);
    }
}

#[tokio::test(start_paused = true)]
async fn an_address_that_outlasts_its_ingress_class_proves_nothing() {
    let mut story = Story::exposed(by_ingress()).await;
    give_address(&mut story).await;
    story.server.delete("IngressClass", "", "public");
    story.restart(&both()).await;
    assert!(
        story.says().contains("there is no IngressClass public"),
        "{}",
        story.says()
    );
}

async fn give_address(story: &mut Story) {
    let address = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.7"}]}});
    story.server.set_status("Ingress", "web", ROUTE, address);
    story.settle().await;
}
