//! The simulated world: API server, Garages, Tyks, installations of the operator with their replicas, and other software
//! that works in every cluster. Time goes in steps; every machine runs its part of a step, one after the other.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use fake_apiserver::ApiServer;
use http::{Method, Request};
use http_body_util::BodyExt as _;
use kube::client::{Body, ClientBuilder};
use reconcile_kit::{
    RetryAfterLayer,
    cache::Scope,
    metrics::Metrics,
    run::{WriteGuard, leadership::Leadership},
};
use routewright::app::{App, Options, Overrides};
use routewright_garage::{admin::BucketInfo, admin_access::HttpAccess, facts::guards::Guards};
use routewright_tyk::{
    self as tyk,
    client::http::{Limits, Pools},
    contexts::record_name,
    controllers,
    installation::extension::{Extension, Extensions},
    metrics::TykMeter,
    objects::Key,
    sync::SyncSettings,
};
use routewright_tyk_double::Double;
use serde_json::Value;
use tower::Service as _;

use crate::{
    determinism,
    host::Host,
    judge::{Judge, OPERATOR_NAMESPACE, RESERVATION, Who},
    keys::Accidents,
    net::{Hooks, Net},
    oracle,
    outside::{Ear, Outside, Sites},
    rights::Rights,
    universe,
};

/// The flags that an installation starts with.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flags {
    /// `--instance`
    pub instance: String,
    /// `--enable-ingress`
    pub ingress: bool,
    /// `--enable-gateway-api`
    pub gateway_api: bool,
    /// `--enable-garage-buckets`
    pub buckets: bool,
    /// `--enable-garage-keys`
    pub keys: bool,
    /// `--enable-tyk` with this controller name.
    pub tyk: Option<String>,
    /// `--tyk-extensions all`
    pub extensions: bool,
    /// `--tyk-extensions all,grpc-routes`
    pub grpc_routes: bool,
    /// `--enable-tyk-policies`
    pub policies: bool,
    /// `--require-hostname-labels`
    pub hostname_labels: bool,
    /// `--watch-namespaces`
    pub namespaces: Option<Vec<String>>,
}

/// One process of an installation.
pub struct Replica {
    who: Who,
    host: Option<Host>,
    app: Option<App>,
    net: Option<Net>,
    boots: u64,
    restart_at: Option<Duration>,
    /// It came for an upgrade, and does not come back.
    retired: bool,
    thaw_at: Option<Duration>,
    /// How far ahead its wall clock is after the next boot, in milliseconds.
    pub skew: i64,
}

/// One release of the operator.
pub struct Installation {
    /// Its flags.
    pub flags: Flags,
    /// It answered for buckets before its last upgrade.
    had_buckets: bool,
    /// An upgrade enabled or disabled the extensions.
    has_switched: bool,
    /// Its processes.
    pub replicas: Vec<Replica>,
}

/// Everything.
pub struct World {
    /// The API server.
    pub server: ApiServer,
    /// Garages and Tyks.
    pub sites: Sites,
    /// The judge, which records the observations.
    pub judge: Judge,
    /// The Pods of a gateway, in a history with a fleet.
    pub fleet: Option<crate::fleet::SimulatedFleet>,
    /// Releases of the operator.
    pub installations: Vec<Installation>,
    /// Where everybody else lives: users, other software, the Tyks.
    platform: Host,
    pub(crate) seed: u64,
    now: Duration,
    seen: u64,
    calm_steps: u32,
    reflected: Duration,
    /// Revision that other software has seen, and in which turn.
    mirrored: (u64, u64),
    /// Other software that answers for Gateways and load balancers does its work.
    pub reflexes: bool,
    /// The last fault is over and every replica runs.
    pub is_resting: bool,
    /// Buckets from whose status another client has taken the record of the child: `namespace/name`.
    pub unrecorded: BTreeSet<String>,
    /// See [`oracle::Snapshot::abandoned`].
    abandoned: BTreeSet<String>,
    /// See [`oracle::Snapshot::has_lost_records`].
    pub has_lost_records: bool,
    /// Mutating webhooks of the cluster.
    pub hooks: Hooks,
    /// See [`Accidents`].
    pub accidents: Accidents,
    /// Namespaces whose Role has gone with them.
    roleless: BTreeSet<String>,
}

