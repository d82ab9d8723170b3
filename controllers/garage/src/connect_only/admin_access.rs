//! Creates and caches the Admin API client of a GarageCluster. Reads the token's Secret by name and never caches the
//! Secret itself. Makes no call to Garage.

use std::{collections::HashMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, ResourceExt};
use parking_lot::Mutex;
use reconcile_kit::{ErrorClass, error::classify, http::MayWrite};
use routewright_crds::GarageCluster;
use tokio::time::Instant;

use super::{
    HandleReason, HandleSpec, HandleVerdict, TokenRef,
    spec::{HandleTarget, TokenState, extract_token, require_token, validate_spec},
};
use crate::admin::{AdminClient, AdminHttp, Endpoint, Fenced, GarageAdmin, Token};

/// Port of the Admin API when the spec names none.
const DEFAULT_ADMIN_PORT: u16 = 3903;

/// The age at which a token is read again.
const TOKEN_FRESH: Duration = Duration::from_secs(55);

/// Returns the declared location of a cluster's Admin API. A handle gives it in its spec; a cluster with tiers uses the
/// Service `<cluster>` and the static token of `spec.admin`.
pub fn admin_spec(cluster: &GarageCluster, cluster_domain: &str) -> HandleSpec {
    HandleSpec::of(cluster).unwrap_or_else(|| {
        let admin = cluster.spec.admin.as_ref();
        let from_address = admin
            .and_then(|a| a.bind_address.as_deref())
            .and_then(|address| address.rsplit_once(':'))
            .and_then(|(_, port)| port.parse::<u16>().ok());
        let from_port = admin
            .and_then(|a| a.bind_port)
            .and_then(|port| u16::try_from(port).ok());
        let port = from_address
            .or(from_port)
            .filter(|port| *port > 0)
            .unwrap_or(DEFAULT_ADMIN_PORT);
        let host = format!(
            "{}.{}.svc.{cluster_domain}",
            cluster.name_any(),
            cluster.namespace().unwrap_or_default()
        );
        HandleSpec {
            endpoint: Some(format!("http://{host}:{port}")),
            token: admin
                .and_then(|a| a.admin_token_secret_ref.as_ref())
                .map(|r| TokenRef {
                    name: r.name.clone(),
                    key: r.key.clone(),
                }),
        }
    })
}

/// Provides clients of Admin APIs. Tests provide a Garage in memory.
#[async_trait]
pub trait Access: Send + Sync + 'static {
    /// Returns a client for the Admin API in this cluster's own spec. With `fresh`, reads the token again.
    async fn admin(
        &self,
        cluster: &GarageCluster,
        fresh: bool,
    ) -> Result<Arc<dyn GarageAdmin>, HandleVerdict>;
}

/// Creates a client from an address and a token.
pub type Connect = Arc<dyn Fn(Endpoint, Token) -> Result<Arc<dyn GarageAdmin>, HandleVerdict> + Send + Sync>;

/// Reads tokens from Secrets and, by default, connects over HTTP.
pub struct HttpAccess {
    client: Client,
    cluster_domain: String,
    connect: Connect,
    clients: Mutex<HashMap<(String, String), CachedClient>>,
}

struct CachedClient {
    target: HandleTarget,
    admin: Arc<dyn GarageAdmin>,
    read: Instant,
}

impl HttpAccess {
    /// The clients refuse writes while `may_write` is false.
    pub fn new(client: Client, http: AdminHttp, cluster_domain: &str, may_write: MayWrite) -> Self {
        let connect = move |endpoint, token| {
            let client = AdminClient::new(http.clone(), endpoint, token)
                .map_err(|fault| HandleVerdict::pending(HandleReason::InvalidToken, fault.to_string()))?;
            let admin: Arc<dyn GarageAdmin> = Arc::new(Fenced::new(client, Arc::clone(&may_write)));
            Ok(admin)
        };
        Self::connecting(client, cluster_domain, Arc::new(connect))
    }

    /// Reads tokens through `client`, and leaves the transport to `connect`.
    pub fn connecting(client: Client, cluster_domain: &str, connect: Connect) -> Self {
        Self {
            client,
            cluster_domain: cluster_domain.to_owned(),
            connect,
            clients: Mutex::default(),
        }
    }

    fn find_cached(&self, key: &(String, String), target: &HandleTarget) -> Option<Arc<dyn GarageAdmin>> {
        let clients = self.clients.lock();
        let entry = clients.get(key)?;
        let usable = entry.target == *target && entry.read.elapsed() < TOKEN_FRESH;
        usable.then(|| Arc::clone(&entry.admin))
    }

    async fn read_token(&self, namespace: &str, reference: &TokenRef) -> TokenState {
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), namespace);
        match secrets.get(&reference.name).await {
            Ok(secret) => {
                let data = secret
                    .data
                    .map(|data| data.into_iter().map(|(k, v)| (k, v.0)).collect());
                extract_token(Some(&data.unwrap_or_default()), reference)
            }
            Err(error) => match classify(&error) {
                (ErrorClass::NotFound, _) => TokenState::SecretMissing,
                (_, text) => TokenState::Unreadable(text),
            },
        }
    }
}

/// Names the fields of this cluster's spec: a cluster with tiers keeps its token under `spec.admin`.
fn rename_fields(cluster: &GarageCluster, mut refused: HandleVerdict) -> HandleVerdict {
    if HandleSpec::of(cluster).is_none() {
        refused.message = refused
            .message
            .replace(
                "spec.connectTo.adminTokenSecretRef",
                "spec.admin.adminTokenSecretRef",
            )
            .replace("spec.connectTo.adminApiEndpoint", "Admin API of this cluster");
    }
    refused
}

#[async_trait]
impl Access for HttpAccess {
    async fn admin(
        &self,
        cluster: &GarageCluster,
        fresh: bool,
    ) -> Result<Arc<dyn GarageAdmin>, HandleVerdict> {
        let spec = admin_spec(cluster, &self.cluster_domain);
        let target = validate_spec(&spec).map_err(|verdict| rename_fields(cluster, verdict))?;
        let key = (cluster.namespace().unwrap_or_default(), cluster.name_any());
        if !fresh && let Some(admin) = self.find_cached(&key, &target) {
            return Ok(admin);
        }
        let state = self.read_token(&key.0, &target.token).await;
        let token = require_token(&target, state).map_err(|verdict| rename_fields(cluster, verdict))?;
        let admin = (self.connect)(target.endpoint.clone(), token)?;
        let entry = CachedClient {
            target,
            admin: Arc::clone(&admin),
            read: Instant::now(),
        };
        let mut clients = self.clients.lock();
        // Drop the tokens of clusters that are deleted or no longer used.
        clients.retain(|_, entry| entry.read.elapsed() < TOKEN_FRESH);
        clients.insert(key, entry);
        Ok(admin)
    }
}
