//! The fixtures of the stories: a stand-in, actors that reach it, jobs.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use routewright_tyk::{
    client::{
        Bundle, TykClient, TykError, TykErrorClass,
        dashboard::Dashboard,
        gateway::GatewayClient,
        http::{Access, Limits, MayWrite, Pools},
    },
    metrics::TykMeter,
    objects::{Fingerprint, Key},
    sync::{Connector, Done, Fleets, Job, SyncSettings, Syncing as _},
    translate::{OasApi as Api, Owner},
    verdict::{CertificateUse, Connection, Mode},
};
use routewright_tyk_double::{Double, Handle, Running};
use serde_json::{Value, json};

pub(crate) const SECRET: &str = "secret-of-the-test";
pub(crate) const BOTH: [Mode; 2] = [Mode::OpenSource, Mode::Dashboard];

/// Credentials by context and bundles by Secret, where the operator asks Kubernetes.
pub(crate) struct Given {
    pools: Pools,
    may_write: MayWrite,
    meter: TykMeter,
    pub(crate) credential: Mutex<String>,
    pub(crate) bundles: Mutex<BTreeMap<Key, Vec<u8>>>,
    pub(crate) connects: AtomicUsize,
    /// The number of reads of the context that the API server does not answer.
    pub(crate) unanswered: AtomicUsize,
    /// user_owners and user_group_owners of the context.
    pub(crate) owners: Mutex<(Vec<String>, Vec<String>)>,
}

#[async_trait]
impl Connector for Given {
    async fn connect(&self, connection: &Connection) -> Result<Arc<dyn TykClient>, TykError> {
        self.connects.fetch_add(1, Ordering::SeqCst);
        let left = self
            .unanswered
            .fetch_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1));
        if left.is_ok() {
            let why = format!(
                "OperatorContext {} cannot be read: too many requests",
                connection.context
            );
            return Err(TykError::new(TykErrorClass::Failing, why));
        }
        let access = Access {
            url: connection.url.clone(),
            org: connection.org.clone(),
            credential: self.credential.lock().unwrap().clone(),
            insecure: false,
        };
        let (may_write, meter) = (Arc::clone(&self.may_write), self.meter.clone());
        Ok(match connection.mode {
            Mode::OpenSource => Arc::new(GatewayClient::new(&self.pools, &access, may_write, meter)?),
            Mode::Dashboard => {
                let (users, groups) = self.owners.lock().unwrap().clone();
                let dashboard = Dashboard::new(&self.pools, &access, may_write, meter)?;
                Arc::new(dashboard.owned_by(users, groups))
            }
        })
    }

    async fn bundle(&self, used: &CertificateUse) -> Result<Bundle, TykError> {
        let bundles = self.bundles.lock().unwrap();
        let found = bundles.get(&used.secret).cloned();
        found
            .map(Bundle)
            .ok_or_else(|| TykError::new(TykErrorClass::NoConnection, "Secret does not exist"))
    }
}

/// Fast enough for a test; no look but those that a story asks for.
pub(crate) fn settings() -> SyncSettings {
    SyncSettings {
        check_every: Duration::from_secs(3600),
        canary: Duration::from_secs(3600),
        backoff: (Duration::from_millis(50), Duration::from_millis(400)),
        settle: vec![Duration::from_millis(20); 2],
        hold: Duration::from_millis(300),
        checks_per_second: 1000,
        ..SyncSettings::default()
    }
}

/// Holds on as long as a slow machine may take for what comes a little later.
pub(crate) fn patient() -> SyncSettings {
    SyncSettings {
        hold: Duration::from_secs(30),
        ..settings()
    }
}

/// No answer of a stand-in takes so long, on no machine.
pub(crate) fn limits() -> Limits {
    Limits {
        attempt: Duration::from_secs(20),
        operation: Duration::from_secs(50),
        wait: Duration::from_millis(10),
        ..Limits::default()
    }
}

/// For stories of a Tyk that does not answer.
fn impatient() -> Limits {
    Limits {
        attempt: Duration::from_millis(400),
        operation: Duration::from_secs(2),
        ..limits()
    }
}

/// Hands a request to a stand-in without a socket, so that the clock can be paused.
pub(crate) async fn deliver(tyk: Handle, request: reqwest::Request) -> reqwest::Result<reqwest::Response> {
    let body = request.body().and_then(reqwest::Body::as_bytes);
    let mut onward = http::Request::new(body.unwrap_or_default().to_vec().into());
    *onward.method_mut() = request.method().clone();
    *onward.uri_mut() = request.url().as_str().parse().unwrap();
    *onward.headers_mut() = request.headers().clone();
    match tyk.ask(onward).await {
        Some(answer) => Ok(answer.into()),
        // The only way to make such an error without a socket.
        None => reqwest::Response::from(http::Response::builder().status(599).body("").unwrap())
            .error_for_status(),
    }
}

