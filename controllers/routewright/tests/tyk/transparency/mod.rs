//! The transparency test: a request comes through Tyk unchanged, or the route's status says that it does not.
//!
//! The test is a black box. It takes documents and statuses from `routewright translate`, and its two oracles know only
//! Gateway API and Tyk:
//!
//! * The backend gets what the client sent, apart from the route's filters. A proxy may also change the framing, append the
//!   client to `X-Forwarded-For`, set `X-Forwarded-Proto`, and add a missing `User-Agent` or `Accept-Encoding`. Tyk also escapes
//!   `!'()*` in a path, as it does for a hand-written API.
//! * An attached definition gives the same verdict as when Tyk loads it directly.
//!
//! A scenario is one host, named `shape/definition/neighbour`. An answer is `same` if the oracles agree, `refused` if a status
//! refuses its rule, `declared` if `routewright.dev/Limited` names a limit of `limits` that covers it, and `skipped` if the
//! stand-in cannot play it. Any other difference is `silent`, and fails the test.
//!
//! `ROUTEWRIGHT_BINARY` selects another operator, and `TRANSPARENCY_EXAMPLES` the number of examples for each silent difference.
//! `protected` makes 120 seeded slips of each kind in the manual's documents, or `TRANSPARENCY_SLIPS`. None may admit an
//! anonymous client, and only a dropped key may admit a wrong credential.

mod corpus;
mod crossing;
mod definitions;
mod duplex;
mod edits;
mod judge;
mod limits;
mod oracle;
mod ports;
mod protected;
mod protocols;
mod request;
mod scenario;
mod slips;
mod stage;
mod tally;
mod translation;

use crate::{tyk_extensions::site, wire};

/// Declares every test for one kind of gateway.
macro_rules! tests {
    ($module:ident, $is_real:literal $(, #[$attribute:meta])?) => {
        mod $module {
            use super::{
                crossing, edits, ports, protocols,
                stage::{Mode, run},
            };

            #[test]
            $(#[$attribute])?
            fn requests_without_extensions() {
                run("requests", $is_real, &[Mode::Default], crossing::play);
            }

            #[test]
            $(#[$attribute])?
            fn requests_with_a_bare_context() {
                run("requests", $is_real, &[Mode::Bare], crossing::play);
            }

            #[test]
            $(#[$attribute])?
            fn requests_with_all_settings() {
                run("requests", $is_real, &[Mode::Full], crossing::play);
            }

            #[test]
            $(#[$attribute])?
            fn edits_under_traffic() {
                let modes = [Mode::Default, Mode::Full, Mode::Bare];
                run(
                    "edits",
                    $is_real,
                    &modes[..if $is_real { 3 } else { 2 }],
                    edits::play,
                );
            }

            #[test]
            $(#[$attribute])?
            fn listeners_with_own_ports() {
                // The stand-in asks for no client certificate.
                let modes = [Mode::OwnPorts, Mode::ClientCertificates];
                run(
                    "ports",
                    $is_real,
                    &modes[..if $is_real { 2 } else { 1 }],
                    ports::play,
                );
            }

            #[test]
            $(#[$attribute])?
            fn grpc_tls_mirrors_and_sessions() {
                run("protocols", $is_real, &[Mode::Protocols], protocols::play);
            }
        }
    };
}

tests!(real, true, #[ignore = "needs a Tyk Gateway"]);
tests!(stand_in, false);
