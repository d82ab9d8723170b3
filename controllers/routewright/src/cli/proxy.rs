//! Applies the proxy variables to the Kubernetes client. The rules are the framework's.

use kube::Config;
use reconcile_kit::http::HttpsProxy;

use super::failure::Failure;

/// Corrects the proxy that kube took from `HTTPS_PROXY`: kube ignores `NO_PROXY`, and uses the proxy for loopback too. A
/// `proxy-url` of the kubeconfig stays, and the account of a Pod has no proxy.
///
/// # Errors
/// `HTTPS_PROXY` is unusable. The clients of Garage and Tyk rely on this check.
pub(super) fn apply(mut config: Config) -> Result<Config, Failure> {
    let Some(proxy) = HttpsProxy::from_env().map_err(|error| Failure::usage(error.to_string()))? else {
        return Ok(config);
    };
    let is_from_variable = ["HTTPS_PROXY", "https_proxy"]
        .into_iter()
        .filter_map(|name| std::env::var(name).ok()?.parse::<http::Uri>().ok())
        .any(|url| config.proxy_url.as_ref() == Some(&url));
    if is_from_variable {
        let url = proxy.for_api_server(&config.cluster_url);
        config.proxy_url = url.and_then(|url| url.as_str().parse().ok());
    }
    Ok(config)
}
