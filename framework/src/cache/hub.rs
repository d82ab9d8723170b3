//! The registry of watches: one per kind, scope and selector, shared by all callers. Knows nothing of leadership, because
//! followers keep their caches warm.

use std::{
    any::Any,
    collections::BTreeMap,
    fmt::Debug,
    sync::{Arc, Weak},
    time::Duration,
};

use arc_swap::ArcSwapOption;
use futures::{FutureExt, future::BoxFuture};
use kube::{Client, Resource, core::PartialObjectMeta};
use parking_lot::Mutex;
use tokio::{sync::watch, time::sleep};

use super::{
    Cached, Handle, Scope, Selector, WatchStatus,
    child::Child,
    store_writer::StoreWriter,
    watch::{EventGate, SharedWatch},
};
use crate::kind::ApiKind;
use crate::metrics::{Metrics, WatchLabel};

/// How often [`Relister::relist`] checks whether the lists are complete.
const RELIST_POLL: Duration = Duration::from_millis(20);

/// All watches of the process. Cheap to clone.
#[derive(Clone)]
pub struct WatchHub {
    client: Client,
    metrics: Metrics,
    watches: Arc<WatchList>,
}

/// In the order of creation, which is the same in every build; the simulator needs that.
type WatchList = Mutex<Vec<Arc<dyn AnyWatch>>>;

/// A [`Handle`] of any type.
trait AnyWatch: Any + Send + Sync {
    fn refresh_if_kind(&self, kind: &str);
    fn status(&self) -> WatchStatus;
    fn relist(&self) -> BoxFuture<'static, ()>;
}

impl<K: Cached> AnyWatch for Handle<K> {
    fn refresh_if_kind(&self, kind: &str) {
        if self.0.label.kind == kind {
            self.refresh();
        }
    }

    fn status(&self) -> WatchStatus {
        Handle::status(self)
    }

    fn relist(&self) -> BoxFuture<'static, ()> {
        let watch = Arc::clone(&self.0);
        async move {
            watch.relists.send_modify(|count| *count += 1);
            let wanted = *watch.relists.borrow();
            let is_behind = |writer: &StoreWriter<K>| writer.is_behind(wanted);
            while watch.gate.lock().writer.as_ref().is_some_and(is_behind) {
                sleep(RELIST_POLL).await;
            }
        }
        .boxed()
    }
}

/// Lists the watches of a hub again. Does not keep the hub alive, whose client may hold the leadership that holds this.
#[derive(Clone)]
pub(crate) struct Relister(Weak<WatchList>);

impl Relister {
    /// Completes when each cache shows everything that happened before the call. Listeners hear only of the differences.
    /// A cache that is not synced, is refused or stops does not count; one whose lists keep failing does.
    pub(crate) async fn relist(&self) {
        let Some(watches) = self.0.upgrade() else { return };
        let lists: Vec<_> = watches.lock().iter().map(|watch| watch.relist()).collect();
        futures::future::join_all(lists).await;
    }

    /// Begins a list for each watch of one kind. Listeners hear of every object, even at the same resourceVersion.
    pub(crate) fn refresh_kind(&self, kind: ApiKind) {
        let Some(watches) = self.0.upgrade() else { return };
        let (name, watches) = (kind.to_string(), watches.lock().clone());
        watches.iter().for_each(|watch| watch.refresh_if_kind(&name));
    }
}

impl WatchHub {
    /// A hub whose watches go through `client` (its own retry must be off: back-off is the hub's).
    pub fn new(client: Client, metrics: Metrics) -> Self {
        Self {
            client,
            metrics,
            watches: Arc::default(),
        }
    }

    /// Returns the watch of a typed kind without starting it. The same arguments give the same watch.
    pub fn typed<K>(&self, scope: &Scope, selector: &Selector) -> Handle<K>
    where
        K: Cached + Resource<DynamicType = ()>,
    {
        self.handle((), scope, selector, false)
    }

    /// Returns a metadata-only watch of a typed kind.
    pub fn metadata<K>(&self, scope: &Scope, selector: &Selector) -> Handle<PartialObjectMeta<K>>
    where
        K: Resource<DynamicType = ()> + Clone + Debug + Send + Sync + 'static,
        PartialObjectMeta<K>: Cached + Resource<DynamicType = ()>,
    {
        self.handle((), scope, selector, true)
    }

    /// Returns a metadata-only watch that keeps only the fields of `K`.
    pub fn metadata_as<K>(&self, scope: &Scope, selector: &Selector) -> Handle<K>
    where
        K: Cached + Resource<DynamicType = ()>,
    {
        self.handle((), scope, selector, true)
    }

    /// The watch of a kind whose objects are cached as [`Child`].
    pub fn children(&self, kind: ApiKind, scope: &Scope, selector: &Selector) -> Handle<Child> {
        self.handle(Arc::new(kind.api_resource()), scope, selector, false)
    }

    /// Returns the status of every watch, sorted by kind and selector.
    pub fn status(&self) -> Vec<WatchStatus> {
        let watches = self.watches.lock().clone();
        let mut all: Vec<_> = watches.iter().map(|watch| watch.status()).collect();
        all.sort_by(|a, b| (&a.kind, &a.selector).cmp(&(&b.kind, &b.selector)));
        all
    }

    pub(crate) fn relister(&self) -> Relister {
        Relister(Arc::downgrade(&self.watches))
    }

    fn handle<K: Cached>(
        &self,
        dyntype: K::DynamicType,
        scope: &Scope,
        selector: &Selector,
        metadata_only: bool,
    ) -> Handle<K> {
        let mut scope = scope.clone();
        if let Scope::Namespaces(list) = &mut scope {
            list.sort();
            list.dedup();
        }
        let (name, version) = (K::kind(&dyntype), K::version(&dyntype));
        let kind = match &*K::group(&dyntype) {
            "" => format!("{name}/{version}"),
            group => format!("{name}.{group}/{version}"),
        };
        let mut watches = self.watches.lock();
        for watch in watches.iter() {
            if let Some(Handle(known)) = (&**watch as &dyn Any).downcast_ref::<Handle<K>>()
                && (&known.label.kind, &*known.scope, &known.selector) == (&kind, &scope, selector)
                && known.metadata_only == metadata_only
            {
                return Handle(Arc::clone(known));
            }
        }
        let handle = Handle(Arc::new(SharedWatch {
            label: WatchLabel {
                kind,
                selector: selector.text(),
            },
            dyntype,
            scope: Arc::new(scope),
            selector: selector.clone(),
            metadata_only,
            client: self.client.clone(),
            metrics: self.metrics.clone(),
            gate: Mutex::new(EventGate {
                listeners: BTreeMap::new(),
                epoch: 0,
                writer: None,
            }),
            users: Mutex::default(),
            cache: ArcSwapOption::empty(),
            ready: watch::Sender::new(false),
            relists: watch::Sender::new(0),
        }));
        watches.push(Arc::new(handle.clone()));
        handle
    }
}
