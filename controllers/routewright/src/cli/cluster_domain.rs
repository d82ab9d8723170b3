//! The DNS domain that the operator finds in its Pod: the default of `--cluster-domain`, and the way by which other commands learn it.

use axum::{Router, routing::get};
use reconcile_kit::http::find_cluster_domain;

/// The path of the probes' port that answers with the domain, or with nothing.
pub(super) const PATH: &str = "/cluster-domain";

/// Makes the domain the default of the commands that run in the cluster that they serve.
pub(super) fn set_default(command: clap::Command) -> clap::Command {
    match (command.get_name(), find_cluster_domain()) {
        ("run" | "cleanup", Some(domain)) => {
            command.mut_arg("cluster_domain", |flag| flag.default_value(domain))
        }
        _ => command,
    }
}

pub(super) fn router() -> Router {
    Router::new().route(PATH, get(async || find_cluster_domain().unwrap_or_default()))
}

/// Returns `None` if the setting agrees with the domain that was found.
pub(super) fn describe_contradiction(given: &str, found: &str) -> Option<String> {
    (given != found).then(|| {
        format!(
            "--cluster-domain is {given}, but the operator's Pod is in the domain {found}; unless DNS serves both, routes \
             answer 500, and a Garage without connectTo is not found"
        )
    })
}

pub(super) const DIFFERS: &str = "ClusterDomainDiffers";
pub(super) const REMEDY: &str =
    "Leave out --cluster-domain, or upgrade the Helm release with --set clusterDomain=\"\".";

pub(super) fn log_contradiction(given: &str) {
    if let Some(message) = find_cluster_domain().and_then(|found| describe_contradiction(given, found)) {
        tracing::warn!("{message}. {REMEDY}");
    }
}
