//! The result of the decision, as data. `situation` makes it.

use std::time::Duration;

use crate::exposure::{
    ingress::class::IngressClasses,
    observe::{live_site::LiveSite, sharing::SharedHostname},
    site::{
        blocked::Blocked,
        resolved::{Parent, Resolved},
    },
};

/// The access of a controller to its kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Its flag is on and its kind is served.
    Full,
    /// Its flag is off.
    FlagOff,
    /// Its kind is not served, so there is no object of it.
    NotServed,
    /// It is not known yet whether its kind is served.
    Unknown,
}

/// A website as it was observed, and its fate.
#[derive(Clone, Debug, PartialEq)]
pub struct Decision {
    pub(crate) site: LiveSite,
    pub(crate) fate: Fate,
}

/// The action of one controller on the children of its kind.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Fate {
    /// The children get their wanted form.
    Serve(Box<Serving>),
    /// The route stays as it is until these parents have accepted a probe of its change.
    Probe {
        resolved: Box<Resolved>,
        parents: Vec<Parent>,
    },
    /// The child stays as it is, and is not created.
    Keep { cause: Cause, surplus: Surplus },
    /// All children go.
    Remove {
        cause: Cause,
        /// The child may exist although the cache lacks it, because another client may have stripped its labels.
        verify: bool,
    },
}

/// The reason why a controller does not serve a site.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Cause {
    /// The bucket is not created yet, is paused, or orphans its children.
    SetAside,
    /// The other controller writes the status. An unwanted child is left behind while its flag is off.
    OtherKind { is_left_behind: bool },
    /// No exposure is asked for, or the bucket is being deleted.
    Unwanted { is_left_behind: bool },
    /// The API server has refused the write that would protect the child.
    Unprotected,
    /// Nothing can be exposed now.
    Blocked(Box<Blockage>),
}

/// A block, with the facts that its report needs.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Blockage {
    pub blocked: Blocked,
    /// Hostnames that the kept child still serves.
    pub serving: Vec<String>,
    /// The time until the block ends by itself.
    pub ends_in: Option<Duration>,
    /// While the cluster is away: the facts by which the live children are judged.
    pub outage: Option<Surroundings>,
}

impl From<Blocked> for Blockage {
    fn from(blocked: Blocked) -> Self {
        Self {
            blocked,
            serving: Vec::new(),
            ends_in: None,
            outage: None,
        }
    }
}

/// The routes that go although the child is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Surplus {
    Nothing,
    Probe,
    ProbeAndRedirects,
}

/// A site that is served.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Serving {
    pub resolved: Resolved,
    pub around: Surroundings,
    /// A probe of this change was accepted.
    pub follows_probe: bool,
    /// The time until the next look.
    pub recheck: Option<Duration>,
}

/// The facts outside of a child that decide whether visitors reach the site.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Surroundings {
    /// Not asked for a route.
    pub classes: IngressClasses,
    /// Why the backend leads nowhere, if that is certain.
    pub dead_end: Option<String>,
    /// Hostnames that another bucket exposes too.
    pub shared: Vec<SharedHostname>,
    /// Load-balancer addresses to show in place of the live ones.
    pub held_addresses: Option<Vec<String>>,
}
