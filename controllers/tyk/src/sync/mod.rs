//! Keeps Tyk in step: one actor per gateway process or Dashboard owns batching, order and reloads. A reconcile submits the desired state and
//! awaits the result.
//!
//! A job travels `fleet` → `pool` → `queue` → `actor` → `batch` → `session`. In the background, `checker` looks for `drift` and runs the
//! `sweep`. All of them record their results in `state`.
//!
//! This file holds the job, its result and the seams. Sync knows ids, documents and owners, but no rules or parents, and
//! never writes to Kubernetes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;

use crate::{
    client::{Bundle, TykClient, TykError, TykErrorClass, http::Dial},
    objects::Key,
    translate::Owner,
    verdict::{CertificateUse, Connection},
};

mod actor;
mod batch;
mod checker;
mod clients;
mod compare;
mod document;
mod drift;
mod dropped;
mod fleet;
mod holds;
mod pool;
mod prober;
mod queue;
mod reload;
mod report;
mod session;
mod settings;
mod shared;
mod state;
mod sweep;

pub use compare::contains_sent;
pub use document::PackedApi;
pub use fleet::{
    Discovery, Fleets, MARKER_HOST, MARKER_PATH, Replica, Roster, Standing, find_service, list_replicas,
};
pub use pool::ActorPool;
pub use report::{FleetReport, REPLICAS_IN_SYNC, ReplicaState};
pub use settings::SyncSettings;

/// The desired state of one route in one Tyk.
#[derive(Clone, Debug, PartialEq)]
pub struct Job {
    /// The route, its uid and the cluster: stamped on every document, asked of every document that is touched.
    pub owner: Owner,
    /// The APIs to serve, not stamped yet.
    pub apis: Vec<Arc<PackedApi>>,
    /// The ids to remove. Ids that are in `apis` too are not removed.
    pub remove: Vec<String>,
    /// Tyk ([`Connection::digest`]) and id of those of `remove` that the route wants in another Tyk. They stay where both names
    /// lead to one Tyk.
    pub wanted_elsewhere: Vec<(String, String)>,
    /// To be in the certificate store before the APIs that name them.
    pub certificates: Vec<CertificateUse>,
    /// The route's annotation lists all of `apis`, and its status reports them as served for the current generation. The
    /// actor then assumes that unknown documents are written and checks them later, so a restart causes no writes.
    pub trusted: bool,
}

impl Job {
    /// Creates a job that asks for nothing.
    pub fn new(owner: Owner) -> Self {
        Self {
            owner,
            apis: Vec::new(),
            remove: Vec::new(),
            wanted_elsewhere: Vec::new(),
            certificates: Vec::new(),
            trusted: false,
        }
    }

    /// Returns the ids to write and to remove.
    fn ids(&self) -> impl Iterator<Item = &str> {
        let written = self.apis.iter().map(|api| &api.id);
        written.chain(&self.remove).map(String::as_str)
    }

    /// Returns the result of the job if it never reached an actor.
    fn fail(&self, error: &TykError) -> Done {
        let failed = |id: &String| (id.clone(), Trouble::Failed(error.clone()));
        Done {
            troubled: self.apis.iter().map(|api| failed(&api.id)).collect(),
            remaining: self.remove.iter().map(failed).collect(),
            ..Done::default()
        }
    }
}

/// What one reconcile of a route leaves alone.
#[derive(Clone, Debug)]
pub struct Untouched {
    /// The route.
    pub owner: Owner,
    /// Tyk ([`Connection::digest`]) and id of each recorded API that no job writes or removes.
    pub kept: Vec<(String, String)>,
    /// The Tyks that get a job from this reconcile.
    pub busy: Vec<String>,
}

/// Why one document is not as it should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// A document with another owner, or without an owner, has the id. That document was not touched.
    Foreign {
        /// The owner that it names, for people.
        owner: String,
    },
    /// Tyk took it under another listen path, because another API has this one.
    Renamed {
        /// The path that it serves now.
        path: String,
    },
    /// Tyk accepted it and does not serve it.
    NotLoaded,
    /// The call failed.
    Failed(TykError),
}

impl Trouble {
    /// Its name in traces.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Foreign { .. } => "foreign",
            Self::Renamed { .. } => "renamed",
            Self::NotLoaded => "not_loaded",
            Self::Failed(error) => error.class.label(),
        }
    }
}