/// Stands for the replica that leads when something happens to it.
pub const LEADER: usize = usize::MAX;
/// Stands for the replica after the one that leads.
pub const FOLLOWER: usize = usize::MAX - 1;

const CLUSTER: &str = "cluster-1";
const DOMAIN: &str = "cluster.local";

/// A step while something happens; the clocks of two machines never differ by more.
const STEP: Duration = Duration::from_millis(20);
/// For how long a leader acts after its last renewal.
const FENCE: Duration = Duration::from_secs(10);
/// The longest step while nothing happens.
const LONGEST: Duration = Duration::from_millis(500);
/// The same after the last fault; shorter than the time between two renewals of a Lease.
const RESTING: Duration = Duration::from_secs(4);

impl World {
    /// A cluster with its platform, and these installations.
    pub fn begin(seed: u64, installations: Vec<(Flags, usize)>) -> Self {
        let mut platform = Host::boot(0);
        let server = platform.run(async { universe::server() });
        let (sites, judge) = (Sites::default(), Judge::default());
        for (url, token) in universe::GARAGES {
            sites.add_garage(url, token);
            judge.keep_secret(token);
        }
        for url in universe::TYKS {
            let double = if url == universe::TYKS[1] {
                Double::dashboard().org("o1")
            } else {
                Double::gateway()
            };
            let double = double
                .secret(universe::TYK_SECRET)
                .reload_tick(Duration::from_secs(1));
            sites.add_tyk(&mut platform, url, double);
        }
        judge.keep_secret(universe::TYK_SECRET);
        universe::populate_outside(&sites, &mut platform);
        if installations.iter().any(|(flags, _)| flags.keys) {
            crate::keys::prepare(&server, &sites, &judge, &mut platform);
        }
        let installations = installations
            .into_iter()
            .map(|(flags, replicas)| Installation {
                replicas: (0..replicas)
                    .map(|replica| Replica::new(&flags, replica))
                    .collect(),
                flags,
                had_buckets: false,
                has_switched: false,
            })
            .collect();
        let mut world = Self {
            server,
            sites,
            judge,
            fleet: None,
            installations,
            platform,
            seed,
            now: Duration::ZERO,
            seen: 0,
            calm_steps: 0,
            reflected: Duration::ZERO,
            mirrored: (0, 0),
            reflexes: true,
            is_resting: false,
            unrecorded: BTreeSet::new(),
            abandoned: BTreeSet::new(),
            has_lost_records: false,
            hooks: Hooks::default(),
            accidents: Accidents::default(),
            roleless: [universe::DELETED_NAMESPACE.to_owned()].into(),
        };
        world.grant_rights();
        world
    }

    /// Puts an empty open-source gateway behind this URL.
    pub fn add_gateway(&mut self, url: &str) -> Arc<crate::outside::TykSite> {
        let double = Double::gateway().secret(universe::TYK_SECRET);
        let double = double.reload_tick(Duration::from_secs(1));
        self.sites.add_tyk(&mut self.platform, url, double);
        Arc::clone(&self.sites.tyks()[url])
    }

    /// The time that has passed.
    pub fn now(&self) -> Duration {
        self.now
    }

    /// Runs everything until a moment of the history.
    pub fn run_until(&mut self, until: Duration) {
        while self.now < until {
            let seen = self.activity();
            self.calm_steps = if seen == self.seen { self.calm_steps + 1 } else { 0 };
            self.seen = seen;
            let step = match self.calm_steps {
                0..15 => STEP,
                15..30 => STEP * 5,
                40.. if self.is_resting => RESTING,
                _ => LONGEST,
            };
            let next = (self.now + step).min(until);
            determinism::set_now(self.now);
            self.care_for_replicas();
            self.platform.run_until(next);
            for installation in &mut self.installations {
                for replica in &mut installation.replicas {
                    if let Some(host) = &mut replica.host {
                        host.run_until(next);
                    }
                }
            }
            if !self.is_resting && self.now.as_secs() / 60 != next.as_secs() / 60 {
                self.server.send_bookmarks();
            }
            self.now = next;
            determinism::set_now(next);
            if self.reflexes && self.now >= self.reflected + Duration::from_secs(1) {
                self.reflected = self.now;
                crate::fleet::tick(self, self.seen);
                crate::protection::judge_loaded(self);
                // In some histories the order of addresses is another one every minute.
                let turn = if self.seed.is_multiple_of(32) {
                    self.now.as_secs() / 60
                } else {
                    0
                };
                let seen = (self.revision(), turn);
                if seen != self.mirrored {
                    universe::reflect(&self.server, self.had_buckets(), turn);
                    self.mirrored = seen;
                }
            }
            for installation in &self.installations {
                self.judge.check_term(&installation.flags.instance);
            }
        }
    }

