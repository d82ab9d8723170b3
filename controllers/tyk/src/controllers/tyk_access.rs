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
    sync::{Contexts, Drifted, Fleets, SyncSettings},
};

/// The access of routes to Tyk.
pub struct Reach {
    /// Runs the jobs.
    pub sync: Arc<Fleets>,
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
    let settings = SyncSettings {
        meter,
        ..SyncSettings::default()
    };
    Ok(Arc::new(move |context: &Context, drifted: Drifted| {
        build_leader_reach(context, &cluster_domain, pools.clone(), drifted, settings.clone())
    }))
}

/// Builds the access to Tyk for an operator. While its term is paused, writes wait and sync keeps its progress.
pub fn build_leader_reach(
    context: &Context,
    cluster_domain: &str,
    pools: Arc<Pools>,
    drifted: Drifted,
    settings: SyncSettings,
) -> Reach {
    pools.pause_with(&context.leadership);
    let [writer, keeper] = std::array::from_fn(|_| context.leadership.clone());
    let fence = Fence {
        may_write: Arc::new(move || writer.may_act()),
        may_continue: Arc::new(move || keeper.may_continue()),
    };
    let cluster = (&context.client, &context.hub, cluster_domain);
    assemble_reach(cluster, pools, fence, drifted, settings)
}

/// Builds the access to Tyk for a process that writes only while `may_write` holds.
pub fn build_reach(
    cluster: (&kube::Client, &WatchHub, &str),
    pools: Arc<Pools>,
    may_write: MayWrite,
    drifted: Drifted,
    settings: SyncSettings,
) -> Reach {
    let fence = Fence {
        may_continue: Arc::clone(&may_write),
        may_write,
    };
    assemble_reach(cluster, pools, fence, drifted, settings)
}

struct Fence {
    /// The clients ask this before each write.
    may_write: MayWrite,
    /// Sync drops its desired state once this is false.
    may_continue: MayWrite,
}

fn assemble_reach(
    (client, hub, cluster_domain): (&kube::Client, &WatchHub, &str),
    pools: Arc<Pools>,
    fence: Fence,
    drifted: Drifted,
    settings: SyncSettings,
) -> Reach {
    let connector = KubeConnector::new(client.clone(), pools, fence.may_write, settings.meter.clone());
    let fleets = Fleets::new(Arc::new(connector), drifted, fence.may_continue, settings);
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
