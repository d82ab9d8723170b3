//! Managed data planes on a cluster that has only the CRDs of Gateway API, installed by the real Helm. The Pods run the
//! stand-in, or the Tyk Gateway that `TYK_GATEWAY_BIN` gives.

pub(crate) mod traffic;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use routewright_e2e::base::sh::{self, say};
use routewright_e2e::base::wait;
use routewright_e2e::install::operator::chart;
use routewright_e2e::install::tyk::Which;
use routewright_e2e::install::tyk_managed::{IMAGES, load_images};
use routewright_e2e::scenario::stage::{SOON, Stage};
use routewright_e2e::tools::{Part, image, programs::binary};
use routewright_e2e::{Cluster, Result, scenario};
use serde_json::{Value, json};

use crate::chart::release::{self, Release, rights};
use traffic::{HOST, Protocol, Visitor};

const KINDS: &str = "deployments,pods,services,secrets,networkpolicies,poddisruptionbudgets,operatorcontexts";

pub(crate) struct Site {
    pub(crate) cluster: &'static Cluster,
    pub(crate) stage: Stage,
    pub(crate) release: Release,
    pub(crate) values: Value,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a cluster"]
async fn a_gateway_and_a_route_are_enough_to_be_served() {
    scenario("a_gateway_and_a_route_are_enough_to_be_served", async |s| {
        // Given a release with the one toggle, and local images
        let cluster = s.cluster;
        cluster.own_node()?;
        cluster.gateway_crds("standard").await?;
        let settings = load_images(cluster, Which::given()?.unwrap_or(Which::Double)).await?;
        let home = cluster.namespace("operator").await?;
        let mut site = Site {
            cluster,
            stage: Stage::new(&s).await?,
            release: Release::new(cluster, "routewright", home.name())?,
            values: json!({"tyk": {"managed": {"enabled": true, "settings": settings}}}),
        };
        let certificate = site.prepare_namespace().await?;
        site.release.install(site.values.clone()).await?;
        // When a user writes a Gateway and its routes, then HTTPS is served and HTTP redirects to it
        let address = site.publish().await?;
        let visitor = Visitor::new(cluster, address, [80, 443], &[&certificate])?;
        visitor.wait_until_served(Protocol::Https).await?;
        site.check_redirect(address, 80).await?;
        // And no request fails during a new listener, the loss of Redis, a bad image and an upgrade
        let stream = visitor.start_stream(Protocol::Https, Duration::from_millis(20));
        site.add_listener(address).await?;
        site.replace_redis("httproute/shop").await?;
        site.change_image().await?;
        let (sent, failures) = stream.stop().await;
        say(format!("{sent} requests, {} failed", failures.len()));
        assert!(sent > 100 && failures.is_empty(), "of {sent}: {failures:#?}");
        site.delete_gateway().await?;
        site.meet_obstacles().await?;
        site.check_rights()
    })
    .await;
}

pub(crate) fn gateway(name: &str, listeners: Value) -> Value {
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway", "metadata": {"name": name},
        "spec": {"gatewayClassName": "tyk-managed", "infrastructure": {"labels": {"team": "shop"}}, "listeners": listeners},
    })
}

pub(crate) fn plain(port: u16) -> Value {
    json!({"name": format!("http-{port}"), "protocol": "HTTP", "port": port})
}

pub(crate) fn secure() -> Value {
    json!({"name": "https", "protocol": "HTTPS", "port": 443, "hostname": HOST, "tls": {"certificateRefs": [{"name": "shop"}]}})
}

pub(crate) fn route(name: &str, listener: &str, rule: Value) -> Value {
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"name": name},
        "spec": {"parentRefs": [{"name": "public", "sectionName": listener}], "hostnames": [HOST], "rules": [rule]},
    })
}

fn redirect(port: u16) -> Value {
    let filter =
        json!({"type": "RequestRedirect", "requestRedirect": {"scheme": "https", "statusCode": 301}});
    let name = format!("http-{port}");
    route(&name, &name, json!({"filters": [filter]}))
}

