//! Registers the controller that publishes a website by an HTTPRoute. Its rules live in `exposure::httproute`.

use std::sync::Arc;

use reconcile_kit::{Operator, cache::Origin};

use super::{reconcile::Exposer, triggers::add_controller};
use crate::exposure::{
    ExposureKind,
    decide::resolve::alias_use::is_managed,
    httproute::{filters::check_adoption, gates::ROUTE_GATES},
    observe::caches::ExposureCaches,
    site::condition::CONTRACT,
};

/// `httproute-exposure`, behind `--enable-gateway-api`.
#[derive(Debug)]
pub struct HTTPRouteExposure;

impl Exposer for HTTPRouteExposure {
    const KIND: ExposureKind = ExposureKind::HttpRoute;
    const NAME: &'static str = "httproute-exposure";
    const FEATURE: &'static str = ROUTE_GATES.flag;
}

impl HTTPRouteExposure {
    pub(super) fn register(
        mut operator: Operator,
        caches: &Arc<ExposureCaches>,
        is_enabled: bool,
    ) -> Operator {
        if is_enabled {
            // The CRD may come and go while the operator runs.
            operator = operator.presence(Origin::Crd, &[Self::KIND.api()]);
        }
        add_controller::<Self>(operator, caches, is_enabled)
            // The Requirements layer holds a bucket while the flag is off or the CRD is missing.
            .feature(Self::FEATURE, is_enabled)
            // The Children layer writes the routes with their labels and owner.
            .when(is_enabled, |c| c.owns_kind(Self::KIND.api(), |_, _| true))
            .adopt_if(check_adoption)
            // The Report layer writes the status.
            .force_status_if(is_managed)
            .status(CONTRACT)
    }
}
