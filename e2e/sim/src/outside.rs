//! The systems outside of the cluster: the Garages and the Tyks of the simulated world, and the ways to them, each with
//! its own troubles. The stand-ins produce the answers.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use routewright_garage::{
    admin::{
        AdminError, AdminErrorClass, BucketId, BucketInfo, BucketUpdate, Call, ClusterHealth, Endpoint,
        Fenced, GarageAdmin, KeyAnswer, KeyRequest, ObjectRequest, Token,
    },
    admin_access::Connect,
    testing::FakeGarage,
};
use routewright_tyk::client::http::Wire;
use routewright_tyk_double::{Double, Handle, Running};

use crate::{
    determinism,
    host::{Host, travel},
    net::How,
    nodes::Nodes,
    random::Random,
    revivals::Revivals,
    universe,
};

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// How a service outside fares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mood {
    /// It answers.
    #[default]
    Well,
    /// Each answer is late by this number of milliseconds.
    Slow(u32),
    /// Nothing answers: the connection is refused.
    Down,
    /// Every second call takes effect and its answer is lost.
    Lossy,
    /// It answers 5xx.
    Failing,
    /// It answers what is asked, and 5xx to every change, as a Garage without a quorum does.
    ReadOnly,
    /// Every second change meets this fault.
    Flaky(How),
}

/// A call that changed something outside.
#[derive(Clone, Debug)]
pub struct Outside {
    /// The caller: installation and replica.
    pub who: String,
    /// Where: the URL without path.
    pub place: String,
    /// The call: `DeleteBucket`, `POST /tyk/apis/oas/…`.
    pub call: String,
    /// The subject of the call: the bucket, the document that was sent.
    pub about: String,
    /// The call changes a bucket or a document of another owner that the caller could know of.
    pub is_foreign: bool,
}

/// Hears what a process changes outside.
pub trait Ear: Send + Sync {
    /// A call that changes something takes effect.
    fn heard(&self, call: Outside);
    /// A call that would change something met this on its way.
    fn disturbed(&self, call: &str, fault: &'static str);
    /// A call took effect after the process had given it up.
    fn arrived_late(&self, call: &str);
    /// The process is about to learn this secret access key.
    fn learned(&self, secret: &str);
    /// A change took effect. Whether the process dies before it hears of it.
    fn dies(&self) -> bool;
}

/// Clones are the same one.
pub type Listener = Arc<dyn Ear>;

/// The way to a site.
#[derive(Default)]
struct Way {
    mood: Mutex<Mood>,
    turn: AtomicU64,
}

impl Way {
    /// Carries a call to the site and returns the fault that it meets. `listener` hears of the faults of changes.
    async fn go(&self, listener: &Listener, call: &str, changes: bool) -> Option<How> {
        let mood = *lock(&self.mood);
        let second = || self.turn.fetch_add(1, Ordering::Relaxed).is_multiple_of(2);
        let how = match mood {
            Mood::Slow(millis) => How::Late(millis),
            Mood::Down => How::Broken,
            Mood::Failing => How::Refused(503),
            Mood::ReadOnly if changes => How::Refused(503),
            Mood::Flaky(how) if changes && second() => how,
            Mood::Lossy if second() => How::AnswerLost,
            Mood::Well | Mood::ReadOnly | Mood::Flaky(_) | Mood::Lossy => return None,
        };
        if changes {
            listener.disturbed(call, how.label());
        }
        Some(match how {
            How::Late(millis) if !travel(Duration::from_millis(millis.into())).await => How::Broken,
            How::Throttled => How::Refused(429),
            how => how,
        })
    }
}

/// Carries an answer back; `false` if it is lost.
async fn carry_answer(how: Option<How>, random: &Mutex<Random>) -> bool {
    let late = match how {
        Some(How::AnswerLost) => return false,
        Some(How::AnswerLate(millis)) => Duration::from_millis(millis.into()),
        _ => Duration::ZERO,
    };
    tokio::time::sleep(late + latency(random)).await;
    true
}

/// A Garage of the world.
pub struct GarageSite {
    /// Its buckets.
    pub garage: FakeGarage,
    /// The token that it takes.
    pub token: String,
    way: Way,
    nodes: Mutex<Option<Nodes>>,
    /// Another Garage that answers at this address.
    substitute: Mutex<Option<FakeGarage>>,
}

/// A Tyk of the world.
pub struct TykSite {
    /// Looking in, editing behind the operator's back.
    pub handle: Handle,
    _running: Running,
    /// Ids that another owner took, each with the replicas that asked for it since.
    taken: Mutex<BTreeMap<String, BTreeSet<String>>>,
    way: Way,
    credentials: Mutex<BTreeSet<String>>,
    lost: AtomicBool,
    /// The gateway restarts and refuses connections until then.
    listens_at: Mutex<Duration>,
    /// Counts the restarts, which end the requests that are under way.
    restarts: AtomicU64,
    revivals: Mutex<Revivals>,
    runtime: tokio::runtime::Handle,
}

/// A write or deletion on its way. If its caller gives up or dies first, it arrives all the same.
struct UnderWay {
    site: Arc<TykSite>,
    /// `None` once it has arrived, or has been refused.
    request: Option<http::Request<Bytes>>,
    restarts: u64,
    /// How long after the caller has given up.
    delay: Duration,
    listener: Listener,
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        let Some(request) = self.request.take() else {
            return;
        };
        let (site, listener) = (Arc::downgrade(&self.site), Arc::clone(&self.listener));
        let (restarts, delay) = (self.restarts, self.delay);
        self.site.runtime.spawn(async move {
            tokio::time::sleep(delay).await;
            let Some(site) = site
                .upgrade()
                .filter(|site| site.restarts.load(Ordering::Relaxed) == restarts)
            else {
                return;
            };
            let call = format!("{} {}", request.method(), request.uri().path());
            // Tyk has no conditional write, so no client can spare a document that has arrived meanwhile.
            let (id, is_write) = (find_id(&request), request.method() != http::Method::DELETE);
            if !lock(&site.taken).contains_key(&id) && site.handle.ask(request).await.is_some() {
                if is_write {
                    lock(&site.revivals).record_late_write(
                        &id,
                        site.handle.counts().loads,
                        determinism::now(),
                    );
                }
                listener.arrived_late(&call);
            }
        });
    }
}

