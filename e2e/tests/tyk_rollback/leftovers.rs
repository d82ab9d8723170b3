//! Compares the APIs in each Pod of Tyk with those that the running operator wants.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use routewright_e2e::base::sh::{self, say};
use routewright_e2e::base::wait;
use routewright_e2e::{Cluster, Error, Result};
use serde_json::Value;

use crate::chart::release::blocking;
use crate::tyk_access::decode;
use crate::tyk_managed::Site;

/// After its start, an operator spares the APIs of unknown owners for five minutes, in case they are being restored.
const LIMIT: Duration = Duration::from_secs(300 + 120);
const CONTROL_PORT: u16 = 63_096;

/// `translate` shows only the API that closes a paused route's paths, but Tyk also keeps what the route had. A second
/// translation, without the pauses, gives those.
fn list_wanted(cluster: &Cluster, operator: &Path) -> Result<BTreeSet<String>> {
    let routes = cluster.kubectl(["get", "httproutes", "-A", "-o", "json"])?;
    let resumed = routes.replace("routewright.dev/reconcile", "example.test/reconcile");
    let (file, mut wanted) = (cluster.scratch().join("routes.json"), BTreeSet::new());
    for routes in [routes, resumed] {
        std::fs::write(&file, routes).unwrap();
        let mut translate = sh::command(operator, ["translate", "--from-cluster", "-o", "json", "-f"]);
        translate.arg(&file).env("KUBECONFIG", cluster.kubeconfig());
        // The exit code is 1 if a policy names a paused route.
        let output = sh::output(translate)?;
        let answer: Value = serde_json::from_slice(&output.stdout)
            .map_err(|_| Error::other(String::from_utf8_lossy(&output.stderr)))?;
        let lists = ["apis", "portApis", "sharedApis"].map(|key| answer[key].as_array());
        let apis = lists.into_iter().flatten().flatten();
        wanted.extend(apis.map(|api| api["id"].as_str().unwrap().to_owned()));
    }
    Ok(wanted)
}

/// Leaves out the APIs that answer the Pod's probes.
async fn list_loaded(site: &Site, pod: &str, secret: &str) -> Result<BTreeSet<String>> {
    let headers = [("Host", pod), ("X-Tyk-Authorization", secret)];
    let headers = headers.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let request = site.cluster.request(
        pod.parse().unwrap(),
        CONTROL_PORT,
        "GET",
        "/tyk/apis",
        &headers,
        Vec::new(),
    );
    let apis: Vec<Value> =
        serde_json::from_slice(&request.await?.body).map_err(|e| Error::other(e.to_string()))?;
    let ids = apis.iter().map(|api| api["api_id"].as_str().unwrap().to_owned());
    Ok(ids.filter(|id| !id.starts_with("routewright-")).collect())
}

/// Waits until each Pod has exactly the APIs that `operator` makes of the cluster's objects.
pub(super) async fn expect_none(site: &Site, what: &str, operator: &Path) -> Result<()> {
    let (cluster, operator) = (site.cluster, operator.to_owned());
    let wanted = blocking(move || list_wanted(cluster, &operator)).await?;
    let secret = decode(&site.stage.there("Secret", "public-tyk").await?["data"]["TYK_AUTH"]);
    let compare = async || {
        let words = "get pods -l routewright.dev/data-plane=public-tyk -o jsonpath={.items[*].status.podIP}";
        let pods = site.kubectl(words).map_err(|e| e.to_string())?;
        for pod in pods.split_whitespace() {
            let loaded = list_loaded(site, pod, &secret).await.map_err(|e| e.to_string())?;
            if loaded != wanted {
                let (left, missing) = (&loaded - &wanted, &wanted - &loaded);
                return Err(format!("{pod} still has {left:?}, and lacks {missing:?}"));
            }
        }
        (pods.split_whitespace().count() == 2).then_some(()).ok_or(pods)
    };
    wait::eventually(&format!("no API left behind by {what}"), LIMIT, || async {
        let outcome = compare().await;
        if outcome.is_err() {
            // A list of all APIs takes much of Tyk's time.
            tokio::time::sleep(Duration::from_secs(3)).await;
        }
        outcome
    })
    .await?;
    say(format!("{what}: each Pod has the {} wanted APIs", wanted.len()));
    Ok(())
}
