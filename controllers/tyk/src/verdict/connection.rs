//! The Tyk to which an API is written. Plain data.

use sha2::{Digest as _, Sha256};

use crate::objects::{Key, hex};

/// A readable connection to Tyk. Which Tyk it leads to: [`Connection::tyk`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Connection {
    /// Normalised base URL: lower-case scheme and host, default port and trailing slashes removed.
    pub url: String,
    /// Organisation id; empty when none is given.
    pub org: String,
    /// Dashboard or gateway.
    pub mode: Mode,
    /// The context that it was read from; the credential is read there again when it is needed.
    pub context: Key,
    /// Changes with the credential or any other field.
    pub fingerprint: crate::objects::Fingerprint,
    /// How the replicas of an open-source gateway are treated.
    pub fleet: FleetSettings,
}

/// The fields of `spec.gateway` that concern the replicas of an open-source gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct FleetSettings {
    /// Each replica gets the readiness marker.
    pub has_marker: bool,
    /// The Service of the replicas, if the URL does not name it.
    pub service: Option<Key>,
}

impl Connection {
    /// Identifies a Tyk: the URL, and the organisation for a Dashboard. An open-source gateway compares ids, hosts and paths
    /// without the organisation, so a copy under another organisation would be the same API.
    pub fn tyk(&self) -> (&str, &str) {
        match self.mode {
            Mode::OpenSource => (&self.url, ""),
            Mode::Dashboard => (&self.url, &self.org),
        }
    }

    /// [`Connection::tyk`] in eight hexadecimal digits, as annotations and documents name it.
    pub fn digest(&self) -> String {
        let (url, org) = self.tyk();
        let mut digest = Sha256::new();
        digest.update(url.as_bytes());
        digest.update(b"\n");
        digest.update(org.as_bytes());
        hex(digest.finalize().iter().take(4))
    }
}

/// The Tyk product behind a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Mode {
    /// `ce`: the API of an open-source gateway.
    OpenSource,
    /// `pro`: Tyk Dashboard.
    Dashboard,
}
