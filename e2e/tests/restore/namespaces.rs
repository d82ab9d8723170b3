//! Namespaces that hold a GarageCluster, its token, a bucket and a key, and that the namespace controller empties.

use routewright_e2e::install::garage::{Garage, GarageOptions};
use routewright_e2e::install::operator::Operator;
use routewright_e2e::scenario;
use routewright_e2e::scenario::stage::Stage;
use serde_json::json;

use crate::restore::objects::*;

const NAMESPACES: usize = 20;

#[tokio::test]
#[ignore = "needs a cluster"]
async fn twenty_deleted_namespaces_leave_no_valid_key_and_no_finalizer() {
    let _turn = TURN.lock().await;
    scenario("twenty_deleted_namespaces_leave_no_valid_key_and_no_finalizer", async |s| {
        // Given an operator for all namespaces: a Role would go with its namespace
        let garage = Garage::deploy(s.cluster, s.ns(), "store", &GarageOptions::default()).await?;
        garage.create_website("shared").await?;
        let values = json!({"garageBuckets": {"enabled": true}, "garageKeys": {"enabled": true}});
        let _operator = Operator::process(s.cluster, values).await?;
        let (mut namespaces, mut keys) = (Vec::new(), Vec::new());
        for _ in 0..NAMESPACES {
            let namespace = s.cluster.namespace("preview").await?;
            let stage = Stage::in_namespace(&s, namespace.name()).await?;
            let cluster = json!({"name": "garage"});
            let bucket = object("GarageBucket", namespace.name(), json!({"clusterRef": cluster}));
            let entries = json!([
                {"globalAlias": "shared", "write": true}, {"bucketRef": {"name": namespace.name()}, "write": true},
            ]);
            let key = object("GarageKey", "worker", json!({"clusterRef": cluster, "bucketPermissions": entries}));
            for object in connect(&garage).into_iter().chain([bucket, key]) {
                stage.apply(object).await?;
            }
            namespaces.push((namespace, stage));
        }
        for (_, stage) in &namespaces {
            let key = await_key(stage, "worker").await?;
            garage.put("shared", "probe", &key, b"probe").await?;
            keys.push(key);
        }
        // When the namespaces are deleted, then they go
        let names = namespaces.iter().map(|(namespace, _)| namespace.name());
        s.cluster.kubectl(["delete", "namespace", "--timeout=240s"].into_iter().chain(names))?;
        // and Garage has nothing of them
        for key in &keys {
            assert_eq!(garage.s3_put("/shared/probe", key, b"probe").await?.status, 403);
        }
        assert_eq!((count(&garage, "ListKeys").await?, count(&garage, "ListBuckets").await?), (0, 1));
        Ok(())
    })
    .await;
}
