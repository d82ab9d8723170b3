//! Knows which certificates Tyk does not serve, and takes Programmed from the listeners that need them. The controllers of
//! ports and routes report here; those of Gateways and ListenerSets read. Sends no request.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use jiff::Timestamp;
use reconcile_kit::{Condition, Object, Outcome, Report};
use tokio::sync::watch;

use crate::{
    objects::{Key, reported::was_true},
    verdict::{CertificateUse, GatewayPorts, ListenerVerdict},
};

/// The longest wait before a certificate is sent again, after a failure that may pass.
pub(super) const CERTIFICATE_RETRY: Duration = Duration::from_secs(10);
/// The longest wait of a route for the port APIs that take over its certificates.
const HANDOVER: Duration = Duration::from_secs(10);
/// A certificate that expires later needs no timer yet. The limit keeps the timer within the range of the queue.
const LONGEST_TIMER: Duration = Duration::from_secs(400 * 24 * 3600);

/// The part of a listener's message that marks an expired certificate.
pub const CERTIFICATE_EXPIRED: &str = "expired at";
/// The part of a listener's message that marks a kind of key that Tyk cannot serve.
pub const KEY_UNSUPPORTED: &str = "has an Ed25519 key, which Tyk cannot serve; issue it with RSA or ECDSA";

/// A certificate that Tyk does not serve for a Gateway.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct CertificateFault {
    pub(super) gateway: Key,
    pub(super) used: CertificateUse,
    pub(super) why: String,
}

#[derive(Default)]
struct TykAnswers {
    /// The port APIs that Tyk last answered about, by Gateway.
    ports: BTreeMap<Key, Arc<GatewayPorts>>,
    /// By the owner of the job: a route, or the port owner of a Gateway. No list is empty.
    faults: BTreeMap<Key, Vec<CertificateFault>>,
}

/// Tyk's answers about certificates. Cheap to clone.
#[derive(Clone)]
pub(super) struct Handshakes {
    answers: watch::Sender<TykAnswers>,
    /// Learns of each Gateway whose listeners may have changed.
    notify: Arc<dyn Fn(&Key) + Send + Sync>,
}

impl Default for Handshakes {
    fn default() -> Self {
        Self::new(|_| {})
    }
}

impl Handshakes {
    pub(super) fn new(notify: impl Fn(&Key) + Send + Sync + 'static) -> Self {
        Self {
            answers: watch::Sender::default(),
            notify: Arc::new(notify),
        }
    }

    /// Replaces the faults that the jobs of one owner have met.
    pub(super) fn record_faults(&self, owner: &Key, faults: Vec<CertificateFault>) {
        let mut old = Vec::new();
        let has_changed = self.answers.send_if_modified(|answers| {
            old = answers.faults.remove(owner).unwrap_or_default();
            if !faults.is_empty() {
                answers.faults.insert(owner.clone(), faults.clone());
            }
            old != faults
        });
        if has_changed {
            old.iter()
                .chain(&faults)
                .for_each(|fault| (self.notify)(&fault.gateway));
        }
    }

    pub(super) fn record_ports(&self, ports: &Arc<GatewayPorts>, faults: Vec<CertificateFault>) {
        self.record_faults(&ports.gateway.to_port_owner(), faults);
        let is_new = self.answers.send_if_modified(|answers| {
            answers
                .ports
                .insert(ports.gateway.clone(), Arc::clone(ports))
                .as_ref()
                != Some(ports)
        });
        if is_new {
            (self.notify)(&ports.gateway);
        }
    }

    pub(super) fn forget_ports(&self, gateway: &Key) {
        self.record_faults(&gateway.to_port_owner(), Vec::new());
        self.answers
            .send_if_modified(|answers| answers.ports.remove(gateway).is_some());
    }

