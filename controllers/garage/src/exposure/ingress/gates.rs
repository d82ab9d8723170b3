//! The flag for Ingresses, and the conditions of a bucket that cannot have one.

use crate::exposure::site::{
    condition::Reason,
    gates::{ClosedGate, Gates},
};

pub(crate) const INGRESS_GATES: Gates = Gates {
    flag: "enable-ingress",
    flag_off: ClosedGate {
        reason: Reason::IngressDisabled,
        message: "Ingress support is switched off: start the operator with --enable-ingress (chart value ingress.enabled), \
                  or use spec.websiteExposure.gateway",
    },
    api_absent: ClosedGate {
        reason: Reason::ReconcileFailed,
        message: "the API server does not serve networking.k8s.io/v1 Ingress",
    },
};
