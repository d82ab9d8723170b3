//! Runs each example as it is written, and the builder that the examples use.

#[path = "../../examples/bare_layers.rs"]
#[allow(dead_code, unreachable_pub)]
mod bare_layers;
mod builder;
use crate::common;
mod comparison;
#[path = "../../examples/deployment.rs"]
#[allow(dead_code, unreachable_pub)]
mod deployment;
#[path = "../../examples/effects.rs"]
#[allow(dead_code, unreachable_pub)]
mod effects;
#[path = "../../examples/operator.rs"]
#[allow(dead_code, unreachable_pub)]
mod operator;
#[path = "../../examples/optional_kind.rs"]
#[allow(dead_code, unreachable_pub)]
mod optional_kind;
#[path = "../../examples/plain_kube.rs"]
#[allow(dead_code, unreachable_pub)]
mod plain_kube;
#[path = "../../examples/shared_status.rs"]
#[allow(dead_code, unreachable_pub)]
mod shared_status;

use std::{future::pending, time::Duration};

use common::eventually;
use fake_apiserver::{ApiServer, ResourceDef};
use reconcile_kit::{ErrorClass, Outcome};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

fn page(text: &str) -> Value {
    json!({
        "apiVersion": "example.org/v1", "kind": "Page", "metadata": {"name": "home", "namespace": "shop"},
        "spec": {"text": text},
    })
}

fn world() -> ApiServer {
    let server = ApiServer::new();
    server.serve(ResourceDef::custom("example.org", "v1", "Page", "pages"));
    server.namespace("shop");
    server
}

async fn says(server: &ApiServer, status: &str, reason: &str, generation: u64) {
    eventually(
        server,
        &format!("{status}/{reason} of generation {generation}"),
        || {
            let page = server.get("Page", "shop", "home")?;
            let ready = &page["status"]["conditions"][0];
            let said = ready["status"] == status
                && ready["reason"] == reason
                && ready["observedGeneration"] == generation;
            said.then_some(())
        },
    )
    .await;
}

#[test]
fn a_whole_operator_takes_less_than_85_lines() {
    let lines = include_str!("../../examples/operator.rs").lines().count();
    assert!(lines < 85, "{lines} lines");
}

#[tokio::test(start_paused = true)]
async fn a_page_is_published_changed_and_leaves_nothing_behind() {
    let server = world();
    let stop = CancellationToken::new();
    let running = tokio::spawn(operator::run(
        server.client_as("pages"),
        0,
        stop.clone().cancelled_owned(),
    ));
    let text = || {
        server
            .get("ConfigMap", "shop", "home")
            .map(|m| m["data"]["index.html"].clone())
    };

    server.create(page("hello"));
    says(&server, "True", "Published", 1).await;
    assert_eq!(text(), Some(json!("hello")));

    server.edit("Page", "shop", "home", json!({"spec": {"text": "bye"}}));
    says(&server, "True", "Published", 2).await;
    assert_eq!(text(), Some(json!("bye")));

    server.edit(
        "ConfigMap",
        "shop",
        "home",
        json!({"data": {"index.html": "defaced"}}),
    );
    eventually(&server, "the edit to be undone", || {
        (text() == Some(json!("bye"))).then_some(())
    })
    .await;

    server.delete("Page", "shop", "home");
    eventually(&server, "nothing left", || {
        (server.list("Page", "shop").is_empty() && server.list("ConfigMap", "shop").is_empty()).then_some(())
    })
    .await;
    stop.cancel();
    running.await.unwrap().unwrap();
    assert_eq!(server.open_watches("*"), 0, "every watch has ended");
}

#[tokio::test(start_paused = true)]
async fn a_page_whose_name_is_taken_says_so_and_is_published_when_the_name_is_free() {
    let server = world();
    server.create(json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "home", "namespace": "shop"},
        "data": {"index.html": "mine"},
    }));
    let stop = CancellationToken::new();
    let running = tokio::spawn(operator::run(
        server.client_as("pages"),
        0,
        stop.clone().cancelled_owned(),
    ));

    server.create(page("hello"));
    says(&server, "False", "NameTaken", 1).await;
    let theirs = server.get("ConfigMap", "shop", "home").unwrap();
    assert_eq!(theirs["data"]["index.html"], "mine");

    server.delete("ConfigMap", "shop", "home");
    says(&server, "True", "Published", 1).await;
    stop.cancel();
    running.await.unwrap().unwrap();
}

#[test]
fn the_readme_shows_the_example_that_the_tests_run() {
    assert!(include_str!("../../README.md").contains(include_str!("../../examples/operator.rs")));
    assert!(include_str!("../../README.md").contains(include_str!("../../examples/deployment.rs")));
}

