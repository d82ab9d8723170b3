//! The Tyks of a story, with their faults and their journal. The Tyk that a story calls `http://tyk.tyk.svc:8080` starts on
//! first use. No assertion about the product.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use routewright_tyk::{
    client::{TykErrorClass, http::Wire},
    sync::SyncSettings,
};
use routewright_tyk_double::{Asked, Fault, Handle};
use serde_json::Value;

use crate::{
    places::{Kind, Place},
    stage::deliver,
};

/// Short waits for a story in real time, so that the actor soon reads and tries again.
pub(crate) fn shorten_timings() -> SyncSettings {
    SyncSettings {
        backoff: (Duration::from_millis(50), Duration::from_millis(400)),
        settle: vec![Duration::from_millis(20); 3],
        ..SyncSettings::default()
    }
}

/// Where a process dies among its calls to Tyk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Death {
    /// The call is not made.
    Before,
    /// The call takes effect, and its answer never comes.
    After,
}

/// All Tyks of a story. Clones share them.
#[derive(Clone)]
pub(crate) struct Tyks(Arc<Inner>);

struct Inner {
    kind: Kind,
    places: tokio::sync::Mutex<()>,
    started: Mutex<BTreeMap<String, Arc<Place>>>,
    /// In force at every Tyk, also at those that are started later.
    faults: Mutex<Vec<Fault>>,
    writes_since: Mutex<Instant>,
    reads_since: Mutex<Instant>,
    /// The writes that are left before the process dies.
    death: Mutex<Option<(usize, Death)>>,
    is_dead: AtomicBool,
}

impl Inner {
    async fn place(&self, url: &str) -> Arc<Place> {
        let _one_at_a_time = self.places.lock().await;
        if let Some(place) = self.at(url) {
            return place;
        }
        let place = Arc::new(self.kind.start().await);
        for fault in self.faults.lock().unwrap().iter() {
            place.handle().inject(fault.clone());
        }
        let mut started = self.started.lock().unwrap();
        started.insert(url.to_owned(), Arc::clone(&place));
        place
    }

    /// Carries a request to its Tyk, unless the process dies of it or is dead.
    async fn carry(self: Arc<Self>, request: reqwest::Request) -> reqwest::Result<reqwest::Response> {
        let mut death = None;
        if let Some((left, how)) = self
            .death
            .lock()
            .unwrap()
            .as_mut()
            .filter(|_| request.method() != "GET")
        {
            death = (*left == 0).then_some(*how);
            *left = left.saturating_sub(1);
        }
        if self.is_dead.fetch_or(death.is_some(), Ordering::SeqCst) || death == Some(Death::Before) {
            return std::future::pending().await;
        }
        let place = self.place(&request.url().origin().ascii_serialization()).await;
        let answer = deliver(place.handle(), request).await;
        if death.is_some() {
            return std::future::pending().await;
        }
        answer
    }

    fn at(&self, url: &str) -> Option<Arc<Place>> {
        self.started.lock().unwrap().get(url).cloned()
    }
}

impl Tyks {
    /// Starts the Tyk behind this URL.
    pub(crate) async fn start(kind: &Kind, url: &str) -> Self {
        let now = Instant::now();
        let inner = Inner {
            kind: kind.clone(),
            places: tokio::sync::Mutex::default(),
            started: Mutex::default(),
            faults: Mutex::default(),
            writes_since: Mutex::new(now),
            reads_since: Mutex::new(now),
            death: Mutex::default(),
            is_dead: AtomicBool::new(false),
        };
        inner.place(url).await;
        Self(Arc::new(inner))
    }

    pub(crate) fn kind(&self) -> &Kind {
        &self.0.kind
    }

    /// Takes the place of the network.
    pub(crate) fn wire(&self) -> Wire {
        // A stopped operator's wiring can outlive its story, and must not keep the processes of a Tyk Gateway alive.
        let inner = Arc::downgrade(&self.0);
        Arc::new(move |request| match inner.upgrade() {
            Some(inner) => Box::pin(inner.carry(request)),
            None => Box::pin(std::future::pending()),
        })
    }

    pub(crate) fn handle(&self, url: &str) -> Handle {
        self.0.at(url).unwrap().handle()
    }

    /// Another name of a Tyk that is there.
    pub(crate) fn alias(&self, url: &str, name: &str) {
        let place = self.0.at(url).unwrap();
        self.0.started.lock().unwrap().insert(name.to_owned(), place);
    }

    // --- what goes wrong ---

    fn faults(&self, faults: Vec<Fault>) {
        for place in self.0.started.lock().unwrap().values() {
            place.handle().clear_faults();
            for fault in &faults {
                place.handle().inject(fault.clone());
            }
        }
        *self.0.faults.lock().unwrap() = faults;
    }

