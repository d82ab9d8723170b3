//! No order of writes opens a protected route, and filters, policies and keys mean what they say. A managed data plane with two Pods
//! of the Tyk Gateway in `TYK_GATEWAY_BIN` serves the requests, and a real OpenID provider issues the tokens.

mod provider;

use std::cell::Cell;
use std::time::{Duration, Instant};

use futures::{StreamExt as _, TryStreamExt as _, future::join_all, stream};
use routewright_e2e::base::sh::say;
use routewright_e2e::base::wait;
use routewright_e2e::scenario::stage::Stage;
use routewright_e2e::{Result, scenario};
use serde_json::{Value, json};

use crate::chart::release::{Release, SOON};
use crate::tyk_access::{Shop, TYK_API, decode, tally};
use crate::tyk_managed::Site;
use provider::{Provider, USERS};
use routewright_fixtures::orders::{Expectation, Move, Setting, build_filter};

/// All that a user writes for JWTs, beside one line in the route.
const FILTER: &str = "\
apiVersion: routewright.dev/v1alpha1
kind: AuthenticationFilter
metadata:
  name: login
spec:
  jwt:
    issuer: ISSUER
    audiences: [web]
    jwksURI: KEYS
    claimsToHeaders:
      - {claim: sub, header: X-User-ID}
      - {claim: department, header: X-Department}
    limit: {rate: RATE, per: 86400}
";
/// A series of this many requests almost surely reaches both Pods.
const BOTH_PODS: usize = 12;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a cluster and a Tyk Gateway"]
async fn protected_routes_admit_their_clients_alone() {
    scenario("protected_routes_admit_their_clients_alone", async |s| {
        let cluster = s.cluster;
        let home = cluster.namespace("operator").await?;
        let (login, other) = (
            cluster.namespace("login").await?,
            cluster.namespace("other").await?,
        );
        let shop = Shop::open(&s, home.name()).await?;
        let neighbour = Site {
            cluster,
            stage: Stage::in_namespace(&s, other.name()).await?,
            release: Release::new(cluster, "routewright", home.name())?,
            values: Value::Null,
        };
        neighbour.prepare_namespace().await?;
        let provider = Provider::start(cluster, login.name()).await?;
        cluster.rollout(s.ns(), "deploy/public-tyk").await?;
        let mut setting = Setting {
            prefix: "slow",
            parent: json!({"name": "public", "namespace": s.ns()}),
            jwks_uri: provider.jwks_uri.clone(),
        };
        shop.admit_tokens(&setting, &provider).await?;
        shop.count_tenants_apart(&setting, &provider, &neighbour.stage)
            .await?;
        shop.follow_a_new_signing_key(&provider).await?;
        shop.take_policy_from_busy_keys(&setting).await?;
        shop.play_orders(&setting, true).await?;
        setting.prefix = "fast";
        shop.play_orders(&setting, false).await?;
        assert_eq!(shop.site.release.refused()?, [""; 0]);
        Ok(())
    })
    .await;
}

/// Applies the filter `login`, and a route with it for the host `NAME.test`.
async fn protect(
    stage: &Stage,
    setting: &Setting,
    provider: &Provider,
    name: &str,
    rate: usize,
) -> Result<()> {
    let text = FILTER
        .replace("ISSUER", &provider.issuer)
        .replace("KEYS", &provider.jwks_uri)
        .replace("RATE", &rate.to_string());
    assert!(text.lines().count() <= 15);
    stage.apply(serde_saphyr::from_str(&text).unwrap()).await?;
    stage
        .apply(setting.build_route(name, &format!("{name}.test"), Some("login")))
        .await?;
    let is_all_true = |route: &Value| {
        let conditions = route.pointer("/status/parents/0/conditions")?.as_array()?;
        conditions.iter().all(|one| one["status"] == "True").then_some(())
    };
    stage.until("all True", "HTTPRoute", name, is_all_true).await
}

impl Shop {
    async fn ask_often(&self, route: &str, credential: &str, times: usize) -> Vec<u16> {
        stream::iter(0..times)
            .then(|_| self.ask(route, "/", credential))
            .collect()
            .await
    }

    async fn await_status(&self, route: &str, credential: &str, wanted: u16, limit: Duration) -> Result<()> {
        wait::eventually(&format!("{wanted} from {route}"), limit, || async {
            for _ in 0..BOTH_PODS {
                let status = self.ask(route, "/", credential).await;
                if status != wanted {
                    return Err(status.to_string());
                }
            }
            Ok(())
        })
        .await
    }

