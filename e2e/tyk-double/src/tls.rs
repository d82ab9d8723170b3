//! TLS of the data plane: certificates of the store or of a document, by the name that the client asks for.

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
    certificate::{self, Entry},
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

/// Lists the certificates of a port in the order of its APIs' files, which is that of their ids.
fn list_certificates(state: &State, port: Option<u16>) -> Vec<Entry> {
    let apis = state
        .loaded
        .values()
        .filter(|api| api.file.definition.port == port);
    let find = |text: &str| match text.contains("-----BEGIN ") {
        true => certificate::read(text.as_bytes(), "").ok(),
        false => state.certificates.entries.get(text).cloned(),
    };
    apis.flat_map(|api| {
        list(
            &api.file.definition.extension,
            "/server/customDomain/certificates",
        )
    })
    .filter_map(|entry| find(entry.as_str()?))
    .collect()
}

impl Served {
    /// Serves the whole store and the certificates that APIs of the main port embed, without a fallback.
    pub(crate) fn of_main_port(state: &State) -> Self {
        let named = list_certificates(state, None);
        Self(RwLock::new(Choice {
            by_name: by_name(state.certificates.entries.values().chain(&named)),
            fallback: None,
        }))
    }

    /// Serves the certificates that the APIs of a port name or embed.
    pub(crate) fn of_port(state: &State, port: u16) -> Self {
        let entries = list_certificates(state, Some(port));
        Self(RwLock::new(Choice {
            fallback: entries.iter().find_map(|entry| entry.served.clone()),
            by_name: by_name(entries.iter()),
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
