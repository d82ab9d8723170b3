//! Runs a scenario in a namespace of its own, and collects evidence when it fails.

use std::sync::Arc;

use futures::FutureExt as _;
use futures::TryStreamExt as _;
use kube::Client;
use kube::api::{Api, DeleteParams};
use kube::runtime::WatchStreamExt as _;

use crate::backend::external::{self};
use crate::base::env::SWITCH;
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh::say;
use crate::base::skip::report_skip;
use crate::base::wait::{self, PATIENCE};
use crate::cluster::{Cluster, Namespace, reset};
use crate::scenario::catalog;

/// The resources of one scenario.
pub struct Scenario {
    /// The cluster, shared with the other scenarios of this process.
    pub cluster: &'static Cluster,
    /// A namespace of its own.
    pub namespace: Namespace<'static>,
    /// Its name.
    pub name: &'static str,
}

impl Scenario {
    /// The name of its namespace.
    pub fn ns(&self) -> &str {
        self.namespace.name()
    }

    /// A client with all rights.
    ///
    /// # Errors
    /// As [`Cluster::client`].
    pub async fn client(&self) -> Result<Client> {
        self.cluster.client().await
    }

    /// Deletes an object by the API and waits until it is gone.
    ///
    /// # Errors
    /// When it stays.
    pub async fn remove<K>(&self, api: &Api<K>, name: &str) -> Result<()>
    where
        K: kube::Resource + Clone + serde::de::DeserializeOwned + std::fmt::Debug,
    {
        api.delete(name, &DeleteParams::default()).await?;
        wait::eventually(&format!("{name} gone"), PATIENCE, || async {
            match api.get(name).await {
                Ok(_) => Err("still there".to_owned()),
                Err(kube::Error::Api(e)) if e.is_not_found() => Ok(()),
                Err(e) => Err(e.to_string()),
            }
        })
        .await
    }
}

/// Whether scenarios are to run ([`SWITCH`]); says so when not.
pub fn switched_on(name: &str) -> bool {
    let on = std::env::var(SWITCH).is_ok_and(|v| v == "1");
    if !on {
        report_skip(name, &format!("a cluster; {SWITCH}=1 (`cargo e2e`) starts one"));
    }
    on
}

/// Whether a scenario is switched on and the selected cluster can run it; says so when not.
fn may_run(name: &str) -> bool {
    if !switched_on(name) {
        return false;
    }
    let need = catalog::find_need(name).filter(|_| external::is_selected());
    need.inspect(|need| report_skip(name, need)).is_none()
}

/// Whether a test that starts its own node is to run; says so when not.
///
/// # Panics
/// When the catalog lists the test for any cluster.
pub fn may_start_node(name: &str) -> bool {
    assert!(
        catalog::find_need(name).is_some(),
        "{name} starts a node, so it belongs in LEFT_OUT of e2e/src/catalog.rs"
    );
    may_run(name)
}

/// Runs a scenario on the shared cluster in a namespace of its own. When it fails, by error or panic, evidence is
/// written and the test fails with where it lies. Without the switch ([`SWITCH`]) it says that it was skipped.
/// So does a scenario that needs more than an external cluster offers.
///
/// # Panics
/// When the scenario fails, or cannot run although the switch is set.
#[allow(clippy::panic)]
pub async fn scenario<F>(name: &'static str, body: impl FnOnce(Arc<Scenario>) -> F)
where
    F: Future<Output = Result<()>>,
{
    if !may_run(name) {
        return;
    }
    let cluster = match Cluster::shared().await {
        Ok(cluster) => cluster,
        Err(e) => panic!("{name} cannot run: {e}"),
    };
    // Every other kind of cluster is new for each test program.
    if cluster.is_existing()
        && let Err(e) = cluster.once("reset", reset::erase(cluster)).await
    {
        panic!("{name} cannot run: {e}");
    }
    scenario_on(cluster, name, body).await;
}

/// Runs a scenario like [`scenario`], on the given cluster.
#[allow(clippy::panic)]
pub(crate) async fn scenario_on<F>(
    cluster: &'static Cluster,
    name: &'static str,
    body: impl FnOnce(Arc<Scenario>) -> F,
) where
    F: Future<Output = Result<()>>,
{
    let prefix: String = name.replace('_', "-").chars().take(40).collect();
    let namespace = match cluster.namespace(&prefix).await {
        Ok(namespace) => namespace,
        Err(e) => panic!("{name}: no namespace: {e}"),
    };
    let own = namespace.name().to_owned();
    let scenario = Arc::new(Scenario {
        cluster,
        namespace,
        name,
    });
    let outcome = std::panic::AssertUnwindSafe(body(Arc::clone(&scenario)))
        .catch_unwind()
        .await;
    let failed = match outcome {
        Ok(Ok(())) => return,
        Ok(Err(Error::Unavailable(need))) if cluster.own_node().is_err() => {
            return report_skip(name, need);
        }
        Ok(Err(e)) => Ok(e),
        Err(panic) => Err(panic),
    };
    let folder = cluster.evidence(name, &[own]);
    say(format!("{name} failed; evidence in {}", folder.display()));
    match failed {
        Ok(e) => panic!("{name}: {e}"),
        Err(panic) => std::panic::resume_unwind(panic),
    }
}
