//! Stories of routes in Tyk: what `tyk-httproute` writes to Tyk and to the route, in which order, and what is left when
//! something fails in between. Told by the whole operator on the in-process API server.

mod bench;
mod bursts;
mod claims;
mod coexistence;
mod crash;
mod deletion;
mod everywhere;
mod lifecycle;
mod moving;
mod orphans;
mod pace;
mod pods;
mod real;
mod second_tyk;
mod secrecy;
mod slow_api;
mod stale;
mod table;
mod triggers;
mod tyk_errors;
