//! Removes what scenarios and demos install on an external cluster. [`erase`] runs only on a cluster with the label
//! [`DISPOSABLE`]. docs/src/testing.md lists what it deletes, and must change with this file.

use std::time::Duration;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Api, DeleteParams, DynamicObject, ListParams, Patch, PatchParams};
use kube::core::{ApiResource, GroupVersionKind};
use kube::{Client, ResourceExt as _};
use serde_json::json;

use crate::base::error::Result;
use crate::base::sh::say;
use crate::base::wait::{self, PATIENCE};
use crate::cluster::{Cluster, DISPOSABLE, RUN_LABEL};

/// The API groups whose CRDs scenarios install.
const GROUPS: [&str; 5] = [
    "garage.rajsingh.info",
    "tyk.tyk.io",
    "gateway.networking.k8s.io",
    "projectcontour.io",
    "monitoring.coreos.com",
];

/// The namespaces with fixed names: those of Contour, Traefik, the samples, the static manifests and the conformance suite.
const NAMESPACES: [&str; 11] = [
    "projectcontour",
    "storage",
    "team-a",
    "tyk",
    "shop",
    "routewright",
    "routewright-tyk",
    "routewright-traefik",
    "gateway-conformance-infra",
    "gateway-conformance-app-backend",
    "gateway-conformance-web-backend",
];

/// Makes a disposable cluster look new to the next test program. Leaves any other cluster alone.
pub(crate) async fn erase(cluster: &Cluster) -> Result<()> {
    if !cluster.is_disposable()? {
        return Ok(());
    }
    say(format!("the cluster has {DISPOSABLE}: removing earlier runs"));
    let delete = |words: &[&str]| cluster.kubectl(["delete", "--ignore-not-found"].iter().chain(words));
    let policies = "validatingadmissionpolicy,validatingadmissionpolicybinding";
    let rights = format!("clusterrole,clusterrolebinding,{policies}");
    delete(&[&rights, "-l", "app.kubernetes.io/name=routewright"])?;
    delete(&[policies, "safe-upgrades.gateway.networking.k8s.io"])?;
    delete(&["ingressclass", "contour", "nonesuch"])?;
    let labelled = cluster.kubectl([
        "get",
        "namespace",
        "-l",
        RUN_LABEL,
        "-o",
        "jsonpath={.items[*].metadata.name}",
    ])?;
    let namespaces: Vec<&str> = labelled.split_whitespace().chain(NAMESPACES).collect();
    remove_namespaces(cluster, &namespaces).await?;
    let client = cluster.client().await?;
    let api = Api::<CustomResourceDefinition>::all(client.clone());
    wait::eventually("the CRDs of earlier runs are gone", PATIENCE, || async {
        let crds = list_crds(&client).await.map_err(|e| e.to_string())?;
        for crd in &crds {
            // A failed request shows as a CRD that stays.
            let _ = remove_finalizers(&client, crd, |_| true).await;
            let _ = api.delete(&crd.name_any(), &DeleteParams::default()).await;
        }
        let names: Vec<String> = crds.iter().map(|crd| crd.name_any()).collect();
        names.is_empty().then_some(()).ok_or(names.join(" "))
    })
    .await
}

/// Deletes namespaces and waits until they are gone. Removes the finalizers of their custom resources, because the operator
/// that held those objects has ended.
///
/// # Errors
/// When a namespace stays.
pub async fn remove_namespaces(cluster: &Cluster, names: &[&str]) -> Result<()> {
    let run = |words: &[&str]| cluster.kubectl(words.iter().chain(&["--ignore-not-found"]).chain(names));
    run(&["delete", "namespace", "--wait=false"])?;
    let client = cluster.client().await?;
    let crds = list_crds(&client).await?;
    let is_inside =
        |object: &DynamicObject| object.namespace().is_some_and(|ns| names.contains(&ns.as_str()));
    wait::eventually("the namespaces are gone", PATIENCE, || async {
        let left = run(&["get", "namespace", "-o", "name"]).map_err(|e| e.to_string())?;
        if left.trim().is_empty() {
            return Ok(());
        }
        for crd in &crds {
            // A failed request shows as a namespace that stays.
            let _ = remove_finalizers(&client, crd, is_inside).await;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        Err(left)
    })
    .await
}

async fn list_crds(client: &Client) -> Result<Vec<CustomResourceDefinition>> {
    let api = Api::<CustomResourceDefinition>::all(client.clone());
    let mut crds = api.list(&ListParams::default()).await?.items;
    crds.retain(|crd| GROUPS.contains(&crd.spec.group.as_str()));
    Ok(crds)
}

async fn remove_finalizers(
    client: &Client,
    crd: &CustomResourceDefinition,
    is_chosen: impl Fn(&DynamicObject) -> bool,
) -> Result<()> {
    let Some(version) = crd.spec.versions.iter().find(|version| version.storage) else {
        return Ok(());
    };
    let kind = GroupVersionKind::gvk(&crd.spec.group, &version.name, &crd.spec.names.kind);
    let resource = ApiResource::from_gvk_with_plural(&kind, &crd.spec.names.plural);
    let all = Api::<DynamicObject>::all_with(client.clone(), &resource);
    let patch = Patch::Merge(json!({"metadata": {"finalizers": null}}));
    for object in all.list(&ListParams::default()).await? {
        if !object.finalizers().is_empty() && is_chosen(&object) {
            let inside = |ns: String| Api::namespaced_with(client.clone(), &ns, &resource);
            let api = object.namespace().map_or_else(|| all.clone(), inside);
            api.patch(&object.name_any(), &PatchParams::default(), &patch)
                .await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_book_names_everything_that_is_erased() {
        let page = crate::base::env::repository().join("docs/src/testing.md");
        let page = std::fs::read_to_string(page).unwrap();
        for name in GROUPS
            .into_iter()
            .chain(NAMESPACES)
            .chain([DISPOSABLE, RUN_LABEL])
        {
            assert!(page.contains(&format!("`{name}`")), "testing.md lacks {name}");
        }
    }
}