    pub(crate) fn breaks(&self, how: Option<TykErrorClass>) {
        let all = Fault::on("", "/").always();
        self.faults(match how {
            None => Vec::new(),
            Some(TykErrorClass::Unreachable) => vec![all.drop_before()],
            Some(TykErrorClass::Failing) => vec![all.status(503, "later")],
            Some(TykErrorClass::Denied) => vec![all.status(
                403,
                "Attempted administrative access with invalid or missing key!",
            )],
            Some(other) => panic!("no fault makes {other:?}"),
        });
    }

    pub(crate) fn refuse_certificates(&self, refuses: bool) {
        let refusal = |path| {
            let fault = Fault::on("POST", path).always();
            fault.status(403, "certificate is expired")
        };
        self.faults(match refuses {
            true => vec![refusal("/tyk/certs"), refusal("/api/certs")],
            false => Vec::new(),
        });
    }

    /// This Tyk takes no document.
    pub(crate) fn refuse(&self, url: &str) {
        let place = self.0.at(url).unwrap();
        for (method, path) in [("POST", "/tyk/apis"), ("POST", "/api/apis"), ("PUT", "/api/apis")] {
            let fault = Fault::on(method, path).always();
            place.handle().inject(fault.status(400, "not this one"));
        }
    }

    /// Each reload takes so long from now on.
    pub(crate) fn reloads_in(&self, time: Duration) {
        self.faults(vec![Fault::on("GET", "/tyk/reload/?block").always().slow(time)]);
    }

    /// This Tyk answers no request from now on.
    pub(crate) fn freeze(&self, url: &str) {
        self.0.at(url).unwrap().handle().freeze();
    }

    /// The process dies at its n-th write from now.
    pub(crate) fn die_at(&self, write: usize, how: Death) {
        *self.0.death.lock().unwrap() = Some((write, how));
    }

    pub(crate) fn is_dead(&self) -> bool {
        self.0.is_dead.load(Ordering::SeqCst)
    }

    pub(crate) fn revive(&self) {
        *self.0.death.lock().unwrap() = None;
        self.0.is_dead.store(false, Ordering::SeqCst);
    }

    // --- what there is ---

    pub(crate) fn ids(&self, url: &str) -> Vec<String> {
        self.at(url).into_keys().collect()
    }

    pub(crate) fn count_loads(&self, url: &str) -> u64 {
        self.0.at(url).unwrap().handle().counts().loads
    }

    pub(crate) fn at(&self, url: &str) -> BTreeMap<String, Value> {
        self.0.at(url).map(|place| place.loaded()).unwrap_or_default()
    }

    pub(crate) fn put(&self, url: &str, document: Value) {
        self.0.at(url).unwrap().put(document);
    }

    pub(crate) fn remove(&self, url: &str, id: &str) {
        self.0.at(url).unwrap().remove(id);
    }

    /// Loads what was written, as another client or a restart would.
    pub(crate) fn load(&self, url: &str) {
        self.0.at(url).unwrap().load();
    }

    pub(crate) fn lose(&self, url: &str) {
        if let Some(place) = self.0.at(url) {
            place.lose_files();
        }
    }

    pub(crate) fn certificates(&self) -> usize {
        let started = self.0.started.lock().unwrap();
        started.values().map(|place| place.certificates()).sum()
    }

    /// Returns the requests to all Tyks since the last call, in order of arrival.
    fn asked(&self, since: &Mutex<Instant>) -> Vec<Asked> {
        let before = std::mem::replace(&mut *since.lock().unwrap(), Instant::now());
        let started = self.0.started.lock().unwrap();
        let requests = started.values().flat_map(|place| place.handle().requests());
        let mut asked: Vec<Asked> = requests.filter(|asked| asked.at >= before).collect();
        asked.sort_by_key(|asked| asked.at);
        asked
    }

    pub(crate) fn writes(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for asked in self.asked(&self.0.writes_since) {
            let path = asked.path.split('?').next().unwrap();
            let last = path.rsplit('/').next().unwrap();
            let certificate = path.contains("/certs");
            if asked.status.is_some_and(|status| status < 300) {
                match (asked.method.as_str(), certificate) {
                    ("GET", _) => {}
                    ("DELETE", _) => lines.push(format!("DELETE {last}")),
                    (_, true) => lines.push("CERT".to_owned()),
                    _ => lines.push(format!("POST {}", asked.document.unwrap_or_default())),
                }
            }
        }
        lines
    }

    pub(crate) fn reads(&self) -> usize {
        let asked = self.asked(&self.0.reads_since);
        let reads = asked
            .iter()
            .filter(|asked| asked.method == "GET" && asked.path.contains("/apis"));
        reads.count()
    }
}
