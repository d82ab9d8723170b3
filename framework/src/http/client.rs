//! Builds clients and URLs. Sends nothing.

use std::{sync::Arc, time::Duration};

use reqwest::{Certificate, Client, ClientBuilder, Proxy, Url};

use super::{message::describe_error, proxy::HttpsProxy, resolver::PodResolver};

/// Whether this process may write now: usually [`may_act`](crate::run::Leadership::may_act). Ask before each write.
pub type MayWrite = Arc<dyn Fn() -> bool + Send + Sync>;

/// An unusable bundle of CA certificates.
#[derive(Debug, thiserror::Error)]
pub enum CaError {
    /// A PEM block cannot be decoded.
    #[error("extra CA bundle: {}", describe_error(.0))]
    Malformed(reqwest::Error),
    /// The bundle holds no certificate.
    #[error("no PEM certificate in it")]
    Empty,
}

/// Reads the certificates of an optional PEM bundle.
///
/// # Errors
/// The bundle holds no certificate or a broken one.
pub fn parse_ca_bundle(pem: Option<&[u8]>) -> Result<Vec<Certificate>, CaError> {
    match pem.map(Certificate::from_pem_bundle) {
        None => Ok(Vec::new()),
        Some(Ok(certificates)) if certificates.is_empty() => Err(CaError::Empty),
        Some(parsed) => parsed.map_err(CaError::Malformed),
    }
}

/// Builds a client that trusts the system's certificates and `extra_ca`. The client never retries, and follows no
/// redirect, which would forward the credential.
///
/// The client uses the [`HttpsProxy`] of the environment, if that is valid. Where `configure` turns the verification of
/// certificates off, it must also call `no_proxy`: a proxy could then read the credential.
///
/// In a Pod, the client completes a name that has a dot only with the cluster's search domains, never with the node's.
///
/// # Errors
/// The TLS library rejects a certificate.
pub fn build_client(
    extra_ca: &[Certificate],
    configure: impl Fn(ClientBuilder) -> ClientBuilder,
) -> reqwest::Result<Client> {
    let base = || {
        let mut builder = Client::builder().no_proxy();
        if let Ok(Some(proxy)) = HttpsProxy::from_env() {
            let choose = move |url: &Url| proxy.for_external_system(&url.as_str().parse().ok()?).cloned();
            builder = builder.proxy(Proxy::custom(choose));
        }
        if let Some(resolver) = PodResolver::of_this_process() {
            builder = builder.dns_resolver(resolver);
        }
        configure(builder.pool_idle_timeout(Duration::from_secs(30)))
            .redirect(reqwest::redirect::Policy::none())
            .retry(reqwest::retry::never())
    };
    let merged = base().tls_certs_merge(extra_ca.to_vec()).build();
    // In an image without system certificates, http must still work; https then trusts only the extra CAs.
    merged.or_else(|error| base().tls_certs_only(extra_ca.to_vec()).build().or(Err(error)))
}

/// Appends a path that starts with `/`, and a query. Unlike [`Url::join`], keeps the path of `base`.
pub fn join_url(base: &Url, path: &str, query: &[(&str, &str)]) -> Url {
    let mut url = base.clone();
    url.set_path(&format!("{}{path}", base.path().trim_end_matches('/')));
    if !query.is_empty() {
        url.query_pairs_mut().extend_pairs(query);
    }
    url
}
