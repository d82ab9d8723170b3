//! Computes the children and statuses of the input's GarageBuckets with the exposure controllers' plans and reports.

use std::{collections::BTreeMap, sync::Arc};

use kube::ResourceExt;
use reconcile_kit::{
    Child, ChildPlan, ChildState, Children, Desired, ErrorClass, Report, Verdict,
    children::{Ownership, state::SettledChild},
};
use routewright_crds::{GROUP, PREFIX};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use routewright_garage::{
    bucket::{FINALIZER, Refusal, RefusalReason, find_own_fault},
    exposure::{
        Decision, ExposureKind, Reach,
        class::{CLASS_ANNOTATION, IngressClasses, KnownClass},
        filters::check_adoption,
        lookup::ExposureFacts,
        preview,
        selection::Selection,
    },
    facts::{
        Bucket, CachedCluster, CachedService, Facts, FoundCluster, FoundService, Grant, NotReady,
        grant_review::list_warnings, reference::cluster_of,
    },
};
use routewright_tyk::objects::Key;

use crate::cli::snapshot::Fields;

/// Buckets and what their exposure depends on.
#[derive(Debug, Default)]
pub(super) struct Buckets {
    buckets: BTreeMap<Key, (Bucket, Value)>,
    manifests: Manifests,
}

/// The plan for a bucket.
#[derive(Debug)]
pub(super) struct Exposed {
    pub(super) key: Key,
    /// The bucket, as it was given.
    pub(super) value: Value,
    /// The Ingress or the HTTPRoutes that would stand.
    pub(super) children: Vec<Value>,
    /// Why the controller of buckets refuses the spec.
    pub(super) refusal: Option<Refusal>,
    /// The assumptions, as messages for the user.
    pub(super) assumed: Vec<String>,
    /// The objects that the input lacks, each with a remedy.
    pub(super) missing: Vec<String>,
    bucket: Bucket,
    kind: ExposureKind,
    finding: Option<Decision>,
    /// The wanted children that belong to another owner, or cannot be adopted yet.
    foreign: Vec<SettledChild>,
}

impl Exposed {
    pub(super) fn generation(&self) -> i64 {
        self.bucket.metadata.generation.unwrap_or(1)
    }
}

