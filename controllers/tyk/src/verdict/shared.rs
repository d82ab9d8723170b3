//! The APIs that all routes of a Gateway share, and the memory that its routes need. Plain data.
//!
//! Tyk gives each API with a script an engine, and builds that again at every reload. So only these APIs have scripts. They hold
//! nothing of any route: each request brings its settings along.

use std::sync::Arc;

use super::{
    ApiPlan, Connection,
    ranked::{Mirroring, Transport},
};

/// What a Gateway needs of shared APIs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SharedDemand {
    /// Tyk runs no scripts for the Gateway; earlier shared APIs are removed.
    None,
    /// The connection cannot be read, so existing shared APIs stay, as those of the routes do.
    Keep,
    /// The Gateway gets these APIs.
    Serve(Arc<SharedApis>),
}

impl SharedDemand {
    /// Lists the APIs to write.
    pub fn list_plans(&self) -> &[ApiPlan] {
        match self {
            Self::Serve(apis) => &apis.plans,
            Self::None | Self::Keep => &[],
        }
    }
}

/// The shared APIs of one Gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedApis {
    /// The Tyk to write them to.
    pub connection: Arc<Connection>,
    /// The APIs that some route uses.
    pub plans: Vec<ApiPlan>,
    /// A route keeps documents that no plan describes. Those may use any shared API, so none is removed.
    pub has_kept_routes: bool,
}

/// A reason for which a route depends on shared APIs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SharedUse {
    Redirects,
    /// The mirrored requests go on in this protocol.
    Mirrors(Transport),
    /// The route's documents are kept, and so unknown.
    Unknown,
}

/// The key of the API that answers redirects, in its id.
pub(crate) const REDIRECTS: &str = "redirects";

impl ApiPlan {
    /// Returns what the requests of this API need of the shared APIs.
    pub(crate) fn find_shared_use(&self) -> Option<SharedUse> {
        let leaf = self.ranked.as_ref()?.role.as_leaf()?;
        match leaf.mirroring {
            Some(Mirroring::Original(transport)) => Some(SharedUse::Mirrors(transport)),
            _ => leaf.is_scripted_redirect().then_some(SharedUse::Redirects),
        }
    }
}

/// The memory that a Pod of a managed Gateway needs for the routes, in MiB.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemoryEstimate {
    /// The need during a reload, without that of requests.
    pub needed: u64,
    /// The memory limit of Tyk's container.
    pub limit: u64,
    /// The namespace whose routes need most; empty without routes.
    pub costliest: String,
}
