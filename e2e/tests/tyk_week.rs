//! The disturbances of an ordinary week, for a managed Gateway with Tyk Gateway and Valkey on three nodes. HTTP, HTTPS,
//! WebSockets and gRPC run throughout, each request on a new connection, and none may fail.

use std::net::IpAddr;
use std::time::Duration;

use routewright_e2e::backend::keeper::Options;
use routewright_e2e::base::sh::{self, say};
use routewright_e2e::base::wait;
use routewright_e2e::install::tyk::Which;
use routewright_e2e::install::tyk_managed::{IMAGES, load_images};
use routewright_e2e::scenario::context::scenario_alone;
use routewright_e2e::scenario::stage::Stage;
use routewright_e2e::tools::released::Released;
use routewright_e2e::tools::{Part, image, programs::binary};
use routewright_e2e::{Cluster, Result};
use serde_json::{Value, json};

use crate::chart::release::{Release, SOON, blocking};
use crate::tyk_managed::traffic::{CALL_HOST, HOST, Protocol, Visitor};
use crate::tyk_managed::{Site, gateway, plain, route, secure};

/// Longer than Tyk caches a certificate of its store.
const OUTAGE: Duration = Duration::from_secs(360);
const PROTOCOLS: [Protocol; 4] = [
    Protocol::Http,
    Protocol::Https,
    Protocol::WebSocket,
    Protocol::Grpc,
];
const CONTROL_PLANE: &str = "node-role.kubernetes.io/control-plane";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a cluster and a Tyk Gateway"]
async fn no_connection_to_a_healthy_pod_fails() {
    let options = Options {
        workers: 2,
        ..Options::named("rw-week")
    };
    let previous = blocking(Released::last).await.unwrap();
    scenario_alone("no_connection_to_a_healthy_pod_fails", options, async |s| {
        // Given a Gateway of the last release
        let cluster = s.cluster;
        cluster.own_node()?;
        cluster.gateway_crds("standard").await?;
        let (program, templates) = Which::require()?;
        let settings = load_images(cluster, Which::Real { program, templates }).await?;
        let home = cluster.namespace("operator").await?;
        let tyk = json!({"extensions": ["all", "grpc-routes"], "managed": {"enabled": true, "settings": settings}});
        let mut site = Site {
            cluster,
            stage: Stage::new(&s).await?,
            release: Release::new(cluster, "routewright", home.name())?,
            values: json!({"tyk": tyk, "nodeSelector": {CONTROL_PLANE: ""}, "tolerations": [{"key": CONTROL_PLANE}]}),
        };
        load_previous(cluster, &previous).await?;
        let old = site.release.of(&previous.chart, "previous");
        old.install(site.values.clone()).await?;
        let made = [(); 3].map(|()| rcgen::generate_simple_self_signed([HOST.to_owned()]).unwrap());
        let pems = made.each_ref().map(|one| one.cert.pem());
        let trusted = pems.each_ref().map(String::as_str);
        site.set_certificate(&made[0]).await?;
        let address = publish(&site).await?;
        let visitor = Visitor::new(cluster, address, [80, 443], &trusted)?;
        let renew = async |site: &Site, number: usize| {
            site.set_certificate(&made[number]).await?;
            let strict = Visitor::new(cluster, address, [80, 443], &[trusted[number]])?;
            strict.wait_until_served(Protocol::Https).await
        };

        // When each of these happens, then no request fails
        play("the upgrade", &visitor, upgrade(&mut site)).await?;
        play("a renewal", &visitor, renew(&site, 1)).await?;
        play("an empty Redis", &visitor, site.replace_redis("httproute/secure")).await?;
        play("Redis down, with a renewal and a new Pod", &visitor, async {
            let end = tokio::time::Instant::now() + OUTAGE;
            let image = set_redis_image(&mut site, json!("NO-IMAGE")).await?;
            site.wait_for_programmed("public", Some("spec.managed.redis.image")).await?;
            expect_diagnosis(&site, "NO-IMAGE")?;
            renew(&site, 2).await?;
            site.kubectl(&format!("delete pod {}", list_pods(&site, "public-tyk")?[0].name))?;
            cluster.rollout(site.stage.ns(), "deploy/public-tyk").await?;
            tokio::time::sleep_until(end).await;
            set_redis_image(&mut site, image).await?;
            site.wait_for_programmed("public", None).await.map(drop)
        })
        .await?;
        let workers = cluster.kubectl(["get", "nodes", "-l", &format!("!{CONTROL_PLANE}"), "-o", "jsonpath={.items[*].metadata.name}"])?;
        for node in workers.split_whitespace() {
            play(&format!("the drain of {node}"), &visitor, drain(&site, node)).await?;
        }
        let (lost, survivor) = separate_from_redis(&site).await?;
        let direct = Visitor::new(cluster, survivor.address.parse().unwrap(), [62080, 62443], &trusted)?;
        play("the loss of Redis's node", &direct, async {
            cluster.kind()?.stop_node(&lost)?;
            site.wait_for_programmed("public", Some("public-tyk-redis")).await?;
            expect_diagnosis(&site, "public-tyk-redis")?;
            site.kubectl("rollout status deploy/public-tyk-redis --timeout=600s")?;
            site.wait_for_programmed("public", None).await.map(drop)
        })
        .await?;
        play("the return of that node", &visitor, async { cluster.kind()?.start_node(&lost) }).await
    })
    .await;
}

