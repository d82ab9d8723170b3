//! Lists and watches one namespace, with back-off. Never concludes from an error, an end or a 404 that an object is absent.
//!
//! The loop reads kube's `watcher` events itself: `reflect`/`subscribe` lose deletes, block on a slow reader, and do
//! not report objects that were deleted while the watch was down.

use std::{
    panic::AssertUnwindSafe,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use futures::{FutureExt, StreamExt};
use kube::{
    Api,
    runtime::watcher::{self, Event, watcher},
};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::{
    decode::Decoded,
    health::Problem,
    pacing::{Pulse, paced},
    relist::{Events, Relist},
    scope::Scope,
    store::Cached,
    store_writer::StoreWriter,
    watch::SharedWatch,
};
use crate::backoff::{Backoff, Jitter};
use crate::error::{ErrorClass, classify_status, classify_with_cause};

/// First wait after a failed watch or list, and the longest one.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(15));
/// Longest wait while a permission is missing.
const FORBIDDEN_LIMIT: Duration = Duration::from_secs(30);
/// A list that stalls for this long is restarted.
const LIST_LIMIT: Duration = Duration::from_secs(60);
/// The kinds that often hold hundreds of kilobytes. `kubectl apply` copies those into an annotation, so even their metadata
/// is that large.
const LARGE_KINDS: [&str; 2] = ["ConfigMap/v1", "Secret/v1"];
/// The objects in one page of a list of such a kind. A page is in memory as a whole.
const LARGE_KIND_PAGE: u32 = 50;

/// Opens a new store and spawns the task that fills it.
pub(super) fn spawn_loops<K: Cached>(watch: Arc<SharedWatch<K>>) -> AbortOnDropHandle<()> {
    let namespaces: Vec<Option<String>> = match &*watch.scope {
        Scope::All => vec![None],
        Scope::Namespaces(list) => list.iter().cloned().map(Some).collect(),
    };
    let epoch = watch.open_store(&namespaces);
    // A scope without namespaces is complete at once.
    watch.write_store(epoch, StoreWriter::publish_if_listed);
    AbortOnDropHandle::new(tokio::spawn(async move {
        let watch = &*watch;
        let run = |(source, namespace)| WatchLoop { watch, epoch, source }.run(namespace);
        futures::future::join_all(namespaces.into_iter().enumerate().map(run)).await;
    }))
}

struct WatchLoop<'a, K: Cached> {
    watch: &'a SharedWatch<K>,
    epoch: u64,
    /// The index of the namespace in the scope.
    source: usize,
}

