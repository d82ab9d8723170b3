//! The causes that `why` gives while one listener of a Gateway is broken and others work. No operator runs here.

use routewright_tyk::controllers::{CERTIFICATE_EXPIRED, KEY_UNSUPPORTED};
use serde_json::{Value, json};

use super::{
    commands::condition,
    outages::serve_status,
    reasons::{build_healthy_cluster, set_listeners},
    terminal::Terminal,
};

const HTTP: &str = "why http://r1.example.com/";
const HTTPS: &str = "why https://r1.example.com/ --no-probe";
const ROUTE: &str = "why route/r1 -n shop --no-probe";
const GATEWAY: &str = "why gateway/edge -n infra --no-probe";

/// Builds a Gateway with the listeners `web`, `own`, `wide` and `other`, of which one has a fault.
async fn break_listener(name: &str, fault: Value) -> Terminal {
    let terminal = build_healthy_cluster().await;
    let all = json!({"namespaces": {"from": "All"}});
    let mut listeners = vec![
        json!({"name": "web", "protocol": "HTTP", "port": serve_status(200).await, "allowedRoutes": all}),
    ];
    for (name, hostname) in [
        ("own", "r1.example.com"),
        ("wide", "*.example.com"),
        ("other", "example.net"),
    ] {
        listeners.push(json!({"name": name, "protocol": "HTTPS", "port": 443, "hostname": hostname, "allowedRoutes": all}));
    }
    // No working listener covers the route's host in place of its own.
    listeners.retain(|one| name != "own" || one["name"] != "wide");
    let index = listeners.iter().position(|one| one["name"] == name).unwrap();
    set_listeners(&terminal, json!(listeners));
    let mut status = terminal.server.get("Gateway", "infra", "edge").unwrap()["status"].take();
    if fault["type"] == "Programmed" {
        let mut repeated = fault.clone();
        repeated["message"] = json!(format!("listener {name}: {}", fault["message"].as_str().unwrap()));
        status["conditions"].as_array_mut().unwrap().push(repeated);
    }
    status["listeners"][index]["conditions"]
        .as_array_mut()
        .unwrap()
        .push(fault);
    terminal.server.set_status("Gateway", "infra", "edge", status);
    terminal
}

fn refuse_certificate(why: &str) -> Value {
    let message = format!("the certificate of Secret infra/cert {why}");
    condition("Programmed", "False", "Invalid", &message)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bad_certificate_is_the_cause_for_https_and_not_for_http() {
    let missing = condition(
        "ResolvedRefs",
        "False",
        "InvalidCertificateRef",
        "Secret infra/cert does not exist",
    );
    for (fault, step) in [
        (
            refuse_certificate(CERTIFICATE_EXPIRED),
            "Next step: Renew the certificate",
        ),
        (
            refuse_certificate(KEY_UNSUPPORTED),
            "Next step: Issue the certificate",
        ),
        (missing, "Next step: Create a Secret"),
    ] {
        let terminal = break_listener("own", fault).await;
        for why in [HTTPS, ROUTE, GATEWAY, "why r1.example.com --no-probe"] {
            let printed = terminal.run(why).await;
            printed.has(1, &["Cause: Listener own of infra/edge", step]);
            assert!(!printed.out.contains("NoListener"), "{}", printed.out);
            assert_eq!(printed.out.matches("Secret infra/cert").count(), 1);
        }
        terminal
            .run(HTTP)
            .await
            .has(0, &["! Listener own", ": 200", step]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_certificate_of_other_hosts_breaks_neither_a_url_nor_its_route() {
    for name in ["wide", "other"] {
        let terminal = break_listener(name, refuse_certificate(CERTIFICATE_EXPIRED)).await;
        for why in [HTTPS, ROUTE] {
            terminal.run(why).await.has(0, &[&format!("! Listener {name}")]);
        }
        terminal
            .run(GATEWAY)
            .await
            .has(1, &[&format!("Cause: Listener {name}")]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_url_follows_only_the_parent_ref_of_its_listener() {
    let terminal = break_listener("own", refuse_certificate(CERTIFICATE_EXPIRED)).await;
    let references =
        ["web", "own"].map(|name| json!({"namespace": "infra", "name": "edge", "sectionName": name}));
    let route = terminal.server.edit(
        "HTTPRoute",
        "shop",
        "r1",
        json!({"spec": {"parentRefs": references}}),
    );
    let entries = references.map(|reference| {
        let mut entry = route["status"]["parents"][0].clone();
        entry["parentRef"] = reference;
        entry["conditions"][0]["observedGeneration"] = route["metadata"]["generation"].clone();
        entry
    });
    terminal
        .server
        .set_status("HTTPRoute", "shop", "r1", json!({"parents": entries}));
    terminal.run(HTTP).await.has(0, &[": 200"]);
    terminal
        .run(HTTPS)
        .await
        .has(1, &["Next step: Renew the certificate"]);
}
