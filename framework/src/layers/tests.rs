//! A toy planner and recording seams, shared by the tests of single layers.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use async_trait::async_trait;
use k8s_openapi::{api::core::v1::ConfigMap, apimachinery::pkg::apis::meta::v1::Condition as MetaCondition};
use serde_json::{Value, json};

use crate::api::Target;
use crate::children::plan::ApplyOptions;
use crate::children::{Children, Desired};
use crate::controller::{Controller, End, Requirements};
use crate::error::ReconcileError;
use crate::kind::ApiKind;
use crate::object::Object;
use crate::outcome::Outcome;
use crate::owner::{OwnerWrite, OwnerWriter};
use crate::plan::{Applied, Plan, Settled};
use crate::request::Request;
use crate::status::{Condition, Report};

/// The API that toys need.
pub(crate) const TOY_API: ApiKind = ApiKind::new("toys.example.org", "v1", "Toy", "toys");

/// Plans nothing; needs a feature and an API.
pub(crate) struct Toy;

impl Controller for Toy {
    type Object = ConfigMap;
    type Plan = u32;
    type Done = ();
    const NAME: &'static str = "toy";

    fn requirements(&self, _: &ConfigMap) -> Requirements {
        Requirements {
            features: &["toys"],
            apis: &[TOY_API],
        }
    }
    async fn plan(&self, _: &Request<ConfigMap>) -> Result<Plan<u32>, ReconcileError> {
        Ok(Plan::new(7))
    }
    fn report(&self, _: &ConfigMap, end: End<'_, Self>) -> Report {
        let (plan, children) = match end {
            End::Settled { plan, children, .. } => (plan, children),
            End::Held(_) => return Report::untouched(Outcome::Done),
            End::Failed(error) => {
                return Report::new(Outcome::Done).condition(Condition::new(
                    "Ready",
                    false,
                    "Failed",
                    error.message.clone(),
                ));
            }
        };
        let message = format!(
            "{plan} {:?}",
            children.0.iter().map(|c| &c.state).collect::<Vec<_>>()
        );
        Report::new(Outcome::Done).condition(Condition::new("Ready", true, "Fine", message))
    }
}

impl Object for ConfigMap {
    fn conditions(&self) -> &[MetaCondition] {
        &[]
    }
    fn status_field(&self, _: &str) -> Option<Value> {
        None
    }
}

/// A request for a ConfigMap `ns/name`.
pub(crate) fn object(name: &str) -> Request<ConfigMap> {
    let mut object = ConfigMap::default();
    object.metadata.namespace = Some("ns".into());
    object.metadata.name = Some(name.into());
    object.metadata.uid = Some("owner-uid".into());
    object.metadata.resource_version = Some("5".into());
    object.metadata.generation = Some(1);
    Request::new(Arc::new(object))
}

/// A plan without children, carried out.
pub(crate) fn applied(plan: u32) -> Applied<u32> {
    Applied {
        plan,
        children: Children::default(),
        requeue: None,
    }
}

/// The children of a plan that must have been carried out.
pub(crate) fn children_of(settled: Settled<u32>) -> Children {
    match settled {
        Settled::Applied(applied, ()) => applied.children,
        other => panic!("not applied: {other:?}"),
    }
}

/// A wanted child `ns/name`.
pub(crate) fn desired(name: &str) -> Desired {
    Desired {
        kind: TOY_API,
        namespace: "ns".into(),
        name: name.into(),
        labels: BTreeMap::new(),
        annotations: BTreeMap::new(),
        body: json!({"spec": {"size": 1}}),
        options: ApplyOptions::default(),
    }
}

/// Records owner patches and answers with the patched object.
#[derive(Clone, Default)]
pub(crate) struct OwnerLog(Arc<Mutex<Vec<OwnerWrite>>>);

impl OwnerLog {
    pub(crate) fn writes(&self) -> Vec<OwnerWrite> {
        self.0.lock().unwrap().clone()
    }
}

#[async_trait]
impl OwnerWriter for OwnerLog {
    async fn write(
        &self,
        target: Target<'_>,
        version: &str,
        _: &str,
        write: &OwnerWrite,
    ) -> Result<Value, ReconcileError> {
        self.0.lock().unwrap().push(write.clone());
        let next = version.parse::<u64>().unwrap() + 1;
        let mut object = json!({"metadata": {
            "namespace": target.namespace, "name": target.name, "uid": "owner-uid",
            "resourceVersion": next.to_string(), "generation": 1,
        }});
        if let OwnerWrite::Finalizers(list) = write {
            object["metadata"]["finalizers"] = json!(list);
        }
        Ok(object)
    }
}