impl<K: Cached> WatchLoop<'_, K> {
    /// Keeps the loop of one namespace running. A panic in the loop is a bug; it is counted and causes a relist.
    async fn run(self, namespace: Option<String>) {
        let mut backoff = Backoff::new(BACKOFF.0, BACKOFF.1, Jitter::random());
        loop {
            let pulse = Pulse::default();
            self.watch.write_store(self.epoch, |writer, _| {
                writer.set_pulse(self.source, pulse.clone())
            });
            let run = self.follow_events(
                &pulse,
                self.build_watcher_factory(namespace.clone(), pulse.clone()),
            );
            if AssertUnwindSafe(run).catch_unwind().await.is_err() {
                self.record_failure(ErrorClass::Panic, "the watch loop panicked".to_owned());
            }
            sleep(backoff.next_wait()).await;
        }
    }

    fn build_watcher_factory(
        &self,
        namespace: Option<String>,
        pulse: Pulse,
    ) -> impl Fn() -> Events<Decoded<K>> {
        let client = paced(&self.watch.client, self.watch.metadata_only, &pulse);
        let api: Api<Decoded<K>> = match &namespace {
            None => Api::all_with(client, &self.watch.dyntype),
            Some(namespace) => Api::namespaced_with(client, namespace, &self.watch.dyntype),
        };
        let mut config = watcher::Config {
            label_selector: self.watch.selector.labels.clone(),
            field_selector: self.watch.selector.fields.clone(),
            ..watcher::Config::default()
        };
        if LARGE_KINDS.contains(&self.watch.label.kind.as_str()) {
            config = config.page_size(LARGE_KIND_PAGE);
        }
        move || watcher(api.clone(), config.clone()).boxed()
    }

    async fn follow_events(&self, pulse: &Pulse, open: impl Fn() -> Events<Decoded<K>>) {
        let mut backoff = Backoff::new(BACKOFF.0, BACKOFF.1, Jitter::random());
        let mut relist = Relist::new(self.watch.relists.subscribe());
        loop {
            let mut events = open();
            let mut listing = true;
            loop {
                let next = if listing {
                    let Ok(next) = timeout(LIST_LIMIT, events.next()).await else {
                        self.record_failure(ErrorClass::Timeout, "the list stopped half-way".to_owned());
                        break;
                    };
                    next
                } else {
                    loop {
                        tokio::select! {
                            next = events.next() => break next,
                            // A quiet kind may have no event for hours, so an open watch counts as healthy.
                            () = pulse.stays_open() => {
                                self.record_success();
                                backoff.reset();
                            }
                            // The open watch stays until the new list has begun to arrive: it may be a healthy one.
                            () = relist.due() => if let Some((first, rest)) = self.begin_relist(&mut relist, open()).await {
                                (events, listing) = (rest, true);
                                break Some(Ok(first));
                            },
                        }
                    }
                };
                match next {
                    None => break,
                    Some(Ok(event)) => {
                        match &event {
                            // `Init` precedes every attempt and a page may be followed by an error: no success yet.
                            Event::Init => {
                                listing = true;
                                relist.serve_all();
                            }
                            Event::InitApply(_) => {}
                            Event::InitDone => {
                                listing = false;
                                backoff.reset();
                            }
                            Event::Apply(_) | Event::Delete(_) => backoff.reset(),
                        }
                        if !matches!(event, Event::Init) {
                            self.record_success();
                        }
                        let is_listed = matches!(event, Event::InitDone);
                        self.apply_event(event);
                        if is_listed {
                            self.record_relist(relist.served());
                        }
                        // Pages come without an await in between.
                        tokio::task::consume_budget().await;
                    }
                    Some(Err(error)) => {
                        let (class, message) = classify_failure(&error);
                        let limit = match class {
                            // A missing permission needs an administrator, so quick retries do not help.
                            ErrorClass::Forbidden => FORBIDDEN_LIMIT,
                            _ => BACKOFF.1,
                        };
                        self.record_failure(class, message);
                        sleep(backoff.next_wait_up_to(limit).max(class.least_pause())).await;
                    }
                }
            }
            sleep(backoff.next_wait()).await;
        }
    }

    /// Returns the first event after `Init` of a new watcher, and its other events. A failure is no problem of the open
    /// watch, so it is only counted and logged.
    async fn begin_relist(
        &self,
        relist: &mut Relist,
        events: Events<Decoded<K>>,
    ) -> Option<(Event<Decoded<K>>, Events<Decoded<K>>)> {
        let requests = relist.requested();
        let mut events = events.skip(1).boxed();
        // The open watch is not read meanwhile: its events could be newer than the list.
        let (class, message) = match timeout(LIST_LIMIT, events.next()).await {
            Ok(Some(Ok(first))) => {
                relist.record_begin(requests);
                self.apply_event(Event::Init);
                return Some((first, events));
            }
            Ok(Some(Err(error))) => classify_failure(&error),
            Ok(None) | Err(_) => (ErrorClass::Timeout, "the list stopped half-way".to_owned()),
        };
        let watch = self.watch;
        watch.metrics.watch_errors.get_or_create(&watch.label).inc();
        if relist.record_failure(requests, class, &message) {
            let (kind, class) = (&watch.label.kind, class.label());
            tracing::warn!(%kind, class, "a new list fails, and the open watch stays: {message}");
        }
        self.record_relist(relist.served());
        None
    }

    fn apply_event(&self, event: Event<Decoded<K>>) {
        self.watch.write_store(self.epoch, |writer, notify| {
            writer.apply_event(self.source, event, notify);
            let undecodable = writer.cache.undecodable.lock().len();
            self.watch.export_sizes(writer.cache.store.len(), undecodable);
        });
    }

    fn record_relist(&self, relists: u64) {
        self.watch
            .write_store(self.epoch, |writer, _| writer.record_relist(self.source, relists));
    }

    fn record_success(&self) {
        let watch = self.watch;
        watch.write_store(self.epoch, |writer, notify| {
            writer.set_problem(self.source, None);
            writer.announce_permission(self.source, notify);
        });
        if let Ok(now) = SystemTime::now().duration_since(UNIX_EPOCH) {
            let last_event = watch.metrics.watch_last_event.get_or_create(&watch.label);
            last_event.set(now.as_secs_f64());
        }
    }

    fn record_failure(&self, class: ErrorClass, message: String) {
        let watch = self.watch;
        watch.metrics.watch_errors.get_or_create(&watch.label).inc();
        watch.write_store(self.epoch, |writer, notify| {
            writer.set_problem(self.source, Some(Problem { class, message }));
            writer.publish_if_listed(notify);
        });
    }
}