#[test]
fn the_readme_names_the_versions_whose_types_the_api_has() {
    let (readme, workspace) = (
        include_str!("../../README.md"),
        include_str!("../../../Cargo.toml"),
    );
    for name in ["kube", "k8s-openapi"] {
        let [shown, used] = [readme, workspace].map(|text| {
            let line = text.lines().find(|line| line.starts_with(&format!("{name} = ")));
            line.unwrap().split('"').nth(1).unwrap()
        });
        assert_eq!(shown, used, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_page_is_ready_only_while_its_deployment_serves_the_current_text() {
    let server = world();
    server.serve(ResourceDef::custom("apps", "v1", "Deployment", "deployments"));
    tokio::spawn(deployment::run(server.client_as("pages"), pending::<()>()));
    let ready_replicas = || {
        server.get("Page", "shop", "home").unwrap()["status"]
            .get("readyReplicas")
            .cloned()
    };
    let set_status = |status| server.set_status("Deployment", "shop", "home", status);
    server.create(page("hello"));
    says(&server, "False", "RollingOut", 1).await;
    assert_eq!(ready_replicas(), None);

    set_status(json!({"observedGeneration": 1, "replicas": 1, "updatedReplicas": 1, "readyReplicas": 1}));
    says(&server, "True", "Served", 1).await;
    assert_eq!(ready_replicas(), Some(json!(1)));

    // The status of the Deployment still describes the old text.
    server.edit("Page", "shop", "home", json!({"spec": {"text": "bye"}}));
    says(&server, "False", "RollingOut", 2).await;
    set_status(json!({"observedGeneration": 2, "replicas": 1, "updatedReplicas": 1}));
    eventually(&server, "the removal of the field", || {
        ready_replicas().is_none().then_some(())
    })
    .await;

    tokio::time::sleep(Duration::from_secs(60)).await;
    let mark = server.mark();
    tokio::time::sleep(Duration::from_secs(3600)).await;
    assert_eq!(server.writes_since(mark).len(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_second_replica_writes_only_after_the_leader_has_stopped() {
    let (server, stop) = (world(), CancellationToken::new());
    let first = tokio::spawn(operator::run(
        server.client_as("first"),
        0,
        stop.clone().cancelled_owned(),
    ));
    server.create(page("hello"));
    says(&server, "True", "Published", 1).await;
    tokio::spawn(operator::run(server.client_as("second"), 0, pending::<()>()));
    tokio::time::sleep(Duration::from_secs(60)).await;
    server.edit("Page", "shop", "home", json!({"spec": {"text": "two"}}));
    says(&server, "True", "Published", 2).await;
    assert!(
        !server
            .calls()
            .iter()
            .any(|call| call.user == "second" && call.verb.is_write())
    );

    stop.cancel();
    first.await.unwrap().unwrap();
    server.edit("Page", "shop", "home", json!({"spec": {"text": "three"}}));
    says(&server, "True", "Published", 3).await;
}

#[tokio::test(start_paused = true)]
async fn a_file_is_retried_restored_by_the_resync_and_removed_before_its_page() {
    let server = world();
    let folder = std::env::temp_dir().join(format!("reconcile-kit-effects-{}", std::process::id()));
    let file = folder.join("shop.home");
    tokio::spawn(effects::run(server.client(), folder.clone(), pending::<()>()));
    server.create(page("hello"));
    says(&server, "False", "Failed", 1).await;
    std::fs::create_dir(&folder).unwrap();
    says(&server, "True", "Written", 1).await;

    tokio::time::sleep(Duration::from_secs(60)).await;
    std::fs::write(&file, "defaced").unwrap();
    tokio::time::sleep(Duration::from_secs(700)).await;
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "hello");

    server.delete("Page", "shop", "home");
    eventually(&server, "the release", || {
        server.list("Page", "shop").is_empty().then_some(())
    })
    .await;
    std::fs::remove_dir(&folder).expect("the folder is empty");
}

#[tokio::test(start_paused = true)]
async fn a_page_follows_a_kind_that_comes_and_goes() {
    let server = world();
    tokio::spawn(optional_kind::run(server.client(), pending::<()>()));
    server.create(page("hello"));
    says(&server, "False", "KindNotServed", 1).await;
    server.create(json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "previews.previews.example.org"},
        "spec": {
            "group": "previews.example.org", "scope": "Namespaced", "names": {"kind": "Preview", "plural": "previews"},
            "versions": [{
                "name": "v1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}},
            }],
        },
    }));
    says(&server, "True", "Previewed", 1).await;
    assert_eq!(
        server.get("Preview", "shop", "home").unwrap()["spec"]["text"],
        "hello"
    );
    server.delete("CustomResourceDefinition", "", "previews.previews.example.org");
    says(&server, "False", "KindNotServed", 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_shared_list_keeps_the_entry_of_another_controller() {
    let server = world();
    let reviews = || server.get("Page", "shop", "home").unwrap()["status"]["reviews"].clone();
    let await_accepted = async |index: usize| {
        eventually(&server, "our entry", || {
            (reviews()[index]["conditions"][0]["status"] == "True").then_some(())
        })
        .await;
    };
    tokio::spawn(shared_status::run(server.client(), pending::<()>()));
    server.create(page("hello"));
    await_accepted(0).await;
    let foreign = json!({"controllerName": "example.org/spelling", "topic": "length", "typos": 0});
    server.set_status("Page", "shop", "home", json!({"reviews": [foreign]}));
    await_accepted(1).await;
    assert_eq!(reviews()[0], foreign);
}

#[tokio::test(start_paused = true)]
async fn bare_layers_turn_a_hang_and_an_error_into_retries() {
    let outcomes = bare_layers::run().await.unwrap();
    assert!(
        matches!(
            outcomes[..],
            [
                Outcome::Failed {
                    class: ErrorClass::Timeout,
                    ..
                },
                Outcome::Failed {
                    class: ErrorClass::Conflict,
                    ..
                },
                Outcome::Done
            ]
        ),
        "{outcomes:?}"
    );
}
