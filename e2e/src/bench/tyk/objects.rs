//! Creates, counts and deletes the objects of the benchmarks, for any controller. Starts no controller.

use std::time::Duration;

use kube::api::{Api, DeleteParams, DynamicObject, ListParams, PostParams};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::base::error::{Error, Result};
use crate::base::wait;
use crate::bench::{LIMIT, PREPARING, kind, object, send_each};
use crate::cluster::Cluster;
use crate::install::tyk::HTTP;
use crate::tools::{Part, image};

const GATEWAY: &str = "front";

pub(super) fn namespace(cluster: &Cluster, ns: &str) -> Result<()> {
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "backend", "namespace": ns},
                         "spec": {"selector": {"app": "backend"}, "ports": [{"port": 80, "targetPort": 8080}]}});
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": ns}});
    let list = json!({"apiVersion": "v1", "kind": "List", "items": [namespace, service]});
    cluster.apply(&list.to_string()).map(drop)
}

/// Runs a Pod behind the Service `backend`, which answers `/readyz` with 200.
pub(super) async fn start_backend(cluster: &'static Cluster, ns: &str) -> Result<()> {
    cluster.load_part(Part::TestApp).await?;
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "backend", "namespace": ns, "labels": {"app": "backend"}},
        "spec": {"terminationGracePeriodSeconds": 1, "containers": [
            {"name": "app", "image": image::TESTAPP, "imagePullPolicy": "Never",
             "readinessProbe": {"httpGet": {"path": "/readyz", "port": 8080}, "periodSeconds": 1}}]},
    });
    cluster.apply(&pod.to_string())?;
    cluster
        .kubectl([
            "-n",
            ns,
            "wait",
            "--for=condition=Ready",
            "pod/backend",
            "--timeout=300s",
        ])
        .map(drop)
}

fn api(client: &kube::Client, ns: &str, what: &str, plural: &str) -> Api<DynamicObject> {
    let kind = kind("gateway.networking.k8s.io", "v1", what, plural);
    Api::namespaced_with(client.clone(), ns, &kind)
}

pub(super) fn routes(client: &kube::Client, ns: &str) -> Api<DynamicObject> {
    api(client, ns, "HTTPRoute", "httproutes")
}

pub(super) fn name(n: usize) -> String {
    format!("route-{n:05}")
}

pub(super) fn host(n: usize) -> String {
    format!("host-{n:05}.bench.test")
}

pub(super) fn route(n: usize, path: &str) -> Value {
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"name": name(n)},
        "spec": {"parentRefs": [{"name": GATEWAY}], "hostnames": [host(n)], "rules": [{
            "matches": [{"path": {"type": "PathPrefix", "value": path}}],
            "backendRefs": [{"name": "backend", "port": 80}]}]},
    })
}

/// Creates the Gateway, and waits until it is programmed, so that no data plane starts during a measurement.
pub(super) async fn front(
    cluster: &'static Cluster,
    client: &kube::Client,
    ns: &str,
    class: &str,
) -> Result<()> {
    let gateway = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway",
        "metadata": {"name": GATEWAY, "namespace": ns},
        "spec": {"gatewayClassName": class, "listeners": [{"name": "http", "protocol": "HTTP", "port": HTTP}]},
    });
    cluster.apply(&gateway.to_string())?;
    let gateways = api(client, ns, "Gateway", "gateways");
    wait::promptly("the Gateway programmed", LIMIT, || async {
        let gateway = gateways.get(GATEWAY).await.map_err(|e| e.to_string())?;
        let conditions = gateway
            .data
            .pointer("/status/conditions")
            .and_then(Value::as_array);
        let good = |c: &&Value| {
            c.get("type").is_some_and(|t| t == "Programmed") && c.get("status").is_some_and(|s| s == "True")
        };
        match conditions.and_then(|all| all.iter().find(good)) {
            Some(_) => Ok(()),
            None => Err(gateway
                .data
                .get("status")
                .cloned()
                .unwrap_or_default()
                .to_string()),
        }
    })
    .await
}