impl Buckets {
    /// Adds an object; `None` if exposure does not read its kind.
    pub(super) fn add_object(
        &mut self,
        api_version: &str,
        kind: &str,
        mut value: Value,
    ) -> Option<Result<String, String>> {
        if (api_version, kind) == ("networking.k8s.io/v1", "IngressClass") {
            let name = value
                .pointer("/metadata/name")
                .and_then(Value::as_str)?
                .to_owned();
            let default = value
                .pointer("/metadata/annotations/ingressclass.kubernetes.io~1is-default-class")
                .and_then(Value::as_str)
                == Some("true");
            let class = KnownClass {
                name: name.clone(),
                default,
            };
            self.manifests.classes.push(class);
            return Some(Ok(name));
        }
        let (GROUP, version) = api_version.split_once('/')? else {
            return None;
        };
        if let Some(metadata) = value.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.entry("namespace").or_insert_with(|| json!("default"));
        }
        let taken = match (kind, version) {
            ("GarageBucket", "v1beta1") => self.add_bucket(value),
            ("GarageCluster", "v1beta2") => decode_typed::<CachedCluster>(&value).map(|(key, cluster)| {
                self.manifests.clusters.insert(key.clone(), Arc::new(cluster));
                key
            }),
            ("GarageReferenceGrant", "v1beta1") => decode_typed::<Grant>(&value).map(|(key, grant)| {
                let own = self.manifests.grants.entry(key.namespace.clone()).or_default();
                own.retain(|known| known.name_any() != key.name);
                own.push(Arc::new(grant));
                key
            }),
            _ => return None,
        };
        Some(taken.map(|key| key.to_string()))
    }

    /// Describes the parts of the grants that permit less or more than they seem to.
    pub(super) fn review_grants(&self) -> impl Iterator<Item = String> {
        self.manifests.grants.values().flatten().flat_map(|grant| {
            let key = Key::new(grant.namespace().unwrap_or_default(), grant.name_any());
            list_warnings(grant)
                .into_iter()
                .map(move |one| format!("GarageReferenceGrant {key}: {}", one.message))
        })
    }

    fn add_bucket(&mut self, mut value: Value) -> Result<Key, String> {
        // Owner of its child, as the cluster would make it.
        if let Some(metadata) = value.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata
                .entry("uid")
                .or_insert_with(|| json!("00000000-0000-0000-0000-000000000000"));
        }
        let (key, bucket) = decode_typed::<Bucket>(&value)?;
        self.buckets.insert(key.clone(), (bucket, value));
        Ok(key)
    }

    pub(super) fn add_service(&mut self, value: &Value) {
        if let Ok((_, service)) = decode_typed::<CachedService>(value) {
            let key = Key::new(value.text_or("metadata.namespace", "default"), service.name_any());
            self.manifests.services.insert(key, Arc::new(service));
        }
    }

    /// Plans for every bucket. `routes`: HTTPRoutes that stand already.
    pub(super) fn plan(
        &mut self,
        namespaces: BTreeMap<String, BTreeMap<String, String>>,
        routes: BTreeMap<Key, Value>,
    ) -> Vec<Exposed> {
        (self.manifests.namespaces, self.manifests.routes) = (namespaces, routes);
        let mut planned = Vec::new();
        for (key, (bucket, value)) in &self.buckets {
            let mut exposed = Exposed {
                key: key.clone(),
                value: value.clone(),
                children: Vec::new(),
                refusal: find_refusal(bucket),
                assumed: Vec::new(),
                missing: Vec::new(),
                bucket: bucket.clone(),
                kind: Selection::of(bucket).reporter(),
                finding: None,
                foreign: Vec::new(),
            };
            // Invalid rules leave the rest of the bucket in effect.
            let exists = is_bound(bucket)
                || exposed
                    .refusal
                    .as_ref()
                    .is_none_or(|refusal| refusal.reason == RefusalReason::InvalidRules);
            if bucket.spec.website_exposure.is_some() && exists {
                self.plan_exposure(&mut exposed);
            }
            planned.push(exposed);
        }
        planned
    }

    fn plan_exposure(&self, exposed: &mut Exposed) {
        let Exposed {
            key,
            bucket,
            assumed,
            missing,
            kind,
            ..
        } = exposed;
        let facts = &self.manifests;
        let wanted_alias = bucket.spec.global_alias.clone();
        let status = bucket.status.get_or_insert_default();
        if status.bucket_id.is_none() && status.global_alias.is_none() {
            let alias = wanted_alias
                .filter(|alias| !alias.is_empty())
                .unwrap_or_else(|| key.name.clone());
            assumed.push(format!(
                "GarageBucket {key} has no status: taken as made by Garage with the alias {alias:?}"
            ));
            status.bucket_id = Some("0".repeat(64));
            status.global_alias = Some(alias);
        }
        let (namespace, name) = cluster_of(bucket);
        let cluster = Key::new(namespace, name);
        match facts.clusters.get(&cluster) {
            None => missing.push(format!(
                "GarageCluster {cluster} is not in the input: add it, or its buckets are not exposed"
            )),
            Some(known) if known.status.as_ref().is_none_or(|status| status.phase.is_none()) => {
                assumed.push(format!("GarageCluster {cluster} has no status: taken as running"));
            }
            Some(_) => {}
        }
        let planned = match preview::plan(*kind, bucket, Reach::Full, facts) {
            Ok(planned) => planned,
            Err(error) => return assumed.push(format!("GarageBucket {key}: {}", error.message)),
        };
        for one in planned.children {
            let ChildPlan::Want(desired) = one else { continue };
            match facts.find_obstacle(*kind, &desired, bucket) {
                Some(state) => exposed.foreign.push(SettledChild {
                    kind: desired.kind,
                    namespace: desired.namespace,
                    name: desired.name,
                    state,
                    live: None,
                }),
                None => {
                    let live = facts.routes.get(&Key::new(&desired.namespace, &desired.name));
                    exposed.children.push(build_object(&desired, live));
                }
            }
        }
        if let Verdict::Planned(finding) = planned.verdict {
            exposed.finding = Some(finding);
        }
    }

    /// The report of the exposure, as if the children had been applied.
    pub(super) fn report(&self, exposed: &Exposed, live: Vec<Value>) -> Option<Report> {
        let settle = |live: Value| SettledChild {
            kind: exposed.kind.api(),
            namespace: exposed.key.namespace.clone(),
            name: live.text("metadata.name").to_owned(),
            state: ChildState::Created,
            live: Child::from_value(self.apply_default_class(exposed.kind, live))
                .ok()
                .map(Arc::new),
        };
        let children = Children(
            live.into_iter()
                .map(settle)
                .chain(exposed.foreign.clone())
                .collect(),
        );
        Some(preview::report(
            &exposed.bucket,
            exposed.finding.as_ref()?,
            &children,
        ))
    }

    /// The object as the API server would keep it: it gives an Ingress without a class the default one.
    fn apply_default_class(&self, kind: ExposureKind, mut live: Value) -> Value {
        let annotated = live
            .pointer("/metadata/annotations")
            .and_then(|all| all.get(CLASS_ANNOTATION));
        let default = self.manifests.classes.iter().find(|class| class.default);
        if kind == ExposureKind::Ingress
            && annotated.is_none()
            && let Some(KnownClass { name, .. }) = default
            && let Some(spec) = live.get_mut("spec").and_then(Value::as_object_mut)
        {
            spec.entry("ingressClassName").or_insert_with(|| json!(name));
        }
        live
    }
}

