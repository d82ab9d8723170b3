//! The Service behind a website: its defaults, and the status while it or its port is missing.

use serde_json::{Value, json};

use super::switches::{change, serve};
use crate::support::*;

const EXPOSED: &str = "True/Exposed: Ingress web/blog-website";

/// A Service with the ports of Garage's own Helm chart.
fn chart_service(name: &str) -> Value {
    garage_service("web", name, &[("s3-api", 3900), ("s3-web", 3902)])
}

fn ingress_to(backend: Value) -> Value {
    json!({"ingress": {"ingressClassName": "public"}, "backendRef": backend})
}

fn switch_to(backend: Value) -> Value {
    let mut exposure = ingress_to(backend);
    exposure["gateway"] = Value::Null;
    exposure
}

fn read_backend(story: &Story) -> Value {
    story.ingress().unwrap()["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"].take()
}

fn count_warnings(story: &Story) -> usize {
    let events = story.events().into_iter();
    events
        .filter(|event| event.starts_with("Warning BackendMissing: "))
        .count()
}

fn connect_to(url: &str) -> Value {
    let mut cluster = cluster();
    cluster["spec"].as_object_mut().unwrap().remove("storage");
    cluster["spec"]["connectTo"] = json!({"adminApiEndpoint": url, "adminTokenSecretRef": {"name": "token"}});
    cluster
}

#[tokio::test(start_paused = true)]
async fn a_missing_service_or_port_withdraws_exposed_until_it_is_back() {
    for mut story in [Story::exposed(by_ingress()).await, serve(by_route()).await] {
        let (exposed, children) = (story.says(), (story.ingress(), story.route()));
        story.server.delete("Service", "web", "garage");
        story.settle().await;
        let says = story.says();
        assert!(
            says.starts_with("False/NotReady") && says.contains("Service web/garage does not exist"),
            "{says}"
        );

        story
            .server
            .create(garage_service("web", "garage", &[("s3", 3900)]));
        story.settle().await;
        let says = story.says();
        assert!(
            says.starts_with("False/NotReady") && says.contains("name one of [3900]"),
            "{says}"
        );
        assert_eq!(count_warnings(&story), 2);

        let ports = json!({"spec": {"ports": [{"name": "web", "port": 3902}]}});
        story.server.edit("Service", "web", "garage", ports);
        story.settle().await;
        assert_eq!(
            (story.says(), (story.ingress(), story.route())),
            (exposed, children)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_backend_without_a_port_reaches_garage_by_both_kinds_and_keeps_that_port() {
    let mut exposure = by_route();
    exposure["backendRef"] = json!({"name": "chart"});
    let mut story = serve(exposure).await;
    story.server.create(chart_service("chart"));
    change(&mut story, switch_to(json!({"name": "chart"}))).await;
    assert_eq!(
        read_backend(&story),
        json!({"name": "chart", "port": {"number": 3902}})
    );
    assert_eq!((story.says().as_str(), story.route()), (EXPOSED, None));

    story.server.deny(OPERATOR, "list", "services");
    assert_eq!(story.restart(&both()).await, NOTHING);
}

#[tokio::test(start_paused = true)]
async fn an_ingress_that_works_by_the_name_of_its_port_is_the_same_with_and_without_the_services() {
    let mut story = Story::exposed(ingress_to(json!({"name": "garage"}))).await;
    assert_eq!(
        read_backend(&story),
        json!({"name": "garage", "port": {"name": "web"}})
    );
    story.server.deny(OPERATOR, "list", "services");
    assert_eq!(story.restart(&both()).await, NOTHING);
}

#[tokio::test(start_paused = true)]
async fn without_the_right_to_read_services_no_backend_is_judged() {
    let server = server(true);
    server.deny(OPERATOR, "list", "services");
    put(&server, cluster());
    put(&server, bucket(ingress_to(json!({"name": "absent"}))));
    let mut story = Story::on(server, &both()).await;
    assert_eq!(story.settle().await, INGRESS_CREATED);
    assert_eq!(story.says(), EXPOSED);
}

#[tokio::test(start_paused = true)]
async fn an_external_name_and_a_service_of_another_tenant_are_not_judged() {
    let mut outside = garage_service("web", "outside", &[]);
    outside["spec"] = json!({"type": "ExternalName", "externalName": "garage.example.com"});
    let site = bucket(ingress_to(json!({"name": "outside", "port": 3902})));
    assert_eq!(
        Story::begin(true, &both(), [outside, cluster(), site])
            .await
            .says(),
        EXPOSED
    );

    let mut exposure = by_route();
    exposure["backendRef"] = json!({"namespace": "storage", "name": "guess"});
    let story = Story::exposed(exposure).await;
    assert!(
        !story.says().contains("guess") && count_warnings(&story) == 0,
        "{}",
        story.says()
    );
}

#[tokio::test(start_paused = true)]
async fn a_misspelt_backend_leaves_the_serving_child_until_its_service_arrives() {
    for mut story in [Story::exposed(by_ingress()).await, serve(by_route()).await] {
        let before = story.route().or(story.ingress());
        change(&mut story, switch_to(json!({"name": "late"}))).await;
        let says = story.says();
        assert!(
            says.contains("Service web/late does not exist") && says.contains("goes on serving"),
            "{says}"
        );
        assert_eq!(story.route().or(story.ingress()), before);

        story.server.create(chart_service("late"));
        story.settle().await;
        assert_eq!((story.says().as_str(), story.route()), (EXPOSED, None));
        assert_eq!(read_backend(&story)["name"], "late");
    }
}

#[tokio::test(start_paused = true)]
async fn the_default_backend_leads_to_the_pods_of_the_admin_api() {
    let mut stranger = chart_service("store");
    stranger["spec"]["selector"] = json!({"app": "another"});
    let admin = garage_service("web", "store-admin", &[("admin", 3903)]);
    for (host, services, expected) in [
        (
            "store-headless.web.svc",
            [chart_service("store"), chart_service("store-headless")],
            Some("store"),
        ),
        (
            "store-admin.web",
            [chart_service("store"), admin.clone()],
            Some("store"),
        ),
        (
            "store-headless.web.svc",
            [stranger.clone(), chart_service("store-headless")],
            Some("store-headless"),
        ),
        ("store-admin.web.svc", [stranger, admin.clone()], None),
        (
            "garage.storage.svc",
            [chart_service("store"), admin.clone()],
            None,
        ),
        ("garage.example.com", [chart_service("store"), admin], None),
    ] {
        let objects = [connect_to(&format!("http://{host}:3903")), bucket(by_ingress())];
        let mut story = Story::begin(true, &both(), objects).await;
        services.into_iter().for_each(|one| put(&story.server, one));
        story.settle().await;
        match expected {
            Some(name) => assert_eq!(
                read_backend(&story),
                json!({"name": name, "port": {"number": 3902}})
            ),
            None => assert!(
                story.ingress().is_none() && story.says().contains("name the backend"),
                "{host}"
            ),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_default_backend_does_not_replace_a_proxy_whose_field_is_lost() {
    let proxy = garage_service("web", "proxy", &[("http", 4180)]);
    let site = bucket(ingress_to(json!({"name": "proxy", "port": 4180})));
    let mut story = Story::begin(
        true,
        &both(),
        [proxy, connect_to("http://garage.web.svc:3903"), site],
    )
    .await;
    change(&mut story, json!({"backendRef": null})).await;
    assert_eq!(read_backend(&story)["name"], "proxy");
    assert!(story.says().contains("name the backend"), "{}", story.says());
}
