//! Builds the access to Tyk for the operator and for `cleanup`. Tests replace it through [`NewReach`].

use std::sync::Arc;

use reconcile_kit::{Context, cache::WatchHub};

use crate::{
    client::{
        TykError,
        http::{Limits, MayWrite, Pools},
    },
    contexts::{KubeConnector, KubeContexts, KubeDiscovery},
    metrics::TykMeter,
    sync::{self, Contexts, Drifted, Fleets, Syncing},
};

/// The access of routes to Tyk.
pub struct Reach {
    /// Runs the jobs.
    pub sync: Arc<dyn Syncing>,
    /// Resolves the contexts that no Gateway leads to.
    pub contexts: Arc<dyn Contexts>,
}

/// Builds the access to Tyk for one process, given the callback for drift.
pub type NewReach = Arc<dyn Fn(&Context, Drifted) -> Reach + Send + Sync>;

/// Accesses Tyk by HTTP. `extra_ca`: PEM certificates to trust in addition to the system's.
///
/// # Errors
/// The certificates cannot be used.
pub fn connect_by_http(
    extra_ca: Option<&[u8]>,
    cluster_domain: &str,
    meter: TykMeter,
) -> Result<NewReach, TykError> {
    // All clients share the connection pools.
    let pools = Arc::new(Pools::new(extra_ca, Limits::default())?);
    let cluster_domain = cluster_domain.to_owned();
    Ok(Arc::new(move |context: &Context, drifted: Drifted| {
        let lease = context.leadership.clone();
        let may_write = Arc::new(move || lease.may_act());
        let cluster = (&context.client, &context.hub, cluster_domain.as_str());
        build_reach(cluster, pools.clone(), may_write, drifted, meter.clone())
    }))
}

/// Builds the access to Tyk for a process that writes only while `may_write` holds.
pub fn build_reach(
    (client, hub, cluster_domain): (&kube::Client, &WatchHub, &str),
    pools: Arc<Pools>,
    may_write: MayWrite,
    drifted: Drifted,
    meter: TykMeter,
) -> Reach {
    let connector = KubeConnector::new(client.clone(), pools, Arc::clone(&may_write), meter.clone());
    let settings = sync::SyncSettings {
        meter,
        ..sync::SyncSettings::default()
    };
    let fleets = Fleets::new(Arc::new(connector), drifted, may_write, settings);
    let discovery = KubeDiscovery {
        hub: hub.clone(),
        namespace: client.default_namespace().to_owned(),
        cluster_domain: cluster_domain.to_owned(),
    };
    Reach {
        sync: Arc::new(fleets.with_discovery(Arc::new(discovery))),
        contexts: Arc::new(KubeContexts(client.clone())),
    }
}