fn is_bound(bucket: &Bucket) -> bool {
    bucket
        .status
        .as_ref()
        .is_some_and(|status| status.bucket_id.is_some())
}

/// A bound bucket without our finalizer has another operator.
fn find_refusal(bucket: &Bucket) -> Option<Refusal> {
    find_own_fault(bucket)
        .filter(|_| !is_bound(bucket) || bucket.finalizers().iter().any(|name| name == FINALIZER))
}

/// The object that would be applied, without the operator's own labels and the owner, which the layers add. One that
/// stands already keeps its identity and age.
fn build_object(desired: &Desired, live: Option<&Value>) -> Value {
    let of_live = |name: &str| live.and_then(|live| live.pointer(&format!("/metadata/{name}")));
    let mut metadata = json!({"name": desired.name, "namespace": desired.namespace, "generation": 1});
    for name in ["generation", "uid", "creationTimestamp"] {
        if let (Some(fields), Some(value)) = (metadata.as_object_mut(), of_live(name)) {
            fields.insert(name.to_owned(), value.clone());
        }
    }
    if let Some(fields) = metadata.as_object_mut() {
        for (name, map) in [("labels", &desired.labels), ("annotations", &desired.annotations)] {
            if !map.is_empty() {
                fields.insert(name.to_owned(), json!(map));
            }
        }
    }
    let kind = &desired.kind;
    json!({
        "apiVersion": kind.api_version(),
        "kind": kind.kind,
        "metadata": metadata,
        "spec": desired.body.get("spec"),
    })
}

/// An object of a kind with a type; errors name the field.
fn decode_typed<K: DeserializeOwned + ResourceExt>(value: &Value) -> Result<(Key, K), String> {
    let object: K = serde_path_to_error::deserialize(value).map_err(|error| error.to_string())?;
    let name = object.meta().name.clone().filter(|name| !name.is_empty());
    let name = name.ok_or("metadata.name: must be set")?;
    Ok((Key::new(object.namespace().unwrap_or_default(), name), object))
}

/// Answers the lookups of a plan from the manifests.
#[derive(Debug, Default)]
struct Manifests {
    clusters: BTreeMap<Key, Arc<CachedCluster>>,
    grants: BTreeMap<String, Vec<Arc<Grant>>>,
    classes: Vec<KnownClass>,
    namespaces: BTreeMap<String, BTreeMap<String, String>>,
    routes: BTreeMap<Key, Value>,
    services: BTreeMap<Key, Arc<CachedService>>,
}

