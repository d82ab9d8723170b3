//! Decides which requests go through the proxy of the environment. Opens no connection.

use std::net::IpAddr;

use hyper_util::client::proxy::matcher::Matcher;
use reqwest::Url;

/// `HTTPS_PROXY` is unusable. The message omits the value, which may hold a password.
#[derive(Debug, thiserror::Error)]
#[error("HTTPS_PROXY: must be a URL such as http://proxy.example.com:3128, with the scheme http or https")]
pub struct ProxyError;

/// The proxy that `HTTPS_PROXY` names, with the exceptions of `NO_PROXY`.
///
/// Only `https` requests use the proxy, in a `CONNECT` tunnel. `HTTP_PROXY` is ignored: the proxy could read the
/// credential of a plain request.
pub struct HttpsProxy {
    url: Url,
    matcher: Matcher,
}

impl HttpsProxy {
    /// Reads both variables, in upper or lower case. Returns `None` if no proxy is set.
    ///
    /// # Errors
    /// As [`Self::new`].
    pub fn from_env() -> Result<Option<Self>, ProxyError> {
        let read = |names: [&str; 2]| {
            let mut values = names.into_iter().filter_map(|name| std::env::var(name).ok());
            values.find(|value| !value.trim().is_empty())
        };
        let exceptions = read(["NO_PROXY", "no_proxy"]).unwrap_or_default();
        let url = read(["HTTPS_PROXY", "https_proxy"]);
        url.map(|url| Self::new(&url, &exceptions)).transpose()
    }

    /// `exceptions` holds domains, addresses and networks, separated by commas. A `url` without a scheme means `http`.
    ///
    /// # Errors
    /// `url` is not an `http` or `https` URL.
    pub fn new(url: &str, exceptions: &str) -> Result<Self, ProxyError> {
        let scheme = if url.contains("://") { "" } else { "http://" };
        let url = Url::parse(&format!("{scheme}{}", url.trim())).map_err(|_| ProxyError)?;
        if !matches!(url.scheme(), "http" | "https") || url.as_str().parse::<http::Uri>().is_err() {
            return Err(ProxyError);
        }
        // The matcher applies `*` to names only.
        let excepts_all = exceptions.split(',').any(|entry| entry.trim() == "*");
        let matcher = match excepts_all {
            true => Matcher::builder(),
            false => Matcher::builder().https(url.as_str()).no(exceptions),
        };
        Ok(Self {
            url,
            matcher: matcher.build(),
        })
    }

    /// Returns the proxy for the API server of a kubeconfig. As in kubectl, loopback is always reached directly.
    pub fn for_api_server(&self, target: &http::Uri) -> Option<&Url> {
        let host = normalise_host(target)?;
        let is_loopback = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        (!is_loopback && self.matcher.intercept(target).is_some()).then_some(&self.url)
    }

    /// Returns the proxy for an external system. Services and private addresses are always reached directly, so that an
    /// injected variable does not send in-cluster traffic out of the cluster.
    pub fn for_external_system(&self, target: &http::Uri) -> Option<&Url> {
        let is_internal = is_internal(&normalise_host(target)?);
        self.for_api_server(target).filter(|_| !is_internal)
    }
}

impl std::fmt::Debug for HttpsProxy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The origin has no password.
        write!(f, "HttpsProxy({})", self.url.origin().ascii_serialization())
    }
}

fn normalise_host(target: &http::Uri) -> Option<String> {
    Some(target.host()?.trim_matches(['[', ']', '.']).to_ascii_lowercase())
}

/// Whether the host is a private address or the name of a Service. `service.namespace` looks like a public name.
fn is_internal(host: &str) -> bool {
    match host.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
        Ok(IpAddr::V4(ip)) => {
            // 100.64.0.0/10, which managed clusters use for Pods.
            let is_shared = matches!(ip.octets(), [100, 64..=127, ..]);
            ip.is_private() || ip.is_loopback() || ip.is_link_local() || is_shared
        }
        Ok(IpAddr::V6(ip)) => ip.is_unique_local() || ip.is_unicast_link_local(),
        Err(_) => {
            let is_service = host.split('.').skip(2).any(|label| label == "svc");
            let mut domains = super::resolver::find_cluster_domain()
                .into_iter()
                .chain(["cluster.local"]);
            !host.contains('.') || is_service || domains.any(|domain| host.ends_with(&format!(".{domain}")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_https_to_public_hosts_goes_through_the_proxy() {
        let proxy = HttpsProxy::new("proxy.example.com:3128", "corp.example, 203.0.113.0/24").unwrap();
        // Target; whether an external system, and whether an API server, is reached through the proxy.
        for (target, external, api_server) in [
            ("https://admin.cloud.example.com", true, true),
            ("https://svc.example.com", true, true),
            ("https://198.51.100.7:3903", true, true),
            ("https://[2001:db8::1]", true, true),
            ("http://admin.cloud.example.com", false, false),
            ("https://garage.corp.example", false, false),
            ("https://203.0.113.9", false, false),
            ("https://localhost:6443", false, false),
            ("https://127.0.0.1:6443", false, false),
            ("https://[::1]:6443", false, false),
            ("https://garage:3903", false, true),
            ("https://garage.storage.svc:3903", false, true),
            ("https://GARAGE.storage.SVC.:3903", false, true),
            ("https://garage-0.garage.storage.svc.other.domain", false, true),
            ("https://10-0-0-7.storage.pod.cluster.local", false, true),
            ("https://10.96.0.1", false, true),
            ("https://100.64.3.4", false, true),
            ("https://192.168.1.4", false, true),
            ("https://[fd00::1]", false, true),
            ("https://[::ffff:10.0.0.1]", false, true),
        ] {
            let uri = target.parse().unwrap();
            let found = (proxy.for_external_system(&uri), proxy.for_api_server(&uri));
            assert_eq!(
                (found.0.is_some(), found.1.is_some()),
                (external, api_server),
                "{target}"
            );
        }
    }

    #[test]
    fn a_star_excepts_names_and_addresses() {
        let proxy = HttpsProxy::new("http://proxy.example.com", "*").unwrap();
        for target in ["https://example.com", "https://198.51.100.7"] {
            assert_eq!(proxy.for_api_server(&target.parse().unwrap()), None, "{target}");
        }
    }

    #[test]
    fn the_password_of_a_proxy_is_never_shown() {
        let proxy = HttpsProxy::new("http://me:s3cret@proxy.example.com:3128", "").unwrap();
        assert_eq!(format!("{proxy:?}"), "HttpsProxy(http://proxy.example.com:3128)");
        for url in ["socks5://me:s3cret@proxy.example.com", "http://me:s3cret@", "a b"] {
            let error = HttpsProxy::new(url, "").unwrap_err();
            assert!(!format!("{error} {error:?}").contains("s3cret"), "{url}");
        }
    }
}
