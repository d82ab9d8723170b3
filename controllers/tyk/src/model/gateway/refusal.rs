//! Decides whether a Gateway is refused as a whole, and what becomes of its APIs then.
//!
//! Only the Gateway or its class can withdraw traffic. A context that is missing or invalid withdraws nothing, so the Gateway is
//! *held*: its routes still attach, and keep the APIs that they have.

use std::sync::Arc;

use super::{addresses, client_certificates};
use crate::{
    installation::extension::Extension,
    model::{
        common::messages,
        engine::{
            facts::{ClassFacts, Fault, Unusable},
            view::View,
        },
    },
    objects::{Gateway, class::GATEWAY_NAMESPACES},
    verdict::Connection,
};

/// Why a Gateway is not accepted.
pub(super) struct GatewayRefusal {
    pub(super) reason: &'static str,
    pub(super) message: String,
    cause: RefusalCause,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RefusalCause {
    /// The class does not allow the Gateway's namespace.
    Namespace,
    /// A field of the Gateway, which might protect its routes.
    Spec,
    /// Nothing but a context.
    Context,
}

impl GatewayRefusal {
    /// `own_fault` explains why the context of `spec.infrastructure.parametersRef` cannot be used.
    pub(super) fn find(
        view: &View<'_>,
        gateway: &Gateway,
        class: &ClassFacts,
        own_fault: Option<&String>,
    ) -> Option<Self> {
        let of_contexts = match &class.connection {
            Err(Unusable::Unreadable(why)) => Some(("Invalid", blame_class(gateway, why))),
            _ => own_fault.map(|why| ("InvalidParameters", why.clone())),
        };
        let ((reason, message), cause) = if let Some(why) = check_namespace(gateway, class) {
            (("Invalid", why), RefusalCause::Namespace)
        } else if let Some(of_spec) = check_spec(view, gateway) {
            (of_contexts.unwrap_or(of_spec), RefusalCause::Spec)
        } else {
            (of_contexts?, RefusalCause::Context)
        };
        Some(Self {
            reason,
            message,
            cause,
        })
    }

    pub(super) fn is_hold(&self) -> bool {
        self.cause == RefusalCause::Context
    }
}

/// The way of a Gateway's routes to Tyk. See the fields of the same names in `GatewayFacts`.
pub(super) struct GatewayAccess {
    pub(super) connection: Result<Arc<Connection>, Unusable>,
    pub(super) hold: Option<String>,
}

impl GatewayAccess {
    pub(super) fn decide(gateway: &Gateway, class: &ClassFacts, refusal: Option<&GatewayRefusal>) -> Self {
        let is_forbidden = refusal.is_some_and(|refusal| refusal.cause == RefusalCause::Namespace);
        let (connection, hold) = match (&class.connection, refusal) {
            (Err(Unusable::Environment(why)), _) if !is_forbidden => {
                (Err(Unusable::Environment(blame_class(gateway, why))), None)
            }
            (connection, None) => (connection.clone(), None),
            (_, Some(refusal)) if !refusal.is_hold() => {
                (Err(Unusable::Unreadable(refusal.message.clone())), None)
            }
            // No context decides which Tyk a managed Gateway has. So its certificates are renewed, and new Pods are filled.
            (Ok(own), Some(refusal)) if class.managed.is_some() => {
                (Ok(Arc::clone(own)), Some(refusal.message.clone()))
            }
            (_, Some(GatewayRefusal { message, .. })) => {
                (Err(Unusable::Environment(message.clone())), Some(message.clone()))
            }
        };
        Self { connection, hold }
    }
}

fn blame_class(gateway: &Gateway, why: &str) -> String {
    format!("GatewayClass {}: {why}", gateway.class)
}

fn check_namespace(gateway: &Gateway, class: &ClassFacts) -> Option<String> {
    let namespace = &gateway.meta.key.namespace;
    (!class.namespaces.as_ref()?.contains(namespace)).then(|| {
        format!(
            "GatewayClass {} allows no Gateways of namespace {namespace}: the namespaces that it allows are in its \
             annotation {GATEWAY_NAMESPACES}",
            gateway.class
        )
    })
}

fn check_spec(view: &View<'_>, gateway: &Gateway) -> Option<Fault> {
    if !gateway.problems.is_empty() {
        let problems = messages::list(gateway.problems.iter().map(ToString::to_string));
        Some(("Invalid", problems))
    } else if let Some(why) = client_certificates::check_gateway(view, gateway) {
        Some(("Invalid", why))
    } else if view.settings.extensions.has(Extension::StaticAddresses) {
        addresses::type_fault(gateway).map(|why| ("UnsupportedAddress", why))
    } else {
        None
    }
}
