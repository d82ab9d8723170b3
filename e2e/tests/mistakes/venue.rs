//! The programs around the installations: the operator, Garage, Traefik, an application, and some Tyks. They are Pods on kind,
//! and processes beside a control plane.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use routewright_e2e::base::wait;
use routewright_e2e::install::garage::{ADMIN, Garage, GarageOptions, WEB};
use routewright_e2e::install::neighbours::login_proxy::LoginProxy;
use routewright_e2e::install::operator::Operator;
use routewright_e2e::install::tyk::{self, Tyk, Which};
use routewright_e2e::install::tyk_local::{self, TykEndpoints};
use routewright_e2e::install::{traefik, tyk_managed};
use routewright_e2e::scenario::stage::Stage;
use routewright_e2e::tools::{Part, image};
use routewright_e2e::{Cluster, Result, Scenario, cluster::Namespace};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::logins;
use super::manifests::{DOMAIN, Manifests, Piece, SHARED, Surroundings};

/// The application's answer: one empty message of gRPC.
pub(crate) const ANSWER: &str = "\0\0\0\0\0";

/// The deadline for everything that must happen.
pub(crate) const LIMIT: Duration = Duration::from_secs(120);

pub(crate) struct Venue {
    pub(crate) cluster: &'static Cluster,
    pub(crate) around: Surroundings,
    pub(crate) garage: Garage,
    pub(crate) traefik: SocketAddr,
    _operator: Operator,
    _logins: Vec<LoginProxy>,
    /// How many edits of the sentinel Tyk has confirmed.
    pub(crate) beats: Cell<usize>,
    apps: Stage,
    platform: Stage,
    namespaces: RefCell<Vec<Namespace<'static>>>,
}

/// Serves HTTP/1.1 and HTTP/2 on loopback, and returns the port.
async fn start_application() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let answer = service_fn(async |_| Ok::<_, Infallible>(http::Response::new(ANSWER.to_owned())));
            tokio::spawn(async move {
                let server = auto::Builder::new(TokioExecutor::new());
                server.serve_connection(TokioIo::new(socket), answer).await
            });
        }
    });
    port
}

fn build_service(selector: Value, port: u16) -> Value {
    json!({"selector": selector, "ports": [{"name": "web", "port": port}]})
}

/// Whether no part of a status is about an earlier generation.
pub(crate) fn is_observed(status: &Value, generation: &Value) -> bool {
    match status {
        Value::Object(fields) => {
            fields
                .get("observedGeneration")
                .is_none_or(|seen| seen == generation)
                && fields.values().all(|inner| is_observed(inner, generation))
        }
        Value::Array(items) => items.iter().all(|inner| is_observed(inner, generation)),
        _ => true,
    }
}

fn find_tyk() -> Result<Which> {
    Ok(Which::given()?.unwrap_or(Which::Double))
}

impl Venue {
    pub(crate) async fn open(s: &Scenario) -> Result<Self> {
        let cluster = s.cluster;
        cluster.require_disposable()?;
        let platform = cluster.namespace("platform").await?;
        let mut values = json!({
            "tyk": {"enabled": true, "extensions": ["all", "grpc-routes"], "sessions": {"enabled": true}}, "logLevel": "info",
            "garageBuckets": {"enabled": true}, "garageKeys": {"enabled": true}, "ingress": {"enabled": true}, "gatewayAPI": {"enabled": true}});
        let (mut managed, mut web) = (Value::Null, json!({"app.kubernetes.io/name": "garage"}));
        let backend = rcgen::generate_simple_self_signed([format!("*.{platform}.svc")]).unwrap();
        let (garage, traefik, application);
        let mut logins = Vec::new();
        if let Some(plane) = cluster.control_plane() {
            // There is no DNS here, and names below `localhost` lead to loopback.
            values["clusterDomain"] = json!("localhost");
            (garage, traefik) = (Garage::local(DOMAIN).await?, traefik::start(plane)?.http);
            let port = start_application().await;
            (application, web) = (build_service(Value::Null, port), Value::Null);
            for ip in [Ipv4Addr::LOCALHOST, logins::INGRESS_IP] {
                logins.push(logins::start(ip, garage.address(WEB), port)?);
            }
        } else {
            cluster.own_node()?;
            cluster.reserve_cpu(platform.name())?;
            cluster.gateway_crds("standard").await?;
            managed = tyk_managed::load_images(cluster, find_tyk()?).await?;
            managed["replicas"] = json!(1);
            managed["resources"]["requests"]["cpu"] = json!("20m");
            managed["redis"]["resources"]["requests"]["cpu"] = json!("10m");
            values["tyk"]["managed"] = json!({"enabled": true});
            values["tyk"]["extensions"] = json!(["all", "grpc-routes", "backend-tls"]);
            cluster.load_part(Part::TestApp).await?;
            let run = format!(
                "-n {platform} run echo --image={} --labels=app=echo",
                image::TESTAPP
            );
            let identity = format!(
                "--env=TLS_PEM={}{}",
                backend.cert.pem(),
                backend.signing_key.serialize_pem()
            );
            cluster.kubectl(run.split(' ').chain([identity.as_str()]))?;
            application = build_service(json!({"app": "echo"}), 8080);
            let options = GarageOptions {
                root_domain: Some(DOMAIN.to_owned()),
                gateway: false,
            };
            garage = Garage::deploy(cluster, platform.name(), "garage", &options).await?;
            traefik = SocketAddr::new(traefik::deploy(cluster, platform.name()).await?, 80);
        }
        let around = Surroundings {
            apps: s.ns().to_owned(),
            platform: platform.name().to_owned(),
            application,
            logins: logins.iter().map(|one| one.address).collect(),
            web: build_service(web, garage.address(WEB).port()),
            admin_url: format!("http://{}", garage.address(ADMIN)),
            admin_token: garage.token().to_owned(),
            managed,
            backend_certificate: backend.cert.pem(),
            certificate: rcgen::generate_simple_self_signed([format!("*{DOMAIN}")]).unwrap(),
        };
        let venue = Self {
            _operator: Operator::process(cluster, values).await?,
            _logins: logins,
            apps: Stage::new(s).await?,
            platform: Stage::in_namespace(s, platform.name()).await?,
            beats: Cell::default(),
            namespaces: vec![platform].into(),
            cluster,
            around,
            garage,
            traefik,
        };
        venue.publish_garage().await?;
        Ok(venue)
    }

