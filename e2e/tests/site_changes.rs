//! Changes of a served website under traffic, with a real API server, Garage, Traefik and Tyk.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use routewright_e2e::base::net;
use routewright_e2e::install::garage::WEB;
use routewright_e2e::install::neighbours::{NAMESPACE, Platform, ROOT_DOMAIN};
use routewright_e2e::install::traefik;
use routewright_e2e::tools::released::Released;
use serde_json::{Value, json};

use crate::contests::{End, apply, furnish, until};

fn expose(platform: &Platform, mut exposure: Value) {
    exposure["backendRef"] = json!({"name": "loopback", "port": platform.garage.address(WEB).port()});
    let spec =
        json!({"clusterRef": {"name": "garage"}, "website": {"enabled": true}, "websiteExposure": exposure});
    let metadata = json!({"namespace": NAMESPACE, "name": "site"});
    apply(
        platform,
        [
            json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket", "metadata": metadata, "spec": spec}),
        ],
    );
}

fn on(namespace: &str, name: &str) -> Value {
    json!({"gateway": {"parentRefs": [{"namespace": namespace, "name": name}]}})
}

/// Waits until the condition of the present spec has these words in its reason or message.
fn await_condition(platform: &Platform, words: &str) {
    until(words, || {
        let text = platform
            .plane
            .kubectl(&["-n", NAMESPACE, "get", "gb", "site", "-o", "json"])
            .unwrap();
        let bucket: Value = serde_json::from_str(&text).unwrap();
        let conditions = bucket["status"]["conditions"].as_array().into_iter().flatten();
        let current = conditions.filter(|one| {
            one["type"] == "WebsiteExposed" && one["observedGeneration"] == bucket["metadata"]["generation"]
        });
        let said: String = current.map(Value::to_string).collect();
        said.contains(words).then_some(()).ok_or(said)
    });
}

fn visit(gateway: SocketAddr) -> u16 {
    let host = format!("site{ROOT_DOMAIN}");
    net::request_here(gateway, "GET", "/", &[("Host", &host)], &[]).map_or(0, |answer| answer.status)
}

fn await_status(gateway: SocketAddr, status: u16) {
    until("the answer", || {
        (visit(gateway) == status)
            .then_some(())
            .ok_or(visit(gateway).to_string())
    });
}

/// Counts the statuses of a visitor during a change, and of a hundred requests after it.
fn count_during(gateway: SocketAddr, change: impl FnOnce()) -> BTreeMap<u16, usize> {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let visitor = scope.spawn(|| {
            let (mut counts, mut left) = (BTreeMap::new(), 100);
            while left > 0 {
                left -= usize::from(is_over.load(Ordering::Relaxed));
                *counts.entry(visit(gateway)).or_default() += 1;
                std::thread::sleep(Duration::from_millis(20));
            }
            counts
        });
        let end = End(&is_over);
        change();
        drop(end);
        let counts = visitor.join().unwrap();
        println!("{counts:?}");
        counts
    })
}

#[tokio::test]
#[ignore = "needs micromamba or pip"]
async fn a_switch_with_a_typo_loses_no_request_and_ends_with_its_correction() {
    let mut platform = Platform::start().await.unwrap();
    let (traefik, tyk) = (traefik::start(&platform.plane).unwrap().http, platform.tyk.public);
    furnish(&platform);
    platform.start_operator().unwrap();
    let ingress = |class: &str| json!({"ingress": {"ingressClassName": class}});
    expose(&platform, ingress(traefik::NAME));
    await_condition(&platform, "\"Exposed\"");
    platform.garage.put_page("site", "page").await.unwrap();
    await_status(traefik, 200);

    for (from, typo, right, to) in [
        (traefik, on(NAMESPACE, "pubilc"), on(NAMESPACE, "public"), tyk),
        (
            tyk,
            on(traefik::NAME, "treafik"),
            on(traefik::NAME, traefik::NAME),
            traefik,
        ),
        (traefik, on(NAMESPACE, "pubilc"), on(NAMESPACE, "public"), tyk),
        (tyk, ingress("treafik"), ingress(traefik::NAME), traefik),
    ] {
        let counts = count_during(from, || {
            expose(&platform, typo);
            await_condition(&platform, "goes on serving");
        });
        assert_eq!(Vec::from_iter(counts.keys()), [&200], "{right}");
        expose(&platform, right);
        await_status(to, 200);
        await_status(from, 404);
        await_condition(&platform, "\"Exposed\"");
    }
    assert_eq!(
        platform
            .plane
            .kubectl(&["-n", NAMESPACE, "get", "httproutes", "-o", "name"])
            .unwrap(),
        ""
    );
    // The site needs no operator.
    let counts = count_during(traefik, || platform.stop_operator());
    assert_eq!(Vec::from_iter(counts.keys()), [&200]);
}

#[tokio::test]
#[ignore = "needs micromamba or pip, and builds the last release"]
async fn a_rollback_does_not_open_a_private_site() {
    let released = Released::last().unwrap().program;
    let mut platform = Platform::start().await.unwrap();
    furnish(&platform);
    platform.start_operator().unwrap();
    let filter = json!({"apiVersion": "routewright.dev/v1alpha1", "kind": "AuthenticationFilter",
        "metadata": {"namespace": NAMESPACE, "name": "keys"}, "spec": {"apiKey": {}}});
    apply(&platform, [filter]);
    let mut exposure = on(NAMESPACE, "public");
    exposure["gateway"]["filters"] = json!([
        {"type": "ExtensionRef", "extensionRef": {"group": "routewright.dev", "kind": "AuthenticationFilter", "name": "keys"}},
    ]);
    expose(&platform, exposure);
    await_condition(&platform, "\"Exposed\"");
    platform.garage.put_page("site", "page").await.unwrap();
    let tyk = platform.tyk.public;
    await_status(tyk, 401);

    // The condition for a new generation shows that the running operator has looked at the site.
    let edit = |platform: &Platform, page: &str| {
        let patch = json!({"spec": {"website": {"errorDocument": page}}}).to_string();
        let words = [
            "-n",
            NAMESPACE,
            "patch",
            "gb",
            "site",
            "--type=merge",
            "-p",
            &patch,
        ];
        platform.plane.kubectl(&words).unwrap();
        await_condition(platform, "\"Exposed\"");
        await_status(tyk, 401);
    };
    let counts = count_during(tyk, || {
        platform.start_release(&released).unwrap();
        edit(&platform, "rolled-back.html");
        platform.start_operator().unwrap();
        edit(&platform, "upgraded.html");
    });
    assert!(!counts.contains_key(&200), "{counts:?}");
}
