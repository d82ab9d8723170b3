//! The state that one controller keeps between reconciles. A restart loses it.

use reconcile_kit::PerObject;

use super::claims::HostClaims;
use crate::{
    exposure::ingress::pace::AddressPace,
    facts::{
        Bucket,
        metadata::{name_of, namespace_of},
    },
};

/// The memory of one controller.
#[derive(Debug, Default)]
pub struct ExposureMemory {
    /// `None` if no cache of children feeds them.
    pub(crate) claims: Option<HostClaims>,
    pub(crate) pace: AddressPace,
    /// The buckets with a kept child. The status may name its successor, and the cache drops a child that loses its labels,
    /// so its removal has to ask the API server.
    pub(crate) kept: PerObject<()>,
}

impl ExposureMemory {
    pub(super) fn remember_kept(&self, bucket: &Bucket) {
        let meta = &bucket.metadata;
        let uid = meta.uid.as_deref().unwrap_or_default();
        self.kept.insert(namespace_of(meta), name_of(meta), uid, ());
    }

    /// Returns whether a child was kept.
    pub(super) fn forget_kept(&self, bucket: &Bucket) -> bool {
        let (meta, mut was_kept) = (&bucket.metadata, false);
        self.kept.remove_if(namespace_of(meta), name_of(meta), |_, ()| {
            was_kept = true;
            true
        });
        was_kept
    }
}
