//! Each field of each CRD is misspelt, and moved one level up and down, with both kinds of `kubectl apply`. It is also moved
//! next to `spec`, with the lenient validation of Helm 3. `E2E_SLIP_STEP=17` plays every 17th slip.
//!
//!     E2E_KUBERNETES=1.34 E2E_GARAGE=2.2 cargo e2e test field_slips

mod cases;
mod kubectl;
mod naming;
mod opening;

use routewright_e2e::base::env::read_variable;
use routewright_e2e::install::operator::Operator;
use routewright_e2e::{Error, scenario};
use serde_json::json;
use tokio::sync::Mutex;

use crate::mistakes::venue::Venue;

/// Each test runs an operator for the whole cluster.
static TURN: Mutex<()> = Mutex::const_new(());

fn read_step() -> usize {
    read_variable("E2E_SLIP_STEP").map_or(1, |step| step.parse().unwrap())
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn each_slip_is_refused_or_named() {
    let _turn = TURN.lock().await;
    scenario("named_slips", async |s| {
        let on = json!({"enabled": true});
        let tyk = json!({"enabled": true, "extensions": ["all"], "sessions": on});
        let values = json!({"tyk": tyk, "garageBuckets": on, "garageKeys": on, "logLevel": "info"});
        let _operator = Operator::process(s.cluster, values).await?;
        let lost = naming::list_lost(s.cluster, read_step()).await?;
        assert!(lost.is_empty(), "{lost:#?}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a cluster"]
async fn no_slip_opens_a_site_or_route() {
    let _turn = TURN.lock().await;
    scenario("closed_slips", async |s| {
        if s.cluster.control_plane().is_none() {
            return Err(Error::other(
                "the logins need a control plane without Pods: set E2E_KUBERNETES",
            ));
        }
        let open = opening::list_open(&Venue::open(&s).await?, read_step()).await?;
        assert!(open.is_empty(), "{open:#?}");
        Ok(())
    })
    .await;
}
