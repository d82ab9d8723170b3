//! Hosts with an open `/`, a protected `/admin` and a rewritten `/app` in routes of their own, and clients that keep asking them.

use std::net::IpAddr;
use std::time::Duration;

use routewright_e2e::base::{sh::say, wait};
use routewright_e2e::scenario::stage::SOON;
use routewright_e2e::{Cluster, Result};
use serde_json::{Value, json};

use crate::tyk_access::decode;
use crate::tyk_managed::{Site, route};

const HOSTS: usize = 50;

fn name_host(n: usize) -> String {
    format!("{}{n}.example.test", "h".repeat(1 + n % 20))
}

fn build_route(name: &str, n: usize, prefix: &str, replacement: Option<&str>) -> Value {
    let filters = replacement.map(|replacement| {
        json!({"type": "URLRewrite", "urlRewrite": {"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": replacement}}})
    });
    let rule = json!({"matches": [{"path": {"value": prefix}}], "filters": Vec::from_iter(filters),
                      "backendRefs": [{"name": "echo", "port": 80}]});
    let mut route = route(&format!("{name}-{n}"), "http-80", rule);
    route["spec"]["hostnames"] = json!([name_host(n)]);
    route
}

fn list_objects() -> Vec<Value> {
    let build = |kind: &str, name: &str, spec: Value| json!({"apiVersion": "tyk.tyk.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec});
    let document = json!({
        "openapi": "3.0.3", "paths": {}, "security": [{"key": []}],
        "components": {"securitySchemes": {"key": {"type": "apiKey", "in": "header", "name": "X-Key"}}},
        "x-tyk-api-gateway": {"server": {"authentication": {"enabled": true, "securitySchemes": {"key": {"enabled": true}}}}},
    });
    let mut objects = vec![
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "keys"}, "data": {"oas": document.to_string()}}),
    ];
    let mut rights = Vec::new();
    for n in 0..HOSTS {
        let name = format!("admin-{n}");
        let target = json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": name});
        let spec =
            json!({"tykOAS": {"configmapRef": {"name": "keys", "keyName": "oas"}}, "targetRefs": [target]});
        objects.extend([
            build("TykOasApiDefinition", &name, spec),
            build_route("root", n, "/", None),
            build_route("admin", n, "/admin", Some("/")),
            build_route("app", n, "/app", Some("/v2")),
        ]);
        rights.push(json!({"kind": "HTTPRoute", "name": name}));
    }
    objects.extend([
        build("SecurityPolicy", "admins", json!({"access_rights_array": rights})),
        build("TykSession", "admin", json!({"policies": [{"name": "admins"}]})),
    ]);
    objects
}

pub(super) struct Hosts {
    cluster: &'static Cluster,
    address: IpAddr,
    key: String,
}

impl Hosts {
    /// Creates the routes, and waits until they serve. Each of the first three hosts then has one paused route.
    pub(super) async fn publish(site: &Site, address: IpAddr) -> Result<Self> {
        let mut items = list_objects();
        for item in &mut items {
            item["metadata"]["namespace"] = json!(site.stage.ns());
        }
        let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
        site.cluster.apply(&list.to_string())?;
        let read_key = |secret: &Value| secret.pointer("/data/token").map(decode);
        let hosts = Self {
            cluster: site.cluster,
            address,
            key: site
                .stage
                .until("a key", "Secret", "admin-tyk-key", read_key)
                .await?,
        };
        // Each connection meets one of the Pods.
        for n in (0..4 * HOSTS).map(|n| n % HOSTS) {
            wait::eventually("the host is served", SOON, || async {
                let faults = hosts.visit(n).await;
                faults.is_empty().then_some(()).ok_or(faults.join("; "))
            })
            .await?;
        }
        site.kubectl("annotate gateway public routewright.dev/allow-pause=true")?;
        site.kubectl("annotate httproutes root-0 admin-1 app-2 routewright.dev/reconcile=paused")?;
        Ok(hosts)
    }

    /// Sends five requests to a host, and describes the wrong answers.
    async fn visit(&self, n: usize) -> Vec<String> {
        let mut faults = Vec::new();
        for (path, key, status, seen) in [
            ("/cart", "", 200, "\"/cart\""),
            ("/admin/users", "", 401, ""),
            ("/admin/users", &*self.key, 200, "\"/users\""),
            ("/app/", "", 200, "\"/v2/\""),
            ("/app/x", "", 200, "\"/v2/x\""),
        ] {
            let headers = [("Host", name_host(n)), ("X-Key", key.to_owned())];
            let headers = headers.map(|(name, value)| (name.to_owned(), value));
            let answer = self
                .cluster
                .request(self.address, 80, "GET", path, &headers, Vec::new());
            let found = answer.await.map(|answer| (answer.status, answer.text()));
            if !found
                .as_ref()
                .is_ok_and(|(code, text)| *code == status && text.contains(seen))
            {
                faults.push(format!("host {n}, {path}, wanted {status}: {found:?}"));
            }
        }
        faults
    }

    /// Asks the hosts in turn for as long as a step takes, and once more afterwards. Every answer must be right.
    pub(super) async fn watch(&self, what: &str, step: impl Future<Output = Result<()>>) -> Result<()> {
        let (mut visits, mut faults) = (0, Vec::new());
        let asking = async {
            loop {
                faults.extend(self.visit(visits % HOSTS).await);
                visits += 1;
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::select! {
            done = step => done?,
            () = asking => {}
        }
        for n in 0..HOSTS {
            faults.extend(self.visit(n).await);
        }
        say(format!(
            "{what}: {} requests to {HOSTS} hosts, {} wrong",
            5 * (visits + HOSTS),
            faults.len()
        ));
        assert!(
            visits > HOSTS && faults.is_empty(),
            "{what}: {visits} visits: {faults:#?}"
        );
        Ok(())
    }
}
