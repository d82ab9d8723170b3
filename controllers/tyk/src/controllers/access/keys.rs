//! The calls that write and revoke one key in one Tyk. Each reads the owner first, and leaves another owner's key alone.

use std::time::Duration;

use crate::{
    access::session::{KeyValue, WantedKey, is_owned_by, read_end},
    client::{KeyApi, TykError, TykErrorClass},
};

/// A key counts as revoked once it has stayed away for this long. Tyk caches a session for ten seconds.
pub const REVOCATION_WATCH: Duration = Duration::from_secs(11);
/// The most deletions in a row.
const MAX_DELETIONS: usize = 200;

/// Deletes a key until Tyk no longer finds it, and returns whether Tyk had it. Tyk 5.14 writes a key with a quota back when a
/// request was under way during its deletion. Each deletion leaves fewer such requests, because new ones are rejected.
///
/// # Errors
/// A call fails, or the key keeps coming back.
pub async fn revoke_key(api: &dyn KeyApi, hash: &str, owner: &str) -> Result<bool, TykError> {
    if !api
        .find_hash(hash)
        .await?
        .is_some_and(|shown| is_owned_by(&shown, owner))
    {
        return Ok(false);
    }
    let mut misses = 0;
    for _ in 0..MAX_DELETIONS {
        misses = if api.delete(hash).await? { 0 } else { misses + 1 };
        if misses == 5 {
            return Ok(true);
        }
    }
    Err(TykError::new(
        TykErrorClass::Failing,
        "Tyk keeps writing the revoked key back",
    ))
}

/// What a Tyk has under a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyState {
    Missing,
    Foreign,
    /// The key is this owner's, with other settings or without a recorded hash.
    Outdated,
    Served,
}

/// One key in one Tyk.
pub(super) struct KeyWork<'a> {
    pub(super) api: &'a dyn KeyApi,
    pub(super) org: &'a str,
    pub(super) value: &'a KeyValue,
    pub(super) wanted: WantedKey,
}

impl KeyWork<'_> {
    /// Reads the key by its recorded hash, or else by its value.
    pub(super) async fn inspect(&self, hash: Option<&str>) -> Result<KeyState, TykError> {
        let shown = match hash {
            Some(hash) => self.api.find_hash(hash).await?,
            None => self.api.find(self.value, self.org).await?,
        };
        Ok(match shown {
            None => KeyState::Missing,
            Some(shown) if !is_owned_by(&shown, &self.wanted.owner) => KeyState::Foreign,
            Some(shown) if hash.is_some() && self.wanted.is_served_by(&shown) => KeyState::Served,
            Some(_) => KeyState::Outdated,
        })
    }

    /// Writes the key with an end in a minute, and returns its hash. Only Tyk can tell the hash, and a process that ends before
    /// it has recorded it must leave no lasting key.
    pub(super) async fn write_provisional(&self, now: i64) -> Result<String, TykError> {
        let provisional = WantedKey {
            expires: now + 60,
            ..self.wanted.clone()
        };
        self.api.write(self.value, &provisional.build(self.org)).await
    }

    /// Writes the key, and returns its hash.
    pub(super) async fn write(&self) -> Result<String, TykError> {
        self.api.write(self.value, &self.wanted.build(self.org)).await
    }

    /// Reads a written key as a request would. Tyk stores a key whose end has passed by its own clock without any end, so such a
    /// key is taken back.
    pub(super) async fn verify(&self, hash: &str) -> Result<(), TykError> {
        let why = match self.api.find(self.value, self.org).await? {
            Some(shown) if self.wanted.is_served_by(&shown) => return Ok(()),
            Some(shown) if read_end(&shown) == 0 && self.wanted.expires > 0 => {
                self.api.delete(hash).await?;
                "spec.expires has passed by Tyk's clock; correct the clocks or the field"
            }
            Some(_) => "Tyk shows other settings of the key than were written a moment ago",
            None => "Tyk does not find the key by its value; use a value of hexadecimal digits",
        };
        Err(TykError::new(TykErrorClass::Failing, why))
    }
}