    /// Some installation answers for buckets, or did.
    fn had_buckets(&self) -> bool {
        let mut all = self.installations.iter();
        all.any(|one| one.flags.buckets || one.had_buckets)
    }

    /// The server's revision without the renewals of Leases, which no process watches and which never end.
    fn revision(&self) -> u64 {
        self.server.revision() - self.judge.renewals()
    }

    /// Grows with every change but the renewal of a Lease.
    fn activity(&self) -> u64 {
        self.revision() + self.judge.writes()
    }

    /// Starts what is to start, buries what met its end.
    fn care_for_replicas(&mut self) {
        for installation in 0..self.installations.len() {
            for replica in 0..self.installations[installation].replicas.len() {
                let now = self.now;
                let one = &mut self.installations[installation].replicas[replica];
                if one.net.as_ref().is_some_and(Net::is_dead) {
                    self.judge.tell(format!("{} is killed", one.who));
                    self.judge.elects(&one.who, None);
                    one.bury();
                    one.restart_at = (!one.retired).then_some(now + Duration::from_secs(2));
                }
                if one.thaw_at.is_some_and(|at| at <= now) {
                    one.thaw_at = None;
                    if let Some(host) = &mut one.host {
                        self.judge.tell(format!("{} goes on", one.who));
                        host.thaw();
                    }
                }
                if one.restart_at.is_some_and(|at| at <= now) {
                    self.boot(installation, replica);
                }
            }
        }
    }

    /// Lets two replicas lead until the holder looks at its Lease, if a user has left the others no sign of that holder:
    /// the Lease is gone and one of them never saw it, or it is edited to look as client-go gives it back.
    pub fn excuse_hidden_holder(&self, installation: usize) {
        let installation = &self.installations[installation];
        let instance = &installation.flags.instance;
        let mut nets = installation.replicas.iter().filter_map(|one| one.net.as_ref());
        let is_hidden = match self
            .server
            .get("Lease", OPERATOR_NAMESPACE, &format!("{instance}-leader"))
        {
            None => nets.any(|net| !net.has_met_lease()),
            Some(lease) => {
                let spec = &lease["spec"];
                spec["holderIdentity"].as_str().is_none_or(str::is_empty) && spec["leaseDurationSeconds"] == 1
            }
        };
        if is_hidden {
            self.judge.excuse(instance, self.now + FENCE);
        }
    }

