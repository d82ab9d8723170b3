//! A managed Gateway with 500 ordinary HTTPS sites, on two Pods of Tyk Gateway with a limit of 512Mi. `MANY_SITES_HOSTS` sets another
//! number of hosts.

pub(crate) mod browser;
mod hosts;

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use futures::{StreamExt as _, TryStreamExt as _, future::join_all, stream};
use reqwest::{Method, RequestBuilder};
use routewright_e2e::base::env::read_variable;
use routewright_e2e::base::jwt::SignedToken;
use routewright_e2e::base::sh::{Process, say};
use routewright_e2e::base::wait;
use routewright_e2e::install::garage::{ADMIN, Garage, GarageOptions, WEB};
use routewright_e2e::install::tyk::Which;
use routewright_e2e::install::tyk_managed::load_images;
use routewright_e2e::scenario::stage::Stage;
use routewright_e2e::{Result, Scenario, scenario};
use serde_json::{Value, json};

use self::browser::{Browser, build_listener, expect_answer, issue_certificate, send};
use self::hosts::{EDITION, EDITS, Host, ISSUER, Kind};
use crate::chart::release::{Release, SOON, blocking};
use crate::tyk_managed::{Site, gateway, plain};

const LIMIT: &str = "512Mi";
const ROOT_DOMAIN: &str = ".web.test";
const CLIENTS: usize = 4;
/// The pause of a client between two hosts.
const PAUSE: Duration = Duration::from_millis(100);
/// The time for a thousand new routes, with an operator that is not optimised.
const FILLING: Duration = Duration::from_secs(900);
const TYK_PODS: &str = "routewright.dev/data-plane=public-tyk";

struct Sites {
    site: Site,
    hosts: Vec<Host>,
    browser: Browser,
    token: SignedToken,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a cluster and a Tyk Gateway"]
async fn no_pod_restarts_and_no_request_fails() {
    scenario("no_pod_restarts_and_no_request_fails", async |s| {
        // Given hosts with an HTTPS route and a redirect each, some with a site in Garage, a JWT filter or a mirror
        let count = read_variable("MANY_SITES_HOSTS").map_or(500, |text| text.parse().unwrap());
        assert!(count >= 25, "fewer than 25 hosts lack a kind of site");
        let home = s.cluster.namespace("operator").await?;
        let sites = Sites::open(&s, home.name(), count).await?;
        sites.publish().await?;
        sites.check_pods().await?;
        // When routes are edited and a Pod is replaced, then no request fails and no Pod restarts
        sites.watch("the edits", sites.edit_routes()).await?;
        sites.check_pods().await?;
        sites.watch("the new Pod", sites.replace_pod()).await?;
        for host in sites.hosts.iter().filter(|host| host.kind() == Kind::Mirror) {
            let request = sites
                .browser
                .build_secure(Method::POST, &host.name(), "/v1/traces");
            expect_copy(&sites.site, request, &host.label()).await?;
        }
        sites.check_pods().await
    })
    .await;
}

/// Posts a text through a rule that has the echo server as its backend and as its mirror. That server must then have it twice.
pub(crate) async fn expect_copy(site: &Site, request: RequestBuilder, text: &str) -> Result<()> {
    let (text, echo) = (
        format!("<{text}>"),
        site.cluster.cluster_ip(site.stage.ns(), "echo").await?,
    );
    expect_answer(request.body(text.clone()), 200, "").await.unwrap();
    wait::eventually("a request and its copy", SOON, || async {
        let kept = site.cluster.fetch("echo", echo, 80, "/v1/traces").await;
        let kept = kept.map_err(|e| e.to_string())?.text();
        (kept.matches(&text).count() == 2).then_some(()).ok_or(kept)
    })
    .await
}

impl Sites {
    async fn open(s: &Scenario, home: &str, count: usize) -> Result<Self> {
        let cluster = s.cluster;
        cluster.own_node()?;
        let (program, templates) = Which::require()?;
        cluster.gateway_crds("standard").await?;
        let mut settings = load_images(cluster, Which::Real { program, templates }).await?;
        settings["resources"] =
            json!({"requests": {"cpu": "100m", "memory": LIMIT}, "limits": {"memory": LIMIT}});
        settings["maxRequestBytes"] = json!(1 << 20);
        let on = json!({"enabled": true});
        let tyk = json!({"managed": {"enabled": true, "settings": settings}, "policies": on});
        let site = Site {
            cluster,
            stage: Stage::new(s).await?,
            release: Release::new(cluster, "routewright", home)?,
            values: json!({"tyk": tyk, "garageBuckets": on, "gatewayAPI": on}),
        };
        cluster.reserve_cpu(s.ns())?;
        site.prepare_namespace().await?;
        site.release.install(site.values.clone()).await?;
        let certificate = issue_certificate(&site).await?;
        let listeners = json!([plain(80), build_listener()]);
        site.stage.apply(gateway("public", listeners)).await?;
        let programmed = site.wait_for_programmed("public", None).await?;
        cluster.rollout(s.ns(), "deploy/public-tyk").await?;
        let address = programmed["status"]["addresses"][0]["value"].as_str().unwrap();
        let hosts: Vec<Host> = (0..count).map(Host).collect();
        let names = hosts.iter().map(|host| host.name());
        let claims = json!({"iss": ISSUER, "aud": "sites", "sub": "ada", "exp": 4_000_000_000_u64});
        Ok(Self {
            browser: Browser::new(&site, address.parse().unwrap(), &certificate, names)?,
            token: SignedToken::new(claims)?,
            site,
            hosts,
        })
    }

