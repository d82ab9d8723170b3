//! Writes a route's annotation and finalizer, which come and go together. `effects` decides when.

use std::{borrow::Cow, collections::BTreeMap};

use kube::ResourceExt;
use reconcile_kit::{OwnerPatch, ReconcileError, owner::OwnerWrite};

use super::controller::RoutePlan;
use crate::{
    annotation::RecordedIds,
    index::{Watched, cached::Marker},
    installation::markers,
};

/// The metadata of a route, including the writes of this reconcile.
pub(super) struct RouteMetadata<'a> {
    owner: &'a OwnerPatch,
    finalizer: Cow<'static, str>,
    annotation: Cow<'static, str>,
    finalizers: Vec<String>,
    text: Option<String>,
    /// The digest in the text.
    pub(super) digest: Option<String>,
}

impl<'a> RouteMetadata<'a> {
    pub(super) fn new<M: Marker>(route: &Watched<M>, plan: &RoutePlan, owner: &'a OwnerPatch) -> Self {
        let annotation = markers::annotation(&plan.owner.controller);
        let text = route.annotation(&annotation);
        Self {
            owner,
            finalizer: markers::finalizer(&plan.owner.controller),
            finalizers: route.finalizers().to_vec(),
            text: text.filter(|text| !text.is_empty()).map(str::to_owned),
            digest: plan.recorded_digest.clone(),
            annotation,
        }
    }

    pub(super) fn has_finalizer(&self) -> bool {
        self.finalizers.iter().any(|f| *f == self.finalizer)
    }

    /// Updates annotation and finalizer in one patch, unless both are up to date.
    pub(super) async fn write_ids(
        &mut self,
        recorded: &RecordedIds,
        digest: Option<String>,
    ) -> Result<(), ReconcileError> {
        let text = recorded.format_with_digest(digest.as_deref());
        let has = self.has_finalizer();
        let wants = text.is_some();
        if text == self.text && has == wants {
            return Ok(());
        }
        if has != wants {
            self.finalizers.retain(|f| *f != self.finalizer);
            if wants {
                self.finalizers.push(self.finalizer.to_string());
            }
        }
        let mut annotations = BTreeMap::new();
        if text != self.text {
            annotations.insert(self.annotation.to_string(), text.clone());
        }
        let write = OwnerWrite::Metadata {
            finalizers: (has != wants).then(|| self.finalizers.clone()),
            annotations,
        };
        self.owner.write(&write).await?;
        (self.text, self.digest) = (text, digest);
        Ok(())
    }
}