    fn boot(&mut self, installation: usize, replica: usize) {
        let flags = self.installations[installation].flags.clone();
        let one = &mut self.installations[installation].replicas[replica];
        one.restart_at = None;
        one.boots += 1;
        // No history has enough routes for a burst, so some operators take any two writes for one.
        let cuts_bursts = self.seed % 4 == 3;
        let seed = self
            .seed
            .wrapping_mul(1_000_003)
            .wrapping_add(installation as u64 * 100 + replica as u64 * 10 + one.boots * 1_000);
        one.who.controller = flags.tyk.clone().unwrap_or_default();
        let who = one.who.clone();
        self.judge.tell(format!("{who} starts"));
        let lease = format!("{}-leader", flags.instance);
        let is_deleted = self.server.get("Lease", OPERATOR_NAMESPACE, &lease).is_none();
        if is_deleted && !self.judge.leaders(&flags.instance).is_empty() {
            // Nothing tells this process of the holder, which makes the Lease anew at its next renewal.
            self.judge.excuse(&flags.instance, self.now + FENCE);
        }
        let identity = format!("{who}-{}", one.boots);
        let mut host = Host::boot(one.skew);
        let user = format!("system:serviceaccount:{OPERATOR_NAMESPACE}:{}", flags.instance);
        let net = Net::new(
            self.server.clone(),
            &user,
            seed,
            (1, 6),
            self.judge
                .witness(who.clone(), Rights::of(&flags, OPERATOR_NAMESPACE)),
            self.hooks.clone(),
        );
        let (sites, judge, lease_net) = (self.sites.clone(), self.judge.clone(), net.clone());
        let ears_server = self.server.clone();
        let (client_net, ears_net) = (net.clone(), net.clone());
        let (app, leadership) = host.run(async move {
            let metrics = Metrics::new("routewright");
            let lease = reconcile_kit::run::LeaseConfig::new(
                OPERATOR_NAMESPACE,
                format!("{}-leader", flags.instance),
                &identity,
                "routewright-lease",
            );
            let lease_client = ClientBuilder::new(lease_net, "default")
                .with_layer(&RetryAfterLayer)
                .build();
            let leadership = Leadership::start(lease, lease_client, &metrics).expect("the lease is valid");
            let guard = WriteGuard::new(leadership.clone());
            let client = ClientBuilder::new(client_net, "default")
                .with_layer(&RetryAfterLayer)
                .with_layer(&guard.layer())
                .build();
            let client = guard.pause_writes(client);
            let heard: Arc<dyn Ear> = Arc::new(Ears {
                judge: judge.clone(),
                who: who.clone(),
                net: ears_net,
                server: ears_server,
            });
            let may_write = {
                let leadership = leadership.clone();
                Arc::new(move || leadership.is_leader())
            };
            let connect = sites.connect(&who.to_string(), seed ^ 1, may_write, heard.clone());
            let options = options(&flags);
            let wire = sites.wire(&who.to_string(), seed ^ 2, heard);
            let overrides = Overrides {
                clock: None,
                garage: Some(Arc::new(HttpAccess::connecting(client.clone(), DOMAIN, connect))),
                tyk: Some(Arc::new(move |context, drifted| {
                    let pools = Pools::new(None, Limits::default()).expect("no bundle, no error");
                    let pools = Arc::new(pools.through(wire.clone()));
                    let meter = TykMeter::new(&context.metrics);
                    let mut settings = SyncSettings {
                        meter,
                        ..SyncSettings::default()
                    };
                    if cuts_bursts {
                        settings.batch_writes = 1..=1;
                    }
                    controllers::build_leader_reach(context, DOMAIN, pools, drifted, settings)
                })),
            };
            let app = routewright::app::start(client, leadership.clone(), metrics, &options, overrides)
                .expect("options are valid");
            (app, leadership)
        });
        let one = &mut self.installations[installation].replicas[replica];
        self.judge.elects(&one.who, Some(leadership));
        one.app = Some(app);
        one.host = Some(host);
        one.net = Some(net);
    }

    /// The number of a replica; of the one that leads now, or else of the first, for [`LEADER`].
    fn number(&self, installation: usize, replica: usize) -> usize {
        let one = &self.installations[installation];
        let leader = || {
            self.judge
                .leaders(&one.flags.instance)
                .first()
                .copied()
                .unwrap_or(0)
        };
        match replica {
            LEADER => leader(),
            FOLLOWER => (leader() + 1) % one.replicas.len(),
            replica => replica,
        }
    }

    fn replica(&mut self, installation: usize, replica: usize) -> Option<&mut Replica> {
        let replica = self.number(installation, replica);
        self.installations
            .get_mut(installation)?
            .replicas
            .get_mut(replica)
    }

    /// The network of a replica, while it runs.
    pub fn net(&self, installation: usize, replica: usize) -> Option<(&Net, tokio::time::Instant)> {
        let replica = self.number(installation, replica);
        let one = self.installations.get(installation)?.replicas.get(replica)?;
        let host = one.host.as_ref()?;
        let now = host.within(tokio::time::Instant::now);
        Some((one.net.as_ref()?, now))
    }