fn lead_to(tyk: &Running, limits: Limits) -> Pools {
    let tyk = tyk.handle();
    let pools = Pools::new(None, limits).unwrap();
    pools.through(Arc::new(move |request| Box::pin(deliver(tyk.clone(), request))))
}

/// One Tyk and one process.
pub(crate) struct Stage {
    pub(crate) tyk: Arc<Running>,
    pub(crate) mode: Mode,
    pub(crate) actors: Fleets,
    pub(crate) given: Arc<Given>,
    pub(crate) leads: Arc<AtomicBool>,
    pub(crate) drifted: Arc<Mutex<Vec<Key>>>,
    pub(crate) connection: Arc<Connection>,
}

impl Stage {
    pub(crate) async fn new(mode: Mode) -> Self {
        Self::with(mode, settings()).await
    }

    pub(crate) async fn with(mode: Mode, settings: SyncSettings) -> Self {
        Self::process(Self::tyk_of(mode).await, mode, settings)
    }

    /// A process that soon gives a request up.
    pub(crate) async fn impatient(mode: Mode) -> Self {
        let tyk = Self::tyk_of(mode).await;
        let pools = lead_to(&tyk, impatient());
        Self::process_within(tyk, mode, settings(), pools)
    }

    /// A process before a stand-in with settings of its own.
    pub(crate) async fn of(double: Double) -> Self {
        let tyk = double.secret(SECRET).start_unbound();
        let mode = match tyk.mode() {
            routewright_tyk_double::Mode::Gateway => Mode::OpenSource,
            routewright_tyk_double::Mode::Dashboard => Mode::Dashboard,
        };
        Self::process(Arc::new(tyk), mode, settings())
    }

    async fn tyk_of(mode: Mode) -> Arc<Running> {
        let double = match mode {
            Mode::OpenSource => Double::gateway(),
            Mode::Dashboard => Double::dashboard(),
        };
        Arc::new(double.secret(SECRET).org("org1").start_unbound())
    }

    /// A new process before the same Tyk.
    pub(crate) fn again(&self) -> Self {
        Self::process(Arc::clone(&self.tyk), self.mode, settings())
    }

    pub(crate) fn process(tyk: Arc<Running>, mode: Mode, settings: SyncSettings) -> Self {
        let pools = lead_to(&tyk, limits());
        Self::process_within(tyk, mode, settings, pools)
    }

    fn process_within(tyk: Arc<Running>, mode: Mode, settings: SyncSettings, pools: Pools) -> Self {
        let leads = Arc::new(AtomicBool::new(true));
        let lease = Arc::clone(&leads);
        let may_write: MayWrite = Arc::new(move || lease.load(Ordering::SeqCst));
        let given = Arc::new(Given {
            pools,
            may_write: Arc::clone(&may_write),
            meter: settings.meter.clone(),
            credential: Mutex::new(SECRET.to_owned()),
            bundles: Mutex::default(),
            connects: AtomicUsize::new(0),
            unanswered: AtomicUsize::new(0),
            owners: Mutex::default(),
        });
        let drifted: Arc<Mutex<Vec<Key>>> = Arc::default();
        let told = Arc::clone(&drifted);
        let connector: Arc<dyn Connector> = given.clone();
        let actors = Fleets::new(
            connector,
            Arc::new(move |key: &Key| told.lock().unwrap().push(key.clone())),
            may_write,
            settings,
        );
        let connection = Arc::new(Connection {
            url: tyk.url(),
            org: "org1".to_owned(),
            mode,
            context: Key::new("tyk", "context"),
            fingerprint: Fingerprint("one".to_owned()),
            fleet: Default::default(),
        });
        Self {
            tyk,
            mode,
            actors,
            given,
            leads,
            drifted,
            connection,
        }
    }

    /// A process before the gateway at `url`; the stand-in beside it is not asked.
    pub(crate) async fn before(url: &str, secret: &str, settings: SyncSettings) -> Self {
        let (tyk, pools) = (
            Self::tyk_of(Mode::OpenSource).await,
            Pools::new(None, limits()).unwrap(),
        );
        let mut stage = Self::process_within(tyk, Mode::OpenSource, settings, pools);
        *stage.given.credential.lock().unwrap() = secret.to_owned();
        stage.connection = Arc::new(Connection {
            url: url.trim_end_matches('/').to_owned(),
            ..(*stage.connection).clone()
        });
        stage
    }

