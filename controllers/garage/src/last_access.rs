//! Remembers the Admin API client that each object last used, for its clean-up. Makes no call.
//!
//! The deletion of a namespace removes the GarageCluster and its token in no fixed order with the keys and buckets. A
//! finalizer on those two could block the namespace for good; this memory cannot, but a restart loses it.

use std::{sync::Arc, time::Duration};

use kube::core::ObjectMeta;
use reconcile_kit::{ErrorClass, PerObject, ReconcileError};
use tokio::time::Instant;

use crate::{
    admin::GarageAdmin,
    facts::metadata::{name_of, namespace_of},
};

/// Covers the time since the last drift check, and the waits of a deletion.
const LIFETIME: Duration = Duration::from_secs(15 * 60);
/// The time for retries. Garage itself may be going with the namespace.
const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) struct RememberedClient {
    admin: Arc<dyn GarageAdmin>,
    used: Instant,
    first_failure: Option<Instant>,
}

/// One client per object, so that no object reaches a Garage that it did not reach before.
#[derive(Default)]
pub(crate) struct LastAccess(pub PerObject<RememberedClient>);

impl LastAccess {
    fn visit<R>(&self, meta: &ObjectMeta, visit: impl FnOnce(&mut RememberedClient) -> R) -> Option<R> {
        let uid = meta.uid.as_deref().unwrap_or_default();
        self.0.with(namespace_of(meta), name_of(meta), uid, visit)
    }

    pub(crate) fn remember(&self, meta: &ObjectMeta, admin: &Arc<dyn GarageAdmin>) {
        let client = RememberedClient {
            admin: Arc::clone(admin),
            used: Instant::now(),
            first_failure: None,
        };
        let uid = meta.uid.as_deref().unwrap_or_default();
        self.0.insert(namespace_of(meta), name_of(meta), uid, client);
    }

    /// Returns the client of a deleted object, if the object used it a short time ago.
    pub(crate) fn recall(&self, meta: &ObjectMeta) -> Option<Arc<dyn GarageAdmin>> {
        meta.deletion_timestamp.as_ref()?;
        self.visit(meta, |client| {
            (client.used.elapsed() < LIFETIME).then(|| Arc::clone(&client.admin))
        })?
    }

    /// Whether a clean-up that failed with the recalled client gets another try.
    pub(crate) fn may_retry(&self, meta: &ObjectMeta, error: &ReconcileError) -> bool {
        let failing = self.visit(meta, |client| {
            client.first_failure.get_or_insert_with(Instant::now).elapsed()
        });
        !matches!(error.class, ErrorClass::Forbidden | ErrorClass::Invalid)
            && failing.is_some_and(|time| time < PATIENCE)
    }
}