fn classify_failure(error: &watcher::Error) -> (ErrorClass, String) {
    match error {
        watcher::Error::InitialListFailed(e) => {
            let (class, text) = classify_with_cause(e);
            (class, format!("list: {text}"))
        }
        watcher::Error::WatchStartFailed(e) | watcher::Error::WatchFailed(e) => {
            let (class, text) = match e {
                // For example the page of a proxy.
                kube::Error::SerdeError(_) => (
                    ErrorClass::Transient,
                    "the answer is no stream of events".to_owned(),
                ),
                e => classify_with_cause(e),
            };
            (class, format!("watch: {text}"))
        }
        watcher::Error::WatchError(status) => (classify_status(status), format!("watch: {}", status.message)),
        watcher::Error::NoResourceVersion => (
            ErrorClass::Invalid,
            "list: an answer without resourceVersion".to_owned(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use fake_apiserver::Verb;
    use k8s_openapi::api::core::v1::{ConfigMap, Secret};
    use kube::core::ObjectMeta;

    use super::*;
    use crate::{
        cache::{Selector, WatchHub},
        metrics::Metrics,
    };

    #[tokio::test(start_paused = true)]
    async fn secrets_and_config_maps_are_listed_in_small_pages() {
        let server = fake_apiserver::ApiServer::new();
        for index in 0..120 {
            for kind in ["ConfigMap", "Secret"] {
                let metadata = serde_json::json!({"namespace": "default", "name": format!("large-{index}")});
                server.create(serde_json::json!({"apiVersion": "v1", "kind": kind, "metadata": metadata}));
            }
        }
        let hub = WatchHub::new(server.client(), Metrics::default());
        let maps = hub.metadata::<ConfigMap>(&Scope::All, &Selector::default());
        let secrets = hub.typed::<Secret>(&Scope::All, &Selector::default());
        let _running = (maps.start(), secrets.start());
        maps.ready().await;
        secrets.ready().await;
        assert_eq!((maps.store().len(), secrets.store().len()), (120, 120));
        for (verb, resource) in [(Verb::ListMetadata, "configmaps"), (Verb::List, "secrets")] {
            let mut calls = server.calls();
            calls.retain(|call| call.verb == verb && call.resource == resource);
            assert_eq!(calls.len(), 3, "{resource}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn what_a_stopped_watch_still_brings_does_not_reach_the_next_one() {
        let server = fake_apiserver::ApiServer::new();
        let hub = WatchHub::new(server.client(), Metrics::default());
        let handle = hub.typed::<ConfigMap>(&Scope::All, &Selector::default());
        let event = || {
            let object = ConfigMap {
                metadata: ObjectMeta {
                    name: Some("late".to_owned()),
                    namespace: Some("ns".to_owned()),
                    ..ObjectMeta::default()
                },
                ..ConfigMap::default()
            };
            Event::Apply(Decoded::Good(object))
        };
        drop(handle.start());
        let old = handle.0.gate.lock().epoch;
        let _running = handle.start();
        handle.ready().await;
        let of_start = |epoch| WatchLoop {
            watch: &handle.0,
            epoch,
            source: 0,
        };
        of_start(old).apply_event(event());
        assert!(handle.store().get("ns", "late").is_none());
        of_start(old + 1).apply_event(event());
        assert!(handle.store().get("ns", "late").is_some());
    }
}
