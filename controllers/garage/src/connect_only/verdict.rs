//! The phase, reason and message of a handle. Pure: the controller sends the probe.

use std::time::Duration;

use crate::admin::{AdminError, AdminErrorClass, ClusterHealth, Endpoint};

/// The interval between probes, in every phase.
pub const HANDLE_INTERVAL: Duration = Duration::from_secs(60);

reconcile_kit::named_enum! {
    /// Whether the handle can be used.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum HandlePhase {
        /// The Admin API answers and takes the token.
        Running,
        /// It cannot be used yet; the reason says why.
        Pending,
    }
}

reconcile_kit::named_enum! {
    /// The reason in a handle's condition `Ready`.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum HandleReason {
        /// The Admin API answers and takes the token.
        AdminAPIReachable,
        /// A field of the spec is missing or wrong.
        InvalidSpec,
        /// The GarageCluster that the handle refers to does not exist.
        ClusterNotFound,
        /// The Secret or its key does not exist.
        TokenNotFound,
        /// The Secret could not be read.
        TokenUnreadable,
        /// The value in the Secret is not a token.
        InvalidToken,
        /// Garage does not take the token.
        Unauthorized,
        /// No usable answer.
        AdminAPIUnreachable,
        /// Something answers that is not Garage's Admin API v2.
        NotGarage,
    }
}

/// Phase, reason and message of a handle, and when to look again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandleVerdict {
    /// status.phase
    pub phase: HandlePhase,
    /// The reason of the condition.
    pub reason: HandleReason,
    /// Names cause and remedy; stable from probe to probe.
    pub message: String,
    /// Look again after this time even if nothing changes.
    pub retry: Duration,
}

impl HandleVerdict {
    fn running(message: String) -> Self {
        Self {
            phase: HandlePhase::Running,
            ..Self::pending(HandleReason::AdminAPIReachable, message)
        }
    }

    pub(super) fn pending(reason: HandleReason, message: String) -> Self {
        Self {
            phase: HandlePhase::Pending,
            reason,
            message,
            retry: HANDLE_INTERVAL,
        }
    }
}

/// Judges a handle by the answer to `GetClusterHealth`.
#[must_use]
pub fn judge_probe(endpoint: &Endpoint, probe: &Result<ClusterHealth, AdminError>) -> HandleVerdict {
    match probe {
        Ok(health) => HandleVerdict::running(describe_health(endpoint, health)),
        Err(error) => HandleVerdict::pending(reason_of(error.class()), error.to_string()),
    }
}

/// Judges a handle whose token may read buckets but not the cluster's health. Buckets need no more.
pub(super) fn judge_probe_without_health(endpoint: &Endpoint) -> HandleVerdict {
    HandleVerdict::running(format!(
        "Garage Admin API {endpoint} answers; the scope of the token lacks GetClusterHealth, so the health of the \
         cluster is not known"
    ))
}

fn describe_health(endpoint: &Endpoint, health: &ClusterHealth) -> String {
    let state = match health.status.as_str() {
        "healthy" => return format!("Garage Admin API {endpoint} answers"),
        _ if health.partitions == 0 => "no layout has been applied, so no bucket can be made",
        "degraded" => "Garage calls its cluster degraded",
        "unavailable" => "Garage calls its cluster unavailable: some partitions have no quorum",
        // The status is not quoted: a tenant chooses the endpoint.
        _ => "Garage calls its cluster neither healthy nor degraded nor unavailable",
    };
    format!("Garage Admin API {endpoint} answers, but {state}")
}

fn reason_of(class: AdminErrorClass) -> HandleReason {
    match class {
        AdminErrorClass::Unauthorized => HandleReason::Unauthorized,
        AdminErrorClass::Garbage
        | AdminErrorClass::TooLarge
        | AdminErrorClass::Redirect
        | AdminErrorClass::Invalid
        | AdminErrorClass::NotFound
        | AdminErrorClass::Conflict
        | AdminErrorClass::AliasTaken
        | AdminErrorClass::NotEmpty => HandleReason::NotGarage,
        AdminErrorClass::Unavailable
        | AdminErrorClass::Timeout
        | AdminErrorClass::Connect
        | AdminErrorClass::Fenced => HandleReason::AdminAPIUnreachable,
    }
}
