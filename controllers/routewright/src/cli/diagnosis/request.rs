//! The request that a user asks about: a GET without headers.

use std::fmt;

use percent_encoding::percent_decode_str;
use reqwest::Url;
use routewright_tyk::model::intersect_hosts;

/// A URL, or the parts of one that the user has given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// `http` or `https`.
    pub(super) scheme: Option<String>,
    /// In lower case, without brackets or a final dot.
    pub(super) host: String,
    pub(super) port: Option<i64>,
    /// The decoded path.
    pub(super) path: String,
    /// The decoded parameters.
    pub(super) query: Vec<(String, String)>,
    /// The path and the query as they are sent.
    pub(super) target: String,
}

impl Request {
    /// Reads a URL, whose scheme may be left out. Drops its credentials and its fragment.
    pub fn parse(text: &str) -> Option<Self> {
        let has_scheme = text.split('/').next()?.ends_with(':');
        let url = match has_scheme {
            true => Url::parse(text).ok()?,
            false => Url::parse(&format!("http://{text}")).ok()?,
        };
        let port = match has_scheme {
            true => url.port_or_known_default(),
            false => url.port(),
        };
        let host = url.host_str()?.trim_matches(['[', ']']).trim_end_matches('.');
        let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
        matches!(url.scheme(), "http" | "https").then(|| Self {
            scheme: has_scheme.then(|| url.scheme().to_owned()),
            host: host.to_owned(),
            port: port.map(i64::from),
            path: percent_decode_str(url.path()).decode_utf8_lossy().into_owned(),
            query: url.query_pairs().into_owned().collect(),
            target: format!("{}{query}", url.path()),
        })
    }

    /// Returns how closely a hostname names the host, if it covers the host. An empty hostname covers every host.
    pub(super) fn rank_host(&self, hostname: &str) -> Option<usize> {
        match hostname {
            "" => Some(0),
            _ if hostname == self.host => Some(usize::MAX),
            _ => intersect_hosts(hostname, &self.host).map(|_| hostname.len()),
        }
    }

    /// Whether the path is a prefix, or lies below it. The prefix has no final slash, unless it is `/`.
    pub(super) fn lies_under(&self, prefix: &str) -> bool {
        let rest = self.path.strip_prefix(prefix.trim_end_matches('/'));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// Whether the user has given only a host.
    pub(super) fn is_bare(&self) -> bool {
        self.scheme.is_none() && self.target == "/"
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = self.scheme.as_deref().unwrap_or("http");
        let url = build_url(scheme, &self.host, self.port.unwrap_or(80), &self.target);
        match self.scheme {
            Some(_) => f.write_str(&url),
            None => f.write_str(url.trim_start_matches("http://")),
        }
    }
}

/// Builds the URL of a request.
pub(super) fn build_url(scheme: &str, host: &str, port: i64, path: &str) -> String {
    let host = match host.contains(':') {
        true => format!("[{host}]"),
        false => host.to_owned(),
    };
    match (scheme, port) {
        ("http", 80) | ("https", 443) => format!("{scheme}://{host}{path}"),
        _ => format!("{scheme}://{host}:{port}{path}"),
    }
}
