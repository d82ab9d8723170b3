//! Objects that the real API server accepts and a plain JSON decoder does not survive.

use routewright_e2e::install::operator::Operator;
use routewright_e2e::scenario;
use routewright_e2e::scenario::stage::{Kind, Stage, both, restart};
use serde_json::json;

#[tokio::test]
#[ignore = "needs a cluster"]
async fn hostile_buckets_stop_neither_the_watch_nor_the_list() {
    scenario("hostile_buckets_stop_neither_the_watch_nor_the_list", async |s| {
        s.cluster.gateway_crds("standard").await?;
        let stage = Stage::new(&s).await?;
        let mut operator = Operator::process(s.cluster, both(s.ns())).await?;
        stage.usual_garage().await?;
        // Given buckets whose open field is too deep, too large as a tree, or has a key that serde_json reserves
        let deep = (0..200).fold(json!(0), |inner, _| json!({"a": inner}));
        let large = json!({"a": vec![json!({"a": 0}); 50_000]});
        let reserved = json!({"$serde_json::private::RawValue": 1});
        for (name, lifecycle) in [("deep", deep), ("large", large), ("reserved", reserved)] {
            let bucket = json!({
                "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket",
                "metadata": {"namespace": s.ns(), "name": name},
                "spec": {"clusterRef": {"name": "none"}, "lifecycle": lifecycle,
                         "website": {"enabled": true}, "websiteExposure": {"ingress": {}}},
            });
            s.cluster.apply(&bucket.to_string())?;
            let status = json!({"status": {"bucketId": name, "globalAlias": name}}).to_string();
            let patch = ["patch", "--subresource=status", "--type=merge", "-p", &status];
            s.cluster
                .kubectl(patch.into_iter().chain(["-n", s.ns(), "garagebucket", name]))?;
        }
        // Then other buckets are exposed, before and after a restart
        let exposure = Kind::Ingress.exposure(&[], json!({}));
        stage.bucket("watched", &exposure).await?;
        Kind::Ingress.settled(&stage, "watched").await?;
        restart(&mut operator).await?;
        stage.bucket("listed", &exposure).await?;
        Kind::Ingress.settled(&stage, "listed").await?;
        // And the hostile ones get their conditions, without retries
        let wait = [
            "wait",
            "--for=condition=WebsiteExposed=false",
            "-n",
            s.ns(),
            "garagebuckets",
        ];
        s.cluster
            .kubectl(wait.into_iter().chain(["deep", "large", "reserved"]))?;
        stage.calm(&operator).await?;
        s.cluster.kubectl([
            "delete",
            "-n",
            s.ns(),
            "garagebuckets",
            "deep",
            "large",
            "reserved",
        ])?;
        Ok(())
    })
    .await;
}
