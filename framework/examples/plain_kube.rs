//! The example `operator` on `kube::runtime::Controller`, for comparison. It has no election, probes, metrics or events.

use std::{sync::Arc, time::Duration};

use futures::StreamExt;
use k8s_openapi::{api::core::v1::ConfigMap, apimachinery::pkg::apis::meta::v1 as meta, jiff::Timestamp};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{Patch, PatchParams},
    runtime::{Controller, controller::Action, watcher},
};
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

async fn reconcile(page: Arc<Page>, client: Arc<Client>) -> kube::Result<Action> {
    let (namespace, name) = (page.namespace().unwrap_or_default(), page.name_any());
    let maps = Api::<ConfigMap>::namespaced(Client::clone(&client), &namespace);
    let owners = Vec::from_iter(page.controller_owner_ref(&()));
    let live = maps.get_opt(&name).await?;
    let is_foreign = live.as_ref().is_some_and(|map| map.owner_references() != owners);
    let data = Some([("index.html".into(), page.spec.text.clone())].into());
    if !is_foreign && live.is_none_or(|map| map.data != data) {
        let mut map = ConfigMap {
            data,
            ..ConfigMap::default()
        };
        map.metadata.name = Some(name.clone());
        map.metadata.owner_references = Some(owners);
        maps.patch(&name, &PatchParams::apply("pages").force(), &Patch::Apply(map))
            .await?;
    }
    let (status, reason, action) = match is_foreign {
        true => ("False", "NameTaken", Action::requeue(Duration::from_secs(30))),
        false => ("True", "Published", Action::await_change()),
    };
    let old = page.status.as_ref().and_then(|status| status.conditions.first());
    let since = old
        .filter(|old| old.status == status)
        .map(|old| old.last_transition_time.clone());
    let ready = meta::Condition {
        type_: "Ready".into(),
        status: status.into(),
        reason: reason.into(),
        message: String::new(),
        observed_generation: page.metadata.generation,
        last_transition_time: since.unwrap_or_else(|| meta::Time(Timestamp::now())),
    };
    if old != Some(&ready) {
        let patch = Patch::Merge(serde_json::json!({"status": {"conditions": [ready]}}));
        let pages = Api::<Page>::namespaced(Client::clone(&client), &namespace);
        pages.patch_status(&name, &PatchParams::default(), &patch).await?;
    }
    Ok(action)
}

/// Runs until `stop` completes.
pub async fn run(client: Client, stop: impl Future<Output = ()> + Send + Sync + 'static) {
    Controller::new(Api::<Page>::all(client.clone()), watcher::Config::default())
        .owns(Api::<ConfigMap>::all(client.clone()), watcher::Config::default())
        .graceful_shutdown_on(stop)
        .run(
            reconcile,
            |_, _, _| Action::requeue(Duration::from_secs(5)),
            Arc::new(client),
        )
        .for_each(async |_| ())
        .await;
}

#[tokio::main]
async fn main() -> kube::Result<()> {
    let stop = async { drop(tokio::signal::ctrl_c().await) };
    run(Client::try_default().await?, stop).await;
    Ok(())
}
