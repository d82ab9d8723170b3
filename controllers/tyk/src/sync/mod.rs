//! Keeps Tyk in step with the routes. Each Tyk has one desired state, and each of its members converges to that state by itself.
//! A member is a Pod of an open-source gateway, or whatever answers at a URL, such as a Dashboard.
//!
//! Take a route that moves from `/old` to `/new`, on a gateway with two Pods:
//!
//! ```text
//!  reconcile ── Job ──▶ fleets ──▶ desired     /new: Present, /old: Absent
//!      ▲                              │
//!      │               ┌──────────────┴──────────────┐
//!      │               ▼                             ▼
//!      │       converge (Pod 1)              converge (Pod 2)
//!      │         diff with observed            …
//!      │         apply: read, write /new,
//!      │           delete /old, reload, read
//!      │               │                             │
//!      └── Done ── status::judge ◀───────────────────┘
//! ```
//!
//! 1. The reconcile records the new id on the route, and submits a [`Job`]. That changes the route's entry in `desired` at once.
//! 2. The route is now due on each `member`. Its loop in `converge` gathers the due routes into a batch.
//! 3. `diff` compares each entry with what is `observed` there, and `apply` sends the difference.
//! 4. `status` joins the answers of the ready members into one [`Done`], from which the reconcile writes the route's status.
//!
//! If Pod 2 hangs, Pod 1 still gets every later change. When Pod 2 answers again, or a third Pod joins, the same loop compares
//! it with the same entries: no route has to send anything again, and `/old` stays absent until every member has confirmed
//! that. The `supervisor` matches the members with the `roster` of Pods, and tells a route when its answer has changed.
//!
//! This file holds the job, its result and the seams. Sync knows ids, documents and owners, but no rules or parents, and
//! never writes to Kubernetes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use async_trait::async_trait;

use crate::{
    client::{Bundle, TykClient, TykError, TykErrorClass, http::Dial},
    objects::Key,
    translate::Owner,
    verdict::{CertificateUse, Connection, partner::Partner},
};

mod apply;
mod compare;
mod converge;
mod desired;
mod diff;
mod document;
mod dropped;
mod fleet;
mod fleets;
mod handover;
mod lost;
mod marker;
mod member;
mod observed;
mod prober;
mod pulse;
mod renewal;
mod report;
mod roster;
mod settings;
mod shared;
mod status;
mod supervisor;
mod trace;

pub use compare::contains_sent;
pub use document::PackedApi;
pub(crate) use dropped::refuses_document;
pub use fleets::Fleets;
pub use lost::LostRequest;
pub use marker::{GATE_HOST, MARKER_HOST, MARKER_PATH};
pub(crate) use pulse::Pulse;
pub(crate) use renewal::{Renewal, renew_copies};
pub use report::{FleetReport, REPLICAS_IN_SYNC, ReplicaState};
pub use roster::{Discovery, Replica, Roster, Standing, find_service, list_replicas};
pub use settings::SyncSettings;

/// What one route wants of one Tyk. The APIs that it does not name stay as they were wanted before.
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
    /// To be in the certificate store before the APIs that name them, by Tyk's id.
    pub certificates: BTreeMap<String, CertificateUse>,
    /// The route's annotation lists all of `apis`, and its status reports them as served for the current generation. A
    /// single gateway then assumes that unknown documents are written and checks them later, so a restart causes no writes.
    pub trusted: bool,
    /// The job waits for those of these routes, up to [`SyncSettings::succession`], and shares their batch. Its removals wait
    /// while a write of a route that takes over fails.
    pub partners: Vec<Partner>,
}

impl Job {
    /// Creates a job that asks for nothing.
    pub fn new(owner: Owner) -> Self {
        Self {
            owner,
            apis: Vec::new(),
            remove: Vec::new(),
            wanted_elsewhere: Vec::new(),
            certificates: BTreeMap::new(),
            trusted: false,
            partners: Vec::new(),
        }
    }

    /// Returns the result of the job if it never reached a member.
    pub(crate) fn fail(&self, error: &TykError) -> Done {
        let failed = |id: &str| (id.to_owned(), Trouble::Failed(error.clone()));
        Done {
            troubled: self.apis.iter().map(|api| failed(&api.id)).collect(),
            remaining: self.remove.iter().map(|id| failed(id)).collect(),
            certificates: self
                .certificates
                .keys()
                .map(|id| (id.clone(), error.clone()))
                .collect(),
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
    /// The Tyks to which this reconcile writes. Elsewhere, all APIs of the route stay as they are.
    pub busy: Vec<Arc<Connection>>,
    /// A missing or invalid context keeps the documents of the kept APIs from being built.
    pub is_held: bool,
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
    /// Whether Tyk has answered, and does not take the document.
    pub(crate) fn is_refusal(&self) -> bool {
        matches!(self, Self::Failed(error) if error.class == TykErrorClass::Refused)
    }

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

impl std::fmt::Display for Trouble {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Foreign { owner } => {
                write!(f, "its id is taken by an API of {owner}; delete that one in Tyk")
            }
            Self::Renamed { path } => write!(f, "Tyk serves it under {path}"),
            Self::NotLoaded => {
                f.write_str("Tyk took it and does not serve it; the log of the gateway says why")
            }
            Self::Failed(error) => error.fmt(f),
        }
    }
}

/// The APIs of one installation in one Tyk.
#[derive(Debug, Default)]
pub struct Listing {
    /// The owner of each API that any member has, by id.
    pub apis: BTreeMap<String, Owner>,
    /// One error for each member that could not be listed.
    pub errors: Vec<TykError>,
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
    /// The APIs whose drift was repaired since the last answer. Each repair is reported once.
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

    /// Whether a later try may succeed although the documents stay as they are.
    fn may_pass(&self) -> bool {
        self.list_errors()
            .any(|error| error.class != TykErrorClass::Refused)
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

/// How the members get their clients. A seam: the operator reads Kubernetes, a test gives what it likes.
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

/// Callback for a route that must be reconciled: its answer has changed, or sync lacks its job.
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

    /// Whether this process manages policies, so that a sweep must list them.
    fn has_policies(&self) -> bool {
        false
    }

    /// Lists the routes that want APIs in this Tyk; `None` while the cache is not synced.
    fn list_served(&self, connection: &Connection) -> Option<BTreeSet<Key>> {
        let _ = connection;
        None
    }
}

/// Learns that a link is up (`true`) or down. Runs with no lock held and must return quickly.
pub type LinkListener = Box<dyn Fn(&Connection, bool) + Send + Sync>;
