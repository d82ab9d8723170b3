//! Hosts with an open `/`, a protected `/admin` and a rewritten `/app` in routes of their own, and clients that keep asking them.
//! Some hosts also have a redirect or a site on HTTPS, and one has a mirror.

use std::net::IpAddr;
use std::time::Duration;

use reqwest::Method;
use routewright_e2e::base::{sh::say, wait};
use routewright_e2e::scenario::stage::SOON;
use routewright_e2e::{Cluster, Result};
use serde_json::{Value, json};

use crate::tyk_access::decode;
use crate::tyk_managed::{Site, gateway, plain, route, secure};
use crate::tyk_many_sites::browser::{
    Browser, DOMAIN, LISTENER, QUERY, build_listener, expect_answer, issue_certificate,
};
use crate::tyk_many_sites::expect_copy;

const HOSTS: usize = 50;
/// The first hosts also redirect `/old`, and have a second name with a site on HTTPS and a redirect to it. Above ten hosts, an
/// HTTPS port gets an API for each name.
const REDIRECTING: usize = 15;
/// The host that mirrors `/v1`.
const MIRRORING: usize = 20;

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

fn name_site(n: usize) -> String {
    format!("s{n}.{DOMAIN}")
}

fn list_scripted_routes() -> Vec<Value> {
    let build = |name: &str, listener: &str, host: String, rule: Value| {
        let mut route = route(name, listener, rule);
        route["spec"]["hostnames"] = json!([host]);
        route
    };
    let echo = json!({"name": "echo", "port": 80});
    let mirror = json!({"matches": [{"path": {"value": "/v1"}}], "backendRefs": [echo],
                        "filters": [{"type": "RequestMirror", "requestMirror": {"backendRef": echo}}]});
    let mut routes = vec![build("mirror", "http-80", name_host(MIRRORING), mirror)];
    for n in 0..REDIRECTING {
        let path = json!({"type": "ReplacePrefixMatch", "replacePrefixMatch": format!("/new/{n}")});
        let moved = json!({"matches": [{"path": {"value": "/old"}}],
                           "filters": [{"type": "RequestRedirect", "requestRedirect": {"hostname": name_site(n), "path": path}}]});
        let to_https = json!({"filters": [{"type": "RequestRedirect", "requestRedirect": {"scheme": "https", "statusCode": 301}}]});
        routes.extend([
            build(&format!("old-{n}"), "http-80", name_host(n), moved),
            build(&format!("to-https-{n}"), "http-80", name_site(n), to_https),
            build(
                &format!("site-{n}"),
                LISTENER,
                name_site(n),
                json!({"backendRefs": [echo]}),
            ),
        ]);
    }
    routes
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
    browser: Browser,
}

impl Hosts {
    /// Creates the routes, and waits until they serve. Each of the first three hosts then has one paused route.
    pub(super) async fn publish(site: &Site, address: IpAddr) -> Result<Self> {
        let certificate = issue_certificate(site).await?;
        let listeners = json!([plain(80), secure(), build_listener()]);
        site.stage.apply(gateway("public", listeners)).await?;
        let mut items = [list_objects(), list_scripted_routes()].concat();
        for item in &mut items {
            item["metadata"]["namespace"] = json!(site.stage.ns());
        }
        let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
        site.cluster.apply(&list.to_string())?;
        let read_key = |secret: &Value| secret.pointer("/data/token").map(decode);
        let hosts = Self {
            cluster: site.cluster,
            address,
            browser: Browser::new(site, address, &certificate, (0..REDIRECTING).map(name_site))?,
            key: site
                .stage
                .until("a key", "Secret", "admin-tyk-key", read_key)
                .await?,
        };
        // Each connection meets one of the Pods.
        for n in (0..4 * HOSTS).map(|n| n % HOSTS) {
            wait::eventually("the host is served", SOON, || async {
                hosts.visit(n).await.into_iter().collect::<Result<(), String>>()
            })
            .await?;
        }
        site.kubectl("annotate gateway public routewright.dev/allow-pause=true")?;
        site.kubectl("annotate httproutes root-0 admin-1 app-2 routewright.dev/reconcile=paused")?;
        Ok(hosts)
    }

    /// Asks each route of a host, and returns the outcome of each request.
    async fn visit(&self, n: usize) -> Vec<Result<(), String>> {
        let mut outcomes = self.visit_scripted(n).await;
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
            let is_right = found
                .as_ref()
                .is_ok_and(|(code, text)| *code == status && text.contains(seen));
            let fault = || format!("host {n}, {path}, wanted {status}: {found:?}");
            outcomes.push(is_right.then_some(()).ok_or_else(fault));
        }
        outcomes
    }

    async fn visit_scripted(&self, n: usize) -> Vec<Result<(), String>> {
        let (browser, host, site) = (&self.browser, name_host(n), name_site(n));
        if n == MIRRORING {
            let request = browser.build_plain(Method::GET, &host, "/v1/x");
            return vec![expect_answer(request, 200, "\"/v1/x\"").await];
        }
        if n >= REDIRECTING {
            return Vec::new();
        }
        let path = format!("/old/a%20b{QUERY}");
        let (moved, secure) = (
            format!("http://{site}/new/{n}/a%20b{QUERY}"),
            format!("https://{site}{path}"),
        );
        vec![
            browser.expect_redirect(&host, &path, &[302], &moved).await,
            browser.expect_redirect(&site, &path, &[301], &secure).await,
            expect_answer(browser.build_secure(Method::GET, &site, "/"), 200, &site).await,
        ]
    }

    /// Sends one request through the mirrored rule, whose copy must arrive.
    pub(super) async fn expect_copy(&self, site: &Site, text: &str) -> Result<()> {
        let request = self
            .browser
            .build_plain(Method::POST, &name_host(MIRRORING), "/v1/traces");
        expect_copy(site, request, text).await
    }

    /// Asks the hosts in turn for as long as a step takes, and once more afterwards. Every answer must be right.
    pub(super) async fn watch(&self, what: &str, step: impl Future<Output = Result<()>>) -> Result<()> {
        let (mut visits, mut outcomes) = (0, Vec::new());
        let asking = async {
            loop {
                outcomes.extend(self.visit(visits % HOSTS).await);
                visits += 1;
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::select! {
            done = step => done?,
            () = asking => {}
        }
        for n in 0..HOSTS {
            outcomes.extend(self.visit(n).await);
        }
        let faults = Vec::from_iter(outcomes.iter().filter_map(|outcome| outcome.as_ref().err()));
        say(format!(
            "{what}: {} requests to {HOSTS} hosts, {} wrong",
            outcomes.len(),
            faults.len()
        ));
        assert!(
            visits > HOSTS && faults.is_empty(),
            "{what}: {visits} visits: {faults:#?}"
        );
        Ok(())
    }
}
