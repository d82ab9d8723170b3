//! The generated Secret of a data plane. Its values never change while it exists, because running Pods have them.

use std::fmt;

use k8s_openapi::ByteString;
use reconcile_kit::{Child, ErrorClass, ReconcileError};
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::{data_plane::managed::AUTH_KEY, objects::digest::hash_fields};

/// The key of the password of the generated Redis.
pub(super) const REDIS_KEY: &str = "REDIS_PASSWORD";
/// The key of Tyk's configuration file. The file is empty, so that no default of the image applies.
pub(super) const CONFIG_KEY: &str = "tyk.conf";

/// The random bytes from which one process derives new credentials. Two plans for a Gateway thus agree while the cache does
/// not show its new Secret yet.
pub(super) struct Seed(Option<[u8; 32]>);

impl Seed {
    pub(super) fn generate() -> Self {
        let (mut bytes, provider) = ([0; 32], rustls::crypto::aws_lc_rs::default_provider());
        Self(provider.secure_random.fill(&mut bytes).ok().map(|()| bytes))
    }
}

/// The credentials of one data plane. `Debug` hides them.
#[derive(Clone, PartialEq)]
pub(super) struct Credentials {
    auth: Vec<u8>,
    redis: Vec<u8>,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials(…)")
    }
}

impl Credentials {
    /// Keeps the values of the `live` Secret if the Gateway with this uid owns it, and derives those that are missing.
    pub(super) fn choose(seed: &Seed, uid: &str, live: Option<&Child>) -> Result<Self, ReconcileError> {
        let owned = live.filter(|secret| secret.controller().is_some_and(|owner| owner.uid == uid));
        let data = owned.map(|secret| secret.part("data")).unwrap_or_default();
        let choose = |key: &str| {
            let stored = data
                .get(key)
                .and_then(|value| ByteString::deserialize(value).ok());
            let derive =
                || Some(hash_fields([&seed.0?[..], uid.as_bytes(), key.as_bytes()], 24).into_bytes());
            let stored = stored.map(|bytes| bytes.0).filter(|bytes| !bytes.is_empty());
            let why = "the system gives no random numbers for the credentials; restart the operator";
            stored
                .or_else(derive)
                .ok_or_else(|| ReconcileError::new(ErrorClass::Transient, why))
        };
        Ok(Self {
            auth: choose(AUTH_KEY)?,
            redis: choose(REDIS_KEY)?,
        })
    }

    /// Returns the Secret without its metadata.
    pub(super) fn build_body(&self) -> Value {
        let encode = |bytes: &[u8]| ByteString(bytes.to_vec());
        json!({
            "type": "Opaque",
            "data": {AUTH_KEY: encode(&self.auth), REDIS_KEY: encode(&self.redis), CONFIG_KEY: encode(b"{}")},
        })
    }

    /// Returns a digest of the values that Tyk's Pods read.
    pub(super) fn tyk_revision(&self) -> String {
        hash_fields([&self.auth, &self.redis], 8)
    }

    /// Returns a digest of the value that the Redis Pod reads.
    pub(super) fn redis_revision(&self) -> String {
        hash_fields([&self.redis], 8)
    }
}
