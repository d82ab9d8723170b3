//! Plays the load balancer of a cluster that has none.

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::TryStreamExt as _;
use k8s_openapi::api::core::v1::Service;
use kube::api::{Api, Patch, PatchParams};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Client, Config};
use serde_json::json;

use crate::base::error::{Error, Result};

/// The first three octets of the addresses. Only the cluster's nodes and Pods reach them.
pub(crate) const LOAD_BALANCERS: &str = "172.31.254";

pub(crate) async fn config(file: &Path) -> Result<Config> {
    let bad = |e: String| Error::other(format!("{}: {e}", file.display()));
    let kubeconfig = Kubeconfig::read_from(file).map_err(|e| bad(e.to_string()))?;
    Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default())
        .await
        .map_err(|e| bad(e.to_string()))
}

/// Gives every LoadBalancer Service an address, for as long as `alive`. kube-proxy answers on it; nothing else is
/// needed inside the cluster.
pub fn hand_out_addresses(kubeconfig: PathBuf, alive: impl Fn() -> bool + Send + 'static) {
    std::thread::spawn(move || {
        let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else {
            return;
        };
        runtime.block_on(async {
            while alive() {
                if let Err(e) = addresses(&kubeconfig).await {
                    tracing::debug!("LoadBalancer addresses: {e}");
                }
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
        });
    });
}

async fn addresses(kubeconfig: &Path) -> Result<()> {
    let client = Client::try_from(config(kubeconfig).await?)?;
    let all: Api<Service> = Api::all(client.clone());
    let mut stream = std::pin::pin!(
        watcher(all, watcher::Config::default())
            .default_backoff()
            .applied_objects()
    );
    let mut next = 10u8;
    while let Some(service) = stream.try_next().await.map_err(|e| Error::other(e.to_string()))? {
        let (Some(name), Some(namespace)) = (&service.metadata.name, &service.metadata.namespace) else {
            continue;
        };
        if service.spec.as_ref().and_then(|s| s.type_.as_deref()) != Some("LoadBalancer") {
            continue;
        }
        let ingress = service
            .status
            .as_ref()
            .and_then(|s| s.load_balancer.as_ref())
            .and_then(|l| l.ingress.as_ref());
        let wanted = service.spec.as_ref().and_then(|s| s.load_balancer_ip.clone());
        let wanted = wanted.filter(|ip| ip.starts_with(LOAD_BALANCERS));
        let given = ingress.and_then(|i| i.first()).and_then(|i| i.ip.as_ref());
        if let Some(given) = given.filter(|given| wanted.as_ref().is_none_or(|wanted| wanted == *given)) {
            // After a restart of this loop: go on behind what was given.
            let last = given.rsplit('.').next().and_then(|n| n.parse().ok()).unwrap_or(0);
            next = next.max(last);
            continue;
        }
        next = next.wrapping_add(1).max(11);
        let ip = wanted.unwrap_or_else(|| format!("{LOAD_BALANCERS}.{next}"));
        let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": ip}]}}});
        let api: Api<Service> = Api::namespaced(client.clone(), namespace);
        if let Err(e) = api
            .patch_status(name, &PatchParams::default(), &Patch::Merge(&status))
            .await
        {
            tracing::debug!("Service {namespace}/{name}: {e}");
        }
    }
    Ok(())
}
