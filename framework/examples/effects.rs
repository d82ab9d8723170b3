//! An external system behind a finalizer: each `Page` has a file, which goes before the `Page` does.

use std::{fs, io, path::PathBuf};

use k8s_openapi::apimachinery::pkg::apis::meta::v1 as meta;
use kube::ResourceExt;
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

#[derive(Debug, PartialEq)]
struct File {
    name: String,
    text: String,
}

struct Pages;

impl Controller for Pages {
    const NAME: &'static str = "file";
    type Object = Page;
    type Plan = File;
    type Done = PathBuf;

    async fn plan(&self, request: &Request<Page>) -> Result<Plan<File>, ReconcileError> {
        let page = &request.object;
        let name = format!("{}.{}", page.namespace().unwrap_or_default(), page.name_any());
        Ok(Plan::new(File {
            name,
            text: page.spec.text.clone(),
        }))
    }

    fn report(&self, _: &Page, end: End<'_, Self>) -> Report {
        Report::new(Outcome::Done).condition(match end {
            End::Settled { done, .. } => Condition::new("Ready", true, "Written", done.display().to_string()),
            End::Held(reason) => Condition::new("Ready", false, "Waiting", reason.to_string()),
            End::Failed(error) => Condition::new("Ready", false, "Failed", error.message.clone()),
        })
    }
}

struct Folder(PathBuf);

impl Effects<Pages> for Folder {
    fn finalizer(&self) -> Option<&str> {
        Some("example.org/file")
    }

    async fn perform(
        &self,
        _: &Request<Page>,
        file: &File,
        _: &OwnerPatch,
    ) -> Result<PathBuf, ReconcileError> {
        let path = self.0.join(&file.name);
        fs::write(&path, &file.text).map_err(|error| classify(file, &error))?;
        Ok(path)
    }

    async fn undo(
        &self,
        _: &Request<Page>,
        file: &File,
        _: &OwnerPatch,
    ) -> Result<Undone<PathBuf>, ReconcileError> {
        match fs::remove_file(self.0.join(&file.name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(classify(file, &error)),
            _ => Ok(Undone::Released),
        }
    }
}

/// The class decides the retry, and the message reaches the user.
fn classify(file: &File, error: &io::Error) -> ReconcileError {
    ReconcileError::new(ErrorClass::Transient, format!("file {}: {error}", file.name))
}

/// Keeps the files in `folder` until `stop` completes.
pub async fn run(api: impl Into<ApiAccess>, folder: PathBuf, stop: impl Future) -> Result<(), StartError> {
    Operator::builder("pages", "example.org")
        .connect(api)?
        .controller(Pages)
        .effects(Folder(folder))
        // No watch reports a changed file.
        .resync(std::time::Duration::from_secs(600))
        .status(StatusContract::apply("pages-status", &["Ready"]))
        .run(stop)
        .await
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().init();
    Ok(run(kube::Config::infer().await?, std::env::temp_dir(), stop_signal()?).await?)
}
