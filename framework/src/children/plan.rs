//! The children of a plan, as data. Nothing here writes.

use kube::{
    Resource,
    core::{NamespaceResourceScope, ObjectMeta},
};
use serde::Serialize;
use serde_json::Value;

use super::{
    basis::Basis,
    state::{ChildState, SettledChild},
};
use crate::cache::{Child, child::FENCE};
use crate::error::{ErrorClass, ReconcileError};
use crate::kind::ApiKind;

/// One child of a plan.
#[derive(Clone, Debug, PartialEq)]
pub enum ChildPlan {
    /// This object should exist in this state.
    Want(Box<Desired>),
    /// This object should be deleted, if the owner controls it.
    Gone {
        /// Kind of the child.
        kind: ApiKind,
        /// Its namespace.
        namespace: String,
        /// Its name.
        name: String,
        /// Ask the API server once if the cache lacks the child: its labels may have been stripped while no watch was
        /// running.
        verify: bool,
    },
}

/// A condition on one child of a plan. [`Plan::after`](crate::Plan::after) and [`Plan::based_on`](crate::Plan::based_on)
/// create it.
#[derive(Clone, Copy, Debug)]
pub struct Barrier {
    /// The number of children before the barrier. It concerns the last of them.
    position: usize,
    demand: BarrierDemand,
}

#[derive(Clone, Copy, Debug)]
enum BarrierDemand {
    /// Later children wait until the child passes this test.
    Ready(fn(&Child) -> bool),
    /// The child is written only on this version.
    Version(Basis),
}

impl Barrier {
    pub(crate) fn until_ready(position: usize, is_ready: fn(&Child) -> bool) -> Self {
        let demand = BarrierDemand::Ready(is_ready);
        Self { position, demand }
    }

    pub(crate) fn on_version(position: usize, live: Option<&Child>) -> Self {
        let demand = BarrierDemand::Version(Basis::of(live));
        Self { position, demand }
    }

    /// Whether the barrier concerns the child with this index in the plan.
    pub(super) fn concerns(&self, index: usize) -> bool {
        self.position == index + 1
    }

    pub(super) fn find_basis(&self) -> Option<Basis> {
        match self.demand {
            BarrierDemand::Ready(_) => None,
            BarrierDemand::Version(basis) => Some(basis),
        }
    }

    pub(super) fn is_open(&self, awaited: &SettledChild) -> bool {
        let BarrierDemand::Ready(is_ready) = self.demand else {
            return true;
        };
        match awaited.state {
            ChildState::Unchanged | ChildState::Created | ChildState::Updated => {
                awaited.live.as_deref().is_some_and(is_ready)
            }
            _ => awaited.state == ChildState::Absent,
        }
    }
}

impl PartialEq for Barrier {
    // Function addresses are no identity.
    fn eq(&self, other: &Self) -> bool {
        self.position == other.position && self.find_basis() == other.find_basis()
    }
}

/// A child as it should be. `Debug` hides the body of a Secret.
#[derive(Clone, PartialEq)]
pub struct Desired {
    /// Kind of the child.
    pub kind: ApiKind,
    /// Its namespace: the owner's.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Labels that the object's owner asked for; operator keys are added by the Labels layer and win.
    pub labels: std::collections::BTreeMap<String, String>,
    /// Annotations that the object's owner asked for.
    pub annotations: std::collections::BTreeMap<String, String>,
    /// Everything but apiVersion, kind and metadata (usually `{"spec": …}`), API defaults written out, no nulls.
    pub body: Value,
    /// How it is compared and applied.
    pub options: ApplyOptions,
}

impl std::fmt::Debug for Desired {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let is_secret = (self.kind.group, self.kind.kind) == ("", "Secret");
        let body: &dyn std::fmt::Debug = if is_secret { &"(hidden)" } else { &self.body };
        f.debug_struct("Desired")
            .field("kind", &self.kind)
            .field("namespace", &self.namespace)
            .field("name", &self.name)
            .field("labels", &self.labels)
            .field("annotations", &self.annotations)
            .field("body", body)
            .field("options", &self.options)
            .finish()
    }
}

