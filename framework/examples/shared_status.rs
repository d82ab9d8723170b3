//! A status list that several controllers write: this one keeps its own entry in `status.reviews` of each `Page`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1 as meta;
use reconcile_kit::{Entries, Entry, Limits, prelude::*, status::StatusMode};
use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(kube::CustomResource, Clone, Debug, Deserialize, Serialize)]
#[kube(group = "example.org", version = "v1", kind = "Page", status = "PageStatus")]
#[kube(namespaced, schema = "disabled")]
struct PageSpec {
    text: String,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
struct PageStatus {
    /// Raw JSON, because the entries of other controllers can have unknown fields.
    reviews: Option<Value>,
}

impl Object for Page {
    fn conditions(&self) -> &[meta::Condition] {
        &[]
    }

    fn status_field(&self, field: &str) -> Option<Value> {
        self.status
            .as_ref()?
            .reviews
            .clone()
            .filter(|_| field == "reviews")
    }
}

/// Server-side apply cannot share an atomic list, so the framework patches it with a resourceVersion precondition.
const CONTRACT: StatusContract = StatusContract {
    manager: "pages-length",
    conditions: &["Accepted"],
    fields: &["reviews"],
    mode: StatusMode::Patch,
};

struct LengthReview;

impl Controller for LengthReview {
    const NAME: &'static str = "length";
    type Object = Page;
    type Plan = bool;
    type Done = ();

    async fn plan(&self, request: &Request<Page>) -> Result<Plan<bool>, ReconcileError> {
        Ok(Plan::new(request.object.spec.text.len() <= 80))
    }

    fn report(&self, _: &Page, end: End<'_, Self>) -> Report {
        let End::Settled { plan: &fits, .. } = end else {
            return Report::untouched(Outcome::Done);
        };
        let entry = Entry {
            identity: "length".into(),
            rest: Default::default(),
            conditions: vec![Condition::new(
                "Accepted",
                fits,
                "Measured",
                "the limit is 80 bytes",
            )],
        };
        let entries = Entries {
            ours: Some(("controllerName", "example.org/length".into())),
            identity: "topic",
            entries: vec![entry],
            limits: Limits::default(),
        };
        Report::new(Outcome::Done).field("reviews", StatusField::Entries(entries))
    }
}

/// Runs until `stop` completes.
pub async fn run(api: impl Into<ApiAccess>, stop: impl Future) -> Result<(), StartError> {
    Operator::builder("pages", "example.org")
        .connect(api)?
        .controller(LengthReview)
        .predicate(|old, new| old.status_field("reviews") != new.status_field("reviews"))
        .status(CONTRACT)
        .run(stop)
        .await
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().init();
    Ok(run(kube::Config::infer().await?, stop_signal()?).await?)
}
