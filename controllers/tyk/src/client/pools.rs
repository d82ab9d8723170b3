//! The state that outlives single clients: connection pools, limits and reload times. Holds no credential.

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use reconcile_kit::{
    http::{build_client, describe_error, parse_ca_bundle},
    run::Leadership,
};
use reqwest::{Certificate, Client, ClientBuilder};

use super::{TykError, TykErrorClass::NoConnection};

/// More Tyks than any installation has; a leak of contexts must not leak connections.
const MAX_TYKS: usize = 64;
const MAX_RELOAD: Duration = Duration::from_secs(600);
/// Idle connections per Tyk; more than the concurrent requests (8). A request without an idle connection opens one, with
/// a thread for the DNS lookup, even if another becomes free first. With fewer, a burst of writes opened hundreds.
const IDLE_CONNECTIONS: usize = 16;

/// The limits of one operation.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// To connect.
    pub connect: Duration,
    /// One attempt. A reload or a list may use all of `operation`.
    pub attempt: Duration,
    /// All attempts of one operation with the waits between them.
    pub operation: Duration,
    /// Attempts of one operation.
    pub attempts: u32,
    /// Before the second attempt; doubles, with jitter. `Retry-After` overrides it.
    pub wait: Duration,
    /// The largest answer that is read, in bytes. A longer one is refused, not cut.
    pub body: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connect: Duration::from_secs(5),
            attempt: Duration::from_secs(10),
            operation: Duration::from_secs(30),
            attempts: 3,
            wait: Duration::from_millis(250),
            body: 16 * 1024 * 1024,
        }
    }
}

/// Carries one request to Tyk and brings back the answer. Takes the place of the network in simulations.
pub type Wire = Arc<
    dyn Fn(reqwest::Request) -> BoxFuture<'static, Result<reqwest::Response, reqwest::Error>> + Send + Sync,
>;

/// The connection pools of the process, by URL and TLS verification.
pub struct Pools {
    extra_ca: Vec<Certificate>,
    pub(super) limits: Limits,
    pub(super) wire: Option<Wire>,
    clients: Mutex<HashMap<(String, bool), Client>>,
    pub(super) reload_limits: ReloadLimits,
    pub(super) leadership: OnceLock<Leadership>,
}

/// The time limit of a reload, by URL. A reload takes about a millisecond per API, and longer on a slow machine. The
/// limits outlive clients, which are replaced when a credential changes.
#[derive(Clone, Default)]
pub(super) struct ReloadLimits(Arc<Mutex<HashMap<String, Duration>>>);

impl ReloadLimits {
    pub(super) fn record(&self, url: &str, limit: Duration) {
        let mut known = self.0.lock();
        if known.len() >= MAX_TYKS && !known.contains_key(url) {
            known.clear();
        }
        known.insert(url.to_owned(), limit.min(MAX_RELOAD));
    }

    /// Returns the limit, but no less than `least`.
    pub(super) fn limit(&self, url: &str, least: Duration) -> Duration {
        self.0.lock().get(url).map_or(least, |known| least.max(*known))
    }
}

impl Pools {
    /// Makes the writes of later clients wait while the term of this leadership is paused.
    pub(crate) fn pause_with(&self, leadership: &Leadership) {
        let _ = self.leadership.set(leadership.clone());
    }

    /// `extra_ca` is a PEM bundle to trust in addition to the system's certificates.
    ///
    /// # Errors
    /// The bundle holds no certificate or a broken one.
    pub fn new(extra_ca: Option<&[u8]>, limits: Limits) -> Result<Self, TykError> {
        let extra_ca = parse_ca_bundle(extra_ca)
            .map_err(|_| TykError::new(NoConnection, "extra CA bundle: no valid PEM certificate in it"))?;
        Ok(Self {
            extra_ca,
            limits,
            wire: None,
            clients: Mutex::default(),
            reload_limits: ReloadLimits::default(),
            leadership: OnceLock::new(),
        })
    }

    /// Sends every request through `wire` instead of the network.
    #[must_use]
    pub fn through(mut self, wire: Wire) -> Self {
        self.wire = Some(wire);
        self
    }

    fn build(
        &self,
        insecure: bool,
        adjust: impl Fn(ClientBuilder) -> ClientBuilder,
    ) -> Result<Client, TykError> {
        build_client(&self.extra_ca, |builder| {
            adjust(builder)
                .connect_timeout(self.limits.connect)
                .pool_max_idle_per_host(IDLE_CONNECTIONS)
                .tls_danger_accept_invalid_certs(insecure)
        })
        .map_err(|error| TykError::new(NoConnection, format!("HTTP client: {}", describe_error(&error))))
    }

    /// Builds the client of one replica, which ends with that replica. A host name in `url` leads to `address`.
    pub(super) fn build_direct(
        &self,
        url: &reqwest::Url,
        address: SocketAddr,
        insecure: bool,
    ) -> Result<Client, TykError> {
        self.build(insecure, |builder| match (url.scheme(), url.domain()) {
            // Reading the system's certificates blocks the thread, once for each Pod.
            ("http", _) => builder.no_proxy().tls_certs_only([]),
            (_, Some(name)) => builder.no_proxy().resolve(name, address),
            (_, None) => builder.no_proxy(),
        })
    }

    pub(super) fn client(&self, url: &str, insecure: bool) -> Result<Client, TykError> {
        let key = (url.to_owned(), insecure);
        let mut known = self.clients.lock();
        if let Some(client) = known.get(&key) {
            return Ok(client.clone());
        }
        // Without verification, a proxy could pose as Tyk and read the credential.
        let client = self.build(
            insecure,
            |builder| if insecure { builder.no_proxy() } else { builder },
        )?;
        if known.len() >= MAX_TYKS {
            known.clear();
        }
        known.insert(key, client.clone());
        Ok(client)
    }
}