/// Runs one disturbance under all four kinds of traffic.
pub(crate) async fn play(
    what: &str,
    visitor: &Visitor,
    disturbance: impl Future<Output = Result<()>>,
) -> Result<()> {
    for protocol in PROTOCOLS {
        visitor.wait_until_served(protocol).await?;
    }
    let streams = PROTOCOLS.map(|protocol| visitor.start_stream(protocol, Duration::from_millis(200)));
    disturbance.await?;
    for (protocol, stream) in PROTOCOLS.into_iter().zip(streams) {
        let (sent, failures) = stream.stop().await;
        say(format!(
            "{what}: {protocol:?}: {sent} requests, {} failed",
            failures.len()
        ));
        assert!(sent > 0 && failures.is_empty(), "{what}: {failures:#?}");
    }
    Ok(())
}

pub(crate) async fn load_previous(cluster: &'static Cluster, released: &Released) -> Result<()> {
    let name = "routewright.test/routewright:previous";
    let program = released.program.clone();
    let archive = cluster.scratch().join("previous.tar");
    let load = blocking(move || {
        image::of_operator(&program, name, &archive)?;
        cluster.load(&archive)
    });
    cluster.once(name, load).await
}

/// The backend runs on the control plane, which no step disturbs.
pub(crate) async fn publish(site: &Site) -> Result<IpAddr> {
    site.cluster.load_part(Part::TestApp).await?;
    let pod = json!({"spec": {"nodeSelector": {CONTROL_PLANE: ""}, "tolerations": [{"key": CONTROL_PLANE}]}});
    site.kubectl(&format!(
        "run echo --image={} --labels=app=echo --overrides={pod}",
        image::TESTAPP
    ))?;
    let service = json!({"selector": {"app": "echo"}, "ports": [{"port": 80, "targetPort": 8080}]});
    site.create("v1", "Service", "echo", service)?;
    site.stage
        .apply(gateway("public", json!([plain(80), secure()])))
        .await?;
    let rule = json!({"backendRefs": [{"name": "echo", "port": 80}]});
    site.stage.apply(route("plain", "http-80", rule.clone())).await?;
    site.stage.apply(route("secure", "https", rule.clone())).await?;
    let calls = json!({"parentRefs": [{"name": "public", "sectionName": "http-80"}], "hostnames": [CALL_HOST], "rules": [rule]});
    site.create("gateway.networking.k8s.io/v1", "GRPCRoute", "calls", calls)?;
    let programmed = site.wait_for_programmed("public", None).await?;
    site.cluster.rollout(site.stage.ns(), "deploy/public-tyk").await?;
    Ok(programmed["status"]["addresses"][0]["value"]
        .as_str()
        .unwrap()
        .parse()
        .unwrap())
}

#[derive(Debug, PartialEq)]
struct Pod {
    name: String,
    node: String,
    address: String,
}

fn list_pods(site: &Site, workload: &str) -> Result<Vec<Pod>> {
    let text = site.kubectl(&format!(
        "get pods -l routewright.dev/data-plane={workload} -o json"
    ))?;
    let list: Value = serde_json::from_str(&text).unwrap();
    let read = |pod: &Value, at: &str| {
        pod.pointer(at)
            .and_then(Value::as_str)
            .unwrap_or_default()
            .to_owned()
    };
    let describe = |pod| Pod {
        name: read(pod, "/metadata/name"),
        node: read(pod, "/spec/nodeName"),
        address: read(pod, "/status/podIP"),
    };
    Ok(list["items"].as_array().unwrap().iter().map(describe).collect())
}

/// Upgrades the operator and Tyk's image at once. Tyk's Pods are replaced, and Valkey's stays with the keys.
async fn upgrade(site: &mut Site) -> Result<()> {
    let tyk = list_pods(site, "public-tyk")?;
    let redis = list_pods(site, "public-tyk-redis")?;
    site.values["tyk"]["managed"]["settings"]["image"] = json!(IMAGES[1]);
    site.release.install(site.values.clone()).await?;
    wait::eventually("only new Pods of Tyk", SOON, || async {
        let pods = list_pods(site, "public-tyk").map_err(|e| e.to_string())?;
        pods.iter()
            .all(|pod| !tyk.contains(pod))
            .then_some(())
            .ok_or(format!("{pods:?}"))
    })
    .await?;
    site.wait_for_programmed("public", None).await?;
    assert_eq!(list_pods(site, "public-tyk-redis")?, redis);
    Ok(())
}

/// Returns the image that Redis had.
async fn set_redis_image(site: &mut Site, image: Value) -> Result<Value> {
    let old = std::mem::replace(
        &mut site.values["tyk"]["managed"]["settings"]["redis"]["image"],
        image,
    );
    site.release.install(site.values.clone()).await.map(|()| old)
}

fn expect_diagnosis(site: &Site, cause: &str) -> Result<()> {
    let mut why = sh::command(binary()?, ["why", "-v", "gateway/public", "-n", site.stage.ns()]);
    let output = why.env("KUBECONFIG", site.cluster.kubeconfig()).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(!output.status.success() && text.contains(cause), "{text}");
    Ok(())
}

async fn drain(site: &Site, node: &str) -> Result<()> {
    site.cluster.kind()?.drain(node)?;
    site.cluster.rollout(site.stage.ns(), "deploy/public-tyk").await?;
    site.wait_for_programmed("public", None).await?;
    site.cluster.kubectl(["uncordon", node]).map(drop)
}

/// After the drains, one worker has all Pods. Returns that node, and a new Pod of Tyk on the other one.
async fn separate_from_redis(site: &Site) -> Result<(String, Pod)> {
    let node = list_pods(site, "public-tyk-redis")?.remove(0).node;
    site.kubectl(&format!("delete pod {}", list_pods(site, "public-tyk")?[0].name))?;
    site.cluster.rollout(site.stage.ns(), "deploy/public-tyk").await?;
    let survivor = list_pods(site, "public-tyk")?
        .into_iter()
        .find(|pod| pod.node != node);
    Ok((node, survivor.expect("Tyk's Pods spread over the nodes")))
}
