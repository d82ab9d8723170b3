//! The two exposure controllers. [`IngressExposure`] and [`HTTPRouteExposure`] each choose their flag, API, watches and
//! layers. Both run the steps in `reconcile`.

mod httproute_exposure;
mod ingress_exposure;
mod reconcile;
#[cfg(test)]
mod tests;
mod triggers;

use std::sync::Arc;

pub use httproute_exposure::HTTPRouteExposure;
pub use ingress_exposure::IngressExposure;
pub use reconcile::{Exposer, ExposureController};
use reconcile_kit::{Context, Operator};

use super::{observe::caches::ExposureCaches, report::metrics::count_exposures};
use crate::facts::{alias::AliasUsers, caches::Caches};

/// Registers both controllers. A controller whose flag is off still runs, and names the flag on buckets that need it.
pub fn register(mut operator: Operator, caches: &Caches, ingress: bool, gateway_api: bool) -> Operator {
    let context = operator.context();
    let own = Arc::new(ExposureCaches::new(&context, caches.clone(), ingress));
    let queues = vec![
        context.queue::<ExposureController<IngressExposure>>(),
        context.queue::<ExposureController<HTTPRouteExposure>>(),
    ];
    operator = operator
        .listens(&caches.buckets, count_exposures(&context.metrics))
        .listens(&caches.buckets, own.shared.follow(queues));
    operator = IngressExposure::register(operator, &own, ingress);
    HTTPRouteExposure::register(operator, &own, gateway_api)
}

/// Returns a view of the children for the controller of buckets. It starts no watch.
pub(crate) fn view_children(context: &Context, caches: &Caches) -> Box<dyn AliasUsers> {
    Box::new(ExposureCaches::new(context, caches.clone(), false))
}
