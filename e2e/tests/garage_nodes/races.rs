//! Two tenants ask for one alias at the same moment.

use futures::future::try_join_all;
use routewright_e2e::scenario::stage::Stage;
use routewright_e2e::{Result, scenario};
use serde_json::{Value, json};

use crate::garage_nodes::site::{Site, await_reason, read_reason};

const RACES: usize = 100;
/// Races at once. Both objects of each race get a worker.
const BATCH: usize = 5;

/// Checks that exactly one object is ready, and that the alias leads to its bucket. Returns the loser.
async fn judge(site: &Site, tenants: [&Stage; 2], alias: &str, node: usize) -> Result<Value> {
    let ends =
        tenants.map(|tenant| await_reason(tenant, "GarageBucket", alias, &["BucketReady", "AliasTaken"]));
    let (ready, mut refused): (Vec<_>, Vec<_>) = try_join_all(ends)
        .await?
        .into_iter()
        .partition(|bucket| read_reason(bucket) == Some("BucketReady"));
    assert_eq!(ready.len(), 1, "ready buckets with the alias {alias}");
    assert_eq!(
        ready[0]["status"]["bucketId"],
        site.garage.node(node)?.bucket_id(alias).await?,
        "{alias}"
    );
    Ok(refused.remove(0))
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn of_two_buckets_that_race_for_an_alias_exactly_one_is_ready() {
    scenario(
        "of_two_buckets_that_race_for_an_alias_exactly_one_is_ready",
        async |s| {
            let (a, b) = (
                s.cluster.namespace("team-a").await?,
                s.cluster.namespace("team-b").await?,
            );
            let mut site = Site::start(&s, "consistent", &[a.name(), b.name()]).await?;
            let tenants = [
                &Stage::in_namespace(&s, a.name()).await?,
                &Stage::in_namespace(&s, b.name()).await?,
            ];
            let aliases: Vec<String> = (0..RACES).map(|n| format!("site-{n}")).collect();
            let mut close_races = 0;
            for batch in aliases.chunks(BATCH) {
                let applies = batch.iter().flat_map(|alias| {
                    let mut bucket = site.bucket(alias);
                    // The clean-up then needs no call to Garage.
                    bucket["spec"]["deletionPolicy"] = json!("Retain");
                    tenants.map(|tenant| tenant.apply(bucket.clone()))
                });
                try_join_all(applies).await?;
                for (n, alias) in batch.iter().enumerate() {
                    let loser = judge(&site, tenants, alias, n % 3).await?;
                    // The loser has a bucket only if both objects found the alias free.
                    close_races += usize::from(loser["status"]["bucketId"].is_string());
                }
            }
            let connections = site.garage.count_connections();
            assert!(
                close_races > 0 && !connections.contains(&0),
                "{close_races} close races, {connections:?}"
            );

            // No loser lists the alias, and a drift check changes no result.
            site.check_drift().await?;
            let buckets = site.list(0, "ListBuckets").await?;
            for (n, alias) in aliases.iter().enumerate() {
                let lists_it = |bucket: &&Value| {
                    bucket["globalAliases"]
                        .as_array()
                        .unwrap()
                        .contains(&json!(alias))
                };
                assert_eq!(buckets.iter().filter(lists_it).count(), 1, "{alias}");
                judge(&site, tenants, alias, n % 3).await?;
            }
            for tenant in tenants {
                s.cluster.kubectl([
                    "-n",
                    tenant.ns(),
                    "delete",
                    "garagebuckets",
                    "--all",
                    "--wait=false",
                ])?;
                for alias in &aliases {
                    tenant.gone("GarageBucket", alias).await?;
                }
            }
            Ok(())
        },
    )
    .await;
}
