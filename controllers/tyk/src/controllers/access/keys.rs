//! The calls that write and revoke one key in one Tyk. Each reads the owner first, and leaves another owner's key alone.

use std::time::Duration;

use crate::{
    access::session::{KeyValue, WantedKey, is_owned_by},
    client::{KeyApi, TykError, TykErrorClass},
};

/// A key counts as revoked or changed once it has stayed so for this long. Tyk caches a session for ten seconds.
pub const REVOCATION_WATCH: Duration = Duration::from_secs(11);
/// The most calls in a row against requests that write a key back.
const MAX_ROUNDS: usize = 200;
/// The calls in a row that must find a busy key as it should be.
pub(super) const STEADY_ROUNDS: usize = 5;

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
    for _ in 0..MAX_ROUNDS {
        misses = if api.delete(hash).await? { 0 } else { misses + 1 };
        if misses == STEADY_ROUNDS {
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

    /// Reads a written key as a request would, until `rounds` reads in a row show it. A request with a quota that was under way
    /// writes the earlier key back, so the write is repeated. A key that Tyk has stored without its end is taken back.
    pub(super) async fn verify(&self, hash: &str, rounds: usize) -> Result<(), TykError> {
        let fail = |why: &str| Err(TykError::new(TykErrorClass::Failing, why));
        let mut hits = 0;
        for _ in 0..MAX_ROUNDS {
            match self.api.find(self.value, self.org).await? {
                Some(shown) if self.wanted.is_served_by(&shown) => hits += 1,
                Some(shown) if self.wanted.has_lost_end(&shown) => {
                    self.api.delete(hash).await?;
                    return fail("spec.expires has passed by Tyk's clock; correct the clocks or the field");
                }
                Some(shown) if is_owned_by(&shown, &self.wanted.owner) => {
                    self.write().await?;
                    hits = 0;
                }
                Some(_) => return fail("Tyk shows another owner's key than was written a moment ago"),
                None => {
                    return fail("Tyk does not find the key by its value; use a value of hexadecimal digits");
                }
            }
            if hits == rounds {
                return Ok(());
            }
        }
        fail(
            "Tyk keeps writing the earlier key back; set local_session_cache.disable_cached_session_state of the gateway",
        )
    }
}
