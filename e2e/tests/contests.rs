//! Contests for a hostname under traffic, on Traefik and on Tyk at once, with a real API server and Garage.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use routewright_e2e::base::wait::PATIENCE;
use routewright_e2e::base::{net, sh};
use routewright_e2e::install::garage::WEB;
use routewright_e2e::install::neighbours::{NAMESPACE, Platform, ROOT_DOMAIN};
use routewright_e2e::install::traefik;
use serde_json::{Value, json};

const CONTESTS: usize = 50;
/// Comes before the owners' namespace, and its buckets are older, so a gateway that breaks a tie prefers them.
const RIVALS: &str = "a-rivals";

pub(crate) fn apply(platform: &Platform, objects: impl IntoIterator<Item = Value>) {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": Vec::from_iter(objects)});
    until("the objects", || {
        platform
            .plane
            .apply(&list.to_string())
            .map_err(|error| error.to_string())
    });
}

pub(crate) fn until<T>(what: &str, probe: impl FnMut() -> Result<T, String>) -> T {
    sh::wait_for(what, PATIENCE * 2, Duration::from_millis(500), probe).unwrap()
}

/// Lets both namespaces use Garage and both Gateways. Traefik reaches Garage by a cluster IP on loopback.
pub(crate) fn furnish(platform: &Platform) {
    let object = |api_version: &str, kind: &str, spec: Value| json!({"apiVersion": api_version, "kind": kind, "metadata": {"namespace": NAMESPACE, "name": "loopback"}, "spec": spec});
    let routes = json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "namespace": RIVALS});
    let port = platform.garage.address(WEB).port();
    apply(
        platform,
        [
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": RIVALS}}),
            json!({"apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR", "metadata": {"name": "loopback"}, "spec": {"cidrs": ["127.0.0.0/30"]}}),
            object(
                "v1",
                "Service",
                json!({"clusterIP": "127.0.0.1", "ports": [{"port": port}]}),
            ),
            object(
                "garage.rajsingh.info/v1beta1",
                "GarageReferenceGrant",
                json!({"from": [{"kind": "GarageBucket", "namespace": RIVALS}]}),
            ),
            object(
                "gateway.networking.k8s.io/v1beta1",
                "ReferenceGrant",
                json!({"from": [routes], "to": [{"group": "", "kind": "Service"}]}),
            ),
        ],
    );
    let open = json!([{"op": "add", "path": "/spec/listeners/0/allowedRoutes", "value": {"namespaces": {"from": "All"}}}]);
    let words = [
        "-n",
        NAMESPACE,
        "patch",
        "gateway",
        "public",
        "--type=json",
        "-p",
        &open.to_string(),
    ];
    platform.plane.kubectl(&words).unwrap();
}

/// Builds a bucket that is exposed on both Gateways. `exposure` holds further fields.
fn build_bucket(platform: &Platform, namespace: &str, name: &str, mut exposure: Value) -> Value {
    let parents = [(NAMESPACE, "public"), (traefik::NAME, traefik::NAME)]
        .map(|(namespace, name)| json!({"namespace": namespace, "name": name}));
    exposure["gateway"] = json!({"parentRefs": parents});
    exposure["backendRef"] =
        json!({"namespace": NAMESPACE, "name": "loopback", "port": platform.garage.address(WEB).port()});
    json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket", "metadata": {"namespace": namespace, "name": name},
        "spec": {"clusterRef": {"namespace": NAMESPACE, "name": "garage"}, "website": {"enabled": true}, "websiteExposure": exposure}})
}

/// Waits until every bucket of a namespace has this reason.
fn await_reason(platform: &Platform, namespace: &str, reason: &str) {
    let reasons = r#"jsonpath={.items[*].status.conditions[?(@.type=="WebsiteExposed")].reason}"#;
    until(reason, || {
        let found = platform
            .plane
            .kubectl(&["-n", namespace, "get", "gb", "-o", reasons])
            .unwrap();
        (found.split_whitespace().filter(|one| *one == reason).count() == CONTESTS)
            .then_some(())
            .ok_or(found)
    });
}

fn name_host(number: usize) -> String {
    format!("owner-{number}{ROOT_DOMAIN}")
}

/// Returns `page` for the page of the owner, and otherwise what went wrong.
fn visit(gateway: SocketAddr, number: usize) -> String {
    let host = name_host(number);
    match net::request_here(gateway, "GET", "/", &[("Host", &host)], &[]) {
        Ok(answer) if answer.text() == host => "page".to_owned(),
        Ok(answer) => answer.status.to_string(),
        Err(error) => error.to_string(),
    }
}

fn await_answer(gateways: [SocketAddr; 2], number: usize, wanted: &str) {
    until(wanted, || {
        let answers = gateways.map(|gateway| visit(gateway, number));
        (answers == [wanted; 2]).then_some(()).ok_or(answers.join(", "))
    });
}

/// Sets its flag when it is dropped, so that a failed assertion ends the traffic too.
pub(crate) struct End<'a>(pub &'a AtomicBool);

impl Drop for End<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[tokio::test]
#[ignore = "needs micromamba or pip"]
async fn the_first_owner_of_a_hostname_serves_every_request() {
    // Given the rivals under hostnames of their own, and then the owners with their pages
    let mut platform = Platform::start().await.unwrap();
    let gateways = [traefik::start(&platform.plane).unwrap().http, platform.tyk.public];
    furnish(&platform);
    platform.start_operator().unwrap();
    for (namespace, prefix) in [(RIVALS, "rival"), (NAMESPACE, "owner")] {
        let build = |number| build_bucket(&platform, namespace, &format!("{prefix}-{number}"), json!({}));
        apply(&platform, (0..CONTESTS).map(build));
        await_reason(&platform, namespace, "Exposed");
    }
    for number in 0..CONTESTS {
        platform
            .garage
            .put_page(&format!("owner-{number}"), &name_host(number))
            .await
            .unwrap();
        await_answer(gateways, number, "page");
    }

    // When each rival claims an owner's hostname, to redirect it or to serve it, then only the owners answer
    let is_over = AtomicBool::new(false);
    let answers = std::thread::scope(|scope| {
        let visitor = scope.spawn(|| {
            let mut answers = BTreeMap::<String, usize>::new();
            let mut rounds_left = 3;
            while rounds_left > 0 {
                rounds_left -= usize::from(is_over.load(Ordering::Relaxed));
                for answer in (0..CONTESTS).flat_map(|number| gateways.map(|gateway| visit(gateway, number)))
                {
                    *answers.entry(answer).or_default() += 1;
                }
            }
            answers
        });
        let end = End(&is_over);
        let claim = |number: usize| {
            let field = ["redirectHostnames", "hostnames"][number % 2];
            build_bucket(
                &platform,
                RIVALS,
                &format!("rival-{number}"),
                json!({field: [name_host(number)]}),
            )
        };
        apply(&platform, (0..CONTESTS).map(claim));
        await_reason(&platform, RIVALS, "HostnameTaken");
        drop(end);
        visitor.join().unwrap()
    });
    println!("{CONTESTS} contests: {answers:?}");
    assert_eq!(Vec::from_iter(answers.keys()), ["page"], "{answers:?}");
    await_reason(&platform, NAMESPACE, "Exposed");

    // When an owner lets go, then its rival takes over
    let words = [
        "-n",
        NAMESPACE,
        "patch",
        "gb",
        "owner-0",
        "--type=merge",
        "-p",
        r#"{"spec":{"websiteExposure":null}}"#,
    ];
    platform.plane.kubectl(&words).unwrap();
    await_answer(gateways, 0, "301");
}