impl Site {
    pub(crate) fn kubectl(&self, words: &str) -> Result<String> {
        self.cluster
            .kubectl(["-n", self.stage.ns()].into_iter().chain(words.split(' ')))
    }

    pub(crate) fn create(&self, api: &str, kind: &str, name: &str, spec: Value) -> Result<()> {
        let metadata = json!({"name": name, "namespace": self.stage.ns()});
        let object = json!({"apiVersion": api, "kind": kind, "metadata": metadata, "spec": spec});
        self.cluster.apply(&object.to_string()).map(drop)
    }

    /// Starts the backend, and restricts the Pods that follow. Returns the certificate.
    pub(crate) async fn prepare_namespace(&self) -> Result<String> {
        self.cluster.load_part(Part::TestApp).await?;
        self.kubectl(&format!("run echo --image={} --labels=app=echo", image::TESTAPP))?;
        let service = json!({"selector": {"app": "echo"}, "ports": [{"port": 80, "targetPort": 8080}]});
        self.create("v1", "Service", "echo", service)?;
        let restricted = "pod-security.kubernetes.io/enforce=restricted";
        self.kubectl(&format!(
            "label --overwrite namespace {} {restricted}",
            self.stage.ns()
        ))?;
        let made = rcgen::generate_simple_self_signed([HOST.to_owned()]).unwrap();
        self.set_certificate(&made).await?;
        Ok(made.cert.pem())
    }