/// The result of a [`Job`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Done {
    /// The APIs that Tyk does not serve as wanted, by id. Tyk serves all other APIs of the job.
    pub troubled: BTreeMap<String, Trouble>,
    /// The ids to remove that may still exist. All other ids to remove are gone.
    pub remaining: BTreeMap<String, Trouble>,
    /// Certificates that are not in the store, by Tyk's id. The APIs that name them were written all the same, and keep
    /// their earlier certificates.
    pub certificates: BTreeMap<String, TykError>,
    /// The APIs whose drift this job repaired. Each repair is reported once.
    pub repaired: BTreeSet<String>,
}

impl Done {
    /// Returns the label of the first problem.
    pub fn trouble(&self) -> Option<&'static str> {
        let apis = self.troubled.values().chain(self.remaining.values());
        let certificates = self.certificates.values().map(|error| error.class.label());
        apis.map(Trouble::label).chain(certificates).next()
    }

    /// Lists the calls that have failed.
    pub(crate) fn list_errors(&self) -> impl Iterator<Item = &TykError> {
        let troubles = self.troubled.values().chain(self.remaining.values());
        let errors = troubles.filter_map(|trouble| match trouble {
            Trouble::Failed(error) => Some(error),
            _ => None,
        });
        errors.chain(self.certificates.values())
    }

    /// Combines the results of two members. The first keeps its word about an id.
    fn merge(mut self, mut other: Self) -> Self {
        other.troubled.append(&mut self.troubled);
        other.remaining.append(&mut self.remaining);
        other.certificates.append(&mut self.certificates);
        other.repaired.append(&mut self.repaired);
        other
    }

    /// Whether the whole job succeeded.
    pub fn is_clean(&self) -> bool {
        self.troubled.is_empty() && self.remaining.is_empty() && self.certificates.is_empty()
    }
}

/// How the actors reach the index. A seam: the operator reads Kubernetes, a test gives what it likes.
#[async_trait]
pub trait Connector: Send + Sync + 'static {
    /// A client for a connection. Asked again when the connection's fingerprint changes, and after `Denied`.
    async fn connect(&self, connection: &Connection) -> Result<Arc<dyn TykClient>, TykError>;

    /// A client for one replica behind a connection.
    async fn connect_to(&self, connection: &Connection, dial: &Dial) -> Result<Arc<dyn TykClient>, TykError> {
        let _ = dial;
        self.connect(connection).await
    }

    /// The content of a TLS Secret, if it still is the one that was decided about.
    async fn bundle(&self, used: &CertificateUse) -> Result<Bundle, TykError>;
}

/// Resolves an OperatorContext to its current connection. A route needs this for APIs recorded in a Tyk that its Gateways no
/// longer lead to: the class, the Gateway or the context may be gone. A seam, like [`Connector`]; the operator reads context
/// and Secret.
#[async_trait]
pub trait Contexts: Send + Sync + 'static {
    /// Returns the context's connection, as the model would read it for a class, if its Secret is one of `secrets`. Fails
    /// with [`TykErrorClass::NoConnection`] if the context gives no connection (the message says what is missing), and with
    /// another class if the read fails.
    ///
    /// [`TykErrorClass::NoConnection`]: crate::client::TykErrorClass::NoConnection
    async fn connection(&self, context: &Key, secrets: Secrets) -> Result<Arc<Connection>, TykError>;
}

/// Which Secret a context may name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Secrets {
    /// Any: a GatewayClass names the context, so its author is responsible.
    Anywhere,
    /// One of the context's own namespace: anybody may have written the context.
    OwnNamespace,
}

/// Callback for a route whose document has drifted (lost, edited, renamed). The route must submit its job again.
pub type Drifted = Arc<dyn Fn(&Key) + Send + Sync>;

/// Which routes there are. A seam: the operator asks its caches, a test says what it likes.
pub trait Routes: Send + Sync + 'static {
    /// The cluster and the controllerName whose documents are ours; `None` while it is not known.
    fn installation(&self) -> Option<(String, String)>;

    /// Whether a route of this kind and name exists, for any controller; `None` while the cache is not synced.
    fn exists(&self, route: &Key) -> Option<bool>;

    /// Whether a GatewayClass of this installation leads to this Tyk now. Another Tyk is not swept, and no route learns of
    /// its documents: its context may have come out of an annotation.
    fn leads_to(&self, connection: &Connection) -> bool;

    /// Lists the routes that want APIs in this Tyk; `None` while the cache is not synced.
    fn list_served(&self, connection: &Connection) -> Option<BTreeSet<Key>> {
        let _ = connection;
        None
    }
}