/// Waits until the Gateway reports `wanted` attached routes, and returns that instant.
pub(super) async fn counted(client: &kube::Client, ns: &str, wanted: usize) -> Result<std::time::Instant> {
    let gateways = api(client, ns, "Gateway", "gateways");
    let end = Instant::now() + LIMIT;
    loop {
        let gateway = gateways.get(GATEWAY).await?;
        let count = gateway
            .data
            .pointer("/status/listeners/0/attachedRoutes")
            .and_then(Value::as_u64);
        if count.and_then(|c| usize::try_from(c).ok()) == Some(wanted) {
            return Ok(Instant::now().into_std());
        }
        if Instant::now() > end {
            return Err(Error::other(format!(
                "{count:?} routes attached, and not {wanted}"
            )));
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

pub(super) async fn create(client: &kube::Client, ns: &str, numbers: std::ops::Range<usize>) -> Result<()> {
    let (api, params) = (routes(client, ns), PostParams::default());
    send_each(PREPARING, numbers, async |n| {
        Ok(api.create(&params, &object(route(n, "/"))?).await?)
    })
    .await
}

/// The times of deleting all routes.
#[derive(Debug, Clone, Copy, Default, serde::Serialize)]
pub(super) struct Deletion {
    /// All DELETEs.
    pub(super) delete_seconds: f64,
    /// From the answer to the last DELETE to the count being 0.
    pub(super) detached_seconds: f64,
    /// From the answer to the last DELETE to the last route being gone.
    pub(super) gone_seconds: f64,
}

/// Deletes all routes, and waits until they are gone.
pub(super) async fn remove(client: &kube::Client, ns: &str) -> Result<Deletion> {
    let (api, params) = (routes(client, ns), DeleteParams::default());
    let all = api.list_metadata(&ListParams::default()).await?;
    let names = all.items.into_iter().filter_map(|r| r.metadata.name);
    let begun = Instant::now();
    send_each(PREPARING, names, async |name| {
        Ok(api.delete(&name, &params).await?)
    })
    .await?;
    let last = Instant::now();
    let gone = async {
        wait::promptly("every route gone", LIMIT, || async {
            let left = api.list_metadata(&ListParams::default().limit(1)).await;
            match left.map_err(|e| e.to_string())?.items.is_empty() {
                true => Ok(()),
                false => Err("a route is left".to_owned()),
            }
        })
        .await?;
        Ok(last.elapsed())
    };
    // Either may come first: without a finalizer, a route is gone long before the Gateway's count falls.
    let (detached, gone) = tokio::try_join!(counted(client, ns, 0), gone)?;
    Ok(Deletion {
        delete_seconds: last.duration_since(begun).as_secs_f64(),
        detached_seconds: detached.duration_since(last.into_std()).as_secs_f64(),
        gone_seconds: gone.as_secs_f64(),
    })
}

#[cfg(test)]
mod tests {
    use fake_apiserver::{ApiServer, ResourceDef};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn routes_without_a_finalizer_are_gone_before_a_late_count_falls() {
        let server = ApiServer::new();
        server
            .namespace("a")
            .serve(ResourceDef::gateway())
            .serve(ResourceDef::http_route());
        server.create(json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway",
            "metadata": {"name": GATEWAY, "namespace": "a"}, "spec": {"gatewayClassName": "a"},
        }));
        let set_count = |count: usize| {
            let listener = json!({"name": "http", "attachedRoutes": count, "conditions": []});
            server.set_status("Gateway", "a", GATEWAY, json!({"listeners": [listener]}));
        };
        let client = server.client();
        create(&client, "a", 0..3).await.unwrap();
        set_count(3);
        let (deletion, ()) = tokio::join!(remove(&client, "a"), async {
            tokio::time::sleep(Duration::from_secs(3)).await;
            set_count(0);
        });
        let deletion = deletion.unwrap();
        let seconds = [deletion.gone_seconds, deletion.detached_seconds].map(|s| format!("{s:.0}"));
        assert_eq!(seconds, ["0", "3"]);
    }
}