    pub(crate) fn tyk(&self) -> Handle {
        self.tyk.handle()
    }

    pub(crate) async fn submit(&self, job: Job) -> Done {
        tokio::time::timeout(
            Duration::from_secs(120),
            self.actors.submit(&self.connection, job),
        )
        .await
        .expect("a job is answered within two minutes")
    }

    /// Hands it in and expects that everything stands.
    pub(crate) async fn clean(&self, job: Job) -> Done {
        let done = self.submit(job).await;
        assert!(done.is_clean(), "{done:?}");
        done
    }

    pub(crate) async fn eventually(&self, what: &str, holds: impl Fn() -> bool) {
        let until = tokio::time::Instant::now() + Duration::from_secs(120);
        while !holds() {
            assert!(
                tokio::time::Instant::now() < until,
                "not in time: {what}\n{:#?}",
                self.tyk.requests()
            );
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    pub(crate) fn told(&self) -> Vec<Key> {
        self.drifted.lock().unwrap().clone()
    }

    /// `POST /tyk/apis/oas 200`, without looks that only ask.
    pub(crate) fn log(&self) -> Vec<String> {
        let requests = self.tyk.requests();
        requests
            .iter()
            .map(|asked| format!("{} {}", asked.method, asked.path))
            .collect()
    }
}

pub(crate) fn owner(route: &str) -> Owner {
    Owner {
        cluster: "cluster-1".to_owned(),
        controller: "routewright.dev/tyk".to_owned(),
        route: Key::new("shop", route),
        uid: format!("uid-of-{route}"),
    }
}

pub(crate) fn id(n: u32) -> String {
    format!("gwapi-{n:020x}")
}

/// A whole document that a gateway takes.
pub(crate) fn document(id: &str, host: &str, path: &str, upstream: &str) -> Value {
    json!({
        "openapi": "3.0.3",
        "info": {"title": id, "version": "1.0.0"},
        "paths": {"/(?s).*": {"get": {"operationId": format!("get-{id}"), "responses": {"200": {"description": "ok"}}}}},
        "x-tyk-api-gateway": {
            "info": {"id": id, "orgId": "org1", "name": id, "state": {"active": true}},
            "server": {
                "listenPath": {"value": path, "strip": true},
                "customDomain": {"enabled": true, "name": host},
            },
            "upstream": {"url": upstream},
            "middleware": {"operations": {format!("get-{id}"): {"allow": {"enabled": true}}}},
        },
    })
}

pub(crate) fn api(n: u32, path: &str) -> Api {
    version(n, path, 1)
}

/// Another version of the same API.
pub(crate) fn version(n: u32, path: &str, version: u32) -> Api {
    let id = id(n);
    let upstream = format!("http://backend-{version}.shop.svc.cluster.local:80{path}");
    Api {
        document: document(&id, "shop.example.com", path, &upstream),
        id,
    }
}

/// Names other APIs as versions, in upper case.
pub(crate) fn name_versions(mut api: Api, targets: &[u32]) -> Api {
    let versions = targets
        .iter()
        .map(|n| json!({"name": format!("rw-{n}"), "id": id(*n).to_uppercase()}));
    api.document["x-tyk-api-gateway"]["info"]["versioning"] = json!({
        "enabled": true, "name": "rw-self", "default": "self", "location": "url", "versions": Value::from_iter(versions),
    });
    api
}

pub(crate) fn with_timeout(mut api: Api) -> Api {
    api.document["x-tyk-api-gateway"]["upstream"]["enforceTimeout"] =
        json!({"enabled": true, "duration": "1s"});
    api
}

pub(crate) fn job(route: &str, apis: Vec<Api>) -> Job {
    Job {
        owner: owner(route),
        apis: apis.into_iter().map(|api| Arc::new(api.into())).collect(),
        remove: Vec::new(),
        wanted_elsewhere: Vec::new(),
        certificates: BTreeMap::new(),
        trusted: false,
        partners: Vec::new(),
    }
}

pub(crate) fn removal(route: &str, ids: &[u32]) -> Job {
    Job {
        remove: ids.iter().map(|n| id(*n)).collect(),
        ..job(route, Vec::new())
    }
}

pub(crate) fn trusted(route: &str, apis: Vec<Api>) -> Job {
    Job {
        trusted: true,
        ..job(route, apis)
    }
}
