//! Measures single changes on a real gateway that has routes: the time to a new route's first answer, and the requests
//! that fail while a route changes. Formats nothing.

use std::time::{Duration, Instant};

use kube::api::{Patch, PatchParams};
use serde::Serialize;
use serde_json::{Value, json};

use super::installation::Installation;
use super::measure::await_served;
use super::objects::{create, host, name, routes, start_backend};
use super::requests::time_reload_by_hand;
use crate::base::error::{Error, Result};
use crate::base::wait;
use crate::bench::{LIMIT, Tail};
use crate::cluster::Cluster;
use crate::install::tyk::{Setup, Which};

/// New routes at each size, and edits.
const ROUNDS: u32 = 9;

/// The figures at one size.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct ChangeCosts {
    pub(super) routes: usize,
    /// For each new route, the seconds from its POST to its first answer, and those of Tyk's reloads meanwhile. Sorted.
    pub(super) first_answers: Vec<(f64, f64)>,
    /// The median seconds of a reload of as many hand-written APIs.
    pub(super) reload_by_hand: f64,
    pub(super) edits: u32,
    /// The requests to the edited route, and those that did not get 200.
    pub(super) requests: usize,
    pub(super) failures: usize,
}

/// Grows one Gateway to each size in turn. The routes stay: the cluster ends with the run.
pub(super) async fn measure_changes(
    cluster: &'static Cluster,
    which: Which,
    sizes: &[usize],
) -> Result<Vec<ChangeCosts>> {
    let setup = Setup {
        has_extensions: true,
        ..Setup::default()
    };
    let site = Installation::start(cluster, "changes", which, setup).await?;
    let (user, mut log) = (site.operator.user(), Tail::new(cluster)?);
    start_backend(cluster, &site.ns).await?;
    let (mut all, mut next) = (Vec::new(), 0);
    for &size in sizes {
        create(&site.client, &site.ns, next..size).await?;
        next = next.max(size);
        await_accepted(&site, next - 1).await?;
        log.until_quiet(&user, 0).await?;
        let mut first_answers = Vec::new();
        for round in 0..ROUNDS {
            // Tyk reloads at the ticks of a second, so the rounds begin at different parts of one.
            tokio::time::sleep(Duration::from_secs(1) * (ROUNDS + round) / ROUNDS).await;
            first_answers.push(time_new_route(&site, next).await?);
            next += 1;
        }
        first_answers.sort_by(|a, b| a.0.total_cmp(&b.0));
        let (requests, failures) = count_failures(&site).await?;
        all.push(ChangeCosts {
            routes: size,
            first_answers,
            reload_by_hand: tokio::task::block_in_place(|| time_reload_by_hand(size, ROUNDS))?,
            edits: ROUNDS,
            requests,
            failures,
        });
    }
    Ok(all)
}

async fn time_new_route(site: &Installation, n: usize) -> Result<(f64, f64)> {
    let (before, begun) = (site.count_reloads().await?, Instant::now());
    create(&site.client, &site.ns, n..n + 1).await?;
    let seconds = await_served(site, n, begun).await?;
    await_accepted(site, n).await?;
    Ok((seconds, site.count_reloads().await?.since(before).seconds))
}

async fn await_accepted(site: &Installation, n: usize) -> Result<()> {
    let api = routes(&site.client, &site.ns);
    wait::promptly("the route accepted", LIMIT, || async {
        let route = api.get(&name(n)).await.map_err(|e| e.to_string())?;
        let accepted = route
            .data
            .pointer("/status/parents/0/conditions/0")
            .unwrap_or(&Value::Null);
        let is_current =
            accepted.get("observedGeneration").and_then(Value::as_i64) == route.metadata.generation;
        let is_true = accepted.get("status").is_some_and(|status| status == "True");
        (is_current && is_true).then_some(()).ok_or(accepted.to_string())
    })
    .await
}

/// Returns rules that all serve `/readyz`. In turn, an edit changes the API, adds one, and removes it.
fn build_rules(round: u32) -> Value {
    let backends = json!([{"name": "backend", "port": 80}]);
    let set = json!([{"name": "x-round", "value": round.to_string()}]);
    let root = json!({"backendRefs": backends, "filters": [{"type": "RequestHeaderModifier", "requestHeaderModifier": {"set": set}}]});
    match round % 3 {
        1 => json!([root, {"matches": [{"path": {"value": "/other"}}], "backendRefs": backends}]),
        _ => json!([root]),
    }
}

/// Sends one request after the other to the first route while it is edited. Returns their number, and that of the failures.
async fn count_failures(site: &Installation) -> Result<(usize, usize)> {
    let (mut requests, mut failures) = (0, 0);
    let editing = async {
        for round in 0..ROUNDS {
            let patch = Patch::Merge(json!({"spec": {"rules": build_rules(round)}}));
            routes(&site.client, &site.ns)
                .patch(&name(0), &PatchParams::default(), &patch)
                .await?;
            await_accepted(site, 0).await?;
        }
        Ok::<(), Error>(())
    };
    let asking = async {
        loop {
            let answer = site.tyk.get(&host(0), "/readyz").await;
            requests += 1;
            failures += usize::from(!answer.is_ok_and(|answer| answer.status == 200));
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::select! {
        edited = editing => edited?,
        () = asking => {}
    }
    Ok((requests, failures))
}
