//! Decides about authentication, policies and keys. Pure; `controllers::access` and `controllers::httproute` carry it out.
//!
//! A policy names routes. `policy` turns them into the ids of their APIs, and builds a document that sync gives every Pod like
//! an API. A key lives in Redis, so `session` only describes it. `authentication` tells key routes from JWT routes, and
//! `admission` which policy can open them. `record` is the annotation in which both kinds remember what they have written, and
//! `last_valid` the one that outlasts a refused edit.
//!
//! `filter` turns an AuthenticationFilter into a document, and `filter_policies` builds the policies of both kinds of filter.
//! `demands` words what each rule of a route asks for.
//! `standby` decides which APIs must not stay open while their route cannot be written, and `destinations` reads where they lead.
//!
//! `schemes` reads the security schemes of a document as Tyk does, and `slips` finds the mistakes in them. `jwt` tells a route
//! that Tyk does not treat its valid tokens as intended.

pub mod admission;
pub mod authentication;
pub(crate) mod claims;
pub mod demands;
mod destinations;
pub mod filter;
pub mod filter_policies;
pub mod jwt;
pub mod key_sets;
pub mod last_valid;
pub mod policy;
pub mod record;
mod schemes;
pub mod session;
pub mod slips;
pub(crate) mod standby;

use std::collections::BTreeMap;

use reconcile_kit::Condition;
use routewright_crds::Open;

use crate::objects::{Key, Quoted};

/// The type of the one condition of both kinds.
pub const READY: &str = "Ready";

/// The most faults that a condition names.
const SHOWN: usize = 8;

/// A cause of `Ready=False`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessFault {
    /// The reason of the condition.
    pub reason: &'static str,
    /// The field, the cause and the remedy.
    pub message: String,
}

impl AccessFault {
    pub(crate) fn new(reason: &'static str, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { reason, message }
    }

    fn invalid(message: impl Into<String>) -> Self {
        Self::new("InvalidSpec", message)
    }

    /// Describes two policies of one client that limit the same route differently.
    fn of_overlap(field: &str, [first, second]: [&Key; 2], route: &Key) -> Self {
        let message = format!(
            "{field}: the SecurityPolicies {first} and {second} both open {}, and Tyk applies only the more generous rate and quota; leave the route to one policy with both limits",
            route.route_title()
        );
        Self::new("OverlappingPolicies", message)
    }
}

/// Returns `Ready`: False with the reason of the first fault, or else True with `success`.
pub fn build_ready(faults: &[AccessFault], success: &str) -> Condition {
    let shown: Vec<&str> = faults
        .iter()
        .take(SHOWN)
        .map(|fault| fault.message.as_str())
        .collect();
    let messages = match faults.len() - shown.len() {
        0 => shown.join("; "),
        more => format!("{}; and {more} more", shown.join("; ")),
    };
    match faults.first() {
        Some(first) => Condition::new(READY, false, first.reason, messages),
        None => Condition::new(READY, true, READY, success),
    }
}

/// Precedes the name of an unknown field that the user wrote one level above the spec.
pub(crate) const BESIDE_SPEC: &str = "../";

fn refuse_unknown(path: &str, other: &BTreeMap<String, Open>) -> Vec<AccessFault> {
    other
        .keys()
        .map(|name| match name.strip_prefix(BESIDE_SPEC) {
            Some(name) => format!("{}: is outside of spec; move or remove the field", Quoted(name)),
            None => format!("{path}.{}: is not supported; remove the field", Quoted(name)),
        })
        .map(AccessFault::invalid)
        .collect()
}

/// Refuses the field `namespace` of a reference that leaves the namespace `own`.
fn refuse_foreign(path: &str, namespace: Option<&str>, own: &str) -> Option<AccessFault> {
    let message = format!("{path}.namespace: only the object's own namespace is allowed; remove the field");
    namespace
        .filter(|namespace| !namespace.is_empty() && *namespace != own)
        .map(|_| AccessFault::new("RefNotPermitted", message))
}
