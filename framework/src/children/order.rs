//! Walks through the children of a plan in order, and defers those behind a closed barrier. Sends no request itself.

use std::{
    fmt::{self, Write},
    sync::Arc,
};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::Resource;
use prometheus_client::encoding::{EncodeLabelValue, LabelValueEncoder};

use super::{
    apply::{Applier, settled, target},
    basis::Basis,
    intent::Stamp,
    memory::ChildKey,
    plan::{Barrier, ChildPlan},
    state::{ChildState, Children, SettledChild},
};
use crate::error::{ErrorClass, ReconcileError};
use crate::kind::ApiKind;
use crate::metrics::ApplyLabel;

impl Applier {
    /// Applies or removes the children in order, up to the first closed barrier.
    pub(crate) async fn apply_children<K: Resource<DynamicType = ()>>(
        &self,
        owner: &K,
        planned: &[ChildPlan],
        barriers: &[Barrier],
    ) -> Result<Children, ReconcileError> {
        let (stamp, namespace) = (self.stamp(owner)?, owner.meta().namespace.as_deref());
        let mut children = Vec::with_capacity(planned.len());
        let mut awaited = None;
        for (index, plan) in planned.iter().enumerate() {
            let basis = barriers
                .iter()
                .filter(|one| one.concerns(index))
                .find_map(Barrier::find_basis);
            let child = self
                .settle(&stamp, namespace, plan, basis, awaited.as_deref())
                .await;
            let (kind, result) = (child.kind, child.state.label());
            self.metrics
                .child_apply
                .get_or_create(&ApplyLabel { kind, result })
                .inc();
            let is_closed = |barrier: &Barrier| barrier.concerns(index) && !barrier.is_open(&child);
            if awaited.is_none() && barriers.iter().any(is_closed) {
                awaited = Some(format!("{} {}", kind.kind, child.name));
            }
            children.push(child);
        }
        Ok(Children(children))
    }

    /// Applies or removes one child of a plan. `namespace` is the owner's: its children live there, or the garbage collector
    /// would take them.
    async fn settle(
        &self,
        stamp: &Stamp,
        namespace: Option<&str>,
        child: &ChildPlan,
        basis: Option<Basis>,
        awaited: Option<&str>,
    ) -> SettledChild {
        let (kind, of, name) = match child {
            ChildPlan::Want(desired) => (desired.kind, &desired.namespace, &desired.name),
            ChildPlan::Gone {
                kind,
                namespace,
                name,
                ..
            } => (*kind, namespace, name),
        };
        let key = ChildKey {
            kind,
            namespace: of.clone(),
            name: name.clone(),
            owner: stamp.owner.name.clone(),
        };
        let is_own = namespace.is_some_and(|own| !own.is_empty() && own == of);
        if !is_own {
            let text = format!(
                "{} is no possible child of {} {}: owners and children are namespaced and of one namespace",
                target(&key),
                stamp.owner.kind,
                stamp.owner.name
            );
            return settled(key, ChildState::Failed(ErrorClass::Invalid, text), None);
        }
        if let Some(awaited) = awaited {
            // The plan that passes the barrier may no longer ask to verify.
            if matches!(child, ChildPlan::Gone { verify: true, .. }) {
                self.memory.record_unremoved(&key);
            }
            return settled(key, ChildState::Deferred(awaited.to_owned()), None);
        }
        match child {
            ChildPlan::Want(desired) => self.apply_child(stamp, key, desired, basis).await,
            ChildPlan::Gone { verify, .. } => self.remove_child(stamp, key, *verify, basis).await,
        }
    }

    fn stamp<K: Resource<DynamicType = ()>>(&self, owner: &K) -> Result<Stamp, ReconcileError> {
        let meta = owner.meta();
        let (Some(name), Some(uid)) = (&meta.name, &meta.uid) else {
            return Err(ReconcileError::new(
                ErrorClass::Invalid,
                "the owner has no name or no uid",
            ));
        };
        Ok(Stamp {
            kind: ApiKind::of::<K>(),
            owner: OwnerReference {
                api_version: K::api_version(&()).into_owned(),
                kind: K::kind(&()).into_owned(),
                name: name.clone(),
                uid: uid.clone(),
                controller: Some(true),
                block_owner_deletion: None,
            },
            generation: meta.generation,
            terminating: meta.deletion_timestamp.is_some(),
            prefix: Arc::clone(&self.prefix),
            manager: Arc::clone(&self.manager),
        })
    }
}

impl EncodeLabelValue for ApiKind {
    fn encode(&self, encoder: &mut LabelValueEncoder) -> fmt::Result {
        write!(encoder, "{self}")
    }
}