    async fn publish(&self) -> Result<()> {
        let (stage, began) = (&self.site.stage, Instant::now());
        let options = GarageOptions {
            root_domain: Some(ROOT_DOMAIN.to_owned()),
            gateway: false,
        };
        let garage = Garage::deploy(self.site.cluster, stage.ns(), "garage", &options).await?;
        // Garage also publishes the keys for the tokens, from a bucket that has the name of its Service.
        let service = format!("garage.{}.svc", stage.ns());
        garage.create_website(&service).await?;
        garage.put_page(&service, &self.token.key_set.to_string()).await?;
        let connection = json!({"adminApiEndpoint": format!("http://{service}:{ADMIN}"),
                                "adminTokenSecretRef": {"name": "garage-admin-token", "key": "token"}});
        let spec = json!({"connectTo": connection, "webApi": {"rootDomain": ROOT_DOMAIN}});
        self.site
            .create("garage.rajsingh.info/v1beta2", "GarageCluster", "garage", spec)?;
        let jwks_uri = format!("http://{service}:{WEB}/index.html");
        let objects = self.hosts.iter().flat_map(|host| host.list_objects(&jwks_uri));
        let applied = stream::iter(objects).map(|object| stage.apply(object));
        applied.buffered(8).try_collect::<Vec<_>>().await?;
        self.await_routes().await?;
        for host in self.hosts.iter().filter(|host| host.kind() == Kind::Garage) {
            garage
                .put_page(&host.label(), &format!("\"{}\"", host.name()))
                .await?;
        }
        say(format!(
            "{} hosts after {:.0?}",
            self.hosts.len(),
            began.elapsed()
        ));
        Ok(())
    }

    /// Waits until every condition of every route is True.
    async fn await_routes(&self) -> Result<()> {
        let each =
            r#"{range .items[*]}{.metadata.name} {.status.parents[0].conditions[*].status}{"\n"}{end}"#;
        let (cluster, namespace) = (self.site.cluster, self.site.stage.ns());
        let words = [
            "-n",
            namespace,
            "get",
            "httproutes",
            "-o",
            &format!("jsonpath={each}"),
        ];
        wait::eventually("two served routes for each host", FILLING, || async {
            let text = cluster.kubectl(words).map_err(|e| e.to_string())?;
            let is_served = |line: &&str| {
                line.contains(" True") && !line.contains(" False") && !line.contains(" Unknown")
            };
            let (served, others): (Vec<&str>, Vec<&str>) = text.lines().partition(is_served);
            if served.len() == 2 * self.hosts.len() {
                return Ok(());
            }
            // Such a list takes CPU time from the operator.
            tokio::time::sleep(Duration::from_secs(5)).await;
            Err(format!(
                "{} are served, but not {:?}",
                served.len(),
                others.first()
            ))
        })
        .await
    }

    /// Visits the hosts in turn while a step runs, and each once more afterwards. Every answer must be right.
    async fn watch(&self, what: &str, step: impl Future<Output = Result<()>>) -> Result<()> {
        let (end, visits, outcomes) = (Cell::new(None), Cell::new(0), RefCell::new(Vec::new()));
        let (began, count) = (Instant::now(), self.hosts.len());
        // One more client stays with the few hosts that are not plain, so that each reload meets their requests.
        let special = Vec::from_iter(self.hosts.iter().filter(|host| host.kind() != Kind::Plain));
        let visit = async |host: Host| {
            let found = host.visit(&self.browser, &self.token.credential).await;
            let dated = found
                .into_iter()
                .map(|one| one.map_err(|why| format!("{}: {why}", jiff::Timestamp::now())));
            outcomes.borrow_mut().extend(dated);
            tokio::time::sleep(PAUSE).await;
        };
        let everywhere = join_all((0..CLIENTS).map(|_| async {
            while end.get().is_none_or(|end: usize| visits.get() < end) {
                visit(self.hosts[visits.replace(visits.get() + 1) % count]).await;
            }
        }));
        let beside = async {
            for host in special.iter().cycle().take_while(|_| end.get().is_none()) {
                visit(**host).await;
            }
        };
        let step = async {
            let outcome = step.await;
            end.set(Some(visits.get() + count));
            outcome
        };
        let (_, (), outcome) = tokio::join!(everywhere, beside, step);
        let sent = outcomes.borrow().len();
        let failures: Vec<String> = outcomes.take().into_iter().filter_map(Result::err).collect();
        let (failed, time) = (failures.len(), began.elapsed());
        say(format!(
            "{what}: {sent} requests to {count} hosts in {time:.0?}, {failed} failed"
        ));
        assert!(failures.is_empty(), "{what}: {:#?}", &failures[..failed.min(20)]);
        outcome
    }

