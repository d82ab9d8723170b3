//! The whole operator, wired as it ships, before two Pods of one Tyk, with a paused clock.

use std::{sync::Arc, time::Duration};

use reconcile_kit::run::leadership::Leadership;

use routewright_tyk::controllers;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::bench::{ids, installed, paths, route};
use crate::{places::Kind, stage::deliver, support};

#[tokio::test(start_paused = true)]
async fn a_pod_that_hangs_does_not_keep_a_second_change_from_the_other() {
    // given a route on two Pods
    let pods = [Kind::Unbound.start().await, Kind::Unbound.start().await];
    let server = installed();
    server.create(json!({"apiVersion": "v1", "kind": "Service",
        "metadata": {"namespace": "tyk", "name": "tyk"}, "spec": {"ports": [{"name": "api", "port": 8080}]}}));
    let endpoint =
        |name: &str, address: &str| json!({"addresses": [address], "targetRef": {"name": name, "uid": name}});
    server.create(
        json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": {"namespace": "tyk", "name": "tyk", "labels": {"kubernetes.io/service-name": "tyk"}},
        "addressType": "IPv4", "ports": [{"name": "api", "port": 8080}],
        "endpoints": [endpoint("pod-a", "127.0.0.1"), endpoint("pod-b", "127.0.0.2")]}),
    );
    server.create(route(&["/a"]));
    let handles = pods.each_ref().map(|pod| pod.handle());
    let pools = support::lead_through(Arc::new(move |request| {
        let is_second = request.url().host_str() == Some("127.0.0.2");
        Box::pin(deliver(handles[usize::from(is_second)].clone(), request))
    }));
    let options = support::tyk_options(controllers::Options::default());
    let reach = support::reach_tyk(pools, Default::default());
    let _app = support::start_before_tyk(&server, Leadership::always(), &options, reach);
    sleep(Duration::from_secs(30)).await;
    let served = |pod: usize| Vec::from_iter(pods[pod].loaded().into_keys());
    assert_eq!([served(0), served(1)], [ids(&["/a"]), ids(&["/a"])]);
    // when one Pod hangs, and the route changes twice
    pods[1].handle().freeze();
    for path in ["/b", "/c"] {
        server.edit("HTTPRoute", "shop", "r", paths(&[path]));
        let began = Instant::now();
        while served(0) != ids(&[path]) && began.elapsed() < Duration::from_secs(120) {
            sleep(Duration::from_millis(50)).await;
        }
        // then the other Pod has each change at once
        let took = began.elapsed();
        assert!(took < Duration::from_secs(2), "{path} took {took:?}");
    }
}