/// Returns the id of the document that a request is about.
fn find_id(request: &http::Request<Bytes>) -> String {
    let sent: serde_json::Value = serde_json::from_slice(request.body()).unwrap_or_default();
    let id = sent["x-tyk-api-gateway"]["info"]["id"].as_str();
    id.or_else(|| request.uri().path().rsplit('/').next())
        .unwrap_or_default()
        .to_owned()
}

fn convert_request(request: &reqwest::Request) -> http::Request<Bytes> {
    let body = request.body().and_then(reqwest::Body::as_bytes);
    let mut onward = http::Request::new(body.map(Bytes::copy_from_slice).unwrap_or_default());
    let url = request.url();
    let path = url.query().map_or_else(
        || url.path().to_owned(),
        |query| format!("{}?{query}", url.path()),
    );
    *onward.method_mut() = request.method().clone();
    *onward.uri_mut() = path.parse().unwrap_or_default();
    *onward.headers_mut() = request.headers().clone();
    onward
}

/// Everything outside.
#[derive(Clone, Default)]
pub struct Sites {
    garages: Arc<Mutex<BTreeMap<String, Arc<GarageSite>>>>,
    tyks: Arc<Mutex<BTreeMap<String, Arc<TykSite>>>>,
}

impl Sites {
    /// Puts a Garage behind this URL.
    pub fn add_garage(&self, url: &str, token: &str) {
        let site = GarageSite {
            garage: FakeGarage::counting_from(1_000 * lock(&self.garages).len() as u64),
            token: token.to_owned(),
            nodes: Mutex::default(),
            substitute: Mutex::default(),
            way: Way::default(),
        };
        lock(&self.garages).insert(url.to_owned(), Arc::new(site));
    }

    /// Puts a Tyk behind this URL, on `host`'s runtime.
    pub fn add_tyk(&self, host: &mut Host, url: &str, double: Double) {
        let running = host.within(|| double.start_unbound());
        let handle = running.handle();
        let site = TykSite {
            handle,
            _running: running,
            taken: Mutex::default(),
            way: Way::default(),
            credentials: Mutex::default(),
            lost: AtomicBool::new(false),
            listens_at: Mutex::default(),
            restarts: AtomicU64::new(0),
            revivals: Mutex::default(),
            runtime: host.within(tokio::runtime::Handle::current),
        };
        lock(&self.tyks).insert(url.to_owned(), Arc::new(site));
    }

    /// Lets a URL lead to a Tyk that exists, or to nothing.
    pub fn lead_to(&self, url: &str, site: Option<Arc<TykSite>>) {
        match site {
            Some(site) => lock(&self.tyks).insert(url.to_owned(), site),
            None => lock(&self.tyks).remove(url),
        };
    }

