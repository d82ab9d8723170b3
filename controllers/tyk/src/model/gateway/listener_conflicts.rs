//! Finds the listeners that cannot stand together: within one Gateway or ListenerSet, and beside those that come before it.

use crate::{
    model::{common::messages, engine::facts::Fault},
    objects::{Gateway, Key, Kind, gateway::Listener},
};

/// The Gateway or ListenerSet whose spec has the listeners.
pub(in crate::model) struct ListenerOwner<'a> {
    pub(in crate::model) key: &'a Key,
    pub(in crate::model) listeners: &'a [Listener],
    /// For a ListenerSet, the listeners that win a conflict with its own. `None` for a Gateway.
    pub(in crate::model) earlier: Option<&'a [&'a Listener]>,
}

impl<'a> ListenerOwner<'a> {
    pub(in crate::model) fn of_gateway(gateway: &'a Gateway) -> Self {
        Self {
            key: &gateway.meta.key,
            listeners: &gateway.listeners,
            earlier: None,
        }
    }

    pub(super) fn kind(&self) -> Kind {
        self.earlier.map_or(Kind::Gateway, |_| Kind::ListenerSet)
    }
}

/// Checks the protocol and TLS mode of a listener.
pub(super) fn protocol_fault(listener: &Listener) -> Option<Fault> {
    let wrong = match listener.protocol.as_str() {
        "HTTP" => return None,
        "HTTPS" => {
            let mode = listener.tls.as_ref().map_or("Terminate", |tls| tls.mode.as_str());
            if mode == "Terminate" {
                return None;
            }
            format!("tls.mode {mode} is not supported; use Terminate")
        }
        other => format!("protocol {other} is not supported; use HTTP or HTTPS"),
    };
    Some(("UnsupportedProtocol", wrong))
}

/// Whether a listener takes part in conflicts. An invalid one does not: an unreadable hostname would look like "any host".
pub(super) fn can_conflict(listener: &Listener) -> bool {
    listener.problems.is_empty() && protocol_fault(listener).is_none()
}

/// Finds a conflict with a listener of the Gateway or of an older ListenerSet. The earlier listener keeps serving.
pub(super) fn conflict_with_earlier(this: &Listener, earlier: &[&Listener]) -> Option<Fault> {
    let on_port = earlier
        .iter()
        .filter(|other| other.port == this.port && can_conflict(other));
    let mut on_port = on_port.filter(|_| this.problems.is_empty());
    let (reason, taken, remedy) = if on_port.clone().any(|other| other.protocol != this.protocol) {
        ("ProtocolConflict", "another protocol", "port")
    } else if on_port.any(|other| other.hostname == this.hostname) {
        ("HostnameConflict", "the same hostname", "hostname or port")
    } else {
        return None;
    };
    let message = format!(
        "port {} has {taken} on a listener of the Gateway or of an older ListenerSet; choose another {remedy}",
        this.port
    );
    Some((reason, message))
}

/// Finds the hostname of a ListenerSet's listener on any port of another owner. Tyk's main port serves all of them, so the set's
/// routes would get that owner's requests.
pub(super) fn conflict_on_main_port(this: &Listener, earlier: &[&Listener]) -> Option<Fault> {
    let is_same = |other: &&&Listener| {
        can_conflict(other) && this.hostname.is_some() && other.hostname == this.hostname
    };
    let other = earlier.iter().find(is_same).filter(|_| can_conflict(this))?;
    let message = format!(
        "port {} has the same hostname on a listener of the Gateway or of an older ListenerSet, and one port of Tyk serves \
         both; choose another hostname, or give the listeners ports of their own (extension data-planes)",
        other.port
    );
    Some(("HostnameConflict", message))
}

/// Conflicts on one port: every listener that has one is refused.
pub(super) fn conflict_within(index: usize, listeners: &[Listener]) -> Option<Fault> {
    let this = listeners.get(index).filter(|this| can_conflict(this))?;
    let others: Vec<&Listener> = listeners
        .iter()
        .enumerate()
        .filter(|(i, other)| *i != index && other.port == this.port && can_conflict(other))
        .map(|(_, other)| other)
        .collect();
    let named = |found: Vec<&Listener>| messages::list(found.iter().map(|l| l.name.clone()));
    let by_protocol: Vec<_> = others
        .iter()
        .copied()
        .filter(|other| other.protocol != this.protocol)
        .collect();
    if !by_protocol.is_empty() {
        let message = format!(
            "port {} has another protocol on listener {}; one of them needs another port",
            this.port,
            named(by_protocol)
        );
        return Some(("ProtocolConflict", message));
    }
    let by_host: Vec<_> = others
        .into_iter()
        .filter(|other| other.hostname == this.hostname)
        .collect();
    (!by_host.is_empty()).then(|| {
        let message = format!(
            "port {} has the same hostname on listener {}; one of them needs another hostname or port",
            this.port,
            named(by_host)
        );
        ("HostnameConflict", message)
    })
}
