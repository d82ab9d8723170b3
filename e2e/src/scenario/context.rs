//! Runs a scenario in a namespace of its own, and collects evidence when it fails.

use std::sync::Arc;

use futures::FutureExt as _;
use kube::Client;
use kube::api::{Api, DeleteParams};

use crate::backend::external;
use crate::backend::keeper::Options;
use crate::base::error::{Error, Result};
use crate::base::sh::say;
use crate::base::skip::report_skip;
use crate::base::wait::{self, PATIENCE, blocking};
use crate::cluster::{Cluster, Namespace, reset};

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

/// Runs a scenario on the shared cluster in a namespace of its own. When it fails, by error or panic, evidence is
/// written and the test fails with where it lies. A scenario that needs more than its cluster offers says that it
/// was skipped.
///
/// # Panics
/// When the scenario fails, or its cluster does not start.
#[allow(clippy::panic)]
pub async fn scenario<F>(name: &'static str, body: impl FnOnce(Arc<Scenario>) -> F)
where
    F: Future<Output = Result<()>>,
{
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

/// Runs a scenario on a kind cluster of its own, such as one with several nodes, and ends the cluster afterwards.
///
/// # Panics
/// As [`scenario`].
#[allow(clippy::panic)]
pub async fn scenario_alone<F>(name: &'static str, options: Options, body: impl FnOnce(Arc<Scenario>) -> F)
where
    F: Future<Output = Result<()>>,
{
    struct EndOnDrop(&'static Cluster);
    impl Drop for EndOnDrop {
        fn drop(&mut self) {
            let _ = self.0.down();
        }
    }
    if external::is_selected() {
        return report_skip(name, "a kind cluster of its own");
    }
    let own = match blocking(move || Cluster::create(&options)).await {
        Ok(cluster) => EndOnDrop(Box::leak(Box::new(cluster))),
        Err(e) => panic!("{name} cannot run: {e}"),
    };
    scenario_on(own.0, name, body).await;
}

/// Runs a scenario like [`scenario`], on the given cluster.
#[allow(clippy::panic)]
async fn scenario_on<F>(cluster: &'static Cluster, name: &'static str, body: impl FnOnce(Arc<Scenario>) -> F)
where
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