    /// The Garages by URL.
    pub fn garages(&self) -> BTreeMap<String, Arc<GarageSite>> {
        lock(&self.garages).clone()
    }

    /// The Tyks by URL.
    pub fn tyks(&self) -> BTreeMap<String, Arc<TykSite>> {
        lock(&self.tyks).clone()
    }

    /// The Garage of this number in [`universe::GARAGES`].
    pub fn garage(&self, number: usize) -> Option<Arc<GarageSite>> {
        let (url, _) = universe::GARAGES.get(number)?;
        lock(&self.garages).get(*url).cloned()
    }

    /// The Tyk of this number in [`universe::TYKS`].
    pub fn tyk(&self, number: usize) -> Option<Arc<TykSite>> {
        lock(&self.tyks).get(*universe::TYKS.get(number)?).cloned()
    }

    /// Everything answers again.
    pub fn calm(&self) {
        for site in self.garages().values() {
            site.set_mood(Mood::Well);
        }
        for site in self.tyks().values() {
            site.set_mood(Mood::Well);
            site.handle.clear_faults();
            site.handle.thaw();
        }
    }

    /// The way to the Garages for one process.
    pub fn connect(
        &self,
        who: &str,
        seed: u64,
        may_write: Arc<dyn Fn() -> bool + Send + Sync>,
        listener: Listener,
    ) -> Connect {
        let (sites, who) = (self.clone(), who.to_owned());
        Arc::new(move |endpoint: Endpoint, token: Token| {
            let url = endpoint.to_string().trim_end_matches('/').to_owned();
            let client = GarageClient {
                site: lock(&sites.garages).get(&url).cloned(),
                url,
                token,
                who: who.clone(),
                random: Mutex::new(Random::seeded(seed)),
                listener: Arc::clone(&listener),
            };
            let admin: Arc<dyn GarageAdmin> = Arc::new(Fenced::new(client, Arc::clone(&may_write)));
            Ok(admin)
        })
    }

    /// The way to the Tyks for one process.
    pub fn wire(&self, who: &str, seed: u64, listener: Listener) -> Wire {
        let (sites, who) = (self.clone(), who.to_owned());
        let random = Arc::new(Mutex::new(Random::seeded(seed)));
        Arc::new(move |request: reqwest::Request| {
            let (sites, who, random) = (sites.clone(), who.clone(), Arc::clone(&random));
            let listener = Arc::clone(&listener);
            Box::pin(async move { sites.carry(&who, &random, &listener, request).await })
        })
    }

    async fn carry(
        &self,
        who: &str,
        random: &Mutex<Random>,
        listener: &Listener,
        request: reqwest::Request,
    ) -> Result<reqwest::Response, reqwest::Error> {
        let url = request.url().clone();
        let place = format!(
            "{}://{}{}",
            url.scheme(),
            url.host_str().unwrap_or_default(),
            url.port().map(|port| format!(":{port}")).unwrap_or_default()
        );
        let arrives = travel(latency(random)).await;
        let site = lock(&self.tyks).get(&place).cloned();
        let Some(site) = site.filter(|_| arrives) else {
            return Err(unreachable_error());
        };
        let writes = request.method() != http::Method::GET && url.path() != "/tyk/debug";
        let call = format!("{} {}", request.method(), url.path());
        let onward = convert_request(&request);
        let mut under_way = UnderWay {
            site: Arc::clone(&site),
            request: writes.then(|| onward.clone()),
            restarts: site.restarts.load(Ordering::Relaxed),
            delay: Duration::from_millis(if writes { lock(random).below(40_000) } else { 0 }),
            listener: Arc::clone(listener),
        };
        let fate = site.way.go(listener, &call, writes).await;
        let is_refused = determinism::now() < *lock(&site.listens_at);
        under_way
            .request
            .take_if(|_| is_refused || matches!(fate, Some(How::Broken | How::Refused(_))));
        match fate {
            Some(How::Broken) => return Err(unreachable_error()),
            Some(How::Refused(status)) => {
                let answer = http::Response::builder()
                    .status(status)
                    .body(Vec::from(&b"{\"message\":\"later\"}"[..]));
                return answer.map_or_else(|_| Err(unreachable_error()), |answer| Ok(answer.into()));
            }
            _ => {}
        }
        for name in ["x-tyk-authorization", "authorization"] {
            if let Some(value) = request.headers().get(name).and_then(|value| value.to_str().ok()) {
                lock(&site.credentials).insert(value.to_owned());
            }
        }
        let sent: serde_json::Value = serde_json::from_slice(onward.body()).unwrap_or_default();
        let id = &find_id(&onward);
        if is_refused {
            return Err(unreachable_error());
        }
        let answer = site.handle.ask(onward).await;
        under_way.request = None;
        if !writes {
            if let Some(askers) = lock(&site.taken).get_mut(id) {
                askers.insert(who.to_owned());
            }
        } else if answer.as_ref().is_some_and(|answer| answer.status().is_success()) {
            // Tyk has no conditional write: a document that arrives between a read and the write cannot be spared.
            let askers = lock(&site.taken).remove(id);
            lock(&site.revivals).record_change(id, &sent, site.handle.counts().loads);
            listener.heard(Outside {
                who: who.to_owned(),
                place: place.clone(),
                call: call.clone(),
                about: format!(
                    "{id} {}",
                    sent["x-routewright-owner"]["route"]["name"]
                        .as_str()
                        .unwrap_or_default()
                ),
                is_foreign: askers.is_some_and(|askers| askers.contains(who)),
            });
        }
        if writes && listener.dies() {
            listener.disturbed(&call, "killed");
            return std::future::pending().await;
        }
        if !carry_answer(fate, random).await {
            return Err(unreachable_error());
        }
        answer.map_or_else(
            || Err(unreachable_error()),
            |answer| Ok(answer.map(|body| shorten_list(&body)).into()),
        )
    }
}

