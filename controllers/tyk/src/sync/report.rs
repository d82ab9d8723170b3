//! Words the condition that shows each replica of a Tyk. Pure.

use reconcile_kit::Condition;

use crate::objects::Key;

/// The type of the condition, on a GatewayClass and its Gateways.
pub const REPLICAS_IN_SYNC: &str = "routewright.dev/ReplicasInSync";

/// The most Pods that a message names; those with trouble come first.
const NAMED: usize = 16;

/// How far one replica is. The worst comes first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReplicaState {
    /// It does not answer, for this reason.
    Unreachable(String),
    /// It answers, and has not confirmed every route.
    Behind,
    /// It has confirmed every route.
    InSync,
}

impl ReplicaState {
    /// Its name in metrics.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Unreachable(_) => "unreachable",
            Self::Behind => "behind",
            Self::InSync => "in_sync",
        }
    }
}

/// What is known about the replicas of one Tyk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum FleetReport {
    /// Nothing yet: the last condition stays.
    #[default]
    Unknown,
    /// One process, of which the condition Connected says enough.
    Single,
    /// The Service has several endpoints, and only its own address answers.
    NotAddressable(Key),
    /// The Pods behind a Service.
    Replicas {
        /// The Service.
        service: Key,
        /// The state and the name of each Pod, except terminating ones.
        pods: Vec<(ReplicaState, String)>,
        /// The number of APIs that are served without a route, in case a restore brings it back.
        spared: usize,
    },
}

impl FleetReport {
    /// Returns the condition; `None` if there is nothing to show.
    pub fn to_condition(&self) -> Option<Condition> {
        let (reason, message) = match self {
            Self::Unknown | Self::Single => return None,
            Self::NotAddressable(service) => (
                "ReplicasNotAddressable",
                format!(
                    "Service {service} has several Pods, and none answers at its own address, so each write reaches only one \
                     of them. Let the operator reach the Pods, or give them one shared folder, or run one replica"
                ),
            ),
            Self::Replicas { service, pods, .. } if pods.is_empty() => (
                "NoReplicas",
                format!(
                    "Service {service} has no Pod behind the port of the connection's URL. Check that Tyk runs, and check the \
                     Service's selector and ports"
                ),
            ),
            Self::Replicas {
                service,
                pods,
                spared,
            } => describe_pods(service, pods, *spared),
        };
        Some(Condition::new(
            REPLICAS_IN_SYNC,
            reason == "InSync",
            reason,
            message,
        ))
    }
}

fn describe_pods(service: &Key, pods: &[(ReplicaState, String)], spared: usize) -> (&'static str, String) {
    let mut pods: Vec<_> = pods.iter().collect();
    pods.sort();
    let describe = |(state, name): &&(ReplicaState, String)| match state {
        ReplicaState::Unreachable(why) => format!("{name} is unreachable ({why})"),
        ReplicaState::Behind => format!("{name} is behind"),
        ReplicaState::InSync => format!("{name} is in sync"),
    };
    let mut parts: Vec<String> = pods.iter().take(NAMED).map(describe).collect();
    if pods.len() > NAMED {
        parts.push(format!("and {} more", pods.len() - NAMED));
    }
    let (reason, remedy) = match pods.first() {
        Some((ReplicaState::Unreachable(_), _)) => (
            "ReplicaUnreachable",
            ". A Pod that is starting answers soon; otherwise check its log, its secret and the network policies",
        ),
        Some((ReplicaState::Behind, _)) => ("ReplicaBehind", ""),
        _ => ("InSync", ""),
    };
    let mut message = format!("Pods of Service {service}: {}{remedy}", parts.join("; "));
    if spared > 0 {
        message += &format!(
            ". APIs that are kept without a route: {spared}. They go five minutes after the operator's start, unless a restore \
             brings their routes back"
        );
    }
    (reason, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_replica_gives_the_reason_and_comes_first() {
        let pods = [
            (ReplicaState::InSync, "a"),
            (ReplicaState::Behind, "b"),
            (ReplicaState::Unreachable("refused".into()), "c"),
        ];
        let report = |count| {
            let pods = pods
                .iter()
                .take(count)
                .map(|(state, name)| (state.clone(), (*name).to_owned()));
            FleetReport::Replicas {
                service: Key::new("tyk", "gw"),
                pods: pods.collect(),
                spared: 0,
            }
            .to_condition()
            .unwrap()
        };
        assert_eq!(
            [0, 1, 2, 3].map(|count| report(count).reason),
            ["NoReplicas", "InSync", "ReplicaBehind", "ReplicaUnreachable"]
        );
        let start = "Pods of Service tyk/gw: c is unreachable (refused); b is behind; a is in sync.";
        assert!(report(3).message.starts_with(start));
    }
}