    /// Each edit waits until the one before is served, so each takes a reload.
    async fn edit_routes(&self) -> Result<()> {
        for host in &self.hosts[..EDITS] {
            let edited = self.site.stage.apply(host.build_edited()).await?;
            let is_accepted = |route: &Value| {
                let mut conditions = route.pointer("/status/parents/0/conditions")?.as_array()?.iter();
                let accepted = conditions.find(|condition| condition["type"] == "Accepted")?;
                let is_new = accepted["observedGeneration"] == edited["metadata"]["generation"];
                (is_new && accepted["status"] == "True").then_some(())
            };
            let name = edited["metadata"]["name"].as_str().unwrap();
            self.site
                .stage
                .until("accepted", "HTTPRoute", name, is_accepted)
                .await?;
            wait::eventually("the edit is served", SOON, || self.expect_edit(*host)).await?;
        }
        Ok(())
    }

    async fn expect_edit(&self, host: Host) -> Result<(), String> {
        if host.edits_redirect() {
            return host.expect_redirect(&self.browser, &[302]).await;
        }
        let request = self.browser.build_secure(Method::GET, &host.name(), "/");
        let answer = send(request.header("Authorization", &self.token.credential)).await?;
        let is_edited = answer.headers().contains_key(EDITION);
        is_edited.then_some(()).ok_or(format!("{answer:?}"))
    }

    async fn replace_pod(&self) -> Result<()> {
        let (cluster, namespace) = (self.site.cluster, self.site.stage.ns().to_owned());
        let name = self.list_pods(&namespace, TYK_PODS)?[0]["metadata"]["name"].take();
        // The clients run in this task, and must go on while kubectl waits.
        blocking(move || cluster.kubectl(["-n", &namespace, "delete", "pod", name.as_str().unwrap()]))
            .await?;
        cluster.rollout(self.site.stage.ns(), "deploy/public-tyk").await
    }

    fn list_pods(&self, namespace: &str, selector: &str) -> Result<Vec<Value>> {
        let words = ["-n", namespace, "get", "pods", "-l", selector, "-o", "json"];
        let mut list: Value = serde_json::from_str(&self.site.cluster.kubectl(words)?).unwrap();
        Ok(serde_json::from_value(list["items"].take()).unwrap())
    }

    /// Both Pods of Tyk have the limit, no container has restarted, and the Gateway does not warn of its memory.
    async fn check_pods(&self) -> Result<()> {
        let namespace = self.site.stage.ns();
        let tyk = self.list_pods(namespace, TYK_PODS)?;
        assert_eq!(tyk.len(), 2);
        for pod in [
            self.list_pods(namespace, "")?,
            self.list_pods(&self.site.release.ns, "")?,
        ]
        .concat()
        {
            let status = &pod["status"]["containerStatuses"][0];
            assert!(status["restartCount"] == 0 && status["ready"] == true, "{status}");
        }
        for pod in &tyk {
            assert_eq!(
                pod["spec"]["containers"][0]["resources"]["limits"]["memory"],
                LIMIT
            );
            let name = pod["metadata"]["name"].as_str().unwrap();
            let status =
                std::fs::read_to_string(format!("/proc/{}/status", Process::of_pod(name, "tyk")?.pid))
                    .unwrap();
            let lines = status
                .lines()
                .filter(|line| line.starts_with("VmHWM") || line.starts_with("Rss"));
            say(format!(
                "{name}: {}",
                Vec::from_iter(lines.flat_map(str::split_whitespace)).join(" ")
            ));
        }
        let gateway = self.site.wait_for_programmed("public", None).await?;
        let conditions = gateway["status"]["conditions"].as_array().unwrap();
        let warning = conditions
            .iter()
            .find(|one| one["type"] == "routewright.dev/MemoryLow");
        assert_eq!(warning, None);
        Ok(())
    }
}
