//! Answers [`ExposureFacts`] from the operator's caches, and maps their changes to buckets. No decision lives here.

use std::sync::Arc;

use k8s_openapi::api::networking::v1::IngressClass;
use kube::ResourceExt;
use reconcile_kit::{
    Child, Context,
    cache::{Change, Coverage, Handle, Listener, Scope, Selector},
    run::WorkQueue,
};
use routewright_crds::GarageBucket;

use super::{
    ExposureKind,
    class::{IngressClasses, KnownClass},
    condition::find_condition,
    former_kind::is_served_now,
    lookup::ExposureFacts,
    sharing::{SharedHostname, SharedIndex},
};
use crate::facts::{
    Bucket, CachedService, Facts, caches::Caches, metadata::namespace_of, reference::cluster_of,
    triggers::follow_services,
};

pub(super) struct ExposureCaches {
    pub garage: Caches,
    pub classes: Handle<IngressClass>,
    /// IngressClasses are cluster-scoped, so an installation for single namespaces does not watch them.
    pub watches_classes: bool,
    pub shared: SharedIndex,
    ingresses: Handle<Child>,
    routes: Handle<Child>,
}

impl ExposureCaches {
    pub(super) fn new(context: &Context, garage: Caches, enable_ingress: bool) -> Self {
        Self {
            garage,
            classes: context.hub.typed(&Scope::All, &Selector::default()),
            watches_classes: enable_ingress && *context.scope() == Scope::All,
            shared: SharedIndex::default(),
            ingresses: context.children(ExposureKind::Ingress.api()),
            routes: context.children(ExposureKind::HttpRoute.api()),
        }
    }

    pub(super) fn children(&self, kind: ExposureKind) -> &Handle<Child> {
        match kind {
            ExposureKind::Ingress => &self.ingresses,
            ExposureKind::HttpRoute => &self.routes,
        }
    }
}

impl ExposureFacts for ExposureCaches {
    fn garage(&self) -> &dyn Facts {
        &self.garage
    }

    fn ingress_classes(&self) -> IngressClasses {
        if !self.watches_classes || !self.classes.is_ready() {
            return IngressClasses::Unreadable;
        }
        let known = |class: &Arc<IngressClass>| KnownClass {
            name: class.name_any(),
            default: is_default_class(class),
        };
        let mut all: Vec<KnownClass> = self.classes.store().all().iter().map(known).collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        IngressClasses::Known(all)
    }

    fn child(&self, kind: ExposureKind, namespace: &str, name: &str) -> Option<Arc<Child>> {
        self.children(kind).store().get(namespace, name)
    }

    fn find_refusal(&self, kind: ExposureKind, namespace: &str) -> Option<String> {
        match self.children(kind).coverage(namespace) {
            Coverage::NotPermitted(problem) => Some(problem.message),
            Coverage::Complete | Coverage::NotWatched | Coverage::Unknown => None,
        }
    }

    fn find_shared(&self, bucket: &GarageBucket, hostnames: &[String]) -> Vec<SharedHostname> {
        self.shared.find_older(bucket, hostnames)
    }
}

fn is_default_class(class: &IngressClass) -> bool {
    let annotation = class
        .annotations()
        .get("ingressclass.kubernetes.io/is-default-class");
    annotation.is_some_and(|value| value == "true")
}

/// Whether a bucket's status changed in a field that the plan reads, or another client changed a field that we wrote.
pub(super) fn status_matters(old: &Bucket, new: &Bucket) -> bool {
    fn read_fields(bucket: &Bucket) -> impl PartialEq {
        let status = bucket.status.as_ref();
        (
            status.and_then(|status| status.bucket_id.as_ref()),
            status.and_then(|status| status.global_alias.as_ref()),
            status.and_then(|status| status.website_exposure.as_ref()),
            find_condition(bucket),
            bucket.extra.public_url(),
            &bucket.extra.additions().shown_redirects,
            &bucket.extra.additions().proven_class,
        )
    }
    read_fields(old) != read_fields(new)
}

/// Enqueues the buckets exposed by an Ingress, when the classes change: a class that appears or goes, or becomes the default.
pub(super) fn on_class(caches: &Caches, queue: WorkQueue<Bucket>) -> Listener<IngressClass> {
    let buckets = caches.buckets.clone();
    Box::new(move |change| {
        let changed = change.find_changed(|old, new| is_default_class(old) == is_default_class(new));
        if changed.is_none() && !matches!(change, Change::Ready) {
            return;
        }
        let by_ingress = |b: &Bucket| {
            b.spec
                .website_exposure
                .as_ref()
                .is_some_and(|exposure| exposure.ingress.is_some())
        };
        queue.push_matching(&buckets.store(), by_ingress);
    })
}

/// Enqueues the buckets whose backend may be a changed Service. A child that is only kept may have any backend.
pub(super) fn on_service(caches: &Caches, queue: WorkQueue<Bucket>) -> Listener<CachedService> {
    let buckets = caches.buckets.clone();
    follow_services(caches, move |service| {
        queue.push_matching(&buckets.store(), |bucket| {
            let Some(exposure) = &bucket.spec.website_exposure else {
                return false;
            };
            let is_near = [namespace_of(&bucket.metadata), cluster_of(bucket).0].contains(&service.namespace);
            is_near
                && (exposure
                    .backend_ref
                    .as_ref()
                    .is_some_and(|backend| backend.name == service.name)
                    || service.concerns_cluster(cluster_of(bucket))
                    || !is_served_now(bucket))
        });
    })
}