    pub(crate) async fn set_certificate(&self, made: &rcgen::CertifiedKey<rcgen::KeyPair>) -> Result<()> {
        let data = json!({"tls.crt": made.cert.pem(), "tls.key": made.signing_key.serialize_pem()});
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "shop"},
            "type": "kubernetes.io/tls", "stringData": data});
        self.stage.apply(secret).await.map(drop)
    }

    /// Waits for Programmed at the Gateway's generation: True without `part`, else False with `part` in its message.
    pub(crate) async fn wait_for_programmed(&self, name: &str, part: Option<&str>) -> Result<Value> {
        let what = format!("Programmed with the fault {part:?}");
        let find = |gateway: &Value| {
            let mut conditions = gateway["status"]["conditions"].as_array()?.iter();
            let found = conditions.find(|c| c["type"] == "Programmed")?;
            let fits = (found["status"] == "True") == part.is_none()
                && found["message"].as_str()?.contains(part.unwrap_or_default())
                && found["observedGeneration"] == gateway["metadata"]["generation"];
            fits.then(|| gateway.clone())
        };
        self.stage.until(&what, "Gateway", name, find).await
    }

    async fn publish(&self) -> Result<IpAddr> {
        self.stage
            .apply(gateway("public", json!([plain(80), secure()])))
            .await?;
        // A Gateway without routes gets ready too.
        let programmed = self.wait_for_programmed("public", None).await?;
        let backend = json!({"backendRefs": [{"name": "echo", "port": 80}]});
        self.stage.apply(route("shop", "https", backend)).await?;
        self.stage.apply(redirect(80)).await?;
        self.cluster.rollout(self.stage.ns(), "deploy/public-tyk").await?;
        let is_accepted = |route: &Value| {
            let mut conditions = route.pointer("/status/parents/0/conditions")?.as_array()?.iter();
            conditions
                .any(|c| c["type"] == "Accepted" && c["status"] == "True")
                .then_some(())
        };
        self.stage
            .until("accepted", "HTTPRoute", "shop", is_accepted)
            .await?;
        Ok(programmed["status"]["addresses"][0]["value"]
            .as_str()
            .unwrap()
            .parse()
            .unwrap())
    }

    async fn check_redirect(&self, address: IpAddr, port: u16) -> Result<()> {
        wait::eventually("a redirect to HTTPS", SOON, || async {
            let answer = self
                .cluster
                .fetch(HOST, address, port, "/cart")
                .await
                .map_err(|e| e.to_string())?;
            match (answer.status, answer.header("location")) {
                (301, Some(location)) if location == format!("https://{HOST}/cart") => Ok(()),
                other => Err(format!("{other:?}")),
            }
        })
        .await
    }

    /// Returns the name and the image of each Pod of Tyk that has the Gateway's label.
    fn list_pods(&self) -> Result<Vec<(String, String)>> {
        let text = self.kubectl("get pods -l routewright.dev/data-plane=public-tyk,team=shop -o json")?;
        let list: Value = serde_json::from_str(&text).unwrap();
        let read = |pod: &Value, at: &str| pod.pointer(at).unwrap().as_str().unwrap().to_owned();
        let describe = |pod| (read(pod, "/metadata/name"), read(pod, "/spec/containers/0/image"));
        Ok(list["items"].as_array().unwrap().iter().map(describe).collect())
    }

    async fn add_listener(&self, address: IpAddr) -> Result<()> {
        let before = self.list_pods()?;
        self.stage
            .apply(gateway("public", json!([plain(80), secure(), plain(8080)])))
            .await?;
        self.stage.apply(redirect(8080)).await?;
        self.check_redirect(address, 8080).await?;
        assert_eq!((before.len(), self.list_pods()?), (2, before));
        Ok(())
    }

    /// The loss of the keys is reported, also by `why` for a route, and Tyk's Pods stay.
    pub(crate) async fn replace_redis(&self, route: &str) -> Result<()> {
        let before = self.list_pods()?;
        let deleted = self.kubectl("delete pods -l routewright.dev/data-plane=public-tyk-redis -o name")?;
        assert_ne!(deleted.trim(), "");
        wait::eventually("a Warning about the lost data", SOON, || async {
            let events = self
                .kubectl("get events --field-selector type=Warning")
                .map_err(|e| e.to_string())?;
            events.contains("RedisDataLost").then_some(()).ok_or(events)
        })
        .await?;
        self.wait_for_programmed("public", None).await?;
        assert_eq!(self.list_pods()?, before);
        let mut why = sh::command(
            binary()?,
            ["why", "-v", route, "--no-probe", "-n", self.stage.ns()],
        );
        why.env("KUBECONFIG", self.cluster.kubeconfig());
        let diagnosis = String::from_utf8_lossy(&sh::output(why)?.stdout).into_owned();
        assert!(diagnosis.contains("RedisDataLost"), "{diagnosis}");
        Ok(())
    }

    async fn set_image(&mut self, image: &str) -> Result<()> {
        self.values["tyk"]["managed"]["settings"]["image"] = json!(image);
        self.release.install(self.values.clone()).await
    }

    async fn change_image(&mut self) -> Result<()> {
        // The kubelet refuses this name without asking a registry.
        self.set_image("NO-IMAGE").await?;
        let cause = "the image NO-IMAGE cannot be pulled; correct spec.managed.image";
        self.wait_for_programmed("public", Some(cause)).await?;
        self.set_image(IMAGES[1]).await?;
        wait::eventually("only Pods of the new image", release::SOON, || async {
            let pods = self.list_pods().map_err(|e| e.to_string())?;
            match pods.len() == 2 && pods.iter().all(|(_, image)| image == IMAGES[1]) {
                true => Ok(()),
                false => Err(format!("{pods:?}")),
            }
        })
        .await?;
        self.wait_for_programmed("public", None).await.map(drop)
    }

    async fn wait_until_removed(&self, gateway: &str) -> Result<()> {
        wait::eventually("no object of the data plane", SOON, || async {
            let all = self
                .kubectl(&format!("get {KINDS} -o name"))
                .map_err(|e| e.to_string())?;
            match all.contains(&format!("/{gateway}-tyk")) {
                true => Err(all),
                false => Ok(()),
            }
        })
        .await
    }

    async fn delete_gateway(&self) -> Result<()> {
        self.stage.delete("Gateway", "public").await?;
        let is_free = |route: &Value| {
            let metadata = &route["metadata"];
            (metadata["finalizers"].is_null()
                && metadata["annotations"]["routewright.dev/tyk-apis"].is_null())
            .then_some(())
        };
        for route in ["shop", "http-80", "http-8080"] {
            self.stage
                .until("without finalizer and ids", "HTTPRoute", route, is_free)
                .await?;
        }
        self.wait_until_removed("public").await?;
        // A managed Tyk needs no record of its place. A slow answer can still create that ConfigMap.
        let field = "-o=jsonpath={.items[*].data.places}";
        let places = self
            .cluster
            .kubectl(["-n", &self.release.ns, "get", "configmaps", field])?;
        assert_eq!(places.trim(), "");
        Ok(())
    }

    /// A second Gateway meets foreign objects and a quota, and then leaves the class.
    async fn meet_obstacles(&self) -> Result<()> {
        let select = json!({"matchLabels": {"app": "other"}});
        let template = json!({"metadata": {"labels": {"app": "other"}},
            "spec": {"containers": [{"name": "app", "image": image::TESTAPP}]}});
        let foreign = [
            (
                "v1",
                "Service",
                "taken-tyk-control",
                json!({"ports": [{"port": 80}]}),
            ),
            (
                "networking.k8s.io/v1",
                "NetworkPolicy",
                "taken-tyk",
                json!({"podSelector": select}),
            ),
            (
                "apps/v1",
                "Deployment",
                "taken-tyk",
                json!({"replicas": 0, "selector": select, "template": template}),
            ),
            (
                "policy/v1",
                "PodDisruptionBudget",
                "taken-tyk",
                json!({"selector": select, "minAvailable": 1}),
            ),
        ];
        self.create("v1", "ResourceQuota", "small", json!({"hard": {"pods": "1"}}))?;
        let is_counted = |quota: &Value| quota.pointer("/status/used/pods").map(drop);
        self.stage
            .until("counted", "ResourceQuota", "small", is_counted)
            .await?;
        for (api, kind, name, spec) in &foreign {
            self.create(api, kind, name, spec.clone())?;
        }
        self.stage.apply(gateway("taken", json!([plain(80)]))).await?;
        for (_, kind, name, _) in &foreign {
            self.wait_for_programmed("taken", Some(&format!("{kind} {name} exists")))
                .await?;
            let owners = self.kubectl(&format!(
                "get {kind} {name} -o jsonpath={{.metadata.ownerReferences}}"
            ))?;
            assert_eq!(owners.trim(), "");
            self.kubectl(&format!("delete {kind} {name}"))?;
        }
        self.wait_for_programmed("taken", Some("exceeded quota: small"))
            .await?;
        let other = json!({"spec": {"gatewayClassName": "other"}});
        self.stage.merge("Gateway", "taken", other).await?;
        self.wait_until_removed("taken").await
    }

    /// Compares the audit log with the rights that the toggle adds to those of Tyk with all extensions.
    fn check_rights(&self) -> Result<()> {
        let chart = chart().display().to_string();
        let sets = "tyk.enabled=true,tyk.extensions={all}";
        let text = self.cluster.helm([
            "template",
            "routewright",
            &chart,
            "--set",
            sets,
            "-s",
            "templates/rbac.yaml",
        ])?;
        let roles: Vec<Value> = serde_saphyr::from_multiple(&text).unwrap();
        let without: BTreeSet<String> = roles.iter().flat_map(|role| rights(role, "")).collect();
        let (granted, used) = (self.release.granted(&[])?, self.release.used()?);
        assert_eq!(&granted - &without, &used - &without);
        assert!((&granted - &without).contains("create deployments"));
        assert_eq!(self.release.refused()?, [""; 0]);
        Ok(())
    }
}
