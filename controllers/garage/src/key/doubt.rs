//! Decides whether a key that Garage denies is really gone. Pure.
//!
//! A node that is behind denies a key for a moment, so the denial must last. A wrong or empty Garage denies it for any
//! time, so Garage must also show a *witness*: a bucket or another key that the object knows.

use jiff::SignedDuration;

use super::{
    decide::KeySituation,
    problem::KeyReason,
    step::{Decided, KeyStep},
};
use crate::admin::KeyId;

/// The time after which a deleted object stops waiting for a witness, so that it cannot block its namespace.
const PATIENCE: SignedDuration = SignedDuration::from_mins(5);

fn refuse_as_lost<T>(id: &KeyId, remedy: &str) -> Decided<T> {
    let message = format!("Garage does not have the key {id}{remedy}");
    Err(KeyStep::refuse(KeyReason::KeyLost.because(message)))
}

const ASKS_AGAIN: &str = "; Routewright changes nothing until a later answer confirms this";
const CHECK_GARAGE: &str = ", nor a bucket that shows it to be the right Garage; check the address in the GarageCluster and \
                            the data of Garage";

impl KeySituation<'_> {
    /// Whether this process deleted the key.
    pub(super) fn has_deleted(&self, id: &KeyId) -> bool {
        self.observed.deleted.contains(id) || self.wanted.absences.is_deleted(id.as_str())
    }

    /// Whether Garage denies the key now, and did so some time ago.
    pub(super) fn stays_missing(&self, id: &KeyId) -> Decided<bool> {
        Ok(self.observed.find_key(id)?.is_none()
            && (self.has_deleted(id) || self.wanted.absences.is_confirmed(id.as_str())))
    }

    fn has_witness(&self) -> Decided<bool> {
        for id in self.record.keys() {
            if self.has_deleted(id) || self.observed.find_key(id)?.is_some() {
                return Ok(true);
            }
        }
        for id in &self.wanted.witnesses {
            let exists = self.observed.witnesses.get(id);
            if *exists.ok_or_else(|| KeyStep::FindWitness(id.clone()))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Completes once a missing key may be replaced.
    pub(super) fn confirm_loss(&self, id: &KeyId) -> Decided {
        let (wanted, request) = (self.wanted, &self.wanted.rotation.request);
        let remedy = match (wanted.is_imported, self.record.current.is_some()) {
            (true, true) => {
                "If the key is lost, delete this object with deletionPolicy: Retain and create it again"
            }
            (false, true) => "If the key is lost, give the annotation routewright.dev/rotate a new value",
            (_, false) => "If the key is lost, delete the Secret that holds it",
        };
        let is_requested = !wanted.is_imported
            && self.record.current.is_some()
            && request.is_some()
            && *request != self.record.rotation_request;
        if !is_requested && !self.has_witness()? {
            return refuse_as_lost(id, &format!("{CHECK_GARAGE}. {remedy}"));
        }
        match self.stays_missing(id)? && (is_requested || !wanted.absences.is_unwitnessed) {
            true => Ok(()),
            false => refuse_as_lost(id, ASKS_AGAIN),
        }
    }

    /// Completes once a deleted object may go without the keys that Garage denied. Returns a key that may still exist.
    pub(super) fn confirm_departure(&self) -> Decided<Option<KeyId>> {
        let (absences, mut left) = (&self.wanted.absences, None);
        let is_denied = |id: &&KeyId| self.observed.keys.get(*id) == Some(&None) && !self.has_deleted(id);
        for id in self.record.keys().filter(is_denied) {
            if self.has_witness()? {
                if !self.stays_missing(id)? || absences.is_unwitnessed {
                    return refuse_as_lost(id, ASKS_AGAIN);
                }
            } else if absences.has_lasted(id.as_str(), PATIENCE) {
                left = Some(id.clone());
            } else {
                return refuse_as_lost(
                    id,
                    &format!("{CHECK_GARAGE}. This object goes after five minutes"),
                );
            }
        }
        Ok(left)
    }
}
