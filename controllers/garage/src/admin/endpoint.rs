//! Validates and compares addresses of Admin APIs. Resolves no names.

use std::fmt;

use reconcile_kit::http::join_url;
use reqwest::Url;

use super::Call;

/// The URL of an Admin API: `http` or `https`, a host, an optional port and an optional path before `/v2/`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint(pub(super) Url);

/// An endpoint in a form that compares equal for all its spellings.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct CanonicalEndpoint {
    scheme: String,
    host: String,
    port: Option<u16>,
    path: String,
}

/// Why a text is no endpoint.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EndpointError {
    /// Not a URL at all.
    #[error("not a URL: {0}")]
    NotAUrl(String),
    /// A scheme other than http and https.
    #[error("the scheme must be http or https, not {0}")]
    Scheme(String),
    /// A user or password in the URL: they would end up in messages.
    #[error("a user or password in the URL is not allowed; the token belongs into a Secret")]
    UserInfo,
    /// A query or a fragment.
    #[error("a query or fragment is not allowed")]
    Query,
}

impl Endpoint {
    /// Parses the endpoint of a spec, e.g. `https://garage.example.com:3903`.
    ///
    /// # Errors
    /// See [`EndpointError`].
    pub fn parse(text: &str) -> Result<Self, EndpointError> {
        let url = Url::parse(text.trim()).map_err(|e| EndpointError::NotAUrl(e.to_string()))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err(EndpointError::Scheme(url.scheme().to_owned()));
        }
        if !url.username().is_empty() || url.password().is_some() {
            return Err(EndpointError::UserInfo);
        }
        if url.query().is_some() || url.fragment().is_some() {
            return Err(EndpointError::Query);
        }
        Ok(Self(url))
    }

    /// Ignores case, a default port, a trailing slash and the cluster's own domain after a Service (`garage.ns.svc`,
    /// `garage.ns.svc.cluster.local`). Any other domain makes another host.
    pub(crate) fn canonicalize(&self, cluster_domain: &str) -> CanonicalEndpoint {
        let host = self.0.host_str().unwrap_or_default().trim_end_matches('.');
        let domain = cluster_domain.trim_matches('.').to_ascii_lowercase();
        let inside = host
            .strip_suffix(domain.as_str())
            .and_then(|rest| rest.strip_suffix('.'));
        let host = inside
            .filter(|rest| rest.ends_with(".svc"))
            .unwrap_or(host)
            .to_owned();
        let path = self.0.path().trim_end_matches('/').to_owned();
        CanonicalEndpoint {
            scheme: self.0.scheme().to_owned(),
            host,
            port: self.0.port_or_known_default(),
            path,
        }
    }

    /// Returns the URL of another API on the same host.
    pub(crate) fn with_port(&self, port: u16) -> String {
        format!(
            "{}://{}:{port}",
            self.0.scheme(),
            self.0.host_str().unwrap_or_default()
        )
    }

    pub(super) fn url_of(&self, call: Call, query: &[(&str, &str)]) -> Url {
        join_url(&self.0, &format!("/v2/{call}"), query)
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.as_str().trim_end_matches('/'))
    }
}
