//! The extensions from manifest to traffic: the model's documents go into a gateway, and real requests go through it.
//!
//! Every story runs against the stand-in, and also against a Tyk Gateway if `TYK_GATEWAY_BIN` gives one.

mod access;
mod attached;
mod backend_tls;
mod bearer_answers;
mod bypass_sets;
mod bypasses;
mod client_addresses;
mod client_certificates;
mod connection_age;
mod differential;
mod fail_closed;
mod filters;
mod first_start;
mod generated;
mod grpc;
mod grpc_peers;
mod held_protection;
mod holds;
mod hostile;
mod identity;
mod ingress_shapes;
mod key_sets;
mod limit_filters;
mod listeners;
mod logins;
mod many_routes;
mod matching;
mod mirrors;
mod odd_documents;
mod operated;
mod orders;
mod pages;
pub(crate) mod pages_beyond_routes;
mod pki;
mod platform;
mod policies;
mod ports;
mod prefixes;
mod protection;
mod protection_changes;
mod providers;
mod refusals;
mod releases;
mod renewals;
mod s3;
mod scopes;
mod sessions;
mod shared_paths;
mod shared_scripts;
mod sharing;
mod shipped_settings;
pub(crate) mod site;
mod subjects;
mod succession;

use crate::wire;

/// Reports a story as skipped if the given Tyk lacks timeouts, scopes and certificates inside of documents.
fn skips_on_5_13() -> bool {
    let is_old = crate::tyk_gateway::is_5_13();
    if is_old {
        crate::skip::report(crate::tyk_gateway::NEEDS_5_14);
    }
    is_old
}
