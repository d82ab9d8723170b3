//! The benchmarks that give a Tyk Gateway on loopback the documents and settings of a managed Gateway. They need no cluster.

mod backends;
mod catalogue;
mod certificates;
mod client;
mod documents;
pub(in crate::bench::tyk) mod kinds;
mod laboratory;
pub(in crate::bench::tyk) mod sites;
mod traefik;
