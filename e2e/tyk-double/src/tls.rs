//! TLS of the data plane: certificates of the store, by the name that the client asks for.

use std::{
    collections::HashMap,
    fmt, io,
    sync::{Arc, PoisonError, RwLock},
};

use rustls::{
    ServerConfig,
    crypto::aws_lc_rs,
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use tokio_rustls::TlsAcceptor;

use crate::{
    certificate::{Entry, Store},
    document::list,
    state::State,
};

/// The certificates of a listener as they were at the last load.
#[derive(Default)]
pub(crate) struct Served(RwLock<Choice>);

#[derive(Default)]
struct Choice {
    by_name: HashMap<String, Arc<CertifiedKey>>,
    /// For a client that asks for another name or for none.
    fallback: Option<Arc<CertifiedKey>>,
}

impl fmt::Debug for Served {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Served(..)")
    }
}

/// Of two certificates for one name the later one wins.
fn by_name<'a>(entries: impl Iterator<Item = &'a Entry>) -> HashMap<String, Arc<CertifiedKey>> {
    let mut names = HashMap::new();
    for entry in entries {
        let Some(certified) = &entry.served else { continue };
        for name in entry.stored.names.iter().chain([&entry.stored.subject]) {
            names.insert(name.to_lowercase(), Arc::clone(certified));
        }
    }
    names
}

impl Served {
    /// Serves the whole store, without a fallback.
    pub(crate) fn of_store(store: &Store) -> Self {
        Self(RwLock::new(Choice {
            by_name: by_name(store.entries.values()),
            fallback: None,
        }))
    }

    /// Serves the certificates that the APIs of a port name.
    pub(crate) fn of_port(state: &State, port: u16) -> Self {
        let definitions = state.loaded.values().map(|api| &api.file.definition);
        let entries: Vec<&Entry> = definitions
            .filter(|definition| definition.port == Some(port))
            .flat_map(|definition| list(&definition.extension, "/server/customDomain/certificates"))
            .filter_map(|id| state.certificates.entries.get(id.as_str()?))
            .collect();
        Self(RwLock::new(Choice {
            fallback: entries.iter().find_map(|entry| entry.served.clone()),
            by_name: by_name(entries.into_iter()),
        }))
    }

    pub(crate) fn replace(&self, new: Self) {
        let new = new.0.into_inner().unwrap_or_else(PoisonError::into_inner);
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = new;
    }
}

impl ResolvesServerCert for Served {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let name = hello.server_name().unwrap_or_default().to_lowercase();
        let choice = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let wildcard = || choice.by_name.get(&format!("*.{}", name.split_once('.')?.1));
        let found = choice.by_name.get(&name).or_else(wildcard);
        found.or(choice.fallback.as_ref()).cloned()
    }
}

pub(crate) fn acceptor(served: Arc<Served>) -> io::Result<TlsAcceptor> {
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .with_no_client_auth()
        .with_cert_resolver(served);
    Ok(TlsAcceptor::from(Arc::new(config)))
}
