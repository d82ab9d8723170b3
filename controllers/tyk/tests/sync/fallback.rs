//! The choice between the addresses of a gateway's Pods and its URL, on a paused clock.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use futures::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use routewright_tyk::{
    client::{
        Bundle, TykClient, TykError,
        gateway::GatewayClient,
        http::{Access, Dial, Limits, Pools},
    },
    metrics::TykMeter,
    objects::{Fingerprint, Key},
    sync::{Connector, Discovery, FleetReport, Fleets, Replica, Roster, Standing, SyncSettings},
    verdict::{CertificateUse, Connection, FleetSettings, Mode},
};
use tokio::time::{Instant, sleep, sleep_until};

/// The Pods of a gateway. Pod `n` has the address 127.0.0.`n`, counted from 1.
pub(super) struct Pods {
    pub(super) pools: Pools,
    /// The time that the client of a Pod takes to build.
    pub(super) delay: Duration,
    pub(super) standings: Vec<Standing>,
}

pub(super) fn connection(has_marker: bool) -> Arc<Connection> {
    Arc::new(Connection {
        url: "http://localhost:8080".to_owned(),
        org: String::new(),
        mode: Mode::OpenSource,
        context: Key::new("tyk", "context"),
        fingerprint: Fingerprint("one".to_owned()),
        fleet: FleetSettings {
            has_marker,
            service: None,
        },
    })
}

impl Pods {
    fn build_client(&self, connection: &Connection) -> (GatewayClient, Access) {
        let access = Access {
            url: connection.url.clone(),
            org: String::new(),
            credential: "secret".to_owned(),
            insecure: false,
        };
        let client = GatewayClient::new(&self.pools, &access, Arc::new(|| true), TykMeter::default());
        (client.unwrap(), access)
    }
}

#[async_trait]
impl Connector for Pods {
    async fn connect(&self, connection: &Connection) -> Result<Arc<dyn TykClient>, TykError> {
        Ok(Arc::new(self.build_client(connection).0))
    }

    async fn connect_to(&self, connection: &Connection, dial: &Dial) -> Result<Arc<dyn TykClient>, TykError> {
        sleep(self.delay).await;
        let (client, access) = self.build_client(connection);
        Ok(Arc::new(client.dial(&self.pools, &access, dial)?))
    }

    async fn bundle(&self, _: &CertificateUse) -> Result<Bundle, TykError> {
        panic!("no route has a certificate")
    }
}

impl Discovery for Pods {
    fn follow(&self, _: &Connection) -> BoxStream<'static, Roster> {
        let pod = |n: u8| Replica {
            name: format!("pod-{n}"),
            uid: n.to_string(),
            address: ([127, 0, 0, n], 8080).into(),
        };
        let roster = Roster {
            service: Some(Key::new("tyk", "gateway")),
            replicas: (1..).map(pod).zip(self.standings.clone()).collect(),
        };
        stream::iter([roster]).boxed()
    }
}

/// Returns the ways that the fleet reports within ten minutes. The URL always answers, and the addresses of its two
/// Pods are silent for the first `outage` seconds.
async fn list_ways(delay: u64, outage: u64, has_marker: bool) -> Vec<&'static str> {
    let open_at = Instant::now() + Duration::from_secs(outage);
    let pools = Pools::new(None, Limits::default())
        .unwrap()
        .through(Arc::new(move |request| {
            Box::pin(async move {
                if request.url().domain().is_none() {
                    sleep_until(open_at).await;
                }
                let answer = http::Response::builder().status(404);
                Ok(answer
                    .body(r#"{"status":"error","message":"API not found"}"#)
                    .unwrap()
                    .into())
            })
        }));
    let pods = Arc::new(Pods {
        pools,
        delay: Duration::from_secs(delay),
        standings: vec![Standing::Ready; 2],
    });
    let settings = SyncSettings {
        idle: Duration::from_secs(3600),
        ..SyncSettings::default()
    };
    let fleets =
        Fleets::new(pods.clone(), Arc::new(|_: &Key| ()), Arc::new(|| true), settings).with_discovery(pods);
    let connection = connection(has_marker);
    fleets.sweep(&connection);
    let mut ways = Vec::new();
    for _ in 0..1200 {
        sleep(Duration::from_millis(500)).await;
        match fleets.report(&connection) {
            FleetReport::NotAddressable(_) => ways.push("url"),
            FleetReport::Replicas { .. } => ways.push("addresses"),
            _ => {}
        }
    }
    ways.dedup();
    ways
}

#[tokio::test(start_paused = true)]
async fn a_slow_api_server_does_not_count_against_the_pods() {
    assert_eq!(list_ways(5, 0, false).await, ["addresses"]);
}

#[tokio::test(start_paused = true)]
async fn the_url_stands_in_only_until_the_addresses_answer() {
    assert_eq!(list_ways(0, 200, false).await, ["url", "addresses"]);
}

#[tokio::test(start_paused = true)]
async fn the_url_never_stands_in_for_pods_with_the_marker() {
    assert_eq!(list_ways(0, 200, true).await, ["addresses"]);
}
