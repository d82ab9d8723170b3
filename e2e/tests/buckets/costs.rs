//! The requests that buckets and keys cost with a real API server and a real Garage. `cargo bench-local keys` measures the times.

use std::time::Duration;

use routewright_e2e::bench::keys::{KeyTrial, PhaseCost, Tally};
use routewright_e2e::scenario;

const SIZE: usize = 10;

fn sum(counts: &Tally, is_counted: impl Fn(&str) -> bool) -> usize {
    counts
        .iter()
        .filter(|(what, _)| is_counted(what))
        .map(|(_, n)| n)
        .sum()
}

/// Checks that each object cost these writes to Garage exactly once, and a bounded number of other requests.
fn check_cost(cost: &PhaseCost, writes: &[&str]) {
    let written = cost.garage.iter().filter(|(call, _)| !call.starts_with("Get"));
    let written: Vec<_> = written.map(|(call, n)| (call.as_str(), *n)).collect();
    assert_eq!(
        written,
        writes.iter().map(|call| (*call, SIZE)).collect::<Vec<_>>(),
        "{cost:?}"
    );
    assert!(
        sum(&cost.garage, |call| call.starts_with("Get")) <= 8 * SIZE,
        "{cost:?}"
    );
    assert!(
        (3 * SIZE..=14 * SIZE).contains(&sum(&cost.api_server, |_| true)),
        "{cost:?}"
    );
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn buckets_and_keys_cost_bounded_requests_and_no_write_while_idle() {
    scenario(
        "buckets_and_keys_cost_bounded_requests_and_no_write_while_idle",
        async |s| {
            let trial = KeyTrial::start(&s).await?;
            // When buckets come, and then a key for each
            let writes = [
                "AddBucketAlias",
                "CreateBucket",
                "RemoveBucketAlias",
                "UpdateBucket",
            ];
            check_cost(&trial.create_buckets(SIZE).await?, &writes);
            check_cost(&trial.create_keys(SIZE).await?, &["AllowBucketKey", "CreateKey"]);
            // Then the idle operator only reads Garage, and the token of its health probe
            let idle = trial.watch_idle(Duration::from_secs(3)).await?;
            assert_eq!(sum(&idle.garage, |call| !call.starts_with("Get")), 0, "{idle:?}");
            let is_unexpected = |what: &str| what != "get secrets 200" && !what.starts_with("watch ");
            assert_eq!(sum(&idle.api_server, is_unexpected), 0, "{idle:?}");
            // The operator must release the objects while it runs.
            let kinds = "garagekeys,garagebuckets";
            s.cluster
                .kubectl(["-n", s.ns(), "delete", kinds, "--all", "--timeout=120s"])
                .map(drop)
        },
    )
    .await;
}
