//! A whole operator: each `Page` owns a ConfigMap with its text, and reports in a condition whether it is published.

use k8s_openapi::{api::core::v1::ConfigMap, apimachinery::pkg::apis::meta::v1 as meta};
use reconcile_kit::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(kube::CustomResource, Clone, Debug, Deserialize, Serialize)]
#[kube(group = "example.org", version = "v1", kind = "Page", status = "PageStatus")]
#[kube(namespaced, schema = "disabled")]
struct PageSpec {
    text: String,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
struct PageStatus {
    #[serde(default)]
    conditions: Vec<meta::Condition>,
}

impl Object for Page {
    fn conditions(&self) -> &[meta::Condition] {
        self.status.as_ref().map_or(&[], |status| &status.conditions)
    }

    fn status_field(&self, _: &str) -> Option<serde_json::Value> {
        None
    }
}

struct Pages;

impl Controller for Pages {
    const NAME: &'static str = "page";
    type Object = Page;
    type Plan = ();
    type Done = ();

    async fn plan(&self, request: &Request<Page>) -> Result<Plan<()>, ReconcileError> {
        let page = request.object.as_ref();
        let map = ConfigMap {
            data: Some([("index.html".into(), page.spec.text.clone())].into()),
            ..ConfigMap::default()
        };
        Ok(Plan::new(()).with(Desired::of(page, &map)?))
    }

    fn report(&self, _: &Page, end: End<'_, Self>) -> Report {
        let problem = match end {
            End::Settled { children, .. } => children.problem(),
            End::Held(reason) => Some(("Waiting", reason.to_string())),
            End::Failed(error) => Some(("Failed", error.message.clone())),
        };
        Report::new(Outcome::Done).condition(match problem {
            None => Condition::new("Ready", true, "Published", "the ConfigMap holds the text"),
            Some((reason, message)) => Condition::new("Ready", false, reason, message),
        })
    }
}

/// Runs until `stop` completes, and serves probes and metrics on `port`.
pub async fn run(api: impl Into<ApiAccess>, port: u16, stop: impl Future) -> Result<(), StartError> {
    Operator::builder("pages", "example.org")
        .leader_election("default")
        .probes(([0, 0, 0, 0], port))
        .metrics(([0, 0, 0, 0], port))
        .connect(api)?
        .controller(Pages)
        .owns::<ConfigMap>()
        .status(StatusContract::apply("pages-status", &["Ready"]))
        .run(stop)
        .await
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().init();
    Ok(run(kube::Config::infer().await?, 8080, stop_signal()?).await?)
}
