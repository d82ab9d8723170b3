//! The keys of an open-source gateway. They are in Redis, so any Pod reaches them, and they need no reload. A value is a part of
//! the URL, and reaches no message or trace.

use async_trait::async_trait;
use reqwest::Method;
use serde_json::Value;

use super::{KeyApi, TykError, TykErrorClass, call::Call, http::Http};
use crate::access::session::KeyValue;

const KEYS: &str = "/tyk/keys";
const BY_HASH: (&str, &str) = ("hashed", "true");

impl Http {
    async fn read_key(&self, call: Call<'_>) -> Result<Option<Value>, TykError> {
        let answer = self.call(&call, self.deadline()).await?;
        match answer.status {
            200..300 => self.json(&call, &answer).map(Some),
            _ if answer.is_not_found() => Ok(None),
            _ => Err(self.classify(&call, &answer)),
        }
    }
}

#[async_trait]
impl KeyApi for Http {
    async fn find(&self, value: &KeyValue, org: &str) -> Result<Option<Value>, TykError> {
        let query = [("org_id", org)];
        self.read_key(
            Call::new("get_key", Method::GET, KEYS)
                .about_key(value.expose())
                .query(&query),
        )
        .await
    }

    async fn find_hash(&self, hash: &str) -> Result<Option<Value>, TykError> {
        self.read_key(
            Call::new("get_key", Method::GET, KEYS)
                .about_key(hash)
                .query(&[BY_HASH]),
        )
        .await
    }

    async fn write(&self, value: &KeyValue, session: &Value) -> Result<String, TykError> {
        let body = session.to_string();
        let mut call = Call::new("write_key", Method::POST, KEYS)
            .about_key(value.expose())
            .query(&[("suppress_reset", "1")])
            .body("application/json", body.as_bytes());
        call.tolerated = Some("failed to create key");
        let answer = self.call(&call, self.deadline()).await?;
        match answer.status {
            200..300 => {}
            500.. => {
                return Err(self.error(
                    TykErrorClass::Failing,
                    &call,
                    "Tyk did not store the key; check that its Redis answers",
                ));
            }
            _ => return Err(self.classify(&call, &answer)),
        }
        // The answer holds the key, so no message may quote it.
        let stored: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        let hash = stored.get("key_hash").and_then(Value::as_str);
        let is_hash = |hash: &&str| !hash.is_empty() && hash.bytes().all(|b| b.is_ascii_hexdigit());
        let why = "Tyk returned no hash, so the key could never be revoked; set hash_keys of the gateway";
        hash.filter(is_hash)
            .map(str::to_owned)
            .ok_or_else(|| self.error(TykErrorClass::Refused, &call, why))
    }

    async fn delete(&self, hash: &str) -> Result<bool, TykError> {
        let call = Call::new("delete_key", Method::DELETE, KEYS)
            .about_key(hash)
            .query(&[BY_HASH]);
        let answer = self.call(&call, self.deadline()).await?;
        // Tyk answers 400 if the key goes between its own read and its deletion.
        match answer.is_success() || answer.is_not_found() || answer.contains("failed to remove") {
            true => Ok(!answer.is_not_found()),
            false => Err(self.classify(&call, &answer)),
        }
    }

    async fn check_redis(&self) -> Result<(), TykError> {
        let mut call = Call::new("ready", Method::GET, "/ready");
        (call.repeat, call.tolerated) = (false, Some(""));
        match self.call(&call, self.deadline()).await?.status {
            503 => Err(self.error(
                TykErrorClass::Failing,
                &call,
                "Tyk is not ready; check that its Redis answers",
            )),
            _ => Ok(()),
        }
    }
}