    /// A replica stands still for a while.
    pub fn freeze(&mut self, installation: usize, replica: usize, time: Duration) {
        let until = self.now + time;
        let Some(one) = self.replica(installation, replica) else {
            return;
        };
        if let Some(host) = &mut one.host {
            host.freeze();
            one.thaw_at = Some(until);
        }
    }

    /// A replica ends at once, without a farewell, and starts again later.
    pub fn power_off(&mut self, installation: usize, replica: usize, time: Duration, skew: i64) {
        let (until, judge) = (self.now + time, self.judge.clone());
        let Some(one) = self.replica(installation, replica) else {
            return;
        };
        if one.host.is_some() {
            judge.elects(&one.who, None);
            one.bury();
            one.skew = skew;
            one.restart_at = Some(until);
        }
    }

    /// A replica ends as after SIGTERM, and starts again.
    pub fn stop(&mut self, installation: usize, replica: usize) {
        let Some(one) = self.replica(installation, replica) else {
            return;
        };
        if let (Some(app), Some(host)) = (one.app.take(), &one.host) {
            host.within(|| {
                tokio::spawn(app.shutdown());
            });
            // The kubelet waits 30 seconds.
            let net = one.net.clone();
            host.within(|| {
                tokio::spawn(async move {
                    tokio::time::sleep(Duration::from_secs(30)).await;
                    if let Some(net) = net {
                        net.kill(crate::net::Kill {
                            writes: 0,
                            lose_answer: false,
                            any: true,
                        });
                    }
                })
            });
        }
    }

    /// Gives an installation other flags: rights change at once, replicas find the flags when they start. Gives the number
    /// of those to restart; one more comes at once if there is a `surge`.
    pub fn upgrade(&mut self, installation: usize, flags: Flags, surge: bool) -> usize {
        let now = self.now;
        let one = &mut self.installations[installation];
        one.had_buckets |= one.flags.buckets;
        one.has_switched |= one.flags.extensions != flags.extensions;
        one.flags = flags;
        let replicas = one.replicas.iter().filter(|replica| !replica.retired).count();
        if surge {
            if one.replicas.len() == replicas {
                one.replicas.push(Replica::new(&one.flags, replicas));
            }
            let more = &mut one.replicas[replicas];
            more.retired = true;
            if more.host.is_none() {
                more.restart_at = Some(now);
            }
        }
        self.grant_rights();
        replicas
    }

    /// Stops the replica that came for an upgrade.
    pub fn retire(&mut self, installation: usize) {
        let replicas = &self.installations[installation].replicas;
        if let Some(replica) = replicas.iter().position(|one| one.retired) {
            self.installations[installation].replicas[replica].restart_at = None;
            self.stop(installation, replica);
        }
    }

    /// The Role in a namespace is gone.
    pub fn lose_role(&mut self, namespace: &str) {
        self.roleless.insert(namespace.to_owned());
        self.grant_rights();
    }

    /// The Role in a namespace is made anew.
    pub fn give_role(&mut self, namespace: &str) {
        self.roleless.remove(namespace);
        self.grant_rights();
    }

    fn grant_rights(&mut self) {
        for one in &self.installations {
            let mut flags = one.flags.clone();
            if let Some(namespaces) = &mut flags.namespaces {
                namespaces.retain(|namespace| !self.roleless.contains(namespace));
            }
            let rights = Rights::of(&flags, OPERATOR_NAMESPACE);
            self.judge.grant(&flags.instance, rights);
        }
    }

    /// Records that the creations in progress may never end, through no fault of the operator.
    pub fn abandon_creations(&mut self) {
        for site in self.sites.garages().values() {
            self.abandoned.extend(
                site.garage
                    .all_buckets()
                    .into_iter()
                    .flat_map(|bucket| bucket.global_aliases),
            );
        }
        // The call that creates one may be on its way.
        for bucket in self.server.list("GarageBucket", "") {
            self.abandoned.extend(
                bucket["metadata"]["annotations"][RESERVATION]
                    .as_str()
                    .filter(|_| bucket["status"]["bucketId"].is_null())
                    .map(str::to_owned),
            );
        }
    }

