//! The connection to the trace collector. It carries a credential, so no search domain of the node may answer for its name.

use std::{io, net::SocketAddr, time::Duration, vec};

use hyper_util::client::legacy::connect::{HttpConnector, dns::Name};
use reconcile_kit::http::lookup_host;
use tonic::transport::{Channel, ClientTlsConfig, Endpoint, Error};

/// Returns a channel that connects when it is first used. `endpoint` may lack its scheme.
pub(super) fn open_channel(
    endpoint: &str,
    tls: Option<ClientTlsConfig>,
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
        target = target.tls_config(tls)?;
    }
    let mut connector = HttpConnector::new_with_resolver(tower::service_fn(resolve));
    connector.enforce_http(false);
    connector.set_nodelay(true);
    Ok(target.connect_with_connector_lazy(connector))
}

async fn resolve(name: Name) -> io::Result<vec::IntoIter<SocketAddr>> {
    Ok(lookup_host(name.as_str(), 0).await?.into_iter())
}
