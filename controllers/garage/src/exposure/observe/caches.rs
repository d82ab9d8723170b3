//! Answers [`ExposureFacts`] from the operator's caches. No decision lives here.

use std::sync::Arc;

use k8s_openapi::api::networking::v1::IngressClass;
use kube::ResourceExt as _;
use reconcile_kit::{
    Child, Context,
    cache::{Coverage, Handle, Scope, Selector},
};
use routewright_crds::GarageBucket;

use super::{
    lookup::ExposureFacts,
    sharing::{SharedHostname, SharedIndex},
};
use crate::{
    exposure::{
        ExposureKind,
        ingress::class::{IngressClasses, KnownClass},
    },
    facts::{Facts, caches::Caches},
};

pub(crate) struct ExposureCaches {
    pub garage: Caches,
    pub classes: Handle<IngressClass>,
    /// IngressClasses are cluster-scoped, so an installation for single namespaces does not watch them.
    pub watches_classes: bool,
    pub shared: SharedIndex,
    ingresses: Handle<Child>,
    routes: Handle<Child>,
}

impl ExposureCaches {
    pub(crate) fn new(context: &Context, garage: Caches, enable_ingress: bool) -> Self {
        Self {
            garage,
            classes: context.hub.typed(&Scope::All, &Selector::default()),
            watches_classes: enable_ingress && *context.scope() == Scope::All,
            shared: SharedIndex::default(),
            ingresses: context.children(ExposureKind::Ingress.api()),
            routes: context.children(ExposureKind::HttpRoute.api()),
        }
    }

    pub(crate) fn children(&self, kind: ExposureKind) -> &Handle<Child> {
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

pub(crate) fn is_default_class(class: &IngressClass) -> bool {
    let annotation = class
        .annotations()
        .get("ingressclass.kubernetes.io/is-default-class");
    annotation.is_some_and(|value| value == "true")
}
