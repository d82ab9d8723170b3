//! Remembers which keys each Tyk has, and notices when its Redis has lost them. No health check shows an empty Redis.

use std::{
    collections::{BTreeMap, HashMap},
    ops::Bound,
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use parking_lot::Mutex;
use reconcile_kit::run::WorkQueue;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::{cached::CachedSession, places::AccessPlaces};
use crate::{access::session::KeyValue, annotation::TykPlace, objects::Key};

/// The time between two reads of a key, in each Tyk. The keys take turns.
const LOOK_EVERY: Duration = Duration::from_secs(5);

#[derive(Default)]
struct TykKeys {
    /// The hash of each key that a reconcile has found or written.
    confirmed: BTreeMap<Key, String>,
    /// The TykSession that may write a value while Tyk lacks it.
    claims: HashMap<KeyValue, Key>,
    last_read: Option<Key>,
}

#[derive(Clone, Default)]
pub(super) struct KeyLedger(Arc<Mutex<BTreeMap<TykPlace, TykKeys>>>);

impl KeyLedger {
    /// Reserves a value. Returns `false` if another TykSession has it, in this Tyk by any context.
    pub(super) fn claim(&self, place: &TykPlace, value: &KeyValue, session: &Key) -> bool {
        let mut ledger = self.0.lock();
        let mut holders = ledger
            .iter()
            .filter(|(other, _)| other.tyk == place.tyk)
            .filter_map(|(_, keys)| keys.claims.get(value));
        let is_free = holders.all(|holder| holder == session);
        if is_free {
            ledger
                .entry(place.clone())
                .or_default()
                .claims
                .insert(value.clone(), session.clone());
        }
        is_free
    }

    /// Whether a TykSession has written or found this value in a Tyk.
    pub(super) fn is_holder(&self, place: &TykPlace, value: &KeyValue, session: &Key) -> bool {
        self.0
            .lock()
            .get(place)
            .is_some_and(|keys| keys.claims.get(value) == Some(session))
    }

    pub(super) fn confirm(&self, place: &TykPlace, value: &KeyValue, session: &Key, hash: &str) {
        let mut ledger = self.0.lock();
        let keys = ledger.entry(place.clone()).or_default();
        keys.claims.insert(value.clone(), session.clone());
        keys.confirmed.insert(session.clone(), hash.to_owned());
    }

    /// Stops looking after the keys of a TykSession, and frees its values.
    pub(super) fn release(&self, session: &Key) {
        self.0.lock().retain(|_, keys| {
            keys.confirmed.remove(session);
            keys.claims.retain(|_, holder| holder != session);
            !keys.claims.is_empty()
        });
    }

    /// Does the same for one key that is being revoked. `present` is the value that the TykSession has now.
    pub(super) fn forget_key(&self, place: &TykPlace, session: &Key, hash: &str, present: Option<&KeyValue>) {
        if let Some(keys) = self.0.lock().get_mut(place) {
            keys.confirmed
                .retain(|holder, other| holder != session || other != hash);
            keys.claims
                .retain(|value, holder| holder != session || Some(value) == present);
        }
    }

    /// Returns the next key of each Tyk.
    fn take_turn(&self) -> Vec<(TykPlace, String)> {
        let next = |(place, keys): (&TykPlace, &mut TykKeys)| {
            let after = keys.last_read.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
            let (session, hash) = keys
                .confirmed
                .range::<Key, _>((after, Bound::Unbounded))
                .next()
                .or(keys.confirmed.first_key_value())?;
            keys.last_read = Some(session.clone());
            Some((place.clone(), hash.clone()))
        };
        self.0.lock().iter_mut().filter_map(next).collect()
    }

    /// Returns the TykSessions of a Tyk that lacks the key with this hash, unless that key is being revoked.
    fn take_lost(&self, place: &TykPlace, hash: &str) -> Vec<Key> {
        let mut ledger = self.0.lock();
        let keys = ledger
            .get_mut(place)
            .filter(|keys| keys.confirmed.values().any(|other| other == hash));
        keys.map(|keys| std::mem::take(&mut keys.confirmed).into_keys().collect())
            .unwrap_or_default()
    }
}

/// Reads one key of each Tyk from time to time. If that one is missing, all keys of that Tyk are reconciled.
pub(super) async fn watch_losses(ledger: KeyLedger, places: AccessPlaces, queue: WorkQueue<CachedSession>) {
    let is_missing = async |place: &TykPlace, hash: &str| {
        let connection = places.find_connection(place).await.ok()??;
        let client = places.sync.find_client(&connection).await.ok()?;
        Some(client.keys()?.find_hash(hash).await.ok()?.is_none())
    };
    loop {
        sleep(LOOK_EVERY).await;
        let look = async |(place, hash): (TykPlace, String)| {
            if timeout(LOOK_EVERY, is_missing(&place, &hash)).await != Ok(Some(true)) {
                return;
            }
            let lost = ledger.take_lost(&place, &hash);
            if !lost.is_empty() {
                warn!(context = %place.context, keys = lost.len(), "Tyk lacks a key, so all of its keys are checked");
            }
            lost.iter()
                .for_each(|session| queue.push_name(Some(&session.namespace), &session.name));
        };
        join_all(ledger.take_turn().into_iter().map(look)).await;
    }
}
