//! Follows the Pods behind the Service of a connection, with one watch of the Service and one of its EndpointSlices.

use std::{sync::Arc, time::Duration};

use futures::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use k8s_openapi::api::{core::v1::Service, discovery::v1::EndpointSlice};
use reconcile_kit::cache::{Handle, Scope, Selector, WatchGuard, WatchHub};
use reqwest::Url;
use tokio::{sync::Notify, time::timeout};
use tracing::warn;

use crate::{
    objects::Key,
    sync::{Discovery, Roster, find_service, list_replicas},
    verdict::Connection,
};

/// A failed list notifies no listener, so the first list is awaited in steps.
const FIRST_LIST_POLL: Duration = Duration::from_millis(250);

/// [`Discovery`] by watches.
pub struct KubeDiscovery {
    /// Runs the watches.
    pub hub: WatchHub,
    /// The namespace of this process, in which a host without a dot resolves.
    pub namespace: String,
    /// The DNS suffix of the cluster.
    pub cluster_domain: String,
}

struct ServiceWatch {
    key: Key,
    /// The port of the URL, and whether it may be another one than the Service's.
    port: (u16, bool),
    service: Handle<Service>,
    slices: Handle<EndpointSlice>,
    changed: Arc<Notify>,
    last: Option<Roster>,
    _guards: [WatchGuard; 4],
}

impl ServiceWatch {
    fn start(hub: &WatchHub, key: Key, port: (u16, bool)) -> Self {
        let scope = Scope::Namespaces(vec![key.namespace.clone()]);
        let service = hub.typed(&scope, &Selector::fields(format!("metadata.name={}", key.name)));
        let slices = hub.typed(
            &scope,
            &Selector::labels(format!("kubernetes.io/service-name={}", key.name)),
        );
        let changed = Arc::new(Notify::new());
        let [on_service, on_slice] = [(); 2].map(|()| Arc::clone(&changed));
        let guards = [
            service.listen(Box::new(move |_| on_service.notify_one())),
            slices.listen(Box::new(move |_| on_slice.notify_one())),
            service.start(),
            slices.start(),
        ];
        Self {
            key,
            port,
            service,
            slices,
            changed,
            last: None,
            _guards: guards,
        }
    }

    /// Returns `None` while a first list runs. Objects that cannot be listed give a roster without a Service.
    fn read(&self) -> Option<Roster> {
        if !(self.service.is_ready() && self.slices.is_ready()) {
            let problem = self.service.problem().or_else(|| self.slices.problem())?;
            let is_lasting = matches!(
                problem.class,
                reconcile_kit::ErrorClass::Forbidden | reconcile_kit::ErrorClass::NotServed
            );
            if is_lasting && self.last.is_none() {
                warn!(service = %self.key, "the Pods of Tyk cannot be listed, so only its URL is used; allow list and watch of services and endpointslices");
            }
            return is_lasting.then(Roster::default);
        }
        let Some(service) = self.service.store().get(&self.key.namespace, &self.key.name) else {
            return Some(Roster::default());
        };
        let slices = self.slices.store().all();
        Some(Roster {
            service: Some(self.key.clone()),
            replicas: list_replicas(&service, self.port, slices.iter().map(Arc::as_ref)),
        })
    }

    async fn next_roster(&mut self) -> Roster {
        loop {
            if let Some(roster) = self.read().filter(|roster| self.last.as_ref() != Some(roster)) {
                return self.last.insert(roster).clone();
            }
            match self.last {
                Some(_) => self.changed.notified().await,
                None => drop(timeout(FIRST_LIST_POLL, self.changed.notified()).await),
            }
        }
    }
}

impl Discovery for KubeDiscovery {
    fn follow(&self, connection: &Connection) -> BoxStream<'static, Roster> {
        let target = Url::parse(&connection.url).ok().and_then(|url| {
            let named = connection.fleet.service.clone();
            let port = (url.port_or_known_default()?, named.is_some());
            let key = named.or_else(|| find_service(url.domain()?, &self.namespace, &self.cluster_domain))?;
            Some((key, port))
        });
        let Some((key, port)) = target else {
            return stream::iter([Roster::default()]).boxed();
        };
        let next = async |mut watch: ServiceWatch| Some((watch.next_roster().await, watch));
        stream::unfold(ServiceWatch::start(&self.hub, key, port), next).boxed()
    }
}
