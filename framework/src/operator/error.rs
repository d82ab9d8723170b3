//! The reasons why an operator does not start. Errors of a reconcile live in `crate::error`.

use crate::kind::ApiKind;
use crate::run::leadership::InvalidLease;

/// A mistake in the configuration or the wiring of an operator.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The kubeconfig gives no client.
    #[error("cannot create a Kubernetes client: {0}")]
    Client(#[from] kube::Error),
    /// The settings of the election contradict each other.
    #[error(transparent)]
    Lease(#[from] InvalidLease),
    /// The address for probes or metrics cannot be opened.
    #[error(transparent)]
    #[cfg(feature = "server")]
    Serve(#[from] crate::run::probes::ServeError),
    /// The name of the operator, the instance or a controller cannot be a label value.
    #[error("the name {0:?} is not a DNS label: use 1 to 63 lower-case letters, digits and inner hyphens")]
    InvalidName(String),
    /// Two controllers would share their metrics and their field manager.
    #[error("two controllers are named {0:?}: give each its own NAME")]
    DuplicateName(&'static str),
    /// Each write would remove the other controller's part of the status.
    #[error("two different status contracts for {1} use the field manager {0:?}: give each its own manager")]
    SharedManager(&'static str, ApiKind),
    /// The controller would never start.
    #[error(
        "the controller {0:?} requires {1}, but the operator does not follow that kind: add it to Operator::presence"
    )]
    NotFollowed(String, ApiKind),
}
