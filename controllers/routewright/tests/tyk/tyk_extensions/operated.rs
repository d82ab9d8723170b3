//! The operator as it ships, on the in-process API server, with a gateway whose Redis a story can stop. Asserts nothing
//! about routes.

use std::{
    collections::BTreeMap,
    io::{Read as _, Write as _},
    net::TcpStream,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

use fake_apiserver::ApiServer;
use reconcile_kit::{metrics::Metrics, run::leadership::Leadership};
use routewright::app::{App, Overrides};
use routewright_tyk::{
    Settings,
    client::http::{Limits, Pools},
    controllers,
};
use routewright_tyk_double::{self as double, Fault};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::{
    site::service,
    wire::{self, Echo},
};
use crate::{
    support,
    tyk_gateway::{Given, PORTS, Switches, TykGateway, allowed_port},
    tyk_objects,
    tyks::shorten_timings,
};

/// The credential of [`tyk_objects::secret`].
pub(crate) const SECRET: &str = "s3cret-credential";
const LIMIT: Duration = Duration::from_secs(120);

/// Waits until `look` returns `wanted`.
#[track_caller]
pub(crate) fn await_text(wanted: &str, look: impl Fn() -> String) {
    let end = Instant::now() + LIMIT;
    loop {
        let found = look();
        if found.starts_with(wanted) {
            return;
        }
        assert!(Instant::now() < end, "waited for {wanted:?}, and found {found:?}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Calls `visit` from three threads while `change` runs. Returns how often each answer came.
pub(crate) fn count_answers_during(
    visit: impl Fn() -> String + Sync,
    change: impl FnOnce(),
) -> BTreeMap<String, usize> {
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let visitors = [(); 3].map(|()| {
            scope.spawn(|| {
                let visits = std::iter::repeat_with(&visit).take(100_000);
                Vec::from_iter(visits.take_while(|_| !is_done.load(Ordering::SeqCst)))
            })
        });
        let ended = catch_unwind(AssertUnwindSafe(change));
        is_done.store(true, Ordering::SeqCst);
        let mut counts = BTreeMap::new();
        for answer in visitors.into_iter().flat_map(|one| one.join().unwrap()) {
            *counts.entry(answer).or_default() += 1;
        }
        ended.unwrap_or_else(|panic| resume_unwind(panic));
        counts
    })
}

/// A Redis that keeps nothing across a restart.
pub(crate) struct Redis {
    pub(crate) port: u16,
    process: Option<Child>,
}

impl Redis {
    fn start(&mut self) {
        let mut command = Command::new("redis-server");
        command.args([
            "--bind",
            "127.0.0.1",
            "--save",
            "",
            "--port",
            &self.port.to_string(),
        ]);
        self.process = Some(command.stdout(Stdio::null()).spawn().unwrap());
        await_text("+PONG", || self.ask("PING").unwrap_or_default());
    }

    pub(crate) fn ask(&self, command: &str) -> std::io::Result<String> {
        let mut socket = TcpStream::connect(("127.0.0.1", self.port))?;
        socket.write_all(format!("{command}\r\nQUIT\r\n").as_bytes())?;
        let mut answer = String::new();
        socket.read_to_string(&mut answer).map(|_| answer)
    }

    fn stop(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        self.stop();
    }
}

pub(crate) enum Tyk {
    StandIn(double::Running),
    Real(TykGateway, Redis),
}

pub(crate) struct Operated {
    pub(crate) server: ApiServer,
    pub(crate) tyk: Tyk,
    /// The ports of Tyk behind the listener ports 80 and 443.
    pub(crate) http: u16,
    pub(crate) https: u16,
    /// The setting of the next start.
    pub(crate) manages_data_planes: bool,
    pub(crate) extensions: &'static str,
    app: Option<App>,
    pub(crate) runtime: Runtime,
}

/// Runs a story against a Tyk Gateway if one is given, and else against the stand-in. The parts `fake-api` and `real-tyk`
/// play one each. `settings` is the context's `spec.gateway`.
pub(crate) fn on_each_tyk(settings: &Value, story: impl Fn(&mut Operated)) {
    let given = Given::to_start().ok();
    println!("against {given:?}");
    story(&mut Operated::begin(given.as_ref(), settings));
}

impl Operated {
    /// The Gateway `infra/edge` has ports of its own, and the Service `shop/echo` answers with its name.
    pub(crate) fn begin(given: Option<&Given>, settings: &Value) -> Self {
        Self::begin_with(given, settings, &|_| ())
    }

    /// Like [`Self::begin`]. `configure` edits the configuration of a Tyk Gateway.
    pub(crate) fn begin_with(
        given: Option<&Given>,
        settings: &Value,
        configure: &dyn Fn(&mut Value),
    ) -> Self {
        Self::begin_with_variables(given, settings, configure, &BTreeMap::new())
    }

    /// Like [`Self::begin_with`]. A Tyk Gateway gets these environment variables.
    pub(crate) fn begin_with_variables(
        given: Option<&Given>,
        settings: &Value,
        configure: &dyn Fn(&mut Value),
        variables: &BTreeMap<String, String>,
    ) -> Self {
        let runtime = Runtime::new().unwrap();
        let tyk = match given {
            None => {
                let double = double::Double::gateway().secret(SECRET);
                let double = double.switches(double::Switches::EXTENDED).ports(PORTS);
                Tyk::StandIn(runtime.block_on(double.start()).unwrap())
            }
            Some(given) => {
                let port = allowed_port();
                let mut redis = Redis { port, process: None };
                redis.start();
                let adjust = |config: &mut Value| {
                    config["storage"]["port"] = json!(port);
                    config["hash_keys"] = json!(true);
                    configure(config);
                };
                Tyk::Real(
                    TykGateway::start_with_variables(given, Switches::Extended, SECRET, &adjust, variables),
                    redis,
                )
            }
        };
        let mut site = Self {
            server: runtime.block_on(async { tyk_objects::installed() }),
            tyk,
            http: allowed_port(),
            https: allowed_port(),
            manages_data_planes: false,
            extensions: "all",
            app: None,
            runtime,
        };
        let ports = json!([
            {"port": 80, "protocol": "HTTP", "targetPort": site.http},
            {"port": 443, "protocol": "HTTPS", "targetPort": site.https}]);
        site.edit_context(json!({
            "env": {"url": format!("http://{}", site.address())}, "gateway": settings,
            "dataPlanes": [{"gateways": ["infra/edge"], "ports": ports}]}));
        let exposed = json!([{"name": "http", "port": 80}, {"name": "https", "port": 443}]);
        site.server
            .edit("Service", "tyk", "gateway", json!({"spec": {"ports": exposed}}));
        for object in service("shop/echo", &Echo::start("echo").authority) {
            site.server.create(object);
        }
        site.start();
        site
    }

    pub(crate) fn address(&self) -> std::net::SocketAddr {
        match &self.tyk {
            Tyk::StandIn(running) => running.address(),
            Tyk::Real(gateway, _) => gateway.address,
        }
    }

    pub(crate) fn start(&mut self) {
        let options = support::tyk_options(controllers::Options {
            sessions: true,
            definitions: true,
            settings: Settings {
                extensions: self.extensions.parse().unwrap(),
                has_policies: true,
                manages_data_planes: self.manages_data_planes,
                ..Settings::default()
            },
            ..Default::default()
        });
        let _inside = self.runtime.enter();
        let client = self.server.client_as(support::OPERATOR);
        // Drift checks keep their shipped intervals, or they would repair what a story wants to see.
        let mut overrides = Overrides::default();
        if matches!(self.tyk, Tyk::StandIn(_)) {
            let pools = Pools::new(None, Limits::default()).unwrap();
            overrides.tyk = Some(support::reach_tyk(pools, shorten_timings()));
        }
        let app = routewright::app::start(
            client,
            Leadership::always(),
            Metrics::default(),
            &options,
            overrides,
        );
        self.app = Some(app.unwrap());
    }

    pub(crate) fn stop(&mut self) {
        self.runtime.block_on(self.app.take().unwrap().shutdown());
    }

    /// Returns the series of a metric, each from its labels on.
    pub(crate) fn list_series(&self, name: &str) -> Vec<String> {
        let text = self.app.as_ref().unwrap().context.metrics.encode();
        let series = text.lines().filter(|line| !line.starts_with('#'));
        series
            .filter_map(|line| Some(line.split_once(name)?.1.to_owned()))
            .collect()
    }

    pub(crate) fn edit_context(&self, spec: Value) {
        self.server
            .edit("OperatorContext", "tyk", "main", json!({"spec": spec}));
    }

    pub(crate) fn control(&self, method: &str, target: &str) -> Value {
        let answer = wire::send(
            self.address(),
            method,
            target,
            &[("x-tyk-authorization", SECRET)],
            b"",
        );
        serde_json::from_str(&answer.body).unwrap()
    }

    /// Replaces an API and reloads Tyk, as another client would.
    pub(crate) fn replace_document(&self, document: &Value) {
        let id = document["x-tyk-api-gateway"]["info"]["id"].as_str().unwrap();
        let (target, body) = (format!("/tyk/apis/oas/{id}"), document.to_string());
        let secret = [("x-tyk-authorization", SECRET)];
        let answer = wire::send(self.address(), "PUT", &target, &secret, body.as_bytes());
        assert_eq!(answer.status, 200, "{}", answer.body);
        self.control("GET", "/tyk/reload/?block=true");
    }

    pub(crate) fn list_documents(&self) -> Vec<Value> {
        self.control("GET", "/tyk/apis/oas")
            .as_array()
            .cloned()
            .unwrap_or_default()
    }

    pub(crate) fn list_stored(&self) -> Vec<Value> {
        self.control("GET", "/tyk/certs?org_id=o1")["certs"]
            .as_array()
            .cloned()
            .unwrap_or_default()
    }

    pub(crate) fn stop_redis(&mut self) {
        match &mut self.tyk {
            Tyk::Real(_, redis) => redis.stop(),
            Tyk::StandIn(running) => {
                let down = "storage: Redis is either down or was not configured";
                running.inject(Fault::on("POST", "/tyk/certs").always().status(403, down));
                running.inject(
                    Fault::on("POST", "/tyk/keys")
                        .always()
                        .status(500, "Failed to create key"),
                );
                running.inject(Fault::on("GET", "/ready").always().status(503, "Redis"));
                running.lose_keys();
            }
        }
    }

    pub(crate) fn start_redis(&mut self) {
        match &mut self.tyk {
            Tyk::Real(_, redis) => redis.start(),
            Tyk::StandIn(running) => running.handle().clear_faults(),
        }
    }

    pub(crate) fn empty_redis(&self) {
        match &self.tyk {
            Tyk::Real(_, redis) => assert!(redis.ask("FLUSHALL").unwrap().starts_with("+OK")),
            Tyk::StandIn(running) => {
                running.lose_keys();
                for id in self.list_stored() {
                    self.control("DELETE", &format!("/tyk/certs/{}", id.as_str().unwrap()));
                }
            }
        }
    }

    /// Returns `reason: message` of Programmed of the Gateway's last listener, once that is for the present generation.
    pub(crate) fn read_programmed(&self) -> String {
        let gateway = self.server.get("Gateway", "infra", "edge").unwrap();
        let listener = gateway["status"]["listeners"]
            .as_array()
            .and_then(|all| all.last());
        let mut conditions = listener
            .and_then(|one| one["conditions"].as_array())
            .into_iter()
            .flatten();
        let generation = &gateway["metadata"]["generation"];
        let found =
            conditions.find(|one| one["type"] == "Programmed" && one["observedGeneration"] == *generation);
        found.map_or_else(String::new, |one| {
            format!("{}: {}", one["reason"], one["message"]).replace('"', "")
        })
    }
}
