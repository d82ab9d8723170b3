//! The conformance suite of Gateway API against the stand-in for Tyk, as `cargo e2e conformance` runs it; writes no report.

use routewright_e2e::install::tyk::Which;
use routewright_e2e::{conformance, scenario};

#[tokio::test]
#[ignore = "needs a cluster"]
async fn what_the_source_allows_of_the_core_passes() {
    scenario("what_the_source_allows_of_the_core_passes", async |s| {
        let outcome = conformance::run(s.cluster, Which::Double, conformance::RunOptions::default()).await?;
        assert_eq!(outcome.wrong(), Vec::<String>::new(), "{}", outcome.table());
        assert_eq!((outcome.status(), outcome.core()), ((17, 17), (29, 40)));
        Ok(())
    })
    .await;
}
