//! Feeds the model from watches: listeners queue their events, and one task applies the queue in batches. The model gives no
//! answer until every cache is synced and every object that answers name has been requested.
//!
//! After a watch is stopped and restarted, objects that it no longer lists count as deleted. The model gives no answer until
//! that watch is synced. After a panic, the model starts empty and gives no answer until every object has arrived again.

use std::{collections::BTreeSet, panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use indexmap::IndexMap;
use kube::Client;
use reconcile_kit::{
    ErrorClass,
    backoff::Jitter,
    cache::{WatchGuard, WatchHub},
    error::classify,
    pruned::PrunedTree,
};
use serde_json::Value;
use tokio::{
    sync::{Semaphore, oneshot},
    task::JoinError,
    time::{Instant, sleep_until, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{
    cached::Content,
    content::{self, Contents, Read, Steps},
    handle::Index,
    inbox::Message,
    watches::{Caches, Watches},
};
use crate::{
    Settings,
    model::Model,
    objects::{self, Event, Key, Kind, Object},
    verdict::Changes,
};

const CONCURRENT_READS: usize = 8;
/// A read must be answered within this time.
const READ_LIMIT: Duration = Duration::from_secs(10);
/// The longest time that changes wait for the first read of a newly referenced Secret or ConfigMap.
const HOLD_LIMIT: Duration = Duration::from_secs(3);
/// The number of events that makes a batch large. A large batch is applied on another thread, in parts of this size.
const LARGE_BATCH: usize = 200;

impl Index {
    /// Creates an index that follows the cluster while its [`Feeding`] runs. `cluster`: the cluster id from the flag.
    pub fn of_cluster(
        hub: &WatchHub,
        client: Client,
        settings: Settings,
        cluster: Option<String>,
    ) -> (Self, Feeding, Caches) {
        let caches = Caches::new(hub);
        let index = Self::new(settings.clone(), cluster, Some(caches.clone()));
        let watches = Arc::new(Watches::new(
            hub,
            &caches,
            &index.0.inbox,
            &index.0.cluster,
            &settings,
        ));
        let feed = Feed::new(index.clone(), settings, client, watches.clone());
        let feeding = Feeding {
            feed: Arc::new(tokio::sync::Mutex::new(feed)),
            watches,
        };
        (index, feeding, caches)
    }

    /// Reports whether an optional kind is served. The index waits for this report, or for the kind's first list.
    pub(crate) fn report_served(&self, kind: Kind, is_served: bool) {
        self.0.inbox.push(Message::Served(kind, is_served));
    }
}

/// Runs the watches and the task that feed an index. Cheap to clone.
#[derive(Clone)]
pub struct Feeding {
    feed: Arc<tokio::sync::Mutex<Feed>>,
    watches: Arc<Watches>,
}

impl Feeding {
    /// Starts every watch, and keeps them running until the guards are dropped.
    pub fn start(&self) -> Vec<WatchGuard> {
        self.watches.start()
    }

    /// Feeds the index until `stop`, and calls `running` once it is ready. After `stop`, every answer is pending. Also
    /// returns after a panic; the next call builds the model anew.
    pub async fn run(&self, stop: CancellationToken, running: impl FnOnce()) {
        let mut feed = self.feed.lock().await;
        let ready = feed.index.ready();
        let report_running = async {
            ready.await;
            running();
            std::future::pending::<()>().await;
        };
        let has_panicked = tokio::select! {
            () = stop.cancelled() => false,
            ended = AssertUnwindSafe(feed.run()).catch_unwind() => ended.is_err(),
            () = report_running => false,
        };
        feed.close();
        if has_panicked {
            tracing::error!("the index of Gateway API objects panicked; it lists them again");
            feed.start_over();
        }
    }
}

/// The state of one watch.
#[derive(Default)]
struct Source {
    is_synced: bool,
    /// The kind is optional and not served, so it has no objects.
    is_absent: bool,
    keys: BTreeSet<Key>,
    /// Keys from before a stop that the restarted watch has not listed yet. The hub reports deletions across a relist, but not
    /// across a stop, which drops its store.
    stale: BTreeSet<Key>,
    /// Keys whose objects the model lost in a panic, and that have not arrived again.
    lost: BTreeSet<Key>,
}

/// The state of one of Gateway API's CRDs.
#[derive(Default)]
struct Crd {
    is_synced: bool,
    version: Option<Option<String>>,
}

/// Applies queued watch events to the model in batches.
struct Feed {
    index: Index,
    settings: Settings,
    client: Client,
    watches: Arc<Watches>,
    sources: Vec<(Kind, Source)>,
    crds: Vec<Crd>,
    /// The latest unapplied event of each object.
    pending: IndexMap<(Kind, Key), Event>,
    bundles: Option<Event>,
    /// Objects that need a reconcile even if their verdict is unchanged.
    reconciles: Changes,
    contents: Contents,
    /// The time since which changes have been held back; see [`HOLD_LIMIT`].
    held: Option<Instant>,
    open: bool,
    /// Callers of [`Inbox::flush`] that wait for the next answers.
    flushes: Vec<oneshot::Sender<()>>,
    reads: FuturesUnordered<BoxFuture<'static, (Kind, Key, Read)>>,
    permits: Arc<Semaphore>,
}

/// Whether objects of this kind affect which Secrets and ConfigMaps are referenced.
fn names_contents(kind: Kind) -> bool {
    !kind.is_route() && kind != Kind::EndpointSlice
}

impl Feed {
    fn new(index: Index, settings: Settings, client: Client, watches: Arc<Watches>) -> Self {
        let sources = watches.kinds.iter().map(|kind| (*kind, Source::default()));
        Self {
            sources: sources.collect(),
            crds: watches.crds.iter().map(|_| Crd::default()).collect(),
            pending: IndexMap::new(),
            bundles: None,
            reconciles: Changes::default(),
            contents: Contents::new(Jitter::random()),
            held: None,
            open: false,
            flushes: Vec::new(),
            reads: FuturesUnordered::new(),
            permits: Arc::new(Semaphore::new(CONCURRENT_READS)),
            index,
            settings,
            client,
            watches,
        }
    }

    /// Applies incoming events and never returns. Cancel-safe: dropping the future and calling again loses nothing.
    async fn run(&mut self) {
        loop {
            for message in self.index.0.inbox.drain() {
                self.handle_message(message);
            }
            self.step().await;
            let due = self.due();
            let timer = async {
                match due {
                    Some(due) => sleep_until(due).await,
                    None => std::future::pending().await,
                }
            };
            let read = tokio::select! {
                () = self.index.0.inbox.arrived() => None,
                Some(read) = self.reads.next() => Some(read),
                () = timer => None,
            };
            if let Some((kind, key, read)) = read {
                let version = self.watches.content_version(kind, &key);
                let steps = self
                    .contents
                    .finish_read(kind, &key, read, version, Instant::now());
                self.apply_steps(steps);
            }
        }
    }

    /// Returns the next deadline. No deadline applies until every watch is synced, because `step` does nothing before.
    fn due(&self) -> Option<Instant> {
        let due = [self.contents.next(), self.held.map(|since| since + HOLD_LIMIT)];
        due.into_iter().flatten().min().filter(|_| self.is_synced())
    }

    fn is_synced(&self) -> bool {
        self.sources
            .iter()
            .all(|(_, source)| (source.is_synced && source.lost.is_empty()) || source.is_absent)
    }

    /// Marks the index as not ready: without the feed, it must give no answers.
    fn close(&mut self) {
        self.open = false;
        self.held = None;
        self.index.0.state.lock().close();
        self.index.0.ready.send_replace(false);
    }

    /// Empties the model, which a panic may have left half updated. The caches hold no specs, so the watches list again.
    fn start_over(&mut self) {
        let model = Model::new(self.settings.clone());
        self.index.0.state.lock().start_over(model);
        self.pending.clear();
        self.reads.clear();
        self.contents = Contents::new(Jitter::random());
        for (at, (kind, source)) in self.sources.iter_mut().enumerate() {
            source.lost.clone_from(&source.keys);
            // An object may have lost its verdict with the events of the panic.
            source
                .keys
                .iter()
                .for_each(|key| self.reconciles.insert(*kind, key));
            if !source.lost.is_empty() {
                self.watches.refresh(at);
            }
        }
        self.update_crd(0, |_| ());
    }

    fn handle_message(&mut self, message: Message) {
        match message {
            Message::Seen {
                source,
                key,
                content,
                reconcile,
            } => self.record_seen(source, key, content, reconcile),
            Message::Gone(source, key) => self.record_gone(source, &key),
            Message::Announced(kind, key) => self.refresh_content(kind, &key),
            Message::Flush(flushed) => {
                let steps = self.contents.withdraw_outdated();
                self.apply_steps(steps);
                self.flushes.push(flushed);
            }
            Message::Ready(source) => self.record_synced(source),
            Message::Stopped(source) => {
                if let Some((_, source)) = self.sources.get_mut(source) {
                    source.is_synced = false;
                    source.stale.clone_from(&source.keys);
                }
                self.close();
                self.forget_absent();
            }
            Message::Served(kind, is_served) => {
                let sources = self.sources.iter_mut().filter(|(of, _)| *of == kind);
                sources.for_each(|(_, source)| source.is_absent = !is_served);
                self.forget_absent();
            }
            Message::Crd(at, version) => self.update_crd(at, |crd| crd.version = version),
            Message::CrdReady(at) => self.update_crd(at, |crd| crd.is_synced = true),
            // The model keeps the last versions until the watch is synced again.
            Message::CrdStopped(at) => self.update_crd(at, |crd| *crd = Crd::default()),
        }
    }

    /// Counts the objects of a kind as deleted once the kind is absent and its watch has stopped, in either order.
    fn forget_absent(&mut self) {
        let absent = self
            .sources
            .iter_mut()
            .enumerate()
            .filter(|(_, (_, source))| source.is_absent);
        let stale: Vec<_> = absent
            .map(|(at, (_, source))| (at, std::mem::take(&mut source.stale)))
            .collect();
        for (at, keys) in stale {
            keys.iter().for_each(|key| self.record_gone(at, key));
        }
    }

    fn update_crd(&mut self, at: usize, update: impl FnOnce(&mut Crd)) {
        if let Some(crd) = self.crds.get_mut(at) {
            update(crd);
        }
        if self.crds.iter().all(|crd| crd.is_synced) {
            let crds = self.watches.crds.iter().zip(&self.crds);
            let installed = crds.filter_map(|(name, crd)| Some((name.clone(), crd.version.clone()?)));
            self.bundles = Some(Event::Bundles(installed.collect()));
        }
    }

    fn record_seen(&mut self, at: usize, key: Key, content: Content, reconcile: bool) {
        let Some(&mut (kind, ref mut source)) = self.sources.get_mut(at) else {
            return;
        };
        source.keys.insert(key.clone());
        source.stale.remove(&key);
        source.lost.remove(&key);
        if reconcile {
            self.reconciles.insert(kind, &key);
        }
        match content {
            Ok(object) => {
                self.index.0.state.lock().set_unknown(kind, &key, false);
                self.pending.insert((kind, key), Event::Seen(object));
            }
            Err(why) => {
                tracing::warn!(%kind, object = %key, "the object cannot be decoded; its last known state stays in use: {why}");
                let known = match self.pending.get(&(kind, key.clone())) {
                    Some(event) => matches!(event, Event::Seen(_)),
                    None => self.index.0.state.lock().model().has(kind, &key),
                };
                // An undecodable object must not look deleted.
                self.index.0.state.lock().set_unknown(kind, &key, !known);
            }
        }
    }

    fn record_gone(&mut self, at: usize, key: &Key) {
        let Some(&mut (kind, ref mut source)) = self.sources.get_mut(at) else {
            return;
        };
        source.keys.remove(key);
        source.stale.remove(key);
        source.lost.remove(key);
        // An EndpointSlice moves between its two watches when its labels change.
        let has_object = |(of, source): &(Kind, Source)| *of == kind && source.keys.contains(key);
        if self.sources.iter().any(has_object) {
            return;
        }
        self.reconciles.insert(kind, key);
        self.index.0.state.lock().set_unknown(kind, key, false);
        self.pending
            .insert((kind, key.clone()), Event::Gone(kind, key.clone()));
    }

    /// Handles the first full list after a start: the objects that it lacks were deleted.
    fn record_synced(&mut self, at: usize) {
        let Some(&mut (kind, ref mut source)) = self.sources.get_mut(at) else {
            return;
        };
        source.is_synced = true;
        for key in std::mem::take(&mut source.stale) {
            self.record_gone(at, &key);
        }
        let named = self.contents.named().filter(|(of, _)| *of == kind);
        let named: Vec<_> = named.cloned().collect();
        for (kind, key) in named {
            self.refresh_content(kind, &key);
        }
    }

    /// Compares a referenced Secret or ConfigMap with its watched metadata.
    fn refresh_content(&mut self, kind: Kind, key: &Key) {
        if self.contents.is_referenced(kind, key) {
            let version = self.watches.content_version(kind, key);
            let steps = self.contents.record_version(kind, key, version, Instant::now());
            self.apply_steps(steps);
        }
    }

    fn apply_steps(&mut self, steps: Steps) {
        let mut state = self.index.0.state.lock();
        for (kind, key, is) in steps.unknown {
            state.set_unknown(kind, &key, is);
        }
        drop(state);
        for event in steps.events {
            let at = match &event {
                Event::Seen(object) => {
                    let (kind, key) = object.id();
                    (kind, key.clone())
                }
                Event::Gone(kind, key) | Event::Unreadable(kind, key, _) => (*kind, key.clone()),
                Event::Bundles(_) => continue,
            };
            self.pending.insert(at, event);
        }
    }

    /// Applies the pending events, starts the reads that they need, and publishes the changes once they are complete.
    async fn step(&mut self) {
        if !self.is_synced() {
            return;
        }
        // After a start, routes come last: they are many, and each depends on the contents that are read first.
        let routes = (!self.open).then(|| self.take_routes());
        self.apply().await;
        self.begin_reads();
        let waiting = self.contents.has_untried_reads();
        if let Some(routes) = routes {
            self.pending.extend(routes);
            if waiting {
                return;
            }
            self.apply().await;
            self.open = true;
        } else if waiting {
            let since = *self.held.get_or_insert_with(Instant::now);
            if since.elapsed() < HOLD_LIMIT {
                return;
            }
        }
        self.held = None;
        let reconciles = std::mem::take(&mut self.reconciles);
        self.index.0.state.lock().withhold(reconciles);
        self.index.publish();
        self.flushes.clear();
    }

    fn take_routes(&mut self) -> IndexMap<(Kind, Key), Event> {
        let (routes, others) = std::mem::take(&mut self.pending)
            .into_iter()
            .partition(|((kind, _), _)| kind.is_route());
        self.pending = others;
        routes
    }

    /// Applies the pending events and updates the set of referenced contents.
    async fn apply(&mut self) {
        loop {
            let bundles = self.bundles.take();
            if self.pending.is_empty() && bundles.is_none() {
                return;
            }
            let named = self.pending.keys().any(|(kind, _)| names_contents(*kind));
            let events: Vec<Event> = std::mem::take(&mut self.pending)
                .into_values()
                .chain(bundles)
                .collect();
            if events.len() < LARGE_BATCH {
                self.index.0.state.lock().apply(events);
            } else {
                let index = self.index.clone();
                let apply = tokio::task::spawn_blocking(move || {
                    // Apply in parts: temporary memory grows with the size of a part. Listeners are notified only after the
                    // last part.
                    let mut events = events.into_iter();
                    while events.len() > 0 {
                        index.0.state.lock().apply(events.by_ref().take(LARGE_BATCH));
                    }
                });
                if let Err(Ok(panic)) = apply.await.map_err(JoinError::try_into_panic) {
                    std::panic::resume_unwind(panic);
                }
            }
            if named {
                let named = self.index.0.state.lock().model().referenced_contents();
                let version = |kind, key: &Key| self.watches.content_version(kind, key);
                let steps = self.contents.set_named(&named, version, Instant::now());
                self.apply_steps(steps);
            }
        }
    }

    fn begin_reads(&mut self) {
        for (kind, key) in self.contents.begin(Instant::now()) {
            let (client, permits) = (self.client.clone(), Arc::clone(&self.permits));
            self.reads.push(Box::pin(async move {
                // The semaphore is never closed.
                let _permit = permits.acquire().await;
                let read = match timeout(READ_LIMIT, read(&client, kind, &key)).await {
                    Ok(read) => read,
                    Err(_) => Read::Failed("no answer in time".to_owned()),
                };
                (kind, key, read)
            }));
        }
    }
}

/// Reads and decodes a Secret or ConfigMap.
async fn read(client: &Client, kind: Kind, key: &Key) -> Read {
    let plural = content::plural(kind);
    let path = format!("/api/v1/namespaces/{}/{plural}/{}", key.namespace, key.name);
    let request = match http::Request::get(path).body(Vec::new()) {
        Ok(request) => request,
        Err(error) => return Read::Failed(error.to_string()),
    };
    let value: Value = match client.request(request).await {
        Ok(PrunedTree(value)) => value,
        Err(error) => {
            let (class, message) = classify(&error);
            return match class {
                ErrorClass::Forbidden => Read::Forbidden(message),
                ErrorClass::NotFound => Read::NotFound,
                _ => Read::Failed(message),
            };
        }
    };
    let version = value.pointer("/metadata/resourceVersion").and_then(Value::as_str);
    let version = version.unwrap_or_default().to_owned();
    let object = match kind {
        Kind::Secret => objects::Secret::decode(&value).map(Object::Secret),
        _ => objects::ConfigMap::decode(&value).map(Object::ConfigMap),
    };
    match object {
        Ok(object) => Read::Found(Box::new(object), version),
        Err(why) => Read::Failed(why.to_string()),
    }
}
