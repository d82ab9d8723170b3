//! A website that was deleted by mistake comes back by the steps of its Warning, and only in its own namespace.

use routewright::app::Options;
use serde_json::{Value, json};

use super::{adoption::grant, emptying::fill, world::*};
use crate::support::*;

pub(super) const TENANT: &str = "storage";

pub(super) fn build_site(namespace: &str, id: Option<&str>, policy: &str) -> Value {
    let mut site = blog_with(json!({"deletionPolicy": policy, "websiteExposure": by_route()}));
    site["metadata"]["namespace"] = json!(namespace);
    site["spec"]["clusterRef"]["namespace"] = json!("web");
    site["spec"]["websiteExposure"]["backendRef"] = json!({"name": "garage"});
    if let Some(id) = id {
        site["spec"]["bucketId"] = json!(id);
    }
    site
}

fn limited() -> Options {
    let mut options = flags();
    options.enable_gateway_api = true;
    options.guards.hostname_suffixes = vec!["site.test".into()];
    options
}

async fn begin(world: &World, policy: &str) -> Story {
    let server = server(true);
    put(
        &server,
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "neighbour"}}),
    );
    for namespace in [TENANT, "neighbour"] {
        put(
            &server,
            grant(namespace, namespace, json!([{"kind": "GarageCluster"}])),
        );
    }
    for object in [token(TOKEN), handle(), build_site(TENANT, None, policy)] {
        put(&server, object);
    }
    let story = Story::beside(server, &limited(), Some(world.access())).await;
    fill(world).await;
    story
}

/// Deletes the tenant's site, and returns the Warning.
async fn prune(story: &mut Story) -> String {
    story.server.delete("GarageBucket", TENANT, "blog");
    assert!(
        story
            .settle()
            .await
            .contains(&"EVENT Warning SiteOffline".to_owned())
    );
    events(story, TENANT, "SiteOffline").remove(0)
}

/// Applies the manifest with the id of the Warning, and returns the condition.
async fn adopt(story: &mut Story, namespace: &str, warning: &str) -> String {
    let (_, id) = warning.split_once("spec.bucketId: ").unwrap();
    put(&story.server, build_site(namespace, Some(id), "Retain"));
    after(story, 20).await;
    ready_of(story.server.get("GarageBucket", namespace, "blog").as_ref())
}

#[tokio::test(start_paused = true)]
async fn a_tenant_alone_brings_its_deleted_site_back_and_a_neighbour_cannot() {
    for policy in ["Delete", "Retain"] {
        let world = World::new();
        let mut story = begin(&world, policy).await;
        let before = world.only().await;
        let warning = prune(&mut story).await;
        if warning.contains("set spec.deletionPolicy: Retain") {
            story.server.edit(
                "GarageBucket",
                TENANT,
                "blog",
                json!({"spec": {"deletionPolicy": "Retain"}}),
            );
        }
        story.restart(&limited()).await;
        assert_eq!(story.server.list("HTTPRoute", TENANT).len(), 0);
        let cluster = story.server.get("GarageCluster", "web", "garage").unwrap();
        assert!(!cluster.to_string().contains(before.id.as_str()));

        assert!(
            adopt(&mut story, "neighbour", &warning)
                .await
                .starts_with("False/BucketScopeDenied")
        );
        assert!(adopt(&mut story, TENANT, &warning).await.starts_with("True/"));
        assert_eq!(story.server.list("HTTPRoute", TENANT).len(), 1);
        assert_eq!(world.only().await, before);
    }
}

#[tokio::test(start_paused = true)]
async fn the_way_back_ends_when_the_bucket_passes_to_another_namespace() {
    let world = World::new();
    let mut story = begin(&world, "Retain").await;
    let warning = prune(&mut story).await;
    assert_eq!(world.calls(), NOTHING);
    assert!(adopt(&mut story, "web", &warning).await.starts_with("True/"));
    delete(&story);
    gone(&story).await;
    assert!(
        adopt(&mut story, TENANT, &warning)
            .await
            .starts_with("False/BucketScopeDenied")
    );
}

#[tokio::test(start_paused = true)]
async fn without_a_cluster_for_the_record_the_warning_asks_for_a_grant() {
    let mut story = begin(&World::new(), "Retain").await;
    story.server.delete("GarageCluster", "web", "garage");
    story.settle().await;
    assert!(prune(&mut story).await.contains("a grant with bucketIds"));
    assert_eq!(story.server.get("GarageBucket", TENANT, "blog"), None);
}