/// Leaves the operations out of a long list of APIs. The operator reads only ids and owners from a list, and parses a list of
/// more than 256 KiB on a thread, which would make one seed several histories.
fn shorten_list(body: &[u8]) -> Vec<u8> {
    let long = Some(body).filter(|body| body.len() > 128 << 10);
    let Some(mut list) = long.and_then(|body| serde_json::from_slice::<serde_json::Value>(body).ok()) else {
        return body.to_vec();
    };
    let pointer = if list.is_array() { "" } else { "/apis" };
    let apis = list.pointer_mut(pointer).and_then(|apis| apis.as_array_mut());
    for api in apis.into_iter().flatten() {
        for part in ["/paths", "/x-tyk-api-gateway/middleware"] {
            api.pointer_mut(part).map(serde_json::Value::take);
        }
    }
    list.to_string().into_bytes()
}

fn latency(random: &Mutex<Random>) -> Duration {
    Duration::from_micros(lock(random).between(200, 6_000))
}

/// Only reqwest can construct its errors: this one is that of a status. A client would take random numbers for TLS.
fn unreachable_error() -> reqwest::Error {
    let mut answer = http::Response::new(Vec::new());
    *answer.status_mut() = http::StatusCode::SERVICE_UNAVAILABLE;
    match reqwest::Response::from(answer).error_for_status() {
        Err(error) => error,
        Ok(_) => unreachable!("503 is an error"),
    }
}

impl GarageSite {
    /// Returns the alias with which a bucket was created.
    pub fn find_origin(&self, id: &BucketId) -> String {
        self.garage.find_first_alias(id).unwrap_or_default()
    }

    /// Gives it several nodes.
    pub fn set_nodes(&self, nodes: Nodes) {
        *lock(&self.nodes) = Some(nodes);
    }

    /// Lets another Garage answer at this address, or the right one again.
    pub fn substitute(&self, garage: Option<FakeGarage>) {
        *lock(&self.substitute) = garage;
    }

    /// Lets one node answer. A node that is behind reads the past, and checks a change against the past.
    async fn answer<T>(
        &self,
        call: Call,
        about: &str,
        answer: impl AsyncFnOnce(&FakeGarage) -> Result<T, AdminError> + Copy,
    ) -> Result<T, AdminError> {
        let substitute = lock(&self.substitute).clone();
        if let Some(garage) = substitute {
            return answer(&garage).await;
        }
        let view = lock(&self.nodes).as_mut().and_then(Nodes::draw_stale_view);
        if let Some(view) = &view {
            let stale = answer(view).await?;
            if !call.writes() {
                return Ok(stale);
            }
        }
        if let Some(nodes) = lock(&self.nodes).as_mut().filter(|_| call.writes()) {
            nodes.remember(&self.garage);
        }
        // Garage locks an alias per node only, and the later write wins.
        if let (Some(_), Call::AddBucketAlias, Some((id, alias))) = (&view, call, about.split_once(' '))
            && let Some(id) = BucketId::parse(id)
            && self.garage.all_buckets().iter().any(|bucket| bucket.id == id)
        {
            self.garage.win_alias_race(&id, alias);
        }
        answer(&self.garage).await
    }