    /// Ends every disturbance and thaws every replica.
    pub fn calm(&mut self) {
        self.sites.calm();
        for one in self.installations.iter_mut().flat_map(|i| &mut i.replicas) {
            if let Some(net) = &one.net {
                net.calm();
            }
            if let (Some(host), Some(_)) = (&mut one.host, one.thaw_at.take()) {
                host.thaw();
            }
        }
    }

    /// Requests that operators have sent so far, but for the Lease.
    pub fn requests(&self) -> u64 {
        let replicas = self.installations.iter().flat_map(|i| &i.replicas);
        replicas
            .filter_map(|one| Some(one.net.as_ref()?.requests()))
            .sum()
    }

    /// Sends a request to the API server as a user; returns status and answer.
    pub fn ask(
        &mut self,
        user: &str,
        method: Method,
        path: &str,
        content: &str,
        body: Option<&Value>,
    ) -> (u16, Value) {
        let mut service = self.server.service_as(user);
        let body = body.map(ToString::to_string).unwrap_or_default();
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(http::header::CONTENT_TYPE, content)
            .body(Body::from(body.into_bytes()))
            .expect("a request of the simulator can be built");
        self.platform.run(async move {
            let answer = service
                .call(request)
                .await
                .expect("nothing disturbs the platform");
            let status = answer.status().as_u16();
            let bytes = answer
                .into_body()
                .collect()
                .await
                .map(|body| body.to_bytes())
                .unwrap_or_default();
            (status, serde_json::from_slice(&bytes).unwrap_or_default())
        })
    }

    /// Does something as a person outside of the cluster. No time passes.
    pub fn run_outside<T>(&mut self, work: impl Future<Output = T>) -> T {
        self.platform.run(work)
    }

    /// Sends a merge patch as a user, who is the field manager too.
    pub fn merge(&mut self, user: &str, path: &str, patch: &Value) {
        let path = format!("{path}?fieldManager={user}");
        self.ask(
            user,
            Method::PATCH,
            &path,
            "application/merge-patch+json",
            Some(patch),
        );
    }

    /// Writes an object whole, as a user, over the one that is there now, whichever version that has.
    pub fn put(&mut self, user: &str, mut object: Value) {
        let (kind, namespace, name) = universe::id_of(&object);
        let (Some(live), Some(kind)) = (
            self.server.get(&kind, &namespace, &name),
            universe::kind_of(&kind),
        ) else {
            return;
        };
        object["metadata"]["resourceVersion"] = live["metadata"]["resourceVersion"].clone();
        let path = universe::path(kind, &namespace, &name);
        let path = format!("{path}?fieldManager={user}");
        self.ask(user, Method::PUT, &path, "application/json", Some(&object));
    }

    /// Creates a copy of an object with a new uid, as a backup tool does.
    pub fn copy(&mut self, mut object: Value, namespace: &str, name: &str, status: bool) {
        let Some(kind) = object["kind"].as_str().and_then(universe::kind_of) else {
            return;
        };
        if let Some(metadata) = object["metadata"].as_object_mut() {
            for field in [
                "uid",
                "resourceVersion",
                "creationTimestamp",
                "generation",
                "managedFields",
                "deletionTimestamp",
                "deletionGracePeriodSeconds",
            ] {
                metadata.remove(field);
            }
            metadata.insert("namespace".into(), serde_json::json!(namespace));
            metadata.insert("name".into(), serde_json::json!(name));
        }
        let brought = object["status"].clone();
        let place = universe::path(kind, namespace, "");
        let (code, made) = self.ask(
            "backup",
            Method::POST,
            &format!("{place}?fieldManager=backup"),
            "application/json",
            Some(&object),
        );
        if code == 201 && status && !brought.is_null() {
            let mut whole = made;
            whole["status"] = brought;
            let place = format!(
                "{}/status?fieldManager=backup",
                universe::path(kind, namespace, name)
            );
            self.ask("backup", Method::PUT, &place, "application/json", Some(&whole));
        }
    }