impl From<Desired> for ChildPlan {
    fn from(desired: Desired) -> Self {
        Self::Want(Box::new(desired))
    }
}

/// The API server stores no null, so a body with one would never equal the live object.
fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}

impl Desired {
    /// Takes a typed object, without its status. Name and namespace default to the owner's.
    ///
    /// # Errors
    /// The child cannot be serialised, or sets other metadata than name, namespace, labels and annotations.
    pub fn of<O, K>(owner: &O, child: &K) -> Result<Self, ReconcileError>
    where
        O: Resource<Scope = NamespaceResourceScope>,
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Serialize,
    {
        let (kind, mut meta) = (ApiKind::of::<K>(), child.meta().clone());
        let invalid =
            |why: &str| ReconcileError::new(ErrorClass::Invalid, format!("the planned {} {why}", kind.kind));
        let Ok(Value::Object(mut body)) = serde_json::to_value(child) else {
            return Err(invalid("does not serialise to a JSON object"));
        };
        body.retain(|key, _| !["apiVersion", "kind", "metadata", "status"].contains(&key.as_str()));
        let mut desired = Self::new(kind, owner, body.into());
        remove_nulls(&mut desired.body);
        desired.name = meta.name.take().unwrap_or(desired.name);
        desired.namespace = meta.namespace.take().unwrap_or(desired.namespace);
        desired.labels = meta.labels.take().unwrap_or_default();
        desired.annotations = meta.annotations.take().unwrap_or_default();
        match meta == ObjectMeta::default() {
            true => Ok(desired),
            false => Err(invalid(
                "may set only name, namespace, labels and annotations in its metadata",
            )),
        }
    }

    /// A child with its owner's namespace and name, and nothing but the operator's own labels.
    ///
    /// Owners and children are namespaced: an owner of a cluster-scoped kind does not compile.
    ///
    /// ```compile_fail
    /// # use reconcile_kit::{ApiKind, Desired};
    /// # const MAP: ApiKind = ApiKind::new("", "v1", "ConfigMap", "configmaps");
    /// let owner = k8s_openapi::api::core::v1::Namespace::default();
    /// Desired::new(MAP, &owner, serde_json::json!({}));
    /// ```
    ///
    /// ```
    /// # use reconcile_kit::{ApiKind, Desired};
    /// # const MAP: ApiKind = ApiKind::new("", "v1", "ConfigMap", "configmaps");
    /// let owner = k8s_openapi::api::core::v1::Secret::default();
    /// Desired::new(MAP, &owner, serde_json::json!({}));
    /// ```
    pub fn new<K: Resource<Scope = NamespaceResourceScope>>(kind: ApiKind, owner: &K, body: Value) -> Self {
        let meta = owner.meta();
        Self {
            kind,
            namespace: meta.namespace.clone().unwrap_or_default(),
            name: meta.name.clone().unwrap_or_default(),
            labels: Default::default(),
            annotations: Default::default(),
            body,
            options: ApplyOptions::default(),
        }
    }

    /// Keeps builds without this method from changing the child, so that a rollback cannot drop a field that protects it.
    /// `prefix` is the operator's domain.
    ///
    /// The ownerReference then says `controller: false`, and such a build takes the child for a foreign object. The garbage
    /// collector still deletes it with its owner.
    #[must_use]
    pub fn fenced(mut self, prefix: &str, owner_uid: &str) -> Self {
        self.annotations
            .insert([prefix, FENCE].concat(), owner_uid.to_owned());
        // The consent to an earlier adoption would hand the child over again.
        self.annotations.insert(format!("{prefix}/adopt"), String::new());
        self
    }

