//! The replacements for kept APIs that must not stay open, and the documents that they spare. Only data lives here.

use std::sync::Arc;

use super::ApiPlan;
use crate::objects::Key;

/// An API that answers 500, and replaces the API of its id unless Tyk's document deserves to stay. Only Tyk knows what that
/// document demands, so the route's reconcile reads it and decides.
#[derive(Clone, Debug, PartialEq)]
pub struct Standby {
    /// The plan of the replacement.
    pub plan: ApiPlan,
    /// The documents that stay.
    pub spared: Spared,
}

/// The kept APIs of a route for which no [`Standby`] can be planned, because the model lacks their connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnplannedLeaves(pub(crate) Vec<UnplannedLeaf>);

/// A kept API that serves a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnplannedLeaf {
    pub id: String,
    pub gateway: Key,
    /// `None` for Tyk's main port.
    pub port: Option<u16>,
    pub host: Option<String>,
    pub path: String,
    /// `None` if any document may stay.
    pub spared: Option<Spared>,
    /// The ids of the other APIs to which `spared` applies: its public copy, and the hops of a login.
    pub others: Vec<String>,
}

/// The documents that a [`Standby`] leaves in Tyk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Spared {
    /// None.
    Nothing,
    /// Those that demand a credential.
    Protected,
    /// Those that demand a credential of every request to the backend.
    WhollyProtected,
    /// Those that were made from a filter with this digest of its checks.
    Filtered(String),
    /// Those that check the networks with this digest, and that the second value spares too.
    Listed(String, Option<Box<Spared>>),
    /// Protected ones, and those that were made from this definition, which may ask for no credential.
    ProtectedOrFrom(Key),
    /// Wholly protected ones, and those that send every request to a login.
    LeadingTo {
        /// The addresses of the login, as `host:port`.
        authorities: Arc<[String]>,
        /// A document may also lead to hops, which are judged by themselves.
        has_hops: bool,
    },
}
