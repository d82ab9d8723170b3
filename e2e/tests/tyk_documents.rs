//! OpenAPI documents on a managed Gateway with two Pods of Tyk Gateway at 512Mi, beside another team's route.

use std::fs;
use std::time::Duration;

use routewright_e2e::backend::keeper::Options;
use routewright_e2e::base::env::repository;
use routewright_e2e::base::sh::{self, say};
use routewright_e2e::base::wait;
use routewright_e2e::install::tyk::Which;
use routewright_e2e::install::tyk_managed::load_images;
use routewright_e2e::pages::bare;
use routewright_e2e::pages::steps::{self, Step};
use routewright_e2e::scenario::context::scenario_alone;
use routewright_e2e::tools::released::Released;
use routewright_e2e::tools::{Part, image};
use routewright_e2e::{Cluster, Result};
use serde_json::{Value, json};

use crate::chart::release::{Release, blocking};
use crate::tyk_managed::traffic::{HOST, Protocol, Visitor};
use crate::tyk_managed::{gateway, plain};
use crate::tyk_week::load_previous;

/// Longer than the kubelet's longest wait before a restart.
const PATIENCE: Duration = Duration::from_secs(420);

fn kubectl(cluster: &Cluster, words: &str) -> Result<String> {
    cluster.kubectl(words.split(' '))
}

/// Loads the images, and returns the chart's values.
async fn prepare(cluster: &'static Cluster) -> Result<Value> {
    cluster.own_node()?;
    cluster.gateway_crds("standard").await?;
    let (program, templates) = Which::require()?;
    let mut settings = load_images(cluster, Which::Real { program, templates }).await?;
    settings["resources"] = json!({"requests": {"cpu": "100m"}, "limits": {"memory": "512Mi"}});
    for namespace in ["routewright", "tyk", "shop"] {
        kubectl(cluster, &format!("create namespace {namespace}"))?;
    }
    Ok(json!({"tyk": {"managed": {"enabled": true, "settings": settings}}}))
}

fn build_route(name: &str, host: &str) -> String {
    let spec = json!({"parentRefs": [{"name": "public"}], "hostnames": [host], "rules": [{"backendRefs": [{"name": "echo", "port": 8080}]}]});
    json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"namespace": "tyk", "name": name}, "spec": spec})
        .to_string()
}

/// Creates the Gateway of the quick start and the neighbour's route, and returns the neighbour's client.
async fn publish(cluster: &'static Cluster) -> Result<Visitor> {
    cluster.load_part(Part::TestApp).await?;
    kubectl(
        cluster,
        &format!("-n tyk run echo --image={} --port=8080 --expose", image::TESTAPP),
    )?;
    let mut public = gateway("public", json!([plain(80)]));
    public["metadata"]["namespace"] = json!("tyk");
    public["spec"]["listeners"][0]["allowedRoutes"] = json!({"namespaces": {"from": "All"}});
    cluster.apply(&public.to_string())?;
    cluster.apply(&build_route("neighbour", HOST))?;
    kubectl(
        cluster,
        "-n tyk wait gateway/public --for=condition=Programmed --timeout=5m",
    )?;
    cluster.rollout("tyk", "deploy/public-tyk").await?;
    let visitor = Visitor::new(cluster, find_address(cluster)?.parse().unwrap(), [80, 443], &[])?;
    visitor.wait_until_served(Protocol::Http).await?;
    Ok(visitor)
}

fn find_address(cluster: &Cluster) -> Result<String> {
    kubectl(
        cluster,
        "-n tyk get service public-tyk -o jsonpath={.spec.clusterIP}",
    )
}

/// Returns a field of each Tyk container's status.
fn read_containers(cluster: &Cluster, field: &str) -> Result<String> {
    kubectl(
        cluster,
        &format!(
            r#"-n tyk get pods -o jsonpath={{.items[*].status.containerStatuses[?(@.name=="tyk")].{field}}}"#
        ),
    )
}

async fn await_output(wanted: &str, look: impl Fn() -> Result<String>) -> Result<()> {
    wait::eventually(wanted, PATIENCE, || async {
        let found = look().map_err(|error| error.to_string())?;
        if found.trim() == wanted {
            Ok(())
        } else {
            Err(found)
        }
    })
    .await
}

