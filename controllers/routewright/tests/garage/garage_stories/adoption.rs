//! A bucket object in another namespace than its cluster adopts a bucket only with the consent of the cluster's owner.

use routewright_garage::admin::GarageAdmin as _;
use serde_json::{Value, json};

use super::world::*;
use crate::support::*;

pub(super) fn grant(name: &str, namespace: &str, to: Value) -> Value {
    json!({
        "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageReferenceGrant",
        "metadata": {"namespace": "web", "name": name},
        "spec": {"from": [{"kind": "GarageBucket", "namespace": namespace}], "to": to},
    })
}

fn says(story: &Story) -> String {
    ready_of(story.server.get("GarageBucket", "storage", "blog").as_ref())
}

/// Garage has a bucket without an object, and a tenant with the plain grant asks for its id.
async fn ask(world: &World) -> (Story, String) {
    let id = world.garage.create_bucket("blog").await.unwrap().id.to_string();
    world.calls();
    let mut bucket = blog_with(json!({"clusterRef": {"name": "garage", "namespace": "web"}, "bucketId": id}));
    bucket["metadata"]["namespace"] = json!("storage");
    let plain = grant("plain", "storage", json!([{"kind": "GarageCluster"}]));
    let mut story = world.story([token(TOKEN), handle(), plain, bucket]).await;
    story.settle().await;
    (story, id)
}

#[tokio::test(start_paused = true)]
async fn without_consent_for_its_namespace_cluster_and_id_a_tenant_neither_adopts_nor_deletes() {
    let world = World::new();
    let (mut story, id) = ask(&world).await;
    for (n, (namespace, to)) in [
        ("storage", json!([{"kind": "GarageCluster", "bucketScope": "Referenced"}])),
        ("storage", json!([{"kind": "GarageCluster", "bucketIds": ["0".repeat(64)]}])),
        ("other", json!([{"kind": "GarageCluster", "bucketScope": "Cluster"}])),
        ("storage", json!([{"kind": "GarageCluster"}, {"kind": "GarageCluster", "name": "other", "bucketScope": "Cluster"}])),
    ]
    .into_iter()
    .enumerate()
    {
        put(&story.server, grant(&format!("grant-{n}"), namespace, to));
        story.settle().await;
        let says = says(&story);
        assert!(says.starts_with("False/BucketScopeDenied: spec.bucketId: "), "{n}: {says}");
        assert!(says.ends_with(&format!("name: garage, bucketIds: [{id}]}}]")), "{says}");
    }
    story.server.delete("GarageBucket", "storage", "blog");
    story.settle().await;
    assert_eq!(story.server.get("GarageBucket", "storage", "blog"), None);
    assert_eq!(world.calls(), NOTHING);
}

#[tokio::test(start_paused = true)]
async fn with_consent_a_tenant_adopts_and_stays_bound_when_the_consent_ends() {
    for field in ["bucketScope", "bucketIds"] {
        let world = World::new();
        let (mut story, id) = ask(&world).await;
        let value = if field == "bucketScope" {
            json!("Cluster")
        } else {
            json!([id])
        };
        let to = json!([{"kind": "GarageCluster", "name": "garage", field: value}]);
        put(&story.server, grant("restore", "storage", to));
        story.settle().await;
        assert!(says(&story).starts_with("True/"), "{}", says(&story));

        story.server.delete("GarageReferenceGrant", "web", "restore");
        story.settle().await;
        assert_eq!(writes(story.restart(&flags()).await), NOTHING);
        let change = json!({"spec": {"website": {"enabled": false}}});
        story.server.edit("GarageBucket", "storage", "blog", change);
        story.settle().await;
        assert!(!world.only().await.website_access);
    }
}