    pub(crate) fn has_pods(&self) -> bool {
        self.cluster.control_plane().is_none()
    }

    /// Creates the Services for the Ingresses. Without Pods, Traefik connects to their cluster IPs.
    async fn publish_garage(&self) -> Result<()> {
        let mut service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": SHARED}, "spec": self.around.web});
        if !self.has_pods() {
            let range = json!({"apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR", "metadata": {"name": "loopback"},
                "spec": {"cidrs": ["127.0.0.0/30"]}});
            self.cluster.apply(&range.to_string())?;
            service["spec"]["clusterIP"] = json!("127.0.0.1");
        }
        let apply = || async {
            self.platform
                .apply(service.clone())
                .await
                .map_err(|e| e.to_string())
        };
        wait::eventually("Garage's Service", LIMIT, apply).await?;
        if let Some(login) = self.around.logins.last() {
            let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": logins::INGRESS_SERVICE},
                "spec": {"clusterIP": login.ip(), "ports": [{"name": "web", "port": login.port()}]}});
            self.platform.apply(service).await?;
        }
        Ok(())
    }

    pub(crate) async fn start_tyk(&self) -> Result<TykEndpoints> {
        let cluster = self.cluster;
        if let Some(plane) = cluster.control_plane() {
            return tyk_local::start(plane);
        }
        let namespace = cluster.namespace("tyk").await?;
        cluster.reserve_cpu(namespace.name())?;
        let setup = tyk::Setup {
            has_extensions: true,
            ..tyk::Setup::default()
        };
        let tyk = Tyk::start(cluster, namespace.name(), find_tyk()?, setup).await?;
        self.namespaces.borrow_mut().push(namespace);
        Ok(TykEndpoints {
            url: tyk.url(),
            secret: tyk.secret().to_owned(),
            http: SocketAddr::new(tyk.address, tyk::HTTP),
            https: SocketAddr::new(tyk.address, tyk::HTTPS),
        })
    }

    /// Moves the path of a route again and again, and counts the moves that its status confirms. Ends only with an error.
    pub(crate) async fn move_sentinel(&self, site: &Manifests<'_>) -> Result<()> {
        self.apply(&site.build(Piece::Gateway)).await?;
        let mut route = site.build(Piece::Route);
        loop {
            route["spec"]["rules"] =
                json!([{"matches": [{"path": {"value": format!("/{}", self.beats.get())}}]}]);
            self.apply(&route).await?;
            let is_confirmed = |live: &Value| {
                let status = &live["status"];
                (status["parents"][0].is_object() && is_observed(status, &live["metadata"]["generation"]))
                    .then_some(())
            };
            self.apps
                .until("confirmed", "HTTPRoute", &site.name(Piece::Route), is_confirmed)
                .await?;
            self.beats.set(self.beats.get() + 1);
        }
    }

    /// Returns the stage of an object's namespace.
    pub(crate) fn find_stage(&self, object: &Value) -> &Stage {
        if object["metadata"]["namespace"] == self.around.platform {
            &self.platform
        } else {
            &self.apps
        }
    }

    /// Reads the live object for a manifest.
    pub(crate) async fn read(&self, object: &Value) -> Result<Option<Value>> {
        let (kind, name) = identify(object);
        self.find_stage(object).get(kind, name).await
    }

    pub(crate) async fn apply(&self, object: &Value) -> Result<()> {
        self.find_stage(object).apply(object.clone()).await.map(drop)
    }

    pub(crate) async fn delete(&self, object: &Value) -> Result<()> {
        let (kind, name) = identify(object);
        self.find_stage(object).delete(kind, name).await
    }

    pub(crate) async fn patch(&self, object: &Value, patch: &Value) -> Result<()> {
        let (kind, name) = identify(object);
        self.find_stage(object)
            .merge(kind, name, patch.clone())
            .await
            .map(drop)
    }
}

pub(crate) fn identify(object: &Value) -> (&str, &str) {
    (
        object["kind"].as_str().unwrap(),
        object["metadata"]["name"].as_str().unwrap(),
    )
}
