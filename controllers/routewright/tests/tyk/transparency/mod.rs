//! The transparency test: a request comes through Tyk unchanged, or the route's status says that it does not.
//!
//! The test is a black box. It takes documents and statuses from `routewright translate`, and its two oracles know only
//! Gateway API and Tyk. docs/src/testing.md describes the outcomes and the variables.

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