/// Learns that a link is up (`true`) or down. Runs with no lock held and must return quickly.
pub type LinkListener = Box<dyn Fn(&Connection, bool) + Send + Sync>;

/// Probes connections with the clients and the back-off of the actors. Keeps no result: the caller decides when to ask.
#[async_trait]
pub trait Prober: Send + Sync + 'static {
    /// Reads the credential and returns a client. Sends nothing to Tyk.
    async fn build_client(&self, connection: &Connection) -> Result<Arc<dyn TykClient>, TykError>;

    /// Asks for a document that does not exist. Only a Tyk that accepts the credential answers "not found" in its own words.
    async fn send_probe(&self, client: &dyn TykClient) -> Result<(), TykError>;

    /// Returns the wait before the next probe, after `failures` earlier failures.
    fn retry_wait(&self, failures: u32) -> Duration;

    /// Sets the one listener that learns when an actor finds a link up or down.
    fn listen(&self, listener: LinkListener);
}

/// The interface between a reconcile and the actors. A seam, so that the controller can be tested alone.
#[async_trait]
pub trait Syncing: Send + Sync + 'static {
    /// Makes one connection agree with a job. Dropping the future cancels nothing that was sent already; handing in the
    /// same job again is safe and, when nothing changed, costs no request.
    async fn submit(&self, connection: &Arc<Connection>, job: Job) -> Done;

    /// Checks that a Tyk answers on the connection. Called before a route records its first ids there, so that the operator
    /// does not keep looking for APIs at a mistyped URL. Costs a request only while the answer is unknown. A route that gets
    /// `Err` is notified when the answer changes.
    async fn reach(&self, connection: &Arc<Connection>, route: &Key) -> Result<(), TykError> {
        let _ = (connection, route);
        Ok(())
    }

    /// Reads a certificate with its key, for a document that embeds them. See [`Connector::bundle`].
    async fn read_bundle(&self, used: &CertificateUse) -> Result<Bundle, TykError> {
        let message = format!("Secret {} cannot be read here", used.secret);
        Err(TykError::new(TykErrorClass::NoConnection, message))
    }

    /// Learns what a reconcile leaves alone, before its jobs. Replicas that have joined get a copy of the APIs that the route
    /// keeps, and stop waiting for a route that has no job. Costs no request otherwise.
    async fn keep(&self, untouched: Untouched) {
        let _ = untouched;
    }

    /// Forgets a deleted route: stops checking its documents and removes them from every Tyk in the background, retrying
    /// until they are gone. A document of another owner stays. If the route comes back, submitting a job that names one of
    /// these ids cancels the removal of that id at once.
    fn forget(&self, route: &Key);

    /// Returns the route's known ids, with the connection to their Tyk. These are more than the annotation lists if another
    /// client removed the annotation. Costs no request.
    fn known_ids(&self, route: &Key) -> Vec<(Arc<Connection>, BTreeSet<String>)> {
        let _ = route;
        Vec::new()
    }

    /// Whether documents in that Tyk say that the operator wrote them to the Tyk `tyk` ([`Connection::digest`]): then both
    /// names lead to one Tyk. Costs no request, and knows the documents that this process has read since it leads.
    fn is_same_tyk(&self, connection: &Connection, tyk: &str) -> bool {
        let _ = (connection, tyk);
        false
    }

    /// Forgets what earlier terms as leader have learned about every Tyk: another process may have written since.
    fn begin_term(&self) {}

    /// Searches a Tyk for documents of deleted routes, even if no route submits a job. The sweep lists once per term as
    /// leader, and again only after a failure. Does nothing before [`Syncing::set_routes`].
    fn sweep(&self, connection: &Arc<Connection>) {
        let _ = connection;
    }

    /// Returns the means to probe a connection without a job. Without a prober, no object gets the condition Connected.
    fn prober(&self) -> Option<Arc<dyn Prober>> {
        None
    }

    /// Sets the source that knows which routes exist. No sweep runs without it.
    fn set_routes(&self, routes: Arc<dyn Routes>) {
        let _ = routes;
    }

    /// Returns how far the replicas behind a connection are. Costs no request.
    fn report(&self, connection: &Connection) -> FleetReport {
        let _ = connection;
        FleetReport::Single
    }

    /// Sets the one listener that learns when a report changes. It must return quickly.
    fn listen_to_reports(&self, listener: Box<dyn Fn() + Send + Sync>) {
        let _ = listener;
    }
}
