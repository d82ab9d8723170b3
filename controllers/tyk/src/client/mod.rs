//! Clients of Tyk: one trait, one implementation for the API of an open-source gateway (`gateway`) and one for Tyk
//! Dashboard (`dashboard`). This file holds the trait, its results and its errors.
//!
//! A client knows HTTP and nothing of routes: `sync` decides the writes, their order and their pace.
//! Credentials and private keys never reach a message, a log line or `Debug`.

use std::fmt;

use async_trait::async_trait;
use serde_json::Value;

use crate::{access::session::KeyValue, translate::Owner, verdict::Mode};

mod call;
mod certificates;
pub mod dashboard;
pub mod gateway;
mod hazards;
pub mod http;
mod keys;
mod list;
mod policies;
mod pools;

/// No API has this id: real ids are digests.
pub(crate) const UNKNOWN_ID: &str = "gwapi-00000000000000000000";

/// The remedy for a certificate id that begins with another organisation than Tyk expects.
pub(crate) const ORG_REMEDY: &str =
    "set org (TYK_ORG) of the OperatorContext to the id of the credential's organisation";

/// An entry of Tyk's certificate store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredCertificate {
    /// The private key is there too: only then can the certificate be served.
    pub has_private: bool,
}

/// The owner of a document, as far as a list shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Signed {
    /// The document names this owner.
    By(Owner),
    /// The document has no Routewright owner.
    Not,
    /// A list does not say; the document itself does.
    NotShown,
}

/// A document in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// Its id.
    pub id: String,
    /// Its owner.
    pub signed: Signed,
    /// The document, if a read by its id could end the gateway.
    pub hazard: Option<Box<Value>>,
}

/// Certificate chain and private key as PEM, to be uploaded. Not shown by `Debug`.
#[derive(Clone, PartialEq, Eq)]
pub struct Bundle(pub Vec<u8>);

impl fmt::Debug for Bundle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Bundle(..)")
    }
}

/// The kind of a failed call, which decides the retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TykErrorClass {
    /// No answer: refused, reset, DNS, time-out. A write may have taken effect.
    Unreachable,
    /// A 5xx status, or a response that does not come from Tyk. Usually temporary.
    Failing,
    /// Tyk answers 429.
    Busy,
    /// Tyk rejects the credential (401, 403 of the gateway's access check).
    Denied,
    /// Tyk will not take this document or certificate, now or later (400, 403, 409).
    Refused,
    /// No connection can be made: context, Secret, URL or certificate authority do not allow one.
    NoConnection,
    /// This process has lost the lease and must not write.
    Fenced,
}

impl TykErrorClass {
    /// Its name in traces.
    pub fn label(self) -> &'static str {
        match self {
            Self::Unreachable => "unreachable",
            Self::Failing => "failing",
            Self::Busy => "busy",
            Self::Denied => "denied",
            Self::Refused => "refused",
            Self::NoConnection => "no_connection",
            Self::Fenced => "fenced",
        }
    }
}

/// A failed call. The message is stable between retries and names the remedy, so a condition can show it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct TykError {
    /// Decides the retry.
    pub class: TykErrorClass,
    /// The method, the URL and the answer, without the credential.
    pub message: String,
}

const IGNORES_SCOPES: &str =
    "this Tyk would ignore scopeCheck; upgrade it to 5.14 or newer, or remove the field from the definition";

impl TykError {
    /// An error of `class`.
    pub fn new(class: TykErrorClass, message: impl Into<String>) -> Self {
        Self {
            class,
            message: message.into(),
        }
    }

    /// Whether this Tyk cannot make a check of the refused document, and so does not make it for an earlier one either.
    pub(crate) fn lacks_check(&self) -> bool {
        self.message.contains(IGNORES_SCOPES)
    }

    /// Whether the same call may succeed later though nothing of it changed.
    pub fn is_transient(&self) -> bool {
        matches!(
            self.class,
            TykErrorClass::Unreachable | TykErrorClass::Failing | TykErrorClass::Busy
        )
    }
}

