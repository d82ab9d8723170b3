//! Follows the children that have this installation's labels and no owner, as after a restore, and warns their buckets.
//! Memory of one process; sends no request.

use std::{collections::BTreeSet, sync::Arc};

use parking_lot::Mutex;
use reconcile_kit::{
    Child, ChildState, Children,
    cache::{Change, Listener},
    run::WorkQueue,
};

use super::findings::Findings;
use crate::{
    exposure::ExposureKind,
    facts::{
        Bucket,
        metadata::{name_of, namespace_of},
    },
};

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct OwnerlessChild {
    namespace: String,
    bucket: String,
    name: String,
}

impl OwnerlessChild {
    fn of(child: &Arc<Child>) -> Option<Self> {
        let name = name_of(&child.metadata);
        let (bucket, _) = name.rsplit_once("-website")?;
        (child.controller().is_none() && !child.terminating()).then(|| Self {
            namespace: namespace_of(&child.metadata).to_owned(),
            bucket: bucket.to_owned(),
            name: name.to_owned(),
        })
    }
}

/// The ownerless children of one kind.
#[derive(Clone, Debug, Default)]
pub(crate) struct OwnerlessChildren(Arc<Mutex<BTreeSet<OwnerlessChild>>>);

impl OwnerlessChildren {
    /// Also enqueues the bucket when such a child changes, because the change may hand the child over.
    pub(crate) fn follow(&self, queue: WorkQueue<Bucket>) -> Listener<Child> {
        let this = self.clone();
        Box::new(move |change| {
            let mut all = this.0.lock();
            let (old, new) = match change {
                Change::Applied { old, new } => (old.as_ref(), Some(new)),
                Change::Deleted { old } => (Some(old), None),
                Change::Ready => return,
                Change::Stopped => return all.clear(),
            };
            let [old, new] = [old, new].map(|child| child.and_then(OwnerlessChild::of));
            if let Some(changed) = new.as_ref().or(old.as_ref()) {
                all.remove(changed);
                queue.push_name(Some(&changed.namespace), &changed.bucket);
            }
            all.extend(new);
        })
    }

    /// Warns of the bucket's ownerless children, except those that the plan wants: the condition names these.
    pub(crate) fn add_warnings(
        &self,
        findings: Findings,
        kind: ExposureKind,
        bucket: &Bucket,
        children: &Children,
    ) -> Findings {
        // A bucket that waits may still want them.
        if children.0.is_empty() {
            return findings;
        }
        let (namespace, all) = (namespace_of(&bucket.metadata), self.0.lock());
        all.iter()
            .filter(|child| child.namespace == namespace && child.bucket == name_of(&bucket.metadata))
            .filter(|child| {
                let planned = children.find(&kind.api(), &child.name);
                planned.is_none_or(|planned| planned.state == ChildState::Absent)
            })
            .fold(findings, |mut findings, OwnerlessChild { name, .. }| {
                let kind = kind.as_str();
                let message = format!(
                    "{kind} {namespace}/{name} has no owner, so it goes on serving whatever this bucket says: remove it by \
                     kubectl -n {namespace} delete {kind} {name}"
                );
                findings.warn("LeftBehind", message);
findings
            })
    }
}