    /// Checks that resources of other owners in Garage and Tyk are as they were, and that no credential reached another Tyk.
    pub fn check_outside(&self) {
        for (url, site) in self.sites.tyks() {
            let files = site.handle.files();
            for document in universe::foreign_documents() {
                let id = document["x-tyk-api-gateway"]["info"]["id"]
                    .as_str()
                    .unwrap_or_default();
                if url == universe::TYKS[0] && site.lost_at_least_once() {
                    continue;
                }
                if url == universe::TYKS[0]
                    && files
                        .get(id)
                        .is_none_or(|found| found["info"] != document["info"])
                {
                    let detail = format!("the API {id} of another owner in {url}");
                    self.judge
                        .violated("a resource of another owner in Garage or Tyk is changed", detail);
                }
            }
            let credentials = site.credentials();
            let stolen = credentials.iter().any(|sent| sent == universe::TYK_SECRET);
            if url == universe::TYKS[2] && stolen {
                let detail = format!("the platform's credential for Tyk went to {url}");
                self.judge.violated("a secret leaves", detail);
            }
        }
        if let Some(site) = self.sites.garage(0) {
            let kept = site.garage.all_buckets().into_iter().any(|bucket| {
                bucket.global_aliases == [universe::FOREIGN_ALIAS] && bucket.website_config.is_none()
            });
            if !kept {
                self.judge.violated(
                    "a resource of another owner in Garage or Tyk is changed",
                    format!("the bucket {} in Garage", universe::FOREIGN_ALIAS),
                );
            }
        }
    }

    /// Cluster, Garages and Tyks as the oracle reads them.
    pub fn snapshot(&self) -> oracle::Snapshot {
        let served = universe::KINDS
            .iter()
            .filter(|kind| self.server.serves(kind.kind));
        let group = |kind: &universe::Kind| {
            let group = kind.api_version.split_once('/').map_or("", |(group, _)| group);
            (group.to_owned(), kind.kind.to_owned())
        };
        let bucket = |info: BucketInfo| oracle::GarageBucket {
            rules: [
                serde_json::json!(info.lifecycle_rules),
                serde_json::json!(info.cors_rules),
            ]
            .map(|rules| rules.as_array().cloned().unwrap_or_default()),
            routing: serde_json::json!(info.website_config)["routingRules"]
                .as_array()
                .cloned()
                .unwrap_or_default(),
            id: info.id.to_string(),
            aliases: info.global_aliases,
            website: info.website_config.map(|documents| oracle::Website {
                index: documents.index_document,
                error: documents.error_document,
            }),
            quotas: oracle::Quotas {
                max_size: info.quotas.max_size,
                max_objects: info.quotas.max_objects,
            },
            objects: info.objects,
        };
        let flags = |one: &Installation| oracle::Flags {
            instance: one.flags.instance.clone(),
            enable_ingress: one.flags.ingress,
            enable_gateway_api: one.flags.gateway_api,
            enable_garage_buckets: one.flags.buckets,
            tyk: one.flags.tyk.clone().map(|controller_name| oracle::TykFlags {
                controller_name,
                cluster_id: Some(CLUSTER.to_owned()),
                definitions: true,
                extensions: one.flags.extensions,
                has_switched: one.has_switched,
            }),
            namespaces: one.flags.namespaces.clone(),
            cluster_domain: DOMAIN.to_owned(),
            require_hostname_labels: one.flags.hostname_labels,
        };
        let login = |(url, site): (String, Arc<crate::outside::TykSite>)| {
            let is_open_source = site.handle.mode() != routewright_tyk_double::Mode::Dashboard;
            (url, (is_open_source, site.handle.secret().to_owned()))
        };
        let garages = self.sites.garages().into_iter();
        let tyks = self.sites.tyks().into_iter();
        oracle::Snapshot {
            objects: self.objects(),
            served: served.map(group).collect(),
            garage: garages
                .map(|(url, site)| (url, site.garage.all_buckets().into_iter().map(bucket).collect()))
                .collect(),
            tyk: tyks
                .map(|(url, site)| (url, site.handle.files().into_values().collect()))
                .collect(),
            tyk_logins: self.sites.tyks().into_iter().map(login).collect(),
            installations: self.installations.iter().map(flags).collect(),
            has_client_rules: false,
            has_lost_records: self.has_lost_records,
            gone: Vec::new(),
            unrecorded: self.unrecorded.clone(),
            abandoned: self.abandoned.clone(),
        }
    }

