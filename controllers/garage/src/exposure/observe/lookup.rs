//! The lookups that only exposure makes. No cache lives here.

use std::sync::Arc;

use reconcile_kit::Child;
use routewright_crds::GarageBucket;

use super::sharing::SharedHostname;
use crate::{
    exposure::{ExposureKind, ingress::class::IngressClasses},
    facts::Facts,
};

/// Looks up the objects that an exposure depends on.
pub trait ExposureFacts: Send + Sync + 'static {
    /// Returns the lookups of clusters, grants and guards.
    fn garage(&self) -> &dyn Facts;
    /// Returns the IngressClasses, as far as the operator may read them.
    fn ingress_classes(&self) -> IngressClasses {
        IngressClasses::default()
    }
    /// Returns the live child, regardless of its owner.
    fn child(&self, kind: ExposureKind, namespace: &str, name: &str) -> Option<Arc<Child>>;
    /// Returns the API server's message if it refuses to list this kind in the namespace.
    fn find_refusal(&self, kind: ExposureKind, namespace: &str) -> Option<String>;
    /// Returns those of a bucket's hostnames that an older bucket exposes too.
    fn find_shared(&self, _: &GarageBucket, _: &[String]) -> Vec<SharedHostname> {
        Vec::new()
    }
}