    /// Waits until Tyk serves embedded certificates for a Gateway. Until then, the old documents of its routes supply them.
    /// Returns whether it does.
    pub(super) async fn await_embedded(&self, gateway: &Key) -> bool {
        let owner = gateway.to_port_owner();
        let is_served = |answers: &TykAnswers| {
            answers.ports.get(gateway).is_some_and(|ports| ports.is_embedded)
                && !answers.faults.contains_key(&owner)
        };
        let mut answers = self.answers.subscribe();
        tokio::time::timeout(HANDOVER, answers.wait_for(is_served))
            .await
            .is_ok()
    }

    /// Returns the listeners of a Gateway or ListenerSet with Programmed as Tyk has confirmed it, and adjusts the report of
    /// their owner. `ports` are the Gateway's present port APIs.
    pub(super) fn judge_listeners(
        &self,
        report: &mut Report,
        owner: &impl Object,
        (gateway, ports): (&Key, Option<&Arc<GatewayPorts>>),
        listeners: &[ListenerVerdict],
    ) -> Vec<ListenerVerdict> {
        let answers = self.answers.borrow();
        let faults = answers.faults.values().flatten();
        let faults: Vec<_> = faults.filter(|fault| fault.gateway == *gateway).collect();
        let is_written = ports.is_none() || answers.ports.get(gateway) == ports;
        let written = owner.status_field("listeners").filter(|_| !is_written);
        let now = Timestamp::now();
        let mut judged = listeners.to_vec();
        for listener in judged.iter_mut().filter(|one| !one.certificates.is_empty()) {
            // A renewal, a neighbour's change or a restart does not take Programmed back.
            let is_confirmed = is_written
                || was_true(
                    written.as_ref(),
                    ("name", &listener.name),
                    "Programmed",
                    owner.meta().generation,
                );
            let Some(fault) = find_fault(&listener.certificates, &faults, is_confirmed, now) else {
                continue;
            };
            let message = format!("listener {}: {}", listener.name, fault.message);
            let of_owner = Condition::new("Programmed", false, fault.reason, message);
            if withdraw(&mut listener.conditions, fault) {
                withdraw(&mut report.conditions, of_owner);
            }
        }
        let ends = listeners.iter().flat_map(|one| &one.certificates);
        let left =
            ends.filter_map(|used| Duration::try_from(used.certificate.expires?.duration_since(now)).ok());
        if let Some(left) = left.min().filter(|left| *left < LONGEST_TIMER) {
            report.outcome = Outcome::RequeueAfter(left + Duration::from_secs(1));
        }
        judged
    }
}

/// Replaces Programmed if it is True, and returns whether it was.
fn withdraw(conditions: &mut [Condition], fault: Condition) -> bool {
    let is_programmed = |one: &&mut Condition| one.type_ == "Programmed" && one.status == true.into();
    conditions
        .iter_mut()
        .find(is_programmed)
        .map(|one| *one = fault)
        .is_some()
}

/// Returns Programmed=False if a handshake with one of these certificates would fail.
fn find_fault(
    certificates: &[CertificateUse],
    faults: &[&CertificateFault],
    is_confirmed: bool,
    now: Timestamp,
) -> Option<Condition> {
    let refuse = |reason, message: String| Some(Condition::new("Programmed", false, reason, message));
    for used in certificates {
        let subject = format!("the certificate of Secret {}", used.secret);
        if let Some(end) = used.certificate.expires.filter(|end| *end < now) {
            return refuse(
                "Invalid",
                format!("{subject} {CERTIFICATE_EXPIRED} {end}; renew it"),
            );
        }
        if used.certificate.is_ed25519 {
            return refuse("Invalid", format!("{subject} {KEY_UNSUPPORTED}"));
        }
        if let Some(fault) = faults.iter().find(|fault| fault.used == *used) {
            return refuse("Pending", format!("Tyk does not have {subject}: {}", fault.why));
        }
    }
    refuse("Pending", "Tyk has not confirmed the certificates yet".to_owned()).filter(|_| !is_confirmed)
}
