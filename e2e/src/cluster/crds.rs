//! Installs CRDs, and waits until they are served.

use std::fs;
use std::path::{Path, PathBuf};

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, CustomResourceDefinitionSpec,
};
use kube::Client;
use kube::api::{Api, ListParams};

use crate::base::env::repository;
use crate::base::error::{Error, IoContext, Result};
use crate::base::wait::{self, PATIENCE};
use crate::cluster::Cluster;
use crate::tools::prebuilt::Prebuilt;

impl Cluster {
    /// Installs the product's CRDs and waits until they are served.
    ///
    /// # Errors
    /// When the API server refuses.
    pub async fn product_crds(&self) -> Result<()> {
        self.once("product CRDs", async {
            self.apply_bundle(&repository().join("crds/yaml"))
        })
        .await
    }

    /// Installs the Gateway API CRDs of a channel (`standard` or `experimental`), read from the pinned module.
    ///
    /// # Errors
    /// When the module cannot be had or the API server refuses.
    pub async fn gateway_crds(&self, channel: &str) -> Result<()> {
        self.once(&format!("Gateway API CRDs {channel}"), async {
            self.apply_bundle(&Prebuilt::open()?.gateway_crds()?.with_file_name(channel))
        })
        .await
    }

    /// Installs the CRDs in a folder, and waits until they are served.
    pub(crate) fn apply_bundle(&self, folder: &Path) -> Result<()> {
        for file in yaml_files(folder)? {
            if file.file_name().is_some_and(|n| n != "kustomization.yaml") {
                self.apply(&fs::read_to_string(&file).at("read", &file)?)?;
            }
        }
        self.established()
    }

    /// Waits until every CRD is served: its condition says that it will be, discovery and the handler of its objects
    /// follow a moment later.
    ///
    /// # Errors
    /// When one is not, in time.
    pub fn established(&self) -> Result<()> {
        // A client belongs to the runtime that made it, and who asks may have one or none.
        let ask = || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .at("start", "a runtime")?;
            runtime.block_on(self.all_served())
        };
        std::thread::scope(|scope| scope.spawn(ask).join())
            .unwrap_or_else(|_| Err(Error::other("asking for CRDs panicked")))
    }

    async fn all_served(&self) -> Result<()> {
        let client = self.client().await?;
        let crds: Api<CustomResourceDefinition> = Api::all(client.clone());
        wait::eventually("every CRD is served", PATIENCE, || async {
            for crd in crds
                .list(&ListParams::default())
                .await
                .map_err(|e| e.to_string())?
            {
                // One on its way out is served no more.
                if crd.metadata.deletion_timestamp.is_none() {
                    served(&client, &crd.spec).await?;
                }
            }
            Ok(())
        })
        .await
    }
}

/// Whether each version of a CRD is in discovery and its objects can be listed.
async fn served(client: &Client, crd: &CustomResourceDefinitionSpec) -> Result<(), String> {
    let (group, plural) = (&crd.group, &crd.names.plural);
    for version in crd.versions.iter().filter(|version| version.served) {
        let version = format!("{group}/{}", version.name);
        let why = |e: String| format!("{plural}.{version}: {e}");
        let found = client.list_api_group_resources(&version).await;
        let found = found.map_err(|e| why(e.to_string()))?;
        if !found.resources.iter().any(|resource| resource.name == *plural) {
            return Err(why("not in discovery".to_owned()));
        }
        let list = http::Request::get(format!("/apis/{version}/{plural}?limit=1")).body(Vec::new());
        let list = list.map_err(|e| why(e.to_string()))?;
        client.request_text(list).await.map_err(|e| why(e.to_string()))?;
    }
    Ok(())
}

fn yaml_files(folder: &Path) -> Result<Vec<PathBuf>> {
    let mut files: Vec<PathBuf> = fs::read_dir(folder)
        .at("read", folder)?
        .flatten()
        .map(|e| e.path())
        .filter(|p| p.extension().is_some_and(|e| e == "yaml"))
        .collect();
    files.sort();
    Ok(files)
}
