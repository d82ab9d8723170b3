//! The plans of the APIs that act before a leaf does. Plain data; `model::ranked::gates` decides it.

use std::sync::Arc;

use crate::objects::{limit_filter::RuleLimits, route::Method};

/// What stands in front of a leaf with a gate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gating {
    /// The limits of the leaf's rules.
    pub limits: Option<Arc<RuleLimits>>,
    /// A limiter applies them, because the leaf cannot.
    pub has_limiter: bool,
    /// A request that offers h2c loses that offer first.
    pub diverts_h2c: bool,
}

/// The settings of a gate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gate {
    /// The id of the limiter or the leaf.
    pub next: String,
    /// The limits that the next API applies.
    pub limits: Option<Arc<RuleLimits>>,
    /// The requests that go elsewhere while the gate is public.
    pub diversion: Option<Diversion>,
    /// The gate removes the header `Upgrade`.
    pub drops_upgrade: bool,
}

/// The requests that a gate leaves to another API. Tyk decides by one header only.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Diversion {
    /// Those of a CORS filter.
    Preflights(Preflights),
    /// Those that offer h2c, for the side gate with this id.
    H2c(String),
}

/// The settings of a limiter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limiter {
    /// The id of the leaf.
    pub leaf: String,
    /// The limits to apply.
    pub limits: Arc<RuleLimits>,
}

/// The API that answers the preflights for a leaf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Preflights {
    /// The API's id.
    pub id: String,
    /// The methods that a preflight may ask for. Empty for any.
    pub methods: Vec<Method>,
}
