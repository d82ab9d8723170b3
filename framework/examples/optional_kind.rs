//! A CRD that comes and goes: each `Page` owns a `Preview` while the API server serves that kind.

use k8s_openapi::apimachinery::pkg::apis::meta::v1 as meta;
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

const PREVIEWS: ApiKind = ApiKind::new("previews.example.org", "v1", "Preview", "previews");

struct Previews;

impl Controller for Previews {
    const NAME: &'static str = "preview";
    type Object = Page;
    type Plan = ();
    type Done = ();

    fn requirements(&self, _: &Page) -> Requirements {
        Requirements {
            features: &[],
            apis: &[PREVIEWS],
        }
    }

    async fn plan(&self, request: &Request<Page>) -> Result<Plan<()>, ReconcileError> {
        let page = request.object.as_ref();
        let body = serde_json::json!({"spec": {"text": page.spec.text}});
        Ok(Plan::new(()).with(Desired::new(PREVIEWS, page, body)))
    }

    fn report(&self, _: &Page, end: End<'_, Self>) -> Report {
        let problem = match end {
            End::Held(HoldReason::ApiUnknown(_)) => return Report::untouched(Outcome::Done),
            End::Held(reason) => Some(("KindNotServed", reason.to_string())),
            End::Settled { children, .. } => children.problem(),
            End::Failed(error) => Some(("Failed", error.message.clone())),
        };
        Report::new(Outcome::Done).condition(match problem {
            None => Condition::new("Ready", true, "Previewed", "the Preview holds the text"),
            Some((reason, message)) => Condition::new("Ready", false, reason, message),
        })
    }
}

/// Runs until `stop` completes. Installing or removing the CRD needs no restart.
pub async fn run(api: impl Into<ApiAccess>, stop: impl Future) -> Result<(), StartError> {
    Operator::builder("pages", "example.org")
        .connect(api)?
        .presence(Origin::Crd, &[PREVIEWS])
        .controller(Previews)
        .owns_kind(PREVIEWS, |_, _| true)
        .status(StatusContract::apply("pages-status", &["Ready"]))
        .run(stop)
        .await
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().init();
    Ok(run(kube::Config::infer().await?, stop_signal()?).await?)
}
