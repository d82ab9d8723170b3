//! The flag for HTTPRoutes, and the conditions of a bucket that cannot have one.

use crate::{
    exposure::site::{
        condition::Reason,
        gates::{ClosedGate, Gates},
    },
    phrases::INSTALL_GATEWAY_API,
};

pub(crate) const ROUTE_GATES: Gates = Gates {
    flag: "enable-gateway-api",
    flag_off: ClosedGate {
        reason: Reason::GatewayAPIUnavailable,
        message: "Gateway API support is switched off: start the operator with --enable-gateway-api (chart value \
                  gatewayAPI.enabled), or use spec.websiteExposure.ingress",
    },
    api_absent: ClosedGate {
        reason: Reason::GatewayAPIUnavailable,
        message: INSTALL_GATEWAY_API,
    },
};
