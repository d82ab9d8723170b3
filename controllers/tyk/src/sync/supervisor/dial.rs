//! Connects to one replica by its address, and finds out whether that works at all.

use std::{
    collections::HashMap,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use async_trait::async_trait;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::timeout;

use crate::{
    client::{Bundle, TykClient, TykError, UNKNOWN_ID, http::Dial},
    sync::{Connector, roster::Replica},
    verdict::{CertificateUse, Connection},
};

/// The longest wait for an answer in [`compare_ways`].
const TRIAL_LIMIT: Duration = Duration::from_secs(3);
/// Several contexts may hold different credentials for one Tyk.
const MAX_CLIENTS: usize = 8;

/// Leads every connection to one replica. Keeps its clients, so that the probes of a Pod that is down cost the API server
/// nothing; a changed credential is another connection.
pub(super) struct ReplicaConnector {
    inner: Arc<dyn Connector>,
    dial: Dial,
    clients: Mutex<HashMap<Connection, Arc<dyn TykClient>>>,
}

impl ReplicaConnector {
    pub(super) fn new(inner: &Arc<dyn Connector>, replica: &Replica, is_alone: &Arc<AtomicBool>) -> Self {
        Self {
            inner: Arc::clone(inner),
            dial: Dial {
                name: replica.name.clone(),
                address: replica.address,
                is_alone: Arc::clone(is_alone),
            },
            clients: Mutex::default(),
        }
    }
}

#[async_trait]
impl Connector for ReplicaConnector {
    async fn connect(&self, connection: &Connection) -> Result<Arc<dyn TykClient>, TykError> {
        if let Some(client) = self.clients.lock().get(connection) {
            return Ok(Arc::clone(client));
        }
        let client = self.inner.connect_to(connection, &self.dial).await?;
        let mut clients = self.clients.lock();
        if clients.len() >= MAX_CLIENTS {
            clients.clear();
        }
        clients.insert(connection.clone(), Arc::clone(&client));
        Ok(client)
    }

    async fn bundle(&self, used: &CertificateUse) -> Result<Bundle, TykError> {
        self.inner.bundle(used).await
    }
}

async fn answers(client: &dyn TykClient) -> bool {
    matches!(timeout(TRIAL_LIMIT, client.get(UNKNOWN_ID)).await, Ok(Ok(_)))
}

/// Returns whether to dial the replicas (`true`) or the URL; `None` if that stays open. The URL is asked first: a replica
/// that has just started then answers too.
pub(super) async fn compare_ways(
    connector: Arc<dyn Connector>,
    connection: Arc<Connection>,
    replicas: Vec<Replica>,
) -> Option<bool> {
    // A client needs the API server and the processor. Neither may count against a Pod, so all clients come first.
    let by_url = connector.connect(&connection).await.ok()?;
    let mut by_address = Vec::new();
    for replica in &replicas {
        let direct = ReplicaConnector::new(&connector, replica, &Arc::default());
        by_address.push(direct.connect(&connection).await.ok()?);
    }
    let url_answers = answers(&*by_url).await;
    let probes = by_address.iter().map(|client| answers(&**client));
    match join_all(probes).await.contains(&true) {
        true => Some(true),
        false => url_answers.then_some(false),
    }
}
