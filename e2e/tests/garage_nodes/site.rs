//! Three Garage nodes, their handle and the operator.

use routewright_e2e::Result;
use routewright_e2e::install::garage::nodes::GarageNodes;
use routewright_e2e::install::operator::Operator;
use routewright_e2e::scenario::context::Scenario;
use routewright_e2e::scenario::stage::{Stage, looked_by};
use serde_json::{Value, json};

pub(crate) struct Site {
    pub(crate) garage: GarageNodes,
    /// The namespace of the handle.
    pub(crate) home: Stage,
    operator: Operator,
}

impl Site {
    /// `tenants` are further namespaces whose buckets may use the handle.
    pub(crate) async fn start(s: &Scenario, consistency: &str, tenants: &[&str]) -> Result<Self> {
        let garage = GarageNodes::start(s.cluster, consistency).await?;
        let home = Stage::new(s).await?;
        let namespaces = [&[s.ns()], tenants].concat();
        let values = json!({
            "garageBuckets": {"enabled": true}, "garageKeys": {"enabled": true}, "watchNamespaces": namespaces,
        });
        let operator = Operator::process(s.cluster, values).await?;
        let from = |namespace| json!({"kind": "GarageBucket", "namespace": namespace});
        let objects = json!({"apiVersion": "v1", "kind": "List", "items": [
            {
                "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "admin", "namespace": s.ns()},
                "stringData": {"admin-token": garage.node(0)?.token()},
            },
            {
                "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
                "metadata": {"name": "garage", "namespace": s.ns()},
                "spec": {"connectTo": {"adminApiEndpoint": garage.admin_url(), "adminTokenSecretRef": {"name": "admin"}}},
            },
            {
                "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageReferenceGrant",
                "metadata": {"name": "tenants", "namespace": s.ns()},
                "spec": {"from": namespaces.iter().map(from).collect::<Vec<_>>()},
            },
        ]});
        s.cluster.apply(&objects.to_string())?;
        await_reason(&home, "GarageCluster", "garage", &["AdminAPIReachable"]).await?;
        Ok(Self {
            garage,
            home,
            operator,
        })
    }

    pub(crate) fn bucket(&self, name: &str) -> Value {
        json!({
            "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket", "metadata": {"name": name},
            "spec": {"clusterRef": {"name": "garage", "namespace": self.home.ns()}},
        })
    }

    /// Restarts the operator, which then compares every object with Garage.
    pub(crate) async fn check_drift(&mut self) -> Result<()> {
        self.operator.terminate()?;
        self.operator.restart()?;
        self.operator.ready().await?;
        looked_by(&self.operator, &["garage-bucket", "garage-key"]).await
    }

    /// The answer of one node to a call such as `ListBuckets`.
    pub(crate) async fn list(&self, node: usize, call: &str) -> Result<Vec<Value>> {
        let list = self
            .garage
            .node(node)?
            .admin("GET", &format!("/v2/{call}"), None)
            .await?;
        Ok(list.as_array().unwrap().clone())
    }
}

pub(crate) fn read_reason(object: &Value) -> Option<&str> {
    let conditions = object.pointer("/status/conditions")?.as_array()?;
    conditions.iter().find(|c| c["type"] == "Ready")?["reason"].as_str()
}

/// Waits until the condition Ready has one of these reasons.
pub(crate) async fn await_reason(stage: &Stage, kind: &str, name: &str, reasons: &[&str]) -> Result<Value> {
    let has_reason = |object: &Value| reasons.contains(&read_reason(object)?).then(|| object.clone());
    stage.until(&reasons.join(" or "), kind, name, has_reason).await
}
