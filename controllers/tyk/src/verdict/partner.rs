//! The link between two routes while a host and path change hands. The index finds it, and sync obeys it. Data only.

use std::sync::Arc;

use super::RouteVerdict;
use crate::objects::Key;

/// Another route whose change must reach Tyk in the same reload, because a host and path change hands.
#[derive(Clone, Debug, PartialEq)]
pub struct Partner {
    /// The other route.
    pub route: Key,
    /// The verdict of a route that takes over; `None` for one that is being deleted.
    pub wanted: Option<Arc<RouteVerdict>>,
}