    pub(super) fn is_fenced_by(&self, owner_uid: &str) -> bool {
        let mut all = self.annotations.iter();
        all.any(|(key, uid)| key.ends_with(FENCE) && uid == owner_uid)
    }
}

/// Judges the whole live object before it is adopted. The error says what the adoption would lose, and the remedy.
pub type AdoptionCheck = fn(desired: &Desired, live: &Child) -> Result<(), String>;

/// Removes the tolerated differences from a live object before the comparison.
pub type Tolerate = fn(live: &mut Value, desired: &Value);

/// Copies the tolerated parts of the live object into a body before the apply.
pub type Keep = fn(body: &mut Value, live: &Value);

/// How a child is compared and applied.
#[derive(Clone, Copy, Debug, Default)]
pub struct ApplyOptions {
    /// Differences that are not reverted.
    pub tolerate: Option<Tolerate>,
    /// Preserves the tolerated differences during an apply: an atomic list would lose them otherwise.
    pub keep: Option<Keep>,
    /// JSON pointers (`/spec/rules`) below which the child holds what is desired and nothing else, tolerated differences
    /// aside: a field that the body does not name is removed there, whichever manager set it. Elsewhere the fields of other
    /// managers, and the API server's defaults, stay.
    pub whole: &'static [&'static str],
    /// The child is created and changed while its owner is being deleted, too. Without it the child is left to the
    /// garbage collector from then on, or each would undo what the other does.
    pub while_deleting: bool,
}

impl PartialEq for ApplyOptions {
    // Function addresses are no identity; that there is one is what a plan says.
    fn eq(&self, other: &Self) -> bool {
        self.tolerate.is_some() == other.tolerate.is_some()
            && self.keep.is_some() == other.keep.is_some()
            && self.whole == other.whole
            && self.while_deleting == other.while_deleting
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layers::tests::object;
    use k8s_openapi::api::core::v1::Service;
    use serde_json::json;

    fn of(service: Value) -> Result<Desired, ReconcileError> {
        Desired::of(
            &*object("owner").object,
            &serde_json::from_value::<Service>(service).unwrap(),
        )
    }

    #[test]
    fn a_typed_child_takes_its_owners_name_and_loses_its_status() {
        let desired = of(json!({"spec": {"type": "NodePort"}, "status": {"conditions": []}})).unwrap();
        assert_eq!(
            (desired.kind.kind, &*desired.namespace, &*desired.name),
            ("Service", "ns", "owner")
        );
        assert_eq!(desired.body, json!({"spec": {"type": "NodePort"}}));
    }

    #[test]
    fn a_typed_child_keeps_its_name_labels_and_annotations_and_may_set_no_other_metadata() {
        let desired =
            of(json!({"metadata": {"name": "n", "labels": {"l": "1"}, "annotations": {"a": "2"}}})).unwrap();
        assert_eq!(
            (&*desired.name, &*desired.labels["l"], &*desired.annotations["a"]),
            ("n", "1", "2")
        );
        assert_eq!(
            of(json!({"metadata": {"finalizers": ["f"]}})).unwrap_err().class,
            ErrorClass::Invalid
        );
    }

    #[test]
    fn debug_output_hides_the_data_of_a_secret() {
        let body = json!({"data": {"password": "aHVudGVyMg=="}});
        let kind = ApiKind::new("", "v1", "Secret", "secrets");
        let desired = Desired::new(kind, &*object("owner").object, body.clone());
        let shown = format!("{desired:?} {:?}", Child::from_value(body).unwrap());
        assert!(
            shown.contains("owner") && !shown.contains("aHVudGVyMg"),
            "{shown}"
        );
    }

    #[test]
    fn null_fields_are_removed_at_any_depth() {
        let mut body = json!({"a": null, "b": [{"c": null, "d": 1}]});
        remove_nulls(&mut body);
        assert_eq!(body, json!({"b": [{"d": 1}]}));
    }
}