/// Publishes the host `NAME.test` with a document.
fn attach(cluster: &Cluster, name: &str, document: &Value) -> Result<()> {
    let metadata = json!({"namespace": "tyk", "name": name});
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"oas": document.to_string()}});
    let spec = json!({
        "tykOAS": {"configmapRef": {"name": name, "keyName": "oas"}},
        "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": name}],
    });
    let definition = json!({"apiVersion": "tyk.tyk.io/v1alpha1", "kind": "TykOasApiDefinition", "metadata": metadata, "spec": spec});
    cluster
        .apply(&format!(
            "{map}\n{definition}\n{}",
            build_route(name, &format!("{name}.test"))
        ))
        .map(drop)
}

/// Requests the root of `NAME.test` once for each query that `query` stands for, and returns the heads of the answers.
/// The backend echoes a long header, so each answer is large.
fn fetch(cluster: &Cluster, name: &str, query: &str) -> Result<String> {
    let address = find_address(cluster)?;
    let padding = "x".repeat(90_000);
    sh::run(cluster.shell_command(&format!(
        "curl -s -m 30 --noproxy '*' -o /dev/null -D - -H 'Host: {name}.test' -H 'X-Padding: {padding}' 'http://{address}/?{query}'"
    ))?)
}

/// Stands in for the image of the sample: the application runs in the node's network, for as long as the guide's shell.
fn start_catalog(cluster: &Cluster) -> Result<Step> {
    let libraries = cluster.scratch().join("fastapi");
    let mut install = sh::command(
        "python3",
        [
            "-m",
            "pip",
            "install",
            "--quiet",
            "--only-binary=:all:",
            "--target",
        ],
    );
    install
        .arg(&libraries)
        .arg("--requirement")
        .arg(repository().join("samples/fastapi/requirements.txt"));
    sh::run(install)?;
    let node = kubectl(
        cluster,
        "get nodes -o jsonpath={.items[0].status.addresses[0].address}",
    )?;
    let metadata =
        json!({"namespace": "shop", "name": "catalog", "labels": {"kubernetes.io/service-name": "catalog"}});
    let ports = json!([{"name": "http", "port": 8000}]);
    let service =
        json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {"ports": ports}});
    let slice = json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata,
        "addressType": "IPv4", "ports": ports, "endpoints": [{"addresses": [node]}]});
    cluster.apply(&format!("{service}\n{slice}"))?;
    Ok(Step::of_command(&format!(
        "PYTHONPATH='{}' python3 -B -m uvicorn --app-dir \"$PWD/samples/fastapi\" catalog:app --host {node} >&2 &",
        libraries.display()
    )))
}

/// Returns the bytes that the Valkey with the keys uses.
fn measure_valkey(cluster: &Cluster) -> Result<u64> {
    let address = kubectl(
        cluster,
        "-n tyk get service public-tyk-redis -o jsonpath={.spec.clusterIP}",
    )?;
    let password = kubectl(
        cluster,
        "-n tyk get secret public-tyk -o go-template={{.data.REDIS_PASSWORD|base64decode}}",
    )?;
    let mut ask = cluster.shell_command(&format!("redis-cli -h {address} info memory"))?;
    ask.env("REDISCLI_AUTH", password);
    let info = sh::run(ask)?;
    Ok(info
        .lines()
        .find_map(|line| line.strip_prefix("used_memory:")?.trim().parse().ok())
        .expect(&info))
}