    /// A bucket that no person made, counted among those that are there.
    pub fn own_bucket(&self, nth: usize) -> Option<BucketInfo> {
        let mut buckets = self.garage.all_buckets();
        buckets.retain(|bucket| bucket.global_aliases != [universe::FOREIGN_ALIAS]);
        let nth = nth % buckets.len().max(1);
        buckets.into_iter().nth(nth)
    }

    /// Changes how it fares.
    pub fn set_mood(&self, mood: Mood) {
        *lock(&self.way.mood) = mood;
    }
}

impl TykSite {
    /// The id of a document of an operator, counted among those that are there.
    pub fn own_document(&self, nth: usize) -> Option<String> {
        let ours = |id: &String| id.starts_with("gwapi-") && !lock(&self.taken).contains_key(id);
        let ids: Vec<String> = self.handle.files().into_keys().filter(ours).collect();
        let nth = nth % ids.len().max(1);
        ids.into_iter().nth(nth)
    }

    /// Whether a late write has just brought this API back, in the one way that the operator cannot prevent.
    pub fn is_revived(&self, id: &str) -> bool {
        lock(&self.revivals).is_excused(id, determinism::now())
    }

    /// Restarts the gateway: it is away for two seconds, and then answers before it has loaded its files.
    pub fn restart_slowly(&self) {
        *lock(&self.listens_at) = determinism::now() + Duration::from_secs(2);
        self.restarts.fetch_add(1, Ordering::Relaxed);
        self.handle.unload();
    }

    /// Restarts the gateway, which loads its files at once.
    pub fn restart(&self) {
        self.restarts.fetch_add(1, Ordering::Relaxed);
        self.handle.load();
    }

    /// Replaces the document under `id` by one of another owner.
    pub fn take_id(&self, id: &str) {
        self.handle.remove(id);
        let mut theirs = universe::foreign_documents().remove(0);
        theirs["x-tyk-api-gateway"]["info"]["id"] = id.into();
        theirs["x-tyk-api-gateway"]["server"]["listenPath"]["value"] = format!("/theirs-{id}/").into();
        self.handle.create(theirs);
        lock(&self.taken).insert(id.to_owned(), BTreeSet::new());
    }

    /// Removes the document of [`TykSite::take_id`], if it is still there.
    pub fn release_id(&self, id: &str) {
        if lock(&self.taken).remove(id).is_some() {
            self.handle.remove(id);
        }
    }

    /// Every credential that came with a request.
    pub fn credentials(&self) -> BTreeSet<String> {
        lock(&self.credentials).clone()
    }

    /// It loses all its files, those of others too.
    pub fn lose_files(&self) {
        self.lost.store(true, Ordering::Relaxed);
        lock(&self.taken).clear();
        self.handle.lose_files();
        self.restart();
    }

    /// Whether it ever lost its files.
    pub fn lost_at_least_once(&self) -> bool {
        self.lost.load(Ordering::Relaxed)
    }

    /// Changes how it fares.
    pub fn set_mood(&self, mood: Mood) {
        *lock(&self.way.mood) = mood;
    }
}

struct GarageClient {
    site: Option<Arc<GarageSite>>,
    url: String,
    token: Token,
    who: String,
    random: Mutex<Random>,
    listener: Listener,
}

impl GarageClient {
    fn fail<T>(&self, class: AdminErrorClass, call: Call, why: &str) -> Result<T, AdminError> {
        Err(AdminError::new(class, call, &self.url, why))
    }

