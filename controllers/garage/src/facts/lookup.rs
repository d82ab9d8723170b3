//! The lookups that plans make, and their results. "Not in the cache" has several meanings, and only certain absence
//! may release an object. No cache lives here.

use std::{collections::BTreeMap, sync::Arc};

use reconcile_kit::{ErrorClass, ReconcileError};
use routewright_crds::{GarageBucket, GarageCluster};

use super::{
    CachedCluster, Grant,
    cluster::{Unavailable, check_available, phase},
    guards::{Guards, UNLIMITED},
    hostname_labels::NamespaceLimit,
    service::FoundService,
};

/// Looks up the objects around a bucket. The operator answers from caches; tests and `translate` use plain values.
pub trait Facts: Send + Sync + 'static {
    /// The cluster, or whether its kind is not served.
    fn cluster(&self, namespace: &str, name: &str) -> Result<FoundCluster, NotReady>;
    /// Whether the CRD of GarageCluster is certainly gone, and every GarageCluster with it. A kind that is not served may
    /// only lack the version that this operator reads.
    fn clusters_are_gone(&self) -> bool {
        false
    }
    /// Whether the object's cluster records that the object's namespace has retained the bucket with this id.
    fn has_retained(&self, _: &GarageBucket, _id: &str) -> bool {
        false
    }
    /// All grants of a namespace that can be seen.
    fn grants(&self, namespace: &str) -> Result<Vec<Arc<Grant>>, NotReady>;
    /// Why some grants of a namespace cannot be seen, if so.
    fn unseen_grants(&self, _: &str) -> Option<Unseen> {
        None
    }
    /// Labels of a namespace; `None` if it is not there or may not be read.
    fn namespace_labels(&self, namespace: &str) -> Result<Option<BTreeMap<String, String>>, NotReady>;
    /// Looks up a Service. No decision needs the right to read one.
    fn service(&self, _namespace: &str, _name: &str) -> FoundService {
        FoundService::Unseen
    }
    /// The DNS domain of Services.
    fn cluster_domain(&self) -> &str {
        "cluster.local"
    }
    /// The limits that the installation sets for tenants.
    fn guards(&self) -> &Guards {
        &UNLIMITED
    }
    /// The hostnames that the labels of a namespace allow.
    fn namespace_limit(&self, _: &str) -> Result<NamespaceLimit, NotReady> {
        Ok(NamespaceLimit::Unlimited)
    }
}

/// The cache of this kind has not synced yet, so nothing may be concluded from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotReady(pub &'static str);

impl From<NotReady> for ReconcileError {
    fn from(cache: NotReady) -> Self {
        Self::new(
            ErrorClass::NotReady,
            format!("the cache of {} is not complete yet", cache.0),
        )
    }
}

/// The result of looking up a cluster.
#[derive(Clone, Debug)]
pub enum FoundCluster {
    /// The kind GarageCluster is not served.
    NotServed,
    /// There is certainly no such cluster.
    Missing,
    /// It may exist, and cannot be seen.
    Unseen(Unseen),
    /// The cluster exists.
    Found(Arc<CachedCluster>),
}

impl FoundCluster {
    /// Returns the cluster if it is available; otherwise the text that follows its name in a message.
    pub(crate) fn require_available(&self) -> Result<&GarageCluster, String> {
        Err(match self {
            Self::NotServed => "the API server does not serve GarageCluster v1beta2: install its CRD".into(),
            Self::Missing => "not found: create it or correct spec.clusterRef".into(),
            Self::Unseen(unseen) => unseen.to_string(),
            Self::Found(cluster) => match check_available(cluster) {
                Ok(()) => return Ok(cluster),
                Err(Unavailable::Deleting) => "is being deleted".into(),
                Err(Unavailable::NotRunning) => {
                    let phase = phase(cluster).unwrap_or("not set");
                    format!("status.phase is {phase}: waiting for Running")
                }
            },
        })
    }
}

/// Why an object cannot be seen although it may exist. The message follows the name of the object.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unseen {
    /// Its namespace is not among those that are watched.
    #[error(
        "namespace {namespace} is not watched: add it to --watch-namespaces (chart value watchNamespaces)"
    )]
    NotWatched {
        /// The namespace.
        namespace: String,
    },
    /// It exists and does not fit its type.
    #[error("exists and cannot be read, because a field does not fit: {error}; correct it")]
    Undecodable {
        /// Where and how it does not fit.
        error: String,
    },
    /// The API server refuses to list its kind.
    #[error("cannot be read, because a right is missing: {message}")]
    Forbidden {
        /// The API server's message.
        message: String,
    },
}

impl Unseen {
    /// Whether the operator sees nothing of the whole namespace, grants included: then it cannot know whether a grant is missing.
    pub fn hides_grants(&self, unseen_grants: Option<&Self>) -> bool {
        match self {
            Self::NotWatched { .. } => true,
            Self::Forbidden { .. } => matches!(unseen_grants, Some(Self::Forbidden { .. })),
            Self::Undecodable { .. } => false,
        }
    }
}