/// The operations of both APIs of Tyk. Every call is one attempt of the operation: retries of 5xx, 429 and network errors with
/// jitter belong to the implementation, a bounded number within 30 s; a 4xx is never repeated.
#[async_trait]
pub trait TykClient: Send + Sync + 'static {
    /// Returns the kind of API.
    fn mode(&self) -> Mode;

    /// Names the process that this client calls, for messages.
    fn describe(&self) -> String {
        "Tyk".to_owned()
    }

    /// Reads a document; `None` if the id is not found. The open-source gateway shows only *loaded* documents,
    /// so that a write shows after the next [`TykClient::reload`] only.
    async fn get(&self, id: &str) -> Result<Option<Value>, TykError>;

    /// Fails unless an id that [`TykClient::get`] did not find is surely absent. The Dashboard answers a failed read like an
    /// unknown id.
    async fn confirm_absent(&self, _id: &str) -> Result<(), TykError> {
        Ok(())
    }

    /// Lists all documents in one request. The open-source gateway lists the loaded ones, with owners; the
    /// Dashboard lists ids alone.
    async fn list(&self) -> Result<Vec<Listed>, TykError>;

    /// Lists the policies of an open-source gateway. The other calls know a policy by the start of its id.
    async fn list_policies(&self) -> Result<Vec<Listed>, TykError> {
        Ok(Vec::new())
    }

    /// Returns the calls about keys; `None` for any Tyk but an open-source gateway.
    fn keys(&self) -> Option<&dyn KeyApi> {
        None
    }

    /// Creates the document or replaces the one with its id. `exists`: whether a GET has just shown one (the Dashboard
    /// creates by POST and updates by PUT; the gateway does both by POST). After an ambiguous failure the implementation
    /// asks by id before it repeats a creation.
    async fn write_document(&self, id: &str, document: &Value, exists: bool) -> Result<(), TykError>;

    /// Deletes a document. Returns `true` if it is gone, `false` if it goes with the next reload.
    async fn delete(&self, id: &str) -> Result<bool, TykError>;

    /// Returns whether a write or deletion of this id has had an attempt without an answer since the last call. Such a request
    /// may still reach Tyk, even if a later attempt has succeeded.
    fn take_lost_request(&self, _id: &str) -> bool {
        false
    }

    /// Makes Tyk serve the written documents, and waits for that. The Dashboard needs no call.
    async fn reload(&self) -> Result<(), TykError>;

    /// Whether Tyk reports that it has loaded its documents. Ask after a document is not found: a gateway
    /// that is starting answers before it has loaded its files.
    async fn ready(&self) -> bool {
        true
    }

    /// Asks an open-source gateway whether it reaches its Redis; `None` if the answer does not say. Fails without an answer.
    async fn reaches_redis(&self) -> Result<Option<bool>, TykError> {
        Ok(None)
    }

    /// Reads the configuration of an open-source gateway; null for any other Tyk. Call this only if the gateway is known to have
    /// `enable_config_inspection`: otherwise a route may serve the path, and its backend would get the credential.
    async fn read_configuration(&self) -> Result<Value, TykError> {
        Ok(Value::Null)
    }

    /// Makes an open-source gateway pass one request through a document that it does not store. The answer may quote any host
    /// that the document names, so no error does.
    async fn trace(&self, _request: &Value) -> Result<Value, TykError> {
        Err(TykError::new(
            TykErrorClass::Refused,
            "only an open-source gateway traces requests",
        ))
    }

    /// Reads a certificate from the store; `None` if the id is not found.
    async fn certificate(&self, id: &str) -> Result<Option<StoredCertificate>, TykError>;

    /// Uploads a certificate with its key; the id that Tyk gave it. A duplicate counts as success only if the stored one
    /// has its private key; one without is replaced.
    async fn upload(&self, id: &str, bundle: &Bundle) -> Result<String, TykError>;

    /// Replaces a certificate whose chain changed: the id covers only the first certificate, and an upload never
    /// overwrites. Tyk serves the old certificate meanwhile.
    async fn replace(&self, id: &str, bundle: &Bundle) -> Result<String, TykError>;
}

/// The calls about the keys of one open-source gateway.
#[async_trait]
pub trait KeyApi: Send + Sync {
    /// Finds a key as a request would. Tyk also finds none while Redis is down.
    async fn find(&self, value: &KeyValue, org: &str) -> Result<Option<Value>, TykError>;

    /// Like [`Self::find`], by the hash that a write returned.
    async fn find_hash(&self, hash: &str) -> Result<Option<Value>, TykError>;

    /// Creates or replaces a key, leaves its quota as it is, and returns its hash.
    async fn write(&self, value: &KeyValue, session: &Value) -> Result<String, TykError>;

    /// Deletes a key, and returns whether Tyk had it.
    async fn delete(&self, hash: &str) -> Result<bool, TykError>;

    /// Fails while the gateway reports that it lacks Redis.
    async fn check_redis(&self) -> Result<(), TykError>;
}
