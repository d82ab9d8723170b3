//! Starts and stops the registered parts of an operator. `builder` describes a controller, and `registration` wires it.

use std::{collections::HashMap, net::SocketAddr};

use futures::future::BoxFuture;
use tokio::{
    signal::unix::{SignalKind, signal},
    task::JoinSet,
};

use super::{context::Context, error::StartError};
use crate::cache::{Cached, Handle, Listener, Origin, WatchGuard};
use crate::dns::is_dns_label;
use crate::kind::ApiKind;
use crate::run::{Supervisor, Unit};
use crate::status::{StatusContract, StatusMemory};

#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(not(feature = "server"), allow(dead_code))]
pub(super) struct Addresses {
    pub probes: Option<SocketAddr>,
    pub metrics: Option<SocketAddr>,
}

/// Wires one controller at the start, when all registrations are known.
pub(super) type Wire = Box<dyn FnOnce(&mut Operator) -> Result<Unit, StartError> + Send>;

/// An operator that accepts registrations. No watch and no controller runs before [`run`](Self::run) or
/// [`start`](Self::start).
#[must_use = "an operator does nothing until it runs"]
pub struct Operator {
    pub(super) context: Context,
    pub(super) supervisor: Supervisor,
    pub(super) units: Vec<Wire>,
    pub(super) names: Vec<&'static str>,
    pub(super) listeners: Vec<WatchGuard>,
    pub(super) tasks: Vec<BoxFuture<'static, ()>>,
    pub(super) followed: Vec<(ApiKind, Origin)>,
    statuses: HashMap<(&'static str, ApiKind), (StatusContract, StatusMemory)>,
    #[cfg_attr(not(feature = "server"), allow(dead_code))]
    pub(super) addresses: Addresses,
}

impl Operator {
    pub(super) fn new(context: Context, addresses: Addresses) -> Self {
        let Context {
            presence,
            leadership,
            metrics,
            ..
        } = context.clone();
        Self {
            context,
            supervisor: Supervisor::new(presence, leadership, metrics),
            units: Vec::new(),
            names: Vec::new(),
            listeners: Vec::new(),
            tasks: Vec::new(),
            followed: Vec::new(),
            statuses: HashMap::new(),
            addresses,
        }
    }

    /// Returns the parts that controllers and effects are built from.
    pub fn context(&self) -> Context {
        self.context.clone()
    }

    /// Follows whether the API server serves these kinds. Every other kind counts as served.
    ///
    /// A controller of a followed kind runs only while the kind is served. A controller that owns or watches the kind
    /// runs without it, and reconciles all its objects when the kind comes or goes.
    pub fn presence(mut self, origin: Origin, kinds: &[ApiKind]) -> Self {
        self.followed.extend(kinds.iter().map(|kind| (*kind, origin)));
        self
    }

    /// Passes each change of a cache to `listener`, for example to keep an index. The listener runs before the triggers
    /// of all controllers. This call does not start the watch.
    pub fn listens<K: Cached>(mut self, cache: &Handle<K>, listener: Listener<K>) -> Self {
        self.listeners.push(cache.listen(listener));
        self
    }

    /// Runs a task on every replica, from the start to the shutdown. A panic ends the task; see [`unit`](Self::unit).
    pub fn task(mut self, task: impl Future<Output = ()> + Send + 'static) -> Self {
        self.tasks.push(Box::pin(task));
        self
    }

    /// Supervises a loop that is no controller: the unit shows in `/readyz` and restarts after a panic.
    pub fn unit(mut self, unit: Unit) -> Self {
        self.units.push(Box::new(|_| Ok(unit)));
        self
    }

    /// Runs until `stop` completes, then drains the controllers. Releases the Lease at the end, also after an error.
    ///
    /// # Errors
    /// An address cannot be opened, or [`start`](Self::start) fails.
    pub async fn run(self, stop: impl Future) -> Result<(), StartError> {
        let leadership = self.context.leadership.clone();
        let result = self.run_until(stop).await;
        if result.is_err() {
            leadership.release().await;
        }
        result
    }

    async fn run_until(self, stop: impl Future) -> Result<(), StartError> {
        #[cfg(feature = "server")]
        let serve = self.open_endpoints().await?;
        let running = self.start()?;
        #[cfg(feature = "server")]
        let _servers = serve();
        stop.await;
        running.shutdown().await;
        Ok(())
    }

    /// Starts the watches and controllers in the background. The caller serves the two routers.
    ///
    /// # Errors
    /// A name is invalid or taken, two status contracts collide, or a required kind is not followed.
    pub fn start(mut self) -> Result<Running, StartError> {
        self.check_names()?;
        let wires = std::mem::take(&mut self.units).into_iter();
        let units = wires.map(|wire| wire(&mut self)).collect::<Result<Vec<_>, _>>()?;
        for unit in &units {
            if let Some(kind) = unit.required().iter().find(|kind| !self.is_followed(kind)) {
                return Err(StartError::NotFollowed(unit.name().into(), *kind));
            }
        }
        let Self {
            context, supervisor, ..
        } = self;
        context
            .presence
            .follow(&context.client, &context.hub, self.followed);
        units.into_iter().for_each(|unit| supervisor.add(unit));
        Ok(Running {
            context,
            supervisor,
            _listeners: self.listeners,
            _tasks: self.tasks.into_iter().collect(),
        })
    }

    pub(super) fn is_followed(&self, kind: &ApiKind) -> bool {
        self.followed.iter().any(|(followed, _)| followed == kind)
    }

    /// Returns the memory of status writes. Controllers with one contract share it, so that each sees the other's write
    /// before the cache does.
    pub(super) fn share_status(
        &mut self,
        kind: ApiKind,
        contract: StatusContract,
    ) -> Result<StatusMemory, StartError> {
        let entry = self.statuses.entry((contract.manager, kind));
        let (first, memory) = entry.or_insert_with(|| (contract, StatusMemory::default()));
        match *first == contract {
            true => Ok(memory.clone()),
            false => Err(StartError::SharedManager(contract.manager, kind)),
        }
    }

    fn check_names(&self) -> Result<(), StartError> {
        let settings = &self.context.settings;
        let mut names = [&*settings.name, &settings.instance]
            .into_iter()
            .chain(self.names.clone());
        if let Some(name) = names.find(|name| !is_dns_label(name)) {
            return Err(StartError::InvalidName(name.into()));
        }
        let mut seen = std::collections::HashSet::new();
        let repeated = self.names.iter().find(|name| !seen.insert(**name));
        repeated.map_or(Ok(()), |name| Err(StartError::DuplicateName(name)))
    }
}

/// A started operator. End it with [`shutdown`](Self::shutdown): a drop skips the drain, and a remaining clone of the
/// context or of the probe router keeps the Lease.
#[must_use = "the operator stops when this is dropped"]
pub struct Running {
    /// The shared parts.
    pub context: Context,
    /// The state of each controller.
    pub supervisor: Supervisor,
    _listeners: Vec<WatchGuard>,
    _tasks: JoinSet<()>,
}

impl Running {
    /// Drains the controllers, then releases the Lease.
    pub async fn shutdown(self) {
        self.supervisor.shutdown().await;
        self.context.leadership.release().await;
    }
}

/// Listens for SIGTERM and SIGINT from this call on. The future returns the name of the first signal.
///
/// # Errors
/// The operating system refuses the handler.
pub fn stop_signal() -> std::io::Result<impl Future<Output = &'static str>> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => "SIGTERM",
            _ = interrupt.recv() => "SIGINT",
        }
    })
}