impl Manifests {
    /// Returns the state of an existing object that the bucket neither controls nor may adopt.
    fn find_obstacle(&self, kind: ExposureKind, desired: &Desired, bucket: &Bucket) -> Option<ChildState> {
        let live = self.child(kind, &desired.namespace, &desired.name)?;
        match Ownership::of(&live, &bucket.uid().unwrap_or_default(), PREFIX) {
            Ownership::Ours => None,
            Ownership::Adoptable => check_adoption(desired, &live).err().map(|why| {
                let text = format!(
                    "HTTPRoute {}/{} is not adopted yet: {why}",
                    desired.namespace, desired.name
                );
                ChildState::Failed(ErrorClass::Invalid, text)
            }),
            Ownership::Foreign(owner) => Some(ChildState::Foreign { owner }),
        }
    }
}

impl Facts for Manifests {
    fn cluster(&self, namespace: &str, name: &str) -> Result<FoundCluster, NotReady> {
        Ok(match self.clusters.get(&Key::new(namespace, name)) {
            None => FoundCluster::Missing,
            Some(cluster) => {
                let mut cluster = cluster.as_ref().clone();
                let status = cluster.status.get_or_insert_default();
                status.phase.get_or_insert_with(|| {
                    routewright_crds::cluster::GarageClusterStatus::RUNNING.to_owned()
                });
                FoundCluster::Found(Arc::new(cluster))
            }
        })
    }

    fn grants(&self, namespace: &str) -> Result<Vec<Arc<Grant>>, NotReady> {
        Ok(self.grants.get(namespace).cloned().unwrap_or_default())
    }

    /// A Service that the input lacks may be in the cluster.
    fn service(&self, namespace: &str, name: &str) -> FoundService {
        let found = self.services.get(&Key::new(namespace, name)).cloned();
        found.map_or(FoundService::Unseen, FoundService::Found)
    }

    fn namespace_labels(&self, namespace: &str) -> Result<Option<BTreeMap<String, String>>, NotReady> {
        let known = self.namespaces.get(namespace).cloned();
        Ok(Some(known.unwrap_or_else(|| {
            [("kubernetes.io/metadata.name".to_owned(), namespace.to_owned())].into()
        })))
    }
}

impl ExposureFacts for Manifests {
    fn garage(&self) -> &dyn Facts {
        self
    }

    fn ingress_classes(&self) -> IngressClasses {
        // Without any class in the input nothing is known about classes.
        if self.classes.is_empty() {
            return IngressClasses::Assumed;
        }
        IngressClasses::Known(self.classes.clone())
    }

    fn child(&self, kind: ExposureKind, namespace: &str, name: &str) -> Option<Arc<Child>> {
        let route =
            (kind == ExposureKind::HttpRoute).then(|| self.routes.get(&Key::new(namespace, name)))??;
        Child::from_value(route.clone()).ok().map(Arc::new)
    }

    fn find_refusal(&self, _: ExposureKind, _: &str) -> Option<String> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_route_that_is_handed_to_the_bucket_is_not_foreign() {
        let mut buckets = Buckets::default();
        let cluster = json!({ "metadata": { "name": "garage" }, "spec": { "storage": {} } });
        let bucket = json!({ "metadata": { "name": "blog", "uid": "u-1" }, "spec": {
            "clusterRef": { "name": "garage" }, "website": { "enabled": true },
            "websiteExposure": { "gateway": { "parentRefs": [{ "name": "public" }] } },
        } });
        buckets.add_object(&format!("{GROUP}/v1beta2"), "GarageCluster", cluster);
        buckets.add_object(&format!("{GROUP}/v1beta1"), "GarageBucket", bucket);
        for (uid, foreign) in [("u-2", Some("no object")), ("u-1", None)] {
            let route = json!({ "metadata": { "annotations": { "routewright.dev/adopt": uid } } });
            let routes = [(Key::new("default", "blog-website"), route)];
            let planned = buckets.plan(BTreeMap::new(), routes.into());
            let state = foreign.map(|owner| ChildState::Foreign { owner: owner.into() });
            assert_eq!(
                planned[0].foreign.first().map(|child| child.state.clone()),
                state,
                "{uid}"
            );
            assert_eq!(planned[0].children.is_empty(), foreign.is_some(), "{uid}");
        }
    }
}
