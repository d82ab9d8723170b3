//! Holds the plan while an API or a feature that the object needs is missing. Reads a snapshot and sends no request.

use std::{
    future::{Ready, ready},
    sync::Arc,
};

use futures::future::Either;
use tower::Service;

use crate::cache::presence::{ApiState, PresenceSnapshot};
use crate::controller::Controller;
use crate::error::ReconcileError;
use crate::middleware::{Middleware, impl_layer};
use crate::outcome::HoldReason;
use crate::plan::Plan;
use crate::request::Request;

/// The names of the enabled features.
pub type Features = Arc<[&'static str]>;

struct Available<C> {
    controller: Arc<C>,
    presence: Arc<dyn PresenceSnapshot>,
    features: Features,
}

impl<C: Controller> Available<C> {
    /// A missing API comes first: enabling the feature would not help.
    fn find_missing(&self, object: &C::Object) -> Option<HoldReason> {
        let required = self.controller.requirements(object);
        for kind in required.apis {
            match self.presence.presence(kind) {
                ApiState::Served => {}
                ApiState::Absent => return Some(HoldReason::ApiAbsent(*kind)),
                ApiState::Unknown => return Some(HoldReason::ApiUnknown(*kind)),
            }
        }
        let disabled = required
            .features
            .iter()
            .find(|name| !self.features.contains(name));
        disabled.copied().map(HoldReason::FeatureOff)
    }
}

/// Holds the plan while a requirement of the object is missing.
pub struct RequirementsLayer<C>(Arc<Available<C>>);

impl_layer!(RequirementsLayer<C>);

impl<C> RequirementsLayer<C> {
    /// Checks the controller's requirements against these APIs and features.
    pub fn new(controller: Arc<C>, presence: Arc<dyn PresenceSnapshot>, features: Features) -> Self {
        Self(Arc::new(Available {
            controller,
            presence,
            features,
        }))
    }
}

impl<C, S> Middleware<S, Request<C::Object>> for RequirementsLayer<C>
where
    C: Controller,
    S: Service<Request<C::Object>, Response = Plan<C::Plan>, Error = ReconcileError>,
{
    type Response = Plan<C::Plan>;
    type Future = Either<Ready<Result<Self::Response, ReconcileError>>, S::Future>;

    fn wrap_call(&self, inner: &mut S, request: Request<C::Object>) -> Self::Future {
        // A removed CRD or a disabled feature must not keep a finalizer.
        match self.0.find_missing(&request.object).filter(|_| !request.deleting) {
            Some(reason) => Either::Left(ready(Ok(Plan::hold(reason)))),
            None => Either::Right(inner.call(request)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kind::ApiKind;
    use crate::layers::tests::{TOY_API, Toy, object};
    use tower::{ServiceBuilder, ServiceExt, service_fn};

    async fn run(presence: ApiState, on: &[&'static str]) -> Plan<u32> {
        ServiceBuilder::new()
            .layer(RequirementsLayer::new(
                Arc::new(Toy),
                Arc::new(move |_: &ApiKind| presence),
                on.into(),
            ))
            .service(service_fn(|_| async { Ok(Plan::new(7)) }))
            .oneshot(object("n"))
            .await
            .unwrap()
    }

    #[tokio::test]
    async fn an_api_that_is_not_served_or_not_known_yet_holds() {
        assert_eq!(
            run(ApiState::Absent, &["toys"]).await,
            Plan::hold(HoldReason::ApiAbsent(TOY_API))
        );
        assert_eq!(
            run(ApiState::Unknown, &["toys"]).await,
            Plan::hold(HoldReason::ApiUnknown(TOY_API))
        );
        assert_eq!(run(ApiState::Served, &["toys"]).await, Plan::new(7));
    }

    #[tokio::test]
    async fn a_feature_that_is_off_holds() {
        assert_eq!(
            run(ApiState::Served, &[]).await,
            Plan::hold(HoldReason::FeatureOff("toys"))
        );
        assert_eq!(run(ApiState::Served, &["toys"]).await, Plan::new(7));
    }
}