/// Caches far more than a Pod's store holds.
async fn flood_cache(cluster: &'static Cluster) -> Result<()> {
    let cache = json!({"enabled": true, "timeout": 600, "cacheAllSafeRequests": true});
    attach(
        cluster,
        "cached",
        &json!({"x-tyk-api-gateway": {"middleware": {"global": {"cache": cache}}}}),
    )?;
    let restarts = || {
        kubectl(
            cluster,
            "-n tyk get pods -o jsonpath={.items[*].status.initContainerStatuses[*].restartCount}",
        )
    };
    await_output("0 0", restarts).await?;
    await_output("true true", || read_containers(cluster, "ready")).await?;
    let heads = fetch(cluster, "cached", "[1-2000]")?;
    assert_eq!(heads.matches("200 OK").count(), 2_000);
    await_output("true", || {
        Ok(fetch(cluster, "cached", "last")?
            .to_lowercase()
            .contains("x-tyk-cached-response")
            .to_string())
    })
    .await?;
    let used = measure_valkey(cluster)?;
    say(format!(
        "after 2000 cached answers, the Valkey with the keys has {used} bytes"
    ));
    assert!(used < 8 << 20);
    assert_eq!(restarts()?, "0 0");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a cluster and a Tyk Gateway"]
async fn the_guide_and_a_full_cache_cost_a_neighbour_no_request() {
    let name = "the_guide_and_a_full_cache_cost_a_neighbour_no_request";
    scenario_alone(name, Options::named("rw-documents"), async |s| {
        // Given a neighbour with steady traffic
        let cluster = s.cluster;
        let values = prepare(cluster).await?;
        Release::new(cluster, "routewright", "routewright")?
            .install(values)
            .await?;
        let stream = publish(cluster)
            .await?
            .start_stream(Protocol::Http, Duration::from_millis(100));
        // When a team follows the guide, and another one fills its cache
        let page = fs::read_to_string(repository().join("docs/src/tyk/openapi.md")).unwrap();
        bare::follow(
            cluster,
            &[vec![start_catalog(cluster)?], steps::parse(&page)].concat(),
        )
        .await?;
        assert_eq!(read_containers(cluster, "restartCount")?, "0 0");
        flood_cache(cluster).await?;
        // Then no request has failed, and Tyk has not restarted
        let (sent, failures) = stream.stop().await;
        say(format!(
            "the neighbour: {sent} requests, {} failed",
            failures.len()
        ));
        assert!(sent > 0 && failures.is_empty(), "{failures:#?}");
        assert_eq!(read_containers(cluster, "restartCount")?, "0 0");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a cluster and a Tyk Gateway"]
async fn an_upgrade_heals_a_gateway_that_a_recursive_schema_has_ended() {
    let name = "an_upgrade_heals_a_gateway_that_a_recursive_schema_has_ended";
    let previous = blocking(|| Released::of("3f323397")).await.unwrap();
    scenario_alone(name, Options::named("rw-recursive"), async |s| {
        // Given a Gateway whose Pods crash under the operator of format 6
        let cluster = s.cluster;
        let values = prepare(cluster).await?;
        load_previous(cluster, &previous).await?;
        let release = Release::new(cluster, "routewright", "routewright")?;
        release.of(&previous.chart, "previous").install(values.clone()).await?;
        let visitor = publish(cluster).await?;
        let children = json!({"type": "array", "items": {"$ref": "#/components/schemas/Category"}});
        let category = json!({"type": "object", "properties": {"name": {"type": "string"}, "children": children}});
        attach(cluster, "catalog", &json!({"paths": {}, "components": {"schemas": {"Category": category}}, "x-tyk-api-gateway": {}}))?;
        await_output("OOMKilled OOMKilled", || read_containers(cluster, "lastState.terminated.reason")).await?;
        let list_pods = || kubectl(cluster, "-n tyk get pods -o name");
        let pods = list_pods()?;
        // When the release is upgraded
        release.install(values).await?;
        // Then the same Pods, whose folders held the document, serve both routes
        await_output("true true", || read_containers(cluster, "ready")).await?;
        kubectl(cluster, "-n tyk wait httproute/catalog --timeout=5m --for=jsonpath={.status.parents[0].conditions[0].status}=True")?;
        visitor.wait_until_served(Protocol::Http).await?;
        assert!(fetch(cluster, "catalog", "")?.contains("200 OK"));
        assert_eq!(list_pods()?, pods);
        // And the route can be deleted without a further crash
        let restarts = read_containers(cluster, "restartCount")?;
        kubectl(cluster, "-n tyk delete httproute catalog --timeout=2m")?;
        assert_eq!(read_containers(cluster, "restartCount")?, restarts);
        Ok(())
    })
    .await;
}
