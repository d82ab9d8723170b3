//! Keys, tokens and limits from manifests alone, on a managed data plane with two Pods and Valkey. Only a Tyk Gateway counts
//! requests, so the test needs `TYK_GATEWAY_BIN`.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use futures::{StreamExt as _, TryStreamExt as _, future::join_all, stream};
use jiff::Timestamp;
use k8s_openapi::ByteString;
use rcgen::{KeyPair, PKCS_RSA_SHA256, SigningKey as _};
use routewright_e2e::base::net::Forward;
use routewright_e2e::base::sh::say;
use routewright_e2e::base::wait;
use routewright_e2e::install::tyk::Which;
use routewright_e2e::install::tyk_managed::load_images;
use routewright_e2e::scenario::stage::Stage;
use routewright_e2e::{Result, Scenario, scenario};
use serde_json::{Value, json};

use crate::chart::release::{Release, SOON};
use crate::tyk_managed::{Site, gateway, plain};

pub(crate) const TYK_API: &str = "tyk.tyk.io/v1alpha1";
/// The least number of requests during each event.
const REQUESTS: usize = 2_000;
const KEYS: usize = 1_000;

pub(crate) struct Shop {
    pub(crate) site: Site,
    /// Opens a connection for each request, so that the Service picks a Pod for each.
    client: reqwest::Client,
    entrance: Forward,
    signer: KeyPair,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a cluster and a Tyk Gateway"]
async fn manifests_alone_admit_limit_and_revoke_clients() {
    scenario("manifests_alone_admit_limit_and_revoke_clients", async |s| {
        let home = s.cluster.namespace("operator").await?;
        let shop = Shop::open(&s, home.name()).await?;
        shop.protect_routes().await?;
        shop.meet_the_limits().await?;
        shop.change_under_traffic().await?;
        shop.exceed_the_rate().await?;
        shop.revoke_busy_keys().await?;
        shop.lose_valkey().await?;
        shop.site.release.calm().await?;
        assert_eq!(shop.site.release.refused()?, [""; 0]);
        Ok(())
    })
    .await;
}

fn encode(bytes: &[u8]) -> String {
    json!(ByteString(bytes.to_vec())).as_str().unwrap().to_owned()
}

pub(crate) fn decode(text: &Value) -> String {
    String::from_utf8(serde_json::from_value::<ByteString>(text.clone()).unwrap().0).unwrap()
}

pub(crate) fn tally(statuses: impl IntoIterator<Item = u16>) -> BTreeMap<u16, usize> {
    let mut counts = BTreeMap::new();
    statuses
        .into_iter()
        .for_each(|status| *counts.entry(status).or_default() += 1);
    counts
}

impl Shop {
    /// Installs the operator into the namespace `home`, and publishes the Gateway `public` for the routes of all namespaces.
    pub(crate) async fn open(s: &Scenario, home: &str) -> Result<Self> {
        Self::open_with(s, home, |_| ()).await
    }

    /// The same, after `adjust` has changed the chart's values.
    pub(crate) async fn open_with(s: &Scenario, home: &str, adjust: impl FnOnce(&mut Value)) -> Result<Self> {
        let cluster = s.cluster;
        let node = cluster.own_node()?;
        let (program, templates) = Which::require()?;
        cluster.gateway_crds("standard").await?;
        let settings = load_images(cluster, Which::Real { program, templates }).await?;
        let mut site = Site {
            cluster,
            stage: Stage::new(s).await?,
            release: Release::new(cluster, "routewright", home)?,
            values: json!({"tyk": {"managed": {"enabled": true, "settings": settings}, "sessions": {"enabled": true}}}),
        };
        adjust(&mut site.values);
        site.prepare_namespace().await?;
        site.release.install(site.values.clone()).await?;
        let mut listener = plain(80);
        listener["allowedRoutes"] = json!({"namespaces": {"from": "All"}});
        site.stage.apply(gateway("public", json!([listener]))).await?;
        let programmed = site.wait_for_programmed("public", None).await?;
        let address = programmed["status"]["addresses"][0]["value"]
            .as_str()
            .unwrap()
            .parse()
            .unwrap();
        Ok(Self {
            site,
            client: reqwest::Client::builder()
                .no_proxy()
                .redirect(reqwest::redirect::Policy::none())
                .pool_max_idle_per_host(0)
                .timeout(Duration::from_secs(30))
                .build()
                .unwrap(),
            entrance: Forward::open(&node.netns()?, 0, SocketAddr::new(address, 80))?,
            signer: KeyPair::generate_for(&PKCS_RSA_SHA256).unwrap(),
        })
    }

    pub(crate) async fn apply(&self, api: &str, kind: &str, name: &str, spec: Value) -> Result<Value> {
        self.site
            .stage
            .apply(json!({"apiVersion": api, "kind": kind, "metadata": {"name": name}, "spec": spec}))
            .await
    }