    async fn call<T>(
        &self,
        call: Call,
        about: &str,
        answer: impl AsyncFnOnce(&FakeGarage) -> Result<T, AdminError> + Copy,
    ) -> Result<T, AdminError> {
        let arrives = travel(latency(&self.random)).await;
        let Some(site) = self.site.as_ref().filter(|_| arrives) else {
            return self.fail(AdminErrorClass::Connect, call, "connection refused");
        };
        let fate = site.way.go(&self.listener, call.as_str(), call.writes()).await;
        match fate {
            Some(How::Broken) => return self.fail(AdminErrorClass::Connect, call, "connection refused"),
            Some(How::Refused(403)) => return self.fail(AdminErrorClass::Unauthorized, call, "403"),
            Some(How::Refused(status)) => {
                return self.fail(AdminErrorClass::Unavailable, call, &status.to_string());
            }
            _ => {}
        }
        if !self.token.is(&site.token) {
            return self.fail(AdminErrorClass::Unauthorized, call, "403");
        }
        let change = call.writes().then(|| {
            let id = BucketId::parse(about.split(' ').next().unwrap_or_default());
            let before = id.and_then(|id| {
                site.garage
                    .all_buckets()
                    .into_iter()
                    .find(|bucket| bucket.id == id)
            });
            Outside {
                who: self.who.clone(),
                place: self.url.clone(),
                call: call.as_str().to_owned(),
                about: about.to_owned(),
                is_foreign: before.is_some_and(|bucket| bucket.global_aliases == [universe::FOREIGN_ALIAS]),
            }
        });
        let answer = site.answer(call, about, answer).await;
        if let Some(change) = change.filter(|_| answer.is_ok()) {
            self.listener.heard(change);
            if self.listener.dies() {
                self.listener.disturbed(call.as_str(), "killed");
                return std::future::pending().await;
            }
        }
        if !carry_answer(fate, &self.random).await {
            return self.fail(AdminErrorClass::Connect, call, "the answer was lost");
        }
        answer
    }
}

#[async_trait]
impl GarageAdmin for GarageClient {
    async fn health(&self) -> Result<ClusterHealth, AdminError> {
        self.call(Call::GetClusterHealth, "", async |garage: &FakeGarage| {
            garage.health().await
        })
        .await
    }
    async fn bucket_by_id(&self, id: &BucketId) -> Result<BucketInfo, AdminError> {
        self.call(Call::GetBucketInfo, id.as_str(), async |garage: &FakeGarage| {
            garage.bucket_by_id(id).await
        })
        .await
    }
    async fn bucket_by_alias(&self, alias: &str) -> Result<BucketInfo, AdminError> {
        self.call(Call::GetBucketInfo, alias, async |garage: &FakeGarage| {
            garage.bucket_by_alias(alias).await
        })
        .await
    }
    async fn create_bucket(&self, alias: &str) -> Result<BucketInfo, AdminError> {
        self.call(Call::CreateBucket, alias, async |garage: &FakeGarage| {
            garage.create_bucket(alias).await
        })
        .await
    }
    async fn update_bucket(&self, id: &BucketId, update: &BucketUpdate) -> Result<BucketInfo, AdminError> {
        self.call(Call::UpdateBucket, id.as_str(), async |garage: &FakeGarage| {
            garage.update_bucket(id, update).await
        })
        .await
    }
    async fn add_alias(&self, id: &BucketId, alias: &str) -> Result<BucketInfo, AdminError> {
        self.call(
            Call::AddBucketAlias,
            &format!("{} {alias}", id.as_str()),
            async |garage: &FakeGarage| garage.add_alias(id, alias).await,
        )
        .await
    }
    async fn remove_alias(&self, id: &BucketId, alias: &str) -> Result<BucketInfo, AdminError> {
        self.call(
            Call::RemoveBucketAlias,
            &format!("{} {alias}", id.as_str()),
            async |garage: &FakeGarage| garage.remove_alias(id, alias).await,
        )
        .await
    }
    async fn delete_bucket(&self, id: &BucketId) -> Result<(), AdminError> {
        self.call(Call::DeleteBucket, id.as_str(), async |garage: &FakeGarage| {
            garage.delete_bucket(id).await
        })
        .await
    }
    async fn send_object_request(&self, request: ObjectRequest<'_>) -> Result<Vec<String>, AdminError> {
        let about = self.site.as_ref().and_then(|site| {
            let id = site.garage.find_target(request)?;
            Some(format!("{id} {}", site.find_origin(&id)))
        });
        self.call(
            request.call(),
            &about.unwrap_or_default(),
            async |garage: &FakeGarage| garage.send_object_request(request).await,
        )
        .await
    }
    async fn send_key_request(&self, request: &KeyRequest) -> Result<KeyAnswer, AdminError> {
        let keys = self.site.iter().flat_map(|site| site.garage.all_keys());
        self.call(
            request.call(),
            &crate::keys::describe_request(request, keys),
            async |garage: &FakeGarage| {
                let answer = garage.send_key_request(request).await;
                if let Ok(KeyAnswer::Key(key)) = &answer {
                    self.listener.learned(key.secret_access_key.expose());
                }
                answer
            },
        )
        .await
    }
}
