//! The extension `data-planes` with a second Tyk: the whole operator writes to two gateways, and requests go through both.

use serde_json::{Value, json};

use super::{
    bench::route_named,
    real::{Real, context},
};
use crate::{
    places::{Kind, Place},
    tyk_objects::{gateway, service},
    wire::{self, Echo},
};

/// Creates a backend with this name, and a route to it for a.example.com on one Gateway.
fn create_route(real: &Real, name: &'static str, gateway: &str) {
    let port = Echo::start(name)
        .authority
        .rsplit_once(':')
        .unwrap()
        .1
        .parse::<u16>();
    let mut headless = service("shop", name);
    headless["spec"]["clusterIP"] = json!("None");
    real.server.create(headless);
    real.server.create(json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": {"namespace": "shop", "name": name, "labels": {"kubernetes.io/service-name": name}},
        "ports": [{"name": "http", "port": port.unwrap()}], "endpoints": [{"addresses": ["127.0.0.1"]}],
    }));
    let mut route = route_named(name, "a.example.com", &["/"]);
    route["spec"]["parentRefs"][0]["name"] = json!(gateway);
    route["spec"]["rules"][0]["backendRefs"][0]["name"] = json!(name);
    real.server.create(route);
}

/// Returns the name of the backend that answers through this Tyk, or else the status code.
fn ask(tyk: &Place) -> String {
    wire::send(tyk.data_address(), "GET", "/", &[("Host", "a.example.com")], b"").name_backend()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_gateways_serve_one_host_through_different_tyks_only_with_the_extension() {
    for kind in [Kind::Gateway].into_iter().chain(Kind::given()) {
        let (mut real, second) = (Real::begin(&kind, []).await, kind.start().await);
        let answers = |real: &Real| [ask(&real.tyk), ask(&second)];
        let set_entries = |real: &Real, entries: Value| {
            let spec = json!({"spec": {"dataPlanes": entries}});
            real.server.edit("OperatorContext", "tyk", "main", spec);
        };
        // given a Gateway with an entry for the second Tyk, and an older route for the same host on another Gateway
        let mut internal = context(&kind, &second.handle().url());
        internal["metadata"]["name"] = json!("internal");
        real.server.create(internal);
        real.server.create(gateway("inner", "tyk"));
        set_entries(
            &real,
            json!([{"gateways": ["infra/inner"], "contextName": "internal"}]),
        );
        create_route(&real, "outside", "edge");
        create_route(&real, "private", "inner");
        // then without the extension, the older route serves, and the second Tyk stays empty
        real.until("one route", |real| ask(&real.tyk) == "outside").await;
        real.quiet().await;
        assert_eq!(answers(&real), ["outside", "404"], "{kind:?}");
        // when the extension is enabled, then each Tyk serves the route of its Gateway
        real.kill();
        real.settings.extensions = "data-planes".parse().unwrap();
        real.start();
        real.until("both routes", |real| answers(real) == ["outside", "private"])
            .await;
        // when the public route is deleted, then the private route does not take its place
        real.server.delete("HTTPRoute", "shop", "outside");
        real.until("the deletion", |real| {
            real.server.list("HTTPRoute", "").len() == 1
        })
        .await;
        real.quiet().await;
        assert_eq!(answers(&real), ["404", "private"], "{kind:?}");
        // when the entry is removed, then the route moves and leaves nothing behind
        set_entries(&real, Value::Null);
        real.until("the move", |real| {
            answers(real) == ["private", "404"] && second.loaded().is_empty()
        })
        .await;
        real.kill();
    }
}
