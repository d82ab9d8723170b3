//! The settings of the process, and its connection to the API server. Controllers register in `builder`.

use std::{
    hash::{BuildHasher, RandomState},
    sync::Arc,
    time::Duration,
};

use kube::{Client, Config};

use super::{
    context::{Context, Settings},
    error::StartError,
    manager::{Addresses, Operator},
};
use crate::{
    cache::{Presence, Scope, WatchHub},
    metrics::Metrics,
    refusal::RetryAfterLayer,
    run::{
        Clients, Leadership, LeaseConfig, LeaseTiming, WriteGuard,
        client::rebuild,
        leadership::lease_client,
        worker::{CONCURRENCY, DRAIN},
    },
};

/// The way to the API server.
#[derive(Clone)]
pub enum ApiAccess {
    /// The framework builds the clients, with its time limits and without kube's own retries.
    Config(Box<Config>),
    /// The framework sends every request through this client, for example that of a fake API server.
    Client(Client),
}

impl From<Config> for ApiAccess {
    fn from(config: Config) -> Self {
        Self::Config(Box::new(config))
    }
}

impl From<Client> for ApiAccess {
    fn from(client: Client) -> Self {
        Self::Client(client)
    }
}

/// Collects the settings of the process.
#[derive(Debug)]
#[must_use]
pub struct OperatorBuilder {
    settings: Settings,
    lease_namespace: Option<String>,
    lease_timing: LeaseTiming,
    addresses: Addresses,
}

impl Operator {
    /// Begins an operator. Do not change either argument after the first release.
    ///
    /// `name` is a DNS label. It begins the names of metrics and field managers, and is the label
    /// `app.kubernetes.io/managed-by` of children. `domain` is the prefix of the annotations on children.
    pub fn builder(name: &str, domain: &str) -> OperatorBuilder {
        OperatorBuilder {
            settings: Settings {
                name: name.into(),
                domain: domain.into(),
                instance: name.into(),
                pod: None,
                scope: Scope::All,
                concurrency: CONCURRENCY,
                drain: DRAIN,
            },
            lease_namespace: None,
            lease_timing: LeaseTiming::default(),
            addresses: Addresses::default(),
        }
    }
}

impl OperatorBuilder {
    /// Separates the children and the Lease of several installations. Default: the operator's name.
    pub fn instance(mut self, instance: &str) -> Self {
        self.settings.instance = instance.into();
        self
    }

    /// Names this Pod in events and in the Lease.
    pub fn pod(mut self, pod: Option<String>) -> Self {
        self.settings.pod = pod;
        self
    }

    /// Limits the watches to some namespaces. Default: all.
    pub fn scope(mut self, scope: Scope) -> Self {
        self.settings.scope = scope;
        self
    }

    /// Sets the number of concurrent reconciles per controller. Default: 16.
    pub fn concurrency(mut self, concurrency: u16) -> Self {
        self.settings.concurrency = concurrency;
        self
    }

    /// Sets how long running reconciles may continue after the stop. Default: 25 s.
    pub fn drain(mut self, limit: Duration) -> Self {
        self.settings.drain = limit;
        self
    }

    /// Lets only the holder of the Lease `<instance>-leader` in `namespace` write. Other replicas keep their caches warm.
    pub fn leader_election(mut self, namespace: &str) -> Self {
        self.lease_namespace = Some(namespace.into());
        self
    }

    /// Sets the timings of the Lease. Longer ones suit a slow API server, and delay a failover.
    pub fn lease_timing(mut self, timing: LeaseTiming) -> Self {
        self.lease_timing = timing;
        self
    }

    /// Makes [`Operator::run`] serve `/livez`, `/healthz` and `/readyz`.
    #[cfg(feature = "server")]
    pub fn probes(mut self, address: impl Into<std::net::SocketAddr>) -> Self {
        self.addresses.probes = Some(address.into());
        self
    }

    /// Makes [`Operator::run`] serve `/metrics`. The address may be that of the probes.
    #[cfg(feature = "server")]
    pub fn metrics(mut self, address: impl Into<std::net::SocketAddr>) -> Self {
        self.addresses.metrics = Some(address.into());
        self
    }

    /// Builds the clients and joins the election. Needs a tokio runtime.
    ///
    /// # Errors
    /// The configuration gives no client.
    pub fn connect(self, api: impl Into<ApiAccess>) -> Result<Operator, StartError> {
        let (api, metrics) = (api.into(), Metrics::new(&self.settings.name.replace('-', "_")));
        let leadership = match (self.lease(), &api) {
            (Some(lease), ApiAccess::Config(config)) => {
                Leadership::start(lease, lease_client(config)?, &metrics)?
            }
            (Some(lease), ApiAccess::Client(client)) => {
                let client = rebuild(client.clone()).with_layer(&RetryAfterLayer).build();
                Leadership::start(lease, client, &metrics)?
            }
            (None, _) => {
                metrics.leader.set(1);
                Leadership::always()
            }
        };
        let guard = WriteGuard::new(leadership.clone());
        let clients = match api {
            ApiAccess::Config(config) => Clients::new(&config, &metrics, &guard)?,
            ApiAccess::Client(client) => Clients::around(client, &metrics, &guard),
        };
        Ok(self.connect_with(clients, leadership, metrics))
    }

    /// Uses the caller's parts as they are, for tests that control the network or the Lease. `leadership` replaces
    /// [`leader_election`](Self::leader_election), and the clients need their own [`WriteGuard`] and [`RetryAfterLayer`].
    pub fn connect_with(self, clients: Clients, leadership: Leadership, metrics: Metrics) -> Operator {
        let hub = WatchHub::new(clients.watch.clone(), metrics.clone());
        leadership.relist_on_takeover(&hub);
        let context = Context {
            client: clients.api,
            watch_client: clients.watch,
            hub,
            presence: Presence::new(&metrics),
            leadership,
            metrics,
            settings: Arc::new(self.settings),
            reserved: Arc::default(),
        };
        Operator::new(context, self.addresses)
    }

    fn lease(&self) -> Option<LeaseConfig> {
        let Settings {
            name, instance, pod, ..
        } = &self.settings;
        // A restarted container has the same Pod name and process id, and must not mistake the old Lease for its own.
        let random = RandomState::new().hash_one(std::process::id());
        let identity = format!("{}-{random:016x}", pod.as_deref().unwrap_or("local"));
        let config = LeaseConfig::new(
            self.lease_namespace.as_ref()?,
            format!("{instance}-leader"),
            identity,
            format!("{name}-lease"),
        );
        Some(config.with_timing(self.lease_timing))
    }
}