    /// Every object of the cluster.
    pub fn objects(&self) -> Vec<Value> {
        let kinds: BTreeSet<&str> = universe::KINDS.iter().map(|kind| kind.kind).collect();
        kinds.iter().flat_map(|kind| self.server.list(kind, "")).collect()
    }
}

/// Tells the judge what one process does outside of the cluster.
struct Ears {
    judge: Judge,
    who: Who,
    net: Net,
    server: ApiServer,
}

impl Ear for Ears {
    fn heard(&self, call: Outside) {
        self.judge.heard(&self.who, &call);
        if let ("DeleteObjects" | "CleanupIncompleteUploads", Some((id, origin))) =
            (call.call.as_str(), call.about.split_once(' '))
            && let Some(rule) = crate::previews::judge_destruction(&self.server, &call.call, origin)
        {
            self.judge.violated(rule, format!("{}: {id}", self.who));
        }
        if let ("RemoveBucketAlias", Some((id, alias))) = (call.call.as_str(), call.about.split_once(' ')) {
            let buckets = self.server.list("GarageBucket", "");
            let children = ["Ingress", "HTTPRoute"]
                .map(|kind| self.server.list(kind, ""))
                .concat();
            if let Some(child) = crate::oracle::aliases::find_dependent(&buckets, &children, id, alias) {
                self.judge.violated(
                    "an alias is freed while a host leads to it",
                    format!("{}: {alias} of {child}", self.who),
                );
            }
        }
    }

    fn disturbed(&self, call: &str, fault: &'static str) {
        self.judge.disturbed_outside(call, fault);
    }

    fn arrived_late(&self, call: &str) {
        self.judge.tell(format!("* {call} of {} arrives late", self.who));
        self.judge.disturbed_outside(call, "late arrival");
    }

    fn learned(&self, secret: &str) {
        self.judge.keep_in_secrets(secret);
    }

    fn dies(&self) -> bool {
        self.net.changed_outside()
    }
}

impl Replica {
    fn new(flags: &Flags, replica: usize) -> Self {
        Self {
            who: Who {
                installation: flags.instance.clone(),
                replica,
                controller: flags.tyk.clone().unwrap_or_default(),
            },
            host: None,
            app: None,
            net: None,
            boots: 0,
            restart_at: Some(Duration::ZERO),
            retired: false,
            thaw_at: None,
            skew: 0,
        }
    }

    fn bury(&mut self) {
        // First what hears, then what it runs on.
        let app = self.app.take();
        match &self.host {
            Some(host) => host.within(|| drop(app)),
            None => drop(app),
        }
        self.host = None;
        self.net = None;
        self.thaw_at = None;
    }
}

fn options(flags: &Flags) -> Options {
    Options {
        enable_ingress: flags.ingress,
        enable_gateway_api: flags.gateway_api,
        enable_garage_buckets: flags.buckets,
        enable_garage_keys: flags.keys,
        scope: match &flags.namespaces {
            None => Scope::All,
            Some(namespaces) => Scope::Namespaces(namespaces.clone()),
        },
        cluster_domain: DOMAIN.into(),
        concurrency: 16,
        instance: flags.instance.clone(),
        pod: Some("pod".into()),
        extra_ca: None,
        guards: Guards {
            requires_hostname_labels: flags.hostname_labels,
            ..Guards::default()
        },
        tyk: controllers::Options {
            sessions: false,
            enabled: flags.tyk.is_some(),
            definitions: flags.tyk.is_some(),
            settings: match &flags.tyk {
                Some(name) => tyk::Settings {
                    controller_name: name.clone(),
                    has_policies: flags.policies,
                    extensions: match flags.extensions {
                        true if flags.grpc_routes => {
                            Extensions::all().iter().chain([Extension::GrpcRoutes]).collect()
                        }
                        true => Extensions::all(),
                        false => Extensions::default(),
                    },
                    ..tyk::Settings::default()
                },
                None => tyk::Settings::default(),
            },
            cluster: Some(CLUSTER.into()),
            record: Some(Key::new(OPERATOR_NAMESPACE, record_name(&flags.instance))),
            ..controllers::Options::default()
        },
    }
}
