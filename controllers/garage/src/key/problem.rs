//! The reasons of the condition `Ready` of a key. Data only.

reconcile_kit::named_enum! {
    /// The reason of the condition `Ready`.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum KeyReason {
        /// Key, permissions and Secret match the spec.
        KeyReady,
        /// A field has an unusable value.
        InvalidSpec,
        /// The spec asks for something that Routewright does not do.
        Unsupported,
        /// The field is reserved for the namespace of the cluster.
        NotPermitted,
        /// No grant lets the key use its cluster or a bucket.
        GrantDenied,
        /// The cluster is missing, not Running, or its Admin API cannot be used.
        ClusterNotReady,
        /// The cluster may exist, and this installation cannot see it.
        ClusterNotVisible,
        /// An annotation pauses the object.
        Paused,
        /// A bucket does not exist.
        BucketNotFound,
        /// A GarageBucket has no bucket yet, or cannot be seen.
        BucketNotReady,
        /// GarageBuckets of two namespaces record the same bucket.
        BucketClaimed,
        /// The credentials to import are missing, malformed or refused.
        ImportFailed,
        /// Another GarageKey has the key to import.
        KeyClaimed,
        /// The recorded key lacks this object's marker.
        KeyNotOwned,
        /// Garage denies the key, and may be wrong.
        KeyLost,
        /// Garage refuses the key because of its expiry.
        KeyExpired,
        /// The Secret cannot be written.
        SecretNotWritten,
        /// A creation got no answer, and its key may still appear.
        CreationUnanswered,
        /// Garage does not answer, or not in time.
        GarageUnavailable,
        /// Any other failure.
        ReconcileFailed,
    }
}

impl KeyReason {
    /// Adds a message, which names field, cause and remedy.
    pub(super) fn because(self, message: impl Into<String>) -> KeyProblem {
        KeyProblem {
            reason: self,
            message: message.into(),
        }
    }
}

/// Why a key is not ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyProblem {
    pub reason: KeyReason,
    pub message: String,
}