    async fn admit_tokens(&self, setting: &Setting, provider: &Provider) -> Result<()> {
        protect(&self.site.stage, setting, provider, "shop", 10_000).await?;
        let token = provider.log_in(USERS[0], "web").await?;
        let foreign = provider.log_in(USERS[0], "api").await?;
        let forged = format!(
            "{}.{}",
            token.rsplit_once('.').unwrap().0,
            foreign.rsplit_once('.').unwrap().1
        );
        for (credential, wanted) in [(token.as_str(), 200), ("", 401), (&foreign, 401), (&forged, 401)] {
            assert_eq!(
                self.ask_often("shop", credential, BOTH_PODS).await,
                [wanted; BOTH_PODS]
            );
        }
        // The token has no department. `Connection` names headers that a proxy drops.
        let forgeries = [
            ("X-User-ID", "root"),
            ("x-user-id", "admin"),
            ("X-Department", "board"),
            ("Connection", "X-Department"),
        ];
        for count in [3, 4] {
            let request = self.build_request("shop", "/", &token);
            let request = forgeries[..count]
                .iter()
                .fold(request, |request, (name, value)| request.header(*name, *value));
            let echo: Value = request.send().await.unwrap().json().await.unwrap();
            let headers = &echo["headers"];
            assert_eq!(headers["X-User-Id"], json!(["id1"]), "{echo}");
            assert!(
                [Value::Null, json!([""])].contains(&headers["X-Department"]),
                "{echo}"
            );
            assert_eq!(headers["Authorization"], Value::Null);
        }
        Ok(())
    }

    /// Both tenants have a filter of the same name, and limits with the same period.
    async fn count_tenants_apart(
        &self,
        setting: &Setting,
        provider: &Provider,
        neighbour: &Stage,
    ) -> Result<()> {
        protect(neighbour, setting, provider, "staff", 3).await?;
        for user in USERS {
            let token = provider.log_in(user, "web").await?;
            assert_eq!(self.ask_often("shop", &token, 10).await, [200; 10]);
            assert_eq!(
                self.ask_often("staff", &token, 5).await,
                [200, 200, 200, 429, 429]
            );
            assert_eq!(self.ask_often("shop", &token, 10).await, [200; 10]);
        }
        Ok(())
    }

    async fn follow_a_new_signing_key(&self, provider: &Provider) -> Result<()> {
        let old = provider.log_in(USERS[0], "web").await?;
        provider.replace_key().await?;
        let start = Instant::now();
        let new = provider.log_in(USERS[0], "web").await?;
        self.await_status("shop", &new, 200, Duration::from_secs(60))
            .await?;
        say(format!("a new signing key works after {:.0?}", start.elapsed()));
        assert_eq!(self.ask_often("shop", &old, BOTH_PODS).await, [401; BOTH_PODS]);
        Ok(())
    }