    /// Applies the route for the host `NAME.test`.
    async fn route(&self, name: &str, paths: &[&str]) -> Result<Value> {
        let matches: Vec<_> = paths
            .iter()
            .map(|path| json!({"path": {"value": path}}))
            .collect();
        let rule = json!({"matches": matches, "backendRefs": [{"name": "echo", "port": 80}]});
        let spec = json!({"parentRefs": [{"name": "public"}], "hostnames": [format!("{name}.test")], "rules": [rule]});
        self.apply("gateway.networking.k8s.io/v1", "HTTPRoute", name, spec)
            .await
    }

    async fn protect_routes(&self) -> Result<()> {
        let source = encode(self.signer.public_key_pem().as_bytes());
        let header = json!({"enabled": true, "name": "Authorization"});
        let routes = [
            (
                "keys",
                json!({"type": "apiKey", "in": "header", "name": "Authorization"}),
                json!({"enabled": true}),
                json!({}),
            ),
            (
                "tokens",
                json!({"type": "http", "scheme": "bearer", "bearerFormat": "JWT"}),
                json!({"enabled": true, "header": header, "signingMethod": "rsa", "identityBaseField": "sub", "source": source}),
                json!({"jwtAuth": {"defaultPoliciesRef": [{"name": "tokens"}]}}),
            ),
        ];
        for (name, declared, scheme, mut spec) in routes {
            let document = json!({
                "openapi": "3.0.3", "info": {"title": name, "version": "1"}, "paths": {},
                "components": {"securitySchemes": {"one": declared}}, "security": [{"one": []}],
                "x-tyk-api-gateway": {"server": {"authentication": {"enabled": true, "securitySchemes": {"one": scheme}}}},
            });
            let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"oas": document.to_string()}});
            self.site.stage.apply(map).await?;
            spec["tykOAS"] = json!({"configmapRef": {"name": name, "keyName": "oas"}});
            spec["targetRefs"] =
                json!([{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": name}]);
            self.apply(TYK_API, "TykOasApiDefinition", name, spec).await?;
            self.route(name, &["/a", "/b"]).await?;
        }
        self.site
            .cluster
            .rollout(self.site.stage.ns(), "deploy/public-tyk")
            .await
    }

    pub(crate) async fn await_ready(&self, kind: &str, name: &str) -> Result<()> {
        let is_ready = |object: &Value| {
            let ready = &object["status"]["conditions"][0];
            (ready["status"] == "True" && ready["observedGeneration"] == object["metadata"]["generation"])
                .then_some(())
        };
        self.site.stage.until("Ready", kind, name, is_ready).await
    }

    /// Gives the policies `keys` and `tokens` these limits.
    async fn limit(&self, mut spec: Value) -> Result<()> {
        for name in ["keys", "tokens"] {
            spec["access_rights_array"] = json!([{"kind": "HTTPRoute", "name": name}]);
            self.apply(TYK_API, "SecurityPolicy", name, spec.clone()).await?;
            self.await_ready("SecurityPolicy", name).await?;
        }
        Ok(())
    }

    pub(crate) async fn add_key(&self, name: &str) -> Result<String> {
        self.apply(
            TYK_API,
            "TykSession",
            name,
            json!({"policies": [{"name": "keys"}]}),
        )
        .await?;
        self.await_ready("TykSession", name).await?;
        let secret = self
            .site
            .stage
            .there("Secret", &format!("{name}-tyk-key"))
            .await?;
        Ok(decode(&secret["data"]["token"]))
    }

    fn sign(&self, subject: &str, end: u64) -> String {
        let encode = |bytes: &[u8]| {
            encode(bytes)
                .trim_end_matches('=')
                .replace('+', "-")
                .replace('/', "_")
        };
        let parts = [
            json!({"alg": "RS256", "typ": "JWT"}),
            json!({"sub": subject, "exp": end}),
        ];
        let signed = parts.map(|part| encode(part.to_string().as_bytes())).join(".");
        format!(
            "Bearer {signed}.{}",
            encode(&self.signer.sign(signed.as_bytes()).unwrap())
        )
    }

    /// Returns a new key and a token of a new subject, each with its route.
    async fn add_clients(&self, name: &str) -> Result<[(&'static str, String); 2]> {
        Ok([
            ("keys", self.add_key(name).await?),
            ("tokens", self.sign(name, 4_000_000_000)),
        ])
    }

    pub(crate) fn build_request(&self, route: &str, path: &str, credential: &str) -> reqwest::RequestBuilder {
        let request = self.client.get(format!("http://{}{path}", self.entrance.local()));
        request
            .header("Host", format!("{route}.test"))
            .header("Authorization", credential)
    }

    /// Returns the status of a request; 0 for no answer.
    pub(crate) async fn ask(&self, route: &str, path: &str, credential: &str) -> u16 {
        let answer = self.build_request(route, path, credential).send().await;
        answer.map_or(0, |answer| answer.status().as_u16())
    }

    /// A rate and a quota count over both paths and both Pods.
    async fn meet_the_limits(&self) -> Result<()> {
        for (name, spec, refusal) in [
            ("rate", json!({"rate": 6, "per": 86_400}), 429),
            ("quota", json!({"quota_max": 6, "quota_renewal_rate": 3_600}), 403),
        ] {
            self.limit(spec).await?;
            for (route, credential) in self.add_clients(name).await? {
                let mut statuses = Vec::new();
                for path in ["/a", "/b"].repeat(10) {
                    statuses.push(self.ask(route, path, &credential).await);
                }
                assert_eq!(
                    tally(statuses),
                    [(200, 6), (refusal, 14)].into(),
                    "{name} of {route}"
                );
            }
        }
        assert_eq!(self.ask("keys", "/a", "").await, 401);
        assert_eq!(
            self.ask("tokens", "/a", &self.sign("late", 1_000_000_000)).await,
            401
        );
        Ok(())
    }

    async fn under_traffic(
        &self,
        what: &str,
        clients: &[(&str, String); 2],
        event: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        let is_over = Cell::new(false);
        let visit = async |(route, credential): &(&str, String)| {
            let mut statuses = Vec::new();
            while !is_over.get() || statuses.len() < REQUESTS / 2 {
                statuses.push(self.ask(route, "/a", credential).await);
                // The new path is absent at first, and must never reject.
                statuses
                    .extend(Some(self.ask(route, "/new", credential).await).filter(|status| *status != 404));
                tokio::time::sleep(Duration::from_millis(if is_over.get() { 0 } else { 20 })).await;
            }
            statuses
        };
        let event = async {
            let outcome = event.await;
            is_over.set(true);
            outcome
        };
        let (outcome, statuses) = tokio::join!(event, join_all(clients.iter().map(visit)));
        let counts = tally(statuses.concat());
        say(format!("{what}: {counts:?}"));
        assert_eq!(Vec::from_iter(counts.keys()), [&200], "{what}");
        outcome
    }

    async fn change_under_traffic(&self) -> Result<()> {
        self.limit(json!({})).await?;
        let clients = self.add_clients("steady").await?;
        let add_path = async {
            for (route, credential) in &clients {
                self.route(route, &["/a", "/b", "/new"]).await?;
                wait::eventually("the new path", SOON, || async {
                    let status = self.ask(route, "/new", credential).await;
                    (status == 200).then_some(()).ok_or(status.to_string())
                })
                .await?;
            }
            Ok(())
        };
        self.under_traffic("a new path", &clients, add_path).await?;
        let cluster = self.site.cluster;
        let restart = async |namespace: &str, deployment: &str| {
            cluster.kubectl(["-n", namespace, "rollout", "restart", deployment])?;
            cluster.rollout(namespace, deployment).await
        };
        self.under_traffic(
            "a rollout",
            &clients,
            restart(self.site.stage.ns(), "deploy/public-tyk"),
        )
        .await?;
        let take_over = async {
            restart(&self.site.release.ns, "deploy/routewright").await?;
            self.add_key("after-restart").await.map(drop)
        };
        self.under_traffic("a restart of the operator", &clients, take_over)
            .await
    }

    async fn exceed_the_rate(&self) -> Result<()> {
        self.limit(json!({"rate": 10, "per": 1})).await?;
        for (route, credential) in self.add_clients("fast").await? {
            let send = async |number: u64| {
                tokio::time::sleep(Duration::from_millis(50 * number)).await;
                self.ask(route, "/a", &credential).await
            };
            let counts = tally(join_all((0..200).map(send)).await);
            say(format!("twice the rate on {route}: {counts:?}"));
            assert!(
                (80..=120).contains(&counts[&200]) && counts[&200] + counts[&429] == 200,
                "{counts:?}"
            );
        }
        Ok(())
    }

    /// Four clients use each key without a pause until Tyk rejects it, and go on slowly.
    async fn revoke_busy_keys(&self) -> Result<()> {
        self.limit(json!({"quota_max": 10_000_000, "quota_renewal_rate": 3_600}))
            .await?;
        let revoke = async |number: usize| {
            let name = format!("busy-{number}");
            let key = self.add_key(&name).await?;
            let is_over = Cell::new(false);
            let visit = async |_| {
                while !is_over.get() {
                    if self.ask("keys", "/a", &key).await != 200 {
                        tokio::time::sleep(Duration::from_millis(200)).await;
                    }
                }
            };
            let delete = async {
                tokio::time::sleep(Duration::from_millis(500)).await;
                let deleted = self.site.stage.delete("TykSession", &name).await;
                let gone = self.site.stage.gone("TykSession", &name).await;
                is_over.set(true);
                deleted.and(gone)
            };
            tokio::join!(delete, join_all((0..4).map(visit))).0.map(|()| key)
        };
        let keys: Vec<String> = stream::iter(0..20)
            .map(revoke)
            .buffer_unordered(10)
            .try_collect()
            .await?;
        let statuses = join_all(keys.iter().map(|key| self.ask("keys", "/a", key))).await;
        assert_eq!(tally(statuses), [(403, 20)].into());
        Ok(())
    }

    async fn lose_valkey(&self) -> Result<()> {
        self.limit(json!({})).await?;
        let add = async |number| self.add_key(&format!("key-{number}")).await;
        let keys: Vec<String> = stream::iter(0..KEYS).map(add).buffered(64).try_collect().await?;
        self.site.release.calm().await?;
        let raw = self.write_by_hand().await?;
        self.site
            .kubectl("delete pods -l routewright.dev/data-plane=public-tyk-redis")?;
        let lost_at = Timestamp::now();
        // No request competes with the operator's writes.
        let log = wait::eventually("all keys are written again", SOON, || async {
            tokio::time::sleep(Duration::from_secs(2)).await;
            let log = self
                .site
                .cluster
                .kubectl(["-n", &self.site.release.ns, "logs", "deploy/routewright"])
                .map_err(|e| e.to_string())?;
            let count = list_returns(&log, lost_at).len();
            (count >= KEYS).then_some(log).ok_or(count.to_string())
        })
        .await?;
        let written = list_returns(&log, lost_at);
        say(format!(
            "noticed after {:#}; first write after {:#}; all writes in {:#}, and without the operator in {raw:.1?}",
            list_times(&log, "Tyk lacks a key")
                .last()
                .unwrap()
                .duration_since(lost_at),
            written[0].duration_since(lost_at),
            written[written.len() - 1].duration_since(written[0]),
        ));
        for key in &keys {
            wait::eventually("the key works again", SOON, || async {
                let status = self.ask("keys", "/a", key).await;
                (status == 200).then_some(()).ok_or(status.to_string())
            })
            .await?;
        }
        assert!(!keys.iter().any(|key| log.contains(key)));
        Ok(())
    }

    /// Writes as many keys as the operator will, with as many requests in flight, and returns the time.
    async fn write_by_hand(&self) -> Result<Duration> {
        let stage = &self.site.stage;
        let pod = self.site.kubectl(
            "get pods -l routewright.dev/data-plane=public-tyk -o jsonpath={.items[0].status.podIP}",
        )?;
        let control = Forward::open(
            &self.site.cluster.own_node()?.netns()?,
            0,
            SocketAddr::new(pod.trim().parse().unwrap(), 63_096),
        )?;
        let secret = decode(&stage.there("Secret", "public-tyk").await?["data"]["TYK_AUTH"]);
        let session =
            json!({"apply_policies": [stage.there("SecurityPolicy", "keys").await?["status"]["pol_id"]]})
                .to_string();
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        let write = async |number: usize| {
            let request = client.post(format!(
                "http://{}/tyk/keys/{number:048x}?suppress_reset=1",
                control.local()
            ));
            let answer = request
                .header("x-tyk-authorization", &secret)
                .body(session.clone())
                .send()
                .await;
            answer.unwrap().error_for_status().unwrap().bytes().await.unwrap();
        };
        let start = Instant::now();
        stream::iter(0..KEYS).for_each_concurrent(16, write).await;
        Ok(start.elapsed())
    }
}

/// Lists when each key came back. Tyk can store a key and still report a failure, after which the key is only found.
fn list_returns(log: &str, lost_at: Timestamp) -> Vec<Timestamp> {
    let mut returns = BTreeMap::new();
    for line in log
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
    {
        let message = line["message"].as_str().unwrap_or_default();
        let at: Timestamp = line["timestamp"].as_str().unwrap().parse().unwrap();
        if at > lost_at && (message == "Tyk key written" || message.starts_with("Tyk accepts the key")) {
            let name = line["spans"][0]["object.name"].as_str().unwrap();
            returns.entry(name.to_owned()).or_insert(at);
        }
    }
    let mut times = Vec::from_iter(returns.into_values());
    times.sort();
    times
}

/// Lists the times of the log's lines with this text.
fn list_times(log: &str, text: &str) -> impl Iterator<Item = Timestamp> {
    let lines = log.lines().filter(move |line| line.contains(text));
    lines.filter_map(|line| {
        serde_json::from_str::<Value>(line).ok()?["timestamp"]
            .as_str()?
            .parse()
            .ok()
    })
}
