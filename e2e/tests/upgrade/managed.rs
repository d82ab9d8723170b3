//! The upgrade from a record with a managed Gateway. A record holds no Pods, so the statuses change while new ones start, and
//! no file can list the writes.

use std::collections::BTreeSet;

use routewright_e2e::Result;
use routewright_e2e::base::{sh, wait};
use routewright_e2e::install::tyk_managed::load_images;
use routewright_e2e::scenario::stage::{SOON, looked_by};

use super::record::{Record, list_surprises, read_announced};
use super::restore::restore;
use super::site::Site;
use super::state::{self, compare};

/// Tyk's Pods get today's settings, and their NetworkPolicy names the operator's namespace, which differs in each run.
const MAY_CHANGE: [&str; 2] = [
    "changes Deployment tyk/public-tyk: ",
    "changes NetworkPolicy tyk/public-tyk: ",
];

pub(super) async fn upgrade_from(site: &Site, name: &str) -> Result<Vec<String>> {
    // Given the objects of an earlier version, and a Valkey from its Deployment
    let cluster = site.cluster;
    let record = Record::read(name);
    sh::say(format!("upgrading from the record {name}"));
    load_images(cluster, site.tyk.which.clone()).await?;
    let mut operator = site.install_operator(&record.values).await?;
    let stored = restore(site, &operator, record.stored).await?;
    let find_valkey = || {
        cluster.kubectl("-n tyk get pods -l routewright.dev/data-plane=public-tyk-redis -o jsonpath={.items[0].metadata.uid}".split(' '))
    };
    let valkey = wait::eventually("Valkey's Pod", SOON, || async {
        find_valkey().map_err(|e| e.to_string())
    })
    .await?;

    // When today's operator starts, then the route is served at the recorded address
    operator.restart()?;
    let address = state::text(&stored["Gateway tyk/public"]["status"]["addresses"][0]["value"])
        .parse()
        .unwrap();
    wait::eventually("the route is served", SOON, || async {
        let answer = cluster
            .fetch("shop.example.com", address, 80, "/health")
            .await
            .map_err(|e| e.to_string())?;
        (answer.status == 200).then_some(()).ok_or(answer.text())
    })
    .await?;
    looked_by(&operator, &["tyk-managed", "tyk-gateway", "tyk-httproute"]).await?;
    cluster.rollout("tyk", "deploy/public-tyk").await?;
    site.settle(&operator).await?;

    // And Valkey, which holds the keys, still runs; the credentials, the Services and the route's API ids are the same
    assert_eq!(find_valkey()?, valkey);
    let is_expected = |line: &String| {
        line.contains(": .status")
            || MAY_CHANGE.iter().any(|start| line.starts_with(start)) && !line.ends_with(".uid")
    };
    let upgraded = state::read(site, &operator).await?;
    let [before, after] = [&stored, &upgraded].map(|all| {
        let recorded =
            &all["HTTPRoute storage/health"]["metadata"]["annotations"]["routewright.dev/tyk-apis"];
        recorded.as_str().unwrap().split_once(";#").unwrap().0
    });
    assert_eq!(after, before);
    let mut changes = compare(&stored, &upgraded);
    state::omit_slow_answers(&mut changes, &upgraded);
    let changes: BTreeSet<_> = changes.into_iter().filter(|line| !is_expected(line)).collect();
    let surprises = list_surprises(&changes, &read_announced(name, &site.tyk.which));

    // And the data plane goes with its Gateway
    site.delete_managed().await?;
    site.clear(&state::read(site, &operator).await?).await?;
    Ok(surprises)
}
