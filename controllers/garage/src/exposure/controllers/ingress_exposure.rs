//! Registers the controller that publishes a website by an Ingress. Its rules live in `exposure::ingress`.

use std::sync::Arc;

use k8s_openapi::api::networking::v1::IngressClass;
use reconcile_kit::{
    Operator,
    cache::{Change, Listener, Origin},
    run::WorkQueue,
};

use super::{reconcile::Exposer, triggers::add_controller};
use crate::{
    exposure::{
        ExposureKind,
        decide::resolve::alias_use::is_managed,
        ingress::gates::INGRESS_GATES,
        observe::caches::{ExposureCaches, is_default_class},
        site::condition::CONTRACT,
    },
    facts::{Bucket, caches::Caches},
};

/// `ingress-exposure`, behind `--enable-ingress`. It also reports on buckets that select no kind or both.
#[derive(Debug)]
pub struct IngressExposure;

impl Exposer for IngressExposure {
    const KIND: ExposureKind = ExposureKind::Ingress;
    const NAME: &'static str = "ingress-exposure";
    const FEATURE: &'static str = INGRESS_GATES.flag;
}

impl IngressExposure {
    pub(super) fn register(
        mut operator: Operator,
        caches: &Arc<ExposureCaches>,
        is_enabled: bool,
    ) -> Operator {
        if is_enabled {
            // Kubernetes serves this kind without a CRD.
            operator = operator.presence(Origin::Builtin, &[Self::KIND.api()]);
        }
        let builder = add_controller::<Self>(operator, caches, is_enabled);
        let on_class = on_class(&caches.garage, builder.queue());
        builder
            // The Requirements layer holds a bucket while the flag is off or the API is missing.
            .feature(Self::FEATURE, is_enabled)
            // The Children layer writes the Ingress with its labels and owner.
            .when(is_enabled, |c| c.owns_kind(Self::KIND.api(), |_, _| true))
            .when(caches.watches_classes, |c| {
                c.watches_cache(&caches.classes, on_class)
            })
            // The Report layer writes the status.
            .force_status_if(is_managed)
            .status(CONTRACT)
    }
}

/// Enqueues the buckets exposed by an Ingress, when the classes change: a class that appears or goes, or becomes the default.
fn on_class(caches: &Caches, queue: WorkQueue<Bucket>) -> Listener<IngressClass> {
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
