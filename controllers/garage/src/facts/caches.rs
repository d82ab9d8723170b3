//! Answers [`Facts`] from the operator's caches. No decision lives here.

use std::{collections::BTreeMap, sync::Arc};

use k8s_openapi::{
    api::core::v1::Namespace, apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{ResourceExt, core::PartialObjectMeta};
use reconcile_kit::{
    ApiKind, Context,
    cache::{
        ApiState, Coverage, Found, Handle, Problem, Scope, Selector, Undecodable, presence::PresenceSnapshot,
    },
};
use routewright_crds::{GROUP, GarageBucket};

use super::{
    Bucket, CachedCluster, Grant,
    grant::has_selector,
    guards::Guards,
    hostname_labels::NamespaceLimit,
    lookup::{Facts, FoundCluster, NotReady, Unseen},
    metadata::namespace_of,
    reference::cluster_of,
    service::{CachedService, FoundService},
};

/// `GarageBucket.garage.rajsingh.info/v1beta1`
pub(crate) const BUCKETS: ApiKind = ApiKind::new(GROUP, "v1beta1", "GarageBucket", "garagebuckets");
/// `GarageCluster.garage.rajsingh.info/v1beta2`
pub(crate) const CLUSTERS: ApiKind = ApiKind::new(GROUP, "v1beta2", "GarageCluster", "garageclusters");
/// `GarageReferenceGrant.garage.rajsingh.info/v1beta1`
pub(crate) const GRANTS: ApiKind =
    ApiKind::new(GROUP, "v1beta1", "GarageReferenceGrant", "garagereferencegrants");
/// `GarageKey.garage.rajsingh.info/v1beta1`
pub(crate) const KEYS: ApiKind = ApiKind::new(GROUP, "v1beta1", "GarageKey", "garagekeys");
/// Selects every object, since no name is `-`. It tells our watch of Services from Tyk's in metrics and logs.
const EVERY_NAME: &str = "metadata.name!=-";
/// Name of the CRD of GarageCluster.
const CLUSTER_CRD: &str = "garageclusters.garage.rajsingh.info";
/// Name of the CRD of GarageBucket.
const BUCKET_CRD: &str = "garagebuckets.garage.rajsingh.info";

/// The caches that all controllers of this crate share. Nothing is started here.
#[derive(Clone)]
pub struct Caches {
    /// The reconciled kind.
    pub buckets: Handle<Bucket>,
    /// Their clusters.
    pub clusters: Handle<CachedCluster>,
    /// Consent across namespaces.
    pub grants: Handle<Grant>,
    /// Labels of namespaces; runs only while a grant or the guard of hostnames needs them.
    pub namespaces: Handle<PartialObjectMeta<Namespace>>,
    /// Runs only for exposure and keys. The controllers for Tyk have a watch of their own.
    pub(crate) services: Handle<CachedService>,
    cluster_domain: Arc<str>,
    guards: Arc<Guards>,
    presence: Arc<dyn PresenceSnapshot>,
    /// The CRD of GarageCluster; kept up to date by the presence of that kind.
    cluster_crd: Handle<PartialObjectMeta<CustomResourceDefinition>>,
    /// The CRD of GarageBucket, in the same way.
    bucket_crd: Handle<PartialObjectMeta<CustomResourceDefinition>>,
}

impl Caches {
    /// Takes the caches from the operator.
    pub fn new(context: &Context, cluster_domain: &str) -> Self {
        let cluster_crd = Selector::fields(format!("metadata.name={CLUSTER_CRD}"));
        let bucket_crd = Selector::fields(format!("metadata.name={BUCKET_CRD}"));
        Self {
            buckets: context.cache(),
            clusters: context.cache(),
            grants: context.cache(),
            namespaces: context.hub.metadata(&Scope::All, &Selector::default()),
            services: context.hub.typed(context.scope(), &Selector::fields(EVERY_NAME)),
            cluster_domain: cluster_domain.into(),
            guards: Arc::default(),
            presence: Arc::new(context.presence.clone()),
            cluster_crd: context.hub.metadata(&Scope::All, &cluster_crd),
            bucket_crd: context.hub.metadata(&Scope::All, &bucket_crd),
        }
    }

    /// Sets the limits of the installation.
    #[must_use]
    pub fn guarded(mut self, guards: Guards) -> Self {
        self.guards = Arc::new(guards);
        self
    }

    pub(crate) fn is_served(&self, kind: &ApiKind) -> Result<bool, NotReady> {
        match self.presence.presence(kind) {
            ApiState::Unknown => Err(NotReady(kind.kind)),
            state => Ok(state == ApiState::Served),
        }
    }

    /// Whether the CRD of GarageBucket is being deleted. Returns `None` if the operator may not read it.
    pub(crate) fn is_bucket_crd_deleted(&self) -> Result<Option<bool>, NotReady> {
        match self.bucket_crd.find_cluster(BUCKET_CRD) {
            Found::Present(crd) => Ok(Some(crd.metadata.deletion_timestamp.is_some())),
            Found::Absent => Ok(Some(true)),
            Found::NotWatched | Found::NotPermitted(_) | Found::NotDecodable { .. } => Ok(None),
            Found::Unknown => Err(NotReady("CustomResourceDefinition")),
        }
    }

    /// Returns why no grant of a namespace can be seen. `None`: a grant that is not cached does not exist.
    fn find_blind_spot(&self, namespace: &str) -> Result<Option<Unseen>, NotReady> {
        match self.grants.coverage(namespace) {
            Coverage::Complete => Ok(None),
            Coverage::NotWatched => Ok(Some(not_watched(namespace))),
            Coverage::NotPermitted(Problem { message, .. }) => Ok(Some(Unseen::Forbidden { message })),
            Coverage::Unknown => Err(NotReady(GRANTS.kind)),
        }
    }

    /// Whether the guard of hostnames or some grant needs the labels of namespaces.
    pub fn wants_namespaces(&self) -> bool {
        self.guards.requires_hostname_labels || !self.grants.store().filter(has_selector).is_empty()
    }
}

impl Facts for Caches {
    fn cluster(&self, namespace: &str, name: &str) -> Result<FoundCluster, NotReady> {
        if !self.is_served(&CLUSTERS)? {
            return Ok(FoundCluster::NotServed);
        }
        // A cluster that no longer decodes keeps its last decodable version.
        Ok(match self.clusters.find(namespace, name).or_last() {
            Found::Present(cluster) => FoundCluster::Found(cluster),
            Found::Absent => FoundCluster::Missing,
            Found::NotDecodable { error, .. } => FoundCluster::Unseen(Unseen::Undecodable { error }),
            Found::NotWatched => FoundCluster::Unseen(not_watched(namespace)),
            Found::NotPermitted(Problem { message, .. }) => {
                FoundCluster::Unseen(Unseen::Forbidden { message })
            }
            Found::Unknown => return Err(NotReady(CLUSTERS.kind)),
        })
    }

    fn clusters_are_gone(&self) -> bool {
        matches!(self.cluster_crd.find_cluster(CLUSTER_CRD), Found::Absent)
    }

    fn has_retained(&self, bucket: &GarageBucket, id: &str) -> bool {
        let (namespace, name) = cluster_of(bucket);
        let cluster = self.clusters.store().get(namespace, name);
        cluster.is_some_and(|cluster| {
            cluster.extra.retained.find_namespace(id) == Some(namespace_of(&bucket.metadata))
        })
    }

    fn grants(&self, namespace: &str) -> Result<Vec<Arc<Grant>>, NotReady> {
        if !self.is_served(&GRANTS)? || self.find_blind_spot(namespace)?.is_some() {
            return Ok(Vec::new());
        }
        let is_there = |grant: &Grant| grant.metadata.namespace.as_deref() == Some(namespace);
        Ok(self.grants.store().filter(is_there))
    }

    fn unseen_grants(&self, namespace: &str) -> Option<Unseen> {
        if !self.is_served(&GRANTS).ok()? {
            return None;
        }
        self.find_blind_spot(namespace).ok()?.or_else(|| {
            let here = |one: &Undecodable| one.namespace.as_deref() == Some(namespace);
            let bad = self.grants.undecodable().into_iter().find(here)?;
            Some(Unseen::Undecodable {
                error: format!("{}: {}", bad.name, bad.error),
            })
        })
    }

    fn namespace_labels(&self, namespace: &str) -> Result<Option<BTreeMap<String, String>>, NotReady> {
        match self.namespaces.find_cluster(namespace).or_last() {
            Found::Present(found) => Ok(Some(found.labels().clone())),
            Found::Unknown => Err(NotReady("Namespace")),
            // With rights in some namespaces only, selectors cannot be evaluated: they grant nothing.
            Found::Absent | Found::NotWatched | Found::NotPermitted(_) | Found::NotDecodable { .. } => {
                Ok(None)
            }
        }
    }

    fn service(&self, namespace: &str, name: &str) -> FoundService {
        if !self.services.is_ready() {
            return FoundService::Unseen;
        }
        match self.services.find(namespace, name) {
            Found::Present(service) => FoundService::Found(service),
            Found::Absent => FoundService::Missing,
            Found::Unknown | Found::NotWatched | Found::NotPermitted(_) | Found::NotDecodable { .. } => {
                FoundService::Unseen
            }
        }
    }

    fn cluster_domain(&self) -> &str {
        &self.cluster_domain
    }

    fn guards(&self) -> &Guards {
        &self.guards
    }

    fn namespace_limit(&self, namespace: &str) -> Result<NamespaceLimit, NotReady> {
        if !self.guards.requires_hostname_labels {
            return Ok(NamespaceLimit::Unlimited);
        }
        match self.namespaces.find_cluster(namespace).or_last() {
            Found::Present(found) => Ok(NamespaceLimit::from_labels(found.labels())),
            // The Namespace of an existing bucket is absent only while its cache lags.
            Found::Unknown | Found::Absent => Err(NotReady("Namespace")),
            Found::NotWatched | Found::NotPermitted(_) | Found::NotDecodable { .. } => {
                Ok(NamespaceLimit::Unreadable)
            }
        }
    }
}

fn not_watched(namespace: &str) -> Unseen {
    Unseen::NotWatched {
        namespace: namespace.to_owned(),
    }
}
