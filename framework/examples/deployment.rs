//! A child with a status: each `Page` owns a Deployment that serves its text, and is ready when that Deployment is.

use k8s_openapi::{api::apps::v1::Deployment, apimachinery::pkg::apis::meta::v1 as meta};
use kube::ResourceExt;
use reconcile_kit::prelude::*;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(kube::CustomResource, Clone, Debug, Deserialize, Serialize)]
#[kube(group = "example.org", version = "v1", kind = "Page", status = "PageStatus")]
#[kube(namespaced, schema = "disabled")]
struct PageSpec {
    text: String,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct PageStatus {
    #[serde(default)]
    conditions: Vec<meta::Condition>,
    ready_replicas: Option<i32>,
}

const STATUS: StatusContract =
    StatusContract::apply("pages-status", &["Ready"]).with_fields(&["readyReplicas"]);
// This line does not compile if the contract omits the field.
const READY_REPLICAS: OwnedField = STATUS.field("readyReplicas");

impl Object for Page {
    fn conditions(&self) -> &[meta::Condition] {
        self.status.as_ref().map_or(&[], |status| &status.conditions)
    }

    fn status_field(&self, field: &str) -> Option<Value> {
        json!(self.status)
            .get(field)
            .filter(|value| !value.is_null())
            .cloned()
    }
}

struct Servers;

impl Controller for Servers {
    const NAME: &'static str = "server";
    type Object = Page;
    type Plan = ();
    type Done = ();

    async fn plan(&self, request: &Request<Page>) -> Result<Plan<()>, ReconcileError> {
        let page = request.object.as_ref();
        let labels = json!({"example.org/page": page.uid()});
        let deployment: Deployment = serde_json::from_value(json!({"spec": {
            "replicas": 1,
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [{
                "name": "server", "image": "busybox:1.37", "workingDir": "/tmp",
                "command": ["sh", "-c", "printenv TEXT > index.html && exec httpd -f -p 8080"],
                "env": [{"name": "TEXT", "value": page.spec.text}],
            }]}},
        }}))?;
        Ok(Plan::new(()).with(Desired::of(page, &deployment)?))
    }

    fn report(&self, page: &Page, end: End<'_, Self>) -> Report {
        let report = Report::new(Outcome::Done);
        let children = match end {
            End::Settled { children, .. } => children,
            End::Held(reason) => return report.condition(not_ready("Waiting", reason)),
            End::Failed(error) => return report.condition(not_ready("Failed", error)),
        };
        let deployment = children.get::<Deployment>(&page.name_any()).unwrap_or_default();
        let status = deployment.status.unwrap_or_default();
        // During a rollout, the ready Pod may still serve the previous text.
        let is_served = status.observed_generation == deployment.metadata.generation
            && [status.replicas, status.updated_replicas, status.ready_replicas] == [Some(1); 3];
        let ready = match children.problem() {
            Some((reason, message)) => not_ready(reason, message),
            None if is_served => Condition::new("Ready", true, "Served", "a Pod serves the text"),
            None => not_ready("RollingOut", "the Deployment is rolling out"),
        };
        report.condition(ready).set(READY_REPLICAS, status.ready_replicas)
    }
}

fn not_ready(reason: &'static str, message: impl ToString) -> Condition {
    Condition::new("Ready", false, reason, message.to_string())
}

/// Runs until `stop` completes.
pub async fn run(api: impl Into<ApiAccess>, stop: impl Future) -> Result<(), StartError> {
    Operator::builder("pages", "example.org")
        .connect(api)?
        .controller(Servers)
        .owns::<Deployment>()
        .status(STATUS)
        .run(stop)
        .await
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().init();
    Ok(run(kube::Config::infer().await?, stop_signal()?).await?)
}
