//! A node is down, or comes back without the latest writes.

use std::collections::BTreeSet;

use routewright_e2e::base::s3::Key;
use routewright_e2e::{Result, scenario};
use serde_json::json;

use crate::garage_nodes::site::{Site, await_reason};

/// Creates a bucket and a key of this name.
async fn create_pair(site: &Site, name: &str) -> Result<()> {
    site.home.apply(site.bucket(name)).await?;
    site.home
        .apply(json!({
            "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageKey", "metadata": {"name": name},
            "spec": {"clusterRef": {"name": "garage"}, "bucketPermissions": [{"bucketRef": {"name": name}, "write": true}]},
        }))
        .await?;
    await_reason(&site.home, "GarageKey", name, &["KeyReady"])
        .await
        .map(drop)
}

/// The ids of all buckets and keys in Garage.
async fn list_ids(site: &Site, node: usize) -> Result<BTreeSet<String>> {
    let all = [
        site.list(node, "ListBuckets").await?,
        site.list(node, "ListKeys").await?,
    ]
    .concat();
    Ok(all
        .iter()
        .map(|one| one["id"].as_str().unwrap().to_owned())
        .collect())
}

/// Checks that both objects are ready, and that the credentials in the Secret can write to the bucket.
async fn check_pair(site: &Site, name: &str, node: usize) -> Result<()> {
    await_reason(&site.home, "GarageBucket", name, &["BucketReady"]).await?;
    await_reason(&site.home, "GarageKey", name, &["KeyReady"]).await?;
    let secret = site.home.there("Secret", name).await?;
    let read = |entry: &str| {
        let bytes: k8s_openapi::ByteString = serde_json::from_value(secret["data"][entry].clone()).unwrap();
        String::from_utf8(bytes.0).unwrap()
    };
    let key = Key {
        id: read("access-key-id"),
        secret: read("secret-access-key"),
    };
    site.garage
        .node(node)?
        .put(name, "index.html", &key, b"page")
        .await
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn with_one_node_down_no_bucket_and_no_key_is_deleted() {
    scenario("with_one_node_down_no_bucket_and_no_key_is_deleted", async |s| {
        let mut site = Site::start(&s, "consistent", &[]).await?;
        // An empty bucket is the one that Garage would let go.
        site.home.apply(site.bucket("empty")).await?;
        await_reason(&site.home, "GarageBucket", "empty", &["BucketReady"]).await?;
        create_pair(&site, "before").await?;
        let before = list_ids(&site, 0).await?;
        assert_eq!(before.len(), 3);

        site.garage.kill(2)?;
        site.check_drift().await?;
        check_pair(&site, "before", 0).await?;
        assert_eq!(list_ids(&site, 0).await?, before);
        create_pair(&site, "during").await?;
        let during = list_ids(&site, 1).await?;
        assert!(during.is_superset(&before) && during.len() == 5, "{during:?}");

        // The node that missed those writes returns, and another one goes.
        site.garage.revive(2).await?;
        site.garage.connect().await?;
        site.garage.await_health().await?;
        site.garage.kill(0)?;
        site.check_drift().await?;
        for name in ["before", "during"] {
            check_pair(&site, name, 1).await?;
        }
        assert_eq!(list_ids(&site, 2).await?, during);

        for name in ["before", "during", "empty"] {
            let retain = json!({"spec": {"deletionPolicy": "Retain"}});
            site.home.merge("GarageBucket", name, retain).await?;
        }
        let kinds = "garagekeys,garagebuckets";
        s.cluster
            .kubectl(["-n", s.ns(), "delete", kinds, "--all", "--timeout=120s"])
            .map(drop)
    })
    .await;
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn a_node_that_is_behind_does_not_end_a_deletion() {
    scenario("a_node_that_is_behind_does_not_end_a_deletion", async |s| {
        // Given a bucket that one node has never seen, and only that node runs
        let mut site = Site::start(&s, "degraded", &[]).await?;
        site.garage.kill(2)?;
        site.home.apply(site.bucket("docs")).await?;
        await_reason(&site.home, "GarageBucket", "docs", &["BucketReady"]).await?;
        site.garage.kill(0)?;
        site.garage.kill(1)?;
        site.garage.revive(2).await?;
        assert_eq!(site.list(2, "ListBuckets").await?.len(), 0);
        // When the object is deleted, then it outlasts that node's "no such bucket"
        site.home.delete("GarageBucket", "docs").await?;
        await_reason(&site.home, "GarageBucket", "docs", &["DeletionUnconfirmed"]).await?;
        // and takes its bucket along once the other nodes are back.
        for node in [0, 1] {
            site.garage.revive(node).await?;
        }
        site.garage.connect().await?;
        site.home.gone("GarageBucket", "docs").await?;
        assert_eq!(site.list(0, "ListBuckets").await?.len(), 0);
        Ok(())
    })
    .await;
}
