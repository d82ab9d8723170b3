//! The result of `cleanup --tyk`, as it is printed. Pure.

use std::fmt;

use routewright_tyk::{controllers::gatewayclass::FINALIZER as CLASS_FINALIZER, objects::Key};

/// An API that may still be in Tyk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemainingApi {
    /// Its id.
    pub id: String,
    /// Its route.
    pub route: Key,
    /// The context that leads to its Tyk.
    pub context: Key,
    /// The reason why it was not deleted.
    pub why: String,
}

impl fmt::Display for RemainingApi {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "left in Tyk: {} of {}, by OperatorContext {}: {}",
            self.id,
            self.route.route_title(),
            self.context,
            self.why
        )
    }
}

/// The counts and the failures of a cleanup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// APIs and policies that are gone from Tyk.
    pub deleted: usize,
    /// APIs that may still be there.
    pub left: Vec<RemainingApi>,
    /// One message for each Pod or Tyk that could not be searched for further APIs.
    pub unlisted: Vec<String>,
    /// Recorded ids under which Tyk has an API of another owner, each with that owner.
    pub foreign: Vec<RemainingApi>,
    /// HTTPRoutes without the finalizer now.
    pub routes: usize,
    /// GRPCRoutes without the finalizer now.
    pub grpc_routes: usize,
    /// Keys of TykSessions that are gone from Tyk.
    pub revoked: usize,
    /// SecurityPolicies and TykSessions without the finalizer now.
    pub access_objects: usize,
    /// Entries removed from status.parents, and from status.ancestors of policies.
    pub entries: usize,
    /// GatewayClasses without the finalizer now.
    pub classes: usize,
    /// GatewayClasses, Gateways and definitions whose conditions were withdrawn.
    pub withdrawn: usize,
    /// One message for each object that could not be patched.
    pub refused: Vec<String>,
}

impl Report {
    /// Whether the cleanup is complete.
    pub fn is_clean(&self) -> bool {
        self.left.is_empty() && self.unlisted.is_empty() && self.refused.is_empty()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "APIs deleted from Tyk: {}", self.deleted)?;
        writeln!(f, "HTTPRoutes freed of their finalizer: {}", self.routes)?;
        if self.grpc_routes > 0 {
            writeln!(f, "GRPCRoutes freed of their finalizer: {}", self.grpc_routes)?;
        }
        if self.access_objects > 0 {
            writeln!(f, "keys revoked: {}", self.revoked)?;
            writeln!(
                f,
                "SecurityPolicies and TykSessions freed of their finalizer: {}",
                self.access_objects
            )?;
        }
        writeln!(f, "entries removed from status.parents: {}", self.entries)?;
        writeln!(f, "GatewayClasses freed of {CLASS_FINALIZER}: {}", self.classes)?;
        write!(
            f,
            "GatewayClasses, Gateways, TykOasApiDefinitions whose status was cleared: {}",
            self.withdrawn
        )
    }
}
