//! The connection to the trace collector. It carries a credential, so no search domain of the node may answer for its name.

use std::{io, net::SocketAddr, time::Duration, vec};

use hyper_util::client::legacy::connect::{HttpConnector, dns::Name};
use reconcile_kit::http::lookup_host;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Error, Identity};

/// The PEM files of an encrypted connection.
#[derive(Default)]
pub(super) struct TlsFiles {
    /// Trusted in addition to the system's roots.
    pub(super) authorities: Vec<Vec<u8>>,
    /// The client's certificate, followed by its key.
    pub(super) identity: Option<Vec<u8>>,
}

impl TlsFiles {
    fn to_config(&self) -> ClientTlsConfig {
        let authorities = self.authorities.iter().map(Certificate::from_pem);
        let config = ClientTlsConfig::new()
            .with_enabled_roots()
            .ca_certificates(authorities);
        match &self.identity {
            Some(pem) => config.identity(Identity::from_pem(pem, pem)),
            None => config,
        }
    }
}

/// Returns a channel that connects when it is first used. `endpoint` may lack its scheme.
pub(super) fn open_channel(
    endpoint: &str,
    tls: Option<&TlsFiles>,
    timeout: Duration,
) -> Result<Channel, Error> {
    let scheme = match tls {
        _ if endpoint.contains("://") || endpoint.starts_with("unix:") => "",
        Some(_) => "https://",
        None => "http://",
    };
    let mut target = Endpoint::from_shared(format!("{scheme}{endpoint}"))?.timeout(timeout);
    if endpoint.starts_with("unix:") {
        return Ok(target.connect_lazy());
    }
    if let Some(tls) = tls {
        target = target.tls_config(tls.to_config())?;
    }
    let mut connector = HttpConnector::new_with_resolver(tower::service_fn(resolve));
    connector.enforce_http(false);
    connector.set_nodelay(true);
    Ok(target.connect_with_connector_lazy(connector))
}

async fn resolve(name: Name) -> io::Result<vec::IntoIter<SocketAddr>> {
    Ok(lookup_host(name.as_str(), 0).await?.into_iter())
}
