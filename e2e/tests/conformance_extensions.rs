//! The conformance suite of Gateway API with every extension, against the stand-in for Tyk; writes no report. A program of its
//! own, because the suite's objects have fixed names and each run needs a fresh node.

use routewright_e2e::install::tyk::Which;
use routewright_e2e::{conformance, scenario};

#[tokio::test]
#[ignore = "needs a cluster"]
async fn with_extensions_the_whole_core_passes() {
    scenario("with_extensions_the_whole_core_passes", async |s| {
        let options = conformance::RunOptions {
            extensions: true,
            ..Default::default()
        };
        let outcome = conformance::run(s.cluster, Which::Double, options).await?;
        assert_eq!(outcome.wrong(), Vec::<String>::new(), "{}", outcome.table());
        assert_eq!(outcome.core(), (40, 40));
        Ok(())
    })
    .await;
}