    /// Returns how long a busy key still opened the route `admin` after it had lost that policy.
    async fn take_policy(&self, number: usize) -> Result<Duration> {
        let name = format!("busy-{number}");
        let both = json!({"policies": [{"name": "basic"}, {"name": "admin"}]});
        self.apply(TYK_API, "TykSession", &name, both).await?;
        self.await_ready("TykSession", &name).await?;
        let key = decode(
            &self
                .site
                .stage
                .there("Secret", &format!("{name}-tyk-key"))
                .await?["data"]["token"],
        );
        let is_over = Cell::new(false);
        let visit = async |_| {
            while !is_over.get() {
                assert_eq!(self.ask("basic", "/", &key).await, 200);
            }
        };
        let edit = async {
            assert_eq!(self.ask_often("admin", &key, BOTH_PODS).await, [200; BOTH_PODS]);
            let (start, mut open_for) = (Instant::now(), Duration::ZERO);
            let edited = self
                .apply(
                    TYK_API,
                    "TykSession",
                    &name,
                    json!({"policies": [{"name": "basic"}]}),
                )
                .await;
            while start.elapsed() < Duration::from_secs(20) {
                if self.ask("admin", "/", &key).await != 403 {
                    open_for = start.elapsed();
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            is_over.set(true);
            edited.map(|_| open_for)
        };
        tokio::join!(edit, join_all((0..4).map(visit))).0
    }

    async fn take_policy_from_busy_keys(&self, setting: &Setting) -> Result<()> {
        self.site
            .stage
            .apply(build_filter(
                "key",
                json!({"apiKey": {"ownerHeader": "X-Client"}}),
            ))
            .await?;
        for name in ["basic", "admin"] {
            self.site
                .stage
                .apply(setting.build_route(name, &format!("{name}.test"), Some("key")))
                .await?;
            let rights = json!([{"kind": "HTTPRoute", "name": name}]);
            let spec =
                json!({"access_rights_array": rights, "quota_max": 100_000_000, "quota_renewal_rate": 3_600});
            self.apply(TYK_API, "SecurityPolicy", name, spec).await?;
            self.await_ready("SecurityPolicy", name).await?;
        }
        let times: Vec<Duration> = stream::iter(0..20)
            .map(|number| self.take_policy(number))
            .buffered(5)
            .try_collect()
            .await?;
        say(format!("20 busy keys lost a policy after {times:.1?}"));
        assert!(times.iter().all(|time| time.as_secs() < 15), "{times:?}");
        let key = decode(&self.site.stage.there("Secret", "busy-0-tyk-key").await?["data"]["token"]);
        let request = self.build_request("basic", "/", &key).header("X-Client", "root");
        let echo: Value = request.send().await.unwrap().json().await.unwrap();
        assert_eq!(
            echo["headers"]["X-Client"],
            json!([format!("{}/busy-0", self.site.stage.ns())])
        );
        Ok(())
    }

    async fn await_expected(&self, expected: &Expectation) -> Result<()> {
        let route = expected.host.trim_end_matches(".test");
        self.await_status(route, "", expected.anonymous, SOON).await?;
        let Some(secret) = &expected.secret else {
            return Ok(());
        };
        let key = decode(&self.site.stage.there("Secret", secret).await?["data"]["token"]);
        self.await_status(route, &key, 200, SOON).await
    }

    /// With `waits`, Tyk loads each move and every host is asked before the next move follows. Otherwise the moves come as fast as
    /// those of one `kubectl apply`.
    async fn play_orders(&self, setting: &Setting, waits: bool) -> Result<()> {
        let (stage, phases) = (&self.site.stage, setting.list_phases());
        let hosts: Vec<String> = phases[0]
            .expected
            .iter()
            .map(|one| one.host.replace(".test", ""))
            .collect();
        let (is_over, rounds) = (Cell::new(false), Cell::new(0_usize));
        let traffic = async {
            let mut statuses = Vec::new();
            while !is_over.get() {
                for host in &hosts {
                    let status = self.ask(host, "/", "").await;
                    assert_ne!(status, 200, "{host} is open");
                    statuses.push(status);
                }
                rounds.set(rounds.get() + 1);
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            tally(statuses)
        };
        let story = async {
            let mut sentinels = 0..;
            for phase in &phases {
                for (moves, number) in phase.beats.iter().zip(&mut sentinels) {
                    for one in moves {
                        match one {
                            Move::Apply(object) => stage.apply(object.clone()).await.map(drop)?,
                            Move::Delete { kind, name } => stage.delete(kind, name).await?,
                        }
                    }
                    if waits {
                        let (host, route) = setting.build_sentinel(number);
                        stage.apply(route).await?;
                        self.await_status(host.trim_end_matches(".test"), "", 200, SOON)
                            .await?;
                        let wanted = rounds.get() + 3;
                        wait::eventually("more requests", SOON, || async {
                            (rounds.get() >= wanted).then_some(()).ok_or_else(String::new)
                        })
                        .await?;
                    }
                }
                for expected in &phase.expected {
                    self.await_expected(expected).await?;
                }
                say(format!(
                    "{}: {} hosts have ended {}",
                    setting.prefix,
                    hosts.len(),
                    phase.name
                ));
            }
            Ok(())
        };
        let story = async {
            let outcome = story.await;
            is_over.set(true);
            outcome
        };
        let (outcome, counts) = tokio::join!(story, traffic);
        say(format!("{}: anonymous requests got {counts:?}", setting.prefix));
        assert!(
            counts.keys().all(|status| [401, 404, 500].contains(status)),
            "{counts:?}"
        );
        outcome
    }
}
